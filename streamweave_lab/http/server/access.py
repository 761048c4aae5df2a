"""Check every request: its token, its Host header, its size, and how many come from one address."""

from __future__ import annotations

import hashlib
import hmac
import os
import re
import secrets
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from starlette.datastructures import Headers, MutableHeaders
from starlette.requests import Request
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.config.text import UnreadableError, clean_environ, read_secret, strip_secret
from streamweave_lab.durations import Seconds, seconds_if_duration
from streamweave_lab.errors import ConfigError
from streamweave_lab.http.problems import Problem, problem_response
from streamweave_lab.status.health import SILENT

# --- Limits ---


@dataclass(frozen=True)
class Limits:
    """The limits of one server. Requests beyond them are refused, and the run continues."""

    body: int = 65_536
    """Bytes of a request's body."""
    head: int = 16_384
    """Bytes of a request's first line and headers."""
    rate: float = 100.0
    """Requests a second from one address. Probes do not count."""
    burst: int = 400
    """Requests that one address may send at once."""
    wrong_tokens: float = 1.0
    """Wrong tokens a second from one address."""
    wrong_burst: int = 20
    """Wrong tokens that one address may send at once."""
    connections: int = 512
    """Open connections. One more closes the oldest that has sent no request or does not read its answer."""
    arriving: int = 256
    """Connections that have just been opened or are in a TLS handshake. One more closes the oldest."""
    streams: int = 64
    """Clients that read events at the same time."""
    running: int = 32
    """Operations of one verb that run at the same time."""
    silent: Seconds = SILENT
    """Seconds without a heartbeat of the run's loop after which /live answers that a restart would help."""
    read_seconds: Seconds = 10.0
    """Seconds within which a request must have arrived completely."""
    write_seconds: Seconds = 10.0
    """Seconds that a client may stop reading its answer."""

    def __post_init__(self) -> None:
        for name in ("silent", "read_seconds", "write_seconds"):
            object.__setattr__(self, name, seconds_if_duration("Limits", name, getattr(self, name)))


class RateLimiter:
    """Limits how often each address may do something: `burst` times at once, and `rate` times a second after that.

    At most `addresses` addresses are remembered; the one that has been silent longest is forgotten first.
    """

    def __init__(self, rate: float, burst: int, addresses: int = 4096) -> None:
        self._rate, self._burst, self._addresses = rate, burst, addresses
        self._left: dict[str, tuple[float, float]] = {}
        """Address -> (how often it may still, when that was computed)"""

    def spend(self, address: str, now: float) -> float:
        """Count one use. Return 0.0 if it is allowed, else the seconds until the next one will be."""
        left, at = self._left.pop(address, (float(self._burst), now))
        left = min(float(self._burst), left + (now - at) * self._rate)
        wait = 0.0 if left >= 1.0 else (1.0 - left) / self._rate
        self._left[address] = (left if wait else left - 1.0, now)
        if len(self._left) > self._addresses:
            del self._left[next(iter(self._left))]
        return wait


# --- The token of a server ---

SHORTEST = 16
"""Characters that a token needs if other machines can reach the server."""
_MAKE = "make one with: python -c 'import secrets; print(secrets.token_urlsafe(32))'"


FileStamp = tuple[int, int, int]
EmitEvent = Callable[[str, str, str], None]
"""Emits an event of the run: its name, message and level."""


class Token:
    """The secret that clients must send. A token from a file is read again when the file changes.

    A new token must meet the same conditions as the first; they are stricter for a server that is `exposed` to other
    machines. While the file holds no usable token, the old one stays valid.
    """

    def __init__(self, text: str, path: Path | None = None, *, made: bool = False, exposed: bool = False) -> None:
        self.text, self.made = text, made
        self.emit_event: EmitEvent = lambda _event, _message, _level: None
        """Set this to report a new token, and a file without a usable one."""
        self._path, self._exposed = path, exposed
        self._read = self._last = _stamp(path)
        self._problem: str | None = None

    def __repr__(self) -> str:
        return "Token(**********)"

    @property
    def is_from_file(self) -> bool:
        """Return whether `check_file` has a file to check."""
        return self._path is not None

    def fits(self, given: str) -> bool:
        """Return whether `given` is the token. Takes the same time for every text."""
        if (stamp := _stamp(self._path)) != self._read and stamp is not None:
            self._take(stamp)
        # Digests are compared, because comparing the texts would reveal the length of the token.
        return hmac.compare_digest(_digest(self.text), _digest(given))

    def check_file(self) -> None:
        """Read the file if it has changed, and report what is wrong with it. Call this every few seconds."""
        stamp = _stamp(self._path)
        settled, self._last = stamp == self._last, stamp
        is_due = stamp is None or stamp != self._read or self._problem is not None
        if settled and is_due and (problem := self._take(stamp)):
            self._report(problem)

    def _take(self, stamp: FileStamp | None) -> str | None:
        """Use the token in the file. Return what is wrong with it, if anything; then the old token stays valid."""
        assert self._path is not None  # noqa: S101 - only a token from a file is read again
        try:
            text = _from_file(self._path, self._exposed)
        except ConfigError as error:
            return str(error)
        changed, mended = text != self.text, self._problem is not None
        self.text, self._read, self._problem = text, stamp, None
        if changed:
            self.emit_event("token.renewed", f"token file {self._path}: the server now expects the new token", "info")
        elif mended:
            self.emit_event("token.renewed", f"token file {self._path}: it holds the token again", "info")
        return None

    def _report(self, problem: str) -> None:
        if problem != self._problem:
            self._problem = problem
            self.emit_event("token.refused", f"{problem}; until then the old token stays valid", "warning")


def find_token(
    token: str | None, token_file: str | os.PathLike[str] | None, environ: Mapping[str, str], *, exposed: bool
) -> Token:
    """Return the token from the arguments or the environment; if neither has one, a random one.

    Raises: ConfigError if both a token and a file are given, or if the token or its file cannot be used.
    """
    if token is not None and token_file is not None:
        raise ConfigError("token", ("token and token_file are both given; give one of them",))
    if token is None and token_file is None:
        environ = clean_environ(environ)
        token, token_file = environ.get("STREAMWEAVE_TOKEN"), environ.get("STREAMWEAVE_TOKEN_FILE")
        if token is not None and token_file is not None:
            both = "STREAMWEAVE_TOKEN and STREAMWEAVE_TOKEN_FILE are both set; unset one of them"
            raise ConfigError("environment", (both,))
    if token_file is not None:
        path = Path(token_file)
        return Token(_from_file(path, exposed), path, exposed=exposed)
    if token is not None:
        return Token(_checked(strip_secret(token), "token", exposed))
    return Token(secrets.token_urlsafe(32), made=True)


def _from_file(path: Path, exposed: bool) -> str:
    source = f"token file {path}"
    try:
        text = read_secret(path).strip()
    except UnreadableError as error:
        remedy = "check that the file exists and that the user of this process may read it"
        raise ConfigError(source, (f"it cannot be read: {error}; {remedy}",)) from error
    return _checked(text, source, exposed)


def _checked(text: str, source: str, exposed: bool) -> str:
    if not text:
        raise ConfigError(source, (f"it is empty; {_MAKE}",))
    if not (text.isascii() and text.isprintable() and " " not in text):
        raise ConfigError(source, (f"a token is one line of visible ASCII characters without spaces; {_MAKE}",))
    if exposed and len(text) < SHORTEST:
        raise ConfigError(source, (f"it is too short; use at least {SHORTEST} characters; {_MAKE}",))
    return text


def _stamp(path: Path | None) -> FileStamp | None:
    try:
        return None if path is None else (s := path.stat()) and (s.st_ctime_ns, s.st_ino, s.st_size)
    except OSError:
        return None


def _digest(text: str) -> bytes:
    return hashlib.sha256(text.encode("utf-8", "surrogateescape")).digest()


# --- Checks before every endpoint ---

ANY = "*"
PROBES = frozenset({"/live", "/ready", "/startup"})
"""Paths without a rate limit: a refused probe would get the process restarted."""
_ALLOWED = "GET, HEAD, OPTIONS"

HEADERS = {
    "Cache-Control": "no-store",
    "X-Content-Type-Options": "nosniff",
    "Content-Security-Policy": "default-src 'none'",
}

_REQUEST_ID = re.compile(r"[A-Za-z0-9._:/+=@-]{1,128}")
_HOST = re.compile(r"(\[[0-9A-Fa-f:.]+\]|[^:\[\]]*)(?::\d{1,5})?")


class Guard:
    """ASGI middleware: refuses bad requests, and adds a request id and security headers to every answer."""

    def __init__(self, app: ASGIApp, hosts: frozenset[str], limits: Limits, *, exposed: bool) -> None:
        self._app, self._hosts, self._head = app, hosts, limits.head
        self._any_host = PROBES if exposed else frozenset[str]()
        self._requests = RateLimiter(limits.rate, limits.burst)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Handle one request."""
        if scope["type"] != "http":
            return await self._app(scope, receive, send)
        scope = _normalized(scope)
        headers = Headers(scope=scope)
        given = headers.get("x-request-id", "")
        name = given if _REQUEST_ID.fullmatch(given) else secrets.token_hex(8)
        scope.setdefault("state", {})["request_id"] = name

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                sent = MutableHeaders(scope=message)
                sent["X-Request-ID"] = name
                for header, value in HEADERS.items():
                    sent.setdefault(header, value)
                if "options" in scope["state"]:
                    sent["Allow"] = _ALLOWED
            await send(message)

        refusal = self._refusal(scope, headers)
        return await (self._app if refusal is None else problem_response(refusal))(scope, receive, send_with_headers)

    def _refusal(self, scope: Scope, headers: Headers) -> Problem | None:
        """Return why the request is refused; None if it may pass."""
        # h11 has a limit too, but only for headers that have not arrived completely.
        if sum(len(name) + len(value) for name, value in scope["headers"]) > self._head:
            return Problem(431, "too-large", f"the headers are larger than {self._head} bytes")
        checked = self._hosts != {ANY} and scope["path"] not in self._any_host
        if checked and not self._is_known(headers.getlist("host"), scope["http_version"]):
            allowed = ", ".join(sorted(self._hosts))
            remedy = "use one of these names, let the proxy send one of them, or allow yours with hosts="
            return Problem(400, "host", f"the Host header must be one of {allowed}; {remedy}")
        if scope["path"] in PROBES:
            return None
        wait = self._requests.spend(_address(scope), SYSTEM_CLOCK.now())
        return None if not wait else _too_often("requests", wait)

    def _is_known(self, hosts: list[str], version: str) -> bool:
        """Return whether the Host header holds one of the server's names.

        This stops DNS rebinding, where a web page points its own name at 127.0.0.1: the browser sends that name.
        Browsers always send a Host and never use HTTP 1.0; some load balancers probe with HTTP 1.0 and no Host.
        """
        if not hosts:
            return version == "1.0"
        if hosts == [""]:  # sent by clients that only have an address (RFC 9112, 3.2)
            return True
        fits = _HOST.fullmatch(hosts[0]) if len(hosts) == 1 else None
        return fits is not None and fits[1].lower().removesuffix(".") in self._hosts


def _normalized(scope: Scope) -> Scope:
    """Return the request in the form that the endpoints know, although HTTP allows others.

    A proxy may send the whole URL instead of the path (RFC 9112, 3.2.2). Load balancers may probe with OPTIONS, as
    HAProxy does by default, or with a slash after the path.
    """
    path: str = scope["path"]
    if path.startswith(("http://", "https://")):
        path = urlsplit(path).path or "/"
    if path.removesuffix("/") in PROBES:
        path = path.removesuffix("/")
        if scope["method"] == "OPTIONS":
            return {**scope, "path": path, "method": "GET", "state": {**scope.get("state", {}), "options": True}}
    return scope if path == scope["path"] else {**scope, "path": path}


def has_token(token: Token, request: Request) -> bool:
    """Return whether the request carries the token."""
    given = request.headers.getlist("authorization")
    scheme, _, text = given[0].partition(" ") if len(given) == 1 else ("", "", "")
    return scheme.lower() == "bearer" and token.fits(text.strip())


def demand_token(token: Token, wrong_tokens: RateLimiter, request: Request) -> None:
    """Refuse a request without the token. Raises: Problem 401, or 429 after too many wrong tokens."""
    if has_token(token, request):
        return
    challenge = 'Bearer realm="streamweave"'
    if "authorization" in request.headers:
        wait = wrong_tokens.spend(_address(request.scope), SYSTEM_CLOCK.now())
        if wait:
            raise _too_often("wrong tokens", wait)
        what = "this is not the token of this server; it is in server.token, or in the file the server was started with"
    else:
        what = "this needs the token of this server: send the header Authorization: Bearer TOKEN"
    if any(given[:7].lower() == "bearer " for given in request.headers.getlist("authorization")):
        challenge += ', error="invalid_token"'  # RFC 6750, 3.1: only if the request has a bearer token
    raise Problem(401, "token", what, headers={"WWW-Authenticate": challenge})


def request_id(request: Request) -> str:
    """Return the id of the request: the client's own, or a random one."""
    return str(request.state.request_id)


async def read_body(request: Request, limit: int) -> bytes:
    """Return the body. Raises: Problem 413 as soon as the body turns out to be larger than `limit` bytes."""
    large = Problem(413, "too-large", f"the body is larger than {limit} bytes, which is more than any request needs")
    if int(request.headers.get("content-length") or 0) > limit:  # h11 has checked that this is a number
        raise large
    text = bytearray()
    async for part in request.stream():
        text += part
        if len(text) > limit:
            raise large
    return bytes(text)


def _address(scope: Scope) -> str:
    return str(scope["client"][0]) if scope.get("client") else ""


def _too_often(what: str, wait: float) -> Problem:
    seconds = max(1, int(wait + 0.999))
    sentence = f"too many {what} from this address; try again in {seconds} s"
    return Problem(429, "too-many", sentence, headers={"Retry-After": str(seconds)})


__all__ = ["Limits", "RateLimiter", "Token", "find_token"]
