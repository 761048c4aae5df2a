"""Send GET requests from a thread: follow redirects byte for byte, use proxies, and keep credentials at their host."""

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

_SILENCE = 60
"""After how many seconds without an answer a connection counts as lost."""
_LOOK_FOR_STOP = 0.02
_LARGEST_READ = 2**20
_PUBLIC_HEADERS = ("accept", "accept-encoding", "accept-language", "range", "user-agent")
"""The headers of the user that another host gets. Any other may be a credential, such as X-Api-Key."""
_PUBLIC_OPTIONS = ("proxy", "proxy_auth", "proxy_headers", "ssl", "ssl_context", "timeout", "trust_env", "verify_ssl")


class Answer:
    """The headers of a successful response, and its body as it was sent."""

    def __init__(self, client: Client, response: aiohttp.ClientResponse, first: bytes, redirected: str | None) -> None:
        self.status, self.headers = response.status, response.headers
        self.redirected_to = redirected
        """The host and path that have answered, after a redirect. It may be secret."""
        self._client, self._response, self._first = client, response, first

    def read(self) -> bytes:
        """Return the next bytes; b"" at the end. Raises: DownloadError; InterruptedError."""
        first, self._first = self._first, b""
        content = self._response.content
        return first or (b"" if content.at_eof() else self._client.wait_for(content.read(_LARGEST_READ)))

    def close(self) -> None:
        """Release the connection."""
        self._client.loop.call_soon_threadsafe(self._response.close)


class Client:
    """Requests on behalf of the address `home`, with the options of fsspec's HTTPFileSystem. `stop` ends each wait.

    They run on fsspec's event loop, which has a thread of its own, and never on the loop of a run.
    """

    def __init__(self, home: str, options: Mapping[str, Any], stop: Event) -> None:
        # By default aiohttp ends a download after five minutes.
        timeout = aiohttp.ClientTimeout(total=None, sock_connect=_SILENCE, sock_read=_SILENCE)
        self._system = fsspec.filesystem(
            "http", **{**options, "client_kwargs": {"timeout": timeout, **options.get("client_kwargs", {})}}
        )
        self.loop: asyncio.AbstractEventLoop = self._system.loop
        self.stop = stop
        self._home, self._escapes_anew = URL(home), options.get("encoded") is False
        given = (*_pairs(self._system.client_kwargs.get("headers")), *_pairs(self._system.kwargs.get("headers")))
        self.headers = {name.lower(): value for name, value in given}
        """The headers that the user has given, by their names in lower case."""
        self._abroad: aiohttp.ClientSession | None = None

    def get(self, address: str, headers: Mapping[str, str]) -> Answer:
        """Send one request, with more `headers` in lower case. Raises: DownloadError; InterruptedError."""
        return self.wait_for(self._follow(address, headers))

    def close(self) -> None:
        """Release the session for other hosts."""
        if self._abroad is not None:
            asyncio.run_coroutine_threadsafe(self._abroad.close(), self.loop)

    def wait_for(self, work: Coroutine[Any, Any, T]) -> T:
        """Return the result of `work`. Raises: DownloadError; InterruptedError."""
        future = asyncio.run_coroutine_threadsafe(work, self.loop)
        while not wait([future], _LOOK_FOR_STOP).done:
            if self.stop.is_set() and future.cancel():
                raise InterruptedError("the source was closed")
        try:
            return future.result()
        except (aiohttp.ClientError, TimeoutError) as error:
            raise _explained(error) from None

    async def _follow(self, address: str, headers: Mapping[str, str]) -> Answer:
        options = dict(self._system.kwargs)
        follows, most = options.pop("allow_redirects", True), options.pop("max_redirects", 0) or MAX_REDIRECTS
        url = URL(address) if self._escapes_anew else _exact(address)
        for redirects in range(most + 1):
            response = await self._send(url, options, headers)
            try:
                if not (follows and is_redirect(response.status, response.headers)):
                    _check_status(response, is_abroad=not self._is_home(url))
                    # At once, because aiohttp drops the bytes that it holds when the connection is lost.
                    first = await response.content.read(_LARGEST_READ)
                    return Answer(self, response, first, f"{url.host}{url.path}" if redirects else None)
            except BaseException:
                response.close()
                raise
            response.release()
            options.pop("params", None)
            url = _redirect_target(url, response.headers["Location"])
        raise DownloadError(f"the server redirects more than {most} times; it may want a login")

    async def _send(self, url: URL, options: Mapping[str, Any], more: Mapping[str, str]) -> aiohttp.ClientResponse:
        session, headers = await self._system.set_session(), self.headers
        if not self._is_home(url):
            if self._abroad is None:
                shared = getattr(session, "connector", None)  # it has the user's certificates
                public = _only(_PUBLIC_OPTIONS, self._system.client_kwargs)
                self._abroad = aiohttp.ClientSession(connector=shared, connector_owner=shared is None, **public)
            session, options, headers = self._abroad, _only(_PUBLIC_OPTIONS, options), _only(_PUBLIC_HEADERS, headers)
        elif self._home.raw_user is not None and url.raw_user is None:
            url = URL(str(url).replace("://", f"://{self._home.raw_authority.rpartition('@')[0]}@", 1), encoded=True)
        own = {"allow_redirects": False, "auto_decompress": False, "raise_for_status": False}
        settings = {**options, **own, "headers": {**headers, **more}}
        # Not aiohttp's trust_env, which would also send the passwords of ~/.netrc.
        if {"proxy", "trust_env"}.isdisjoint({*options, *self._system.client_kwargs}):
            settings["proxy"] = proxy_for(url.scheme, f"{url.host}:{url.port}")
        response: aiohttp.ClientResponse = await session.get(url, **settings)
        return response

    def _is_home(self, url: URL) -> bool:
        """Return whether a request to `url` may carry the user's credentials."""
        home = web_origin(self._home.scheme, self._home.host, self._home.port)
        return may_get_credentials(web_origin(url.scheme, url.host, url.port), home=home)


def _exact(address: str) -> URL:
    """Escape only what cannot be sent. aiohttp would escape all anew, which breaks a signature. Raises: ValueError."""
    parts = urlsplit(address)
    if not is_web_address(parts.scheme, parts.hostname):
        raise ValueError("it is not a web address")
    target = re.sub("%(?![0-9A-Fa-f]{2})", "%25", parts.path or "/") + (parts.query and f"?{parts.query}")
    target = re.sub(r"[^!-~]+", lambda found: quote(found[0], errors="surrogateescape"), target)
    return URL(str(URL(f"{parts.scheme}://{parts.netloc}")).removesuffix("/") + target, encoded=True)


def _redirect_target(url: URL, location: str) -> URL:
    """Return where the header Location of an answer from `url` leads. Raises: DownloadError."""
    with suppress(ValueError):
        target = _exact(urljoin(str(url), location))
        if may_follow(url.scheme, target.scheme, allows_downgrade=True):
            return target
    raise DownloadError("the server redirects to something that is not a web address")


def _check_status(response: aiohttp.ClientResponse, *, is_abroad: bool) -> None:
    status = response.status
    who = f"the server redirects to {response.url.host}, which" if is_abroad else "the server"
    if is_temporary_status(status, includes_rare=False):
        raise OutageError(f"{who} answered {status}", retry_after(response.headers))
    if status == 407:
        raise DownloadError("the proxy answered 407; check the user and password in HTTP_PROXY")
    if status not in (200, 203, 204, 206):
        raise DownloadError(f"{who} answered {status}", status)


def _explained(error: Exception) -> DownloadError:
    """Return the error in words of our own, because aiohttp's quote addresses and headers."""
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
        is_unknown = isinstance(error.os_error, socket.gaierror) and error.errno == socket.EAI_NONAME
        return DownloadError(f"{reason}; check its spelling") if is_unknown else OutageError(reason)
    if isinstance(error, TimeoutError):
        return OutageError("the server did not answer in time")
    is_lost = isinstance(error, aiohttp.ClientConnectionError | aiohttp.ClientPayloadError)
    if is_lost and not isinstance(error, aiohttp.ServerFingerprintMismatch):
        return OutageError("the connection was lost")
    return DownloadError(f"the request has failed with {type(error).__name__}")


def _only(names: tuple[str, ...], values: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in values.items() if name in names}


def _pairs(headers: Any) -> list[tuple[str, str]]:
    return list(headers.items() if isinstance(headers, Mapping) else headers or ())


__all__ = ["Answer", "Client"]
