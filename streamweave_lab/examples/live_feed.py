"""LiveFeed: a small server of made-up readings, for lessons and drills that need a stream from outside."""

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

from streamweave_lab.clock import SYSTEM_CLOCK, Clock

_MACHINES = ("oven", "press", "pump")
_TICK = 0.02
"""Seconds between two looks for new readings."""
_HEARTBEAT = 1.0
"""After so many seconds without a reading, a listener gets a comment."""
_MOST_AT_ONCE = 1000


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
        self._server: _Server | None = None
        self._port, self._is_closed = 0, False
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
            self._server = _Server(self._port, self._readings)
            self._port = self._server.server_address[1]

    def stop(self) -> None:
        """Cut all connections and refuse new ones. The machines go on, so readings pile up. Safe to call twice."""
        server, self._server = self._server, None
        if server is not None:
            server.end()

    def close(self) -> None:
        """Stop for good."""
        self.stop()
        self.rate, self._is_closed = 0, True

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        state = "closed" if self._is_closed else "stopped" if self._server is None else "serving"
        return f"<LiveFeed: {state}, {self.rate:g} readings a second>"


class _Readings:
    """The history. Readings are made when somebody looks, with the times at which they were due."""

    def __init__(self, history: int, seed: int, clock: Clock) -> None:
        self._clock, self._lock = clock, Lock()
        self._dice = Random(seed)  # noqa: S311 - made-up data
        self._events: deque[bytes] = deque(maxlen=history)
        self._history, self._count = history, 0
        self.rate = 0.0
        self._began, self._began_on_wall = clock.now(), clock.wall()
        self._second = 0.0
        """When the newest reading was due, in seconds after the beginning."""

    def change_rate(self, rate: float) -> None:
        with self._lock:
            self._catch_up()
            self.rate, self._second = rate, self._clock.now() - self._began

    def count(self) -> int:
        with self._lock:
            self._catch_up()
            return self._count

    def after(self, number: int) -> tuple[int, list[bytes]]:
        """Return the next events that are still kept, and the number that precedes the first of them."""
        with self._lock:
            self._catch_up()
            waiting = min(max(self._count - number, 0), len(self._events))
            newest_first = list(islice(reversed(self._events), max(waiting - _MOST_AT_ONCE, 0), waiting))
            return self._count - waiting, newest_first[::-1]

    def _catch_up(self) -> None:
        due = int((self._clock.now() - self._began - self._second) * self.rate)
        if due <= 0:
            return
        for step in range(max(due - self._history, 0) + 1, due + 1):
            self._events.append(self._event(self._count + step, self._second + step / self.rate))
        self._count, self._second = self._count + due, self._second + due / self.rate

    def _event(self, number: int, second: float) -> bytes:
        machine = _MACHINES[(number - 1) % len(_MACHINES)]
        kw = round(self._dice.gauss(_power(machine, second), 0.3), 2)
        reading = {"number": number, "at": round(self._began_on_wall + second, 3), "machine": machine, "kw": kw}
        return f"id: {number}\ndata: {json.dumps(reading)}\n\n".encode()


def _power(machine: str, second: float) -> float:
    """Return kilowatts: the oven has a thermostat, the press builds up and lets go, and the pump follows demand."""
    if machine == "oven":
        return 12.0 if second % 16 < 7 else 9.0
    if machine == "press":
        return 4.5 + 4 * (second % 6 / 6) ** 2
    return 2.5 + math.sin(second / 3) + 0.4 * math.sin(second * 1.1)


class _Server(ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True

    def __init__(self, port: int, readings: _Readings) -> None:
        super().__init__(("127.0.0.1", port), _Listener)
        self.readings, self.has_ended = readings, Event()
        self._connections: set[socket.socket] = set()
        Thread(target=self.serve_forever, args=(0.1,), name="live feed", daemon=True).start()

    def process_request(self, request: Any, client_address: Any) -> None:
        self._connections.add(request)
        super().process_request(request, client_address)

    def shutdown_request(self, request: Any) -> None:
        self._connections.discard(request)
        super().shutdown_request(request)

    def end(self) -> None:
        self.shutdown()
        self.server_close()
        self.has_ended.set()
        for connection in self._connections.copy():  # a thread may be writing to a listener that does not read
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)


class _Listener(BaseHTTPRequestHandler):
    server: _Server

    def handle(self) -> None:
        with suppress(OSError):  # the listener has left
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
        self.wfile.write(b"retry: 250\n\n")
        self._send_after(number)

    def _send_after(self, number: int) -> None:
        """Send until the listener falls behind the history. It then connects again, and can see what it has missed."""
        number, events = self.server.readings.after(number)
        before, quiet = number, 0.0
        while before == number:
            if events or quiet >= _HEARTBEAT:
                self.wfile.write(b"".join(events) or b":\n")
                number, quiet = number + len(events), 0.0
            if self.server.has_ended.wait(_TICK if len(events) < _MOST_AT_ONCE else 0):
                return
            quiet += _TICK
            before, events = self.server.readings.after(number)

    def log_message(self, *_: Any) -> None:
        """Print nothing into the notebook."""
