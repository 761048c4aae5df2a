"""Read the pages of one poll after the other, and wait between the polls."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from math import inf
from threading import Event
from typing import TYPE_CHECKING, Any

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connector_base.splits.split import Refused
from streamweave_lab.connectors.messages.decoding import Decoder
from streamweave_lab.connectors.messages.message import Origin
from streamweave_lab.connectors.web.client import Answer, TooLargeError, WebClient
from streamweave_lab.connectors.web.polling.cursor import NewRows, Row
from streamweave_lab.connectors.web.polling.pages import Pages, checked_address, next_link
from streamweave_lab.errors import ServerError, user_failure
from streamweave_lab.showing import how_many, show, show_error

if TYPE_CHECKING:
    from streamweave_lab.connectors.web.polling.recent import Recent
    from streamweave_lab.connectors.web.polling.source import HTTP, Progress

_ABANDONED = "the rest of this poll was not read"


@dataclass
class Poll:
    """A poll that has not come to its last page."""

    pages: Pages
    rows: NewRows
    began: float


class PollReader(SplitReader):
    """Gives one chunk for each page. Only that of a poll's last page has a new position."""

    def __init__(self, source: HTTP[Any], progress: Progress) -> None:
        self._source, self._progress, self._client = source, progress, WebClient(source.server)
        self._decoder = Decoder(source.format, None, source._context, envelope=False, max_bytes=source.max_bytes)

    def add(self, split: str, position: Any) -> None:
        """Go on with the page at which the server went away; otherwise begin a poll at the saved cursor."""
        progress = self._progress
        if position is None or position is not progress.position:
            progress.position = position or {"cursor": self._source.start, "seen": {}}
            progress.poll, progress.due = None, -inf

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> list[Chunk]:
        """Return the next page, if one is due."""
        source, progress = self._source, self._progress
        if progress.poll is None and (seconds := progress.due - SYSTEM_CLOCK.now()) > 0:
            Event().wait(min(seconds, timeout))
            return []
        if source.server != self._client.server:  # it has a new token
            self._client.close()
            self._client = WebClient(source.server)
        before = progress.position
        poll = progress.poll = progress.poll or self._new_poll(before)
        items, is_whole = self._page(poll)
        position, is_last = dict(before), not is_whole or poll.pages.url is None
        if is_last:
            progress.poll, progress.due = None, poll.began + source.every
            if is_whole:
                items += self._items(poll.rows.recent.rest())
                position["cursor"], position["seen"], position["recent"] = poll.rows.result()
                self._report_skipped(poll.rows.recent)
        progress.position = position
        ended, backlog = is_last and not source.follow, 0 if is_last else None
        return [Chunk(splits[0], items, position, ended, backlog, position_after=lambda _: before)]

    def close(self) -> None:
        """Release the connections."""
        self._client.close()

    def _new_poll(self, position: dict[str, Any]) -> Poll:
        source, cursor = self._source, position["cursor"]
        params = source.params(cursor) if callable(source.params) else source.params
        if not isinstance(params, Mapping | None):
            raise TypeError(f'{source!r}: params= must return a dict such as {{"since": cursor}}, not {show(params)}')
        rows = NewRows(source.cursor, source.key, cursor, position["seen"], position.get("recent"), start=source.start)
        return Poll(Pages(self._client, params or {}), rows, SYSTEM_CLOCK.now())

    def _report_skipped(self, recent: Recent[Row]) -> None:
        if recent.unknown:
            said = f"{how_many(recent.unknown, 'row')} came too far below the highest cursor to be told from old ones"
            self._warn_once("unknown", f"{said}; such rows are not sent, so give a cursor= that grows as rows appear")
        if recent.changed:
            self._warn_once(
                "changed",
                f"{how_many(recent.changed, 'row')} changed without a higher cursor, and such changes may not be sent; "
                f"to get each, name the fields that change in key= too; to ignore them, leave them out with items=",
            )

    def _warn_once(self, cause: str, sentence: str) -> None:
        if cause not in self._progress.reported:
            self._progress.reported.add(cause)
            self._source.tell("source.gap", f"{self._source.name}: {sentence}", "warning")

    def _page(self, poll: Poll) -> tuple[list[Any], bool]:
        """Return the entries for the next page, and whether the poll can go on."""
        source = self._source
        headers = {"Accept": "application/json, */*;q=0.1"} if source.format == "json" else {}
        with self._client.send("GET", poll.pages.url, headers=headers) as answer:
            try:
                body = answer.read(source.max_bytes)
            except TooLargeError as error:
                return [self._bad_page(None, poll, f"{error}; ask for smaller pages, or raise max_bytes")], False
        if not body:
            return self._entries(None, [], answer, poll)
        (page,) = self._decoder.items([body], lambda _: Origin(str(source.server)))
        if type(page) is Refused:
            return [self._bad_page(body, poll, page.error.__cause__ or page.error)], False
        try:
            values = self._values(page)
        except user_failure() as error:
            return [self._bad_page(page, poll, f"items= does not find its rows ({show_error(error)})")], False
        return self._entries(page, values, answer, poll)

    def _values(self, page: Any) -> list[Any]:
        if self._source.items is None:
            return page if isinstance(page, list) else [page]
        found = self._source.items(page)
        if isinstance(found, str | bytes | Mapping):
            raise TypeError(f"it must give a list, not a {type(found).__name__}")
        return [] if found is None else list(found)

    def _entries(self, page: Any, values: list[Any], answer: Answer, poll: Poll) -> tuple[list[Any], bool]:
        items = self._items(poll.rows.among(values))
        try:
            poll.pages.turn(self._client, answer.url, self._following(page, answer), has_rows=bool(values))
        except ServerError:
            raise
        except user_failure() as error:
            why = error if type(error) is ValueError else f"next_page= has failed ({show_error(error)})"
            return [*items, self._bad_page(page, poll, why)], False
        return items, True

    def _following(self, page: Any, answer: Answer) -> Any:
        if (next_page := self._source.next_page) is None:
            return next_link(answer.headers.get("Link", ""))
        if page is None:
            return None
        if not isinstance(next_page, str):
            return checked_address(next_page(page))
        if not isinstance(page, Mapping):
            raise TypeError(f"the answer is a {type(page).__name__}, and has no field {next_page!r}")
        if next_page not in page and not self._progress.has_looked_for_next:
            said = f"the first page has no field {next_page!r}, only {show(list(page), 200)}, so it counts as the last"
            self._source.tell("source.one_page", f"{self._source.name}: {said}; if not, check next_page=", "warning")
        self._progress.has_looked_for_next = True
        return checked_address(page.get(next_page))

    def _items(self, rows: list[Row]) -> list[Any]:
        source, address, now = self._source, str(self._source.server), SYSTEM_CLOCK.wall()

        def origin(row: Row) -> Origin:
            return Origin(address, row.cursor, row.key, time=now)

        good = [row for row in rows if row.error is None]
        items = iter(source._items_of_values([row.value for row in good], lambda place: origin(good[place])))
        return [
            next(items) if row.error is None else source._refused(row.value, row.error, origin(row)) for row in rows
        ]

    def _bad_page(self, raw: Any, poll: Poll, why: object) -> Any:
        server = self._source.server
        error = ValueError(f"page {poll.pages.number} of {server}: {server.hide(str(why))}; {_ABANDONED}")
        return self._source._refused(raw, error, Origin(str(server)))


__all__ = ["Poll", "PollReader"]
