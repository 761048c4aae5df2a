"""Connection: sends commands to Redis, and tells an outage from a mistake."""

from __future__ import annotations

from collections.abc import Sequence
from ssl import SSLCertVerificationError, SSLError
from typing import TYPE_CHECKING, Any

import redis
from redis.connection import parse_url

from streamweave_lab.errors import AwayError, ServerError

if TYPE_CHECKING:
    from streamweave_lab.connectors.redis.server import RedisServer

_TIMEOUT = 5.0
"""Seconds after which a silent server counts as away."""
_WILL_PASS = (
    *("LOADING", "READONLY", "OOM", "MISCONF", "BUSY", "NOREPLICAS"),
    *("MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN", "UNBLOCKED"),
)
_DISCARDED = "Transaction discarded because of: "
_REMEDIES = {
    "NOPERM": "give the user this right",
    "MOVED": "Redis Cluster is not supported, so give the address of the node that has the stream",
}
_BAD_CERTIFICATES = ("CERTIFICATE_REQUIRED", "UNKNOWN_CA", "BAD_CERTIFICATE", "CERTIFICATE_EXPIRED")

Command = Sequence[str | bytes | int]


class FullError(AwayError):
    """The server has reached its `maxmemory`. It still answers commands that only read, but not in a transaction."""


class Connection:
    """One connection, made when it is first used. Answers are as Redis gives them: lists, bytes and numbers.

    It never repeats a command. Its methods raise AwayError if trying again may help, and else ServerError.
    """

    def __init__(self, server: RedisServer) -> None:
        self.server = server
        place = parse_url(server.address)  # type: ignore[no-untyped-call]  # redis-py has not annotated it
        options: dict[str, Any] = {"socket_timeout": _TIMEOUT, **place, "protocol": 2}
        kind = options.pop("connection_class", redis.Connection)
        if kind is redis.SSLConnection:
            server.ssl_context()  # it names a file that cannot be used
            options |= {
                "ssl_ca_certs": server.ca_file,
                "ssl_certfile": server.cert_file,
                "ssl_keyfile": server.key_file,
            }
        password = server.password.get_secret_value() if server.password else None
        self._connection = kind(username=server.user or None, password=password, **options)

    def ask(self, *command: str | bytes | int) -> Any:
        """Return the answer to one command."""
        return self.ask_all([command])[0]

    def ask_all(self, commands: Sequence[Command]) -> list[Any]:
        """Send commands together, and return their answers. These may be exceptions: that of XINFO, and in EXEC's."""
        connection = self._connection
        try:
            connection.send_packed_command(connection.pack_commands(commands))
            return list(map(self._answer_to, commands))
        except redis.RedisError as error:
            self.close()  # after a failover, the address leads to another server
            raise self.explained(error) from None

    def _answer_to(self, command: Command) -> Any:
        try:
            return self._connection.read_response()
        except redis.ResponseError as error:
            if command[0] == "XINFO" and getattr(error, "status_code", None) in ("ERR", "WRONGTYPE"):  # not a stream
                return error
            raise

    def explained(self, error: Exception) -> Exception:
        """Return the exception to raise for an error of the client."""
        code = getattr(error, "status_code", None) or ""
        behind = error.__cause__ or error.__context__
        said = str(error).partition(" script: ")[0].rstrip(".")
        if said.startswith(_DISCARDED):  # the state of the server has changed between MULTI and EXEC
            code = said.removeprefix(_DISCARDED).lstrip("-").partition(" ")[0]
        if isinstance(error, redis.AuthenticationError):
            return ServerError(f"{self.server} refuses the user or the password ({said}); correct user and password")
        if isinstance(behind, SSLCertVerificationError):
            problem = behind.verify_message
            return ServerError(f"the certificate of {self.server} is not trusted ({problem}); give the right ca_file")
        if isinstance(behind, SSLError) and any(each in str(behind.reason) for each in _BAD_CERTIFICATES):
            return ServerError(f"{self.server} wants a certificate that it trusts; give cert_file and key_file")
        if isinstance(error, redis.ConnectionError | redis.TimeoutError) or code in _WILL_PASS:
            kind = FullError if code == "OOM" else AwayError
            return kind(f"{self.server} cannot serve now: {said}")
        if isinstance(error, redis.InvalidResponse):
            return ServerError(f"{self.server} does not answer as Redis does; correct the address")
        return ServerError(f"{self.server} answers: {said}" + (f"; {_REMEDIES[code]}" if code in _REMEDIES else ""))

    def no_stream(self, key: str, kind: bytes) -> ServerError:
        """Return the error for a key of another type."""
        return ServerError(f"the key {key!r} on {self.server} is a {kind.decode()}, not a stream; name another key")

    def close(self) -> None:
        """End the connection. A later command makes another."""
        self._connection.disconnect()
