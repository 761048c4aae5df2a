"""Debounce and Throttle go by the clock: what they send, hold and drop."""

import pytest

import streamweave_lab as sw
from streamweave_lab import Debounce, Throttle
from streamweave_lab.errors import GraphError, HoldFullError
from streamweave_lab.testing import Drive
from tests.messages import wording


def settled(**kwargs):
    return Drive(Debounce("settled", 5.0, key=lambda item: item[0], **kwargs))


def test_an_item_is_sent_after_that_many_seconds_without_another_one():
    drive = settled().batch(["a1"], [1.0]).sleep(4.0).batch(["a2", "b1"], [2.0, 3.0]).sleep(4.9)
    assert (drive.out["out"], drive.node.holds) == ([], 2)
    drive.sleep(0.1)
    assert (drive.out["out"], drive.times["out"], drive.node.holds) == (["a2", "b1"], [2.0, 3.0], 0)
    assert drive.batch(["a3"]).sleep(5.0).out["out"][2:] == ["a3"]


def test_keys_settle_for_themselves():
    drive = settled().batch(["a1"]).sleep(3.0).batch(["b1"]).sleep(2.0)
    assert drive.out["out"] == ["a1"]
    assert drive.sleep(3.0).out["out"] == ["a1", "b1"]


class Then(sw.Source[str]):
    """Three items; the third comes at the very instant at which the second is due."""

    def poll(self, limit):
        self.position += 1
        return (["a1"], sw.Wait(2.0), ["a2"], sw.Wait(5.0), ["a3"], sw.END)[self.position - 1]


def test_an_item_does_not_replace_one_that_is_due():
    graph = sw.Graph("tie", Then("then") >> Debounce("last", 5.0) >> sw.Collect("settled"))
    assert graph.run_to_end()["settled"].items == ["a2", "a3"]


def test_nothing_waits_longer_after_the_clock_was_set_back():
    last = settled().sleep(1000.0).batch(["a1"])
    again = settled()
    again.node.restore(last.node.snapshot())
    assert again.sleep(5.0).out["out"] == ["a1"]
    throttle = Throttle("few", 1, 10.0)
    full, after = Drive(throttle).sleep(1000.0).batch(["a1"]), Drive(throttle)
    after.node.restore(full.node.snapshot())
    assert after.batch(["a2"]).sleep(10.0).batch(["a3"]).out == {"excess": ["a2"], "out": ["a3"]}


def test_held_items_hold_the_frontier_and_are_sent_at_the_end():
    drive = settled().batch(["a1", "b1"], [7.0, 3.0]).advance(9.0)
    assert drive.promised == 3.0
    assert drive.batch(["b2"], [9.0]).advance(10.0).promised == 7.0
    assert drive.finish().out["out"] == ["a1", "b2"]


def test_items_held_before_a_resume_hold_the_frontier_after_it():
    before, after = settled().batch(["a1", "b1"], [7.0, 3.0]), settled()
    after.node.restore(before.node.snapshot())
    assert after.advance(9.0).promised == 3.0
    assert after.batch(["b2"], [9.0]).advance(10.0).promised == 7.0


def test_a_debounce_rejects_items_without_a_key_or_without_room():
    drive = settled(hold=1).batch([7, "a", "b"], [1.0, 2.0, 3.0])
    assert [(f.item, type(f.error), f.time) for f in drive.failures] == [(7, TypeError, 1.0), ("b", HoldFullError, 3.0)]


def test_in_a_run_a_debounce_sends_the_last_of_a_burst():
    graph = sw.Graph("burst", sw.Replay("numbers", range(1000)) >> Debounce("last", 5.0) >> sw.Collect("settled"))
    assert graph.run_to_end()["settled"].items == [999]


class Quiet(sw.Source[tuple[float, str]]):
    """Two items at once, and then a long silence."""

    time = staticmethod(lambda row: row[0])
    answers = ([(0.0, "a"), (100.0, "b")], sw.Wait(1000.0), sw.END)

    def poll(self, limit):
        self.position += 1
        return self.answers[self.position - 1]


def test_in_a_run_the_frontier_advances_after_the_held_item_was_sent():
    seen = []

    class See(sw.Sink[sw.WindowResult[None, int]]):
        def on_item(self, item):
            seen.append((self.clock.now(), item.start))

    window = sw.Window("tens", sw.count(), sw.Tumbling(seconds=10))
    graph = sw.Graph("quiet", Quiet("two") >> Debounce("last", 5.0, key=lambda row: row[1]) >> window >> See("see"))
    graph.run_to_end()
    assert seen == [(5.0, 0.0), (1000.0, 100.0)]


def test_a_throttle_sends_a_number_of_items_and_the_others_leave_by_excess():
    drive = Drive(Throttle("few", 2, 10.0, key=lambda item: item[0]))
    drive.batch(["a1", "a2", "a3", "b1"], [1.0, 2.0, 3.0, 4.0]).sleep(9.0).batch(["a4"]).sleep(1.0).batch(["a5"])
    assert (drive.out["out"], drive.times["out"]) == (["a1", "a2", "b1", "a5"], [1.0, 2.0, 4.0, None])
    assert (drive.out["excess"], drive.times["excess"]) == (["a3", "a4"], [3.0, None])


def test_a_throttle_forgets_keys_that_are_over_and_refuses_items_without_one():
    drive = Drive(Throttle("few", 1, 10.0, key=lambda item: item[0])).batch(["a", "b", 7])
    assert [f.item for f in drive.failures] == [7]
    assert list(drive.sleep(10.0).batch(["c"]).node.snapshot()) == ["c"]


@pytest.mark.parametrize(
    ("draw", "message"),
    [
        (lambda: Debounce("n", -1.0), wording("seconds of -1")),
        (lambda: Throttle("n", 0, 1.0), wording("0 items")),
    ],
)
def test_arguments_out_of_range_are_refused_when_drawn(draw, message):
    with pytest.raises(GraphError, match=message):
        draw()
