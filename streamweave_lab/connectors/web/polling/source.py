"""HTTP: the source that polls a web API.

This class checks and keeps the arguments. The requests are made by a `PollReader` in a thread. The engine replaces that
reader after each outage, so whatever must outlast an outage is kept here, in a `PollingState`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import date, datetime
from importlib import import_module
from math import inf
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.server import ServerArgument
from streamweave_lab.connector_base.splits.reader import SplitReader
from streamweave_lab.connectors.messages.formats import Format
from streamweave_lab.connectors.messages.source import MAX_BYTES, MessageSource
from streamweave_lab.connectors.web.polling.cursor import checked_cursor
from streamweave_lab.connectors.web.server import WebServer
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.user_functions import check_function
from streamweave_lab.graph.fields.picking import Names, picker
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.helpers.durations import Duration, seconds_above_zero
from streamweave_lab.helpers.extras import needing

if TYPE_CHECKING:
    from streamweave_lab.connectors.web.polling.reader import Poll

T = TypeVar("T")


@dataclass
class PollingState:
    """The state that outlives a reader.

    A poll is one pass over all pages. If it began anew after each HTTP 429, one with many pages might never end.
    """

    position: Any = None
    """The last position that a reader has given to the engine: the cursor, and the digests of sent rows."""
    poll: Poll | None = None
    """The poll that is under way; None between two polls."""
    next_poll_at: float = -inf
    has_checked_next_field: bool = False
    """Whether a page was checked for the field that `next_page=` names. Only the first is, to warn of a typo."""
    warned_causes: set[str] = field(default_factory=set)
    """The causes of skipped rows that were reported. Each is reported once."""


class HTTP(MessageSource[T, WebServer]):
    """Asks a web API by GET `every` so many seconds, and sends the rows of all its pages.

        HTTP("orders", url, items="rows", cursor="updated", key="id", params=lambda since: {"since": since})

    - `items`: the field or function that gives the rows of a page. By default a page is a list of rows, or one.
    - `next_page`: the field or function that gives the next address; a function may return parameters instead. By
      default the Link header is followed, and a field such as `next` gets a warning.
    - `cursor`: the field or function of a row that grows, such as its time of change. Rows that were sent are skipped,
      and so are those below `start`. Checkpoints keep it, and remember the newest 10,000 rows.
    - `key`: what identifies a row, instead of its whole content. Without a cursor, keys of the last poll are skipped.
    - `params`: the parameters for the first page, or a function of the cursor that returns them. None is left out.
    - `follow=False` polls once, and ends.

    With a cursor, a resumed run repeats the poll that was under way, and loses nothing. A row or page that cannot be
    read leaves by the port `error`; after such a page, the next poll begins at the same cursor.

    The API may also give rows whose cursor is not above the highest so far:

    - A new row is sent.
    - A changed row that still has the highest cursor is sent again. With `key`, once a row has changed in two
      consecutive polls, a further change is sent only when two polls have returned it.
    - A changed row below the highest cursor is skipped, with one warning `source.gap`; without a warning if `key` is
      the cursor. To get each change, name the changing fields in `key` too.
    - If there are more rows than before among those that are no longer remembered, they are skipped, with one warning.

    With neither `cursor` nor `key`, every poll sends all rows. With a cursor, the 10,000 remembered rows are the newest
    that the API still returns.

    **Pagination.**

    - `source.one_page` warns if a response names a next page and you have not passed `next_page`.
    - Pages in descending order need a `lag` that spans all rows of a poll.
    - The query string of your address is treated as a secret, but `params` are not.
    - When the server links to the next page, the source adds only the secret parameters of your address that the link
      lacks, such as `api_key`. If the server rejects that request, the source tries all parameters, and then none.
    - An address that a `next_page` function returns is tried with all parameters first.
    """

    _server_type = WebServer  # the base class turns an address into this
    _can_be_bounded = True  # tells the base class that follow=False makes it end

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        *,
        every: Duration = 60,
        items: Callable[[Any], Iterable[Any] | None] | str | None = None,
        next_page: Callable[[Any], str | Mapping[str, Any] | None] | str | None = None,
        cursor: Callable[[Any], Any] | str | None = None,
        key: Callable[[Any], Any] | Names | None = None,
        params: Mapping[str, Any] | Callable[[Any], Mapping[str, Any] | None] | None = None,
        start: float | str | date | None = None,
        follow: bool = True,
        config: type[Config] | None = None,
        format: Format = "json",  # noqa: A002 - the usual name for this argument
        types: Any = None,
        envelope: bool = False,
        max_bytes: int = MAX_BYTES,
        time: Callable[[T], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration | None = None,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
    ) -> None:
        with needing("HTTP", "web", "httpx"):
            import_module("httpx")
        super().__init__(
            name,
            server,
            config=config,
            format=format,
            types=types,
            envelope=envelope,
            max_bytes=max_bytes,
            time=time,
            zone=zone,
            lag=lag,
            idle_after=idle_after,
            ahead=ahead,
        )
        self.every = seconds_above_zero(self, "every", every)
        self.follow = follow
        self.items = picker(self, "items", items)
        self.key = picker(self, "key", key)
        self.cursor = picker(self, "cursor", cursor)
        if not isinstance(next_page, str):
            check_function(self, "next_page", next_page)
        if not isinstance(params, Mapping):
            check_function(self, "params", params)
        if cursor is None and start is not None:
            raise GraphError(f"{self!r}: start= is the first value of a cursor; give cursor= too")
        try:
            self.start = None if start is None else checked_cursor(start)
        except TypeError as error:
            raise GraphError(f"{self!r}: start= cannot be used: {error}") from None
        self.next_page = next_page
        self.params = params
        # Without a cursor, rows that come and go between two polls are missed.
        self.guarantee = "at most once" if cursor is None and follow else "at least once"

    def opened(self) -> None:
        """Prepare a run, whose first poll is due at once."""
        self._polling_state = PollingState()
        super().opened()

    def _seconds_between_turns(self) -> float:
        """Return the pause between two polls, so that a run does not take it for unusual silence."""
        return self.every

    def splits(self) -> list[str]:
        """Return the name of the only split (a part of a source with its own position).

        The name is not the address, so that the saved cursor outlasts a move of the API.
        """
        return ["pages"]

    def reader(self) -> SplitReader:
        """Return a reader that continues where the last has stopped."""
        from streamweave_lab.connectors.web.polling.reader import PollReader

        return PollReader(self, self._polling_state)
