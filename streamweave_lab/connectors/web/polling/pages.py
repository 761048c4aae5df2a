"""Pagination for the source HTTP: which address to request next during one poll.

After each page, the reader finds a pointer to the next one: in the header Link, or with the user's `next_page=`. That
pointer is an address, or a dict of parameters for the same address, or something empty after the last page. `Pages`
turns it into a URL, and ends a poll that would go round in circles.

A server's link is complete, and some APIs refuse a filter beside their page token. But many leave the API key out. So a
link gets only the secret parameters of the user's address. If the server refuses that, it gets all of them, and then
none. An address from a user's function may be made by hand, as "?page=2", so it gets all of them first.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from datetime import date
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote_plus

from streamweave_lab.errors import ServerError
from streamweave_lab.helpers.masking.undeclared_secrets import holds_secret

if TYPE_CHECKING:
    import httpx

    from streamweave_lab.connectors.web.client import Answer, WebClient

MAX_EMPTY_PAGES = 1_000
"""So many pages in a row may have no rows. Some APIs filter each page, so an empty one is not always the last."""
_LINK = re.compile(r'<([^<>]*)>((?:[^,<"]|"[^"]*")*)')
"""One entry of a Link header, such as `<https://…>; rel="next"`: its address, and its parameters."""
_RELATION = re.compile(r';\s*rel\s*=\s*(?:"([^"]*)"|([^\s;]+))', re.IGNORECASE)
_ADDRESS = re.compile(r"https?://|\.{0,2}/|[^?]*\?[^=]*=", re.IGNORECASE)
"""Matches the start of a URL, a path, or a text with a query; not a bare token or number."""
_NEXT_FIELD = re.compile(
    r"(@odata\.|_*)(next|has_?(more|next))([-_]?(page|link|ur[il]|cursor|token|offset|records))*", re.I
)


class Pages:
    """The pages of one poll. `url` is the page to read next, or None after the last.

    The first page is `client.home`, the address that the user has given, with `params` added.
    """

    def __init__(self, client: WebClient, params: Mapping[str, Any], *, has_function: bool) -> None:
        self.url: httpx.URL | None = _with_params(client.home, params)
        self.number = 1
        """The number of the page at `url`, for messages."""
        self._visited: set[int] = set()
        """The hashes of the URLs that this poll has read."""
        self._empty_pages_in_a_row = 0
        self._link: httpx.URL | None = self.url
        """The same page as its pointer names it. `url` has all parameters of the user's address too."""
        first_choices = (_always, _is_secret) if has_function else (_is_secret, _always)
        self._choices: list[Callable[[str], bool]] = [*first_choices, lambda _: False]
        """Each says whether a link gets a parameter of the user's address. The last that has worked comes first."""

    def request(self, client: WebClient, headers: Mapping[str, str]) -> Answer:
        """Request the next page. Raises: AwayError; ServerError."""
        refusals: dict[httpx.URL | None, ServerError] = {}
        for index, choice in enumerate(self._choices):
            if (url := _with_home_params(client, self._link, choice)) not in refusals:
                try:
                    answer = client.send("GET", url, headers=headers)
                except ServerError as error:
                    refusals[url] = error
                else:
                    self._choices.insert(0, self._choices.pop(index))
                    return answer
        raise next(iter(refusals.values()))

    def advance(self, client: WebClient, answered_url: httpx.URL, pointer: Any, *, has_rows: bool) -> None:
        """Move on by the `pointer` of the page that was just read. Raises: ValueError; ServerError.

        `answered_url` is where that page came from after redirects. A relative link starts there.
        """
        assert self.url is not None  # noqa: S101 - a page was read
        self._link = _next_url(client, self.url, answered_url, pointer)
        url = _with_home_params(client, self._link, _always)
        if url == self.url and not has_rows:  # some APIs end with an empty page that points to itself
            url = None
        self._visited.add(hash(self.url))
        self._empty_pages_in_a_row = 0 if has_rows else self._empty_pages_in_a_row + 1
        if url is not None and hash(url) in self._visited:
            raise ValueError("it leads back to a page that was read; let next_page= return None for the last")
        if url is not None and self._empty_pages_in_a_row >= MAX_EMPTY_PAGES:
            raise ValueError(
                f"{self._empty_pages_in_a_row:,} pages in a row had no rows; let next_page= return None for the last"
            )
        self.url = url
        self.number += 1


def next_link(header: str) -> str | None:
    """Return the address that a Link header calls the next, as in RFC 8288."""
    for address, parameters in _LINK.findall(header):
        match = _RELATION.search(parameters)
        if match is None:
            continue
        relations = match[1] or match[2] or ""  # with quotes, or without
        if "next" in relations.lower().split():
            return str(address)
    return None


def next_field(page: Any, depth: int = 3) -> str | None:
    """Return the dotted name of a field by which a page says that another follows, such as "links.next"."""
    if depth and isinstance(page, dict):
        for name, value in page.items():
            if _NEXT_FIELD.fullmatch(str(name)) and value:
                return str(name)
            if inner := next_field(value, depth - 1):
                return f"{name}.{inner}"
    return None


def checked_address(pointer: Any) -> Any:
    """Return the result of `next_page=` if it is a pointer. Raises: ValueError for a bare token or number."""
    if not pointer or isinstance(pointer, Mapping) or (isinstance(pointer, str) and _ADDRESS.match(pointer)):
        return pointer
    raise ValueError(
        "next_page= has found something that is not an address; for a token or a number, return its parameter, as in "
        'next_page=lambda page: {"after": page["next"]}'
    )


def _next_url(client: WebClient, requested_url: httpx.URL, answered_url: httpx.URL, pointer: Any) -> httpx.URL | None:
    """Return the URL that a pointer leads to; None after the last page."""
    if not pointer:
        return None
    if isinstance(pointer, Mapping):
        is_last_page = any(value in (None, "") for value in pointer.values())
        return None if is_last_page else _with_params(requested_url, pointer)
    return client.resolve_link(answered_url, pointer).copy_with(fragment=None)


def _always(_pair: str) -> bool:
    return True


def _is_secret(pair: str) -> bool:
    return holds_secret(f"?{pair}")


def _with_home_params(client: WebClient, url: httpx.URL | None, is_wanted: Callable[[str], bool]) -> httpx.URL | None:
    """Return a URL with the wanted parameters of the user's address that it lacks."""
    if url is None or not client.is_home(url):  # another server must not get the parameters, which may be secret
        return url
    missing = [pair for pair in _query_pairs(client.home) if _pair_name(pair) not in url.params and is_wanted(pair)]
    return url.copy_with(query="&".join([*_query_pairs(url), *missing]).encode()) if missing else url


def _with_params(url: httpx.URL, params: Mapping[str, Any]) -> httpx.URL:
    """Return the URL with these parameters set. The others stay as they are spelled, because they may be signed."""
    new_params = {name: _as_parameter(value) for name, value in params.items() if value is not None}
    if not new_params:
        return url
    kept = [pair for pair in _query_pairs(url) if _pair_name(pair) not in new_params]
    return url.copy_with(query="&".join([*kept, *_query_pairs(url.copy_with(params=new_params))]).encode())


def _query_pairs(url: httpx.URL) -> list[str]:
    """Return the "name=value" parts of the query, still escaped."""
    return list(filter(None, url.query.decode().split("&")))


def _pair_name(pair: str) -> str:
    return unquote_plus(pair.partition("=")[0])


def _as_parameter(value: Any) -> Any:
    return value.isoformat() if isinstance(value, date) else value
