"""The rules that the package's HTTP clients share: redirects, credentials, proxies, and when to try again.

There are two clients. `connectors/files/web/client.py` downloads files with aiohttp, and `connectors/web/client.py`
talks to web APIs with httpx. Each library has its own class for URLs, so these functions take plain values. Where the
two clients differ on purpose, a parameter says how and why. The exporter of metrics and the client of
`sw.attach` also read Retry-After here.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC
from email.utils import parsedate_to_datetime
from typing import NamedTuple
from urllib.request import getproxies, proxy_bypass

from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.network_errors import status_may_pass

MAX_REDIRECTS = 10
"""A client gives up on a request that is redirected more often than this."""
_REDIRECT_STATUSES = (301, 302, 303, 307, 308)
_USUAL_TEMPORARY_STATUSES = (408, 429, 500, 502, 503, 504)
_NUMBER = re.compile(r"[0-9]+(\.[0-9]+)?")
_DEFAULT_PORTS = {"http": 80, "https": 443}


class WebOrigin(NamedTuple):
    """The scheme, host and port of an address. Credentials belong to one origin."""

    scheme: str
    host: str | None
    port: int | None


def web_origin(scheme: str, host: str | None, port: int | None) -> WebOrigin:
    """Return the origin with these parts. A port of None stands for the default port of the scheme."""
    return WebOrigin(scheme, host, _DEFAULT_PORTS.get(scheme) if port is None else port)


def may_get_credentials(target: WebOrigin, *, home: WebOrigin) -> bool:
    """Return whether a request to `target` may carry the credentials that the user has given for `home`.

    Only the same origin gets them, or the same host after the usual upgrade from http to https on the default ports.
    """
    is_upgrade = home == WebOrigin("http", home.host, 80) and target == WebOrigin("https", home.host, 443)
    return target == home or is_upgrade


def is_web_address(scheme: str, host: str | None) -> bool:
    """Return whether an HTTP request can be sent to an address with these parts."""
    return scheme in ("http", "https") and bool(host)


def is_redirect(status: int, headers: Mapping[str, str]) -> bool:
    """Return whether an answer sends the client on to the address in its header Location."""
    return status in _REDIRECT_STATUSES and "Location" in headers


def may_follow(from_scheme: str, to_scheme: str, *, allows_downgrade: bool) -> bool:
    """Return whether a redirect or link may lead from one scheme to the other.

    `allows_downgrade` lets https lead to http. Downloads allow that, because public files often lie on plain mirrors.
    The client for APIs does not, because it would send the user's rows and parameters unencrypted.
    """
    return allows_downgrade or (from_scheme, to_scheme) != ("https", "http")


def proxy_for(origin: WebOrigin) -> str | None:
    """Return the proxy that HTTP_PROXY or HTTPS_PROXY names for a request; None for a direct connection.

    An entry of NO_PROXY may have a port, also the default one. An IPv6 address may stand in brackets.
    """
    proxy = getproxies().get(origin.scheme)
    host = origin.host or ""
    spellings = [host, f"[{host}]"] if ":" in host else [host]
    if not proxy or any(proxy_bypass(f"{each}:{origin.port}") for each in spellings):
        return None
    return proxy if "://" in proxy else f"http://{proxy}"


def is_temporary_status(status: int, *, includes_rare: bool) -> bool:
    """Return whether a request that was answered with this status should be tried again.

    `includes_rare` adds 425 and the other 5xx except 501 and 505, such as 507 (the server's disk is full). A connector
    to an API runs unattended, and so waits for whatever may recover. A download reports such a status at once.
    """
    return status_may_pass(status) if includes_rare else status in _USUAL_TEMPORARY_STATUSES


def parse_http_date(text: str | None) -> float | None:
    """Return a date such as "Wed, 21 Oct 2015 07:28:00 GMT" in seconds since 1970; None if the text is not a date."""
    try:
        moment = parsedate_to_datetime(text or "")
        return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()
    except (ValueError, OverflowError):
        return None


def retry_after(headers: Mapping[str, str]) -> float:
    """Return the seconds to wait that the header Retry-After asks for, as a number or a date; 0 if it asks for none."""
    if _NUMBER.fullmatch(milliseconds := headers.get("Retry-After-Ms", "").strip()):  # OpenAI's and Azure's exact form
        return float(milliseconds) / 1000
    value = headers.get("Retry-After", "").strip()
    if _NUMBER.fullmatch(value):
        return float(value)
    retry_at = parse_http_date(value)
    if retry_at is None:
        return 0.0
    # The date is by the server's clock, which may differ from ours.
    server_now = parse_http_date(headers.get("Date")) or SYSTEM_CLOCK.wall()
    return max(0.0, retry_at - server_now)
