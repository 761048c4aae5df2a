"""Serve a run over HTTP from a thread of its own, which answers even while the run's event loop is blocked.

`run.serve()` calls `serve`, which checks the token and the certificate, opens the port, and starts uvicorn in a
`_ServerThread`. The user gets a `Server`, the handle to close it. The endpoints are listed in `routes.py`.

The thread reaches the run only through a `RunLink`, which becomes a weak reference when the run ends. So an ended run
is served as long as the user holds it or its Server; after that, both the run and the thread go away.
"""

from __future__ import annotations

import asyncio
import errno
import ipaddress
import os
import socket
import threading
import weakref
from collections.abc import Callable
from functools import partial
from typing import Any, cast

from streamweave_lab.engine.any_run import internals_of
from streamweave_lab.errors import ConfigError
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.extras import needing

with needing("run.serve()", "ops"):
    import uvicorn

    from streamweave_lab.http.server.access import ANY_HOST, Limits
    from streamweave_lab.http.server.certificate import Certificate, File, certificate_of
    from streamweave_lab.http.server.connections import ACCEPTS_PER_TURN, BoundedListener, limited_protocol
    from streamweave_lab.http.server.endpoints import Api
    from streamweave_lab.http.server.operations import ServableRun
    from streamweave_lab.http.server.routes import application
    from streamweave_lab.http.server.tokens import Token, find_token
    from streamweave_lab.ops.metrics.series_limit import port_limit, report_folded

from types import TracebackType

from streamweave_lab.recording.archive import Archive
from streamweave_lab.recording.past import PastRuns

_EXPOSED_MESSAGE = (
    "other machines can reach this address, and there is no token; give token_file= (or set STREAMWEAVE_TOKEN_FILE), "
    "or serve on 127.0.0.1 and reach it through a tunnel, such as ssh -L"
)
_REMEDY_BY_ERRNO = {
    errno.EADDRINUSE: "end the program that uses it, or give port=0 to take a free one",
    errno.EACCES: "ports below 1024 need administrator rights; use a higher one",
}
_LARGEST_PORT = 65535
CLOSE_SECONDS = 5.0
"""The longest wait for the thread of a server to end."""
CHECK_SECONDS = 1.0
"""Seconds between two checks whether the files of the token and the certificate have been renewed."""
LOOPBACK = frozenset({"localhost", "127.0.0.1", "[::1]"})


def serve(
    run: ServableRun,
    host: str = "127.0.0.1",
    port: int = 0,
    *,
    token: str | None = None,
    token_file: File | None = None,
    certfile: File | None = None,
    keyfile: File | None = None,
    hosts: tuple[str, ...] = (),
    limits: Limits | None = None,
    verify: Duration = 0.0,
) -> Server:
    """Serve the HTTP API of `run`, which GET /openapi.json describes. Port 0 takes a free one.

    Probes and metrics are open to everybody; the rest needs the token: `token`, or the content of `token_file`, of the
    file that STREAMWEAVE_TOKEN_FILE names, or of STREAMWEAVE_TOKEN. Without any of these, a loopback address gets a
    random token, and any other address is refused.

    With `certfile` (and `keyfile`, unless the key is in the same file), both PEM, the server speaks TLS. New
    connections use renewed files within seconds. If these cannot be used, the event `tls.refused` says so, and the old
    certificate stays in use.

    On loopback, only this machine's names are accepted as Host. Elsewhere, `hosts` are accepted, or any name if there
    are none.

    A change of the configuration is watched for `verify` seconds, as by `run.reload`, unless the request says how long.

    A server that an earlier run of the same name has on this port is closed first, so a cell can be run twice.

    Raises: ConfigError if the token or the certificate cannot be used, or if the address needs a token and has none;
    OSError if the port is taken or the address belongs to another machine.
    """
    verify = seconds_if_duration("serve", "verify", verify)  # the two names are for its error message
    if not 0 <= port <= _LARGEST_PORT:  # `getaddrinfo` would silently take the lower 16 bits
        raise ConfigError(
            f"run {run.name!r}", (f"port {port} is out of range; use 1 to {_LARGEST_PORT}, or 0 for any free port",)
        )
    is_loopback = _is_loopback(host)
    server_token = token_for(run.name, host, token, token_file)
    certificate = certificate_of(certfile, keyfile)
    for earlier in [each for each in _servers if (each.port, each.run_name) == (port, run.name)]:
        earlier.close(CLOSE_SECONDS)
    checks_host = is_loopback or bool(hosts)
    allowed_hosts = {*map(bracketed, hosts), *LOOPBACK, bracketed(host)} if checks_host else {ANY_HOST}
    listening = _listen(host, port)
    internals = internals_of(run)  # the package's private interface of a run
    # Warn with an event if the graph has too many ports of nodes for each to get metrics of its own.
    report_folded(internals, run.status(), port_limit())
    internals._keep_recent()  # for GET /past and /timeline
    thread = _ServerThread(
        run,
        listening,
        token=server_token,
        exposed=not is_loopback,
        hosts=frozenset(allowed_hosts),
        certificate=certificate,
        limits=limits or Limits(),
        verify=verify,
    )
    _servers.add(thread)
    return Server(run, thread, _url(host, thread.port, tls=certificate is not None))


def check(
    name: str,
    host: str,
    port: int,
    *,
    token_file: File | None = None,
    certfile: File | None = None,
    keyfile: File | None = None,
) -> None:
    """Check that a run `name` could be served, before there is one. Raises: the errors of `serve`."""
    token_for(name, host, token=None, token_file=token_file)
    certificate_of(certfile, keyfile)
    _listen(host, port).close()


def token_for(name: str, host: str, token: str | None, token_file: File | None) -> Token:
    """Return the token for run `name` at `host`. Raises: ConfigError if it cannot be used, or is needed and missing."""
    exposed = not _is_loopback(host)
    server_token = find_token(token, token_file, os.environ, exposed=exposed)
    if server_token.is_generated and exposed:
        raise ConfigError(f"run {name!r} on {host!r}", (_EXPOSED_MESSAGE,))
    return server_token


class Server:
    """The HTTP server of one run: `url`, `token`, `close()`. A context manager.

    The server ends with the process, or once the run has ended and nothing refers to the run or the server any more.
    """

    def __init__(self, run: ServableRun, thread: _ServerThread, url: str) -> None:
        self.run = run
        self.url = url
        self.port = thread.port
        self._thread = thread

    def __repr__(self) -> str:
        return f"<Server of run {self.run.name!r} at {self.url}{'' if self._thread.is_alive() else ', closed'}>"

    def __enter__(self) -> Server:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.close()

    @property
    def token(self) -> str:
        """The token that clients send as `Authorization: Bearer …`. Keep it secret: it gives full control."""
        return self._thread.token.text

    @property
    def _has_sent_tables(self) -> bool:
        """Whether a client has asked for a table. The command line then serves an ended run a little longer."""
        return self._thread._api.table_threads.is_used

    def close(self, timeout: Duration = CLOSE_SECONDS) -> None:
        """Stop answering and free the port, within `timeout` seconds. The run continues. Safe to call twice."""
        self._thread.close(seconds_if_duration("close", "timeout", timeout))


# --- The server's thread ---


class _ServerThread(threading.Thread):
    """The thread that answers. It holds the run by a RunLink, so that it does not keep an ended run in memory."""

    def __init__(
        self,
        run: ServableRun,
        listening: socket.socket,
        *,
        token: Token,
        exposed: bool,
        hosts: frozenset[str],
        certificate: Certificate | None,
        limits: Limits,
        verify: float,
    ) -> None:
        super().__init__(name=f"serve {run.name}", daemon=True)
        self.run_name = run.name
        self.port = int(listening.getsockname()[1])
        self.token = token
        self._certificate = certificate
        self._listener = BoundedListener(listening, limits.arriving)
        """The socket, with a limit on connections that have just been opened or are in a TLS handshake."""
        self._link = RunLink(run)
        certfile, keyfile = certificate.files if certificate is not None else (None, None)
        self._api = Api(cast("ServableRun", self._link), token, limits, verify, self._link)
        self._uvicorn = uvicorn.Server(
            uvicorn.Config(
                application(self._api, hosts, exposed=exposed),
                http=limited_protocol(limits, self._listener),
                backlog=ACCEPTS_PER_TURN,
                ws="none",
                lifespan="off",
                log_config=None,
                access_log=False,
                server_header=False,
                proxy_headers=False,
                timeout_graceful_shutdown=1,
                h11_max_incomplete_event_size=limits.head,
                ssl_certfile=certfile,
                ssl_keyfile=keyfile,
            )
        )
        self.start()
        self._stop_with_run = weakref.finalize(run, self.stop)
        """Stops the server when the run is garbage collected."""
        self._stop_with_run.atexit = False

    def stop(self) -> None:
        """Begin to end, without waiting. May be called from any thread."""
        self._api.close()
        self._uvicorn.should_exit = True

    def close(self, timeout: float) -> None:
        """End, and free the port."""
        self._stop_with_run.detach()
        self.stop()
        self.join(timeout)

    def run(self) -> None:
        # A loop of its own, whatever policy Jupyter has set. In this thread, uvicorn installs no signal handlers.
        with asyncio.Runner(loop_factory=_ServerLoop) as runner, self._listener:
            self._api.loop = runner.get_loop()
            runner.run(self._serve_until_stopped())

    async def _serve_until_stopped(self) -> None:
        """Run uvicorn, and meanwhile watch the files of the certificate and the token for renewals."""
        config = self._uvicorn.config
        certificate = self._certificate
        config.load()  # makes the TLS context, `config.ssl`
        emit = self._link._tell
        checks: list[Callable[[], None]] = []
        if certificate is not None and config.ssl is not None:
            certificate.use_in(config.ssl)
            checks.append(partial(certificate.check_files, emit))
        if self.token.path is not None:
            self.token.emit_event = emit
            checks.append(self.token.check_file)
        checking = asyncio.create_task(check_regularly(checks))
        await self._uvicorn.serve(sockets=[self._listener])
        checking.cancel()
        loop = asyncio.get_running_loop()
        assert isinstance(loop, _ServerLoop)  # noqa: S101 - `run` has made it
        await loop.abort_connections()


_servers: weakref.WeakSet[_ServerThread] = weakref.WeakSet()
"""The servers of this process, so that `serve` can close an earlier one on the same port."""


async def check_regularly(checks: list[Callable[[], None]]) -> None:
    """Call each of `checks` every `CHECK_SECONDS`, until this is cancelled."""
    if not checks:
        return
    while True:
        await asyncio.sleep(CHECK_SECONDS)
        for check in checks:
            check()


class _ServerLoop(asyncio.SelectorEventLoop):
    """The event loop of a server. It limits a TLS handshake to the time that a client has to send a request."""

    async def create_server(self, *args: Any, **kwargs: Any) -> Any:
        if kwargs.get("ssl") is not None:
            kwargs.setdefault("ssl_handshake_timeout", Limits.read_seconds)
        return await super().create_server(*args, **kwargs)

    async def abort_connections(self) -> None:
        """Abort what uvicorn leaves open: unfinished handshakes, and clients that do not confirm the end of TLS."""
        transports: dict[int, asyncio.Transport] = getattr(self, "_transports", {})  # only asyncio itself lists them
        for transport in list(transports.values()):
            transport.abort()
        await asyncio.sleep(0)  # the sockets are closed in the loop's next turn


class RunLink:
    """A proxy that passes on every attribute of a run. It keeps the run in memory until it has ended, and no longer.

    Raises: ReferenceError for every attribute once the run is gone.
    """

    def __init__(self, run: Any) -> None:
        self._weak_run = weakref.ref(run)
        self._strong_run: Any = run
        """Keeps the run in memory; None once it has ended."""
        run.on_end(self._drop_strong_reference)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._linked_run(), name)

    def _linked_run(self) -> Any:
        run = self._weak_run()
        if run is None:
            raise ReferenceError("the run has ended, and nothing refers to it any more")
        return run

    def __getitem__(self, name: str) -> Any:
        return self.__getattr__("__getitem__")(name)  # Python does not ask `__getattr__` for operators

    def _tell(self, event: str, message: str, level: str = "info") -> None:
        """Add an event to the run, or do nothing if it is gone."""
        internals_of(self._weak_run())._tell(event, message, level)

    async def _fetch_past(self) -> PastRuns:
        """Return the recorded history of the run."""
        return await internals_of(self._linked_run())._fetch_past()

    def _archive(self) -> Archive | None:
        """Return what answers questions about the run's past."""
        return internals_of(self._linked_run())._archive()

    def _drop_strong_reference(self) -> None:
        self._strong_run = None


# --- Addresses ---


def _is_loopback(host: str) -> bool:
    if host == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def _listen(host: str, port: int) -> socket.socket:
    """Return a socket that listens on the address. Raises: OSError that says what to do."""
    try:
        addresses = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
        # "localhost" may be an IPv4 and an IPv6 address; all clients try IPv4.
        ipv4_addresses = [each for each in addresses if each[0] == socket.AF_INET]
        family, _, _, _, address = (ipv4_addresses or addresses)[0]
        return socket.create_server(address[:2], family=family, backlog=512)
    except OSError as error:
        # create_server adds the address to strerror, and our message has it already. So look up the plain text.
        why = error.strerror if isinstance(error, socket.gaierror) else os.strerror(error.errno or 0)
        remedy = _REMEDY_BY_ERRNO.get(error.errno or 0, "use an address of this machine")
        raise OSError(error.errno, f"cannot listen on {host} port {port}: {why}; {remedy}") from error


def _url(host: str, port: int, *, tls: bool) -> str:
    """Return an address that clients on this machine can use."""
    reachable = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(host, host)  # noqa: S104 - compared, not served
    return f"{'https' if tls else 'http'}://{bracketed(reachable)}:{port}"


def bracketed(host: str) -> str:
    """Return a host as it is written in a URL: an IPv6 address in brackets, and a name in lower case."""
    return f"[{host}]" if ":" in host and not host.startswith("[") else host.lower()
