"""A TCP line to a server on loopback, which a test can cut, close, freeze, or make lose an answer."""

import re
import socket
import threading
from contextlib import suppress
from typing import Self

from ephemeral_port_reserve import reserve

_GO_ON = b"HTTP/1.1 100 Continue\r\n\r\n"


class Relay:
    """Passes on all bytes between `port` and a server. `with` opens it, and closes it."""

    def __init__(self, server_port: int) -> None:
        self.port = reserve()
        self.lost = 0
        """How many answers it has lost."""
        self.requests: list[bytes] = []
        """The first line of each HTTP request that has arrived, also while it is frozen."""
        self._server_port = server_port
        self._listener: socket.socket | None = None
        self._sockets: set[socket.socket] = set()
        self._losses: list[re.Pattern[bytes]] = []
        self._lock = threading.Lock()
        self._thawed = threading.Event()

    def __enter__(self) -> Self:
        self.mend()
        return self

    def __exit__(self, *_: object) -> None:
        self.refuse()
        self._thawed.set()

    def cut(self) -> None:
        """End all open connections. New ones work."""
        with self._lock:
            _shut(*self._sockets)

    def refuse(self) -> None:
        """End all open connections, and refuse new ones until `mend`."""
        with self._lock:
            listener, self._listener = self._listener, None
        if listener is not None:
            _shut(listener)
            listener.close()
        self.cut()

    def freeze(self) -> None:
        """Keep all connections open, and hold their bytes back until `mend`."""
        self._thawed.clear()

    def mend(self) -> None:
        """Undo `refuse` and `freeze`."""
        self._thawed.set()
        if self._listener is None:
            self._listener = socket.create_server(("127.0.0.1", self.port))
            threading.Thread(target=self._accept, args=(self._listener,), daemon=True).start()

    def lose_answer(self, pattern: bytes, times: int = 1) -> None:
        """Let the server carry out the next request that matches, and end the connection instead of answering.

        The pattern is a regular expression, such as rb"PUT \\S*_delta_log/". Its dot also matches a line's end.
        """
        with self._lock:
            self._losses += [re.compile(pattern, re.DOTALL)] * times

    def _accept(self, listener: socket.socket) -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(listener.accept()[0],), daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        with suppress(OSError), client, socket.create_connection(("127.0.0.1", self._server_port)) as server:
            with self._lock:
                if self._listener is None:
                    return
                self._sockets |= {client, server}
            for each in (client, server):
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            doomed = threading.Event()
            answers = threading.Thread(target=self._pass_answers, args=(server, client, doomed), daemon=True)
            answers.start()
            self._pass_requests(client, server, doomed)
            answers.join()
            with self._lock:
                self._sockets -= {client, server}

    def _pass_requests(self, client: socket.socket, server: socket.socket, doomed: threading.Event) -> None:
        with suppress(OSError):
            while data := client.recv(1 << 16):
                self.requests += re.findall(rb"\A[A-Z]+ \S+(?= HTTP/1)", data)
                if not doomed.is_set() and self._takes_loss(data):
                    doomed.set()
                self._thawed.wait()
                server.sendall(data)
        _shut(client, server)

    def _takes_loss(self, data: bytes) -> bool:
        with self._lock:
            loss = next((pattern for pattern in self._losses if pattern.search(data)), None)
            if loss is not None:
                self._losses.remove(loss)
            return loss is not None

    def _pass_answers(self, server: socket.socket, client: socket.socket, doomed: threading.Event) -> None:
        with suppress(OSError):
            while data := server.recv(1 << 16):
                if doomed.is_set() and data != _GO_ON:  # the client waits for this before it sends the body
                    self.lost += 1
                    break
                self._thawed.wait()
                client.sendall(data)
        _shut(client, server)


def _shut(*sockets: socket.socket) -> None:
    for each in sockets:
        with suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)
