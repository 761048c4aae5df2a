"""Connection: sends commands to Redis for the source and the sink, and tells an outage from a mistake.

It uses a bare connection of the library redis-py, which neither retries commands nor converts answers. An error that
may be temporary becomes an AwayError, after which the run waits and tries again. Any other becomes a ServerError, which
fails the run.
"""

from __future__ import annotations

from collections.abc import Sequence
from ssl import SSLCertVerificationError, SSLError
from typing import TYPE_CHECKING, Any

import redis
from redis.connection import DefaultParser, parse_url

from streamweave_lab.config.secrets import revealed
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.state.logins import present_login

if TYPE_CHECKING:
    from streamweave_lab.connectors.redis.server import RedisServer

_TIMEOUT_SECONDS = 5.0
"""Seconds after which a silent server counts as away."""
_TEMPORARY_CODES = (
    *("LOADING", "READONLY", "OOM", "MISCONF", "BUSY", "NOREPLICAS"),
    *("MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN", "UNBLOCKED"),
)
"""The codes with which Redis turns down a command for now."""
_DISCARDED = "Transaction discarded because of: "
"""The beginning of an error of EXEC. The real error follows it, with its code."""
_REMEDIES = {
    "NOPERM": "give the user this right",
    "MOVED": "Redis Cluster is not supported, so give the address of the node that has the stream",
}
_BAD_CERTIFICATES = ("CERTIFICATE_REQUIRED", "UNKNOWN_CA", "BAD_CERTIFICATE", "CERTIFICATE_EXPIRED")
"""The TLS alerts with which a server refuses the client's certificate."""

Command = Sequence[str | bytes | int]


class FullError(AwayError):
    """The server has reached its `maxmemory`. It still answers commands that only read, but not in a transaction."""


class _Parser(DefaultParser):  # type: ignore[misc, valid-type]  # redis-py chooses the class when it is imported
    """Gives each error the first word of Redis's answer, such as OOM. Older versions of redis-py drop it."""

    @classmethod
    def parse_error(cls, response: str) -> Any:
        error = super().parse_error(response)
        error.status_code = response.partition(" ")[0]
        return error


class Connection:
    """One connection, made when it is first used. Answers are as Redis gives them: lists, bytes and numbers.

    It never repeats a command. Its methods raise AwayError if trying again may help, and else ServerError.
    """

    def __init__(self, server: RedisServer) -> None:
        self.server = server
        url_options = parse_url(server.address)  # type: ignore[no-untyped-call]  # redis-py has not annotated it
        options: dict[str, Any] = {"socket_timeout": _TIMEOUT_SECONDS, **url_options, "protocol": 2}
        connection_type = options.pop("connection_class", redis.Connection)
        if connection_type is redis.SSLConnection:
            server.ssl_context()  # only a check: its error names a file that cannot be used
            options |= {
                "ssl_ca_certs": server.ca_file,
                "ssl_certfile": server.cert_file,
                "ssl_keyfile": server.key_file,
            }
        self._connection = connection_type(username=server.user or None, parser_class=_Parser, **options)
        self._is_open = False

    def execute(self, *command: str | bytes | int) -> Any:
        """Return the answer to one command."""
        return self.execute_all([command])[0]

    def execute_all(self, commands: Sequence[Command]) -> list[Any]:
        """Send commands together, and return their answers.

        Two kinds of errors are returned and not raised: that of XINFO for a key that is not a stream, and those inside
        the answer to EXEC.
        """
        connection = self._connection
        if not self._is_open:
            connection.password = revealed(present_login(self.server.password)) or None
            self._is_open = True
        try:
            connection.send_packed_command(connection.pack_commands(commands))
            return list(map(self._read_answer, commands))
        except redis.RedisError as error:
            self.close()  # so that the next command connects anew: after a failover, that is another server
            raise self.translate_error(error) from None

    def _read_answer(self, command: Command) -> Any:
        try:
            return self._connection.read_response()
        except redis.ResponseError as error:
            is_no_stream = getattr(error, "status_code", None) in ("ERR", "WRONGTYPE")
            if command[0] == "XINFO" and is_no_stream:
                return error
            raise

    def translate_error(self, error: Exception) -> Exception:
        """Return the exception to raise for an error of the client."""
        code = getattr(error, "status_code", None) or ""
        cause = error.__cause__ or error.__context__
        reason = str(error).partition(" script: ")[0].rstrip(".")  # without the hash and line of a script
        if reason.startswith(_DISCARDED):  # the state of the server has changed between MULTI and EXEC
            code = reason.removeprefix(_DISCARDED).lstrip("-").partition(" ")[0]
        if isinstance(error, redis.AuthenticationError):
            return ServerError(f"{self.server} refuses the user or the password ({reason}); correct user and password")
        if isinstance(cause, SSLCertVerificationError):
            problem = cause.verify_message
            return ServerError(f"the certificate of {self.server} is not trusted ({problem}); give the right ca_file")
        if isinstance(cause, SSLError) and any(each in str(cause.reason) for each in _BAD_CERTIFICATES):
            return ServerError(f"{self.server} wants a certificate that it trusts; give cert_file and key_file")
        if isinstance(error, redis.ConnectionError | redis.TimeoutError) or code in _TEMPORARY_CODES:
            error_type = FullError if code == "OOM" else AwayError
            return error_type(f"{self.server} cannot serve now: {reason}")
        if isinstance(error, redis.InvalidResponse):
            return ServerError(f"{self.server} does not answer as Redis does; correct the address")
        remedy = f"; {_REMEDIES[code]}" if code in _REMEDIES else ""
        return ServerError(f"{self.server} refuses a command ({reason}){remedy}")

    def not_a_stream_error(self, key: str, kind: bytes) -> ServerError:
        """Return the error for a key that is not a stream. `kind` is its type, as Redis names it."""
        return ServerError(f"the key {key!r} on {self.server} is a {kind.decode()}, not a stream; name another key")

    def close(self) -> None:
        """End the connection. A later command makes another."""
        self._is_open = False
        self._connection.disconnect()
