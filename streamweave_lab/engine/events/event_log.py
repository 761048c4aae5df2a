"""The events of a run, and the functions that observe them."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from threading import RLock
from typing import Any

from streamweave_lab.actor import ACTING, NOBODY
from streamweave_lab.clock import SYSTEM_CLOCK, Clock, VirtualClock
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.core.failures.interrupts import callback_failure
from streamweave_lab.engine.core.interfaces import NO_ITEM, ItemsRefused
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.engine.events.refused_items import RefusalExamples
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.checks.user_functions import kind_of
from streamweave_lab.graph.items.redaction import Redact, redact_error, redact_item
from streamweave_lab.graph.node import Node
from streamweave_lab.showing import printable, show, show_text, show_traceback
from streamweave_lab.status.document import EndCause, EventStatus
from streamweave_lab.status.losses import (
    LOSS_WARNINGS,
    Loss,
    by_the_end,
    losses_text,
)

Observer = Callable[[str, EventStatus, float], None]
Blame = Callable[[str, BaseException], None]

_WARNED: dict[Any, Any] = {}
"""The texts that were shown already. Python's `warnings` fills this in, and shows each text only once."""


def warn_of(name: str, error: BaseException) -> None:
    """Warn that the function `name` raised `error`, with the traceback."""
    warn(f"{name} raised an error, which does not affect the run:\n{show_traceback(error)}")


def warn(message: str) -> None:
    """Show a warning on stderr. If warnings are turned into errors, show none: nothing could catch the error."""
    with suppress(RuntimeWarning):
        # No line of the user's program is to blame, and a line of ours would only distract.
        warnings.warn_explicit(printable(message), RuntimeWarning, "streamweave_lab", 0, registry=_WARNED)


class Observing:
    """A function that is called with events. When it first raises, `blame(its name, the error)` is called."""

    def __init__(self, function: Callable[..., object], blame: Blame = warn_of) -> None:
        if (kind := kind_of(function)) is not None:
            raise TypeError(
                f"an observer must be a plain function, not the {kind} function {_name_of(function)}; "
                f"for long work, start a task in a plain function"
            )
        self._function, self._blame = function, blame
        self._has_failed = self._is_blamed = False

    def call(self, *args: Any) -> None:
        """Call the function, but not with the event about its own failure. Errors that it raises are caught."""
        if self._is_blamed:
            return
        try:
            self._function(*args)
        except callback_failure() as error:
            if not self._has_failed:
                self._has_failed = self._is_blamed = True
                self._blame(f"the observer {_name_of(self._function)}", error)
                self._is_blamed = False


_EVERYONE: list[Observing] = []


def observe_all(observer: Observer) -> Callable[[], None]:
    """Call `observer(run name, event, at)` for each event of every run in this process, on that run's event loop.

    `at` is the real wall time in seconds. It differs from the event's time if the run's time is virtual. Return a
    function that ends this. An error in the observer does not affect the run; a warning reports it once.
    """
    observing = Observing(observer)
    _EVERYONE.append(observing)
    return lambda: _EVERYONE.remove(observing) if observing in _EVERYONE else None


def is_process_observed() -> bool:
    """Return whether something, such as a log, is told of the events of all runs."""
    return bool(_EVERYONE)


def announce(run: str, event: EventStatus, at: float | None = None) -> None:
    """Call every observer of the process. `at` is needed only if it differs from the time of the event."""
    when = event.at if at is None else at
    for observing in tuple(_EVERYONE):
        observing.call(run, event, when)


def _name_of(function: Callable[..., object]) -> str:
    name = getattr(function, "__qualname__", None) or type(function).__qualname__
    return str(name).rpartition("<locals>.")[2]


KEPT = 200
_ENDS = {"run.stopped", "run.drained", "run.drain_timed_out"}
"""Events that say how a run has ended."""
_FEW = {"checkpoint.committed": 1, "node.item_refused": 10, "node.item_skipped": 10}
"""How many events of these kinds are kept for each node. More would push out others, and the Status has their counts.
"""
_SAID_ONCE = LOSS_WARNINGS | {"node.state_lost", "run.changed"}
_SECONDS_BETWEEN_REFUSALS = 1.0


class Events:
    """The newest events of a run, and its observers."""

    def __init__(self, run: str, clock: Clock, redact: Redact, secrets: Secrets, lock: RLock) -> None:
        self._run, self._clock, self._redact, self._secrets, self._lock = run, clock, redact, secrets, lock
        self.texts = ItemTexts(redact, secrets)
        self.examples = RefusalExamples(self.texts, clock)
        self.newest: tuple[EventStatus, ...] = ()
        """Newest first. The tuple is replaced as a whole, so that any thread may read it."""
        self.replaced_by = ""
        """Why the run ends, if another replaces it: "replaced by a newer run of …". The last event begins with this."""
        self._observers: list[Observing] = []
        self._refusals: dict[str, tuple[float, int]] = {}
        self._warned_of: set[str] = set()
        self._held: list[EventStatus] | None = None
        """Events of which the observers have not been told yet."""

    def observe(self, observer: Callable[[EventStatus], None]) -> Callable[[], None]:
        """Call `observer` with each event. Return a function that ends this."""
        observing = Observing(observer, self.blame)
        self._observers.append(observing)
        return lambda: self._observers.remove(observing) if observing in self._observers else None

    def blame(self, what: str, error: BaseException) -> None:
        """Report, as an event and a warning, that an observer or callback of the user's has raised an error."""
        said = f"{what} raised {redact_error(self._redact, error)}; the run is not affected, and this is reported once"
        happened = self.add("run.observer_failed", said, level="warning", error=error)
        warn(f"run {self._run!r}: {happened.message}\n{happened.traceback}")

    @contextmanager
    def changing_state(self) -> Iterator[None]:
        """While this block runs, other threads do not see the change of state; afterwards they see all of it.

        Observers are called with the events after the block.
        """
        self._held = []
        try:
            with self._lock:
                yield
        finally:
            held, self._held = self._held, None
            for happened in held:
                self._pass_on(happened)

    def add(
        self,
        event: str,
        message: str,
        *,
        level: Any = "info",
        node: str | None = None,
        port: str | None = None,
        item: Any = NO_ITEM,
        error: BaseException | None = None,
        dropped: dict[str, int] | None = None,
        cause: EndCause | None = None,
        quotes: str | None = None,
        suppressed: int = 0,
    ) -> EventStatus:
        """Add an event that happened now, perhaps to an item.

        The graph's `redact` decides how much of items and errors is shown, and secrets are hidden. `quotes` is the part
        of the message that quotes an error.
        """
        shown = None if item is NO_ITEM else self._hide(show_text(redact_item(self._redact, f"{node}.in", item)))
        told = None if error is None else self.texts.traceback(error)
        asked = ACTING.get()
        if self.replaced_by and event in _ENDS:
            message = f"{self.replaced_by}; {message}"
        message = self._hide(message) if self._secrets.any else message
        happened = EventStatus(
            at=self._clock.wall(),
            event=event,
            level=level,
            message=message,
            cause=cause,
            node=node,
            port=port,
            item=shown,
            error=quotes and self._hide(quotes),
            suppressed=suppressed or None,
            traceback=told,
            by=None if asked is NOBODY else asked.who,
            why=asked.why or None,
            request_id=asked.request_id,
            dropped=dropped or None,
        )
        self.adopt(happened)
        return happened

    def ended_in_order(self, said: str, cause: EndCause, losses: tuple[Loss, ...]) -> None:
        """Add the last event of a run that has finished or was suspended, with its losses if it has any."""
        dropped, said = by_the_end(losses), f"{said}; {losses_text(losses)}" if losses else said
        self.add("run.stopped", said, level="warning" if dropped else "info", cause=cause, dropped=dropped)

    def drained(self, losses: tuple[Loss, ...], problem: str | None = None) -> None:
        """Add the last event of a run that was drained in time. `problem` is that of its last checkpoint."""
        dropped, said = by_the_end(losses), f"drained, {losses_text(losses)}"
        if problem is not None:
            said += f"; its last checkpoint is not written: {problem}"
        self.add("run.drained", said, level="warning" if dropped or problem else "info", dropped=dropped)

    def adopt(self, happened: EventStatus) -> None:
        """Add an event that is already redacted, such as one from a worker."""
        before, event, node = self.newest, happened.event, happened.node
        if event in _SAID_ONCE:
            if happened.message in self._warned_of:  # by another shard
                return
            self._warned_of.add(happened.message)
        if event in _FEW:
            same = [earlier for earlier in before if (earlier.event, earlier.node) == (event, node)]
            forgotten = same[_FEW[event] - 1 :]
            before = tuple(earlier for earlier in before if not any(earlier is old for old in forgotten))
        self.newest = (happened, *before[: KEPT - 1])
        if self._held is None:
            self._pass_on(happened)
        else:
            self._held.append(happened)

    def refused(self, refused: ItemsRefused) -> None:
        """Report rejected or dropped items: at most one event a second for each node, which counts the others."""
        failure, now = refused.failure, self._clock.now()
        self.examples.add(refused.kind, (failure, *refused.following))
        last, suppressed = self._refusals.get(failure.node, (None, 0))
        if last is not None and now - last < _SECONDS_BETWEEN_REFUSALS:
            self._refusals[failure.node] = (last, suppressed + refused.count)
            return
        self._refusals[failure.node] = (now, refused.count - 1)
        error = self._hide(redact_error(self._redact, failure.error))[:200]
        event, port = ("node.item_skipped", None) if refused.dropped else ("node.item_refused", "error")
        self.add(
            event,
            f"{failure.node}: {error}",
            level="warning",
            node=failure.node,
            port=port,
            item=failure.item,
            error=failure.error,
            quotes=error,
            suppressed=suppressed,
        )

    def _hide(self, text: str) -> str:
        return self._secrets.hide(text)

    def _pass_on(self, happened: EventStatus) -> None:
        for observing in tuple(self._observers):
            observing.call(happened)
        announce(self._run, happened, SYSTEM_CLOCK.wall() if isinstance(self._clock, VirtualClock) else None)


_LARGEST = 2**63 - 1
"""The largest number that JSON readers, databases and metrics accept."""


def reading(node: Node, name: str) -> int | None:
    """Return the attribute `name` of a node if it is a whole number; None if there is none or it cannot be read.

    If a property raises or returns something else, a warning says so once, and the Status can still be made. From any
    thread.
    """
    try:
        value = getattr(node, name)
        if value is None or (type(value) is int and abs(value) <= _LARGEST):
            return value
        if isinstance(value, int):
            return int(value) if abs(value) <= _LARGEST else None
        raise TypeError(f"it must be a whole number or None, not {show(value)}")
    except user_failure() as error:
        warned: set[str] = node.__dict__.setdefault("_unreadable", set())
        if name not in warned:
            warned.add(name)
            warn_of(f"{node.name}.{name}", error)
        return None
