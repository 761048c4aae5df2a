"""Check that nothing which happens between two runs destroys a sink's output, or leaves it incomplete in silence.

A `_Trial` is one event in one place. It makes real runs of a small graph, whose source numbers the items: the first run
gets half of them, then the event happens, and a second run gets the rest. The events are the methods at the end of the
class. What the output should be is found by runs without trouble, each in a folder of its own.
"""

from __future__ import annotations

import asyncio
import warnings
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from copy import deepcopy
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp
from typing import Any, Literal

from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.engine.starting.calling_thread import run_here
from streamweave_lab.errors import RemoteError, RunFailedError, StateError, StreamweaveError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.source import END, Poll, Since, Source, Wait
from streamweave_lab.helpers.showing import show, show_error
from streamweave_lab.operators import Count, Map, Reduce
from streamweave_lab.state.stores.sqlite import SqliteStore
from streamweave_lab.testing.destination_checks import as_sink

Make = Callable[[Path], Destination | DestinationSink]
Event = Literal["first row fails", "kill", "removal", "edit", "change", "rollback", "forgetting"]
Place = Literal["memory", "store", "shards"]

_MIN_ITEMS = 4
_POLL_SECONDS = 0.05
_PATIENCE_SECONDS = 300.0


def check_between_runs(
    make: Make,
    items: Iterable[Any],
    read: Callable[[Path], Iterable[Any]],
    *,
    remove: Callable[[Path], object] | None = None,
    edit: Make | None = None,
    change: Callable[[Any], Any] | None = None,
    events: Iterable[Event] | None = None,
    places: Iterable[Place] = ("memory", "store"),
) -> dict[tuple[Event, Place], str]:
    """Take a sink or destination through the events between two runs, and return the outcome of each in each place.

    `make`, `items` and `read` are as for `check_destination`. Give at least four items, each with a key of its own. By
    default these are all `events` for which the arguments are given:

    - "first row fails": a run that does not resume fails before its first row, and is corrected.
    - "kill": a run is stopped after its checkpoint, and resumed. In memory it fails instead.
    - "removal": `remove(folder)` drops or clears the output.
    - "edit": the sink is `edit(folder)` from then on.
    - "change": the later items are `change(item)`, with a new field or type. `read` should leave out empty fields.
    - "rollback": a run goes back to a savepoint. This needs a store.
    - "forgetting": the same, but the source no longer has the items since then.

    The `places` are "memory" for runs without a store, "store", and "shards". Those run in a worker process in real
    time, which needs the extra `cluster`. An outcome is one of these:

    - "exact": the output has each row once.
    - "refused": the second run has failed, and has left the old rows as they were. If it goes on with
      `allow_changed=True`, the outcome is "refused, then exact" or "refused, then counted".
    - "counted": rows are missing, and the run has as many among its losses.
    - "warned": rows are missing after a removal, or there twice after a rollback, and the run has warned of the sink.

    Raises: AssertionError for any other outcome; ValueError for too few items, or an unknown event or place.
    """
    items, places = list(items), list(places)
    if len(items) < _MIN_ITEMS:
        raise ValueError(f"check_between_runs needs at least {_MIN_ITEMS} items, not {len(items)}")
    needs = {"removal": remove, "edit": edit, "change": change}
    possible = [event for event in _EVENTS if needs.get(event, make) is not None]
    events = possible if events is None else list(events)
    if unknown := {*events} - {*possible} or {*places} - {"memory", "store", "shards"}:
        raise ValueError(f"check_between_runs cannot check {min(unknown)!r}; correct it, or add the argument it needs")
    outcomes = {}
    with TemporaryDirectory(prefix="streamweave-", ignore_cleanup_errors=True) as root, warnings.catch_warnings():
        warnings.simplefilter("ignore", RuntimeWarning)  # the runs rightly warn of what is done to them
        for place in places:
            for event in events:
                if place != "memory" or event not in ("rollback", "forgetting"):
                    trial = _Trial(Path(root), event, place, make, items, read)
                    outcomes[event, place] = trial.outcome(needs.get(event))
    return outcomes


class _Numbers(Source[int]):
    """Sends the numbers below `end`, except the `forgotten` ones. Unless it `ends`, it then waits for ever."""

    def __init__(self, end: int, forgotten: range, *, ends: bool) -> None:
        super().__init__("numbers")
        self.end, self.forgotten, self.ends = end, forgotten, ends

    def poll(self, limit: int) -> Poll[int]:
        if self.position in self.forgotten:
            self.position = self.forgotten.stop
        if self.position >= self.end:
            return END if self.ends else Wait(1.0)
        self.position += 1
        return [self.position - 1]

    def seek(self, position: int) -> None:
        self.position = position

    def _why_not_again(self, since: Since) -> str:
        return "it has forgotten them" if since.position in self.forgotten else ""


class _Trial:
    """One event in one place."""

    def __init__(
        self, root: Path, event: Event, place: Place, make: Make, items: list[Any], read: Callable[[Path], Any]
    ) -> None:
        self._root, self._event, self._place = root, event, place
        self._make, self._items, self._read = make, items, read
        self._half = len(items) // 2
        self._folder = self._new_folder()
        self._store = None if place == "memory" else SqliteStore(self._new_folder() / "state.db")
        self._forgotten = range(0)
        self._runs: list[Any] = []

    def outcome(self, argument: Any) -> str:
        """Go through the event, which may need an `argument` of the user. Raises: AssertionError."""

        async def main() -> str:
            try:
                async with asyncio.timeout(_PATIENCE_SECONDS):
                    return await _EVENTS[self._event](self, argument)
            finally:
                for run in self._runs:
                    if not run.settled:
                        await run.stop()

        try:
            return run_here(main, lambda: None, is_virtual=self._place != "shards")
        except (StreamweaveError, TimeoutError) as error:
            raise self._broken(f"a run has not ended as it should: {show_error(error)}") from error
        finally:
            if self._store is not None:
                self._store.close()

    # --- Runs ---

    def _new_folder(self) -> Path:
        return Path(mkdtemp(prefix="trial_", dir=self._root))

    def _graph(self, folder: Path, items: list[Any], *, ends: bool, fails_at: int | None = None) -> Graph:
        def item_of(number: int) -> Any:
            if fails_at is not None and number >= fails_at:
                raise ValueError("this item fails on purpose")
            return deepcopy(items[number])

        source = _Numbers(len(items), self._forgotten if folder is self._folder else range(0), ends=ends)
        spread = Reduce("spread", _second, initial=0, key=int)  # gives each shard some rows
        item = Map("item", item_of)
        return Graph(folder.name, source >> spread >> item >> as_sink(self._make(folder)), item >> Count("seen"))

    async def _start(self, end: int | None = None, *, fails_at: int | None = None, **options: Any) -> Any:
        """Start a run with the items before `end`, and wait until all have passed. With None, until it has ended."""
        graph = self._graph(self._folder, self._items[:end], ends=end is None, fails_at=fails_at)
        where: dict[str, Any] = {"workers": 1, "shards": 2} if self._place == "shards" else {}
        run = graph.start(store=self._store, **where, **options)
        self._runs.append(run)
        if where:
            await run.started()
        while end is not None and not run.settled and run["seen"].count < end:  # noqa: ASYNC110 - nothing announces it
            await asyncio.sleep(_POLL_SECONDS)
        if end is None or run.settled:
            await run.done()
        return run

    async def _first_half(self) -> None:
        """Write the first half of the items. Without a store, the run goes on until the next takes over from it."""
        run = await self._start(self._half)
        if self._store is not None:
            await run.suspend()
            await run.done()  # raises if the run has failed in its last commit

    def _alone(self, items: list[Any]) -> list[Any]:
        """Return the rows that the sink makes of these items without trouble."""
        folder = self._new_folder()
        self._graph(folder, items, ends=True).run_to_end()
        return list(self._read(folder))

    def _rows(self) -> list[Any]:
        if self._event == "removal":
            with suppress(Exception):  # there may be nothing to read
                return list(self._read(self._folder))
            return []
        return list(self._read(self._folder))

    def _old(self, first_half: list[Any]) -> list[Any]:
        """Return what a refusal must leave. A run in memory still works, and shows all its rows only at its end."""
        return first_half if self._store is None else self._rows()

    # --- Judging ---

    async def _finish(self, old: list[Any], expected: list[Any], resume: bool | str = True) -> str:
        """Let a run write the remaining items to an output that has the `old` rows, and return the outcome."""
        outcome = ""
        for insists in (False, True):
            try:
                run = await self._start(resume=resume, allow_changed=insists)
            except (StateError, RunFailedError) as error:
                self._check_refusal(error, old)
                outcome = "refused, then "
            else:
                outcome += self._judge(run, expected)
                if self._store is not None:  # a loss that was accepted refuses no further resume
                    self._judge(await self._start(resume=True), expected, has_warned=outcome.endswith("warned"))
                return outcome
        return "refused"

    def _check_refusal(self, error: Exception, old: list[Any]) -> None:
        cause = error.error if isinstance(error, RunFailedError) else error
        is_refusal = isinstance(cause, StateError | FileExistsError)
        if isinstance(cause, RemoteError):  # a worker sends only the traceback
            is_refusal = "StateError" in str(cause) or "FileExistsError" in str(cause)
        if self._event != "change" and not is_refusal:
            raise self._broken(f"the run fails, and not with a StateError: {show_error(error)}") from error
        if all(run.settled for run in self._runs):  # a run that still works may not show its rows yet
            self._require_same(old, "after the refusal")

    def _judge(self, run: Any, expected: list[Any], *, has_warned: bool = False) -> str:
        """Return the outcome of a run that has ended well."""
        rows, sink = self._rows(), as_sink(self._make(self._folder)).name
        missing, surplus = _without(expected, rows), _without(rows, expected)
        lost = [loss.items for loss in run.status().losses if loss.place == sink]
        if not (missing or surplus or lost):
            return "exact"
        if not surplus and missing and lost and sum(lost) in (0, len(missing)):  # 0 stands for an unknown number
            return "counted"
        has_warned |= any(each.level == "warning" and each.node == sink for each in run.events)
        is_repeated = not missing and all(row in expected for row in surplus)
        is_excused = {"removal": not surplus, "rollback": is_repeated, "forgetting": is_repeated}.get(
            self._event, False
        )
        if has_warned and is_excused and not lost:
            return "warned"
        raise self._broken(f"the run has ended well and counts {sum(lost)} as lost, but {_differ(missing, surplus)}")

    def _require_same(self, expected: list[Any], when: str) -> None:
        rows = self._rows()
        missing, surplus = _without(expected, rows), _without(rows, expected)
        if missing or surplus:
            raise self._broken(f"{when}, {_differ(missing, surplus)}")

    def _broken(self, how: str) -> AssertionError:
        return AssertionError(f"the sink breaks a promise at the event {self._event!r} ({self._place}): {how}")

    # --- The events ---

    async def first_row_fails(self, _: None) -> str:
        items, half = self._items, self._half
        self._items = items[:half]
        await self._start()
        old, new = self._rows(), self._alone(items[half:])
        self._items = items[half:]
        try:
            await self._start(fails_at=0)
        except (StateError, RunFailedError) as error:
            if getattr(error, "node", "") != "item":
                self._check_refusal(error, old)
                return "refused"
        self._require_same(old, "after the failure")
        run = await self._start(resume=True)
        has_replaced = len(self._rows()) == len(new)
        return self._judge(run, new if has_replaced else [*old, *new])

    async def kill(self, _: None) -> str:
        await self._first_half()
        end = len(self._items) - 1
        if self._store is None:
            with suppress(RunFailedError):
                await self._start(fails_at=end, resume=True)
        else:
            await (await self._start(end, resume=True)).stop()
        return self._judge(await self._start(resume=True), self._alone(self._items))

    async def removal(self, remove: Callable[[Path], object]) -> str:
        if self._store is None:  # only a run that has failed leaves its state in memory, and lets go of its output
            with suppress(RunFailedError):
                await self._start(fails_at=self._half)
        else:
            await self._first_half()
        expected = self._alone(self._items)  # first, or its file may get the inode and look like the moved one
        remove(self._folder)
        return await self._finish(self._rows(), expected)

    async def edit(self, edited: Make) -> str:
        await self._first_half()
        first = self._alone(self._items[: self._half])
        self._make = edited
        return await self._finish(self._old(first), [*first, *self._alone(self._items[self._half :])])

    async def change(self, changed: Callable[[Any], Any]) -> str:
        await self._first_half()
        first, rest = self._items[: self._half], [changed(deepcopy(item)) for item in self._items[self._half :]]
        self._items, first = [*first, *rest], self._alone(first)
        return await self._finish(self._old(first), [*first, *self._alone(rest)])

    async def rollback(self, _: None) -> str:
        run = await self._start(self._half)
        await run.savepoint("before")
        await run.suspend()
        end = len(self._items) - 1
        await (await self._start(end, resume=True)).suspend()
        if self._event == "forgetting":
            self._forgotten = range(self._half, end)
        return await self._finish(self._rows(), self._alone(self._items), resume="before")


_EVENTS: dict[Event, Callable[[_Trial, Any], Awaitable[str]]] = {
    "first row fails": _Trial.first_row_fails,
    "kill": _Trial.kill,
    "removal": _Trial.removal,
    "edit": _Trial.edit,
    "change": _Trial.change,
    "rollback": _Trial.rollback,
    "forgetting": _Trial.rollback,
}


def _second(_: int, number: int) -> int:
    return number


def _without(rows: list[Any], others: list[Any]) -> list[Any]:
    """Return `rows` less `others`, each as often as it is there. Rows need not be hashable."""
    left = list(rows)
    for row in others:
        with suppress(ValueError):
            left.remove(row)
    return left


def _differ(missing: list[Any], surplus: list[Any]) -> str:
    parts = {"lacks": missing, "should not have": surplus}
    return "the output " + " and ".join(f"{verb} {show(rows, 200)}" for verb, rows in parts.items() if rows)
