"""Nodes that go by the clock while a laptop sleeps, or the machine's time is corrected."""

import pytest

import streamweave_lab as sw
from streamweave_lab.testing import Drive

HOUR = 3600.0
BEGAN = 1_700_000_000.0


class Machine:
    """A machine with two clocks. A sleep and a correction change only the time of day."""

    def __init__(self) -> None:
        self.monotonic, self.of_day = 50.0, BEGAN

    def now(self) -> float:
        return self.monotonic

    def wall(self) -> float:
        return self.of_day

    def work(self, seconds: float) -> None:
        self.monotonic += seconds
        self.of_day += seconds

    def sleep(self, seconds: float) -> None:
        self.of_day += seconds


class Shop(sw.KeyedStep[int, int, str]):
    """Notices when a key has been quiet for ten seconds."""

    def on_item(self, item):
        self.after(10.0)

    def on_timeout(self, now):
        self.emit(self.out, f"{self.key} is quiet")


def opened(node) -> tuple[Drive, Machine]:
    drive, machine = Drive(node), Machine()
    drive.node.clock = machine
    drive.node.opened()
    return drive, machine


def woken(drive: Drive) -> None:
    drive.alarms.clear()
    drive.node.woken(drive.node.clock.now())
    drive.node.flush()


def windows(drive: Drive) -> list[tuple[float, float, int]]:
    return [(window.start - BEGAN, window.end - BEGAN, window.value) for window in drive.out["out"]]


def test_a_processing_time_window_after_a_sleep_has_the_time_of_day():
    drive, machine = opened(sw.Window("w", sw.count(), sw.ProcessingTime(10)))
    drive.batch([1, 2])
    machine.sleep(3 * HOUR)
    drive.batch([3])
    machine.work(10)
    woken(drive)
    assert windows(drive) == [(0.0, 10.0, 2), (3 * HOUR, 3 * HOUR + 10, 1)]


def test_a_window_whose_end_passed_during_a_sleep_is_sent_within_a_minute_after_it():
    drive, machine = opened(sw.Window("w", sw.count(), sw.ProcessingTime(HOUR)))
    drive.batch([1])
    machine.sleep(3 * HOUR)
    assert drive.alarms[0] <= machine.now() + 60
    woken(drive)
    assert [window.value for window in drive.out["out"]] == [1]


def test_a_clock_that_is_set_back_leads_to_no_window_twice():
    drive, machine = opened(sw.Window("w", sw.count(), sw.ProcessingTime(10)))
    drive.batch([1])
    machine.work(10)
    machine.of_day -= 3 * HOUR
    drive.batch([2])
    machine.work(10)
    woken(drive)
    assert windows(drive) == [(0.0, 10.0, 1), (10.0, 20.0, 1)]


def test_a_throttle_lets_items_pass_again_after_a_sleep():
    drive, machine = opened(sw.Throttle("t", 1, HOUR))
    drive.batch([1]).batch([2])
    machine.sleep(2 * HOUR)
    drive.batch([3])
    assert drive.out["out"] == [1, 3]


def test_a_throttle_does_not_wait_longer_after_the_clock_was_set_back():
    drive, machine = opened(sw.Throttle("t", 1, 10))
    drive.batch([1])
    machine.of_day -= HOUR
    machine.work(10)
    drive.batch([2])
    assert drive.out["out"] == [1, 2]


@pytest.mark.parametrize(
    ("node", "sent"),
    [(sw.Debounce("d", HOUR), 7), (Shop("s", key=lambda item: item), "7 is quiet")],
    ids=["debounce", "timeout"],
)
def test_items_that_became_due_during_a_sleep_are_sent_after_it(node, sent):
    drive, machine = opened(node)
    drive.batch([7])
    machine.sleep(2 * HOUR)
    assert drive.alarms[0] <= machine.now() + 60
    woken(drive)
    assert drive.out["out"] == [sent]


@pytest.mark.parametrize("node", [sw.Debounce("d", 10), Shop("s", key=lambda item: item)], ids=["debounce", "timeout"])
def test_held_items_do_not_wait_longer_after_the_clock_was_set_back(node):
    drive, machine = opened(node)
    drive.batch([7])
    machine.of_day -= HOUR
    machine.work(9)
    woken(drive)
    assert drive.out["out"] == []
    machine.work(1)
    woken(drive)
    assert len(drive.out["out"]) == 1


def test_a_debounce_keeps_one_item_for_a_key_that_repeats():
    drive = Drive(sw.Debounce("d", 10, key=lambda item: item % 2))
    for n in range(5000):
        drive.batch([n], [float(n % 7)])
    assert drive.node.holds == 2
    assert len(drive.node._due) + len(drive.node._earliest._heap) < 500
    assert drive.sleep(10).out["out"] == [4998, 4999]
