"""Run each graph through healthy weeks. Every incident in them is a false one."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence

from streamweave_lab.engine.readings.build_status import build_status
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from tests.benchmarks.incidents.days import Days
from tests.benchmarks.incidents.watching import DAY, HOUR, MONDAY, Seen, Watch, draw, in_virtual_time, say, store_in
from tests.benchmarks.incidents.world import World

LOOK_SECONDS = 60.0
STRETCH = 100.0
_WEEK = 7 * DAY


def live_through(graph: str, seed: int, days: int, look: float, stretch: float, is_verbose: bool = False) -> list[Seen]:
    """Return the incidents of so many days, with restarts."""

    async def main() -> list[Seen]:
        calendar = Days(f"{graph} {seed}", days)
        world = World(f"{graph} {seed}", tick=look, stretch=stretch, level=calendar.level)
        watch, (drawn, _), memory = Watch(world, is_verbose), draw(graph, world), None
        with store_in(world) as store:
            for stops_at, seconds in [*calendar.stops, (days * DAY, 0.0)]:
                run = drawn.start(store=store, checkpoint_every=6 * HOUR, resume=memory is not None, record=False)
                trends = run.execution.trends
                if memory is not None:
                    trends.inherit(memory)
                await asyncio.sleep(
                    look / 2
                )  # a look at the instant of a batch would come before or after it by chance
                while SYSTEM_CLOCK.wall() < MONDAY + stops_at:  # not a wait: it plays the judge's timer
                    await asyncio.sleep(look)
                    # `run.status()` would make a second Status. This one has the incidents of the look before.
                    trends.offer(watch.look(run, build_status(run.execution)))
                await run.suspend()
                memory = trends.memory()
                await asyncio.sleep(seconds)
        return list(watch.incidents.values())

    return in_virtual_time(main, begins=MONDAY, tick=look)


def _line(graph: str, seen: Seen) -> str:
    day, seconds = divmod(seen.first, DAY)
    when = f"day {day + 1:.0f} {time.strftime('%a %H:%M', time.gmtime(MONDAY + day * DAY + seconds))}"
    minutes = (seen.looks[-1][0] - seen.first) / 60
    return f"  {graph}, {when}, {minutes:.0f} min: {seen}: {seen.looks[0][1].sentence[:140]}"


def report(
    half: str, graphs: Sequence[str], seed: int, days: int, look: float, stretch: float, *, is_verbose: bool
) -> None:
    """Print the false troubles and the changes of each week."""
    say(
        f"\n{half}: {days} days, a batch and a look every {look:g} s; rates are divided by {stretch:g}, and windows "
        "multiplied by it; slow streams keep 3 items a minute.",
        "The record samples in threads, in real time, so the judge's memory is handed from run to run directly.",
    )
    totals: dict[int, list[Seen]] = {}
    for graph in graphs:
        began = time.process_time()
        incidents = live_through(graph, seed, days, look, stretch, is_verbose)
        say(f"{graph}: {time.process_time() - began:.0f} s of processor time")
        for week in range(-(-days // 7)):
            own = [each for each in incidents if each.first // _WEEK == week]
            totals.setdefault(week, []).extend(own)
            say(f"{graph}, {_counted(week, own, min(7, days - 7 * week))}", *(_line(graph, each) for each in own))
    for week, own in totals.items():
        say(f"{half}, {_counted(week, own, len(graphs) * min(7, days - 7 * week))}")
    say("The bar, from week 2 on: no false trouble, and at most one change a day in each graph.")


def _counted(week: int, incidents: list[Seen], days: int) -> str:
    troubles = sum(each.was_trouble for each in incidents)
    changes = len(incidents) - troubles
    return (
        f"week {week + 1}: {troubles} false troubles ({troubles / days:.2f} a day), "
        f"{changes} changes ({changes / days:.2f} a day)"
    )
