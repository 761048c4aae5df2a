"""The HTTP client of downloads: blocking GET requests for a reader's thread, made with aiohttp.

Only `Download` uses it. The client takes the `storage_options=`, which are those of fsspec's HTTPFileSystem, and
runs each request on fsspec's event loop. It follows redirects itself, for two reasons: the user's credentials must not
reach another host, and a signed address must be sent byte for byte. The origin (scheme, host and port) of the user's
address is called "home". Errors of aiohttp become DownloadError, or OutageError if a retry may help.
"""

from __future__ import annotations

import asyncio
import re
import socket
from collections.abc import Coroutine, Mapping
from concurrent.futures import wait
from contextlib import suppress
from threading import Event
from typing import Any, TypeVar
from urllib.parse import quote, urljoin, urlsplit

import aiohttp
import fsspec
from yarl import URL

from streamweave_lab.connector_base.http_rules import (
    MAX_REDIRECTS,
    is_redirect,
    is_temporary_status,
    is_web_address,
    may_follow,
    may_get_credentials,
    proxy_for,
    retry_after,
    web_origin,
)
from streamweave_lab.connectors.files.web.errors import DownloadError, OutageError

T = TypeVar("T")

_SILENCE_SECONDS = 60
"""After how many seconds without an answer a connection counts as lost."""
_STOP_POLL_SECONDS = 0.02
_MAX_READ_BYTES = 2**20
_PUBLIC_HEADERS = ("accept", "accept-encoding", "accept-language", "range", "user-agent")
"""The headers of the user that another host gets. Any other may be a credential, such as X-Api-Key."""
_PUBLIC_OPTIONS = ("proxy", "proxy_auth", "proxy_headers", "ssl", "ssl_context", "timeout", "trust_env", "verify_ssl")
"""The options of the user that apply to another host too. Any other may be a credential, such as auth."""


class Answer:
    """The headers of a successful response, and its body as it was sent."""

    def __init__(
        self, client: Client, response: aiohttp.ClientResponse, first_bytes: bytes, redirected_to: str | None
    ) -> None:
        self.status = response.status
        self.headers = response.headers
        self.redirected_to = redirected_to
        """The host and path that have answered, after a redirect. It may be secret."""
        self._client = client
        self._response = response
        self._first_bytes = first_bytes
        """The beginning of the body, which was received already, until `read` has returned it."""

    def read(self) -> bytes:
        """Return the next bytes; b"" at the end. Raises: DownloadError; InterruptedError."""
        if self._first_bytes:
            data, self._first_bytes = self._first_bytes, b""
            return data
        content = self._response.content
        if content.at_eof():
            return b""
        return self._client.wait_for(content.read(_MAX_READ_BYTES))

    def close(self) -> None:
        """Release the connection."""
        self._client.loop.call_soon_threadsafe(self._response.close)


class Client:
    """Sends the requests for the address `home`, with the user's `options`. Setting `stop` interrupts every wait.

    Requests run on fsspec's event loop, which has a thread of its own, and never on the loop of a run.
    """

    def __init__(self, home: str, options: Mapping[str, Any], stop: Event) -> None:
        # By default aiohttp ends a download after five minutes.
        timeout = aiohttp.ClientTimeout(total=None, sock_connect=_SILENCE_SECONDS, sock_read=_SILENCE_SECONDS)
        client_kwargs = {"timeout": timeout, **options.get("client_kwargs", {})}
        self._file_system = fsspec.filesystem("http", **{**options, "client_kwargs": client_kwargs})
        self.loop: asyncio.AbstractEventLoop = self._file_system.loop
        self.stop = stop
        self._home = URL(home)
        self._lets_aiohttp_escape = options.get("encoded") is False  # the user has asked for it
        session_headers = _header_pairs(self._file_system.client_kwargs.get("headers"))
        request_headers = _header_pairs(self._file_system.kwargs.get("headers"))
        self.headers = {name.lower(): value for name, value in session_headers + request_headers}
        """The headers that the user has given, by their names in lower case."""
        self._other_hosts_session: aiohttp.ClientSession | None = None
        """A session without the user's credentials, made at the first redirect to another host."""

    def get(self, address: str, headers: Mapping[str, str]) -> Answer:
        """GET with the user's headers and these, named in lower case. Raises: DownloadError; InterruptedError."""
        return self.wait_for(self._get_with_redirects(address, headers))

    def close(self) -> None:
        """Release the session for other hosts."""
        if self._other_hosts_session is not None:
            asyncio.run_coroutine_threadsafe(self._other_hosts_session.close(), self.loop)

    def wait_for(self, work: Coroutine[Any, Any, T]) -> T:
        """Run `work` on fsspec's loop, and return its result. Raises: DownloadError; InterruptedError after `stop`."""
        future = asyncio.run_coroutine_threadsafe(work, self.loop)
        while not wait([future], _STOP_POLL_SECONDS).done:
            if self.stop.is_set() and future.cancel():
                raise InterruptedError("the source was closed")
        try:
            return future.result()
        except (aiohttp.ClientError, TimeoutError) as error:
            raise _download_error(error) from None

    async def _get_with_redirects(self, address: str, headers: Mapping[str, str]) -> Answer:
        options = dict(self._file_system.kwargs)
        follows_redirects = options.pop("allow_redirects", True)
        max_redirects = options.pop("max_redirects", 0) or MAX_REDIRECTS
        url = URL(address) if self._lets_aiohttp_escape else _exact_url(address)
        for redirects in range(max_redirects + 1):
            response = await self._send(url, options, headers)
            try:
                if not (follows_redirects and is_redirect(response.status, response.headers)):
                    _check_status(response, is_other_host=not self._is_home(url))
                    # Read at once, because aiohttp drops the bytes that it holds when the connection is lost.
                    first_bytes = await response.content.read(_MAX_READ_BYTES)
                    return Answer(self, response, first_bytes, f"{url.host}{url.path}" if redirects else None)
            except BaseException:
                response.close()
                raise
            response.release()
            options.pop("params", None)  # they belong to the first address only
            url = _redirect_target(url, response.headers["Location"])
        raise DownloadError(f"the server redirects more than {max_redirects} times; it may want a login")

    async def _send(
        self, url: URL, options: Mapping[str, Any], extra_headers: Mapping[str, str]
    ) -> aiohttp.ClientResponse:
        """Send a single request. It has the user's credentials only if it goes home."""
        session = await self._file_system.set_session()
        headers = self.headers
        if not self._is_home(url):
            session = self._session_without_credentials(session)
            options = _select(_PUBLIC_OPTIONS, options)
            headers = _select(_PUBLIC_HEADERS, headers)
        elif self._home.raw_user is not None and url.raw_user is None:  # a redirect has dropped the "user:password@"
            login = self._home.raw_authority.rpartition("@")[0]
            url = URL(str(url).replace("://", f"://{login}@", 1), encoded=True)
        fixed_options = {"allow_redirects": False, "auto_decompress": False, "raise_for_status": False}
        settings = {**options, **fixed_options, "headers": {**headers, **extra_headers}}
        # Look up a proxy, unless the user has one. aiohttp's trust_env would also send the passwords of ~/.netrc.
        if {"proxy", "trust_env"}.isdisjoint({*options, *self._file_system.client_kwargs}):
            settings["proxy"] = proxy_for(web_origin(url.scheme, url.host, url.port))
        response: aiohttp.ClientResponse = await session.get(url, **settings)
        return response

    def _session_without_credentials(self, home_session: aiohttp.ClientSession) -> aiohttp.ClientSession:
        if self._other_hosts_session is None:
            connector = getattr(home_session, "connector", None)  # it has the user's certificates
            public_options = _select(_PUBLIC_OPTIONS, self._file_system.client_kwargs)
            self._other_hosts_session = aiohttp.ClientSession(
                connector=connector, connector_owner=connector is None, **public_options
            )
        return self._other_hosts_session

    def _is_home(self, url: URL) -> bool:
        """Return whether a request to `url` may carry the user's credentials."""
        home = web_origin(self._home.scheme, self._home.host, self._home.port)
        return may_get_credentials(web_origin(url.scheme, url.host, url.port), home=home)


def _exact_url(address: str) -> URL:
    """Return a URL in which only what cannot be sent is escaped.

    aiohttp would escape everything anew, which breaks the signature of a signed address. Raises: ValueError.
    """
    parts = urlsplit(address)
    if not is_web_address(parts.scheme, parts.hostname):
        raise ValueError("it is not a web address")
    target = re.sub("%(?![0-9A-Fa-f]{2})", "%25", parts.path or "/")  # a "%" that begins no escape
    if parts.query:
        target += f"?{parts.query}"
    # Escape spaces, control characters and all beyond ASCII.
    target = re.sub(r"[^!-~]+", lambda match: quote(match[0], errors="surrogateescape"), target)
    origin = str(URL(f"{parts.scheme}://{parts.netloc}")).removesuffix("/")
    return URL(origin + target, encoded=True)


def _redirect_target(url: URL, location: str) -> URL:
    """Return where the header Location of an answer from `url` leads. Raises: DownloadError."""
    with suppress(ValueError):
        target = _exact_url(urljoin(str(url), location))
        if may_follow(url.scheme, target.scheme, allows_downgrade=True):
            return target
    raise DownloadError("the server redirects to something that is not a web address")


def _check_status(response: aiohttp.ClientResponse, *, is_other_host: bool) -> None:
    """Raise OutageError for a status that is worth a retry, and DownloadError for any other that brings no file."""
    status = response.status
    who = f"the server redirects to {response.url.host}, which" if is_other_host else "the server"
    if is_temporary_status(status, includes_rare=False):
        raise OutageError(f"{who} answered {status}", retry_after(response.headers))
    if status == 407:
        raise DownloadError("the proxy answered 407; check the user and password in HTTP_PROXY")
    if status not in (200, 203, 204, 206):
        raise DownloadError(f"{who} answered {status}", status)


def _download_error(error: Exception) -> DownloadError:
    """Translate an error of aiohttp. Its own message is not used, because that quotes addresses and headers."""
    if isinstance(error, aiohttp.ClientHttpProxyError):
        reason = f"the proxy answered {error.status}; check HTTPS_PROXY and NO_PROXY"
        return OutageError(reason) if is_temporary_status(error.status, includes_rare=False) else DownloadError(reason)
    if isinstance(error, aiohttp.ClientSSLError):
        cause = getattr(error, "certificate_error", None) or error.os_error
        remedy = 'for a certificate of your own, give storage_options={"ssl": context}'
        return DownloadError(f"there is no secure connection to {error.host} ({cause}); {remedy}")
    if isinstance(error, aiohttp.ClientConnectorError):
        proxy = "the proxy " if isinstance(error, aiohttp.ClientProxyConnectionError) else ""
        reason = f"there is no connection to {proxy}{error.host}:{error.port} ({error.strerror})"
        is_unknown_host = isinstance(error.os_error, socket.gaierror) and error.errno == socket.EAI_NONAME
        return DownloadError(f"{reason}; check its spelling") if is_unknown_host else OutageError(reason)
    if isinstance(error, TimeoutError):
        return OutageError("the server did not answer in time")
    is_lost = isinstance(error, aiohttp.ClientConnectionError | aiohttp.ClientPayloadError)
    if is_lost and not isinstance(error, aiohttp.ServerFingerprintMismatch):
        return OutageError("the connection was lost")
    return DownloadError(f"the request has failed with {type(error).__name__}")


def _select(names: tuple[str, ...], values: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in values.items() if name in names}


def _header_pairs(headers: Any) -> list[tuple[str, str]]:
    """Return headers as a list of pairs. aiohttp takes a mapping, pairs or None."""
    if isinstance(headers, Mapping):
        return list(headers.items())
    return list(headers or ())
