"""The calls of the store and of committing nodes: their threads, their repetitions, and the waits that a run shows."""

import asyncio
import gc
import threading
from concurrent.futures import Future
from contextlib import contextmanager

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.checkpoints import commit_calls
from streamweave_lab.engine.checkpoints.commit_calls import STORE
from streamweave_lab.engine.resuming.resume import resume_from
from streamweave_lab.errors import AwayError, StateError
from streamweave_lab.state import outages
from streamweave_lab.state.outages import ON_ANSWER, may_pass
from tests.engine.checkpoints.diary import (
    BUILT_IN,
    Feed,
    Log,
    Memory,
    Table,
    broken,
    diary,
    events,
    graph_of,
    in_real_time,
    in_virtual_time,
    locked,
    start,
    start_with,
    unknown,
)
from tests.engine.ticking import ticks
from tests.messages import wording
from tests.waiting import LIMIT, until


def waits(run):
    return [(each.facts.get("node"), each.facts["code"]) for each in run.execution.checkpointer.waits()]


# --- Who is told ---


@pytest.mark.parametrize("is_shard", [False, True])
@in_virtual_time
async def test_on_a_shard_after_commit_takes_the_place_of_committed_in_any_class(is_shard):
    class Old(Feed):
        def after_commit(self, state):
            diary.note("feed after commit")

    class Plain(sw.Count):
        def after_commit(self, state):
            diary.note("plain after commit")

    diary.at("plain after commit", ConnectionError())
    run = start_with(Log(), graph_of(Old(), Plain("plain")), is_shard=is_shard)
    assert "_link" not in vars(run["plain"])
    on_shard = ["feed after commit", "plain after commit", "plain after commit"]
    assert sorted(diary.take("told", "commit")) == (on_shard if is_shard else ["feed told"])


def test_only_some_nodes_need_commits():
    nodes = (Feed(), Table("out"), sw.Count("n"))
    assert [commit_calls.needs_commits(node, has_store=True) for node in nodes] == [True, False, False]


@pytest.mark.parametrize("has_store", [False, True])
@in_virtual_time
async def test_a_node_learns_whether_the_run_has_a_store_and_when_it_has_ended(has_store):
    run = start(Feed(), store=Memory() if has_store else None)
    link = run["feed"]._link
    link.at_end(lambda: diary.note("end"))
    await run.drain()
    assert (link.has_store, diary.take()[-2:]) == (has_store, ["feed told", "end"])


@in_virtual_time
async def test_a_node_without_saved_state_is_not_told_of_the_checkpoint_from_which_a_run_resumes():
    run = start_with(writer := Log(), graph_of(Feed()))
    diary.take()
    await run.checkpointer.commits.committed({"n": writer.cuts[0].snapshots["n"]})
    assert diary.take() == []


@in_virtual_time
async def test_a_sink_that_has_ended_still_reports_what_its_last_commit_finds():
    class Late(Table):
        def make_durable(self):
            self._driver.tell_later("sink.file_changed", f"{len(diary.take('save'))} saved", "warning")

    run = start(ticks(), Late("out"), store=Memory())
    await run.drain()
    assert [(event.node, event.message) for event in events(run, "sink.file")] == [
        ("out", "0 saved"),
        ("out", "1 saved"),
    ]


@in_virtual_time
async def test_a_node_is_woken_on_request_until_its_run_has_ended():
    class Sleeper(sw.Count, sw.Committing):
        def woken(self, now):
            diary.note("woken")

    run = start_with(Log(), graph_of(ticks(), Sleeper("out")))
    link = run["out"]._link
    link.wake()
    await asyncio.sleep(0.5)
    assert diary.take("woken") == ["woken"]
    link.wake()
    await diary.runs.pop().stop()
    for _ in range(2):  # the second time, the run is gone
        link.wake()
        link.ask()
        await asyncio.sleep(0.5)
        run = None
        gc.collect()
    assert diary.take() == []


@in_virtual_time
async def test_a_request_in_a_run_without_an_event_loop_does_no_harm_and_a_wake_is_heard():
    class Sleeper(sw.Count, sw.Committing):
        __module__ = BUILT_IN

        def _needs_commits(self, *, has_store):
            return False

        def on_batch(self, port, batch):
            self.ask_for_checkpoint()
            self._link.wake()

        def woken(self, now):
            diary.note("woken")

    await asyncio.to_thread(graph_of(ticks(2), Sleeper("out")).run_to_end)
    assert "woken" in diary.take()


# --- Repeating ---


@pytest.mark.parametrize(("error", "is_repeated"), [(KeyError("busy"), True), (ConnectionError(), False)])
@in_virtual_time
async def test_a_node_decides_which_of_its_errors_may_pass(error, is_repeated):
    class Own(Feed):
        __module__ = BUILT_IN

        def _may_pass(self, error):
            return isinstance(error, KeyError)

    run = start(Own(), store=Memory())
    diary.at("feed told", error)
    report = await run.checkpoint()
    assert (report.committed, run.failure is None) == (True, is_repeated)
    assert (asyncio.get_running_loop().time() > 0) == is_repeated, "it pauses before it tries again"


@pytest.mark.parametrize(
    ("step", "kind", "node"),
    [("feed told", "source", "feed"), ("out durable", "sink", "out"), ("save interval", "store", None)],
)
@pytest.mark.parametrize("recovers", [False, True])
@in_virtual_time
async def test_a_wait_is_shown_until_the_call_succeeds_or_fails_for_good(monkeypatch, step, kind, node, recovers):
    monkeypatch.setattr(outages, "SAY_AFTER", 0)
    run, seen = start(Feed(), Table("out"), store=Memory(), checkpoint_every=1), []
    assert waits(run) == []

    def again():
        seen.extend(waits(run))
        if not recovers:
            raise broken()

    diary.at(step, locked(), again)
    await asyncio.sleep(1.5)
    assert (seen, waits(run)) == ([(node, "away")], [])
    said = [(event.event, event.node) for event in events(run, f"{kind}.")]
    assert said == [(f"{kind}.waiting", node), (f"{kind}.continued", node)][: 1 + recovers]


@in_virtual_time
async def test_a_commit_that_succeeds_ends_the_wait_of_a_sink_but_not_that_of_a_source_which_cannot_read():
    run = start(Feed(), Table("out"), store=Memory())
    for name in ("feed", "out"):
        run[name]._link.outage.silent("its server", 5, 0)
    assert sorted(waits(run)) == [("feed", "away"), ("out", "away")]
    await run.checkpoint()
    assert waits(run) == [("feed", "away")]


@pytest.mark.parametrize("moment", ["in the call", "in the pause"])
@in_virtual_time
async def test_no_call_is_repeated_after_the_end_of_the_run(moment):
    run, loop = start(Feed()), asyncio.get_running_loop()

    def call():
        diary.note("call")
        run.execution.stop() if moment == "in the call" else loop.call_soon(run.execution.stop)
        raise locked()

    diary.at("call", None, AssertionError("it was repeated"))
    with pytest.raises(StateError, match="locked"):
        await run.execution.checkpointer.commits.insist(STORE, call, may_pass)
    assert (loop.time() > 0) == (moment == "in the pause")


@in_virtual_time
async def test_a_checkpoint_that_is_cancelled_in_a_pause_does_not_fail_its_node():
    run = start(Feed(), store=Memory())
    taken = asyncio.ensure_future(run.checkpointer.take("demand"))
    diary.at("feed durable", locked())
    await asyncio.sleep(0.001)
    taken.cancel()
    await asyncio.sleep(1)
    assert (taken.cancelled(), run.failure) == (True, None)


@pytest.mark.parametrize(
    ("is_shard", "resumes", "has_started", "gives_up"),
    [
        (False, False, False, True),
        (False, True, False, True),
        (True, False, False, True),
        (True, True, False, False),
        (False, False, True, False),
    ],
)
@in_virtual_time
async def test_only_a_start_gives_up_on_a_server_that_has_never_answered(is_shard, resumes, has_started, gives_up):
    await start(Feed(), store=(store := Memory())).stop()
    graph = graph_of(Feed())
    diary.at("feed told", *[None] * has_started, unknown())
    resume = resume_from(store.saved[0], graph, allow_changed=False) if resumes else None
    run = start_with(Log(), graph, resume, is_shard=is_shard)
    if has_started:
        await run.checkpoint()
    assert (run.failure is not None) == gives_up


@pytest.mark.parametrize(
    ("error", "redact", "text"),
    [
        (StateError("no row"), None, "no row"),
        (AwayError("no row"), None, "no row"),
        (ValueError("no row"), None, "ValueError('no row')"),
        (StateError("no row"), lambda _: "hidden", "StateError('no row')"),
    ],
)
@in_virtual_time
async def test_a_wait_shows_our_own_sentences_as_they_are_unless_the_graph_hides_its_items(error, redact, text):
    assert start(ticks(), store=Memory(), redact=redact).checkpointer.commits.shown(error) == text


@in_virtual_time
async def test_a_call_that_does_not_answer_is_shown_within_a_second_after_its_usual_time(monkeypatch):
    run, released = start(Feed(), store=Memory()), threading.Event()
    await run.checkpoint()
    commits = run.checkpointer.commits
    monkeypatch.setattr(commit_calls, "SYSTEM_CLOCK", run.execution.core.clock)
    monkeypatch.setattr(commits, "is_virtual", False)  # so the call gets a thread, as in real time
    call = asyncio.ensure_future(commits.call("feed", lambda: released.wait(LIMIT)))
    await asyncio.sleep(outages.SILENT_SECONDS + 1)
    shown = waits(run)
    released.set()
    await call
    assert shown == [("feed", "away")]


# --- In real time ---


class Watch:
    """A real clock that stands still until a test moves it."""

    seconds, looks = 1000.0, 0

    def now(self):
        self.looks += 1
        return self.seconds

    async def at(self, seconds):
        """Move the clock, and wait until the run has acted on it."""
        self.seconds, looks = 1000.0 + seconds, self.looks
        await until(lambda: self.looks > looks + 1, every=0.001)


@pytest.fixture
def watch(monkeypatch):
    made = Watch()
    monkeypatch.setattr(commit_calls, "SYSTEM_CLOCK", made)
    monkeypatch.setattr(commit_calls, "SAY_AFTER", 1 / 256)
    return made


@contextmanager
def hanging(step, first=lambda: None):
    """Let the next call of this name wait until the block ends. Yield a list that gets its thread."""
    released, threads = threading.Event(), []

    def hang():
        first()
        threads.append(threading.current_thread())
        released.wait(LIMIT)

    diary.at(step, hang)
    try:
        yield threads
    finally:
        released.set()


@pytest.mark.parametrize(
    ("step", "node", "callee", "seconds"),
    [("feed told", "feed", "destination", 5), ("save demand", None, "store", 1 / 256)],
)
@in_real_time
async def test_a_call_that_does_not_answer_is_shown_as_a_wait(watch, step, node, callee, seconds):
    run = start(Feed(), store=Memory())
    await run.checkpoint()
    with hanging(step) as threads:
        taken = asyncio.ensure_future(run.checkpoint())
        await until(lambda: threads, every=0.001)
        await watch.at(seconds * 0.99)
        assert waits(run) == []
        await watch.at(seconds)
        assert waits(run) == [(node, "away")]
        assert run.events[0].message.partition(": ")[2] == wording("a callee has not answered", callee=callee)
        assert threads[0].daemon == (node is not None), "at its exit, the program waits only for the store"
    assert ((await taken).committed, waits(run)) == (True, [])


@in_real_time
async def test_neither_a_node_nor_a_store_that_serves_others_counts_as_a_wait_for_the_store(watch):
    class Plain(sw.Count):
        def make_durable(self):
            diary.note("plain durable")

    run, answers = start(ticks(), Plain("plain"), store=Memory()), []
    await run.checkpoint()
    with hanging("save demand", lambda: answers.append(ON_ANSWER.get())) as in_store:
        with hanging("plain durable") as in_node:
            taken = asyncio.ensure_future(run.checkpoint())
            await until(lambda: in_node, every=0.001)
            await watch.at(10)
        await until(lambda: in_store, every=0.001)
        watch.seconds += 10
        answers[0]()
        await watch.at(20)
        assert events(run, "store") == []
    await taken
    before = ON_ANSWER.get()
    assert run.checkpointer.commits.in_store(ON_ANSWER.get) != before == ON_ANSWER.get()


@in_real_time
async def test_a_run_that_has_ended_shows_no_new_wait_and_waits_for_its_write_only_so_long(watch):
    run = start(ticks(), store=Memory())
    with hanging("save demand") as threads:
        taken = asyncio.ensure_future(run.checkpoint())
        await until(lambda: threads, every=0.001)
        run.execution.stop()
        await watch.at(10)
        await run.checkpointer.written_within(0)
        assert (waits(run), taken.done()) == ([], False)
    await run.checkpointer.written_within(LIMIT)
    assert run.checkpoints.committed == 2
    await taken


@pytest.mark.parametrize(("waited", "gives_up"), [(9.5, False), (10, True)])
@in_real_time
async def test_a_start_in_real_time_waits_a_while_for_a_server_that_has_never_answered(monkeypatch, waited, gives_up):
    monkeypatch.setattr(outages.Outage, "real_seconds", waited)
    diary.at("feed told", unknown())
    run = start(Feed(), store=Memory())
    await until(lambda: run.failure or run.core.sources_open, every=0.001)
    assert (run.failure is not None) == gives_up


@pytest.mark.parametrize(("closes_after", "waited"), [(0.25, 0.25), (5, 1)])
@in_virtual_time
async def test_a_stop_waits_briefly_until_the_sinks_have_closed_even_if_one_fails(closes_after, waited):
    run, loop = start(ticks(), Table("failing"), Table("slow"), Table("quick")), asyncio.get_running_loop()
    failing = run["failing"]._driver.closing = Future()
    slow = run["slow"]._driver.closing = Future()
    failing.set_exception(broken())
    loop.call_later(closes_after, slow.set_result, None)
    assert (await run.stop()).seconds == pytest.approx(waited, abs=0.2)
    await asyncio.sleep(closes_after)
