"""The events of a run, such as run.started or node.failed, and the functions that observe them.

Every event passes through `Events.add`, on the run's loop. It is redacted there, kept among the newest 200 for the
Status, and passed to the *observers*: first to those of this run (`run.observe`), then to those of all runs in the
process (`observe_all`), such as a log. An observer that raises is reported once, and never affects the run.

A run on workers has one Events for each *shard* (a worker's copy of the graph), and one that collects theirs.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from threading import RLock
from typing import Any, NamedTuple

from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.core.failures.interrupts import callback_failure
from streamweave_lab.engine.core.interfaces import NO_ITEM, ItemsRefused
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.engine.events.refused_items import RefusalExamples
from streamweave_lab.graph.checks.user_functions import kind_of
from streamweave_lab.graph.items.redaction import Redact, redact_error, redact_item
from streamweave_lab.helpers.actor import ACTING, NOBODY
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, Clock, VirtualClock
from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.helpers.showing import printable, show_text, show_traceback
from streamweave_lab.status.document import ROUTINE_EVENTS, EndCause, EventStatus
from streamweave_lab.status.losses import LOSS_WARNINGS, Loss, by_the_end, leftovers_text, losses_text, order_topic

Observer = Callable[[str, EventStatus, float], None]
"""Gets the name of the run, the event, and the real wall time."""
Blame = Callable[[str, BaseException], None]
"""Reports that a user's callback, given by a description, has raised this error."""

_WARNED: dict[Any, Any] = {}
"""The texts that were shown already. Python's `warnings` fills this in, and shows each text only once."""


def warn_of(name: str, error: BaseException) -> None:
    """Warn that the function `name` raised `error`, with the traceback."""
    warn(f"{name} raised an error, which does not affect the run:\n{show_traceback(error)}")


def warn(message: str) -> None:
    """Show a warning on stderr. If warnings are turned into errors, show none: nothing could catch the error."""
    with suppress(RuntimeWarning):
        # No line of the user's program is to blame, and a line of ours would only distract.
        text = printable(hide_undeclared(message))
        warnings.warn_explicit(text, RuntimeWarning, "streamweave_lab", 0, registry=_WARNED)


class Observing:
    """Wraps an observer, so that its errors are caught. When it first raises, `blame` is called to report that."""

    def __init__(self, function: Callable[..., object], blame: Blame = warn_of) -> None:
        kind = kind_of(function)  # such as "async"; None for a plain function
        if kind is not None:
            raise TypeError(
                f"an observer must be a plain function, not the {kind} function {_name_of(function)}; "
                f"for long work, start a task in a plain function"
            )
        self._function = function
        self._blame = blame
        self._has_failed = False
        self._is_being_blamed = False
        """True while `blame` runs, which adds an event."""

    def subscribe(self, observers: list[Observing]) -> Callable[[], None]:
        """Join a list of observers. Return a function that leaves it, and is safe to call twice."""
        observers.append(self)

        def unsubscribe() -> None:
            with suppress(ValueError):
                observers.remove(self)

        return unsubscribe

    def call(self, *args: Any) -> None:
        """Call the function, but not with the event about its own failure. Errors that it raises are caught."""
        if self._is_being_blamed:
            return
        try:
            self._function(*args)
        except callback_failure() as error:
            if not self._has_failed:
                self._has_failed = True
                self._is_being_blamed = True
                self._blame(f"the observer {_name_of(self._function)}", error)
                self._is_being_blamed = False


_PROCESS_OBSERVERS: list[Observing] = []
_SILENT_OBSERVERS: list[Observing] = []


def observe_all(observer: Observer, *, is_silent: bool = False) -> Callable[[], None]:
    """Call `observer(run name, event, at)` for each event of every run in this process, on that run's event loop.

    `at` is the real wall time in seconds. It differs from the event's time if the run's time is virtual. Return a
    function that ends this. An error in the observer does not affect the run; a warning reports it once.
    An observer that `is_silent` does not show the events, so scripts still get their warnings.
    """
    return Observing(observer).subscribe(_SILENT_OBSERVERS if is_silent else _PROCESS_OBSERVERS)


def is_process_observed() -> bool:
    """Return whether something, such as a log, observes the events of all runs."""
    return bool(_PROCESS_OBSERVERS)


def announce(run: str, event: EventStatus, at: float | None = None) -> None:
    """Call every observer of the process. `at` is needed only if it differs from the time of the event."""
    when = event.at if at is None else at
    for observing in (*_PROCESS_OBSERVERS, *_SILENT_OBSERVERS):
        observing.call(run, event, when)


def _name_of(function: Callable[..., object]) -> str:
    name = getattr(function, "__qualname__", None) or type(function).__qualname__
    return str(name).rpartition("<locals>.")[2]


KEPT = 200
"""How many events a run keeps."""
_END_EVENTS = {"run.stopped", "run.drained", "run.drain_timed_out"}
"""Events that say how a run has ended."""
_ONCE_PER_MESSAGE = LOSS_WARNINGS | {
    "node.state_lost",
    "node.edit_ignored",
    "run.changed",
    "run.earlier_losses",
    "sink.files_differ",
    "sink.empty_partition",
    "sink.split_partition",
    "sink.type_unknown",
    "sink.uploads_left",
}
"""Events that every shard adds with the same message. Only the first is kept."""
_ONCE_PER_FAILOVER = {"store.went_back", "source.going_back", "sink.going_back"}
"""Every shard adds these too, but they may rightly come again after `_FAILOVER_SECONDS`."""
_FAILOVER_SECONDS = 10.0
_SECONDS_BETWEEN_REFUSALS = 1.0
_MAX_QUOTED_CHARACTERS = 200


class _RefusalEvent(NamedTuple):
    """When a node last had an event about an item that it refused, and how many it has refused since without one."""

    at: float
    suppressed: int


class Events:
    """The newest events of a run, and its observers. `lock` is the one that guards the run's state."""

    def __init__(self, run: str, clock: Clock, redact: Redact, secrets: Secrets, lock: RLock) -> None:
        self._run_name = run
        self._clock = clock
        self._redact = redact
        self._secrets = secrets
        self._lock = lock
        self.wall, self.hide = clock.wall, secrets.hide
        self.texts = ItemTexts(redact, secrets)
        self.examples = RefusalExamples(self.texts, clock)
        self.newest: tuple[EventStatus, ...] = ()
        """Newest first. The tuple is replaced as a whole, so that any thread may read it."""
        self.replaced_by = ""
        """Why the run ends, if another replaces it: "replaced by a newer run of …". The last event begins with this."""
        self._observers: list[Observing] = []
        self._last_refusal_by_node: dict[str, _RefusalEvent] = {}
        self._told: set[str] = set()
        self._held_back: list[EventStatus] | None = None
        """During `changing_state`: the events that the observers have yet to get. Otherwise None."""

    def observe(self, observer: Callable[[EventStatus], None]) -> Callable[[], None]:
        """Call `observer` with each event. Return a function that ends this."""
        return Observing(observer, self.blame).subscribe(self._observers)

    def blame(self, what: str, error: BaseException) -> None:
        """Report, as an event and a warning, that an observer or callback of the user's has raised an error."""
        error_text = redact_error(self._redact, error)
        message = f"{what} raised {error_text}; the run is not affected, and this is reported once"
        entry = self.add("run.observer_failed", message, level="warning", error=error)
        warn(f"run {self._run_name!r}: {entry.message}\n{entry.traceback}")

    @contextmanager
    def changing_state(self) -> Iterator[None]:
        """Change the run's state and add the events about that in this block. Other threads see both or neither.

        Observers are called with the events after the block.
        """
        self._held_back = []
        try:
            with self._lock:
                yield
        finally:
            held_back, self._held_back = self._held_back, None
            for entry in held_back:
                self._notify_observers(entry)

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
        code: str | None = None,
        subject: str | None = None,
        seconds: float | None = None,
    ) -> EventStatus:
        """Add an event that happened now, perhaps to an item.

        The graph's `redact` decides how much of items and errors is shown, and secrets are hidden. `quotes` is the part
        of the message that quotes an error, so that a log can leave it out. `suppressed` counts the similar events
        that were not added. `code`, `subject` and `seconds` are for programs; see `EventStatus`.
        """
        shown = (
            None if item is NO_ITEM else self._secrets.hide(show_text(redact_item(self._redact, f"{node}.in", item)))
        )
        traceback = None if error is None else self.texts.traceback(error)
        actor = ACTING.get()
        if self.replaced_by and event in _END_EVENTS:
            message = f"{self.replaced_by}; {message}"
        entry = EventStatus(
            at=self._clock.wall(),
            event=event,
            level=level,
            message=self._secrets.hide(message),
            cause=cause,
            node=node,
            port=port,
            item=shown,
            error=self._secrets.hide(quotes) if quotes else quotes,
            suppressed=suppressed or None,
            traceback=traceback,
            by=None if actor is NOBODY else actor.who,
            why=self._secrets.hide(actor.why) if actor.why else None,
            request_id=actor.request_id,
            dropped=dropped or None,
            code=code,
            subject=subject and self._secrets.hide(subject),
            seconds=seconds,
        )
        self.adopt(entry)
        return entry

    def warn_of_leftovers(self, losses: tuple[Loss, ...], *, is_orderly: bool) -> EventStatus | None:
        """Add and return a warning if the run has ended with items that should have gone on."""
        message = leftovers_text(losses, is_orderly=is_orderly)
        return self.add("data.items_left", message, level="warning") if message else None

    def ended_in_order(self, message: str, cause: EndCause, losses: tuple[Loss, ...]) -> None:
        """Add the last event of a run that has finished or was suspended, with its losses if it has any."""
        dropped = by_the_end(losses)  # the part that the end itself has caused
        if losses:
            message += f"; {losses_text(losses)}"
        self.add("run.stopped", message, level="warning" if dropped else "info", cause=cause, dropped=dropped)

    def drained(self, losses: tuple[Loss, ...], problem: str | None = None) -> None:
        """Add the last event of a run that was drained in time. `problem` says why its last checkpoint failed."""
        dropped = by_the_end(losses)
        message = f"drained, {losses_text(losses)}"
        if problem is not None:
            message += f"; its last checkpoint is not written: {problem}"
        level = "warning" if dropped or problem else "info"
        self.add("run.drained", message, level=level, dropped=dropped, code="unsaved" if problem else "complete")

    def adopt(self, entry: EventStatus) -> None:
        """Add an event that is already redacted, such as one from a worker."""
        about_order = order_topic(entry.event, entry.level, entry.node)
        if about_order or entry.event in _ONCE_PER_MESSAGE:
            topic = about_order or entry.message
            if topic in self._told:
                return
            self._told.add(topic)
        older = self.newest
        recent_messages = (each.message for each in older if entry.at - each.at < _FAILOVER_SECONDS)
        if entry.event in _ONCE_PER_FAILOVER and entry.message in recent_messages:
            return
        if entry.event in ROUTINE_EVENTS:
            similar = [each for each in older if (each.event, each.node) == (entry.event, entry.node)]
            room = ROUTINE_EVENTS[entry.event] - 1  # the new one takes a place too
            surplus = {id(each) for each in similar[room:]}
            older = tuple(each for each in older if id(each) not in surplus)
        self.newest = (entry, *older[: KEPT - 1])
        if self._held_back is None:
            self._notify_observers(entry)
        else:
            self._held_back.append(entry)

    def refused(self, refused: ItemsRefused) -> None:
        """Report items for which a node has raised an error: at most one event a second, which counts the others."""
        failure, now = refused.failure, self._clock.now()
        self.examples.add(refused.kind, (failure, *refused.following))
        last = self._last_refusal_by_node.get(failure.node)
        if last is not None and now - last.at < _SECONDS_BETWEEN_REFUSALS:
            self._last_refusal_by_node[failure.node] = _RefusalEvent(last.at, last.suppressed + refused.count)
            return
        self._last_refusal_by_node[failure.node] = _RefusalEvent(now, refused.count - 1)
        error = self._secrets.hide(redact_error(self._redact, failure.error))[:_MAX_QUOTED_CHARACTERS]
        self.add(
            "node.item_skipped" if refused.dropped else "node.item_refused",
            f"{failure.node}: {error}",
            level="warning",
            node=failure.node,
            port=None if refused.dropped else "error",
            item=failure.item,
            error=failure.error,
            quotes=error,
            suppressed=0 if last is None else last.suppressed,
        )

    def _notify_observers(self, entry: EventStatus) -> None:
        for observing in list(self._observers):
            observing.call(entry)
        real_time = SYSTEM_CLOCK.wall() if isinstance(self._clock, VirtualClock) else None
        announce(self._run_name, entry, real_time)
