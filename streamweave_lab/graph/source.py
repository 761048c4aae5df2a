"""Source and AsyncSource: the nodes that bring items into a graph, and what they return.

The engine calls `poll` whenever the graph has room. If the source has a `time` function, the engine also gives each
item its event time, and sends *watermarks*: promises that no earlier item will follow, by which windows close. To
resume after a restart, it saves `position` in a checkpoint, and later passes it to `seek`.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from inspect import getattr_static
from math import inf
from numbers import Real
from typing import Any, NamedTuple, Self

from streamweave_lab.errors import GraphError, user_failure
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.code.origins import MODULE_PREFIX
from streamweave_lab.graph.facts import has_own_code
from streamweave_lab.graph.fields.picking import is_named
from streamweave_lab.graph.fields.times import time_function
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import O_co, Out, Outlet
from streamweave_lab.helpers.durations import Duration, Seconds, seconds_from_zero, seconds_if_duration
from streamweave_lab.helpers.showing import show

_BUILT_IN_MODULES = tuple(f"{MODULE_PREFIX}{name}." for name in ("connector_base", "connectors", "engine", "operators"))
_TIMING = ("lag", "idle_after")

ACKNOWLEDGED = "its server may have forgotten the items that were acknowledged since"


class Since(NamedTuple):
    """What is known when a source is asked whether it can send its items since a saved state again."""

    states: Sequence[Any]
    """Its snapshots in that state, one for each shard."""
    later_states: Sequence[Any]
    """Its snapshots in the newest state; none if that is the same one, or is not known."""
    position: int
    later_position: int
    was_committed: bool
    """Whether a checkpoint with later items may have been committed, so that they were acknowledged."""


class TimeOrigin(Node):
    """A node at which event times and watermarks begin: a source, or a SetTime. Both have these options."""

    time: Any = None
    """A function that returns the event time of an item in seconds, or None if items have no event time.

    It may also return a datetime or ISO text that has a time zone. If it fails for an item, the item leaves by the port
    `error`. In the place of the function you may name a field.

    The time is read once, and then travels with the item. Rewriting the field does not change it, and the items that a
    `FlatMap` unpacks have the time of their message or batch. Use `SetTime` to read the time again.

    The run warns once if the named field would put a row into a different window than its event time does. The warning
    names the steps in between. Sessions, timers and other nodes that use event time warn if the field and the event
    time differ by a second.
    This check looks at every row at first, then at about one row in 500, and at even fewer on Arrow columns.
    It cannot notice a time under another name, or a time that a function reads.

    A source of your own may set `time = "at"` and `lag = "2min"` in its class. A `SplitSource` also takes `zone=`; any
    other must give its times a zone itself.
    """

    lag: Seconds = 0.0
    """How many seconds the watermark stays behind the newest item, so that later items may be that much older.

    `await run.tune("rows", lag=120)` changes the lag of a running graph. A smaller lag closes windows at once. A larger
    lag does not reopen closed windows. Until event time has advanced by the difference, items can still be late, and no
    new results appear.
    """

    idle_after: Seconds | None = None
    """After how many seconds without an item this source stops holding back event time downstream; None: never.

    The items that end such a silence may be late. `run.advice()` suggests this option when it would help, and
    `await run.tune("rows", idle_after=10)` sets it on a running graph.
    """

    ahead: Any = None
    """How many seconds an event time may be in the future; None: any. A later item leaves by the port `error`.

    The limit is measured from this machine's clock, even in `run_to_end()`. A refused item closes no window.

    In a source of your own, also set `checks_ahead`.
    """

    checks_ahead: bool = False
    """Whether `ahead` is the limit on event times. Without this, a source of your own may use that name as it likes."""

    _advances_after: float | None = None
    """The seconds of `advance_when_silent`; None if event time moves only with items."""

    _endless: frozenset[str] = frozenset()
    """The tuned arguments that are infinity in the code. JSON has no such number, so None stands for it in tuning."""

    gives_marks: bool = False
    """Whether `poll` returns batches with event times, and watermarks, instead of items. For built-in sources."""

    def advance_when_silent(self, *, after: Duration) -> Self:
        """Make event time move on with the clock once this source has had no item for `after` seconds. Return it.

        All windows downstream then close without waiting for another item, and items that come for them afterwards are
        late. The watermark stays `lag` behind, and is updated about once a second or more often.

        During the silence, event time is the time of the newest item plus the length of the silence. The results of all
        windows and joins downstream therefore depend on when items arrive. A source that waits for a slow network is
        silent too, so choose `after` longer than such waits, and longer than the time between two polls.

        A pause, backpressure, a restart of the source and downtime do not count as silence. After them, the source
        waits `after` seconds again. Nothing moves before the first item, so give the source `idle_after=` too if it
        must not hold back others. On shards, each part of a source counts its own silence; the parts of a folder or
        of another source in splits also follow each other's progress.

        Raises: GraphError if the source has no `time`, or `after` is not a duration above 0.
        """
        if self.time is None:
            raise GraphError(f"{self!r}: advance_when_silent needs event times; add time=")
        seconds = seconds_if_duration(self, "after=", after)
        if not _is_number(seconds) or not 0 < seconds < inf:
            raise GraphError(f"{self!r}: after= must be a number of seconds above 0, not {show(after, 80)}")
        self._advances_after = float(seconds)
        return self

    def _tunable_arguments(self) -> dict[str, float | None]:
        """Return `lag` and `idle_after` if there are event times, but not one that is a property. Infinity is None."""
        try:
            if self.time is None or self.gives_marks:
                return {}
            in_seconds = written_options(self)
        except user_failure():  # the start of a run reports what is wrong with the source
            return {}
        arguments: dict[str, float | None] = {}
        for name in _TIMING:
            value = in_seconds.get(name, getattr_static(self, name))
            if _is_number(value) and value == inf:
                arguments[name] = None
            else:
                arguments |= {name: value} if name in in_seconds else self._plain_arguments(name)
        return arguments

    def _tune(self, changes: Mapping[str, float | None]) -> None:
        self._endless |= {name for name in _TIMING if name in changes and getattr(self, name) == inf}
        super()._tune({**changes, **{name: inf for name in self._endless if changes.get(name, 0) is None}})


class Source(TimeOrigin, Outlet[O_co]):
    """A node that brings items in. Define `poll`, and `seek` if a resumed run can continue where the last one ended.

    ```python
    class Countdown(sw.Source[int]):
        def __init__(self, name: str, start: int) -> None:
            super().__init__(name)
            self.start = start

        def poll(self, limit: int) -> object:
            left = self.start - self.position
            if left == 0:
                return sw.END
            items = [left - n for n in range(min(left, limit))]
            self.position += len(items)
            return items

        def seek(self, position: int) -> None:
            self.position = position
    ```
    """

    out: Out[O_co]
    error: Out[Failure[Any]]

    position: int = 0
    """How many items this source has brought in. Count them in `poll` if you define `seek`."""

    backlog: int | None = None
    """How many items are waiting outside, or None if that is unknown."""

    total: int | None = None
    """How many items there are altogether, for a progress bar, or None if that is unknown."""

    pauses: bool = False
    """Whether `clock` stands still while the run is paused.

    Set this if the source paces its items by `clock`: it then continues where it was, and a step jumps to the next item
    that is due. Leave it False for events of the outside world, which do not pause.
    """

    makes_lists: bool = False
    """Whether `poll` returns a new list each time and keeps none, so that the engine need not copy it.

    This only counts in the class that defines `poll`.
    """

    def poll(self, limit: int) -> Poll[O_co]:
        """Return what is there now, without waiting.

        Returns: a list of at most `limit` items; `Wait(seconds)` if there is nothing now; or `END` if nothing will ever
        come again. An empty list means `Wait(0.001)`. If this raises an exception, the run fails.
        """
        raise NotImplementedError(f"{type(self).__name__} must define poll")

    def parts(self, number: int) -> Sequence[Source[O_co]]:
        """Return at most `number` sources that together bring in the items of this one, each exactly once.

        A graph that runs on `number` shards reads them at the same time. They need the name of this source, must be the
        same in every process, and each keeps a position of its own. By default there is one part: this source.
        """
        return (self,)

    def gathered(self, parts: Sequence[Any]) -> Any:
        """Return a source whose `position` counts the items of all parts."""
        whole = super().gathered(parts)
        whole.position = sum(part.position for part in parts)
        return whole

    def seek(self, position: int) -> None:
        """Continue from `position`. Raises: NotImplementedError if this source cannot go back."""
        raise NotImplementedError(f"{self.kind} cannot be replayed: it does not define seek(position)")

    def _goes_back(self) -> bool:
        """Return whether a resumed run gets the items again that came after its checkpoint."""
        return type(self).seek is not Source.seek or type(self).snapshot is not Node.snapshot

    def _is_known_to_end(self) -> bool:
        """Return whether this source, by its arguments alone, is sure to end by itself."""
        return self.total is not None

    def _seconds_between_turns(self) -> float:
        """Return how long this source waits by itself before it looks for the next items; 0 if it does not."""
        return 0.0

    def _why_no_hand_over(self) -> str:
        """Return why a new run cannot take this source over from a working run without a store, and the remedy.

        Return "" if it can.
        """
        if self._goes_back() or type(self).snapshot is not Node.snapshot:
            return ""
        return f"{self.kind} has neither seek nor snapshot; define seek(position), empty if the source is live"

    def _goes_far_back(self) -> bool:
        """Return whether the items also come again after an older checkpoint or a savepoint.

        That may be false although `_goes_back` is true, because a server may forget what was acknowledged.
        """
        return self._goes_back()

    def _looks_outside(self) -> bool:
        """Return whether `_why_not_again` may have to wait for files or a server."""
        return False

    def _why_not_again(self, since: Since) -> str:
        """Look whether the items since a saved state are still there. Return a clause on what is missing, or "".

        This is asked before a sink removes rows. It may block, in any thread, and changes nothing.
        """
        return ""


class AsyncSource(Source[O_co]):
    """A source whose items must be awaited. Define `stream` instead of `poll`.

    ```python
    import asyncio

    class Ticks(sw.AsyncSource[int]):
        async def stream(self):
            for n in range(3):
                await asyncio.sleep(0.01)
                yield [n]
    ```
    """

    def stream(self) -> AsyncIterator[list[O_co]]:
        """Yield lists of items as they come, and return when there are no more.

        If this raises an exception, the run fails. When the run ends or restarts this source, the stream is cancelled
        once. What it then awaits in a `finally` or `__aexit__` has 5 s to finish, before `closed` is called. The event
        node.close_failed reports a clean-up that raises an exception or is cut off.
        """
        raise NotImplementedError(f"{type(self).__name__} must define stream")


def lag_and_idle_after(source: TimeOrigin, lag: Duration, idle_after: Duration | None) -> tuple[float, float | None]:
    """Return these arguments of a source in seconds. Raises: GraphError unless each is a duration of 0 or more."""
    lag = seconds_from_zero(source, "lag", lag)
    return lag, None if idle_after is None else seconds_from_zero(source, "idle_after", idle_after)


def written_options(source: TimeOrigin) -> dict[str, Any]:
    """Convert the attributes that a source may have in a short form: `time = "at"` and `lag = "5min"`.

    Return the function or the seconds by the name of each attribute that needed converting.

    Raises: GraphError if one of them cannot be read.
    """
    converted: dict[str, Any] = {}
    time = getattr_static(source, "time")  # this calls no property
    if is_named(time):
        converted["time"] = time_function(source, time, zone=None)
    for name in _TIMING:
        value = getattr_static(source, name)
        is_written_as_duration = seconds_if_duration(source, name, value) is not value  # others come back unchanged
        if is_written_as_duration:
            converted[name] = seconds_from_zero(source, name, value)
    return converted


def ahead_of(source: TimeOrigin) -> float | None:
    """Return how many seconds an event time of this source may be in the future; None if there is no limit.

    A user's own source may have an attribute `ahead` with another meaning. So it counts only if the source sets
    `checks_ahead`, or derives from a built-in source. Raises: GraphError if the value is wrong.
    """
    if not source.checks_ahead and not any(
        cls.__module__.startswith(_BUILT_IN_MODULES) for cls in type(source).__mro__
    ):
        return None
    ahead = source.ahead
    if ahead is None:
        return None
    if source.checks_ahead:
        ahead = seconds_if_duration(source, "ahead", ahead)
    if _is_number(ahead) and ahead >= 0 and source.time is not None:
        return float(ahead)
    if not source.checks_ahead and (has_own_code(source) or type(source).ahead is not None):
        return None  # a user's subclass means something else by this name
    if source.time is None:
        raise GraphError(f"{source!r}: ahead= needs event times; add time=")
    raise GraphError(f"{source!r}: ahead= must be a number of seconds, 0 or more, not {show(ahead, 80)}")


def _is_number(value: object) -> bool:
    """Return whether this is a real number. A bool and NumPy's timedelta64 only pass for one."""
    return isinstance(value, Real) and type(value).__name__ not in ("bool", "timedelta64")


class Wait:
    """Returned by `Source.poll`: there is nothing now, ask again in `seconds`."""

    __slots__ = ("seconds",)

    def __init__(self, seconds: Duration) -> None:
        self.seconds = seconds if isinstance(seconds, float) else seconds_if_duration("Wait", "seconds", seconds)


class _End:
    def __repr__(self) -> str:
        return "END"


END = _End()
"""Returned by `Source.poll`: there is nothing more, and never will be."""

Poll = list[O_co] | Wait | _End

__all__ = ["END", "AsyncSource", "Poll", "Source", "Wait"]
