"""The HTTP server of `streamweave-lab run --serve`: its address, its certificate, and the file with its token.

Health probes and metrics are open to all. Reading items and controlling the run need the token, a shared secret. The
server itself is in `http/server/`; this file passes it the options of the command, and tells the user how it is
protected.
"""

from __future__ import annotations

import os
import secrets
import socket
import stat
import sys
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from streamweave_lab.config.text import reason_of
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.errors import ConfigError

if TYPE_CHECKING:
    from streamweave_lab.cluster.cluster_run import ClusterRun
    from streamweave_lab.http.server.server import Server


LARGEST_PORT = 65535
SHORT_TOKEN = 16
"""A token with fewer characters causes a warning."""


@dataclass(frozen=True)
class Serving:
    """Where and how to serve a run: the values of --serve and the options that need it."""

    host: str
    port: int
    token_file: Path | None = None
    cert: Path | None = None
    key: Path | None = None
    token_created: bool = False
    """Whether the token is new, so that nobody knows it yet."""
    hosts: tuple[str, ...] = ()
    """Other host names under which clients reach the server."""
    advertised: str | None = None
    """The URL that clients of other coordinators should use after a takeover."""

    def check(self, name: str) -> None:
        """Raise what `begin` would raise for the run `name`, but before that run is started."""
        from streamweave_lab.http.server.server import check

        check(name, self.host, self.port, token_file=self.token_file, certfile=self.cert, keyfile=self.key)

    def begin(self, run: LocalRun | ClusterRun, verify: float = 0.0) -> Server:
        """Start the server of `run`.

        After a request has changed the configuration, the run is watched for `verify` seconds, unless the request says
        how long. If the change does harm in that time, it is rolled back.

        Raises: OSError that names the port if it is in use; ConfigError; ValueError.
        """
        from streamweave_lab.http.server.server import _is_loopback

        hosts = self.hosts
        if self.advertised and (hosts or _is_loopback(self.host)):  # else the server accepts every name
            hosts += (urlsplit(self.advertised).hostname or "",)
        try:
            return run.serve(
                self.host,
                self.port,
                verify=verify,
                hosts=hosts,
                token_file=self.token_file,
                certfile=self.cert,
                keyfile=self.key,
            )
        except ValueError as error:
            raise ConfigError("--serve", (str(error),)) from None

    def url_for_others(self, server: Server) -> str:
        """Return the URL of the server for clients on any machine. `server.url` is for those on this one."""
        if self.advertised:
            return self.advertised
        if self.host not in ("0.0.0.0", "::"):  # noqa: S104 - compared, not served
            return server.url
        url = urlsplit(server.url)
        return f"{url.scheme}://{socket.gethostname()}:{url.port}"

    def announce(self, run: LocalRun | ClusterRun, server: Server) -> None:
        """Add events to `run` that say where it is served and whether its token is weak, but never the token."""
        run._tell("server.started", self._describe_access(server))
        for weakness in self._weaknesses(server):
            run._tell("server.weak_token", f"warning: {weakness}", level="warning")

    def _describe_access(self, server: Server) -> str:
        """Return a sentence about where the run is served, and which token a client needs."""
        access = "with a token"
        if self.token_created:
            access = f"with the new token in {self.token_file}"
        elif self.token_file is None and not {"STREAMWEAVE_TOKEN", "STREAMWEAVE_TOKEN_FILE"} & set(os.environ):
            # The server has made up a random token, which no client knows.
            access = "probes and metrics only; to read items and control the run, add --token-file FILE"
        return f"served at {server.url} ({access})"

    def _weaknesses(self, server: Server) -> Iterator[str]:
        """Yield a sentence for each way in which the token is easy to get."""
        if len(server.token) < SHORT_TOKEN:
            yield f"the token has fewer than {SHORT_TOKEN} characters and is easy to guess; delete its file to renew it"
        token_file = self.token_file or os.environ.get("STREAMWEAVE_TOKEN_FILE")
        has_modes = sys.platform != "win32"  # on Windows every file seems readable by all
        with suppress(OSError):
            if has_modes and token_file is not None and Path(token_file).stat().st_mode & stat.S_IROTH:
                yield f"all users of this machine can read {token_file}; run chmod 600 {token_file}"


def parse_address(text: str) -> tuple[str, int]:
    """Return the host and port of "8080", "0.0.0.0:8080" or "[::1]:8080". The default host is 127.0.0.1.

    Raises: ValueError.
    """
    host, _, port = text.rpartition(":")
    host = host.removeprefix("[").removesuffix("]")
    if not (port.isascii() and port.isdigit() and int(port) <= LARGEST_PORT):
        raise ValueError(f"{text!r} is not an address; write PORT or HOST:PORT, such as 8080 or 0.0.0.0:8080")
    return host or "127.0.0.1", int(port)


def create_token_file(path: Path) -> bool:
    """Write a new token into a file that only this user can read. Returns False if the file already exists.

    Raises: ConfigError if the file cannot be created; OSError if the disk is full.
    """
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    except FileExistsError:
        return False
    except OSError as error:
        raise ConfigError(f"--token-file {path}", (f"it cannot be created: {reason_of(error)}",)) from None
    try:
        with os.fdopen(descriptor, "w") as file:
            file.write(secrets.token_urlsafe(32) + "\n")
    except OSError as error:
        path.unlink()  # otherwise the next process would find a file without a token
        message = f"the token cannot be written to {path}: {reason_of(error)}; make room there, and start again"
        raise OSError(error.errno, message) from error
    return True
