"""Carry questions from Jupyter's server to the kernels that use this package.

Jupyter's own protocol would not do: its messages and connections keep a kernel from being culled, and wait for a cell
that blocks. So a kernel listens on loopback, and leaves its address in a folder that only the server's user can read.

Each connection carries one question. The server sends its secret and a line of JSON; the kernel answers with its own
secret and JSON, and closes. An address is a JSON text with the port and both secrets.
"""

from __future__ import annotations

import json
import os
import secrets
import socket
import socketserver
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, cast

from streamweave_lab.errors import StreamweaveError
from streamweave_lab.helpers.showing import show_error

FOLDER = "JUPYTER_STREAMWEAVE_DIR"
"""The environment variable in which Jupyter's server names the folder. A kernel without it does not listen."""

Message = dict[str, Any]

_LONGEST_QUESTION = 1 << 20
_CLIENT_SECONDS = 10.0
"""How long the kernel waits for a question to arrive, or for its answer to be taken."""
_POLL_SECONDS = 3600
"""How often the listener checks whether it should stop. This is long, because it never stops."""


class Listener:
    """Answers questions in threads of its own, until the process ends."""

    def __init__(self, folder: Path, answer: Callable[[Message], Message]) -> None:
        self.folder, self._answer = folder, answer
        # The kernel has a secret too, because another program may get its port when it has ended.
        self._secrets = {"server": secrets.token_hex(), "kernel": secrets.token_hex()}
        reply = self._reply

        class Handler(socketserver.BaseRequestHandler):
            def handle(self) -> None:
                with suppress(OSError):  # the server has given up waiting
                    reply(self.request)

        self._server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)
        self._server.daemon_threads = True
        threading.Thread(
            target=self._server.serve_forever, args=(_POLL_SECONDS,), name="streamweave lab", daemon=True
        ).start()

    def announce(self, name: str) -> None:
        """Leave the address in the folder, under the name of the kernel or of one of its widgets. Raises: OSError."""
        write(self.folder / f"{name}.address", json.dumps({"port": self._server.server_address[1], **self._secrets}))

    def _reply(self, client: socket.socket) -> None:
        client.settimeout(_CLIENT_SECONDS)
        secret = self._secrets["server"].encode()
        with client.makefile("rb") as lines:
            if not secrets.compare_digest(lines.read(len(secret)), secret):
                return
            question = lines.readline(_LONGEST_QUESTION)
        try:
            answer = json.dumps(self._answer(json.loads(question)))
        except Exception as error:
            answer = json.dumps({"refused": str(error) if isinstance(error, StreamweaveError) else show_error(error)})
        client.sendall(f"{self._secrets['kernel']}{answer}".encode())


def address(folder: Path, name: str) -> str | None:
    """Return the address that a kernel has left under `name`, if any."""
    try:
        return (folder / f"{name}.address").read_text(encoding="utf-8")
    except FileNotFoundError:
        return None


def ask(kernel_address: str, question: Message, seconds: float) -> Message | None:
    """Return the answer of the kernel with this address, or None if it has ended. Raises: TimeoutError."""
    address_fields = json.loads(kernel_address)
    with (
        suppress(ConnectionError),
        socket.create_connection(("127.0.0.1", address_fields["port"]), seconds) as connection,
    ):
        connection.sendall(f"{address_fields['server']}{json.dumps(question)}\n".encode())
        with connection.makefile("rb") as reply, suppress(ValueError):  # it ended in the middle of its answer
            if secrets.compare_digest(reply.read(len(address_fields["kernel"])), address_fields["kernel"].encode()):
                return cast("Message", json.load(reply))
    return None


def write(path: Path, text: str) -> None:
    """Write a file so that a reader sees all of it or nothing. Raises: OSError."""
    unfinished = path.with_suffix(f".{os.getpid()}-{threading.get_ident()}")
    unfinished.write_text(text, encoding="utf-8", errors="backslashreplace")
    unfinished.replace(path)
