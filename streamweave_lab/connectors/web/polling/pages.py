"""Pages: the addresses that one poll goes through."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import date
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote_plus

if TYPE_CHECKING:
    import httpx

    from streamweave_lab.connectors.web.client import WebClient

MOST_EMPTY_PAGES = 1_000
"""So many pages in a row may have no rows. Some APIs filter each page, so an empty one is not always the last."""
_LINK = re.compile(r'<([^<>]*)>((?:[^,<"]|"[^"]*")*)')
_RELATION = re.compile(r';\s*rel\s*=\s*(?:"([^"]*)"|([^\s;]+))', re.IGNORECASE)
_ADDRESS = re.compile(r"https?://|\.{0,2}/|[^?]*\?[^=]*=", re.IGNORECASE)


class Pages:
    """Begins at the server's address with `params`. `url` is the page to read next, or None after the last."""

    def __init__(self, client: WebClient, params: Mapping[str, Any]) -> None:
        self.url: httpx.URL | None = _with_params(client.home, params)
        self.number = 1
        self._read: set[int] = set()
        self._empty = 0

    def turn(self, client: WebClient, answered: httpx.URL, following: Any, *, has_rows: bool) -> None:
        """Go to an address or to other parameters; end at nothing. Raises: ValueError; ServerError."""
        assert self.url is not None  # noqa: S101 - a page was read
        url = _next_url(client, self.url, answered, following)
        if url == self.url and not has_rows:  # some APIs end so
            url = None
        self._read.add(hash(self.url))
        self._empty = 0 if has_rows else self._empty + 1
        if url is not None and hash(url) in self._read:
            raise ValueError("it leads back to a page that was read; let next_page= return None for the last")
        if url is not None and self._empty >= MOST_EMPTY_PAGES:
            raise ValueError(f"{self._empty:,} pages in a row had no rows; let next_page= return None for the last")
        self.url, self.number = url, self.number + 1


def next_link(header: str) -> str | None:
    """Return the address that a Link header calls the next, as in RFC 8288."""
    for address, rest in _LINK.findall(header):
        if (found := _RELATION.search(rest)) and "next" in (found[1] or found[2] or "").lower().split():
            return str(address)
    return None


def checked_address(following: Any) -> Any:
    """Return what `next_page` has found, unless it is a token or a number. Raises: ValueError."""
    if not following or isinstance(following, Mapping) or (isinstance(following, str) and _ADDRESS.match(following)):
        return following
    raise ValueError(
        "next_page= has found something that is not an address; for a token or a number, return its parameter, as in "
        'next_page=lambda page: {"after": page["next"]}'
    )


def _next_url(client: WebClient, asked: httpx.URL, answered: httpx.URL, following: Any) -> httpx.URL | None:
    if not following:
        return None
    if isinstance(following, Mapping):
        return None if any(value in (None, "") for value in following.values()) else _with_params(asked, following)
    url = client.joined(answered, following).copy_with(fragment=None)
    if not client.is_home(url):
        return url
    # Many APIs leave the key out of their links.
    missing = [pair for pair in _pairs(client.home) if _name(pair) not in url.params]
    return url.copy_with(query="&".join([*_pairs(url), *missing]).encode()) if missing else url


def _with_params(url: httpx.URL, params: Mapping[str, Any]) -> httpx.URL:
    """Leave the other parameters as they are spelled, because they may be signed."""
    given = {name: _plain(value) for name, value in params.items() if value is not None}
    if not given:
        return url
    kept = [pair for pair in _pairs(url) if _name(pair) not in given]
    return url.copy_with(query="&".join([*kept, *_pairs(url.copy_with(params=given))]).encode())


def _pairs(url: httpx.URL) -> list[str]:
    return list(filter(None, url.query.decode().split("&")))


def _name(pair: str) -> str:
    return unquote_plus(pair.partition("=")[0])


def _plain(value: Any) -> Any:
    return value.isoformat() if isinstance(value, date) else value


__all__ = ["Pages", "checked_address", "next_link"]
