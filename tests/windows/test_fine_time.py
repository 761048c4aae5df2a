"""FineTime, between a clock that ticks every 15.6 ms and a fine one."""

from itertools import pairwise

import pytest

from streamweave_lab.clock import FineTime

TICK = 0.015625


class Machine:
    def __init__(self, fine_speed: float = 1.0) -> None:
        self.time = 1000.005
        self.clock = FineTime(self.coarse, TICK, lambda: self.time * fine_speed - 700)

    def coarse(self) -> float:
        return self.time // TICK * TICK

    def after(self, seconds: float) -> float:
        self.time += seconds
        return self.clock.now()


def test_it_measures_what_is_shorter_than_a_tick() -> None:
    machine = Machine()
    readings = [machine.after(0.0001) for _ in range(1000)]
    steps = [later - earlier for earlier, later in pairwise(readings[200:])]  # the first tick shows the difference
    assert steps == pytest.approx([0.0001] * 799, abs=0.0001)
    assert min(steps) > 0.00009


@pytest.mark.parametrize("fine_speed", [0.9, 1.0, 1.1])
def test_it_never_goes_back_and_no_timer_comes_early_or_much_too_late(fine_speed: float) -> None:
    machine, before = Machine(fine_speed), 0.0
    for seconds in [0.001] * 1000 + [3600] + [0.001] * 1000:
        now = machine.after(seconds)
        assert now >= before
        assert machine.coarse() + TICK <= now <= machine.coarse() + 3 * TICK  # asyncio calls timers up to the first
        before = now
