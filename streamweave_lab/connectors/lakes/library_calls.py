"""LibraryCalls: call deltalake or pyiceberg, and tell a passing failure from a lasting one.

The errors of these libraries have no codes. So after a failure the store itself is asked, and raises what is wrong.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from math import inf
from typing import Any, TypeVar

from streamweave_lab.connectors.files.objects import ObjectFolder, masked
from streamweave_lab.errors import AwayError, ServerError, StreamweaveError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.outages import NeverAnsweredError, may_pass

T = TypeVar("T")

_ATTEMPTS = 5
_RECENT_SECONDS = 300.0
"""After so many failures in this time while a remote store answers, an error counts as lasting."""
_BROKEN_LINE = re.compile(r"AWS Error NETWORK_CONNECTION|error sending request|request or response body error")
"""How pyarrow and deltalake say that a request got no answer. The store may answer again before it is asked."""
_REFUSED_LOGIN = re.compile(r"AWS Error (ACCESS_DENIED|INVALID_ACCESS_KEY_ID|SIGNATURE_DOES_NOT_MATCH)")
_NEXT_CAUSE = re.compile(r"\s*\n\s*(?:\x1b\[\d+m)?↳(?:\x1b\[0m)?")
"""deltalake breaks its errors at each colon, so that the first line says nothing."""


class LibraryCalls:
    """The calls for one table, which messages call `table`. `options` has its secrets, and `passing` errors pass."""

    def __init__(self, table: str, options: Mapping[str, Any], passing: tuple[type[Exception], ...] = ()) -> None:
        self._table = table
        self._options = options
        self._passing = passing
        self._failures: list[float] = []
        self._has_answered = False
        self.waiting_since = inf
        """When the call began that is under way, unless it is a long one."""

    def make(self, call: Callable[[], T], folder: ObjectFolder | None, *, is_long: bool = False) -> T:
        """Make a call. Raises: AwayError if it should be repeated; otherwise ServerError."""
        self.waiting_since = inf if is_long else SYSTEM_CLOCK.now()
        try:
            result = call()
        except StreamweaveError:
            raise
        except Exception as error:
            text = _NEXT_CAUSE.sub(":", str(error)) or type(error).__name__
            problem = masked(Exception(text), [self._options, folder and folder.options])
            is_away = may_pass(error) or isinstance(error, self._passing) or bool(_BROKEN_LINE.search(text))
        else:
            self._has_answered = True
            return result
        finally:
            self.waiting_since = inf
        is_remote = folder is not None and not folder.is_local
        if folder is not None and is_remote:
            folder.version_of("_streamweave/probe")
        now = SYSTEM_CLOCK.now()
        self._failures = [each for each in self._failures if each > now - _RECENT_SECONDS] + [now] * (not is_away)
        if not is_away and not (is_remote and len(self._failures) < _ATTEMPTS):
            remedy = "; check the credentials for its files" if _REFUSED_LOGIN.search(problem) else ""
            raise ServerError(f"{self._table} cannot be used: {problem}{remedy}")
        away = AwayError(f"{self._table} cannot be used now: {problem}", backoff=not is_away)
        raise away from (None if self._has_answered or is_remote else NeverAnsweredError(str(away)))
