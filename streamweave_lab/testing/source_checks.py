"""Check that a source of your own keeps the promises on which the engine relies."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from types import coroutine
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.splits.source import SplitSource
from streamweave_lab.durations import Duration, seconds_if_duration
from streamweave_lab.errors import StateError
from streamweave_lab.graph.source import END, AsyncSource, Source, Wait
from streamweave_lab.operators.values.copies import copy_state
from streamweave_lab.showing import show_error
from streamweave_lab.state.store import EncodedState
from streamweave_lab.testing.drive import Drive
from streamweave_lab.testing.equality import are_equal
from streamweave_lab.testing.watched_splits import difference, watched

if TYPE_CHECKING:
    from streamweave_lab.config.model import Config


_MOST_WAITS = 5
"""A source that answers with Wait so many times in a row has nothing more for now, such as one that follows a file."""
_MOST_WAITS_WITH_BACKLOG = 500
"""The same while it knows of items that are on their way from a server."""
_MOST_EMPTY_POLLS = 20_000
"""A source that returns so many empty lists in a row should return Wait instead."""
_POSITIONS = 25
"""From how many positions the source is read again, at most."""
_HOW_TO_RESUME = "define seek, or snapshot and restore, or pass resumable=False"


def check_source(
    make_source: Callable[[], Source[Any]],
    config: Config | None = None,
    *,
    most: int = 2000,
    longest_poll: Duration = 1.0,
    resumable: bool = True,
) -> list[Any]:
    """Check what the engine relies on in a source; `make_source` must make an equal one each time.

    - `poll(limit)` returns at most `limit` items, `Wait` or `END`, within `longest_poll` seconds.
    - `position` counts the items sent and those rejected. A source without `seek` may leave it at 0.
    - After `END` only `END` follows. Closing twice is harmless.
    - From each position, set by `seek` or restored from a `snapshot`, the remaining items are the same as the first
      time. One of the two is enough. As in a run, the snapshot is encoded, and is also taken while a stream awaits.

    For a `SplitSource`, only the order within each split counts. Its reader must give nothing of a split that it is not
    asked for, and the position of each chunk must lead to the next item.

    The check reads at most `most` items, in virtual time. With `resumable=False` it checks instead that `seek` raises
    NotImplementedError.

    Returns: the items. Raises: AssertionError that says which promise the source breaks.
    """
    longest_poll = seconds_if_duration("check_source", "longest_poll", longest_poll)
    if isinstance(source := make_source(), SplitSource):
        return _check_splits(make_source, config, most, longest_poll, resumable=resumable)
    whole = _Reading(source, config, most, longest_poll)
    with closing(whole):
        whole.read(max(1, most // 20))
        whole.check_end()
    if not resumable:
        _check_no_seek(make_source(), config)
        return whole.items
    if whole.seen < most:
        for limit in (1, 7):
            with closing(_Reading(make_source(), config, most, longest_poll)) as again:
                again.read(limit)
                whole.check_same(again, 0, f"with limit={limit}")
    for position in sorted({whole.seen * n // _POSITIONS for n in range(_POSITIONS + 1)}):
        _check_position(whole, make_source, config, position)
    return whole.items


def _check_splits(
    make_source: Callable[[], Any], config: Config | None, most: int, longest_poll: float, *, resumable: bool
) -> list[Any]:
    def reading(limit: int, most: int, saved: _Saved | None = None) -> _Reading:
        each = _Reading(watched(make_source(), limit), None if saved else config, most, longest_poll, saves=True)
        with closing(each):
            if saved is not None:
                _resume(each.node, saved, config)
            each.read(50)
            each.check_end()
        return each

    whole = reading(100, most)
    for at in sorted({whole.seen * n // _POSITIONS for n in range(_POSITIONS + 1)}) if resumable else ():
        before = reading(3, at)
        after = reading(7, most - at, before.saved[""])
        is_complete = whole.seen < most and before.seen + after.seen < most
        if how := difference(whole.items, before.items + after.items, is_complete=is_complete):
            raise _broken(f"read in small chunks and resumed after {at} items, {how}")
    return [item for _, item in whole.items]


def _check_position(whole: _Reading, make_source: Callable[[], Source[Any]], config: Config | None, at: int) -> None:
    with closing(_Reading(make_source(), config, whole.most - at, whole.longest_poll)) as sought:
        if _seek(sought.node, at):
            _must(sought.node.position == at, f"after seek({at}) its position is {sought.node.position}")
            sought.read(50)
            whole.check_same(sought, at, f"after seek({at})")
    with closing(_Reading(make_source(), config, at, whole.longest_poll, saves=True)) as before:
        before.read(3)
    for when, saved in before.saved.items():
        if saved.seen <= whole.seen:  # a stream may have gone further
            with closing(_Reading(make_source(), None, whole.most - saved.seen, whole.longest_poll)) as resumed:
                _resume(resumed.node, saved, config)
                resumed.read(50)
                whole.check_same(resumed, saved.seen, f"restored from its snapshot at position {saved.seen}{when}")


class _Saved(NamedTuple):
    """What a checkpoint has of a source after `seen` items."""

    seen: int
    position: int
    state: EncodedState


def _resume(node: Source[Any], saved: _Saved, config: Config | None) -> None:
    """Do to an opened source what a resumed run does, in the same order."""
    try:
        state = saved.state.value(pickled=node.pickled_state)
        if state is not None:
            node.restore(state)
    except Exception as error:
        raise _broken(f"its snapshot at position {saved.seen} cannot be restored: {show_error(error)}") from error
    if state is None and saved.position and not _seek(node, saved.position):
        raise _broken(f"it cannot be resumed at position {saved.seen}; {_HOW_TO_RESUME}")
    _must(state is not None or bool(saved.position) or not saved.seen, f"it saves no position; {_HOW_TO_RESUME}")
    if config is not None:
        node.configure(config)


def _seek(node: Source[Any], position: int) -> bool:
    """Continue from `position`. Return whether the source can do that."""
    try:
        node.seek(position)
    except NotImplementedError:
        return False
    return True


def _check_no_seek(source: Source[Any], config: Config | None) -> None:
    node = Drive(source, config).node
    try:
        remedy = "leave out resumable=False, or raise NotImplementedError in seek"
        _must(not _seek(node, 0), f"seek(0) works, so it can be resumed; {remedy}")
    finally:
        node.closed()


class _Reading:
    """A source that is read as in a run, and its items."""

    def __init__(
        self, source: Source[Any], config: Config | None, most: int, longest_poll: float, *, saves: bool = False
    ) -> None:
        self._drive = Drive(source, config)
        self.node: Source[Any] = self._drive.node
        self.most, self.longest_poll = most, longest_poll
        self.items: list[Any] = []
        self.ended = False
        self._saves = saves
        self.saved: dict[str, _Saved] = {}
        """With `saves`: the checkpoints at the end of the reading and at a stream's last await, by words for when."""

    @property
    def rejected(self) -> list[Any]:
        return [failure.item for failure in self._drive.failures]

    @property
    def seen(self) -> int:
        return len(self.items) + len(self._drive.failures)

    def read(self, limit: int) -> None:
        """Read until there is nothing more, or `most` items, and check that the source counts them."""
        start, seen = self.node.position, self.seen
        if isinstance(self.node, AsyncSource):
            _run(self._stream(self.node))
        else:
            self._poll(limit)
            self._save()
        counted = self.node.position - start
        if counted or type(self.node).seek is not Source.seek:
            _must(counted == self.seen - seen, f"its position grew by {counted} while {self.seen - seen} items came")
        if (beyond := self.seen - self.most) > 0:  # a stream chooses the size of its lists itself
            del self.items[-beyond:]

    def _poll(self, limit: int) -> None:
        waits = empty = 0
        while self.seen < self.most and waits < (_MOST_WAITS_WITH_BACKLOG if self.node.backlog else _MOST_WAITS):
            asked, began = min(limit, self.most - self.seen), SYSTEM_CLOCK.now()
            answer = self.node.poll(asked)
            took = SYSTEM_CLOCK.now() - began
            _must(took <= self.longest_poll, f"poll took {took:.3f} s; return a Wait instead of waiting")
            waits = waits + 1 if isinstance(answer, Wait) else 0
            if answer is END:
                self.ended = True
                return
            if isinstance(answer, Wait):
                self._drive.sleep(answer.seconds)
            else:
                _must(isinstance(answer, list), f"poll returned {answer!r}; it must return a list, Wait or END")
                assert isinstance(answer, list)  # noqa: S101 - for the type checker
                _must(len(answer) <= asked, f"poll({asked}) returned {len(answer)} items")
                self.items += answer
                empty = 0 if answer else empty + 1
                _must(empty < _MOST_EMPTY_POLLS, "poll returns only empty lists; return Wait(seconds) instead")

    async def _stream(self, node: AsyncSource[Any]) -> None:
        stream = node.stream()
        if not hasattr(stream, "__anext__"):
            raise AssertionError(f"stream must be an async generator, not a {type(stream).__name__}")
        try:
            await self._take(stream)
            self._save()  # a run takes its last snapshot before the stream cleans up
        finally:
            if hasattr(stream, "aclose"):
                await stream.aclose()

    async def _take(self, stream: AsyncIterator[list[Any]]) -> None:
        while self.seen < self.most:
            try:
                items = await _watched(anext(stream), lambda: self._save(" while its stream awaited"))
            except StopAsyncIteration:
                self.ended = True
                return
            _must(isinstance(items, list), f"stream yielded {items!r}; it must yield lists")
            self.items += items

    def _save(self, when: str = "") -> None:
        if self._saves:
            node = self.node
            try:
                state = EncodedState.of(copy_state(node.snapshot()), pickled=node.pickled_state)
            except StateError as error:
                raise _broken(f"its snapshot at position {self.seen} cannot be saved: {error}") from error
            self.saved[when] = _Saved(self.seen, node.position, state)

    def check_end(self) -> None:
        """Check that the source stays ended, and can be closed twice."""
        if self.ended and not isinstance(self.node, AsyncSource):
            position = self.node.position
            answers = [self.node.poll(10) for _ in range(2)]
            _must(all(answer is END for answer in answers), f"after END, poll returned {answers!r}")
            _must(self.node.position == position, "its position changed after END")
        self.close()
        self.close()

    def check_same(self, rest: _Reading, position: int, how: str) -> None:
        """Check that `rest` has read the same items as this reading has from `position` on."""
        _must(rest.seen == self.seen - position, f"{how}, {rest.seen} items came instead of {self.seen - position}")
        for mine, others, what in ((self.items, rest.items, "item"), (self.rejected, rest.rejected, "rejected item")):
            expected = mine[len(mine) - len(others) :]
            for place, (one, other) in enumerate(zip(expected, others, strict=True)):
                if not are_equal(one, other):
                    _must(False, f"{how}, {what} {place} is {other!r} instead of {one!r}")

    def close(self) -> None:
        self.node.closed()


@coroutine
def _watched(awaited: Awaitable[Any], on_wait: Callable[[], None]) -> Generator[Any, Any, Any]:
    """Await something, and call `on_wait` whenever it lets the event loop run."""
    steps = awaited.__await__()
    try:
        waits_for = next(steps)
        while True:
            on_wait()
            try:
                yield waits_for
            except BaseException as error:  # such as the cancellation by a timeout
                waits_for = steps.throw(error)
            else:
                waits_for = next(steps)
    except StopIteration as done:
        return done.value


def _run(reading: Coroutine[Any, Any, None]) -> None:
    """Run a coroutine to its end; in another thread if this one has an event loop, as in a notebook."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        pass
    else:
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(asyncio.run, reading).result()
    return asyncio.run(reading)


def _must(right: bool, otherwise: str) -> None:
    if not right:
        raise _broken(otherwise)


def _broken(how: str) -> AssertionError:
    return AssertionError(f"the source breaks a promise: {how}")


__all__ = ["check_source"]
