"""Each verb does the same on one loop, over HTTP and on workers. Every test here runs against all three."""

from __future__ import annotations

import asyncio
import gc
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime
from functools import cache, partial, wraps
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster import messages
from streamweave_lab.cluster.local_workers import LocalWorkers
from streamweave_lab.config.secrets import MASK
from streamweave_lab.engine import registry
from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.verbs.table import VERBS
from streamweave_lab.errors import (
    ConfigError,
    GraphError,
    IllegalMoveError,
    RunFailedError,
    StateError,
    StreamweaveError,
)
from streamweave_lab.jupyter.extension import end_runs
from tests.cluster.forked import forked_workers
from tests.verbs.counting import KINDS, PATIENCE, Starter, WithVerify, arrived
from tests.waiting import until


def on_a_loop(test: Callable[..., Any]) -> Callable[..., None]:
    """Make an ordinary test of a coroutine function."""

    @wraps(test)
    def run_it(**fixtures: Any) -> None:
        asyncio.run(asyncio.wait_for(test(**fixtures), 3 * PATIENCE))

    return run_it


@pytest.fixture(scope="module")
def scheduler() -> Iterator[Callable[[], str]]:
    """One worker for all tests, started when the first one needs it."""
    workers = cache(forked_workers()(lambda: LocalWorkers(1)))
    yield cache(lambda: workers().address())
    if workers.cache_info().currsize:
        workers().close()


@pytest.fixture(
    scope="module",
    params=[pytest.param(each, marks=pytest.mark.systems) if each == "cluster" else each for each in KINDS],
)
def kind(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(scope="module")
def shared(kind, scheduler, tmp_path_factory) -> Iterator[tuple[Any, Starter]]:
    with closing(Starter(kind, tmp_path_factory.mktemp("shared"), scheduler)) as starter:
        yield asyncio.run(starter.start()), starter


@pytest.fixture
def run(shared) -> Any:
    """A run for tests that do not end it. It is running, with the default settings."""
    run, starter = shared
    starter.write()
    if run.status().state == "paused":
        run.ask("resume").result(PATIENCE)
    number = starter.own.ask("configure", starter.settings()).result(PATIENCE).version
    asyncio.run(until(run.status, lambda status: status.config.version == number))
    return run


@pytest.fixture
def starter(kind, scheduler, tmp_path_factory) -> Iterator[Starter]:
    """For tests that need runs of their own."""
    starter = Starter(kind, tmp_path_factory.mktemp("own"), scheduler)
    yield starter
    starter.close()


def settings_of(run: sw.Run) -> tuple[int, dict[str, Any]]:
    config = run.status().config
    return config.version, config.values


# --- Looking ---


@on_a_loop
async def test_the_status_follows_the_run_and_explain_reads_it(run):
    assert isinstance(run, sw.Run)
    before = await until(run.status, lambda status: status.ready)
    assert (before.state, run.settled, run.failure, run.dropped) == ("running", False, None, {})
    await until(run.status, lambda status: arrived(status) > arrived(before))
    assert "run.started" in [event.event for event in run.events]
    assert f"{run.name} is ready" in str(run.explain())
    assert [each.facts["node"] for each in run.explain().of("spread")] == ["picky"] * bool(before.shards)


def test_what_one_kind_of_run_has_the_others_have_too_or_say_why_not(run):
    engine = {"changes", "lifecycle", "record"}
    names = {name for name in (*dir(sw.LocalRun), *dir(BaseRun), *VERBS) if not name.startswith("_")} - engine
    for name in sorted(names | {"graph", "scheduler", "spread"}):
        try:
            getattr(run, name)
        except AttributeError as error:
            assert ";" in str(error), f"{name} is missing without a remedy"  # noqa: PT017 - either outcome is right


@on_a_loop
async def test_mistakes_in_a_call_are_named(run):
    with pytest.raises(ValueError, match="'explode' is not a verb"):
        run.ask("explode")
    with pytest.raises(TypeError, match=r"await run\.done\(\)"):
        await run
    with pytest.raises(KeyError, match="al"):
        run["al"]
    with pytest.raises((TypeError, ValueError), match="timeout"):
        await run.drain("soon")
    assert run.status().state == "running"


@on_a_loop
async def test_a_tap_returns_items_of_any_port_and_names_the_ports_that_there_are(run):
    tapped = await run.tap("all.in", 3)
    assert (tapped.complete, len(tapped["all.in"].items), len(tapped["all.in"].times)) == (True, 3, 3)
    nothing = await asyncio.wrap_future(run.ask("tap", "check.error", seconds=0.05))
    assert (nothing.complete, nothing["check.error"].items) == (False, ())
    with pytest.raises(ValueError, match=r"spread\.out"):
        await run.tap("sprad.out")


def test_a_report_is_written(run, tmp_path):
    assert run.name in run.report(tmp_path / "report.html").read_text()


# --- Pause, step, checkpoint ---


@on_a_loop
async def test_a_paused_run_moves_only_by_steps_until_it_is_resumed(run):
    await run.pause()
    assert run.status().state == "paused"
    await run.step(1, timeout=PATIENCE)  # with what was in flight
    report = await run.step(2, timeout=PATIENCE)
    assert (report.sources, set(report.flowed.values()), len(report.flowed)) == ({"numbers": 2}, {2}, 4)
    before = arrived(run.status())
    await run.resume()
    assert run.status().state == "running"
    await until(run.status, lambda status: arrived(status) > before)


@on_a_loop
async def test_a_verb_that_does_not_fit_the_state_is_refused_and_changes_nothing(run):
    for verb in (run.resume, run.step):
        with pytest.raises(IllegalMoveError, match=f"is running: it cannot {verb.__name__}") as caught:
            await verb()
        assert caught.value.state == "running"
    await run.pause()
    for verb in (run.pause, run.checkpoint):
        with pytest.raises(IllegalMoveError, match=f"is paused: it cannot {verb.__name__}"):
            await verb()
    before = settings_of(run)
    assert "resume it first" in (await run.configure(limit=3)).refused[0]
    assert (run.status().state, settings_of(run)) == ("paused", before)


@on_a_loop
async def test_checkpoints_that_are_asked_for_together_are_both_written(run):
    reports = await asyncio.gather(run.checkpoint(), run.checkpoint())
    assert [(each.committed, each.problem) for each in reports] == [(True, None)] * 2
    assert len({each.id for each in reports}) == 2


@on_a_loop
async def test_a_savepoint_leaves_the_run_as_it_was_and_a_later_run_goes_back_to_it(starter):
    run = await starter.start()
    assert (await run.savepoint("running")).name == "running"
    with pytest.raises(StateError, match="running"):
        await run.savepoint("running")
    await run.pause()  # which only a running run can do
    await run.savepoint("paused")
    assert run.status().state == "paused"
    await run.resume()
    await run.stop()
    with pytest.raises(IllegalMoveError, match="is stopped"):
        await run.savepoint("late")
    again = await starter.start(resume="running")
    assert (await again.drain(PATIENCE)).complete
    starter.assert_each_once()


# --- The configuration ---


@on_a_loop
async def test_a_change_is_applied_once_and_the_history_says_who_asked_and_why(run):
    number, _ = settings_of(run)
    with sw.acting("anna", why="too tight"):
        first, second = await asyncio.gather(run.configure(limit=40), run.configure({"limit": 40}))
    assert [(each.applied, each.version) for each in (first, second)] == [(True, number + 1)] * 2
    assert list(map(str, first.changes + second.changes)) == ["limit: 10 → 40"]
    assert settings_of(run) == (number + 1, {"limit": 40, "mode": "well", "place": "here"})
    assert {shard.config_version for shard in run.status().shards} <= {number + 1}
    newest = (await run.history()).versions[0]
    assert (newest.version, newest.outcome, newest.why) == (number + 1, "applied", "too tight")
    assert newest.who in ("anna", "http")


@pytest.mark.parametrize(
    ("changes", "why"),
    [
        ({"limit": 101}, "at most 100"),
        ({"limits": 3}, "did you mean limit?"),
        ({"limit": 3, "place": "there"}, "place"),
    ],
)
@on_a_loop
async def test_a_configuration_that_does_not_fit_is_refused_as_a_whole(run, changes, why):
    before, rejected = settings_of(run), run.status().config.reloads["rejected"]
    report = await run.configure(changes)
    assert (report.applied, report.rolled_back, report.version) == (False, False, before[0])
    assert why in report.refused[0]
    assert (settings_of(run), run.status().config.reloads["rejected"]) == (before, rejected + 1)
    assert (await run.history()).versions[0].outcome == "refused"


@on_a_loop
async def test_a_plan_shows_what_a_reload_does_and_changes_nothing(run, shared):
    starter, before = shared[1], settings_of(run)
    assert (await run.plan()).changes == ()
    starter.write("limit = 30")
    assert list(map(str, (await run.plan()).changes)) == ["limit: 10 → 30"]
    assert starter.own.plan_reload().changes == (await run.plan()).changes
    assert settings_of(run) == before
    assert list(map(str, (await run.reload()).changes)) == ["limit: 10 → 30"]
    starter.write("limit = 30\nplace = 'there'")
    assert "place" in (await run.plan()).refused[0]
    starter.write("limit = 3000")
    with pytest.raises(ConfigError, match="at most 100") as caught:
        await run.plan()
    assert caught.value.source == str(starter.file)
    assert not (await run.reload()).applied


@on_a_loop
async def test_each_rollback_goes_one_version_further_back_under_a_new_number(run):
    number, _ = settings_of(run)
    await run.configure(limit=20)
    await run.configure(limit=30)
    assert [str((await run.rollback()).changes[0]) for _ in range(2)] == ["limit: 30 → 20", "limit: 20 → 10"]
    assert (await run.rollback(number + 2)).version == number + 5
    assert (await run.history()).versions[0].restores == number + 2
    assert "9999" in (await run.rollback(9999)).refused[0]
    assert settings_of(run)[1]["limit"] == 30


@on_a_loop
async def test_a_rollback_does_not_wait_until_the_change_has_been_watched(run):
    watched = asyncio.ensure_future(run.configure({"limit": 50}, 600.0))
    await until(run.status, lambda status: status.config.values["limit"] == 50)
    assert not (await run.configure(limit=101)).applied, "a wrong request does not wait either"
    assert not watched.done()
    assert (await run.rollback()).applied
    assert (await watched).notes == ("not watched to the end: another change was asked for",)
    assert settings_of(run)[1]["limit"] == 10


@on_a_loop
async def test_a_watched_change_stays_unless_the_run_does_worse(run):
    assert (await run.configure({"limit": 50}, 0.05)).verified == 0.05
    number, values = settings_of(run)
    report = await run.configure({"mode": "reject"}, 600.0)
    assert (report.applied, report.rolled_back, report.version) == (False, True, number + 2)
    assert "check refuses" in report.refused[0]
    assert settings_of(run) == (number + 2, values)
    assert (await run.history()).of(number + 1).outcome == "rolled_back"
    assert not run.status().config.last_reload_successful


@on_a_loop
async def test_configure_takes_verify_as_a_keyword_also_through_ask(run):
    assert (await run.configure(limit=50, verify=0.01)).verified == 0.01
    assert (await asyncio.wrap_future(run.ask("configure", limit=51, verify="10ms"))).verified == 0.01
    assert (await run.configure({"mode": "reject"}, verify=600)).rolled_back
    with pytest.raises(TypeError, match="give it once"):
        await run.configure({"limit": 52}, 1, verify=2)
    for wrong in ("soon", [1], True):
        with pytest.raises(ValueError, match="verify must be a duration"):
            await run.configure(limit=52, verify=wrong)
    assert settings_of(run)[1]["limit"] == 51


@on_a_loop
async def test_a_field_that_is_called_verify_gets_the_keyword(starter):
    run = await starter.start(config=WithVerify())
    assert (await run.configure(verify=7)).verified == 0
    assert settings_of(run)[1]["verify"] == 7
    assert (await asyncio.wrap_future(run.ask("configure", None, 0.01, verify=8))).verified == 0.01
    assert settings_of(run)[1]["verify"] == 8


@pytest.mark.parametrize(("mode", "why"), [("unknown", "not this mode"), ("crash", "crashed")])
@on_a_loop
async def test_a_change_that_fails_a_node_is_never_reported_as_applied(starter, mode, why):
    run = await starter.start()
    report = await run.configure({"mode": mode}, 600.0)
    assert not report.applied
    if starter.kind != "cluster":
        with pytest.raises(RunFailedError, match=why):
            await run.done()
        assert run.failure.node == "picky"
        return
    # A shard can return to its last commit, so the run continues with the version before.
    assert (report.rolled_back, report.version, why in report.refused[0]) == (True, 3, True)
    await until(
        run.status, lambda status: {(each.config_version, each.state) for each in status.shards} == {(3, "running")}
    )
    assert (await run.drain(PATIENCE)).complete
    starter.assert_each_once()


@on_a_loop
async def test_all_shards_roll_back_when_one_fails_with_a_change_that_was_reported_already(scheduler, tmp_path):
    with closing(Starter("cluster", tmp_path, scheduler)) as starter:
        run = await starter.start()
        watched = asyncio.ensure_future(run.configure({"mode": f"crash with {tmp_path / 'now'}"}, 600.0))
        await until(run.status, lambda status: status.config.version == 2)
        await run.pause()  # which ends the watching
        assert (await watched).applied
        await run.resume()
        (tmp_path / "now").touch()
        await until(run.status, lambda status: status.config.version == 3)
        assert (run.config.mode, run.history.of(2).outcome) == ("well", "rolled_back")
        assert (await run.drain(PATIENCE)).complete
        starter.assert_each_once()


# --- The ends ---


async def check_that_it_has_ended(run: Any) -> None:
    """Check what each verb answers after the end."""
    last = await run.done()
    assert (last.state, last.ready, run.settled, run.status().state) == ("stopped", False, True, "stopped")
    assert (await run.stop()).dropped == (await run.drain()).dropped == run.dropped
    for verb in (run.pause, run.resume, run.step, run.checkpoint):
        with pytest.raises(IllegalMoveError, match=f"is stopped: it cannot {verb.__name__}"):
            await verb()
    for report in (await run.configure(limit=3), await run.reload(), await run.rollback()):
        assert (report.applied, report.refused) == (
            False,
            ("the run is stopped; a configuration is applied while it runs",),
        )
    assert not (await run.tap("all.in")).complete


@on_a_loop
async def test_a_drain_finishes_every_item_even_if_it_is_asked_for_twice_while_paused(starter):
    run, events, ended = await starter.start(), [], asyncio.Event()
    run.observe(lambda event: events.append(event.event))
    run.on_end(partial(asyncio.get_running_loop().call_soon_threadsafe, ended.set))
    await run.pause()
    reports = await asyncio.gather(run.drain(PATIENCE), run.drain(PATIENCE))
    assert [(each.complete, each.dropped) for each in reports] == [(True, {})] * 2
    await ended.wait()
    assert [each for each in events if each.startswith("run.")] == ["run.paused", "run.draining", "run.drained"]
    starter.assert_each_once()
    with pytest.raises(IllegalMoveError, match="is stopped: it cannot suspend"):
        await run.suspend()
    await check_that_it_has_ended(run)


@on_a_loop
async def test_a_run_that_was_suspended_twice_resumes_where_it_was(starter):
    run = await starter.start()
    first, second = await asyncio.gather(run.suspend(PATIENCE), run.suspend(PATIENCE))
    assert (first.committed, second.committed, first.dropped, first.id) == (True, True, {}, second.id)
    await check_that_it_has_ended(run)
    again = await starter.start(resume=True)
    assert (await again.drain(PATIENCE)).complete
    starter.assert_each_once()


@on_a_loop
async def test_a_stop_counts_what_it_drops_and_ends_a_change_that_is_being_watched(starter):
    run = await starter.start()
    watched = asyncio.ensure_future(run.configure({"limit": 50}, 600.0))
    await until(run.status, lambda status: status.config.version == 2)
    first, second = await asyncio.gather(run.stop(), run.stop())
    status = await run.done()
    assert first.dropped == second.dropped
    assert sum(first.dropped.values()) == status.node("numbers").sent - arrived(status)
    assert (await watched).notes == ("not watched to the end: the run is stopped",)
    await check_that_it_has_ended(run)


# --- Runs of this process ---


@pytest.mark.parametrize(("old", "new"), [("local", "cluster"), ("cluster", "local")])
@on_a_loop
async def test_a_newer_run_replaces_the_one_of_its_name_wherever_that_is(scheduler, tmp_path, old, new):
    with closing(Starter(old, tmp_path, scheduler)) as starter:
        first = await starter.start()
        assert sw.runs()[starter.name] is first
        second = await starter.start(kind=new, store=sw.SqliteStore(tmp_path / "other.db"))
        assert sw.runs()[starter.name] is second
        assert (await first.done()).events[0].cause == "suspended"
        assert (await first.stop()).replaced_by == f"replaced by a newer run of {starter.name!r}"
        assert "run.replaced" in [event.event for event in second.events]
    starter.own = first = second = None

    def is_let_go():
        gc.collect()
        return not isinstance(sw.runs()[starter.name], BaseRun)

    await until(is_let_go, every=0.1)  # a timer holds it for a moment longer
    with pytest.raises(StreamweaveError, match="keep it in a variable"):
        sw.runs()[starter.name]["all"]
    assert (await sw.runs()[starter.name].done()).state == "stopped"


@on_a_loop
async def test_a_run_on_workers_that_cannot_start_leaves_the_earlier_run_in_its_place(scheduler, tmp_path, monkeypatch):
    with closing(Starter("local", tmp_path, scheduler)) as starter:
        first = await starter.start()
        here = replace(messages.machine(), package="99")
        monkeypatch.setattr(messages, "machine", lambda: here)
        with pytest.raises(GraphError, match="same versions"):
            await starter.start(kind="cluster")
        await until(first.status, lambda status: "run.not_replaced" in [event.event for event in status.events])
        assert sw.runs()[starter.name] is first
        assert first.status().state == "running"


@pytest.mark.parametrize("outlives", [False, True])
@on_a_loop
async def test_a_kernel_that_shuts_down_suspends_its_own_workers_and_leaves_a_cluster_alone(
    scheduler, tmp_path, monkeypatch, outlives
):
    monkeypatch.setattr(registry, "_RUNS", {})  # the shared run must continue
    with closing(Starter("cluster", tmp_path, scheduler)) as starter:
        run = await starter.start()
        assert run._outlives_process
        run._outlives_process = outlives  # False with workers=, whose processes would take seconds to start
        await end_runs(PATIENCE)
        assert (run.status().state, run.events[0].cause) == (
            ("running", None) if outlives else ("stopped", "suspended")
        )


@on_a_loop
async def test_a_preview_answers_or_is_refused_on_workers(run):
    asked = run.preview({}, items=1, timeout=PATIENCE)
    if run.status().shards:
        with pytest.raises(StateError, match="without workers="):
            await asked
    else:
        assert ((await asked).items, run.status().state) == (1, "running")


@on_a_loop
async def test_a_breakpoint_is_set_and_removed_without_a_pause_or_is_refused_on_workers(run):
    asked = run.pause(when=sw.col("value") < -1, at=run.status().edges[0].source)
    if run.status().shards:
        with pytest.raises(StateError, match="workers="):
            await asked
    else:
        await asked
        assert run.status().breakpoint.hits == 0
    await run.remove_breakpoint()
    assert (run.status().state, run.status().breakpoint) == ("running", None)


# --- Incidents ---


async def refusing(run: Any) -> sw.IncidentStatus:
    """Let `check` refuse every item, and return the incident."""
    await run.configure(mode="reject")
    return await until(lambda: next((each for each in run.status().incidents if each.node == "check"), None))


def in_status(run: Any, incident: sw.IncidentStatus) -> sw.IncidentStatus | None:
    return next((each for each in run.status().incidents if each.id == incident.id), None)


@on_a_loop
async def test_an_incident_is_listed_and_muted_and_both_outlast_a_restart(starter, monkeypatch):
    monkeypatch.setenv("SHOP_PASSWORD", "opensesame-4711")
    run = await starter.start()
    incident = await refusing(run)
    for since in (None, "24h", 0, datetime.now(UTC)):
        assert incident.id in [each.id for each in await run.incidents(since)]
    with pytest.raises(ValueError, match="nonsense"):
        await run.mute("nonsense", "1h")

    with sw.acting("anna"):
        muted = await run.mute(incident, "1h", reason="known; log in with opensesame-4711")
    assert muted.muted.by == ("anna over http" if starter.kind == "remote" else "anna")
    assert muted.muted.until - muted.muted.at == pytest.approx(3600)
    assert muted.muted.reason == f"known; log in with {MASK}"
    await until(lambda: in_status(run, incident).muted)
    assert run.status().ready
    assert (await run.unmute(incident.id)).is_alarming
    await asyncio.wrap_future(run.ask("mute", incident=incident.id, duration=3600, reason="still known", normal=False))

    await run.configure(mode="well")
    await run.suspend()
    assert incident.id in [each.id for each in await run.incidents()]
    with pytest.raises(IllegalMoveError, match="mute"):
        await run.mute(incident, "1h")
    assert incident.id in [each.id for each in sw.read_record(starter.store).incidents]

    again = await starter.start(resume=True)
    assert incident.id in [each.id for each in await again.incidents("1h")]
    returned = await refusing(again)
    assert (returned.id, returned.muted.reason) == (incident.id, "still known")


@pytest.mark.parametrize(
    ("arguments", "error", "words"),
    [
        ({}, ValueError, "either a duration"),
        ({"duration": "1h", "normal": True}, ValueError, "not both"),
        ({"duration": "-1h"}, ValueError, "more than 0"),
        ({"duration": 0}, ValueError, "more than 0"),
        ({"duration": float("nan")}, ValueError, "more than 0"),
        ({"duration": float("inf")}, ValueError, "at most a year"),
        ({"duration": "soon"}, ValueError, "must be a duration"),
        ({"duration": True}, ValueError, "must be a duration"),
        ({"duration": 60, "reason": "x" * 10**6}, ValueError, "shorten it to 500"),
        ({"duration": 60, "reason": None}, TypeError, "a text as reason"),
        ({"normal": "no"}, TypeError, "True or False"),
        ({"incident": (), "duration": 60}, TypeError, "or its id"),
    ],
)
@on_a_loop
async def test_a_wrong_mute_is_refused_with_its_remedy(run, arguments, error, words):
    with pytest.raises(error, match=words):
        await run.mute(**{"incident": "any"} | arguments)


@pytest.mark.parametrize("since", ["-1h", float("nan"), "yesterday", [1]])
@on_a_loop
async def test_a_wrong_since_is_refused(run, since):
    with pytest.raises(ValueError, match="since"):
        await run.incidents(since)
