"""The rules of the diagnosis that the catalogue of troubles does not reach, in virtual time."""

from __future__ import annotations

import asyncio
import json
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.resuming.resume import closed_early
from streamweave_lab.recording.past import PastRun
from streamweave_lab.runbooks.catalog import RUNBOOKS
from streamweave_lab.runbooks.confirming import Examination
from streamweave_lab.runbooks.diagnose import Cause, Observations, judge
from streamweave_lab.runbooks.diagnose.gathering import with_store
from streamweave_lab.runbooks.endings import last_ending, process_ends
from streamweave_lab.runbooks.incident import Incident, Output
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.older import completed
from streamweave_lab.status.run_end import RunEnd
from streamweave_lab.testing.loop import run_virtual
from tests.recording.shop import ended, shop

NOW = 1_800_000_000.0
DOWN = Observations(NOW, obstacle="silence", address_problem="nothing answers")


def watched(*paths, seconds=120, **options):
    """Return what the address of a graph shows after so many seconds."""

    async def main():
        run, moments = sw.Graph("shop", *paths, **options).start(), []
        for _ in range(seconds // 5):
            moments.append(run.status())
            await asyncio.sleep(5)
        status, incidents = run.status(), tuple(await run.incidents())
        await run.stop()
        past = (PastRun(RunEnd("running"), status, tuple(moments)),)
        return Observations(status.taken_at, status, past, incidents=incidents)

    return run_virtual(main())


def orders(name="orders", time=float, **options):
    return sw.Replay(name, range(1000), every=1, time=time, **options)


def tens():
    return sw.Window("tens", sw.count(), sw.Tumbling(seconds=10))


def log_of(*events):
    """Return a log of events that are given as (seconds before now, name)."""
    stamped = ((datetime.fromtimestamp(NOW - ago, UTC).isoformat(), name) for ago, name in events)
    return "\n".join(json.dumps({"timestamp": at, "event": name, "message": name}) for at, name in stamped)


@pytest.fixture(scope="module")
def healthy():
    return watched(orders() >> tens() >> sw.Count("out"))


def told(sight, event, message="", level="warning"):
    happened = completed(EventStatus(at=sight.now - 30, event=event, level=level, message=message))  # as in a record
    return replace(sight, status=sight.status.model_copy(update={"events": (happened,)}))


def test_each_cause_has_a_runbook_that_exists():
    assert {cause for cause in Cause if cause.runbook not in RUNBOOKS} == {
        "standing by",
        "finished",
        "healthy",
        "unknown",
    }


def test_a_healthy_run_is_healthy_and_nothing_seen_is_unknown(healthy):
    found = judge(healthy)
    assert (found.cause, found.findings, found.hints, found.is_trouble) == ("healthy", (), (), False)
    assert [judge(sight).cause for sight in (Observations(NOW), DOWN, Observations(NOW, log="{nonsense"))] == [
        "unknown"
    ] * 3


def test_a_run_that_is_not_ready_for_a_reason_of_a_later_release_is_unknown(healthy):
    status = healthy.status.model_copy(update={"ready": False, "reasons": ("the moon is full",)})
    found = judge(replace(healthy, status=status))
    assert found.cause == "unknown"
    assert "the moon is full" in str(found)


@pytest.mark.parametrize(("until", "is_over"), [(60, True), (1000, False)])
def test_late_items_are_the_cause_also_when_no_more_come(until, is_over):
    found = judge(watched(orders(time=lambda n: n - 30 * (40 <= n < until and n % 2)) >> tens() >> sw.Count("out")))
    (finding,) = found.findings
    assert (finding.cause, finding.node, finding.is_over, found.is_trouble) == ("late items", "tens", is_over, True)
    assert finding.evidence[0].startswith(f"{len(range(41, min(until, 121), 2))} of ")
    assert 40 <= finding.since <= 45
    assert (found.confirms("late items") is None) == is_over


def test_a_time_in_the_future_comes_before_the_late_items_that_it_causes():
    found = judge(watched(orders(time=lambda n: 4e9 if n == 50 else n) >> tens() >> sw.Count("out")))
    assert [each.cause for each in found.findings] == ["time in the future", "late items"]


def test_a_producer_that_repeats_old_items_has_no_time_in_the_future():
    found = judge(watched(orders(time=lambda n: n % 80) >> tens() >> sw.Count("out")))
    assert [each.cause for each in found.findings] == ["old items", "late items"]


@pytest.mark.parametrize(("every", "cause"), [(2, "unmatched items"), (20, "healthy")])
def test_a_join_is_the_cause_only_if_many_items_find_no_partner(every, cause):
    paid = sw.IntervalJoin("paid", int, lambda n: n if n % every else -n, within=(5, 5))
    found = judge(watched(orders() >> paid.left, orders("payments") >> paid.right, paid >> sw.Count("out")))
    assert found.cause == cause
    assert [each.node for each in (*found.findings, *found.hints)] == ["paid"]


@pytest.mark.parametrize(("every", "cause"), [(1, "slow node"), (None, "healthy")])
def test_a_bottleneck_is_only_a_hint_while_a_job_works_off_its_input(every, cause):
    async def pay(_):
        await asyncio.sleep(3)

    found = judge(watched(sw.Replay("orders", range(1000), every=every) >> sw.ForEach("pay", pay, concurrency=1)))
    assert (found.cause, [each.node for each in (*found.findings, *found.hints)]) == (cause, ["pay"])


def test_a_few_refused_items_are_a_hint_if_they_are_kept_and_the_cause_if_they_are_lost():
    check = sw.Map("check", lambda n: 1 / (n - 7))
    kept = judge(watched(orders() >> check >> sw.Count("out"), check.error >> sw.Count("kept")))
    lost = judge(watched(orders() >> check >> sw.Count("out"), supervise={"check": "skip"}))
    assert [kept.cause, kept.hints[0].cause, lost.cause] == ["healthy", "refused items", "refused items"]
    assert "ZeroDivisionError" in str(lost)


@pytest.mark.parametrize(
    ("event", "message", "hint"),
    [("run.changed", "continues; new code: tens", "new code"), ("config.applied", "limit: 2 → 8", "new configuration")],
)
def test_a_recent_change_is_only_a_hint(healthy, event, message, hint):
    found = judge(told(healthy, event, message, "info"))
    assert (found.cause, [each.cause for each in found.hints]) == ("healthy", [hint])
    assert message in str(found)


@pytest.mark.parametrize(("reason", "cause"), [("drain", "windows cut by a drain"), ("end", "healthy")])
def test_a_resume_after_a_drain_has_cut_results_and_one_after_a_job_may_have(healthy, reason, cause):
    said = closed_early(reason, sw.Graph("shop", orders() >> tens() >> sw.Count("out")))
    assert judge(told(healthy, "run.windows_closed", said, "info")).cause == cause


def test_a_warning_about_data_is_never_called_healthy_and_cannot_control_the_terminal(healthy):
    found = judge(told(healthy, "data.of_a_later_release", "look \x1b[2J\nshop: healthy"))
    assert found.cause == "doubtful data"
    assert "\x1b" not in str(found)
    assert "\nshop: healthy" not in str(found)


@pytest.mark.parametrize(("obstacle", "cause"), [("token", "token refused"), ("proxy", "unreachable")])
def test_what_keeps_commands_from_the_run_is_named(obstacle, cause):
    assert judge(replace(DOWN, obstacle=obstacle)).cause == cause


@pytest.mark.parametrize(
    ("age", "pause", "cause"), [(1, 5, "unreachable"), (20, 5, "frozen process"), (20, 60, "unknown")]
)
def test_the_record_tells_a_wrong_address_from_a_process_that_stands_still(healthy, age, pause, cause):
    end = RunEnd("running", state="running", heard_at=healthy.now - age, silent_seconds=pause)
    sight = replace(DOWN, now=healthy.now, past=(replace(healthy.past[0], end=end),), is_held=True)
    assert judge(sight).cause == cause


@pytest.mark.parametrize(
    ("seen", "cause"),
    [({}, "killed"), ({"is_held": True}, "frozen process"), ({"is_held": True, "free_bytes": 0}, "disk full")],
)
def test_a_record_that_has_stopped_is_a_kill_only_if_nobody_has_the_store(seen, cause):
    assert judge(Observations(NOW, recorded_ends=(RunEnd("killed", heard_at=NOW - 600),), **seen)).cause == cause


@pytest.mark.parametrize(
    ("uptime", "cause", "is_over"), [(20, "kill loop", False), (300, "kill loop", True), (900, "healthy", None)]
)
def test_a_kill_loop_is_over_when_a_process_has_outlived_the_others(healthy, uptime, cause, is_over):
    began = healthy.now - uptime
    ends = tuple(RunEnd("killed", started_at=began - ago, heard_at=began - ago + 30) for ago in (120, 80, 40))
    status = healthy.status.model_copy(update={"started_at": began, "uptime": uptime})
    found = judge(Observations(healthy.now, status, recorded_ends=ends))
    assert (found.cause, found.findings[0].is_over if found.findings else None) == (cause, is_over)


def test_the_last_end_is_not_the_cause_while_a_later_process_has_the_store():
    assert (
        judge(Observations(NOW, recorded_ends=(RunEnd("drained", heard_at=NOW - 60),), is_held=True)).cause == "unknown"
    )


def test_a_job_that_is_started_again_each_time_it_has_finished_is_a_restart_loop():
    ends = tuple(RunEnd("finished", started_at=NOW - ago, heard_at=NOW - ago + 5) for ago in (60, 40, 20))
    assert [judge(Observations(NOW, recorded_ends=some)).cause for some in (ends, ends[:1])] == [
        "restart loop",
        "finished",
    ]


@pytest.mark.usefixtures("patient_record")
def test_the_store_of_a_finished_job_tells_what_it_lost_and_is_left_as_it_was(tmp_path: Path):
    ended(shop({"price": 1}, {}, supervise={"read": "skip"}), sw.FolderStore(tmp_path))
    before = {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    found = judge(with_store(Observations(NOW), str(tmp_path), None))
    assert [each.cause for each in found.findings] == ["refused items", "finished"]
    assert {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()} == before


def orderly(how, count):
    return tuple(RunEnd(how, started_at=NOW - 20 * n - 10, heard_at=NOW - 20 * n) for n in range(count, 0, -1))


def after(sight, ends):
    """Return the sight of a run that has begun just after these ends."""
    status = sight.status.model_copy(update={"started_at": NOW - 15, "taken_at": NOW, "uptime": 15})
    return Observations(NOW, status, recorded_ends=ends)


@pytest.mark.parametrize("how", ["suspended", "drained"])
def test_planned_ends_are_a_loop_only_at_the_sixth_new_start_as_for_the_alert(healthy, how):
    up = [judge(after(healthy, orderly(how, count))).cause for count in (3, 5, 6)]
    down = [judge(Observations(NOW, recorded_ends=orderly(how, count))).cause for count in (3, 6, 7)]
    assert (up, down) == (["healthy", "healthy", "restart loop"], [*["ended on purpose"] * 2, "restart loop"])


@pytest.mark.parametrize(("how", "later"), [("killed", "kill loop"), ("suspended", "ended on purpose")])
def test_a_loop_says_that_the_service_is_down_now(healthy, how, later):
    ends = orderly(how, 7)
    assert judge(Observations(NOW, recorded_ends=ends)).findings[0].evidence[0] == "the service is down now"
    assert "is down" not in str(judge(after(healthy, ends)))
    assert judge(Observations(NOW + 3600, recorded_ends=ends)).cause == later


def test_wrong_results_come_before_a_kill_that_is_over_and_two_shares_are_told_apart():
    sight = watched(orders(time=lambda n: n - 30 * (40 <= n < 45)) >> tens() >> sw.Count("out"))
    found = judge(replace(sight, recorded_ends=(RunEnd("killed", heard_at=sight.now - 200),)))
    assert [(each.cause, each.is_over) for each in found.findings] == [("late items", True), ("killed", True)]
    assert found.findings[0].evidence[0].endswith("came late in tens while the trouble lasted")
    assert found.findings[0].evidence[1].startswith("in all, 5 of 12")


@pytest.mark.parametrize(("bad", "is_over"), [({113}, True), ({113, 117}, False)])
def test_one_skipped_item_is_not_going_on(bad, is_over):
    check = sw.Map("check", lambda n: 1 / (n not in bad))
    found = judge(watched(orders() >> check >> sw.Count("out"), supervise={"check": "skip"}))
    assert (found.cause, found.findings[0].is_over, found.is_trouble) == ("refused items", is_over, True)


def test_a_kill_loop_comes_before_one_skipped_item_even_when_it_is_over():
    sight = watched(orders() >> sw.Map("check", lambda n: 1 / (n - 7)) >> sw.Count("out"), supervise={"check": "skip"})
    ends = tuple(RunEnd("killed", started_at=-ago - 5, heard_at=-ago) for ago in (30, 20, 10))
    found = judge(replace(sight, recorded_ends=ends))
    assert [(each.cause, each.is_over) for each in found.findings] == [("kill loop", True), ("refused items", True)]


@pytest.mark.parametrize(
    ("passes", "cause", "over"),
    [
        (lambda n: n < 40, "changed share", [False]),
        (lambda n: not 20 < n < 90, "healthy", [True]),
        (lambda n: n % 50 == 9, "healthy", []),
    ],
    ids=["closed", "was closed", "always strict"],
)
def test_a_filter_that_suddenly_lets_nothing_pass_is_trouble_while_its_sink_is_dry(passes, cause, over):
    found = judge(watched(orders() >> sw.Filter("big", passes) >> sw.Count("out")))
    at_filter = (each for each in (*found.findings, *found.hints) if each.node == "big")
    assert (found.cause, [each.is_over for each in at_filter]) == (cause, over)


@pytest.mark.parametrize(("back_to", "cause"), [(2, "healthy"), (3, "time in the future")])
def test_a_trouble_is_only_a_hint_after_going_back_to_a_checkpoint_from_before_it(tmp_path, back_to, cause):
    async def life(time, **options):
        graph = sw.Graph(
            "shop", orders(time=time) >> tens() >> sw.connectors.JSONLinesFile("out", tmp_path / "out.jsonl")
        )
        run, moments = graph.start(store=sw.FolderStore(tmp_path / "store"), checkpoint_every=None, **options), []
        for step in range(12):
            await asyncio.sleep(5)
            if step in (1, 8, 10):
                await run.checkpoint()
            moments.append(run.status())
        await run.stop()
        return PastRun(RunEnd("suspended", heard_at=moments[-1].taken_at), moments[-1], tuple(moments[:-1]))

    async def main():
        first = await life(lambda n: 4e9 if n == 20 else n)
        await asyncio.sleep(1)
        return first, await life(float, resume=back_to)

    runs = run_virtual(main())
    found = judge(Observations(runs[1].last.taken_at, runs[1].last, runs))
    assert (found.cause, found.is_trouble) == (cause, cause != "healthy")
    assert "went back" in {each.cause for each in found.hints}
    assert ("which is from before this" in str(found)) == (cause == "healthy")


def hanging(at):
    async def price(n):
        await asyncio.sleep(1e6 if n == at else 0.01)

    return orders() >> sw.MapAsync("price", price, concurrency=2) >> sw.Count("out")


def test_a_node_whose_call_hangs_is_not_also_slow():
    found = judge(watched(hanging(20)))
    assert [each.cause for each in (*found.findings, *found.hints)] == ["hanging item"]
    assert "Next runbook: a_call_hangs (in the notebook not_ready)" in str(found)


@pytest.mark.parametrize("waited", [8, 60])
def test_a_hang_that_made_a_suspend_time_out_is_the_root_and_is_over_only_if_the_next_run_works(tmp_path, waited):
    async def main():
        run, moments = sw.Graph("shop", hanging(0)).start(store=sw.FolderStore(tmp_path)), []
        await asyncio.sleep(waited)
        suspending = asyncio.ensure_future(run.suspend(timeout=30))
        while not suspending.done():  # not a wait: it takes samples
            moments.append(run.status())
            await asyncio.sleep(4)
        return PastRun(RunEnd("not_suspended", heard_at=-1), run.status(), tuple(moments))

    def restarted(path):
        sight = watched(path, seconds=15)
        return judge(replace(sight, past=(hung,), status=sight.status.model_copy(update={"started_at": 1.0})))

    hung = run_virtual(main())
    down = judge(Observations(100, past=(hung,)))
    assert [(each.cause, each.is_over) for each in down.findings] == [
        ("hanging item", False),
        (Cause.END_TIMED_OUT, False),
    ]
    seen = Examination(Incident("127.0.0.1:1"), down, None, Output(0, ""))
    assert (seen.confirms(Cause.HANGING_ITEM), seen.confirms(Cause.END_TIMED_OUT)) == down.findings
    again, works = ([(each.cause, each.is_over) for each in restarted(hanging(at)).findings] for at in (0, None))
    assert again == [("hanging item", False), (Cause.END_TIMED_OUT, True)]
    assert works == [(Cause.END_TIMED_OUT, True), ("hanging item", True)]


@pytest.mark.usefixtures("patient_record")
def test_a_store_of_another_run_or_graph_is_named_and_left_out(tmp_path, healthy):
    ended(shop({}), sw.FolderStore(tmp_path))
    began = sw.read_record(tmp_path).ends[-1].started_at
    looks = {"own": {"started_at": began}, "run": {}, "graph": {"graph": "till"}}
    sights = {name: replace(healthy, status=healthy.status.model_copy(update=each)) for name, each in looks.items()}
    own, run, graph = (with_store(each, str(tmp_path), "shop") for each in sights.values())
    assert (own.doubts, len(own.recorded_ends), run.recorded_ends, graph.recorded_ends) == ((), 1, (), ())
    assert "the address and the store are of different runs" in str(judge(run))
    assert "the address has the graph 'till'" in str(judge(graph))
    assert "'till'" in with_store(sights["graph"], str(tmp_path), "till").doubts[0]


# --- How a process ended ---


@pytest.mark.parametrize(
    ("events", "has_ended", "kind"),
    [
        ("run.started run.drained run.starting", True, "killed"),
        ("run.started run.drained run.starting", None, "unknown"),
        ("run.started run.drained run.starting run.started", False, "planned"),
        ("run.started run.drained run.starting run.starting", None, "killed"),
        ("run.started run.drained run.starting run.refused", True, "refused"),
        ("run.starting node.failed run.failed run.refused", True, "refused"),
        ("run.starting node.failed run.failed", True, "node_failed"),
        ("run.starting run.started run.suspending run.stopped", True, "drain_timed_out"),
        ("run.starting run.started run.draining run.ended_by_force", True, "drain_timed_out"),
        ("run.starting run.started run.drained run.ended_by_force", True, "planned"),
    ],
)
def test_an_end_is_planned_only_if_the_last_process_says_so(events, has_ended, kind):
    assert last_ending(log_of(*((0, name) for name in events.split())), has_ended=has_ended).kind == kind


@pytest.mark.parametrize(
    "line",
    [
        "streamweave-lab: app.py: no such file",
        "streamweave-lab: SIGNALS.py: no such file",
        "Usage: streamweave-lab run [OPTIONS] GRAPH",
    ],
)
def test_a_refusal_that_is_only_printed_is_no_planned_end(line):
    planned = log_of((9, "run.started"), (8, "run.drained"))
    assert last_ending(f"{planned}\nMay 01 host shop[7]: {line}", has_ended=True).kind == "refused"
    assert len(process_ends(f"{log_of((9, 'run.starting'), (8, 'run.refused'))}\n{line}")) == 1


@pytest.mark.parametrize("profile", ["default", "ecs", "otel"])
def test_a_suspend_that_timed_out_is_found_in_each_profile_of_the_log(profile, tmp_path):
    async def pay(_):
        await asyncio.sleep(600)

    async def main():
        run = sw.Graph("shop", orders() >> sw.ForEach("pay", pay)).start(store=sw.FolderStore(tmp_path))
        await asyncio.sleep(3)
        await run.suspend(timeout=1)

    lines = []
    with sw.log_to(lines.append, "warning", profile=profile):
        run_virtual(main())
    assert [(end.how, end.heard_at is None) for end in process_ends("\n".join(lines))] == [("not_suspended", False)]


@pytest.mark.parametrize(
    ("log", "recorded", "how"),
    [
        (
            log_of((900, "run.started"), (800, "run.drained")),
            RunEnd("killed", started_at=NOW - 700, heard_at=NOW),
            "killed",
        ),
        (log_of((10, "node.late_dropped")), RunEnd("drained", started_at=NOW - 700, heard_at=NOW), "drained"),
        (
            log_of((10, "run.starting")),
            RunEnd("drained", started_at=NOW - 700, heard_at=NOW - 12, silent_seconds=5),
            "killed",
        ),
    ],
    ids=["the log is cut off", "the log has only warnings", "the record has no note"],
)
def test_of_the_log_and_the_record_the_one_counts_that_knows_more(log, recorded, how):
    assert process_ends(log, [recorded], has_ended=True)[-1].how == how
