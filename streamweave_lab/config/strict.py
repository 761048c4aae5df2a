"""Strict: a time for `verify` that also asks to take back a change after which results are much slower or rarer.

It is a number, so it passes wherever the seconds do. A further keyword of `configure` could be the name of a setting.
"""

from __future__ import annotations

from typing import Self

from streamweave_lab.helpers.durations import Duration, seconds_above_zero

_USUAL_SECONDS = 30.0


class Strict(float):
    """The seconds for `verify`, if a much worse latency or yield shall roll the change back too.

        await run.configure(limit=3, verify=sw.Strict("30s"))

    With plain seconds, these two are only reported.

    Raises: ValueError unless the time is more than 0.
    """

    def __new__(cls, seconds: Duration = _USUAL_SECONDS) -> Self:
        """Return so many seconds."""
        return super().__new__(cls, seconds_above_zero("Strict", "seconds", seconds))


def verify_seconds(given: float | None, default: float = 0.0, *, is_strict: bool) -> float:
    """Return the `verify` of a request or command. It is strict if that or the `default` is, and 0 turns it off."""
    if given != 0 and (is_strict or isinstance(default, Strict)):
        return Strict(given or default or _USUAL_SECONDS)
    return default if given is None else given
