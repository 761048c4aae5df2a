"""EventStream: receives the server-sent events of the source SSE, over one connection after the other.

It runs in a thread of its own, and puts each event into an `Inbox`, from which the source reads. A new connection asks
for the events after the last id (header Last-Event-ID). If the server no longer has them, that is a gap, which shows
only if its ids count up by 1. So the position that checkpoints keep is `[last id, streak]`, where the streak is the
number of ids in a row that have each added 1.
"""

from __future__ import annotations

import re
from contextlib import closing
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

from streamweave_lab.connectors.web.client import MAX_RETRY_AFTER_SECONDS, Answer, WebClient
from streamweave_lab.connectors.web.push.event_parser import EventParser, ServerEvent
from streamweave_lab.connectors.web.push.listener import Arrival, Inbox
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.connectors.web.push.sse import SSE

_MEDIA_TYPE = "text/event-stream"
_DEFAULT_RETRY_SECONDS = 3.0
"""The time from one connection to the next, unless the server names one with the field "retry"."""
_MIN_RETRY_SECONDS = 0.05
_TRUSTED_STREAK = 10
"""A streak of this length shows that the server numbers its events. It is not counted further."""
_NOT_NUMBERED = -1
"""The streak of a server whose ids have once failed to count up by 1. Gaps are then never looked for."""
_EXCERPT_BYTES = 1000
"""How much is kept of an event that is too large, for the port `error`."""
_is_number = re.compile(r"[0-9]{1,30}").fullmatch


class EventStream:
    """Receives events from `position` on. That is None for a source that has never connected."""

    def __init__(self, source: SSE[Any], inbox: Inbox, position: Any) -> None:
        self._source = source
        self._inbox = inbox
        self._has_connected = position is not None
        self._last_id: str = position[0] if position else ""
        self._streak: int = position[1] if position else 0
        self._is_first_id = True
        """Whether the next new id is the first of its connection. Only there can a jump mean a gap."""

    def listen(self) -> None:
        """Receive until the server answers 204. An answer that simply ends is no outage: we connect again.

        Raises: AwayError; ServerError.
        """
        source, inbox = self._source, self._inbox
        while True:
            began = SYSTEM_CLOCK.now()
            try:
                with closing(WebClient(source.server)) as client, client.send(headers=self._headers()) as answer:
                    if answer.status == HTTPStatus.NO_CONTENT:
                        return
                    self._receive(answer)
            except AwayError as error:
                if source._retry_seconds is None:  # the server has never named a pause
                    raise
                raise AwayError(str(error), retry_after=max(source._retry_seconds, error.retry_after)) from None
            # The server's pause counts from now. The default one counts from the beginning of the last connection.
            pause = source._retry_seconds or began + _DEFAULT_RETRY_SECONDS - SYSTEM_CLOCK.now()
            if inbox.wait_for(lambda: inbox.is_closed, pause):
                return

    def _headers(self) -> dict[str, str]:
        headers = {"Accept": _MEDIA_TYPE, "Accept-Encoding": "identity", "Cache-Control": "no-cache"}
        if last_id := re.sub(r"[\v\f]", " ", self._last_id).strip(" \t"):  # a header cannot carry such white space
            headers["Last-Event-ID"] = last_id
        return headers

    def _receive(self, answer: Answer) -> None:
        """Put the events of one connection into the inbox, until it ends."""
        source = self._source
        content_type = answer.headers.get("Content-Type", "").partition(";")[0].strip().lower()
        if content_type != _MEDIA_TYPE:
            raise ServerError(
                f"{answer.server_name} has sent {content_type[:60]!r}, not {_MEDIA_TYPE}; check the address, or poll "
                f"it with HTTP(…)"
            )
        gap = None
        if self._has_connected and not self._last_id:
            gap = (
                f"{answer.server_name} has sent no id to continue from, so events between two connections may be "
                f"missing"
            )
        self._inbox.on_close(answer.interrupt)  # ends a read that waits for the server
        self._inbox.put([Arrival(self._position(), gap=gap)])  # no event, but the position now says "has connected"
        self._has_connected = True
        self._is_first_id = True
        parser = EventParser(source.max_bytes, self._last_id)
        for block in answer.blocks():
            events = parser.feed(block)
            if parser.retry is not None:
                source._retry_seconds = min(max(parser.retry, _MIN_RETRY_SECONDS), MAX_RETRY_AFTER_SECONDS)
            if events:
                source._set_guarantee_by_id(events[-1].id)  # "at least once" with an id, else "at most once"
                self._inbox.put(self._to_arrivals(events))
            if self._inbox.is_closed:
                return

    def _to_arrivals(self, events: list[ServerEvent]) -> list[Arrival]:
        """Convert events for the inbox. One without data, or of an unwanted type, only advances the position."""
        now = SYSTEM_CLOCK.wall()
        wanted_types = self._source.events
        max_bytes = self._source.max_bytes
        arrivals = []
        for data, event_type, event_id in events:
            if event_id != self._last_id:
                position_before = self._position()
                if (gap := self._advance_to(event_id)) is not None:
                    arrivals.append(Arrival(position_before, gap=gap))
            if data is None or (wanted_types is not None and event_type not in wanted_types):
                arrivals.append(Arrival(self._position()))
            else:
                is_too_large = len(data) > max_bytes
                payload = data[:_EXCERPT_BYTES] if is_too_large else data
                arrivals.append(Arrival(self._position(), payload, now, event_type, event_id or None, is_too_large))
        return arrivals

    def _position(self) -> list[Any]:
        return [self._last_id, self._streak]

    def _advance_to(self, new_id: str) -> str | None:
        """Take the next id, and update the streak. Return a sentence about the gap before it, if there is one."""
        old_id, self._last_id = self._last_id, new_id
        is_first_of_connection, self._is_first_id = self._is_first_id, False
        if not old_id or self._streak == _NOT_NUMBERED:
            return None
        step = int(new_id) - int(old_id) if _is_number(old_id) and _is_number(new_id) else None
        if step == 1:
            self._streak = min(self._streak + 1, _TRUSTED_STREAK)
        elif step is None or not is_first_of_connection:  # no number, or a jump where no event can have been lost
            self._streak = _NOT_NUMBERED
        elif self._streak == _TRUSTED_STREAK:
            jump = f"{self._source.server} was asked for the events after id {old_id} and went on with {new_id}"
            return f"{jump}, so {step - 1:,} are missing" if step > 0 else f"{jump}, so some may be missing or repeated"
        return None
