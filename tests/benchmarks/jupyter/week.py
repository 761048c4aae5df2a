"""Record a week with ten incidents in virtual time, and measure its size and how soon its console opens.

`python -m tests.benchmarks.jupyter.week FOLDER` records into that store, unless it has a record already. That takes a
quarter of an hour. `sw.open_record(FOLDER)` then shows the week. The run, its judge, its recorder and the thinning are
the real ones. Only their threads are left out, which would not follow a virtual clock.
"""

from __future__ import annotations

import asyncio
import math
import sys
import time
from contextlib import closing
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

import streamweave_lab as sw
from streamweave_lab.engine.events.recording import RECORD_BYTES
from streamweave_lab.helpers.actor import acting
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.jupyter.console import Console
from streamweave_lab.recording.recorder import BEHIND_SECONDS, Recorder
from tests.benchmarks.incidents.watching import DAY, HOUR, in_virtual_time, say
from tests.recording.night import MONDAY, DirectWriter, without_thread

TICK = BEHIND_SECONDS


class Trouble(NamedTuple):
    """Something that goes wrong so many seconds after the start, and the node at which it begins."""

    name: str
    at: float
    minutes: float
    root: str
    edit: dict[str, Any] | None = None
    """The settings that cause it; empty for new code."""


def _at(day: int, hour: int, minute: int) -> float:
    return day * DAY + hour * HOUR + 60 * minute


TROUBLES = (
    Trouble("cards silent", _at(0, 3, 0), 20, "cards"),
    Trouble("minimum", _at(1, 10, 2), 38, "over_minimum", {"minimum": 200}),
    Trouble("renamed field", _at(1, 22, 15), 3, "parse_card"),
    Trouble("settlements silent", _at(2, 4, 40), 45, "settlements"),
    Trouble("divisor", _at(3, 14, 0), 4, "add_fee", {"divisor": 0}),
    Trouble("unknown merchants", _at(3, 20, 0), 25, "add_merchant"),
    Trouble("model down", _at(4, 2, 10), 10, "risk_model"),
    Trouble("new code", _at(5, 9, 30), 12, "name_user", {}),
    Trouble("old logins", _at(5, 23, 50), 30, "logins"),
    Trouble("logins silent", _at(6, 3, 0), 15, "logins"),
)
PEAK_AT = _at(2, 12, 0)
"""For one tick, the cards come six times as fast."""


def is_on(name: str) -> bool:
    now = SYSTEM_CLOCK.wall() - MONDAY
    return any(each.name == name and 0 <= now - each.at < 60 * each.minutes for each in TROUBLES)


class Traffic(sw.Source[dict[str, Any]]):
    """A batch each tick, larger by day than by night."""

    def __init__(self, name: str, rate: float) -> None:
        super().__init__(name)
        self.rate, self.time, self.lag = rate, "at", 10.0
        self._dice, self._due, self._rows = Random(name), 0.0, list[dict[str, Any]]()

    def seek(self, position: int) -> None:
        self.position = position

    def poll(self, limit: int) -> Any:
        now = SYSTEM_CLOCK.wall()
        if now >= self._due:
            self._due = (now // TICK + 1) * TICK
            day, seconds = divmod(now - MONDAY, DAY)
            level = (1 - 0.4 * math.cos(2 * math.pi * (seconds / DAY - 1 / 6))) * (1 + 0.03 * day)
            level *= 6 if self.name == "cards" and 0 <= now - MONDAY - PEAK_AT < TICK else 1
            count = (
                0 if is_on(f"{self.name} silent") else round(TICK * self.rate * level * self._dice.uniform(0.9, 1.1))
            )
            self._rows += self._batch(now, count)
        rows, self._rows = self._rows[:limit], self._rows[limit:]
        self.position += len(rows)
        return rows or sw.Wait(self._due - now)

    def _batch(self, now: float, count: int) -> list[dict[str, Any]]:
        dice = self._dice
        amount = "amt" if self.name == "cards" and is_on("renamed field") else "amount"
        merchants = 400 if is_on("unknown merchants") else 20
        late = 0.6 if self.name == "logins" and is_on("old logins") else 0.0
        return [
            {
                "at": now - 600 * (dice.random() < late),
                amount: dice.randrange(100),
                "merchant": dice.randrange(merchants),
            }
            for _ in range(count)
        ]


def parse_card(row: dict[str, Any]) -> dict[str, Any]:
    return {**row, "amount": float(row["amount"])}


def risk_model(row: dict[str, Any]) -> dict[str, Any]:
    if is_on("model down"):
        raise ConnectionError("the model's server does not answer")
    return {**row, "risk": 0.1}


def payments(*, has_bug: bool) -> sw.Graph:
    parse, risk = sw.Map("parse_card", parse_card), sw.Map("risk_model", risk_model)
    fee = sw.Assign("add_fee", fee=sw.col("amount") // sw.setting("divisor", 100))
    user = sw.Map(
        "name_user", (lambda row: {**row, "user": row["login"]}) if has_bug else (lambda row: {**row, "user": 1})
    )
    large = sw.Filter("over_minimum", sw.col("amount") >= sw.setting("minimum", 1))
    merchant = sw.Lookup("add_merchant", [{"merchant": i, "city": "abc"[i % 3]} for i in range(20)], on="merchant")
    window = sw.Window("logins_per_minute", {"logins": sw.count()}, sw.Tumbling("1min"))
    dead = sw.Count("dead_letters")
    return sw.Graph(
        "payments",
        Traffic("cards", 5) >> parse >> large >> merchant >> risk >> sw.Count("ledger"),
        Traffic("settlements", 3) >> fee >> sw.Count("books"),
        Traffic("logins", 3) >> user >> window >> sw.Count("login_report"),
        window.late >> sw.Count("late_logins"),
        *(each.error >> dead for each in (parse, risk, fee, user)),
    )


async def _one_run(store: sw.FolderStore, until: float, *, has_bug: bool) -> None:
    writer = DirectWriter(store.record_shelf(), "payments", RECORD_BYTES)
    graph = payments(has_bug=has_bug)
    run: Any = graph.start(store=store, checkpoint_every=HOUR, resume=writer.log.run > 1, record=False)
    trends, recorder = run.execution.trends, Recorder(run.status)
    trends.inherit(writer.log.memory)
    recorder.writer, recorder.memory = writer, lambda: trends.remembered  # type: ignore[assignment]  # a stand-in
    for event in reversed(run.execution.events.newest):
        recorder.add_event(event)
    run.execution.events.observe(recorder.add_event)
    await run.started()
    recorder.begin(writes=True)
    usual, edits = {"minimum": 1, "divisor": 100}, dict[str, Any]()
    while SYSTEM_CLOCK.wall() < MONDAY + until:  # not a wait: it plays the recorder's timer
        await asyncio.sleep(TICK - (SYSTEM_CLOCK.wall() - TICK / 2) % TICK + 1e-3)
        wanted = {name: value for each in TROUBLES if is_on(each.name) for name, value in (each.edit or {}).items()}
        if wanted != edits:
            with acting("the operator", why="a trial" if wanted else "undo"):
                await run.configure(**usual | wanted)
            edits = wanted
        recorder.sample(pause=TICK)
    await run.suspend()
    trends.memory()
    recorder.end()


def record(folder: Path, seconds: float = 7 * DAY - HOUR) -> None:
    """Record so many seconds of the week."""
    (bug,) = (each for each in TROUBLES if each.edit == {})

    async def main() -> None:
        loop: Any = asyncio.get_running_loop()
        loop._clock_resolution = 1e-5  # at today's dates, a float cannot add the usual nanosecond
        for until in (bug.at, bug.at + 60 * bug.minutes, seconds):
            with closing(sw.FolderStore(folder)) as store:
                await _one_run(store, min(until, seconds), has_bug=is_on(bug.name))
            if until >= seconds:
                return

    with without_thread():
        in_virtual_time(main, begins=MONDAY, tick=TICK)


def report(folder: Path) -> None:
    """Print the size of the record, the time to open it, and what a click on each incident shows."""
    began = time.perf_counter()
    opened = sw.open_record(folder)
    Console(opened)  # type: ignore[arg-type]  # as `sw.console` does
    timeline = opened._archive().timeline().result()
    seconds = time.perf_counter() - began
    with closing(sw.FolderStore(folder)) as store:
        size = sum(store.record_shelf().sizes().values())
    peak = max(timeline.points, key=lambda each: each.peak_rate)
    say(
        f"{size / 1e6:.1f} MB of {RECORD_BYTES / 1e6:.0f} MB, opened with its timeline in {seconds:.2f} s",
        f"{len(timeline.points)} points from {timeline.points[0].at - MONDAY:.0f} s on, {len(timeline.edits)} edits",
        f"the peak of {peak.peak_rate:.0f} a second is {peak.peak_at - MONDAY - PEAK_AT:.0f} s after the planted one",
    )
    for incident in reversed(opened.kept_incidents):
        began = time.perf_counter()
        shown = opened._archive().moment(incident.began, incident.id).result().last
        when = time.strftime("%a %H:%M", time.gmtime(incident.began))
        has_it = any(each.id == incident.id for each in shown.incidents)
        say(f"{when} {'shown' if has_it else 'LOST'} in {time.perf_counter() - began:.2f} s: {incident.sentence}")


if __name__ == "__main__":
    if not (place := Path(sys.argv[1])).exists():
        record(place)
    report(place)
