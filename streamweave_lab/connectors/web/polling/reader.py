"""PollReader: requests the pages of the source HTTP, one poll after the other, and turns their rows into items.

The engine calls `add` once and then `read` again and again, all in one thread. Each `read` requests one page and
returns it as a chunk: items, and the position to save in a checkpoint. That position is a dict of the highest "cursor"
and the digests of sent rows ("seen" and "recent"). It advances only with the last page of a poll, so a resumed run
repeats an unfinished poll. A page that cannot be read becomes an item for the port `error`, and ends its poll.

A cursor is a field that grows from row to row, such as a time of change, by which a poll tells new rows from old ones.
The engine thinks of a source as several *splits*, such as partitions; this source has only one.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from math import inf
from threading import Event
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connector_base.splits.split import UndecodedInput
from streamweave_lab.connectors.messages.decoding import Decoder
from streamweave_lab.connectors.messages.message import Origin
from streamweave_lab.connectors.web.client import Answer, TooLargeError, WebClient
from streamweave_lab.connectors.web.polling.cursor import NewRows, Row
from streamweave_lab.connectors.web.polling.pages import Pages, checked_address, next_field, next_link
from streamweave_lab.errors import ServerError, user_failure
from streamweave_lab.graph.items.iterators import collected
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import how_many, show, show_error

if TYPE_CHECKING:
    from streamweave_lab.connectors.web.polling.recent import RecentRows
    from streamweave_lab.connectors.web.polling.source import HTTP, PollingState

_POLL_ABANDONED = "the rest of this poll was not read"


@dataclass
class Poll:
    """A poll that has not come to its last page."""

    pages: Pages
    """Its `url` is that of the next page; None after the last."""
    rows: NewRows
    """Selects the rows that earlier polls have not sent."""
    began_at: float
    has_failed: bool = False
    """Whether a page could not be read to its end. Its last item then says why, and the poll is abandoned."""


class PollReader(SplitReader):
    """The connection of one HTTP source. After an outage, the engine makes a new reader with the same `state`."""

    def __init__(self, source: HTTP[Any], state: PollingState) -> None:
        self._source = source
        self._state = state
        self._client = WebClient(source.server)
        self._decoder = Decoder(
            source.format, types=None, context=source._context, envelope=False, max_bytes=source.max_bytes
        )
        """Parses a whole page by the user's format=. types= and envelope= apply to its rows, and so are left out."""
        self._headers = {"Accept": "application/json, */*;q=0.1"} if source.format == "json" else {}

    def add(self, split: str, position: Any) -> None:
        """Set the starting position. If it is the last one given out, an interrupted poll goes on at its next page."""
        state = self._state
        if position is None or position is not state.position:
            state.position = position or {"cursor": self._source.start, "seen": {}}
            state.poll = None
            state.next_poll_at = -inf  # at once

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> list[Chunk]:
        """Return the next page as one chunk. Between two polls, wait for up to `timeout` and return nothing."""
        source, state = self._source, self._state
        seconds_until_poll = state.next_poll_at - SYSTEM_CLOCK.now()
        if state.poll is None and seconds_until_poll > 0:
            Event().wait(min(seconds_until_poll, timeout))  # a plain sleep
            return []
        if source.server != self._client.server:  # the configuration has changed, such as its token
            self._client.close()
            self._client = WebClient(source.server)
        old_position = state.position
        if state.poll is None:
            state.poll = self._new_poll(old_position)
        poll = state.poll

        items = self._read_page(poll)
        position = dict(old_position)
        ends_poll = poll.has_failed or poll.pages.url is None
        if ends_poll:
            state.poll = None
            state.next_poll_at = poll.began_at + source.every
            if not poll.has_failed:
                # An unknown row without a key may be late, or an old one that has changed. Only the whole poll tells.
                late_rows = poll.rows.recent.resolve_ambiguous()
                items += self._to_items(late_rows)
                position["cursor"], position["seen"], position["recent"] = poll.rows.result()
                self._report_skipped(poll.rows.recent)
        state.position = position
        chunk = Chunk(
            splits[0],
            items,
            position,
            ended=ends_poll and not source.follow,
            backlog=0 if ends_poll else None,  # the items left on the server; None is unknown
            position_after=lambda _: old_position,  # a checkpoint in the middle of a page repeats the poll
        )
        return [chunk]

    def why_not_replayable(self, positions: Mapping[str, Any]) -> str | None:
        """Request the first page after the position. An API does not tell whether it has dropped rows."""
        (position,) = positions.values()
        poll = self._new_poll(position or {"cursor": self._source.start, "seen": {}})
        with poll.pages.request(self._client, self._headers):
            return None

    def close(self) -> None:
        """Release the connections."""
        self._client.close()

    def _new_poll(self, position: dict[str, Any]) -> Poll:
        source = self._source
        cursor = position["cursor"]
        params = source.params(cursor) if callable(source.params) else source.params
        if not isinstance(params, Mapping | None):
            raise TypeError(f'{source!r}: params= must return a dict such as {{"since": cursor}}, not {show(params)}')
        rows = NewRows(source.cursor, source.key, cursor, position["seen"], position.get("recent"), start=source.start)
        return Poll(
            Pages(self._client, params or {}, has_function=callable(source.next_page)), rows, SYSTEM_CLOCK.now()
        )

    def _report_skipped(self, recent: RecentRows[Row]) -> None:
        """Warn of rows that the poll has not sent although they were new or changed."""
        if recent.unrecognised_count:
            self._warn_once(
                "unknown",
                f"{how_many(recent.unrecognised_count, 'row')} came too far below the highest cursor to be told from "
                f"old ones; such rows are not sent, so give a cursor= that grows as rows appear",
            )
        if recent.skipped_changes:
            self._warn_once(
                "changed",
                f"{how_many(recent.skipped_changes, 'row')} changed without a higher cursor, and such changes may not "
                f"be sent; to get each, name the fields that change in key= too; to ignore them, leave them out with "
                f"items=",
            )

    def _warn_once(self, cause: str, sentence: str, event: str = "source.gap") -> None:
        if cause not in self._state.warned_causes:
            self._state.warned_causes.add(cause)
            self._source.tell(event, f"{self._source.name}: {sentence}", "warning")

    def _read_page(self, poll: Poll) -> list[Any]:
        """Request the next page, and return its new rows as items."""
        source = self._source
        with poll.pages.request(self._client, self._headers) as answer:
            try:
                body = answer.read(source.max_bytes)
            except TooLargeError as error:
                return self._failed_page(None, poll, f"{error}; ask for smaller pages, or raise max_bytes")
        if not body:
            return self._take_rows_and_advance(None, [], answer, poll)
        (page,) = self._decoder.items([body], lambda _: Origin(str(source.server)))
        if type(page) is UndecodedInput:  # it could not be decoded
            return self._failed_page(body, poll, page.error.__cause__ or page.error)
        try:
            values = self._rows_of_page(page)
        except user_failure() as error:
            return self._failed_page(page, poll, f"items= does not find its rows ({show_error(error)})")
        return self._take_rows_and_advance(page, values, answer, poll)

    def _rows_of_page(self, page: Any) -> list[Any]:
        if self._source.items is None:
            return page if isinstance(page, list) else [page]
        rows = self._source.items(page)
        if isinstance(rows, str | bytes | Mapping):
            raise TypeError(f"it must give a list, not a {type(rows).__name__}")
        return [] if rows is None else collected(rows, f"items= of {self._source.name}")

    def _take_rows_and_advance(self, page: Any, values: list[Any], answer: Answer, poll: Poll) -> list[Any]:
        """Select the new rows of a decoded page, and move the poll on to the next page."""
        items = self._to_items(poll.rows.select_new(values))
        try:
            poll.pages.advance(self._client, answer.url, self._next_page_pointer(page, answer), has_rows=bool(values))
        except ServerError:  # this fails the run, and not only the poll
            raise
        except user_failure() as error:
            # A plain ValueError, such as ours about a bad address, is a sentence already.
            why = error if type(error) is ValueError else f"next_page= has failed ({show_error(error)})"
            return self._failed_page(page, poll, why, items_before=items)
        return items

    def _next_page_pointer(self, page: Any, answer: Answer) -> Any:
        """Return the address or the parameters of the next page; something empty after the last."""
        if (next_page := self._source.next_page) is None:
            link = next_link(answer.headers.get("Link", ""))
            if link is None and (name := next_field(page)):
                self._warn_once(
                    "next page",
                    f"the answer names a next page in its field {name!r}, which is not read; to read all pages, give "
                    f"next_page= that field or a function; to read only the first, give next_page=lambda page: None",
                    "source.one_page",
                )
            return link
        if page is None:  # an empty body
            return None
        if not isinstance(next_page, str):  # next_page= is a function, or else the name of a field
            return checked_address(next_page(page))
        if not isinstance(page, Mapping):
            raise TypeError(f"the answer is a {type(page).__name__}, and has no field {next_page!r}")
        if next_page not in page and not self._state.has_checked_next_field:  # on the first page, it may be a typo
            message = (
                f"{self._source.name}: the first page has no field {next_page!r}, only {show(list(page), 200)}, so it "
                f"counts as the last; if not, check next_page="
            )
            self._source.tell("source.one_page", message, "warning")
        self._state.has_checked_next_field = True
        return checked_address(page.get(next_page))

    def _to_items(self, rows: list[Row]) -> list[Any]:
        """Convert rows to items, in their order. A row with an error becomes an item for the port `error`."""
        source = self._source
        address = str(source.server)
        now = SYSTEM_CLOCK.wall()

        def origin(row: Row) -> Origin:
            return Origin(address, row.cursor, row.key, time=now)

        # The source converts the good rows together, by its types= and envelope=. Then the bad ones are put between.
        good_rows = [row for row in rows if row.error is None]
        items = iter(
            source._decoder.items_of_values([row.value for row in good_rows], lambda index: origin(good_rows[index]))
        )
        return [
            next(items) if row.error is None else source._decoder.refused(row.value, row.error, origin(row))
            for row in rows
        ]

    def _failed_page(self, raw: Any, poll: Poll, why: object, items_before: Sequence[Any] = ()) -> list[Any]:
        """Abandon the poll, and return items that end with the page itself, as an item for the port `error`."""
        server = self._source.server
        error = ValueError(f"page {poll.pages.number} of {server}: {server.hide(str(why))}; {_POLL_ABANDONED}")
        refused_page = self._source._decoder.refused(raw, error, Origin(str(server)))
        poll.has_failed = True
        return [*items_before, refused_page]
