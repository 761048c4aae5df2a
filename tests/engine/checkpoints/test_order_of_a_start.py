"""A start checks all sinks, lets new ones begin, saves its state, and only then removes rows."""

import asyncio
import threading
from dataclasses import replace
from types import SimpleNamespace

import pytest

from streamweave_lab.engine.events.recording import RunRecording
from streamweave_lab.engine.resuming.going_back import WayBack
from streamweave_lab.engine.resuming.resume import resume_from
from streamweave_lab.errors import RunFailedError, StateError
from streamweave_lab.state.savepoint_returns import returns_of
from streamweave_lab.state.savepoints_offline import restore_savepoint, save_newest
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
    in_real_time,
    in_virtual_time,
    locked,
    start,
    start_with,
)
from tests.engine.ticking import ticks
from tests.messages import mentions, wording
from tests.waiting import until


async def after_a_run(source, *sinks):
    """Return the store of a run that was stopped after its first checkpoint."""
    run = start(source, *sinks, store=(store := Memory()))
    await until(lambda: has_begun(run), every=0.001)
    await run.stop()
    diary.take()
    return store


def has_begun(run):
    return run.core.sources_open


# --- The order ---


@in_virtual_time
async def test_a_new_sink_begins_before_the_first_checkpoint_and_an_old_one_goes_back_after_it():
    store = await after_a_run(Feed(), Table("old"))
    run = start(Feed(), Table("old"), Table("new"), store=store, resume=True, allow_changed=True, go_back=False)
    entries = diary.take("checks", "begins", "save", "told", "back")
    assert sorted(entries[:2]) == ["new checks", "old checks"]
    assert entries[2:] == ["new begins", "save start", "feed told", "old goes back"]
    assert (events(run, "run.began_anew"), [*store.saved[-1].nodes].count("new")) == ([], 1)


@in_virtual_time
async def test_a_run_that_resumes_from_the_newest_checkpoint_repeats_its_commit_before_rows_are_removed():
    start(Feed(), Table("out"), store=await after_a_run(Feed(), Table("out")), resume=True)
    assert diary.take() == ["lease", "out checks", "feed told", "out goes back"]


@in_virtual_time
async def test_a_run_without_a_store_has_no_first_checkpoint_to_tell_of():
    assert has_begun(start(Feed(), Table("out")))
    assert diary.take() == ["out checks", "out begins"]


@in_virtual_time
async def test_a_run_that_does_not_resume_warns_of_the_earlier_one_and_shows_its_sources_their_states():
    class Curious(Feed):
        __module__ = BUILT_IN

        def _follow_earlier_runs(self, states):
            diary.note("feed looks")

    store = await after_a_run(Feed())
    assert events(diary.runs[0], "run.began_anew") == []
    [warning] = events(start(Curious(), store=store), "run.began_anew")
    assert (warning.level, diary.take("looks", "save")) == ("warning", ["feed looks", "save start"])
    start_with(Log(), graph_of(Curious()))
    assert diary.take("looks", "save") == ["save start"]


@in_virtual_time
async def test_a_store_that_cannot_be_read_does_not_keep_a_run_from_beginning_anew():
    store = Memory()
    store.latest = lambda _: diary.note("read")
    diary.at("read", ValueError("it is damaged"))
    assert has_begun(start(ticks(), store=store))


@pytest.mark.parametrize("resumes", [False, True])
@in_real_time
async def test_quick_sinks_have_started_when_a_start_without_a_checkpoint_returns(resumes):
    store = await after_a_run(ticks(), Table("out"))
    run = start(ticks(), Table("out"), **({"store": store, "resume": True} if resumes else {}))
    assert (has_begun(run), diary.take("out")) == (True, ["out checks", "out goes back" if resumes else "out begins"])


@in_real_time
async def test_a_sink_that_may_wait_starts_in_a_thread_and_a_quick_one_on_the_loop():
    class Remote(Table):
        is_quick = False

    threads = {}
    for name in ("remote", "quick"):
        diary.at(f"{name} begins", lambda name=name: threads.update({name: threading.current_thread()}))
    run = start(ticks(), Remote("remote"), Table("quick"))
    assert (has_begun(run), diary.take("remote", "begins")) == (False, [])
    await until(lambda: has_begun(run), every=0.001)
    assert threads["remote"] is not threads["quick"] is threading.current_thread()


@in_real_time
async def test_the_history_in_a_store_begins_before_the_first_item_of_a_resumed_run(monkeypatch):
    async def begin(_):
        diary.note("history")

    store = await after_a_run(ticks())
    monkeypatch.setattr(RunRecording, "is_written", True)
    monkeypatch.setattr(RunRecording, "begin", begin)
    run = start(ticks(), store=store, resume=True)
    await until(lambda: has_begun(run), every=0.001)
    assert diary.take("history") == ["history"]


# --- A start that fails or waits ---


@pytest.mark.parametrize("state", ["none", "a store", "a checkpoint"])
@in_virtual_time
async def test_a_check_that_fails_changes_nothing_and_is_raised_by_a_start_with_state(state):
    store = await after_a_run(ticks(), Table("out"))
    options = {"none": {}, "a store": {"store": Memory()}, "a checkpoint": {"resume": store.saved[0]}}[state]
    diary.at("out checks", FileExistsError("it has rows"))
    if options:
        with pytest.raises(RunFailedError, match="it has rows") as raised:
            start(ticks(), Table("out"), **options)
    failure = raised.value if options else start(ticks(), Table("out")).failure
    assert (failure.node, type(failure.error)) == ("out", FileExistsError)
    assert diary.take("out", "save") == ["out checks"]


@pytest.mark.parametrize(
    ("step", "error", "is_raised"),
    [
        ("out goes back", broken(), True),
        ("out goes back", OSError("it is broken"), False),
        ("out begins", broken(), False),
    ],
)
@in_virtual_time
async def test_only_a_sink_that_cannot_resume_is_raised_by_the_start_itself(step, error, is_raised):
    store = await after_a_run(ticks(), Table("out"))
    diary.at(step, error)
    with pytest.raises(StateError if is_raised else RunFailedError, match="it is broken"):  # noqa: PT012 - either line
        run = start(ticks(), Table("out"), store=store, resume="back" in step)
        assert (run.failure.node, is_raised) == ("out", False)
        await run.done()


@pytest.mark.parametrize("step", ["out checks", "out begins"])
@in_virtual_time
async def test_a_step_that_finds_its_destination_locked_is_repeated(step):
    diary.at(step, locked(), locked())
    assert has_begun(start(ticks(), Table("out")))
    assert diary.take() == sorted(["out checks", "out begins", step, step], reverse=True)


@in_virtual_time
async def test_a_sink_whose_first_snapshot_fails_is_blamed():
    class Mute(Table):
        def snapshot(self):
            raise ValueError("no snapshot")

    assert start(ticks(), Mute("out"), store=Memory()).failure.node == "out"
    assert diary.take("save") == []


@pytest.mark.parametrize("resumes", [False, True])
@pytest.mark.parametrize(("error", "leases", "starts"), [(locked, 3, True), (full, 2, True), (broken, 2, False)])
@in_virtual_time
async def test_no_sink_starts_without_the_lease_unless_the_disk_is_only_full(resumes, error, leases, starts):
    store = await after_a_run(ticks(), Table("out"))
    diary.at("lease", broken(), error())
    if resumes and not starts:
        with pytest.raises(StateError, match="it is broken"):
            start(ticks(), Table("out"), store=store, resume=True)
    else:
        assert has_begun(start(ticks(), Table("out"), store=store, resume=resumes)) == starts
    first_change = ["out goes back" if resumes else "out begins"] if starts else []
    assert diary.take("lease", "begins", "back")[: leases + 1] == ["lease"] * leases + first_change


@in_virtual_time
async def test_a_run_without_such_sinks_needs_the_lease_too():
    diary.at("lease", broken(), broken())
    assert not has_begun(start(ticks(), store=Memory()))


# --- The gate of a shard ---


@pytest.mark.parametrize("resumes", [False, True])
@in_virtual_time
async def test_nothing_changes_before_the_gate_is_open(resumes):
    store, graph, gate = await after_a_run(ticks(), Table("out")), graph_of(ticks(), Table("out")), asyncio.Event()
    resume = replace(resume_from(store.saved[0], graph, allow_changed=False), secured=True) if resumes else None
    run = start_with(Log(), graph, resume, gate=gate)
    assert (run.checkpointer.is_prepared, diary.take()) == (False, [])
    await asyncio.sleep(5)
    assert (run.checkpointer.is_prepared, run.checkpointer.is_idle, diary.take()) == (True, False, ["out checks"])
    gate.set()
    await asyncio.sleep(1)
    assert diary.take() == (["out goes back"] if resumes else ["out begins", "out durable", "save start"])
    assert (has_begun(run), run.checkpointer.is_idle) == (True, True)


@in_virtual_time
async def test_a_run_that_is_stopped_at_the_gate_waits_no_longer_and_changes_nothing():
    run = start_with(Log(), graph_of(ticks(), Table("out")), gate=asyncio.Event())
    await asyncio.sleep(1)
    await run.stop()
    await asyncio.sleep(1)
    assert (run.checkpointer.is_idle, diary.take()) == (True, ["out checks"])


@in_virtual_time
async def test_no_further_sink_begins_after_a_stop():
    run = start_with(Log(), graph_of(ticks(), Table("a"), Table("b")), gate=(gate := asyncio.Event()))
    for name in "ab":
        diary.at(f"{name} begins", run.execution.stop)
    gate.set()
    await asyncio.sleep(1)
    assert len(diary.take("begins", "save")) == 1


@in_virtual_time
async def test_a_check_that_fails_before_the_gate_fails_the_run_in_the_name_of_its_sink():
    diary.at("out checks", broken())
    run = start_with(Log(), graph_of(ticks(), Table("out")), gate=asyncio.Event())
    await asyncio.sleep(1)
    assert (run.failure.node, run.checkpointer.is_prepared) == ("out", False)


# --- Going back ---


def heir(name, *, goes_back):
    """Return a sink that takes over from other writers, whose later rows it removes if it `goes_back`."""

    class Heir(Table):
        __module__ = BUILT_IN

        def restore(self, state):
            super().restore(state)
            self._handover = SimpleNamespace(
                goes_back=goes_back,
                finish=lambda: diary.note(f"{name} takes over"),
                check=list,
                rows_gone=list,
                reject=list,
                added_to=dict,
            )

    return Heir(name)


async def taking_over(writer, *, goes_back=False, to_savepoint=False, is_shard=False, has_lost_commits=False):
    store = await after_a_run(ticks(), Table("a"), Table("b"))
    graph = graph_of(ticks(), heir("a", goes_back=goes_back), heir("b", goes_back=False), Table("new"))
    way_back = WayBack("before", store.saved[0], ()) if to_savepoint else None
    resume = resume_from(store.saved[0], graph, allow_changed=True)
    resume = replace(resume, way_back=way_back, has_lost_commits=has_lost_commits)
    run = start_with(writer, graph, resume, gate=(gate := asyncio.Event()), is_shard=is_shard)
    gate.set()
    await asyncio.sleep(0.5)
    return run


@pytest.mark.parametrize(
    ("case", "saves_first"),
    [
        ({}, False),
        ({"goes_back": True}, True),
        ({"to_savepoint": True}, True),
        ({"goes_back": True, "is_shard": True}, False),
        ({"goes_back": True, "is_shard": True, "has_lost_commits": True}, True),
    ],
    ids=str,
)
@in_virtual_time
async def test_an_older_state_is_the_newest_before_a_sink_removes_the_rows_of_other_writers(case, saves_first):
    run = await taking_over(writer := Log(), **case)
    assert diary.take("save", "a takes over") == ["save start"] * saves_first + ["a takes over", "save start"]
    assert {*writer.cuts[0].snapshots} == {"ticks", "a", "b"} | (set() if saves_first else {"new"})
    assert run.status().state == "running"


@pytest.mark.parametrize(("case", "target"), [("goes_back", "an older state"), ("to_savepoint", "savepoint 'before'")])
@in_virtual_time
async def test_no_sink_takes_over_if_the_older_state_cannot_be_saved(case, target):
    diary.at("save start", None, broken())
    run = await taking_over(Log(), **{case: True})
    assert mentions(str(run.failure), "the run cannot go back", target=target)
    assert diary.take("takes over", "begins", "back") == []


@in_virtual_time
async def test_a_run_without_a_store_takes_over_without_saving():
    store = await after_a_run(Feed(), Table("a"))
    assert has_begun(start(Feed(), heir("a", goes_back=True), resume=store.saved[0], allow_changed=True))
    assert diary.take() == ["a checks", "a takes over", "feed told", "a goes back"]


@pytest.mark.parametrize("is_restored", [False, True])
@in_virtual_time
async def test_a_return_to_a_savepoint_is_noted_once_before_rows_are_removed(is_restored):
    store = await after_a_run(ticks(), Table("out"))
    save_newest(store, "g", "before")
    if is_restored:
        restore_savepoint(store, "g", "before")
    diary.take()
    diary.at("keep", locked())
    start(ticks(), Table("out"), store=store, resume=is_restored or "before")
    assert diary.take("save", "keep", "back") == ["save start", *["keep"] * (0 if is_restored else 2), "out goes back"]
    [noted] = returns_of(store, "g")
    assert is_restored or noted.at == store.latest("g").taken_at


@pytest.mark.parametrize(
    ("step", "message"),
    [("keep", "it is broken"), ("save start", wording("the run cannot go back", target="savepoint 'before'"))],
)
@in_virtual_time
async def test_no_row_is_removed_if_the_return_to_a_savepoint_cannot_be_saved(step, message):
    store = await after_a_run(ticks(), Table("out"))
    save_newest(store, "g", "before")
    diary.at(step, broken())
    with pytest.raises(StateError, match=message):
        start(ticks(), Table("out"), store=store, resume="before")
    assert (diary.take("back"), store.is_held) == ([], False)


@in_virtual_time
async def test_a_run_without_an_event_loop_starts_commits_and_repeats_calls_too():
    diary.at("save end", locked())
    await asyncio.to_thread(graph_of(ticks(1), Table("out")).run_to_end, store=Memory())
    assert diary.take("begins", "save") == ["out begins", "save start", "save end", "save end"]
