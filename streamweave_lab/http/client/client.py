"""The HTTP client that talks to the server of a run, for `sw.attach()` and the command line.

`address`, `bearer` and `trusted` turn the user's URL, token and certificates into the arguments of `HttpClient`. It
returns the JSON of an answer, and turns each failure into an error that says what to do:

- `LostError`: no answer came. `BusyError`: the server asks for a pause. The caller may try again after both.
- `RefusedRequest`: the run has answered with an error document.
- `NotAllowedError`: the token was refused. `UnreachableError`: something other than a run has answered.
"""

from __future__ import annotations

import json
import os
import socket
import ssl
from collections.abc import Generator, Mapping
from contextlib import suppress
from http import HTTPStatus
from pathlib import Path
from typing import Any, Self

from pydantic import SecretStr
from pydantic_core import to_json

from streamweave_lab.config.text import UnreadableFileError, clean_environ, read_secret, reason_of, strip_secret
from streamweave_lab.connector_base.http_rules import retry_after
from streamweave_lab.errors import NotAllowedError, RemoteError, UnreachableError
from streamweave_lab.helpers.extras import needing

# `from streamweave_lab import *` imports this module, and must work without httpx. Its use raises MissingExtraError.
try:
    import httpx
    from httpx import Auth
except ModuleNotFoundError:
    Auth = object  # type: ignore[assignment, misc]  # only to define Bearer

CONNECT_SECONDS = 10.0
_DEFAULT_RETRY_SECONDS = 1.0
"""The pause after a busy answer that names none."""
ANSWER_SECONDS = 5.0
"""The longest time for an answer, besides the time that the server was asked to wait."""

_STANDBY_RETRIES = 10
"""How often a request that a standby has refused is repeated, because the address may stand for the leader too."""

_JSON_TYPES = ("application/json", "application/problem+json")
_GATEWAY_STATUSES = (HTTPStatus.BAD_GATEWAY, HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT)
_AUTH_STATUSES = (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN, HTTPStatus.PROXY_AUTHENTICATION_REQUIRED)


class LostError(UnreachableError):
    """No answer came. `sent` says whether the request may have arrived."""

    def __init__(self, message: str, *, sent: bool, code: str | None = None) -> None:
        self.sent = sent
        super().__init__(message, code=code)


class StandbyError(LostError):
    """No leader has answered, but only a coordinator that waits to take over. It has done nothing."""


class BusyError(RemoteError):
    """The server asks for fewer requests; the next one may be sent after `seconds`."""

    def __init__(self, message: str, seconds: float) -> None:
        self.seconds = seconds
        super().__init__(message, code="busy")


class RefusedRequest(Exception):  # noqa: N818 - callers turn it into an error of the package
    """The run refused a request. `document` is its answer (RFC 9457), `kind` the name that programs know it by."""

    def __init__(self, status: int, document: dict[str, Any]) -> None:
        self.status = status
        self.document = document
        # The type of a run's problem is "urn:streamweave:problem:<kind>". The kind is "" for anybody else's answer.
        self.kind = str(document.get("type", "")).partition(":problem:")[2]
        super().__init__(str(document.get("detail") or document.get("title") or f"HTTP status {status}"))


class HttpClient:
    """Sends requests to one process. Use it on one event loop only, since its connections belong to that loop."""

    def __init__(self, url: str, bearer: Bearer, trusted: Trusted) -> None:
        with needing("attach()", "remote"):
            from httpx import AsyncClient
        self.url = self.given_url = url
        self._bearer = bearer
        self._trusted = trusted
        if url.startswith("http://"):
            # No TLS is needed. An empty context saves the time for loading the system's certificates.
            trusted = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        # trust_env=False: no proxy of the environment may see the token, and no .netrc may replace it.
        self._client = AsyncClient(auth=bearer, verify=trusted, trust_env=False, headers={"Accept": "application/json"})

    def clone(self) -> Self:
        """Return a new client for the given address, with the same token."""
        return type(self)(self.given_url, self._bearer, self._trusted)

    async def get(self, path: str, wait: float = 0.0, seconds: float = ANSWER_SECONDS) -> Any:
        """Return the JSON of the answer, which may take `wait` + `seconds` to come.

        `wait` asks the server to hold its answer for up to that long, until an operation such as a drain has ended.

        Raises: UnreachableError, NotAllowedError, BusyError, RefusedRequest.
        """
        return await self._request("GET", self.url, path, wait, seconds)

    async def post(self, path: str, body: dict[str, Any], key: str, wait: float) -> Any:
        """Send a command. It is carried out once, however often it is sent with this `key`. Otherwise like `get`."""
        return await self._request(
            "POST",
            self.url,
            path,
            wait,
            ANSWER_SECONDS,
            content=to_json(body),
            headers={
                "Content-Type": "application/json",
                "Idempotency-Key": key,
            },
        )

    async def close(self) -> None:
        """Close the connections."""
        await self._client.aclose()

    async def _request(self, method: str, url: str, path: str, wait: float, seconds: float, **options: Any) -> Any:
        for _ in range(_STANDBY_RETRIES):
            with suppress(StandbyError):
                return await self._send(method, url, path, wait, seconds, **options)
        return await self._send(method, url, path, wait, seconds, **options)

    async def _send(self, method: str, url: str, path: str, wait: float, seconds: float, **httpx_options: Any) -> Any:
        timeout = httpx.Timeout(seconds + wait, connect=CONNECT_SECONDS)
        params = {"wait": f"{wait:g}"} if wait else None
        try:
            answer = await self._client.request(method, url + path, params=params, timeout=timeout, **httpx_options)
        except httpx.ConnectTimeout:
            raise LostError(f"nothing answers at {url}: no connection in time", sent=False) from None
        except httpx.ConnectError as error:
            raise self._why_no_connection(error, url) from None
        except httpx.TimeoutException:
            raise LostError(f"the process at {url} does not answer in time", sent=True) from None
        except httpx.TransportError:
            code = "tls" if url.startswith("http:") else None  # a TLS server cuts a plain connection
            raise LostError(f"the connection to {url} was cut", sent=True, code=code) from None
        if self._client.is_closed:  # `close` misses a connection that is still being made
            await answer.extensions["network_stream"].aclose()
        if answer.is_redirect or not answer.headers.get("content-type", "").startswith(_JSON_TYPES):
            raise _not_a_run_error(answer, url)
        try:
            document = json.loads(answer.content)
        except ValueError:
            document = None
        if not answer.is_success:
            raise self._error_for(answer, document, url)
        if document is None:
            raise UnreachableError(f"what answers at {url} is not a run: its answer is not JSON", code="address")
        return document

    def _error_for(self, answer: httpx.Response, document: Any, url: str) -> Exception:
        """Return the error for an answer in JSON whose status is not a success."""
        refused = RefusedRequest(answer.status_code, document if isinstance(document, dict) else {})
        if answer.status_code in _AUTH_STATUSES and not refused.kind:
            return _not_a_run_error(answer, url)
        if answer.status_code == HTTPStatus.UNAUTHORIZED:
            return NotAllowedError(
                f"the run at {url} needs a token: give it as token=, or name its file in STREAMWEAVE_TOKEN_FILE"
                if self._bearer._token is None
                else f"the run at {url} refuses the token: it is not the token of its server"
            )
        if refused.kind == "standby":
            return StandbyError(f"{url}: {refused}", sent=False)
        if refused.kind == "host":  # the Host header has none of the names that the server allows
            return UnreachableError(f"the run at {url} does not accept this host name: {refused}", code="host")
        if refused.kind == "connections" or answer.status_code == HTTPStatus.TOO_MANY_REQUESTS:
            seconds = retry_after(answer.headers) or _DEFAULT_RETRY_SECONDS
            what = "connections" if refused.kind == "connections" else "requests"
            return BusyError(f"{url} gets too many {what}", seconds)
        return refused

    def _why_no_connection(self, error: httpx.ConnectError, url: str) -> LostError:
        """Return an error for the user, from the first known error among the causes of this one."""
        cause: BaseException | None = error
        while cause is not None:
            if isinstance(cause, ssl.SSLCertVerificationError):
                why = cause.verify_message.rstrip(".")
                return LostError(
                    f"the certificate of {url} is not trusted: {why}; name its authority's file with verify=",
                    sent=False,
                    code="tls",
                )
            if isinstance(cause, ssl.SSLError):
                return LostError(f"{url} does not speak TLS; is it served as http?", sent=False, code="tls")
            if isinstance(cause, socket.gaierror):
                return LostError(f"{url} cannot be reached: there is no such host", sent=False, code="address")
            cause = cause.__context__  # httpcore hides the cause with "from None"
        return LostError(f"nothing answers at {url}: no process listens there", sent=False, code="closed")


def _not_a_run_error(answer: httpx.Response, url: str) -> RemoteError:
    """Return the error for an answer that no run has sent, but a proxy or another server."""
    status = answer.status_code
    path = answer.request.url.path
    if answer.has_redirect_location:
        location = str(answer.headers["location"]).partition("?")[0]
        return UnreachableError(
            f"{url} is not a run but redirects to {location}: use that address if the run is served there; if it is "
            f"a login page, connect to the process directly, without the proxy",
            code="proxy",
        )
    if status in _AUTH_STATUSES:
        return NotAllowedError(
            f"a proxy in front of {url} refuses the request with HTTP status {status}: connect to the process "
            f"directly, or let the proxy pass on requests that have a bearer token",
            code="proxy",
        )
    if status in _GATEWAY_STATUSES:
        return UnreachableError(
            f"a proxy answers at {url}, but does not reach the run behind it: HTTP status {status}", code="proxy"
        )
    content_type = answer.headers.get("content-type") or "nothing"
    return UnreachableError(
        f"what answers at {url} is not a run: {path} gave HTTP status {status}, {content_type}", code="address"
    )


# --- The token ---

_TOKEN_VARIABLE = "STREAMWEAVE_TOKEN"  # noqa: S105 - the name of a variable
_TOKEN_FILE_VARIABLE = "STREAMWEAVE_TOKEN_FILE"  # noqa: S105 - the name of a variable


class Bearer(Auth):
    """Sends a token. If the token comes from a file and is refused, the file is read again: it may have a new one."""

    def __init__(self, token: SecretStr | None, file: Path | None = None) -> None:
        self._token = token
        self._file = file

    def auth_flow(self, request: httpx.Request) -> Generator[httpx.Request, httpx.Response, None]:
        """Send the request with the token. httpx calls this."""
        sent_token = self._add_token(request)
        answer = yield request
        if answer.status_code == httpx.codes.UNAUTHORIZED and self._file is not None:
            try:
                new_token = _read_token(self._file)
            except NotAllowedError:
                return  # the caller gets the refusal
            if new_token != sent_token:  # not self._token, which another request may have read again meanwhile
                self._token = new_token
                self._add_token(request)
                yield request

    def _add_token(self, request: httpx.Request) -> SecretStr | None:
        """Put the token into the request, and return the token that was used."""
        token = self._token
        if token is not None:
            request.headers["Authorization"] = f"Bearer {token.get_secret_value()}"
        return token


def bearer(
    token: str | None, token_file: str | os.PathLike[str] | None, environ: Mapping[str, str] = os.environ
) -> Bearer:
    """Return a Bearer for the first that is set of `token`, `token_file`, STREAMWEAVE_TOKEN_FILE and STREAMWEAVE_TOKEN.

    Raises: NotAllowedError if a file cannot be read, or if the text cannot be a token.
    """
    environ = clean_environ(environ)  # without the byte-order mark and CRs of a Windows file of variables
    if token is not None:
        return Bearer(_validated_token(token, "the given token"))
    file = token_file or environ.get(_TOKEN_FILE_VARIABLE)
    if file:
        return Bearer(_read_token(Path(file)), Path(file))
    if environ.get(_TOKEN_VARIABLE):
        return Bearer(_validated_token(environ[_TOKEN_VARIABLE], _TOKEN_VARIABLE))
    return Bearer(None)


def _read_token(file: Path) -> SecretStr:
    try:
        text = read_secret(file)
    except UnreadableFileError as error:
        raise NotAllowedError(f"the token cannot be read from {file}: {error}") from None
    return _validated_token(text, str(file))


def _validated_token(text: str, source: str) -> SecretStr:
    text = strip_secret(text).strip()
    if not text or not text.isascii() or not text.isprintable() or " " in text:
        raise NotAllowedError(f"{source} is not a token: a token is one word of ASCII characters")
    return SecretStr(text)


# --- The address and the certificates ---

Trusted = bool | ssl.SSLContext
"""The certificates to trust, as httpx takes them: True for the usual ones, False for any, or a context."""
Verify = bool | str | os.PathLike[str] | ssl.SSLContext
"""The same as a user gives it, who may also name a file or folder of certificates."""


def address(url: str) -> str:
    """Return `url` without a slash at its end, and with http:// if it has no scheme.

    Raises: ValueError, which never repeats what could be a secret.
    """
    with needing("attach()", "remote"):
        from httpx import URL
    try:
        text = url.strip()
        if text and "://" not in text:
            text = f"http://{text}"
        parsed = URL(text)
    except (httpx.InvalidURL, TypeError, AttributeError):
        raise ValueError("the address of a run looks like http://127.0.0.1:8080") from None
    if parsed.userinfo or parsed.query or parsed.fragment:
        raise ValueError(
            "the address of a run has no user, no password and no query, such as http://127.0.0.1:8080; "
            "give the token as token="
        )
    if parsed.scheme not in ("http", "https") or not parsed.host:
        raise ValueError(f"{url!r} is not the address of a run, such as http://127.0.0.1:8080")
    return str(parsed).rstrip("/")


def trusted(verify: Verify) -> Trusted:
    """Return `verify` as httpx takes it: a file or folder of certificates becomes an SSLContext.

    Raises: ValueError if the certificates cannot be read.
    """
    if isinstance(verify, bool | ssl.SSLContext):
        return verify
    path = Path(verify)
    try:
        return ssl.create_default_context(capath=path) if path.is_dir() else ssl.create_default_context(cafile=path)
    except ssl.SSLError:
        raise ValueError(f"verify={str(path)!r} cannot be used: it holds no certificate in PEM form") from None
    except OSError as error:
        raise ValueError(f"verify={str(path)!r} cannot be used: {reason_of(error)}") from None
