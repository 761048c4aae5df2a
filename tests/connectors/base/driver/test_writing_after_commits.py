"""A sink that writes the rows of committed checkpoints: when it asks for one, and what a commit does."""

import pytest

from streamweave_lab.connector_base.driver import common
from streamweave_lab.errors import StateError, WentBackError
from streamweave_lab.graph.placement import Placement
from tests.connectors.base.driver.by_hand import Ending, Plain, Run, numbered_rows, standalone
from tests.messages import wording

ON_SHARD = {"_placement": Placement(0, frozenset(), 1)}


def started(target=None, state=None, **options):
    return Run(target or Plain(), state, store=True, **options).start()


# --- Asking for checkpoints ---


def test_a_checkpoint_is_asked_for_once_when_the_oldest_new_row_has_waited_long_enough():
    run = started().wait(10)
    for asked in (0, 1):
        assert run.batch(["a"]).wait(0.5).batch(["b"]).wait(0.25).asked == asked
        assert run.wait(0.25).asked == asked + 1
        assert run.batch(["c"]).wait(10).asked == asked + 1
        assert run.commit().wait(10).asked == asked + 1
    assert run.target.written == [["A", "B", "C"]] * 2


@pytest.mark.parametrize("real_time", [False, True])
def test_a_checkpoint_is_asked_for_at_once_when_the_new_rows_fill_a_write(real_time, monkeypatch):
    monkeypatch.setattr(common, "MAX_WAITING_ROWS", 3000)
    run = started(state=numbered_rows(7, "A", "B"), real_time=real_time)
    size = 1000 if real_time else 1500
    assert run.driver.room_needed == 2 * size
    assert run.batch(["c"] * (size - 1)).asked == 0
    assert run.batch(["d"]).asked == 1


@pytest.mark.parametrize(("seconds_per_row", "size"), [(0.0, 1500), (1 / 1200, 1200)])
def test_a_write_grows_to_about_a_second_and_at_most_to_half_of_the_buffer(seconds_per_row, size, monkeypatch):
    monkeypatch.setattr(common, "MAX_WAITING_ROWS", 3000)
    run = started().batch(["a"]).commit()
    run.target.seconds_per_row = seconds_per_row
    assert run.batch(["a"] * 1000).commit().driver.room_needed == pytest.approx(2 * size, abs=2)


def test_outside_a_run_nobody_is_asked_and_a_commit_writes():
    drive = standalone(plain := Plain(), on_shard=True).batch(["a"]).sleep(10)
    drive.node.committed(drive.node.snapshot())
    assert plain.written == [["A"]]
    assert drive.sleep(0).node.snapshot()["rows"] == []


def test_a_destination_may_need_a_commit_without_rows():
    class Timed(Plain):
        is_due = False

        def is_commit_due(self):
            return self.is_due

    run = started(timed := Timed())
    assert (started().node._is_commit_due(), run.node._is_commit_due()) == (False, False)
    timed.is_due = True
    assert run.node._is_commit_due()


# --- Commits ---


def test_rows_are_held_until_their_checkpoint_is_committed_even_if_their_write_fails():
    run = started(Plain().at_next("write", ConnectionError())).batch(["a"])
    older, newer = run.node.snapshot(), run.batch(["b"]).node.snapshot()
    assert (run.batch(["c"]).node.holds, run.target.calls) == (3, [])
    with pytest.raises(ConnectionError):
        run.node.committed(newer)
    assert run.node.holds == 1
    run.node.committed(older)
    assert run.wait().node.holds == 1
    assert run.node.snapshot()["rows"] == ["B", "C"]


def test_the_rows_of_a_restored_checkpoint_are_neither_held_nor_new():
    run = started(state=numbered_rows(7, "A", "B")).wait(10)
    assert (run.node.holds, run.asked) == (0, 0)
    assert run.batch(["c"]).commit().target.writes == [("w", True, 7, ["A", "B", "C"], None)]


@pytest.mark.parametrize(
    ("target", "begun", "may_lose_rows", "is_closed", "calls"),
    [
        pytest.param(Plain, True, False, False, [], id="needless"),
        pytest.param(Plain, False, False, False, ["WRITE"], id="the first"),
        pytest.param(Ending, True, False, False, ["WRITE"], id="to a destination with an end"),
        pytest.param(Plain, True, True, False, [], id="a later write will notice lost rows"),
        pytest.param(Plain, True, True, True, ["CLOSE", "WRITE", "CLOSE"], id="no later write will"),
        pytest.param(Plain, True, False, True, ["CLOSE", "CLOSE"], id="the last waits for the close"),
    ],
)
def test_a_commit_without_rows_writes_only_if_that_has_a_use(target, begun, may_lose_rows, is_closed, calls):
    run = started(target(), numbered_rows(0, begun=begun), _may_lose_rows=may_lose_rows)
    if is_closed:
        run.node.closed()
    run.node.committed(run.node.snapshot())
    assert run.target.calls == calls


@pytest.mark.parametrize(
    "nest", [lambda own: {"first": 1, "own": own}, lambda own: [None, "text", {}, own], lambda own: {"a": (3, [own])}]
)
def test_the_rows_are_found_wherever_a_subclass_has_put_them_in_its_state(nest):
    run = started()
    run.node.committed(nest(run.batch(["a"]).node.snapshot()))
    assert run.target.written == [["A"]]


@pytest.mark.parametrize("state", [None, {"rows": ["A"]}, ["writer", "begun", "first", "rows", "layout"]])
def test_a_subclass_that_leaves_the_rows_out_of_its_state_is_told_so(state):
    with pytest.raises(StateError, match=wording("a snapshot without the sink's rows")):
        started().node.committed(state)


def test_the_sink_is_busy_only_during_a_write_or_when_it_is_full(monkeypatch):
    run, seen = started().batch(["a"]), []
    run.target.at_next("write", lambda: seen.append(run.driver.is_busy))
    assert (run.driver.is_busy, run.commit().driver.is_busy, seen) == (False, False, [True])
    monkeypatch.setattr(common, "MAX_WAITING_ROWS", 2)
    assert run.batch(["b", "c"]).driver.is_busy


def test_without_a_thread_a_write_is_not_watched_for_its_timeout():
    run, seen = started(real_time=False).batch(["a"]), []
    run.target.at_next("write", lambda: seen.append(run.driver.is_busy))
    assert (run.commit().target.calls, seen) == (["write"], [False])


# --- The end ---


def test_at_its_end_the_sink_tells_its_destination_and_rejects_what_was_refused():
    run = started(ending := Ending()).batch(["a"])
    ending.refuses = {"A"}
    run.node.committed(run.node.snapshot())
    run.node.finished()
    assert (ending.calls, run.rejected) == (["WRITE", "end"], [("a", None)])


def test_the_last_barrier_waits_for_the_write_of_rows_that_may_be_refused():
    run = started().batch(["a"])
    passes = run.driver.lets_barrier_pass
    assert (passes(ends=False), run.asked) == (True, 0)
    assert (passes(ends=True), run.asked) == (False, 1)
    first = run.node.snapshot()
    assert (passes(ends=True), run.asked) == (False, 1)  # their commit is coming
    run.batch(["b"])
    assert (passes(ends=True), run.asked) == (False, 2)
    run.node.committed(first)
    run.commit()
    assert (passes(ends=True), run.asked) == (True, 2)


def test_the_last_barrier_asks_for_a_commit_of_restored_rows_if_none_is_coming():
    run = started(state=numbered_rows(7, "A"))
    assert (run.driver.lets_barrier_pass(ends=True), run.asked) == (False, 1)


def test_the_last_barrier_does_not_wait_for_rows_that_cannot_be_refused():
    plain = Plain()
    plain.can_refuse = False
    assert started(plain).batch(["a"]).driver.lets_barrier_pass(ends=True)


def test_rows_that_are_refused_when_the_port_error_is_closed_fail_the_run():
    run = started(plain := Plain()).batch(["a"])
    plain.refuses = {"A", "C"}
    reported = run.node.snapshot()
    run.commit().batch(["b", "c"]).finish()
    run.node.committed(reported)
    with pytest.raises(StateError, match=wording("the last rows were refused")):
        run.commit()


@pytest.mark.parametrize("hook", ["finished", "closed"])
def test_refused_rows_do_not_fail_a_sink_that_is_still_open_or_was_stopped(hook):
    run = started(plain := Plain()).batch(["a"])
    plain.refuses = {"A"}
    getattr(run.node, hook)()
    run.node.committed(run.node.snapshot())
    assert plain.written == [["A"]]


# --- Going back ---


@pytest.mark.parametrize(("target", "is_anew"), [(Plain, True), (Ending, False)])
def test_after_a_savepoint_rows_are_numbered_anew_unless_their_numbers_place_them(target, is_anew):
    run = Run(target(), numbered_rows(7, "A"), store=True)
    run.driver.write_anew()
    assert run.start().wait(10).asked == 0
    assert (run.batch(["b"]).node.holds, run.wait(1).asked) == (1, 1)
    [pending] = run.commit().target.writes
    assert (pending.writer != "w", pending.first, pending.rows) == (is_anew, 0 if is_anew else 7, ["A", "B"])


def test_a_writer_that_takes_over_from_others_has_their_line_in_its_name():
    state = {"moved": {"former": [], "refused": [], "line": "root_7"}}
    [pending] = started(Plain(), state, _can_undo=True, **ON_SHARD).batch(["a"]).commit().target.writes
    assert pending.writer.endswith("_root_7")


class Counting(Plain):
    """Has 9 rows."""

    def is_ahead_of(self, pending):
        return pending.end < 9


class CountingAndPlacing(Counting, Ending):
    pass


@pytest.mark.parametrize(("target", "rows"), [(Counting, "AB"), (Plain, "A")])
def test_a_destination_that_is_not_known_to_be_ahead_of_the_checkpoint_is_continued(target, rows):
    run = started(target(), numbered_rows(7, *rows), **ON_SHARD)
    run.driver.check_not_ahead()
    assert run.events == []


def test_a_shard_whose_destination_is_ahead_of_its_store_must_start_again():
    with pytest.raises(WentBackError, match=wording("a sink is ahead of its store")):
        started(Counting(), numbered_rows(7, "A"), **ON_SHARD).driver.check_not_ahead()


@pytest.mark.parametrize(("target", "place"), [(Counting, {}), (CountingAndPlacing, ON_SHARD)])
def test_a_sink_that_is_ahead_and_cannot_get_a_new_writer_warns_that_it_skips_rows(target, place):
    run = started(target(), numbered_rows(7, "A"), **place)
    run.driver.check_not_ahead()
    assert run.events == [("sink.rows_skipped", wording("a sink that is ahead skips rows"), "warning")]
