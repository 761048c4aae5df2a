"""How items become rows, wait for a server that `row` needs, and leave by the port `error`."""

import weakref
from collections import UserList, UserString

import pytest

from streamweave_lab import Written
from streamweave_lab.connector_base.driver.waiting_rows import WriteSize
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.stopping import Stopper
from streamweave_lab.graph.on_columns import InColumns
from streamweave_lab.state import outages
from tests.connectors.base.driver.by_hand import Journal, Plain, Run, numbered_rows, standalone
from tests.messages import wording


class Partitioned(Plain):
    """Notes the event time of each row, and takes columns."""

    def __init__(self, *, can_refuse):
        super().__init__()
        self.can_refuse, self.taken = can_refuse, []

    def _rows_taken(self, rows, times):
        self.taken.append((list(rows), list(times)))

    def rows_of_columns(self, columns):
        return LazyRows(["X", "Y"])


class LazyRows(UserList):
    pass


def in_virtual_time(target, state=None, **options):
    return Run(target, state, real_time=False, **options).start()


def stopping_at_errors(run):
    """Have a rejection fail the run. Return where the sink has stopped, and a list for the items at which it did."""
    failed = []
    run.stopper = Stopper(lambda item, error, time: failed.append((item, time)))
    run.stopper.stops_at_errors = True
    return run.stopper, failed


# --- Making rows ---


@pytest.mark.parametrize("times", [None, [1.0, 2.0, 3.0, 4.0, 5.0]])
@pytest.mark.parametrize("can_refuse", [False, True])
def test_items_without_a_row_are_rejected_and_the_others_keep_their_times(times, can_refuse):
    run = in_virtual_time(plain := Partitioned(can_refuse=can_refuse))
    plain.bad_items, plain.refuses = {"b": KeyError(), "d": KeyError()}, {"C", "E"}
    run.batch(list("abcde"), times)
    time_of = dict(zip("abcde", times or [], strict=False)).get
    refused = [("c", time_of("c")), ("e", time_of("e"))] if can_refuse else [("C", None), ("E", None)]
    assert plain.written == [["A", "C", "E"]]
    assert run.rejected == [("b", time_of("b")), ("d", time_of("d")), *refused]
    assert plain.taken == [(["A", "C", "E"], [1.0, 3.0, 5.0] if times else [None] * 3 * can_refuse)]


@pytest.mark.parametrize("can_refuse", [False, True])
def test_an_item_is_not_kept_in_memory_when_its_row_is_written(can_refuse):
    journal, item = Journal(), UserString("a")
    journal.destination.can_refuse, journal.destination.row = can_refuse, str
    run, kept = Run(journal).start().batch([item]), weakref.ref(item)
    del item
    assert (run.target.written, kept()) == ([["a"]], None)


def test_a_row_must_not_be_none():
    run = in_virtual_time(type("Forgetful", (Plain,), {"row": lambda self, item: None})()).batch(["a"])
    assert [str(failure.error) for failure in run.failures] == [wording("a destination's row is None")]
    assert run.target.written == []


def test_a_server_that_refuses_for_good_fails_the_sink_and_not_the_item():
    run = in_virtual_time(plain := Plain())
    plain.bad_items = {"b": ServerError("wrong password")}
    with pytest.raises(ServerError):
        run.batch(["a", "b", "c"])
    assert (run.failures, run.node.holds) == ([], 0)  # the run counts the whole batch as lost
    assert run.restart().batch(["d"]).wait(1).target.written == [["D"]]


def test_a_destination_may_convert_a_whole_batch_or_decline_it():
    class InBulk(Plain):
        def rows(self, items):
            return None if "c" in items else [item * 2 for item in items]

    assert in_virtual_time(InBulk()).batch(["a", "b"]).batch(["c"]).target.written == [["aa", "bb"], ["C"]]


@pytest.mark.parametrize("times", [None, [1.0, 2.0]])
def test_rows_of_columns_stay_as_the_destination_made_them_unless_other_rows_wait(times):
    run = in_virtual_time(plain := Partitioned(can_refuse=False), store=True)
    run.node.on_batch("in", Batch(InColumns(), times))
    assert (type(run.node.snapshot()["rows"]), plain.taken) == (LazyRows, [(["X", "Y"], times or [])])
    run.batch(["a"]).node.on_batch("in", Batch(InColumns(), times))
    assert run.commit().target.written == [["X", "Y", "A", "X", "Y"]]


def test_the_list_that_a_destination_returns_for_a_batch_is_not_changed():
    items = ["a"]
    in_virtual_time(type("Unchanged", (Plain,), {"rows": lambda self, items: items})()).batch(items)
    assert items == ["a"]


def test_a_sink_that_stops_at_an_item_writes_those_before_it_and_gives_back_the_rest():
    run = in_virtual_time(plain := Plain())
    stopper, failed = stopping_at_errors(run)
    plain.bad_items = {"b": KeyError()}
    run.batch(list("abc"), [1.0, 2.0, 3.0])
    assert (plain.written, failed) == ([["A"]], [("b", 2.0)])
    assert [(batch.items, batch.times) for batch in stopper.given_back] == [(["b", "c"], [2.0, 3.0])]
    run.stopper, plain.refuses = Stopper(), {"D"}
    assert run.batch(["d"], [4.0]).rejected == [("d", 4.0)]


# --- A server that `row` needs is away ---


@pytest.mark.parametrize("store", [False, True])
@pytest.mark.parametrize("has_times", [False, True])
def test_items_wait_in_their_order_for_a_server_that_their_rows_need(store, has_times):
    times = [1.0, 2.0, 3.0, 4.0, 5.0] if has_times else [None] * 5
    run = Run(plain := Plain(), store=store).start()
    plain.bad_items, plain.refuses = {"a": KeyError(), "c": AwayError("busy", retry_after=4)}, {"B", "C", "D", "E"}
    run.batch(list("abcd"), times[:4] if has_times else None).batch(["e"], times[4:] if has_times else None)
    (run.commit() if store else run).wait(1)
    driver = run.driver
    assert (run.node.holds, driver.unwritten, driver.items_from(0), driver.is_busy) == (3, 3, 4, True)
    assert (run.node.accepts("in"), driver.lets_barrier_pass(ends=False)) == (False, False)
    plain.bad_items.clear()
    assert run.wait(2.5).driver.holds_items
    assert not run.wait(0.5).driver.holds_items
    if store:
        run.commit()
    assert run.rejected == list(zip("abcde", times, strict=True))
    assert (run.node.holds, run.node.accepts("in"), driver.lets_barrier_pass(ends=False)) == (0, True, True)


def test_the_wait_for_such_a_server_is_reported_until_it_answers():
    run = Run(plain := Plain(), store=True).start()
    plain.bad_items = {"a": AwayError("busy", retry_after=4)}
    assert run.batch(["a"]).wait(10).told == ["sink.waiting"]
    assert "busy" in run.node._link.outage.why  # which the run's Status shows
    plain.bad_items.clear()
    assert run.wait(2).told == ["sink.waiting", "sink.continued"]


def test_held_items_are_tried_again_also_after_a_restart_has_forgotten_the_timers():
    run = Run(plain := Plain()).start()
    plain.bad_items = {"a": AwayError("busy", retry_after=4)}
    run.batch(["a"]).restart()
    plain.bad_items.clear()
    assert run.wait(4).target.written == [["A"]]


def test_held_items_outlast_the_restart_after_their_server_has_refused():
    run = Run(plain := Plain()).start()
    plain.bad_items = {"a": AwayError("busy")}
    run.batch(list("abcd"))
    plain.bad_items = {"a": KeyError(), "c": ServerError("wrong password")}
    with pytest.raises(ServerError):
        run.wait(1)
    del plain.bad_items["c"]
    run.restart().wait()
    assert ([row for rows in plain.written for row in rows], run.rejected) == (["B", "C", "D"], [("a", None)])


def test_of_the_held_items_only_those_of_a_batch_that_has_failed_are_given_up():
    run = Run(plain := Plain()).start()
    plain.at_next("write", KeyError()).bad_items = {"b": AwayError("busy")}
    run.batch(["a", "b"]).thread.step()
    with pytest.raises(KeyError):
        run.batch(["c"])
    plain.bad_items.clear()
    assert run.restart().wait(1).target.written == [["A"], ["B"]]


def test_outside_a_run_a_sink_can_end_after_it_has_given_up_on_such_a_server(monkeypatch):
    monkeypatch.setattr(outages, "VIRTUAL_PATIENCE", 0.0)
    drive = standalone(plain := Plain()).batch(["a"])
    plain.bad_items = {"b": AwayError("busy")}
    with pytest.raises(AwayError):
        drive.batch(["b"])
    assert drive.node.accepts("in")
    drive.finish()
    assert plain.written == [["A"]]


def test_a_timer_does_not_end_the_outage_of_a_write(monkeypatch):
    monkeypatch.setattr(outages, "SAY_AFTER", 0.0)
    run = Run(plain := Plain()).start()
    plain.at_next("write", *[ConnectionError()] * 3)
    assert run.batch(["a"]).wait(1).told == ["sink.waiting", "sink.continued"]


def test_a_destination_is_not_finished_before_the_held_items_are_written():
    run = Run(journal := Journal()).start()
    journal.destination.bad_items = {"a": AwayError("busy")}
    run.batch(["a"]).node.finished()
    journal.destination.bad_items.clear()
    assert run.wait(1).target.calls == ["append", "finish"]


def test_outside_a_run_a_batch_waits_for_such_a_server():
    class Asking(Plain):
        def row(self, item):
            self.note("row")
            return super().row(item)

    drive = standalone(plain := Asking().at_next("row", *[AwayError("busy")] * 2)).sleep(0).batch(["a", "b"])
    assert (plain.written, drive.alarms) == ([["A", "B"]], [])


# --- Refused rows ---


def test_a_row_that_a_repeated_write_refuses_again_is_rejected_once():
    run = in_virtual_time(plain := Plain(), store=True).batch(["a", "b"])
    plain.refuses = {"B"}
    state = run.node.snapshot()
    run.commit().batch(["c"]).commit().batch(["d", "e"])
    run.node.committed(state)
    assert run.wait().rejected == [("b", None)]
    assert run.node.snapshot() | {"writer": "w"} == numbered_rows(3, "D", "E")


def test_a_row_that_has_left_before_the_checkpoint_does_not_leave_again():
    remembering = type("Remembering", (Plain,), {"write": lambda self, pending: Written({7: ValueError()})})
    assert in_virtual_time(remembering(), numbered_rows(7, None, "A"), store=True).commit().rejected == []


@pytest.mark.parametrize(("methods", "item"), [({}, "A"), ({"item": lambda self, row: [row]}, ["A"])])
def test_a_refused_row_from_a_checkpoint_leaves_as_what_the_destination_makes_of_it(methods, item):
    state = numbered_rows(7, None, "A")
    run = in_virtual_time(plain := type("Own", (Plain,), methods)(), state, store=True)
    plain.refuses = {"A", "B"}
    assert run.batch(["b"], [2.0]).commit().rejected == [(item, None), ("b", 2.0)]
    assert state == numbered_rows(7, None, "A")


def test_a_destination_continues_with_the_layout_of_the_checkpoint():
    seen = []
    restoring = type("Restoring", (Plain,), {"restore": lambda self, pending: seen.append(pending)})
    Run(restoring(), numbered_rows(7, "A") | {"layout": "file 3"})
    assert seen == [("w", True, 7, ["A"], "file 3")]


def test_a_sink_that_stops_at_a_refused_item_gives_it_back_with_the_later_refused_ones():
    run = in_virtual_time(plain := Plain())
    stopper, failed = stopping_at_errors(run)
    plain.refuses = {"B", "D"}
    run.batch(list("abcd"), [1.0, 2.0, 3.0, 4.0])
    assert (failed, run.failures) == ([("b", 2.0)], [])
    assert [(batch.items, batch.times) for batch in stopper.given_back] == [(["b", "d"], [2.0, 4.0])]


@pytest.mark.parametrize("can_refuse", [False, True])
def test_a_row_whose_item_is_not_known_is_never_given_back_as_an_item(can_refuse):
    run = in_virtual_time(plain := Partitioned(can_refuse=can_refuse), numbered_rows(7, "A"), store=True)
    stopper, _ = stopping_at_errors(run.batch(["b"]))
    plain.refuses = {"A", "B"}
    assert len(run.commit().failures) == 2
    assert stopper.given_back == []


def interrupt(item, error, time):
    raise error


def test_a_batch_that_meets_the_rejection_of_an_earlier_row_is_lost_and_not_held():
    run = Run(plain := Plain()).start()
    plain.refuses, run.reject = {"A"}, interrupt
    run.batch(["a"]).thread.step()
    with pytest.raises(ValueError, match="A"):
        run.batch(["b"])
    assert (run.node.holds, run.driver.unwritten) == (0, 0)


def test_written_rows_are_not_held_if_a_rejection_interrupts_the_sink():
    run = in_virtual_time(plain := Plain())
    plain.refuses = {"B"}
    plain.at_next("write", ConnectionError())
    assert run.batch(["a", "b"]).node.holds == 2
    run.reject = interrupt
    with pytest.raises(ValueError, match="B"):
        run.wait(1)
    assert (run.node.holds, run.driver.unwritten) == (0, 0)


# --- The size of a write ---


@pytest.mark.parametrize(
    ("writes", "rows"),
    [
        pytest.param([(100, 4.0)], 200, id="a far server gets twice its shortest time"),
        pytest.param([(1, 4.0), (100, 16.0)], 50, id="but no more"),
        pytest.param([(1, 0.01), (400, 2.0)], 100, id="a slow write never makes the next one larger"),
        pytest.param([(1, 0.01), (400, 1.0)], 400, id="one that is just in time does"),
        pytest.param([(1, 0.01), (60, 0.75)], 100, id="a quick one never makes it smaller"),
        pytest.param([(50, 0.25)], 200, id="half full is enough"),
        pytest.param([(49, 0.25)], 100, id="less is not"),
        pytest.param([(100, 0.0)], 400, id="too quick to measure"),
        pytest.param([(100, 0.0), (400, 0.0)], 1000, id="the limit"),
    ],
)
def test_the_size_of_a_write_follows_the_times_of_earlier_ones(writes, rows):
    size = WriteSize(first_rows=100, max_rows=1000, target_seconds=1.0, max_growth=4)
    for write in writes:
        size.note(*write)
    assert size.rows == rows


def test_the_engine_can_estimate_from_the_writes_that_a_commit_costs_the_same_for_any_size():
    size = WriteSize(first_rows=1, max_rows=1000, target_seconds=1.0, max_growth=4)
    for rows in (1, 10, 100):
        size.note(rows, 0.1)
    assert size.calls.max_seconds_per_item(1000) < 0.001
