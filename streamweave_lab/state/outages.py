"""Outages: a database or server is locked or unreachable for a while, and the caller waits and tries again.

Stores and connectors share three things here, each in a section of its own:

- Limits on blocking. Inside `without_waiting()` or `impatiently()`, a store gives up early instead of waiting.
- What an error means: `may_pass` says whether to try again, and `problem_code` names the problem for the Status.
- `Outage`, which paces the retries and reports a long wait as an event of the run.

In virtual time, as in tests, a run's clock jumps over waits. Servers do not, so retries then block in real time.

Connectors raise AwayError for a failure that may pass by itself, and ServerError for one that will not.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from math import inf
from threading import Event

from streamweave_lab.errors import AwayError, ServerError, StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.network_errors import is_connection_error
from streamweave_lab.state.file_errors import causes_of, is_disk_full, is_outage, stated_code

# --- How long a store may block ---

BRIEFLY_MS = 20
"""Milliseconds to wait for a lock even inside `without_waiting`: enough for somebody else's ordinary write."""
IMPATIENT_MS = 1_000
"""Milliseconds to wait for a lock inside `impatiently`."""

_LONGEST_WAIT_MS = ContextVar("longest_wait_ms", default=inf)
ON_ANSWER: ContextVar[Callable[[], None]] = ContextVar("on_answer", default=lambda: None)
"""A store calls this while the present thread waits for a pooled connection, if another thread's write succeeds.

Such a success shows that the server works, so the wait is no outage.
"""


def without_waiting() -> AbstractContextManager[None]:
    """Make stores raise an error inside this block instead of waiting for a lock or for their server."""
    return _waiting_at_most(BRIEFLY_MS)


def impatiently() -> AbstractContextManager[None]:
    """Make stores wait only a second for a lock inside this block, so that the caller can say why or give up."""
    return _waiting_at_most(IMPATIENT_MS)


@contextmanager
def _waiting_at_most(milliseconds: int) -> Iterator[None]:
    token = _LONGEST_WAIT_MS.set(milliseconds)
    try:
        yield
    finally:
        _LONGEST_WAIT_MS.reset(token)


def may_wait() -> bool:
    """Return whether a store may wait. It must not while the event loop waits for it."""
    return _LONGEST_WAIT_MS.get() > BRIEFLY_MS


def lock_wait_ms(usual: int) -> int:
    """Return for how many milliseconds a store may wait for a lock now."""
    return int(min(usual, _LONGEST_WAIT_MS.get()))


# --- What an error means ---


class NeverAnsweredError(StateError):
    """A server cannot be reached, and has not been before. So its address may be wrong."""


def problem_code(error: BaseException) -> str:
    """Return the `ProblemCode` of an error. Its class, its number and its causes decide, and our words do not."""
    with suppress(Exception):  # the attributes of a user's error may raise
        if code := next(filter(None, map(stated_code, causes_of(error))), None):
            return code
        if any(isinstance(each, MemoryError) for each in causes_of(error)):
            return "out_of_memory"
        if may_pass(error) or never_answered(error):
            return "away"
    return "interrupted" if type(error) is KeyboardInterrupt else "other"


def may_pass(error: BaseException) -> bool:
    """Return whether trying again may help: a server is away, locked or busy, a connection broke, or a disk is full."""
    if isinstance(error, ServerError):
        return False
    return is_outage(error) or is_connection_error(error)


def never_answered(error: BaseException) -> bool:
    """Return whether an error is, or was caused by, a `NeverAnsweredError`."""
    return any(isinstance(each, NeverAnsweredError) for each in causes_of(error))


def is_locked_or_away(error: BaseException) -> bool:
    """Return whether an error will pass without anybody's help, unlike a full disk or a wrong address."""
    return is_outage(error) and not is_disk_full(error) and not never_answered(error)


# --- Waiting for a server ---

SAY_AFTER = 2.0
"""Seconds after which a wait is reported. Shorter ones are ordinary work of a database."""
SILENT_SECONDS = 5.0
"""Seconds after which a write that is still under way is reported as a wait."""
VIRTUAL_PATIENCE = 30.0
"""Real seconds for which a run in virtual time waits. Nobody can watch or stop it meanwhile."""
FIRST_ANSWER_PATIENCE = 10.0
"""Seconds for which a starting run waits for a server that has never answered, and whose address may be wrong."""
_FIRST_PAUSE = 0.005
_LONGEST_PAUSE = 0.25
"""Seconds between attempts, which double from the first to the longest."""
_FIRST_BACKOFF = 0.25
_LONGEST_BACKOFF = 30.0
"""The same for errors that ask for backoff, to spare the server."""
_VIRTUAL_PAUSE = 0.01
"""The least real seconds between attempts in virtual time."""


@dataclass
class Outage:
    """Tracks the failed attempts at one server since the last success. Call the methods on the event loop.

    The caller makes the attempts, and says how each went: it has `failed`, is `silent`, or has `passed`. A short outage
    goes unreported. A long one sets `why` and `code`, and has one event at its start and one at its end.
    """

    kind: str
    """Begins the names of the events, as in "store.waiting" and "store.continued"."""
    who: str
    """The one that waits, such as "the run"."""
    show: Callable[[BaseException], str]
    """Turns an error into text that may be shown."""
    tell: Callable[[str, str, str], None]
    """Adds an event to the run, given its name, message and level."""
    why: str = ""
    """The last error of a wait that was reported; "" if there is none. Any thread may read it."""
    code: str = ""
    """The `ProblemCode` that goes with `why`."""
    _since: float | None = None
    """When the outage began, by the run's clock; None if there is none."""
    _real_since: float = 0.0
    """The same by the real clock, which differs in virtual time."""
    _pause: float = 0.0
    """The seconds after the last failed attempt."""

    @property
    def real_seconds(self) -> float:
        """For how long the attempts have failed."""
        return 0.0 if self._since is None else SYSTEM_CLOCK.now() - self._real_since

    def failed(self, error: BaseException, now: float, *, is_virtual: bool) -> float:
        """Note a failed attempt at `now`, and return the seconds until the next.

        Raises: `error`, if time is virtual and the outage would outlast `VIRTUAL_PATIENCE`.
        """
        is_repeated = self._since is not None
        since = self._begin(now)
        self._pause = _next_pause(error, self._pause)
        rest = _rest_for_server(error, self._pause)
        if is_virtual and (is_repeated or rest):  # otherwise the first retry is at once
            if self.real_seconds + rest >= VIRTUAL_PATIENCE:
                raise error
            Event().wait(max(rest, _VIRTUAL_PAUSE))  # the server lives in real time
        if now + rest - since >= SAY_AFTER:
            self._report(self.show(error), problem_code(error))
        return max(rest, self._pause)

    def silent(self, what: str, seconds: float, now: float) -> None:
        """Note that an attempt has neither failed nor succeeded for `seconds`. `what` names the server."""
        self._begin(now, seconds_ago=seconds)
        if not self.why:
            self._report(f"{what} has not answered within {seconds:g} s; it may be locked or away", "away")

    def passed(self, now: float) -> None:
        """Note that an attempt has succeeded."""
        if self._since is not None and self.why:
            self.tell(f"{self.kind}.continued", f"{self.who} continues after {now - self._since:.0f} s", "info")
        self.forget()

    def forget(self) -> None:
        """Note that nobody waits any more."""
        self._since = None
        self.why = ""

    def _begin(self, now: float, seconds_ago: float = 0.0) -> float:
        """Begin an outage unless one is going on, and return when it began."""
        if self._since is None:
            self._since = now - seconds_ago
            self._real_since = SYSTEM_CLOCK.now() - seconds_ago
            self._pause = 0.0
        return self._since

    def _report(self, why: str, code: str) -> None:
        """Set `why` and `code`, and add the event about the wait unless that was done already."""
        is_new = not self.why
        self.code = code  # first, because another thread reads it as soon as it sees `why`
        self.why = why
        if is_new:
            self.tell(f"{self.kind}.waiting", f"{self.who} waits: {why}", "warning")


def _next_pause(error: BaseException, last_pause: float) -> float:
    """Return twice the last pause, within the limits for this error."""
    if isinstance(error, AwayError) and error.backoff:
        return min(_LONGEST_BACKOFF, max(_FIRST_BACKOFF, 2 * last_pause))
    return min(_LONGEST_PAUSE, max(_FIRST_PAUSE, 2 * last_pause))


def _rest_for_server(error: BaseException, pause: float) -> float:
    """Return the real seconds for which the server must be left alone. Only a connector's AwayError asks for any."""
    if not isinstance(error, AwayError):
        return 0.0
    return max(error.retry_after, pause) if error.backoff else error.retry_after
