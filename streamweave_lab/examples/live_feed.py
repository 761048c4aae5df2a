"""LiveFeed: a local server of made-up sensor readings, for lessons that need a live stream from outside.

It speaks server-sent events: one long HTTP response, to which each reading is appended. A client that reconnects sends
the id of its last event, and gets what it has missed. `_Readings` makes and keeps the readings, `_FeedServer` accepts
connections, and one `_FeedListener` serves each client in a thread of its own.
"""

from __future__ import annotations

import json
import math
import socket
from collections import deque
from contextlib import suppress
from http.server import BaseHTTPRequestHandler
from itertools import islice
from random import Random
from socketserver import ThreadingTCPServer
from threading import Event, Lock, Thread
from typing import Any, Self

from streamweave_lab.helpers.clock import SYSTEM_CLOCK, Clock

_MACHINES = ("oven", "press", "pump")
_POLL_SECONDS = 0.02
"""The time between two checks for new readings."""
_HEARTBEAT_SECONDS = 1.0
"""After so many seconds without a reading, a client gets an empty comment line, to keep its connection alive."""
_MAX_EVENTS_PER_WRITE = 1000


class LiveFeed:
    """The power of three machines, as server-sent events at `url`. It runs in a thread, and only this host reaches it.

    A reading is `{"number": 1, "at": seconds since 1970, "machine": "oven", "kw": 2.1}`, and its number is the id of
    its event. The feed keeps the last `history` readings. A listener gets those after its `Last-Event-ID`, or all of
    them, and then each new one.
    """

    def __init__(self, rate: float = 60, *, history: int = 100_000, seed: int = 0, clock: Clock = SYSTEM_CLOCK) -> None:
        """Start to make `rate` readings a second, and to serve them on a free port."""
        if not isinstance(history, int) or history < 1:
            raise ValueError(f"LiveFeed: history must be a number of readings, 1 or more, not {history!r}")
        self._readings = _Readings(history, seed, clock)
        self.rate = rate
        self._server: _FeedServer | None = None
        self._port = 0  # until the first start has been given a free port
        self._is_closed = False
        self.start()

    @property
    def url(self) -> str:
        """The address of the feed. It stays the same after `stop` and `start`."""
        return f"http://127.0.0.1:{self._port}/readings"

    @property
    def rate(self) -> float:
        """Readings a second. It can be changed at any time, and 0 makes the feed quiet."""
        return self._readings.rate

    @rate.setter
    def rate(self, rate: float) -> None:
        if not isinstance(rate, int | float) or not 0 <= rate < math.inf:
            raise ValueError(f"LiveFeed: rate must be a number of readings a second, 0 or more, not {rate!r}")
        self._readings.change_rate(rate)

    @property
    def made(self) -> int:
        """How many readings there have been, which is the number of the newest."""
        return self._readings.count()

    def start(self) -> None:
        """Serve again after `stop`. Safe to call twice."""
        if self._is_closed:
            raise RuntimeError("this LiveFeed is closed; make a new one")
        if self._server is None:
            self._server = _FeedServer(self._port, self._readings)
            self._port = self._server.server_address[1]

    def stop(self) -> None:
        """Cut all connections and refuse new ones. The machines go on, so readings pile up. Safe to call twice."""
        server, self._server = self._server, None
        if server is not None:
            server.end()

    def close(self) -> None:
        """Stop for good."""
        self.stop()
        self.rate = 0
        self._is_closed = True

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        if self._is_closed:
            state = "closed"
        elif self._server is None:
            state = "stopped"
        else:
            state = "serving"
        return f"<LiveFeed: {state}, {self.rate:g} readings a second>"


class _Readings:
    """The recent readings. No timer makes them: each access first adds those that have become due."""

    def __init__(self, history: int, seed: int, clock: Clock) -> None:
        self._clock = clock
        self._lock = Lock()
        self._random = Random(seed)  # noqa: S311 - made-up data
        self._events: deque[bytes] = deque(maxlen=history)
        self._history = history
        self._count = 0
        """How many readings there have been, which is the number of the newest."""
        self.rate = 0.0
        self._began = clock.now()  # monotonic
        self._began_on_wall = clock.wall()
        self._newest_due = 0.0
        """When the newest reading was due, in seconds after the beginning."""

    def change_rate(self, rate: float) -> None:
        with self._lock:
            self._catch_up()
            self.rate = rate
            self._newest_due = self._clock.now() - self._began

    def count(self) -> int:
        with self._lock:
            self._catch_up()
            return self._count

    def after(self, number: int) -> tuple[int, list[bytes]]:
        """Return the next events after the reading `number`, as (the number before the first of them, the events).

        The returned number is greater than `number` if readings in between are no longer kept.
        """
        with self._lock:
            self._catch_up()
            waiting = min(max(self._count - number, 0), len(self._events))
            # Walk from the newest end, because a client is usually near it and the history is long.
            left_for_later = max(waiting - _MAX_EVENTS_PER_WRITE, 0)
            newest_first = list(islice(reversed(self._events), left_for_later, waiting))
            return self._count - waiting, newest_first[::-1]

    def _catch_up(self) -> None:
        """Make the readings that have become due. Skip those that would not fit into the history anyway."""
        due_count = int((self._clock.now() - self._began - self._newest_due) * self.rate)
        if due_count <= 0:
            return
        for step in range(max(due_count - self._history, 0) + 1, due_count + 1):
            self._events.append(self._event(self._count + step, self._newest_due + step / self.rate))
        self._count += due_count
        self._newest_due += due_count / self.rate

    def _event(self, number: int, second: float) -> bytes:
        """Return the reading `number` as a server-sent event. `second` counts from the beginning of the feed."""
        machine = _MACHINES[(number - 1) % len(_MACHINES)]
        kw = round(self._random.gauss(_power(machine, second), 0.3), 2)
        reading = {"number": number, "at": round(self._began_on_wall + second, 3), "machine": machine, "kw": kw}
        return f"id: {number}\ndata: {json.dumps(reading)}\n\n".encode()


def _power(machine: str, second: float) -> float:
    """Return kilowatts: the oven has a thermostat, the press builds up and lets go, and the pump follows demand."""
    if machine == "oven":
        return 12.0 if second % 16 < 7 else 9.0
    if machine == "press":
        return 4.5 + 4 * (second % 6 / 6) ** 2
    return 2.5 + math.sin(second / 3) + 0.4 * math.sin(second * 1.1)


class _FeedServer(ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True

    def __init__(self, port: int, readings: _Readings) -> None:
        super().__init__(("127.0.0.1", port), _FeedListener)
        self.readings = readings
        self.has_ended = Event()
        self._connections: set[socket.socket] = set()
        # `serve_forever` checks every 0.1 s whether to shut down.
        Thread(target=self.serve_forever, args=(0.1,), name="live feed", daemon=True).start()

    def process_request(self, request: Any, client_address: Any) -> None:
        self._connections.add(request)
        super().process_request(request, client_address)

    def shutdown_request(self, request: Any) -> None:
        self._connections.discard(request)
        super().shutdown_request(request)

    def end(self) -> None:
        """Stop accepting connections, and cut the open ones."""
        self.shutdown()
        self.server_close()
        self.has_ended.set()
        for connection in self._connections.copy():  # a thread may be writing to a client that does not read
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)


class _FeedListener(BaseHTTPRequestHandler):
    server: _FeedServer

    def handle(self) -> None:
        with suppress(OSError):  # the client has left
            super().handle()

    def do_GET(self) -> None:
        if self.path.partition("?")[0] != "/readings":
            self.send_error(404, "The feed is at /readings")
            return
        try:
            number = int(self.headers.get("Last-Event-ID", "0"))
        except ValueError:
            self.send_error(400, "Last-Event-ID must be the number of a reading")
            return
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.send_header("Cache-Control", "no-store")
        self.end_headers()
        self.wfile.write(b"retry: 250\n\n")  # milliseconds that a client should wait before it reconnects
        self._send_after(number)

    def _send_after(self, number: int) -> None:
        """Send the readings after `number`, until the server ends or the client falls behind the history.

        Such a client connects again, and can see from the ids what it has missed.
        """
        last_sent, events = self.server.readings.after(number)
        quiet_seconds = 0.0
        while True:
            if events or quiet_seconds >= _HEARTBEAT_SECONDS:
                self.wfile.write(b"".join(events) if events else b":\n")
                last_sent += len(events)
                quiet_seconds = 0.0
            may_have_more = len(events) >= _MAX_EVENTS_PER_WRITE
            if self.server.has_ended.wait(0 if may_have_more else _POLL_SECONDS):
                return
            quiet_seconds += _POLL_SECONDS
            number_before_events, events = self.server.readings.after(last_sent)
            if number_before_events != last_sent:  # readings are missing in between
                return

    def log_message(self, *_: Any) -> None:
        """Print nothing into the notebook."""
