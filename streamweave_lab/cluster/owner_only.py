"""Connections between Dask processes that only one user of the machine can make. For Linux.

A Dask process runs any code that it is sent, and every user of a machine can reach a TCP port. So `workers=` uses this
transport instead. An address such as `streamweave://127.0.0.1:4711` names a Unix socket without a file, so a killed
process leaves nothing behind; its "port" is only a part of that name. Both ends ask the system who owns the other end
before they read anything. Dask finds this transport through an entry point, so the owner's `dask worker ADDRESS` and
`Client(ADDRESS)` need no options.
"""

from __future__ import annotations

import errno
import os
import secrets
import socket
import struct
import sys
from contextlib import ExitStack
from functools import partial
from typing import Any

from distributed.comm.addressing import parse_host_port
from distributed.comm.core import BaseListener, CommClosedError, Connector, FatalCommClosedError
from distributed.comm.registry import backends
from distributed.comm.tcp import MAX_BUFFER_SIZE, TCP, BaseTCPBackend
from tornado.ioloop import IOLoop
from tornado.iostream import IOStream
from tornado.netutil import add_accept_handler

SCHEME = "streamweave"
IS_AVAILABLE = sys.platform == "linux"

_LOCAL_ADDRESS = f"{SCHEME}://127.0.0.1"
_CREDENTIALS = struct.Struct("iII")
"""The process, user and group at the other end."""


class _UnixSocket(socket.socket):
    """Ignores the options of TCP, which Dask sets on every connection."""

    def setsockopt(self, level: int, *arguments: Any) -> None:
        if level != socket.IPPROTO_TCP:
            super().setsockopt(level, *arguments)


class _Connector(Connector):
    async def connect(self, address: str, deserialize: bool = True, **_: Any) -> TCP:
        """Connect to a process of the same user. Raises: OSError."""
        peer = f"{SCHEME}://{address}"
        connected = socket.socket(socket.AF_UNIX)
        with connected:
            connected.setblocking(False)
            connected.connect(_socket_name(parse_host_port(address)[1]))  # a Unix socket answers at once
            if not _is_of_this_user(connected):
                raise FatalCommClosedError(f"{peer} belongs to another user; start workers of your own")
            return TCP(_as_stream(connected), f"{_LOCAL_ADDRESS}:0", peer, deserialize)


class _OwnerListener(BaseListener):
    prefix = f"{SCHEME}://"

    def __init__(self, address: str, handle: Any, deserialize: bool, allow_offload: bool = True, **_: Any) -> None:
        super().__init__()
        self._port = parse_host_port(address, 0)[1]
        self._handle = handle
        self._deserialize = deserialize
        self._allow_offload = allow_offload
        self._listening = ExitStack()
        """Closing it stops the accepting, and closes the socket."""
        self._is_stopped = False

    async def start(self) -> None:
        """Listen at the port that was asked for, or at a free one."""
        listening, self._port = _bind_socket(self._port)
        self._listening.enter_context(listening)
        serve_later = partial(IOLoop.current().add_callback, self._serve)
        stop_accepting = add_accept_handler(listening, serve_later)
        self._listening.callback(stop_accepting)

    def stop(self) -> None:
        """Accept no more connections."""
        self._is_stopped = True
        self._listening.close()

    def get_host_port(self) -> tuple[str, int]:
        """Return the two parts of the address."""
        return "127.0.0.1", self._port

    @property
    def listen_address(self) -> str:
        """The address of the socket."""
        return f"{_LOCAL_ADDRESS}:{self._port}"

    @property
    def contact_address(self) -> str:
        """The address that others connect to, which is the one that is listened at."""
        return self.listen_address

    async def _serve(self, connected: socket.socket, _address: object) -> None:
        """Give an accepted connection to Dask's handler, or close it if it is another user's."""
        if self._is_stopped or not _is_of_this_user(connected):
            connected.close()
            return
        connection = TCP(_as_stream(connected), self.listen_address, f"{_LOCAL_ADDRESS}:0", self._deserialize)
        connection.allow_offload = self._allow_offload
        try:
            await self.on_connection(connection)  # Dask's handshake
        except CommClosedError:
            return
        await self._handle(connection)


class OwnerOnly(BaseTCPBackend):
    """The transport for addresses that begin with `streamweave://`."""

    _connector_class = _Connector
    _listener_class = _OwnerListener

    def get_local_address_for(self, loc: str) -> str:
        """Return this machine, because no other can be reached."""
        return "127.0.0.1"


def _socket_name(port: int) -> str:
    return f"\0{SCHEME}-{port}"  # the leading zero byte puts it in Linux's abstract namespace, without a file


def _bind_socket(wanted_port: int) -> tuple[socket.socket, int]:
    """Return a listening socket and its port; any free one if `wanted_port` is 0. Raises: OSError."""
    while True:
        listening = socket.socket(socket.AF_UNIX)
        port = wanted_port or 1024 + secrets.randbelow(65536 - 1024)
        try:
            listening.bind(_socket_name(port))
        except OSError as error:
            listening.close()
            if wanted_port or error.errno != errno.EADDRINUSE:
                raise
        else:
            listening.setblocking(False)
            listening.listen(socket.SOMAXCONN)
            return listening, port


def _as_stream(connected: socket.socket) -> IOStream:
    """Move the socket into a Tornado stream. Closing `connected` has no effect afterwards."""
    return IOStream(_UnixSocket(fileno=connected.detach()), max_buffer_size=MAX_BUFFER_SIZE)


def _is_of_this_user(connected: socket.socket) -> bool:
    _, user, _ = _CREDENTIALS.unpack(connected.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size))
    return bool(user == os.geteuid())


backends.setdefault(SCHEME, OwnerOnly())  # also where the package is on the path without being installed
