"""The HTTP client of the connectors for web APIs (HTTP, SSE, HTTPEndpoint). Its calls block, and use httpx.

It follows redirects itself, so that the credentials of a WebServer go only to "home": the scheme, host and port of that
server's address. It limits the size of answers, and sorts each failure into one of two errors:

- AwayError: the failure may be temporary. The run waits, and tries again; with `backoff`, after ever longer pauses.
- ServerError: another try would not help. The run fails with a message that names a remedy.
"""

from __future__ import annotations

import socket
import ssl
import zlib
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Self

import httpx

from streamweave_lab.connector_base.http_rules import (
    MAX_REDIRECTS,
    WebOrigin,
    is_redirect,
    is_temporary_status,
    is_web_address,
    may_follow,
    may_get_credentials,
    proxy_for,
    retry_after,
    web_origin,
)
from streamweave_lab.errors import AwayError, ServerError

if TYPE_CHECKING:
    from streamweave_lab.connectors.web.server import WebServer

MAX_RETRY_AFTER_SECONDS = 3600.0
"""The longest wait before a retry, even if the server's Retry-After asks for more."""
_CONNECT_SECONDS = 10.0
_REDIRECTS_WITH_BODY = (307, 308)
"""After any other redirect, a POST would become a GET without its body."""
_MAX_BLOCK_BYTES = 2**16
_MAX_EXCERPT_CHARACTERS = 300
_GZIP_OR_ZLIB = 32 + zlib.MAX_WBITS
"""Makes zlib recognise either of the two headers."""
_DEFAULT_HEADERS = {"Accept": "*/*", "Accept-Encoding": "gzip", "User-Agent": "streamweave-lab"}
_CHECK_CREDENTIALS = "check the token, headers, user and password of the WebServer"
_REMEDY_BY_STATUS = {
    401: _CHECK_CREDENTIALS,
    403: _CHECK_CREDENTIALS,
    409: "the request conflicts with what the server has; leave such items out, or let it accept them again",
    407: "check the user and password in HTTP_PROXY",
    **dict.fromkeys((404, 405, 410, 501), "check the address"),
}
_GATEWAY_STATUSES = (502, 504, 524)
"""With these a proxy says that it has given up on the server behind it. The last is Cloudflare's."""
_BROKEN_TLS = (ssl.SSLEOFError, ssl.SSLZeroReturnError, ssl.SSLSyscallError)
"""These errors of TLS only mean that the connection was cut."""


class TooLargeError(ValueError):
    """An answer has more bytes than were allowed."""


class UnansweredError(AwayError):
    """A request may have reached its server, which may still work on it."""


class Answer:
    """The headers of a response, and its body as it arrives. Close it, or use it in `with`."""

    def __init__(self, response: httpx.Response, url: httpx.URL, server_name: str, server: WebServer) -> None:
        self.status = response.status_code
        self.headers = response.headers
        self.url = url
        """The address that has answered, after all redirects. Its query may be secret."""
        self.server_name = server_name
        """The server's name in messages."""
        self._response = response
        self._server = server

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def blocks(self) -> Iterator[bytes]:
        """Yield the decompressed body as it arrives, at most 64 KiB at a time. Raises: AwayError; ServerError."""
        encoding = self.headers.get("Content-Encoding", "").strip().lower()
        if encoding not in ("", "identity", "gzip", "x-gzip", "deflate"):
            raise ServerError(f"{self.server_name} has packed its answer as {encoding[:40]!r}; only gzip can be read")
        with _translating_errors(self.server_name):
            raw = self._response.iter_raw()
            yield from raw if encoding in ("", "identity") else self._decompress(raw)

    def read(self, max_bytes: int) -> bytes:
        """Return the whole decompressed body. Raises: TooLargeError beyond `max_bytes`; AwayError; ServerError."""
        body = bytearray()
        for block in self.blocks():
            body += block
            if len(body) > max_bytes:
                raise TooLargeError(f"the answer of {self.server_name} has more than {max_bytes:,} bytes")
        return bytes(body)

    def describe(self) -> str:
        """Return a sentence with the status and the beginning of the body, without secrets. This reads the body."""
        body = b""
        with suppress(AwayError, ServerError):
            for block in self.blocks():
                body += block
                if len(body) >= _MAX_BLOCK_BYTES:
                    break
        text = " ".join(self._server.hide(body.decode(errors="replace")).split())
        excerpt = "".join(filter(str.isprintable, text[:_MAX_EXCERPT_CHARACTERS]))
        sentence = f"{self.server_name} answered {_status_text(self.status)}"
        is_html = "html" in self.headers.get("Content-Type", "")
        return f"{sentence} ({excerpt})" if excerpt and not is_html else sentence

    def interrupt(self) -> None:
        """Make a thread that waits in `blocks` return or raise AwayError. Any thread may call this, before `close`."""
        if (stream := self._response.extensions.get("network_stream")) is not None:
            with suppress(OSError):
                # Not SSLSocket.shutdown, which would remove the TLS state that the other thread is using.
                socket.socket.shutdown(stream.get_extra_info("socket"), socket.SHUT_RDWR)

    def close(self) -> None:
        """Release the connection."""
        self._response.close()

    def _decompress(self, raw: Iterator[bytes]) -> Iterator[bytes]:
        """Decompress in small steps. httpx would expand all that has arrived at once, perhaps a thousandfold."""
        decompressor = None
        for compressed in raw:
            has_more_output = False
            while compressed or has_more_output:
                if decompressor is None or decompressor.eof:  # a body may be several gzip streams in a row
                    decompressor = zlib.decompressobj(_GZIP_OR_ZLIB)
                try:
                    block = decompressor.decompress(compressed, _MAX_BLOCK_BYTES)
                except zlib.error:
                    raise ServerError(f"{self.server_name} has sent an answer that cannot be unpacked") from None
                compressed = decompressor.unused_data if decompressor.eof else decompressor.unconsumed_tail
                has_more_output = len(block) == _MAX_BLOCK_BYTES and not decompressor.eof
                if block:
                    yield block
        if decompressor is not None and not decompressor.eof:
            raise AwayError(f"the answer of {self.server_name} ends too early", backoff=True)


class WebClient:
    """The connections of one thread. It keeps no cookies, reads no ~/.netrc, and obeys HTTPS_PROXY and NO_PROXY.

    It uses httpx's transports directly, because httpx.Client logs each address with its query.
    """

    def __init__(self, server: WebServer) -> None:
        self.server = server
        try:
            self.home = httpx.URL(server.url())
        except httpx.InvalidURL:
            raise ServerError(f"{server} is not a valid web address") from None
        if self.home.scheme not in ("http", "https"):
            raise ServerError(f"the address {server} must begin with http:// or https://")
        self._transports: dict[WebOrigin, httpx.HTTPTransport] = {}

    def send(
        self,
        method: str = "GET",
        url: httpx.URL | None = None,
        *,
        headers: Mapping[str, str] | None = None,
        body: bytes | None = None,
        expected: Collection[int] = (),
    ) -> Answer:
        """Send a request, by default to the server's address, and follow redirects.

        The headers of the WebServer replace those of the same name in `headers`. The answer has a status that is 2xx or
        in `expected`.

        Raises: AwayError if trying again may help; otherwise ServerError.
        """
        url = url or self.home
        for _ in range(MAX_REDIRECTS + 1):
            answer = self._send_once(method, url, headers or {}, body)
            if 200 <= answer.status < 300 or answer.status in expected:
                return answer
            with answer:
                if not is_redirect(answer.status, answer.headers):
                    raise error_for_status(answer.status, answer.headers, answer.describe())
                if body is not None and answer.status not in _REDIRECTS_WITH_BODY:
                    raise ServerError(
                        f"{answer.server_name} answered {_status_text(answer.status)}, which would drop the body of "
                        f"the {method}; give the address to which it redirects, or check the login"
                    )
                url = self.resolve_link(url, answer.headers["Location"])
        raise ServerError(f"{self.server} redirects more than {MAX_REDIRECTS} times; it may want a login")

    def resolve_link(self, base: httpx.URL, link: str) -> httpx.URL:
        """Return the address to which a link at `base` leads. Raises: ServerError if it must not be followed."""
        try:
            url = base.join(link)
        except (httpx.InvalidURL, ValueError):
            url = httpx.URL()  # empty, and so refused below
        if not is_web_address(url.scheme, url.host):
            raise ServerError(f"{self.server} points to something that is not a web address")
        if not may_follow(base.scheme, url.scheme, allows_downgrade=False):
            raise ServerError(f"{self.server} points from https to http://{url.host}, which is not secure")
        return url

    def is_home(self, url: httpx.URL) -> bool:
        """Return whether an address has the origin of the server, and so gets its credentials."""
        return may_get_credentials(_origin(url), home=_origin(self.home))

    def close(self) -> None:
        """Release all connections. A later request opens another."""
        while self._transports:
            self._transports.popitem()[1].close()

    def _send_once(self, method: str, url: httpx.URL, extra_headers: Mapping[str, str], body: bytes | None) -> Answer:
        is_home = self.is_home(url)
        server_name = str(self.server)
        if not is_home:
            server_name = f"{url.host} (to which {self.server} points; it gets no credentials)"
        headers = httpx.Headers(_DEFAULT_HEADERS)
        headers.update(httpx.Headers(extra_headers, encoding="utf-8"))
        server = self.server._with_present_login()
        if is_home:
            headers.update(server.request_headers())
            if server.query and server.query is not self.server.query:  # it has come from a function
                url = url.copy_merge_params(server.query.get_secret_value())
        seconds = self.server.timeout
        timeout = httpx.Timeout(seconds, connect=min(seconds, _CONNECT_SECONDS)).as_dict()
        request = httpx.Request(method, url, headers=headers, content=body, extensions={"timeout": timeout})
        with _translating_errors(server_name):
            return Answer(self._transport(url).handle_request(request), url, server_name, server)

    def _transport(self, url: httpx.URL) -> httpx.HTTPTransport:
        if (origin := _origin(url)) not in self._transports:
            if len(self._transports) > MAX_REDIRECTS:  # links to ever new hosts must not pile up connections
                self.close()
            proxy = proxy_for(origin)
            self._transports[origin] = httpx.HTTPTransport(verify=self._tls_context_for(url), proxy=proxy)
        return self._transports[origin]

    def _tls_context_for(self, url: httpx.URL) -> ssl.SSLContext:
        if url.scheme == "http":  # the context is not used, and loading the system's certificates is slow
            return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if self.is_home(url):
            return self.server.ssl_context()
        context = ssl.create_default_context()  # without our own certificate, which is a credential
        if self.server.ca_file is not None:
            context.load_verify_locations(self.server.ca_file)
        return context


def error_for_status(status: int, headers: Mapping[str, str], sentence: str) -> Exception:
    """Return AwayError for a status that may be temporary, and else ServerError. `sentence` describes the answer."""
    wait_seconds = retry_after(headers)
    # Some APIs report their rate limit with 403 instead of 429.
    has_limit_headers = wait_seconds > 0 or headers.get("X-RateLimit-Remaining") == "0"
    is_rate_limited = status == HTTPStatus.FORBIDDEN and has_limit_headers
    if is_rate_limited or is_temporary_status(status, includes_rare=True):
        error_type = UnansweredError if status in _GATEWAY_STATUSES else AwayError
        return retry_error(sentence, wait_seconds, error_type)
    return ServerError(f"{sentence}; {_REMEDY_BY_STATUS.get(status, 'check the address and its parameters')}")


def retry_error(sentence: str, wait_seconds: float, error_type: type[AwayError] = AwayError) -> AwayError:
    """Return the error that makes the run try again. `wait_seconds` is the server's Retry-After, or 0."""
    if wait_seconds > MAX_RETRY_AFTER_SECONDS:
        message = f"{sentence} and asks for a very long wait; it is asked hourly"
        return error_type(message, retry_after=MAX_RETRY_AFTER_SECONDS)
    if wait_seconds:
        return error_type(f"{sentence} and asks to wait {wait_seconds:,.0f} s", retry_after=wait_seconds, backoff=True)
    return error_type(sentence, backoff=True)


@contextmanager
def _translating_errors(server_name: str) -> Iterator[None]:
    """Turn httpx's errors into AwayError or ServerError. Its own messages are not used, because some quote headers."""
    try:
        yield
    except httpx.TransportError as error:
        raise _translate_error(error, server_name) from None


def tls_error(cause: BaseException | None, server_name: str) -> ServerError | None:
    """Return the error for a permanent failure of TLS; None for any other failure."""
    if isinstance(cause, ssl.SSLCertVerificationError):
        message = f"the certificate of {server_name} is not trusted ({cause.verify_message})"
        return ServerError(f"{message}; for a certificate of your own, give the WebServer a ca_file")
    if isinstance(cause, ssl.SSLError) and not isinstance(cause, _BROKEN_TLS):
        message = f"there is no secure connection to {server_name} ({cause.reason})"
        return ServerError(f"{message}; check that it speaks https, and whether it wants a cert_file")
    return None


def _translate_error(error: httpx.TransportError, server_name: str) -> Exception:
    # Find the error of the socket or of TLS, which httpx has wrapped.
    cause: BaseException | None = error
    while cause is not None and not isinstance(cause, OSError):
        cause = cause.__cause__ or cause.__context__
    if (refusal := tls_error(cause, server_name)) is not None:
        return refusal
    if isinstance(error, httpx.LocalProtocolError | httpx.UnsupportedProtocol):
        return ServerError(f"the request to {server_name} is not valid HTTP; check its headers")
    if isinstance(error, httpx.ProxyError):
        message = f"the proxy does not connect to {server_name} ({error}); check HTTPS_PROXY and NO_PROXY"
        is_refused = str(error).startswith(("403", "407"))
        return ServerError(message) if is_refused else AwayError(message, backoff=True)
    if isinstance(error, httpx.TimeoutException):
        error_type = AwayError if isinstance(error, httpx.ConnectTimeout) else UnansweredError
        return error_type(f"{server_name} did not answer in time", backoff=True)
    if isinstance(error, httpx.ConnectError):
        return AwayError(f"there is no connection to {server_name} ({cause or error})", backoff=True)
    return UnansweredError(f"the connection to {server_name} was lost", backoff=True)


def _origin(url: httpx.URL) -> WebOrigin:
    return web_origin(url.scheme, url.host, url.port)


def _status_text(status: int) -> str:
    """Return a status with its name, such as "404 Not Found"."""
    return f"{status} {httpx.codes.get_reason_phrase(status)}".strip()
