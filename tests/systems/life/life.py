"""The events of a life, and what is checked after each. The seed decides their order and their details."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from contextlib import closing
from itertools import count
from pathlib import Path
from random import Random
from time import monotonic
from typing import NamedTuple

from tests.systems.life.alerts import Prometheus
from tests.systems.life.sales import CUSTOMERS, Row, damage, read_output, results
from tests.systems.life.service import PATIENCE, Service, Size
from tests.waiting import WaitedInVainError, wait_until

ONE_LOOP = Size()
ON_WORKERS = [Size(2), Size(2, 2), Size(2, 3), Size(2, 5), Size(1, 4), Size(3, 4)]

WEIGHTS = {
    "reload": 10,
    "bad_reload": 3,
    "checkpoint": 4,
    "savepoint": 4,
    "restart": 1,
    "outage": 1,
    "stop_in_start": 1,
    "stop_in_reload": 1,
    "upgrade": 3,
    "go_back": 3,
    "resize": 2,
    "kill": 1,
    "kill_in_start": 1,
    "kill_in_suspend": 1,
    "kill_after_reload": 1,
    "kill_worker": 4,
    "kill_worker_in_reload": 2,
    "kill_worker_in_suspend": 1,
}
"""How often each kind of event is drawn. Each is a method of Life."""

Event = str | Size
"""A kind of event, or the size of a resize."""


class DamageError(AssertionError):
    """The output differs from the plain computation."""

    def __init__(self, found: dict[str, list[Row]]) -> None:
        super().__init__("; ".join(f"{len(rows)} {what}, such as {rows[:3]}" for what, rows in found.items()))
        self.found = found


class Savepoint(NamedTuple):
    name: str
    version: int


class Life:
    """Operates a service. Each event leaves it ready."""

    def __init__(self, service: Service, size: Size, seed: int, mishaps: float) -> None:
        self._service, self._sales, self._systemd = service, service.sales, service.systemd
        self._home = self._size = size
        self._random, self._mishaps = Random(seed), mishaps
        self._version, self._new_versions, self._savepoint_numbers = 1, count(2), count(1)
        self._savepoints: list[Savepoint] = []
        self._given_up: set[int] = set()
        self._start_seconds = 1.0
        self._notes: list[str] = []
        service.install(self._version, size)
        self.prometheus = Prometheus(service.deploy_prometheus(), service.http)

    def begin(self) -> None:
        self._sales.sell(100)
        self._start()
        self.settle()

    def draw(self) -> str:
        """Return the next kind of event. A life soon returns to where it began: one loop, or workers."""
        if bool(self._size.workers) != bool(self._home.workers) and self._random.random() < 0.3:
            return "resize"
        needless = "checkpoint" if self._size.workers else "kill_worker"
        kinds = [kind for kind in WEIGHTS if not kind.startswith(needless)]
        return self._random.choices(kinds, [WEIGHTS[kind] for kind in kinds])[0]

    def play(self, event: Event) -> str:
        """Let an event happen while items are on their way, and return its details."""
        self._notes = []
        self._sales.sell(CUSTOMERS)
        self._service.sell_for(self._random.uniform(0, 0.2))
        if isinstance(event, Size):
            self._resize_to(event)
        else:
            getattr(self, event)()
        self._sales.limit = math.inf
        if self._random.random() < 0.3:  # otherwise the next event meets a service that is still catching up
            self.settle()
        self.prometheus.scrape()
        return ", ".join(self._notes)

    def end(self) -> int:
        """Stop the service, demand the whole output, and return how many rows it has."""
        self.settle(but=("minute",))
        self._sales.limit = 0
        self._service.stop()
        expected = results(self._sales.all, self._sales.rises)
        if found := damage(read_output(self._service.data), expected, self._given_up):
            raise DamageError(found)
        return len(expected)

    def settle(self, but: Sequence[str] = ("minute", "basket")) -> None:
        """Wait until the output is that of all sales so far. A row that is in no right output fails at once.

        The kinds of rows in `but` may still be due: the table shows rows only at a checkpoint, and baskets take time.
        """
        self._sales.finish_line()
        expected = results(self._sales.all, self._sales.rises)

        def look() -> dict[str, list[Row]]:
            if due := self._due(expected, but):
                self._service.check_alive("the output was complete")
            return due

        def count(due: dict[str, list[Row]]) -> int:
            return sum(map(len, due.values()))

        due = look()
        while due:  # a replay may take any time while it advances
            try:
                due = wait_until(look, lambda now, before=due: count(now) < count(before), seconds=PATIENCE, every=0.1)
            except WaitedInVainError as error:
                raise DamageError(look()) from error

    def _due(self, expected: set[Row], but: Sequence[str]) -> dict[str, list[Row]]:
        """Return the differences that may still pass. Raises: DamageError for the others."""
        found = damage(read_output(self._service.data), expected, self._given_up)
        if wrong := {what: found[what] for what in ("cut", "wrong", "invented") if what in found}:
            raise DamageError(wrong)
        for what in ("lost", "not taken back"):
            found[what] = [row for row in found.get(what, ()) if row.kind not in but]
        return {what: rows for what, rows in found.items() if rows}

    # --- Events ---

    def restart(self) -> None:
        self._service.stop()
        self._start()

    def outage(self) -> None:
        self._service.stop()
        self.prometheus.scrape_for(105)
        self.prometheus.scrape()
        self.prometheus.must_fire("StreamweaveUnreachable")
        self.prometheus.may_fire("StreamweaveUnreachable", 300)
        self._sales.sell(100)
        self._start(scrape=False)

    def reload(self) -> None:
        self._begin_reload()
        self._service.until_ready()

    def bad_reload(self) -> None:
        self._service.configure(rises="tomorrow")
        self._systemd.reload()
        self._service.until_ready()
        assert self._systemd.reloading.returncode == 1
        self.prometheus.scrape_for(60)
        self.prometheus.must_fire("StreamweaveReloadFailed")
        self._service.configure()
        self._systemd.reload()
        self._service.until_ready()
        assert self._systemd.reloading.returncode == 0

    def checkpoint(self) -> None:
        """Stand in for the regular checkpoints of one loop, whose runs rarely last for 30 seconds here."""
        self._service.ask("checkpoint")

    def savepoint(self) -> None:
        savepoint = Savepoint(f"saved-{next(self._savepoint_numbers)}", self._version)
        self._service.ask("savepoint", savepoint.name)
        self._savepoints.append(savepoint)
        self._notes.append(savepoint.name)

    def upgrade(self) -> None:
        self.savepoint()
        self._version = next(self._new_versions)
        self._notes.append(f"to version {self._version}")
        self._service.install(self._version, self._size)
        self._service.rehearse()
        self._restart_with_mishaps()

    def go_back(self) -> None:
        """Return to a savepoint and its version, mostly to the last one. Later savepoints are then of no use."""
        if not self._savepoints:
            self.upgrade()
        self.settle()  # the return would hide what is wrong until now
        steps = self._random.randint(2, 4) if self._random.random() < self._mishaps else 1
        savepoint, *later = self._savepoints[-steps:]
        del self._savepoints[-steps:]
        self._given_up |= {self._version, *(each.version for each in later)} - {savepoint.version}
        self._version = savepoint.version
        self._notes.append(f"back to {savepoint.name} of version {savepoint.version}")
        self._service.install(self._version, self._size)
        self._service.rehearse("--resume", savepoint.name)
        self._restart_with_mishaps(f"--resume={savepoint.name}")
        self.prometheus.may_fire("StreamweaveDataWarning", 900)  # the sinks warn of what they take back or keep
        for each in (savepoint, *later):
            self._service.on_store("delete", each.name)

    def resize(self) -> None:
        others = [size for size in ON_WORKERS if size != self._size]
        leaves_workers = not self._home.workers or self._random.random() < 0.3
        self._resize_to(ONE_LOOP if self._size.workers and leaves_workers else self._random.choice(others))
        self._notes.insert(0, f"to {self._size}")

    def kill(self) -> None:
        self._kill()
        self._start()
        self.prometheus.scrape()
        self.prometheus.must_fire("StreamweaveEndedBadly")

    def kill_in_start(self) -> None:
        self._kill()
        self._nearly_start()
        self.kill()

    def stop_in_start(self) -> None:
        self._service.stop()
        self._nearly_start()
        self._service.stop()
        self._start()

    def stop_in_reload(self) -> None:
        self._begin_reload()
        self._service.stop()
        self._start()

    def kill_in_suspend(self) -> None:
        self._stop_and_kill()
        self._start()

    def kill_after_reload(self) -> None:
        self._begin_reload()
        self._service.sell_for(self._random.choice([0.002, 0.02, 0.2]))
        self.kill()

    def kill_worker(self) -> None:
        self._kill_worker_after(lambda: None)

    def kill_worker_in_reload(self) -> None:
        self._kill_worker_after(self._begin_reload)

    def kill_worker_in_suspend(self) -> None:
        worker = self._some_worker()
        self._systemd.stop()
        self._service.sell_for(self._random.uniform(0, 0.3))
        self._systemd.kill_worker(worker)
        self._service.until_ended(0)
        self._start()

    # --- Their parts ---

    def _resize_to(self, size: Size) -> None:
        self._size = size
        self._service.install(self._version, size)
        self._restart_with_mishaps()

    def _start(self, *once: str, scrape: bool = True) -> None:
        if scrape:
            self.prometheus.scrape()
        began = monotonic()
        self._systemd.start(*once)
        self._service.until_ready()
        self._start_seconds = monotonic() - began

    def _kill(self, *other_codes: int) -> None:
        self._service.kill(*other_codes)
        self.prometheus.may_fire("StreamweaveEndedBadly", 915)
        self.prometheus.may_fire("StreamweaveRestarting", 615)  # if three runs in a row were killed, even unseen

    def _nearly_start(self, *once: str) -> None:
        """Start, and return near the end of the start, where it changes the store and the output."""
        self._systemd.start(*once)
        moment = monotonic() + self._start_seconds * self._random.uniform(0.6, 1.1)
        self._service.until("it had nearly started", lambda: monotonic() > moment or self._systemd.is_ready())

    def _some_worker(self) -> int:
        workers = self._service.workers()
        return workers[int(self._random.random() * len(workers))]  # `choice` would make later draws depend on timing

    def _kill_worker_after(self, begin: Callable[[], None]) -> None:
        self.prometheus.scrape()
        worker, lost = self._some_worker(), self._service.lost_workers()
        begin()
        self._systemd.kill_worker(worker)
        self._service.until("its shards had moved", lambda: worker not in self._service.workers())
        self._service.until("it was counted", lambda: self._service.lost_workers() > lost)  # shards may move first
        self._service.until_ready()
        self.prometheus.may_fire("StreamweaveWorkerLost", 600)
        self.prometheus.scrape()
        self.prometheus.must_fire("StreamweaveWorkerLost")

    def _stop_and_kill(self) -> None:
        self._systemd.stop()
        self._service.sell_for(self._random.uniform(0, 0.5 if self._size.workers else 0.03))
        self._kill(0)

    def _restart_with_mishaps(self, *once: str) -> None:
        if self._random.random() < self._mishaps:
            self._notes.append("killed in its suspend")
            self._stop_and_kill()
        else:
            self._service.stop()
        if self._random.random() < self._mishaps:
            self._notes.append("killed in its start")
            self._nearly_start(*once)
            self._kill()
        self._start(*once)

    def _begin_reload(self) -> None:
        """Raise the price from a sale on that is yet to come. Sales stop before it until the event is over."""
        self._sales.limit = len(self._sales.all) + 10
        self._sales.rises.append(self._sales.limit)
        self._service.configure()
        self._systemd.reload()


def live(
    folder: Path,
    events: int | Sequence[Event],
    *,
    seed: int,
    size: Size = ONE_LOOP,
    mishaps: float = 0.2,
    options: Sequence[str] = (),
    say: Callable[[str], None] = print,
) -> Life:
    """Put a service through so many events, or through these, and check its output, exit codes, log and alerts.

    `mishaps` is the share of upgrades, returns and resizes that are killed, and of returns that pass the last
    savepoint. `options` are for `deploy systemd`.

    Raises: DamageError if the output is wrong, and AssertionError if anything else is.
    """
    began = monotonic()
    with closing(Service(folder, seed, options)) as service:
        life = Life(service, size, seed, mishaps)
        say(" ".join(service.systemd.command).replace(str(folder), ""))
        life.begin()
        for number in range(events if isinstance(events, int) else len(events)):
            kind = life.draw() if isinstance(events, int) else events[number]
            say(f"{number + 1:4} at {monotonic() - began:5.1f} s, scrape {life.prometheus.scrapes}: {kind}")
            if details := life.play(kind):
                say(f"       {details}")
        rows = life.end()
    say(f"{len(service.sales.all):,} sales gave {rows:,} rows, all as in plain Python")
    assert not service.complaints(), f"the service has complained: {service.complaints()[:3]}"
    mistakes = life.prometheus.judge()
    assert not mistakes, f"an alert fired without a cause, or was silent despite one:\n{mistakes}"
    fired = ", ".join(sorted(life.prometheus.due)) or "none"
    say(f"in {life.prometheus.scrapes} scrapes these alerts fired when they had to, and no others: {fired}")
    return life
