"""Check that a source of your own keeps the promises on which the engine relies.

The engine reads a source by calling `poll`, or by iterating over its async `stream`. After a crash it makes a new
source, and resumes it from a checkpoint: by `restore` with the saved snapshot if there is one, or else by `seek` to the
saved position. `check_source` reads the source once as the reference, then resumes new ones at many positions, and
compares the items. Each such pass is a `_SourceReading`. The passes use different batch sizes on purpose; the numbers
mean nothing else.

A `SplitSource` reads several splits, such as files or partitions, in any order, so it is compared split by split.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from types import coroutine
from typing import Any, NamedTuple

from streamweave_lab.config.model import Config
from streamweave_lab.errors import StateError
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.node import configure_node
from streamweave_lab.graph.source import END, AsyncSource, Since, Source, Wait
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.showing import show_error
from streamweave_lab.operators.deep_copies.copies import copy_state
from streamweave_lab.state.store import EncodedState
from streamweave_lab.testing.drive import Drive
from streamweave_lab.testing.equality import are_equal
from streamweave_lab.testing.watched_splits import difference, watched

_MAX_WAITS = 5
"""A source that answers with Wait so many times in a row has nothing more for now, such as one that follows a file."""
_MAX_WAITS_WITH_BACKLOG = 500
"""The same while it knows of items that are on their way from a server."""
_MAX_EMPTY_POLLS = 20_000
"""A source that returns so many empty lists in a row should return Wait instead."""
_POSITIONS = 25
"""From how many positions the source is read again, at most."""
_HOW_TO_RESUME = "define seek, or snapshot and restore, or pass resumable=False"
_AT_END = ""
_WHILE_AWAITING = " while its stream awaited"
"""The two moments at which a reading saves a checkpoint, each as the words that an error message adds for it."""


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
      So an `AsyncSource` must move its offset right before the `yield`.

    For a `SplitSource`, only the order within each split counts. Its reader must give nothing of a split that it is not
    asked for, and the position of each chunk must lead to the next item. `why_not_replayable` must work on a new
    reader, and must not deny these positions.

    The check reads at most `most` items, in virtual time. With `resumable=False` it checks instead that `seek` raises
    NotImplementedError.

    Returns: the items. Raises: AssertionError that says which promise the source breaks.
    """
    longest_poll = seconds_if_duration("check_source", "longest_poll", longest_poll)
    if facts_of(source := make_source()).is_live:
        return _check_splits(make_source, config, most, longest_poll, resumable=resumable)
    reference = _SourceReading(source, config, most, longest_poll)
    with closing(reference):
        reference.read(limit=max(1, most // 20))
        reference.check_end()
    if not resumable:
        _check_no_seek(make_source(), config)
        return reference.items
    if reference.seen < most:  # the whole source was read
        for limit in (1, 7):
            with closing(_SourceReading(make_source(), config, most, longest_poll)) as again:
                again.read(limit)
                reference.check_same(again, 0, f"with limit={limit}")
    for position in _sample_positions(reference.seen):
        _check_position(reference, make_source, config, position)
    return reference.items


def _sample_positions(items: int) -> list[int]:
    """Return evenly spread positions from 0 to `items`."""
    return sorted({items * n // _POSITIONS for n in range(_POSITIONS + 1)})


def _check_splits(
    make_source: Callable[[], Any], config: Config | None, most: int, longest_poll: float, *, resumable: bool
) -> list[Any]:
    """Check a SplitSource. `watched` makes it send (split, item), and limits the chunks that its reader gives."""

    def reading(limit: int, most: int, saved: _Saved | None = None) -> _SourceReading:
        # Here `limit` is the size of the reader's chunks. A resumed source gets its configuration only after its state,
        # from `_resume`.
        each = _SourceReading(watched(make_source(), limit), None if saved else config, most, longest_poll, saves=True)
        with closing(each):
            if saved is not None:
                _resume(each.node, saved, config)
            each.read(limit=50)
            each.check_end()
        return each

    reference = reading(limit=100, most=most)
    if resumable:
        for at in _sample_positions(reference.seen):
            before = reading(limit=3, most=at)
            _check_answer(make_source(), config, before.saved[_AT_END])
            after = reading(limit=7, most=most - at, saved=before.saved[_AT_END])
            is_complete = reference.seen < most and before.seen + after.seen < most
            if how := difference(reference.items, before.items + after.items, is_complete=is_complete):
                raise _broken_promise(f"read in small chunks and resumed after {at} items, {how}")
    return [item for _, item in reference.items]


def _check_answer(source: Source[Any], config: Config | None, saved: _Saved) -> None:
    """Check that a reader which is asked for its items since a checkpoint does not deny them."""
    with closing(_SourceReading(source, config, 0, 0.0)) as asked:
        state = saved.state.value(pickled=asked.node.pickled_state)
        try:
            why = asked.node._why_not_again(Since([state], [], saved.position, saved.position, was_committed=False))
        except Exception as error:
            raise _broken_promise(f"why_not_replayable fails before any add: {show_error(error)}") from error
    _require(not why, f"after {saved.seen} items, why_not_replayable says {why!r}; return None if the items are there")


def _check_position(
    reference: _SourceReading, make_source: Callable[[], Source[Any]], config: Config | None, at: int
) -> None:
    """Check that the source goes on correctly from position `at`, both by `seek` and from a snapshot."""
    with closing(_SourceReading(make_source(), config, reference.most - at, reference.longest_poll)) as sought:
        if _seek(sought.node, at):
            _require(sought.node.position == at, f"after seek({at}) its position is {sought.node.position}")
            sought.read(limit=50)
            reference.check_same(sought, at, f"after seek({at})")
    # Read up to `at`, and resume a new source from each checkpoint of that reading.
    with closing(_SourceReading(make_source(), config, at, reference.longest_poll, saves=True)) as before:
        before.read(limit=3)
    for when, saved in before.saved.items():
        if saved.seen <= reference.seen:  # a stream may have gone further
            # No configuration yet: `_resume` gives it after the state.
            with closing(
                _SourceReading(make_source(), None, reference.most - saved.seen, reference.longest_poll)
            ) as resumed:
                _resume(resumed.node, saved, config)
                resumed.read(limit=50)
                reference.check_same(resumed, saved.seen, f"restored from its snapshot at position {saved.seen}{when}")


class _Saved(NamedTuple):
    """The part of a checkpoint for a source that has sent or rejected `seen` items."""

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
        raise _broken_promise(
            f"its snapshot at position {saved.seen} cannot be restored: {show_error(error)}"
        ) from error
    if state is None and saved.position and not _seek(node, saved.position):
        raise _broken_promise(f"it cannot be resumed at position {saved.seen}; {_HOW_TO_RESUME}")
    if saved.seen and state is None and not saved.position:  # it has sent items, but a resume would begin anew
        raise _broken_promise(f"it saves no position; {_HOW_TO_RESUME}")
    configure_node(node, config)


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
        _require(not _seek(node, 0), f"seek(0) works, so it can be resumed; {remedy}")
    finally:
        node.closed()


class _SourceReading:
    """A source that is read as in a run, and its items."""

    def __init__(
        self, source: Source[Any], config: Config | None, most: int, longest_poll: float, *, saves: bool = False
    ) -> None:
        self._drive = Drive(source, config)  # opens a copy of the source, and records the items that it rejects
        self.node: Source[Any] = self._drive.node
        self.most = most
        """After how many items the reading stops."""
        self.longest_poll = longest_poll
        self.items: list[Any] = []
        self.ended = False
        self._saves = saves
        self.saved: dict[str, _Saved] = {}
        """With `saves`: the checkpoints under `_AT_END` and, from a stream's last await, under `_WHILE_AWAITING`."""

    @property
    def rejected(self) -> list[Any]:
        return [failure.item for failure in self._drive.failures]

    @property
    def seen(self) -> int:
        """How many items the source has sent or rejected."""
        return len(self.items) + len(self._drive.failures)

    def read(self, limit: int) -> None:
        """Read up to `most` items, at most `limit` in each poll, and check that the source counts them."""
        start = self.node.position
        seen_before = self.seen
        if isinstance(self.node, AsyncSource):
            _run_coroutine(self._stream(self.node))
        else:
            self._poll(limit)
            self._save()
        counted = self.node.position - start
        has_seek = type(self.node).seek is not Source.seek
        if counted or has_seek:  # only a source without `seek` need not count
            came = self.seen - seen_before
            _require(counted == came, f"its position grew by {counted} while {came} items came")
        if (beyond := self.seen - self.most) > 0:  # a stream chooses the size of its lists itself
            del self.items[-beyond:]

    def _poll(self, limit: int) -> None:
        """Poll until the source ends, has given `most` items, or only answers with Wait."""
        waits = 0  # in a row
        empty = 0  # empty lists in a row
        while self.seen < self.most and waits < (_MAX_WAITS_WITH_BACKLOG if self.node.backlog else _MAX_WAITS):
            asked = min(limit, self.most - self.seen)
            began = SYSTEM_CLOCK.now()
            answer = self.node.poll(asked)
            took = SYSTEM_CLOCK.now() - began
            _require(took <= self.longest_poll, f"poll took {took:.3f} s; return a Wait instead of waiting")
            waits = waits + 1 if isinstance(answer, Wait) else 0
            if answer is END:
                self.ended = True
                return
            if isinstance(answer, Wait):
                self._drive.sleep(answer.seconds)  # in virtual time
            elif not isinstance(answer, list):
                raise _broken_promise(f"poll returned {answer!r}; it must return a list, Wait or END")
            else:
                _require(len(answer) <= asked, f"poll({asked}) returned {len(answer)} items")
                self.items += answer
                empty = 0 if answer else empty + 1
                _require(empty < _MAX_EMPTY_POLLS, "poll returns only empty lists; return Wait(seconds) instead")

    async def _stream(self, node: AsyncSource[Any]) -> None:
        stream = node.stream()
        if not hasattr(stream, "__anext__"):
            raise AssertionError(f"stream must be an async generator, not a {type(stream).__name__}")
        try:
            await self._collect_from(stream)
            self._save()  # a run takes its last snapshot before the stream cleans up
        finally:
            if hasattr(stream, "aclose"):
                await stream.aclose()

    async def _collect_from(self, stream: AsyncIterator[list[Any]]) -> None:
        while self.seen < self.most:
            try:
                items = await _await_with_callback(anext(stream), lambda: self._save(_WHILE_AWAITING))
            except StopAsyncIteration:
                self.ended = True
                return
            _require(isinstance(items, list), f"stream yielded {items!r}; it must yield lists")
            self.items += items

    def _save(self, when: str = _AT_END) -> None:
        """Save a checkpoint of the source as a run would, if this reading `saves`."""
        if self._saves:
            node = self.node
            try:
                state = EncodedState.of(copy_state(node.snapshot()), pickled=node.pickled_state)
            except StateError as error:
                raise _broken_promise(f"its snapshot at position {self.seen} cannot be saved: {error}") from error
            self.saved[when] = _Saved(self.seen, node.position, state)

    def check_end(self) -> None:
        """Check that the source stays ended, and can be closed twice."""
        if self.ended and not isinstance(self.node, AsyncSource):
            position = self.node.position
            answers = [self.node.poll(10) for _ in range(2)]
            _require(all(answer is END for answer in answers), f"after END, poll returned {answers!r}")
            _require(self.node.position == position, "its position changed after END")
        self.close()
        self.close()

    def check_same(self, resumed: _SourceReading, position: int, how: str) -> None:
        """Check that `resumed` has read the same items as this reading has from `position` on."""
        _require(
            resumed.seen == self.seen - position, f"{how}, {resumed.seen} items came instead of {self.seen - position}"
        )
        for all_items, resumed_items, what in (
            (self.items, resumed.items, "item"),
            (self.rejected, resumed.rejected, "rejected item"),
        ):
            expected = all_items[len(all_items) - len(resumed_items) :]
            for place, (one, other) in enumerate(zip(expected, resumed_items, strict=True)):
                if not are_equal(one, other):
                    _require(False, f"{how}, {what} {place} is {other!r} instead of {one!r}")

    def close(self) -> None:
        self.node.closed()  # tells the source that its run is over


@coroutine
def _await_with_callback(awaited: Awaitable[Any], on_wait: Callable[[], None]) -> Generator[Any, Any, Any]:
    """Await something, and call `on_wait` whenever it lets the event loop run."""
    steps = awaited.__await__()  # do by hand what `await` does, to get control at each suspension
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


def _run_coroutine(reading: Coroutine[Any, Any, None]) -> None:
    """Run a coroutine to its end; in another thread if this one has an event loop, as in a notebook."""
    if asyncio._get_running_loop() is None:
        return asyncio.run(reading)
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.run, reading).result()


def _require(condition: bool, message: str) -> None:
    if not condition:
        raise _broken_promise(message)


def _broken_promise(how: str) -> AssertionError:
    return AssertionError(f"the source breaks a promise: {how}")
