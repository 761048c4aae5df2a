"""Wait for a database that is locked or away: pace the attempts, and say why."""

from __future__ import annotations

import errno
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from math import inf
from socket import gaierror
from threading import Event

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.errors import AwayError, ServerError, StateError
from streamweave_lab.state.file_errors import causes_of, is_disk_full, is_outage

SAY_AFTER = 2.0
"""Seconds after which a wait is reported. Shorter ones are ordinary work of a database."""
SILENT_SECONDS = 5.0
"""Seconds after which a write that is still under way is reported as a wait."""
VIRTUAL_PATIENCE = 30.0
"""Real seconds for which a run in virtual time waits. Nobody can watch or stop it meanwhile."""
FIRST_ANSWER_PATIENCE = 10.0
"""Seconds for which a starting run waits for a server that has never answered, and whose address may be wrong."""
_FIRST_PAUSE, _LONGEST_PAUSE = 0.005, 0.25
_FIRST_BACKOFF, _LONGEST_BACKOFF = 0.25, 30.0
_VIRTUAL_PAUSE = 0.01
_DEEPEST = 10
_NO_ROUTE = (errno.ENETDOWN, errno.ENETUNREACH, errno.EHOSTDOWN, errno.EHOSTUNREACH)
_CUT_OFF = ("RemoteProtocolError", "IncompleteRead", "ServerDisconnectedError")
"""What httpx, http.client and aiohttp raise if a server hangs up. No error of the system is behind these."""

BRIEFLY_MS = 20
"""Milliseconds for which a store that must not wait does wait for a lock: enough for another's ordinary write."""
IMPATIENT_MS = 1_000
"""Milliseconds to wait for a lock where the caller tries again."""

_LONGEST_WAIT_MS = ContextVar("longest_wait_ms", default=inf)
ON_ANSWER: ContextVar[Callable[[], None]] = ContextVar("on_answer", default=lambda: None)
"""A store calls this while a thread waits for its turn and others get answers. Such a wait is no outage."""


class NeverAnsweredError(StateError):
    """A server cannot be reached, and has not been before. So its address may be wrong."""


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


def may_pass(error: BaseException) -> bool:
    """Return whether trying again may help: a server is away, locked or busy, a connection broke, or a disk is full."""
    if isinstance(error, ServerError):
        return False
    return is_outage(error) or _is_of_connection(error, _DEEPEST)


def status_may_pass(status: int) -> bool:
    """Return whether the same request may succeed later, after this status of HTTP."""
    return status in (408, 425, 429) or (status >= 500 and status not in (501, 505))


def http_status_of(error: BaseException) -> int | None:
    """Return the status in an error of a schema registry's client, httpx, requests, aiohttp or urllib."""
    if isinstance(status := getattr(error, "http_status_code", None), int):
        return status
    if isinstance(status := getattr(getattr(error, "response", None), "status_code", None), int):
        return status
    status = getattr(error, "status", None) if hasattr(error, "headers") else None
    return status if isinstance(status, int) else None


def _is_of_connection(error: BaseException | None, depth: int) -> bool:
    """Look at the errors behind this one too: clients of HTTP wrap the system's error in classes of their own."""
    if error is None or not depth:
        return False
    if isinstance(error, ConnectionError | TimeoutError | gaierror) or type(error).__name__ in _CUT_OFF:
        return True
    if isinstance(error, OSError) and error.errno in _NO_ROUTE:
        return True
    if (status := http_status_of(error)) is not None:  # the last answer decides, whatever went wrong before it
        return status_may_pass(status)
    behind = error.__cause__ or (None if error.__suppress_context__ else error.__context__)
    wrapped = next((each for each in error.args if isinstance(each, BaseException)), None)
    return _is_of_connection(behind or wrapped, depth - 1)


def never_answered(error: BaseException) -> bool:
    """Return whether an error is, or was caused by, a `NeverAnsweredError`."""
    return any(isinstance(each, NeverAnsweredError) for each in causes_of(error))


def is_locked_or_away(error: BaseException) -> bool:
    """Return whether an error will pass without anybody's help, unlike a full disk or a wrong address."""
    return is_outage(error) and not is_disk_full(error) and not never_answered(error)


class Outage:
    """The failed attempts at one database since the last that succeeded. Call the methods on the event loop.

    `show` returns what may be seen of an error. `tell` takes an event, a sentence about `who`, and a level. The events
    are `KIND.waiting` and `KIND.continued`.
    """

    def __init__(
        self, kind: str, who: str, show: Callable[[BaseException], str], tell: Callable[[str, str, str], None]
    ) -> None:
        self._kind, self._who, self._show, self._tell = kind, who, show, tell
        self._since: float | None = None
        self._real_since = 0.0
        self._pause = 0.0
        self.why = ""
        """The last error of a wait that was reported; "" if there is none. Any thread may read it."""

    @property
    def real_seconds(self) -> float:
        """For how long the attempts have failed."""
        return 0.0 if self._since is None else SYSTEM_CLOCK.now() - self._real_since

    def failed(self, error: BaseException, now: float, *, is_virtual: bool) -> float:
        """Note a failed attempt at `now`, and return the seconds until the next.

        Raises: `error`, if time is virtual and the patience is used up.
        """
        is_first = self._since is None
        if self._since is None:
            self._since, self._real_since = now, SYSTEM_CLOCK.now()
        self._pause = _FIRST_PAUSE if is_first else 2 * self._pause
        asked = error.retry_after if isinstance(error, AwayError) else 0.0
        if isinstance(error, AwayError) and error.backoff:
            self._pause = min(_LONGEST_BACKOFF, max(_FIRST_BACKOFF, self._pause))
            asked = max(asked, self._pause)
        else:
            self._pause = min(_LONGEST_PAUSE, self._pause)
        if is_virtual and (asked or not is_first):
            if self.real_seconds + asked >= VIRTUAL_PATIENCE:
                raise error
            Event().wait(max(asked, _VIRTUAL_PAUSE))  # the server lives in real time
        if now + asked - self._since >= SAY_AFTER:
            self._say(self._show(error))
        return max(asked, self._pause)

    def silent(self, what: str, seconds: float, now: float) -> None:
        """Note that an attempt has neither failed nor succeeded for so many `seconds`."""
        if self._since is None:
            self._since, self._real_since, self._pause = now - seconds, SYSTEM_CLOCK.now() - seconds, _FIRST_PAUSE
        if not self.why:
            self._say(f"{what} has not answered within {seconds:g} s; it may be locked or away")

    def _say(self, why: str) -> None:
        is_new, self.why = not self.why, why
        if is_new:
            self._tell(f"{self._kind}.waiting", f"{self._who} waits: {why}", "warning")

    def forget(self) -> None:
        """Note that nobody waits any more."""
        self._since, self.why = None, ""

    def passed(self, now: float) -> None:
        """Note that an attempt has succeeded."""
        if self._since is not None:
            if self.why:
                self._tell(f"{self._kind}.continued", f"{self._who} continues after {now - self._since:.0f} s", "info")
            self.forget()
