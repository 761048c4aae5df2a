"""EventStream: the connections of an SSE source, and what their ids say about gaps."""

from __future__ import annotations

import re
from contextlib import closing
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connectors.web.client import LONGEST_RETRY_AFTER, Answer, WebClient
from streamweave_lab.connectors.web.push.event_parser import EventParser, ServerEvent
from streamweave_lab.connectors.web.push.listener import Arrival, Inbox
from streamweave_lab.errors import AwayError, ServerError

if TYPE_CHECKING:
    from streamweave_lab.connectors.web.push.sse import SSE

_MEDIA_TYPE = "text/event-stream"
_USUAL_RETRY, _SHORTEST_RETRY = 3.0, 0.05
_COUNTING = 10
"""After so many ids that each add 1, and no other, we take it that the server numbers its events."""
_NEVER = -1
_EXCERPT = 1000
_is_number = re.compile(r"[0-9]{1,30}").fullmatch


class EventStream:
    """A position is the last id, and how many ids in a row have added 1, up to `_COUNTING`; or else `_NEVER`."""

    def __init__(self, source: SSE[Any], inbox: Inbox, position: Any) -> None:
        self._source, self._inbox = source, inbox
        self._has_connected = position is not None
        self._id: str = position[0] if position else ""
        self._counted: int = position[1] if position else 0
        self._is_first_id = True

    def listen(self) -> None:
        """Receive until the server answers 204. An answer that simply ends is no outage: we ask for the next.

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
                if source._retry is None:
                    raise
                raise AwayError(str(error), retry_after=max(source._retry, error.retry_after)) from None
            if inbox.wait_for(lambda: inbox.is_closed, source._retry or began + _USUAL_RETRY - SYSTEM_CLOCK.now()):
                return

    def _headers(self) -> dict[str, str]:
        headers = {"Accept": _MEDIA_TYPE, "Accept-Encoding": "identity", "Cache-Control": "no-cache"}
        if last_id := re.sub(r"[\v\f]", " ", self._id).strip(" \t"):  # a header cannot have more white space
            headers["Last-Event-ID"] = last_id
        return headers

    def _receive(self, answer: Answer) -> None:
        source, gap = self._source, None
        if (kind := answer.headers.get("Content-Type", "").partition(";")[0].strip().lower()) != _MEDIA_TYPE:
            raise ServerError(
                f"{answer.who} has sent {kind[:60]!r}, not {_MEDIA_TYPE}; check the address, or poll it with HTTP(…)"
            )
        if self._has_connected and not self._id:
            gap = f"{answer.who} has sent no id to continue from, so events between two connections may be missing"
        self._inbox.on_close(answer.interrupt)
        self._inbox.put([Arrival(self._position(), gap=gap)])
        self._has_connected = self._is_first_id = True
        parser = EventParser(source.max_bytes, self._id)
        for piece in answer.pieces():
            events = parser.feed(piece)
            if parser.retry is not None:
                source._retry = min(max(parser.retry, _SHORTEST_RETRY), LONGEST_RETRY_AFTER)
            if events:
                source._note_id(events[-1].id)
                self._inbox.put(self._arrivals(events))
            if self._inbox.is_closed:
                return

    def _arrivals(self, events: list[ServerEvent]) -> list[Arrival]:
        now, wanted, most = SYSTEM_CLOCK.wall(), self._source.events, self._source.max_bytes
        arrivals = []
        for data, kind, event_id in events:
            if event_id != self._id:
                before = self._position()
                if (gap := self._move_to(event_id)) is not None:
                    arrivals.append(Arrival(before, gap=gap))
            if data is None or (wanted is not None and kind not in wanted):
                arrivals.append(Arrival(self._position()))
            else:
                is_cut = len(data) > most
                payload = data[:_EXCERPT] if is_cut else data
                arrivals.append(Arrival(self._position(), payload, now, kind, event_id or None, is_cut))
        return arrivals

    def _position(self) -> list[Any]:
        return [self._id, self._counted]

    def _move_to(self, new: str) -> str | None:
        """Take the next id. Return what is missing, if a server that numbers its events begins with another number."""
        old, is_first = self._id, self._is_first_id
        self._id, self._is_first_id = new, False
        if not old or self._counted == _NEVER:
            return None
        step = int(new) - int(old) if _is_number(old) and _is_number(new) else None
        if step == 1:
            self._counted = min(self._counted + 1, _COUNTING)
        elif step is None or not is_first:
            self._counted = _NEVER
        elif self._counted == _COUNTING:
            said = f"{self._source.server} was asked for the events after id {old} and went on with {new}"
            return f"{said}, so {step - 1:,} are missing" if step > 0 else f"{said}, so some may be missing or repeated"
        return None


__all__ = ["EventStream"]
