"""Decide whether a request may be answered: by its size, its Host header, its rate, and its token.

`RequestGuard` is middleware and sees every request. It checks the size of the headers, then the Host header, then the
number of requests from the client's address. After that, a route that is not open to everybody calls `demand_token`,
and one that takes a body calls `read_body`. A refusal is a `Problem`: an error answer in JSON.

The probes are the health checks that an orchestrator or a load balancer sends. They are exempt from the rate limit.
"""

from __future__ import annotations

import re
import secrets
from dataclasses import dataclass
from typing import NamedTuple
from urllib.parse import urlsplit

from starlette.datastructures import Headers, MutableHeaders
from starlette.requests import Request
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.durations import Seconds, seconds_if_duration
from streamweave_lab.http.problems import Problem, problem_response
from streamweave_lab.http.server.tokens import Token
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
    """Operations of one verb (a command such as drain or tap) that run at the same time."""
    silent: Seconds = SILENT
    """Seconds for which the run's event loop may be blocked before GET /live fails, and so asks for a restart."""
    read_seconds: Seconds = 10.0
    """Seconds within which a request must have arrived completely."""
    write_seconds: Seconds = 10.0
    """Seconds that a client may stop reading its answer."""

    def __post_init__(self) -> None:
        for name in ("silent", "read_seconds", "write_seconds"):
            object.__setattr__(self, name, seconds_if_duration("Limits", name, getattr(self, name)))


class _Bucket(NamedTuple):
    uses_left: float
    counted_at: float
    """When `uses_left` was calculated. It has been refilling since."""


class RateLimiter:
    """Limits how often each address may do something: `burst` times at once, and `rate` times a second after that.

    At most `addresses` addresses are remembered; the one that has been silent longest is forgotten first.
    """

    def __init__(self, rate: float, burst: int, addresses: int = 4096) -> None:
        self._rate = rate
        self._burst = float(burst)
        self._max_addresses = addresses
        self._buckets: dict[str, _Bucket] = {}
        """By address, the least recently used first."""

    def spend(self, address: str, now: float) -> float:
        """Count one use. Return 0.0 if it is allowed, else the seconds until the next one will be."""
        bucket = self._buckets.pop(address, _Bucket(self._burst, now))
        uses_left = min(self._burst, bucket.uses_left + (now - bucket.counted_at) * self._rate)
        if uses_left >= 1.0:
            uses_left -= 1.0
            wait = 0.0
        else:
            wait = (1.0 - uses_left) / self._rate
        self._buckets[address] = _Bucket(uses_left, now)
        if len(self._buckets) > self._max_addresses:
            del self._buckets[next(iter(self._buckets))]
        return wait


# --- Checks before every endpoint ---

ANY_HOST = "*"
"""As the only allowed host name, this turns off the check of the Host header."""
PROBES = frozenset({"/live", "/ready", "/startup"})
"""Paths without a rate limit: a refused probe would get the process restarted."""
_PROBE_METHODS = "GET, HEAD, OPTIONS"

_SECURITY_HEADERS = {
    "Cache-Control": "no-store",
    "X-Content-Type-Options": "nosniff",
    "Content-Security-Policy": "default-src 'none'",
}

_REQUEST_ID = re.compile(r"[A-Za-z0-9._:/+=@-]{1,128}")
_HOST = re.compile(r"(\[[0-9A-Fa-f:.]+\]|[^:\[\]]*)(?::\d{1,5})?")
"""A Host header: an IPv6 address in brackets or a name (group 1), and perhaps a port."""


class RequestGuard:
    """ASGI middleware: refuses bad requests, and adds a request id and security headers to every answer.

    `hosts` are the names that a Host header may have. `exposed` says whether other machines can reach the server.
    """

    def __init__(self, app: ASGIApp, hosts: frozenset[str], limits: Limits, *, exposed: bool) -> None:
        self._app = app
        self._hosts = hosts
        self._max_header_bytes = limits.head
        # A probe from another machine is sent to an IP address, so its Host header has none of our names.
        self._paths_for_any_host = PROBES if exposed else frozenset[str]()
        self._request_limiter = RateLimiter(limits.rate, limits.burst)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Handle one request."""
        if scope["type"] != "http":
            return await self._app(scope, receive, send)
        scope = _normalized(scope)
        headers = Headers(scope=scope)
        client_id = headers.get("x-request-id", "")
        request_id = client_id if _REQUEST_ID.fullmatch(client_id) else secrets.token_hex(8)
        scope.setdefault("state", {})["request_id"] = request_id

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                answer_headers = MutableHeaders(scope=message)
                answer_headers["X-Request-ID"] = request_id
                for header, value in _SECURITY_HEADERS.items():
                    answer_headers.setdefault(header, value)
                if "options" in scope["state"]:  # set by `_normalized` for a probe that came as OPTIONS
                    answer_headers["Allow"] = _PROBE_METHODS
            await send(message)

        refusal = self._refusal(scope, headers)
        respond = self._app if refusal is None else problem_response(refusal)
        return await respond(scope, receive, send_with_headers)

    def _refusal(self, scope: Scope, headers: Headers) -> Problem | None:
        """Return why the request is refused; None if it may pass."""
        # h11, the HTTP parser, has a limit too, but only for headers that have not arrived completely.
        if sum(len(name) + len(value) for name, value in scope["headers"]) > self._max_header_bytes:
            return Problem(431, "too-large", f"the headers are larger than {self._max_header_bytes} bytes")
        must_check_host = self._hosts != {ANY_HOST} and scope["path"] not in self._paths_for_any_host
        if must_check_host and not self._is_allowed_host(headers.getlist("host"), scope["http_version"]):
            allowed = ", ".join(sorted(self._hosts))
            remedy = "use one of these names, let the proxy send one of them, or allow yours with hosts="
            return Problem(400, "host", f"the Host header must be one of {allowed}; {remedy}")
        if scope["path"] in PROBES:
            return None
        wait = self._request_limiter.spend(_client_address(scope), SYSTEM_CLOCK.now())
        return _too_many("requests", wait) if wait else None

    def _is_allowed_host(self, host_headers: list[str], http_version: str) -> bool:
        """Return whether the Host header holds one of the server's names.

        This stops DNS rebinding, where a web page points its own name at 127.0.0.1: the browser sends that name.
        Browsers always send a Host and never use HTTP 1.0; some load balancers probe with HTTP 1.0 and no Host.
        """
        if not host_headers:
            return http_version == "1.0"
        if host_headers == [""]:  # sent by clients that only have an address (RFC 9112, 3.2)
            return True
        match = _HOST.fullmatch(host_headers[0]) if len(host_headers) == 1 else None
        return match is not None and match[1].lower().removesuffix(".") in self._hosts


def _normalized(scope: Scope) -> Scope:
    """Return the request with a plain path, and a probe as a GET without a final slash, as the routes expect.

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
    headers = request.headers.getlist("authorization")
    if len(headers) != 1:
        return False
    scheme, _, text = headers[0].partition(" ")
    return scheme.lower() == "bearer" and token.fits(text.strip())


def demand_token(token: Token, wrong_tokens: RateLimiter, request: Request) -> None:
    """Refuse a request without the token. Raises: Problem 401, or 429 if its address exceeds `wrong_tokens`."""
    if has_token(token, request):
        return
    challenge = 'Bearer realm="streamweave"'
    if "authorization" in request.headers:
        wait = wrong_tokens.spend(_client_address(request.scope), SYSTEM_CLOCK.now())
        if wait:
            raise _too_many("wrong tokens", wait)
        detail = (
            "this is not the token of this server; it is in server.token, or in the file the server was started with"
        )
    else:
        detail = "this needs the token of this server: send the header Authorization: Bearer TOKEN"
    if any(header[:7].lower() == "bearer " for header in request.headers.getlist("authorization")):
        challenge += ', error="invalid_token"'  # RFC 6750, 3.1: only if the request has a bearer token
    raise Problem(401, "token", detail, headers={"WWW-Authenticate": challenge})


async def read_body(request: Request, limit: int) -> bytes:
    """Return the body. Raises: Problem 413 as soon as the body turns out to be larger than `limit` bytes."""
    too_large = Problem(
        413, "too-large", f"the body is larger than {limit} bytes, which is more than any request needs"
    )
    if int(request.headers.get("content-length") or 0) > limit:  # h11 has checked that this is a number
        raise too_large
    body = bytearray()
    async for part in request.stream():
        body += part
        if len(body) > limit:
            raise too_large
    return bytes(body)


def _client_address(scope: Scope) -> str:
    return str(scope["client"][0]) if scope.get("client") else ""


def _too_many(what: str, wait: float) -> Problem:
    """Return the 429 answer that asks the client to try again after `wait` seconds."""
    seconds = max(1, int(wait + 0.999))  # rounded up
    sentence = f"too many {what} from this address; try again in {seconds} s"
    return Problem(429, "too-many", sentence, headers={"Retry-After": str(seconds)})
