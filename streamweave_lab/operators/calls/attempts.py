"""Attempting, the base class of Call and Retry: it decides whether and when a failed call is tried again."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

from streamweave_lab.errors import GraphError, NotAwaitedError, SetAsideError, user_failure
from streamweave_lab.graph.checks.user_functions import kind_of
from streamweave_lab.helpers.durations import Duration, seconds_above_zero
from streamweave_lab.operators.calls.failures import status_of, transient
from streamweave_lab.operators.combining.holding import check_at_least_one
from streamweave_lab.operators.deep_copies.originals import MAKE_A_NEW_ITEM, Original
from streamweave_lab.operators.function_base import FunctionNode

ErrorTypes = type[Exception] | tuple[type[Exception], ...] | Callable[[Any], object]
"""The value of `errors=`: the exceptions to retry, or a function that says so of each."""

_REPORT_EVERY = 60.0
"""The least seconds between two `node.retrying` events of a node."""


class WrongResultsError(ValueError):
    """A function has not returned one result for each item of its batch."""


class Attempting(FunctionNode):
    """A node that may call its function several times for an item."""

    one_value = True  # `f` gives one result, so generator functions are refused

    _failed_attempts = 0
    _retries = 0
    _tell_at = -math.inf
    """The time from which the next retry is reported."""
    _warned_of: frozenset[str] = frozenset()
    """The events that come only once, and have come."""

    def _set_attempts(
        self, attempts: int, delay: Duration, backoff: float, max_delay: Duration | None, errors: ErrorTypes
    ) -> None:
        """Check and keep these arguments. Raises: GraphError."""
        check_at_least_one(self, "attempts", attempts)
        delay = seconds_above_zero(self, "delay", delay)
        self._longest = max(60.0, delay) if max_delay is None else seconds_above_zero(self, "max_delay", max_delay)
        if not isinstance(backoff, int | float) or not 1 <= backoff < math.inf:
            raise GraphError(f"{self!r}: backoff must be a finite number of at least 1, not {backoff!r}")
        error_types = errors if isinstance(errors, tuple) else (errors,)
        are_exceptions = all(isinstance(kind, type) and issubclass(kind, Exception) for kind in error_types)
        is_function = callable(errors) and not isinstance(errors, type) and kind_of(errors) is None
        if not is_function and not (error_types and are_exceptions):
            raise GraphError(
                f"{self!r}: errors must be an exception class or a tuple of them, or a plain function of the error "
                f"such as sw.transient, not {errors!r}"
            )
        self._attempts = attempts
        self._delay = delay
        self._backoff = float(backoff)
        self._errors: Any = errors if is_function else error_types

    def _item_again(self, original: Original, *, is_in_use: bool = False) -> Any:
        """Return an item as it was before a failed attempt. Warn once if it has changed, and cannot be copied."""
        item = original.value(is_in_use=is_in_use)
        if item is original.item and "data.item_half_done" not in self._warned_of and original.has_changed():
            message = (
                f"{self.name} has changed an item in a failed attempt, and goes on with the changed "
                f"{type(item).__name__}, which is too large or impossible to copy; {MAKE_A_NEW_ITEM}"
            )
            self._warn_once_of("data.item_half_done", message)
        return item

    def _wait_after(self, error: BaseException, attempts_made: int) -> float | None:
        """Count a failed attempt. Return the seconds until the next one; None if it was the last."""
        self._failed_attempts += 1
        is_final = isinstance(error, NotAwaitedError | WrongResultsError | SetAsideError)
        if attempts_made >= self._attempts or is_final or not self._is_selected(error):
            return None
        self._retries += 1
        if (now := self.clock.now()) >= self._tell_at:
            self._tell_at = now + _REPORT_EVERY
            message = f"{self.name} tries an item again after {type(error).__name__}; retries so far: {self._retries:,}"
            self.tell("node.retrying", message, "warning")
        try:
            return min(self._delay * self._backoff ** (attempts_made - 1), self._longest)
        except OverflowError:
            return self._longest

    def _is_selected(self, error: BaseException) -> bool:
        """Return whether `errors=` asks for another attempt after this error."""
        if self._errors == (Exception,) and (status := status_of(error)) and not transient(error):
            message = (
                f"{self.name} repeats a request that got the HTTP status {status}, which is unlikely to change; "
                f"pass errors=sw.transient to repeat only timeouts, lost connections, 408, 429 and most 5xx"
            )
            self._warn_once_of("call.not_transient", message)
        if isinstance(self._errors, tuple):
            return isinstance(error, self._errors)
        try:
            return isinstance(error, Exception) and bool(self._errors(error))
        except user_failure() as problem:
            message = (
                f"{self.name} does not try again after {type(error).__name__}, because its errors= function raised "
                f"{type(problem).__name__}; let that function return True or False for any error"
            )
            self._warn_once_of("call.errors_failed", message)
            return False

    def _warn_once_of(self, event: str, message: str) -> None:
        if event not in self._warned_of:
            self._warned_of |= {event}
            self.tell(event, message, "warning")
