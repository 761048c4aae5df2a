"""TakeoverDetector: warns when another MQTT client seems to use the same client id.

A broker gives a session to the client that has connected last, and disconnects the other, often without saying why. Two
clients with one id therefore keep throwing each other out. The source and the sink each report their connections to a
detector, which looks for that pattern: repeated disconnects by a broker that is reachable all the time.
"""

from __future__ import annotations

from collections.abc import Callable

from streamweave_lab.helpers.clock import SYSTEM_CLOCK

# So many disconnects within so many seconds look like a takeover.
_SUSPICIOUS_DISCONNECTS = 3
_WINDOW_SECONDS = 60.0


class TakeoverDetector:
    """Calls `warn` once, when a broker that stays up has ended several connections in a short time."""

    def __init__(self, warn: Callable[[str], None]) -> None:
        self._warn = warn
        self._has_warned = False
        self._disconnect_times: list[float] = []

    def note_disconnect(self) -> None:
        """Note that the broker has ended a connection that it had accepted."""
        now = SYSTEM_CLOCK.now()
        recent = [time for time in self._disconnect_times[-_SUSPICIOUS_DISCONNECTS:] if time > now - _WINDOW_SECONDS]
        self._disconnect_times = [*recent, now]

    def note_unreachable(self) -> None:
        """Note that the broker accepts no connection, which explains why the last has ended."""
        self._disconnect_times = []

    def note_connected(self, client_id: str) -> None:
        """Note that the broker has accepted a connection, and warn if it has often ended one lately."""
        if len(self._disconnect_times) >= _SUSPICIOUS_DISCONNECTS and not self._has_warned:
            self._has_warned = True
            self._warn(
                f"the broker ends the connection again and again; if another run or program has the client id "
                f"{client_id!r} too, they take each other's session, so give each a client_id= of its own, or none"
            )
