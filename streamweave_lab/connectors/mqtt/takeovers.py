"""Takeovers: notices that another client may have the same id.

A broker gives a session to the client that has connected last, and many do not say why they end the other's connection.
"""

from __future__ import annotations

from collections.abc import Callable

from streamweave_lab.clock import SYSTEM_CLOCK

_OFTEN, _SECONDS = 3, 60.0


class Takeovers:
    """Calls `warn` once, when a broker that stays up has ended several connections in a short time."""

    def __init__(self, warn: Callable[[str], None]) -> None:
        self._warn, self._has_warned = warn, False
        self._cut_at: list[float] = []

    def note_cut(self) -> None:
        """Note that the broker has ended a connection that it had accepted."""
        now = SYSTEM_CLOCK.now()
        self._cut_at = [each for each in self._cut_at[-_OFTEN:] if each > now - _SECONDS] + [now]

    def note_away(self) -> None:
        """Note that the broker accepts no connection, which explains why the last has ended."""
        self._cut_at = []

    def note_connected(self, client_id: str) -> None:
        """Note that the broker has accepted a connection."""
        if len(self._cut_at) >= _OFTEN and not self._has_warned:
            self._has_warned = True
            self._warn(
                f"the broker ends the connection again and again; if another run or program has the client id "
                f"{client_id!r} too, they take each other's session, so give each a client_id= of its own, or none"
            )
