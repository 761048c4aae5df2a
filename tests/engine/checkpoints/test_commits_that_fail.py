"""The steps of a commit, what follows if one of them fails, and what the run says about it."""

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.checkpoints.writer import Cut
from streamweave_lab.engine.core.snapshots import changed_keys
from streamweave_lab.errors import StateError, WentBackError
from streamweave_lab.state.pieces import LostPiecesError
from tests.engine.checkpoints.diary import (
    BUILT_IN,
    Feed,
    Log,
    Memory,
    Table,
    broken,
    diary,
    events,
    full,
    graph_of,
    in_virtual_time,
    locked,
    start,
    start_with,
    taking,
    unknown,
)
from tests.engine.ticking import ticks
from tests.messages import mentions, wording


class Plain(sw.Sink):
    """A sink that knows nothing of commits. It fails at the item `fails_at`."""

    fails_at = state = None

    def on_item(self, item):
        if item == self.fails_at:
            raise ValueError("a bad item")

    def snapshot(self):
        return self.state

    def make_durable(self):
        diary.note("plain durable")


# --- One commit ---


@in_virtual_time
async def test_each_node_is_durable_once_before_a_checkpoint_is_saved_and_is_told_afterwards():
    run = start(Feed(), Plain("plain"), store=Memory())
    diary.take()
    await run.checkpoint()
    assert diary.take() == ["feed durable", "plain durable", "save demand", "feed told"]


@in_virtual_time
async def test_the_report_the_status_and_the_events_agree_about_a_checkpoint():
    await asyncio.sleep(100)
    run = start(ticks(), sw.Collect("large"), store=(store := Memory()))
    assert events(run, "checkpoint")[-1].message == wording("the first checkpoint is saved")
    await asyncio.sleep(50.5)
    diary.at("save demand", taking(2))
    report, status = await run.checkpoint(), run.status().checkpoint
    assert (report.id, report.seconds, report.bytes) == (2, 2, store.saved[1].bytes)
    assert (status.committed, status.last_id, status.last_at, status.positions) == (2, 2, 152.5, {"ticks": 51})
    size = len(store.saved[1].nodes["large"].data)
    assert (status.history[0].largest_node, status.history[0].largest_bytes) == ("large", size)
    assert events(run, "checkpoint")[-1].message == wording("a later checkpoint is saved")
    assert run.checkpoints.last_bytes == report.bytes


@pytest.mark.parametrize(
    ("node", "mark", "largest"),
    [("ticks", None, "ticks"), ("ticks", "gives_marks", "plain"), ("plain", "hears_marks", "ticks")],
)
@in_virtual_time
async def test_a_node_between_shards_is_not_named_as_the_largest(node, mark, largest):
    run = start_with(Log(), graph_of(ticks(), Plain("plain")))
    run[node].snapshot = lambda: "large" * 1000
    if mark:
        setattr(run.graph.nodes[node], mark, True)
    await run.checkpoint()
    assert run.checkpoints.history[0].largest_node == largest


@pytest.mark.parametrize("step", ["feed durable", "plain durable", "feed told"])
@in_virtual_time
async def test_a_node_that_fails_in_a_commit_fails_the_run_and_only_a_saved_checkpoint_counts(step):
    run = start(Feed(), Plain("plain"), store=Memory(), checkpoint_every=5)
    # A full disk is no reason to wait for a node that does not say so.
    diary.at(step, full() if step == "plain durable" else ValueError("no"))
    await asyncio.sleep(6)
    status, node = run.status().checkpoint, step.split()[0]
    assert (run.failure.node, status.failed) == (node, 0 if "told" in step else 1)
    assert [event.message.split(": ")[1] for event in events(run, "checkpoint.failed")] == [node] * status.failed


@in_virtual_time
async def test_a_node_that_fails_in_a_commit_without_a_store_fails_the_run_too():
    run = start(Feed())
    diary.at("feed durable", ValueError("no"))
    run["feed"].ask_for_checkpoint()
    await asyncio.sleep(1)
    assert (run.failure.node, diary.take("told")) == ("feed", [])


@in_virtual_time
async def test_a_run_without_a_store_commits_its_end_whatever_state_it_has(monkeypatch):
    monkeypatch.setattr(changed_keys, "SMALL_STATE", 1)
    graph = sw.Graph("g", Feed(3) >> sw.Reduce("sums", max, initial=0, key=int) >> sw.Count("n"))
    await graph.start().done()
    assert diary.take() == ["feed durable", "feed told"]


@in_virtual_time
async def test_an_unexpected_error_of_a_regular_checkpoint_fails_the_run():
    diary.at("save interval", ZeroDivisionError("a fault"))
    run = start_with(Log(every=1), graph_of(ticks()))
    await asyncio.sleep(2)
    assert "a fault" in str(run.failure)


@in_virtual_time
async def test_a_checkpoint_that_a_stop_overtakes_is_not_committed():
    async def work(_):
        await asyncio.sleep(5)

    run = start(ticks(), sw.ForEach("slow", work), store=Memory())
    await asyncio.sleep(0.5)
    asyncio.get_running_loop().call_later(1, run.execution.stop)
    assert ((await run.checkpoint()).committed, diary.take("save")) == (False, ["save start"])


# --- A store that fails ---


@pytest.mark.parametrize(
    ("kind", "reason", "error", "outcome"),
    [
        ("plain", "interval", locked, "goes on"),
        ("plain", "demand", locked, "goes on"),
        ("plain", "start", locked, "writes again"),
        ("plain", "start", full, "goes on"),
        ("commits", "interval", locked, "says so and writes again"),
        ("commits", "interval", full, "says so and writes again"),
        ("commits", "interval", unknown, "fails"),
        ("commits", "interval", broken, "fails"),
        ("commits", "demand", locked, "takes another"),
        ("shard", "interval", unknown, "says so and writes again"),
        ("shard", "interval", lambda: WentBackError("it went back"), "fails"),
    ],
)
@in_virtual_time
async def test_a_checkpoint_is_written_again_if_the_store_may_recover_and_no_other_would_do(
    kind, reason, error, outcome
):
    diary.at(f"save {reason}", error(), *[error()] * ("says so" in outcome))
    await asyncio.sleep(100)
    if kind == "shard":
        run = start_with(Log(every=10), graph_of(ticks()), is_shard=True)
    else:
        run = start(Feed() if kind == "commits" else ticks(), store=Memory(), checkpoint_every=10)
    await (run.checkpoint() if reason == "demand" else asyncio.sleep(10 * (reason == "interval")))
    await asyncio.sleep(0.5)
    saves = {"writes again": 2, "says so and writes again": 3}.get(outcome, 1)
    others = ["save interval"] * (outcome == "takes another")
    assert diary.take("save")[reason != "start" :] == [f"save {reason}"] * saves + others
    failures = [each.seconds for each in run.checkpoints.history if each.result == "failed"]
    assert failures == ([] if outcome == "writes again" else [0])
    assert str(error()) in str(run.failure) if outcome == "fails" else run.failure is None


@in_virtual_time
async def test_the_third_failure_in_a_row_gets_one_warning_and_a_success_ends_the_row():
    diary.at("save start", full())
    diary.at("save demand", full(), None, *[full()] * 4, None)
    run, warnings = start(ticks(), store=Memory()), []
    for _ in range(6):
        await run.checkpoint()
        warnings.append(len(events(run, "checkpoint.keeps_failing")))
    assert warnings == [0, 0, 0, 0, 1, 1]
    assert mentions(events(run, "checkpoint.keeps_failing")[0].message, "3 checkpoints in a row have failed")
    assert {event.code for event in events(run, "checkpoint") if event.level == "error"} == {"disk_full"}
    assert (run.checkpoints.problem, run.checkpoints.problem_code) == ("it is full", "disk_full")
    await run.checkpoint()
    assert (run.checkpoints.problem, run.checkpoints.problem_code) == (None, None)


@pytest.mark.parametrize(("error", "problem"), [(broken(), "it is broken"), (OSError(), "OSError()")])
@in_virtual_time
async def test_the_problem_of_a_store_is_shown_even_if_the_graph_hides_its_items(error, problem):
    diary.at("save demand", error)
    assert (await start(ticks(), store=Memory(), redact=lambda _: "hidden").checkpoint()).problem == problem


@pytest.mark.parametrize("redact", [None, lambda _: "hidden"])
@in_virtual_time
async def test_a_state_that_cannot_be_encoded_does_not_reach_the_writer_and_its_reason_may_be_hidden(redact):
    run = start_with(Log(), graph_of(ticks(), Plain("plain"), **({"redact": redact} if redact else {})))
    run["plain"].state = object()
    problem = (await run.checkpoint()).problem
    assert (problem.startswith("plain: "), diary.take("save")) == (True, ["save start"])
    assert bool(mentions(problem, "the reason of an unsaved state is hidden")) == bool(redact)


# --- A store that has lost checkpoints ---


@pytest.mark.parametrize("resumes", [False, True])
@pytest.mark.parametrize("verb", ["checkpoint", "suspend"])
@in_virtual_time
async def test_a_run_saves_its_state_again_in_a_store_that_went_back(resumes, verb):
    run = start(ticks(), store=(store := Memory()))
    if resumes:
        await run.stop()
        run = start(ticks(), store=store, resume=True)
    store.saved.clear()
    assert (await getattr(run, verb)()).committed
    [warning] = events(run, "store.went_back")
    assert (warning.message, warning.level) == (wording("a store went back, so all is saved again"), "warning")
    assert (len(store.saved), run.status().checkpoint.failed, run.failure) == (1, 0, None)


@in_virtual_time
async def test_a_run_that_is_stopped_does_not_save_again_in_a_store_that_went_back():
    run = start(ticks(), store=(store := Memory()))
    store.saved.clear()
    diary.at("save demand", run.execution.stop)
    assert ((await run.checkpoint()).problem, events(run, "store.went_back")) == ("it went back", [])


@pytest.mark.parametrize(
    ("verb", "error", "is_whole"),
    [
        ("checkpoint", None, False),
        ("checkpoint", broken(), False),
        ("checkpoint", LostPiecesError("pieces are lost"), True),
        ("checkpoint", WentBackError("it went back"), True),
        ("suspend", WentBackError("it went back"), True),
    ],
)
@in_virtual_time
async def test_all_keys_are_saved_again_only_if_the_store_has_lost_the_earlier_ones(
    tmp_path, monkeypatch, verb, error, is_whole
):
    monkeypatch.setattr(changed_keys, "SMALL_STATE", 1)
    store = sw.FolderStore(tmp_path)
    texts = sw.Reduce("texts", lambda _, n: str(n) * 5000, initial="", key=int)
    diary.runs.append(run := sw.Graph("g", ticks() >> texts >> sw.Count("n")).start(store=store))
    await asyncio.sleep(9.5)
    await run.checkpoint()
    write, sizes = run.checkpoints.write, []

    def measured(cut):
        state = cut.encoded().nodes["texts"]
        sizes.append(len(state.data) + sum(map(len, state._before.new if state._before else ())))
        diary.note("save")
        return write(cut)

    run.checkpoints.write = measured
    diary.at("save", error)
    assert (await getattr(run, verb)()).committed or (await run.checkpoint()).committed
    assert (sizes[-1] > 50_000, len(store.latest("g").nodes["texts"].value()["state"])) == (is_whole, 10)


# --- The last checkpoint ---


@pytest.mark.parametrize("has_store", [False, True])
@in_virtual_time
async def test_a_run_ends_with_one_checkpoint_if_it_has_a_store(has_store):
    run = start(ticks(1), Table("out"), store=Memory() if has_store else None)
    diary.take()
    await run.done()
    await asyncio.sleep(1)
    assert diary.take() == (["out durable", "save end"] if has_store else [])
    run.execution.checkpointer.end()
    await asyncio.sleep(1)
    assert diary.take() == []


@in_virtual_time
async def test_a_sink_that_may_lose_rows_looks_for_them_once_more_after_the_last_commit():
    class Replicated(Table):
        __module__ = BUILT_IN
        _may_lose_rows = True

    class Safe(Table):
        def make_durable(self):
            diary.note("safe durable")

    run = start(ticks(), Replicated("replica"), Safe("safe"), store=Memory())
    await run.checkpoint()
    assert diary.take()[-1] == "save demand"
    diary.at("replica durable", None, StateError("rows are lost"))
    await run.drain()
    entries = diary.take()
    assert (entries[2:], run.failure.node) == (["save drain", "replica durable"], "replica")


@in_virtual_time
async def test_a_drain_whose_checkpoint_fails_says_so_and_tells_no_node():
    run = start(Feed(), store=Memory())
    diary.take()
    diary.at("save drain", broken())
    assert ((await run.drain()).problem, run.failure, diary.take("told")) == ("it is broken", None, [])


@pytest.mark.parametrize(
    ("earlier", "newest"),
    [
        ("none", "there is no earlier one"),
        ("own", "the newest is checkpoint 1"),
        ("resumed", "the newest is checkpoint 1"),
        ("resumed and own", "the newest is checkpoint 2"),
    ],
)
@in_virtual_time
async def test_a_suspend_that_cannot_be_saved_fails_and_names_the_newest_checkpoint(earlier, newest):
    diary.at("save start", broken() if earlier == "none" else None)
    diary.at("save suspend", broken())
    run = start(ticks(), store=(store := Memory()))
    if "resumed" in earlier:
        await run.stop()
        run = start(ticks(), store=store, resume=True)
    if earlier == "resumed and own":
        await run.checkpoint()
    await run.suspend()
    assert mentions(str(run.failure), "a suspend that was not saved", newest=newest)


@pytest.mark.parametrize("reason", ["demand", "drain"])
@in_virtual_time
async def test_a_run_that_is_stopped_keeps_its_lease_only_for_its_last_checkpoint(reason):
    run, seen = start(ticks(), store=(store := Memory())), []

    def stop():
        seen.append(run.checkpointer.is_idle)
        run.execution.stop()
        seen.append(store.is_held)

    diary.at(f"save {reason}", stop)
    await (run.drain() if reason == "drain" else run.checkpoint())
    assert (seen, store.is_held) == ([False, reason == "drain"], False)


@in_virtual_time
async def test_the_lease_is_free_as_soon_as_a_run_has_ended():
    run, seen = start(ticks(), store=(store := Memory())), []
    run.on_end(lambda: seen.append(store.is_held))
    await run.drain()
    assert seen == [False]


@pytest.mark.parametrize("step", [None, "feed durable", "save failure"])
@in_virtual_time
async def test_the_state_of_a_failed_run_is_saved_without_telling_its_nodes(step):
    sink = Plain("plain")
    sink.fails_at = 2
    await asyncio.sleep(100)
    run = start(Feed(), sink, store=Memory())
    diary.take()
    diary.at(step, broken() if step else None)
    diary.at("save failure", taking(3))
    await asyncio.sleep(10)
    steps = ["feed durable", "plain durable", "save failure"]
    assert diary.take() == (steps[:1] if step == "feed durable" else steps)
    assert [each.seconds for each in run.checkpoints.history] == ([0] if step else [3, 0])
    assert ("it is broken" in events(run, "run.kept")[0].message) == bool(step)


@in_virtual_time
async def test_the_error_of_a_node_comes_out_of_saving_a_failed_run_as_it_is():
    run = start_with(writer := Log(), graph_of(Feed()))
    diary.at("feed durable", ValueError("no"))
    with pytest.raises(ValueError, match="no"):
        await run.checkpointer.save_only(Cut("g", 1, "failure", writer.cuts[0].snapshots))
