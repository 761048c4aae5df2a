"""Send requests to a WebServer: keep its credentials at its origin, bound its answers, and say why one has failed."""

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

LONGEST_RETRY_AFTER = 3600.0
"""Seconds after which a server is asked again, however long it has asked to wait."""
_CONNECT_SECONDS = 10.0
_KEEP_THE_BODY = (307, 308)
_LARGEST_PIECE, _LONGEST_EXCERPT = 2**16, 300
_GZIP_OR_ZLIB = 32 + zlib.MAX_WBITS
_USUAL_HEADERS = {"Accept": "*/*", "Accept-Encoding": "gzip", "User-Agent": "streamweave-lab"}
_CREDENTIALS = "check the token, headers, user and password of the WebServer"
_REMEDIES = {
    401: _CREDENTIALS,
    403: _CREDENTIALS,
    409: "the request conflicts with what the server has; leave such items out, or let it accept them again",
    407: "check the user and password in HTTP_PROXY",
    **dict.fromkeys((404, 405, 410, 501), "check the address"),
}
_OF_GATEWAYS = (502, 504, 524)
"""With these a proxy says that it has given up on the server behind it. The last is Cloudflare's."""
_BROKEN_TLS = (ssl.SSLEOFError, ssl.SSLZeroReturnError, ssl.SSLSyscallError)


class TooLargeError(ValueError):
    """An answer has more bytes than were allowed."""


class UnansweredError(AwayError):
    """A request may have reached its server, which may still work on it."""


class Answer:
    """The headers of a response, and its body as it arrives. Close it, or use it in `with`."""

    def __init__(self, response: httpx.Response, url: httpx.URL, who: str, server: WebServer) -> None:
        self.status, self.headers = response.status_code, response.headers
        self.url = url
        """The address that has answered, after all redirects. Its query may be secret."""
        self.who = who
        """The server's name in messages."""
        self._response, self._server = response, server

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def pieces(self) -> Iterator[bytes]:
        """Yield the unpacked body as it arrives, at most 64 KiB at a time. Raises: AwayError; ServerError."""
        encoding = self.headers.get("Content-Encoding", "").strip().lower()
        if encoding not in ("", "identity", "gzip", "x-gzip", "deflate"):
            raise ServerError(f"{self.who} has packed its answer as {encoding[:40]!r}; only gzip can be read")
        with _explained(self.who):
            raw = self._response.iter_raw()
            yield from raw if encoding in ("", "identity") else self._unpacked(raw)

    def read(self, most: int) -> bytes:
        """Return the whole body. Raises: TooLargeError beyond `most` unpacked bytes; AwayError; ServerError."""
        body = bytearray()
        for piece in self.pieces():
            body += piece
            if len(body) > most:
                raise TooLargeError(f"the answer of {self.who} has more than {most:,} bytes")
        return bytes(body)

    def sentence(self) -> str:
        """Read the beginning of the body, and return it with the status, without secrets."""
        body = b""
        with suppress(AwayError, ServerError):
            for piece in self.pieces():
                if len(body := body + piece) >= _LARGEST_PIECE:
                    break
        text = " ".join(self._server.hide(body.decode(errors="replace")).split())
        text = "".join(filter(str.isprintable, text[:_LONGEST_EXCERPT]))
        is_for_people = "html" in self.headers.get("Content-Type", "")
        return f"{self.who} answered {_named(self.status)}" + (f" ({text})" if text and not is_for_people else "")

    def interrupt(self) -> None:
        """Make a thread that waits in `pieces` return or raise AwayError. Any thread may call this, before `close`."""
        if (stream := self._response.extensions.get("network_stream")) is not None:
            with suppress(OSError):  # not the method of an SSLSocket, which takes its TLS state from the other thread
                socket.socket.shutdown(stream.get_extra_info("socket"), socket.SHUT_RDWR)

    def close(self) -> None:
        """Release the connection."""
        self._response.close()

    def _unpacked(self, raw: Iterator[bytes]) -> Iterator[bytes]:
        """Unpack in small steps. httpx unpacks all that has arrived at once, which may be a thousand times as much."""
        member = None
        for packed in raw:
            rest, piece = packed, b""
            while rest or (len(piece) == _LARGEST_PIECE and member is not None and not member.eof):
                if member is None or member.eof:
                    member = zlib.decompressobj(_GZIP_OR_ZLIB)
                try:
                    piece = member.decompress(rest, _LARGEST_PIECE)
                except zlib.error:
                    raise ServerError(f"{self.who} has sent an answer that cannot be unpacked") from None
                rest = member.unused_data if member.eof else member.unconsumed_tail
                if piece:
                    yield piece
        if member is not None and not member.eof:
            raise AwayError(f"the answer of {self.who} ends too early", backoff=True)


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
        """Send a request, by default to the server's address, and follow redirects. Its own headers beat `headers`.

        Return an answer whose status is 2xx or `expected`.

        Raises: AwayError if trying again may help; otherwise ServerError.
        """
        url = url or self.home
        for _ in range(MAX_REDIRECTS + 1):
            answer = self._send_once(method, url, headers or {}, body)
            if answer.status // 100 == 2 or answer.status in expected:
                return answer
            with answer:
                if not is_redirect(answer.status, answer.headers):
                    raise error_for(answer.status, answer.headers, answer.sentence())
                if body is not None and answer.status not in _KEEP_THE_BODY:
                    said = f"{answer.who} answered {_named(answer.status)}, which would drop the body of the {method}"
                    raise ServerError(f"{said}; give the address to which it redirects, or check the login")
                url = self.joined(url, answer.headers["Location"])
        raise ServerError(f"{self.server} redirects more than {MAX_REDIRECTS} times; it may want a login")

    def joined(self, base: httpx.URL, link: str) -> httpx.URL:
        """Return the address to which a link at `base` leads. Raises: ServerError if it must not be followed."""
        try:
            url = base.join(link)
        except (httpx.InvalidURL, ValueError):
            url = httpx.URL()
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

    def _send_once(self, method: str, url: httpx.URL, more: Mapping[str, str], body: bytes | None) -> Answer:
        is_home = self.is_home(url)
        who = str(self.server) if is_home else f"{url.host} (to which {self.server} points; it gets no credentials)"
        headers = httpx.Headers(_USUAL_HEADERS)
        headers.update(httpx.Headers(more, encoding="utf-8"))
        headers.update(self.server.request_headers() if is_home else {})
        seconds = self.server.timeout
        timeout = httpx.Timeout(seconds, connect=min(seconds, _CONNECT_SECONDS)).as_dict()
        request = httpx.Request(method, url, headers=headers, content=body, extensions={"timeout": timeout})
        with _explained(who):
            return Answer(self._transport(url).handle_request(request), url, who, self.server)

    def _transport(self, url: httpx.URL) -> httpx.HTTPTransport:
        if (origin := _origin(url)) not in self._transports:
            if len(self._transports) > MAX_REDIRECTS:
                self.close()
            proxy = proxy_for(url.scheme, url.netloc.decode())
            self._transports[origin] = httpx.HTTPTransport(verify=self._tls_for(url), proxy=proxy)
        return self._transports[origin]

    def _tls_for(self, url: httpx.URL) -> ssl.SSLContext:
        if url.scheme == "http":  # it is not used, and loading the system's certificates is slow
            return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if self.is_home(url):
            return self.server.ssl_context()
        context = ssl.create_default_context()  # without our own certificate, which is a credential
        if self.server.ca_file is not None:
            context.load_verify_locations(self.server.ca_file)
        return context


def error_for(status: int, headers: Mapping[str, str], sentence: str) -> Exception:
    """Return AwayError for a status that may pass, and ServerError for any other. `sentence` says who answered what."""
    asked = retry_after(headers)
    is_limited = status == HTTPStatus.FORBIDDEN and (asked or headers.get("X-RateLimit-Remaining") == "0")
    if not (is_temporary_status(status, includes_rare=True) or is_limited):
        return ServerError(f"{sentence}; {_REMEDIES.get(status, 'check the address and its parameters')}")
    return waiting_for(sentence, asked, UnansweredError if status in _OF_GATEWAYS else AwayError)


def waiting_for(sentence: str, asked: float, kind: type[AwayError] = AwayError) -> AwayError:
    """Return the error for an answer that may pass. The server has `asked` to wait so many seconds, or 0."""
    if asked > LONGEST_RETRY_AFTER:
        return kind(f"{sentence} and asks for a very long wait; it is asked hourly", retry_after=LONGEST_RETRY_AFTER)
    if asked:
        return kind(f"{sentence} and asks to wait {asked:,.0f} s", retry_after=asked, backoff=True)
    return kind(sentence, backoff=True)


@contextmanager
def _explained(who: str) -> Iterator[None]:
    """Raise httpx's errors in words of our own, because some of them quote headers."""
    try:
        yield
    except httpx.TransportError as error:
        raise _failure(error, who) from None


def tls_error(cause: BaseException | None, who: str) -> ServerError | None:
    """Return the error for a failure of TLS that will not pass; None for any other failure."""
    if isinstance(cause, ssl.SSLCertVerificationError):
        said = f"the certificate of {who} is not trusted ({cause.verify_message})"
        return ServerError(f"{said}; for a certificate of your own, give the WebServer a ca_file")
    if isinstance(cause, ssl.SSLError) and not isinstance(cause, _BROKEN_TLS):
        said = f"there is no secure connection to {who} ({cause.reason})"
        return ServerError(f"{said}; check that it speaks https, and whether it wants a cert_file")
    return None


def _failure(error: httpx.TransportError, who: str) -> Exception:
    cause: BaseException | None = error
    while cause is not None and not isinstance(cause, OSError):
        cause = cause.__cause__ or cause.__context__
    if (refusal := tls_error(cause, who)) is not None:
        return refusal
    if isinstance(error, httpx.LocalProtocolError | httpx.UnsupportedProtocol):
        return ServerError(f"the request to {who} is not valid HTTP; check its headers")
    if isinstance(error, httpx.ProxyError):
        said = f"the proxy does not connect to {who} ({error}); check HTTPS_PROXY and NO_PROXY"
        return ServerError(said) if str(error).startswith(("403", "407")) else AwayError(said, backoff=True)
    if isinstance(error, httpx.TimeoutException):
        kind = AwayError if isinstance(error, httpx.ConnectTimeout) else UnansweredError
        return kind(f"{who} did not answer in time", backoff=True)
    if isinstance(error, httpx.ConnectError):
        return AwayError(f"there is no connection to {who} ({cause or error})", backoff=True)
    return UnansweredError(f"the connection to {who} was lost", backoff=True)


def _origin(url: httpx.URL) -> WebOrigin:
    return web_origin(url.scheme, url.host, url.port)


def _named(status: int) -> str:
    return f"{status} {httpx.codes.get_reason_phrase(status)}".strip()


__all__ = ["Answer", "TooLargeError", "UnansweredError", "WebClient", "error_for", "tls_error", "waiting_for"]
