"""SSE: the source that reads server-sent events.

This class checks and keeps the arguments, and states its guarantee, which depends on whether the events have ids. Its
base class calls `_listen` in a thread, where an `EventStream` makes the connections.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from datetime import datetime
from typing import Any, TypeVar

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.server import ServerArgument
from streamweave_lab.connectors.messages.formats import Format
from streamweave_lab.connectors.messages.source import MAX_BYTES, OnGap
from streamweave_lab.connectors.web.push.listener import Inbox, ListeningSource
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import show

T = TypeVar("T")


class SSE(ListeningSource[T]):
    """Server-sent events from a web address. An item is the `data` of one event, decoded as JSON by default.

        c.SSE("edits", "https://example.org/changes", events="edit", time="at")

    If the events have ids, each new connection asks for those after the last one, also in a resumed run, and the
    guarantee is "at least once". Otherwise it is "at most once", and each new connection is reported as a gap. The
    source ends when the server answers 204.

    The source notices that the server has forgotten events only if the ids count up by 1. For a quiet feed without
    heartbeats, pass a `WebServer` with a longer `timeout`.
    """

    _retry_seconds: float | None = None
    """The seconds between two connections, if the server has named them. The `EventStream` sets and reads this."""

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        *,
        events: str | Collection[str] | None = None,
        config: type[Config] | None = None,
        format: Format = "json",  # noqa: A002 - the usual name for this argument
        types: Any = None,
        envelope: bool = False,
        max_bytes: int = MAX_BYTES,
        on_gap: OnGap = "continue",
        time: Callable[[T], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration | None = None,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
    ) -> None:
        """`events` names the types to read; by default all. An event that names no type has the type "message".

        With `envelope=True`, the type is the `topic` of a Message and the id is its `position`.

        Raises: GraphError for a bad argument; MissingExtraError without the extra `web`.
        """
        with needing("SSE", "web", "httpx"):
            import httpx  # noqa: F401 - fail now, not in the run
        super().__init__(
            name,
            server,
            config=config,
            format=format,
            types=types,
            envelope=envelope,
            max_bytes=max_bytes,
            on_gap=on_gap,
            time=time,
            zone=zone,
            lag=lag,
            idle_after=idle_after,
            ahead=ahead,
        )
        names = [events] if isinstance(events, str) else events
        are_names = isinstance(names, Collection) and names and all(isinstance(each, str) and each for each in names)
        if names is not None and not are_names:
            raise GraphError(f'{self!r}: events= needs types of events, such as ["edit", "new"], not {show(events)}')
        self.events = None if names is None else tuple(sorted(names))

    def opened(self) -> None:
        """Begin without a connection."""
        super().opened()
        # On workers, each shard (copy of the graph) has this source, but only one connects. The others lose nothing,
        # so they must not weaken the guarantee that the whole run reports.
        own_shard, shard_count = self._part or (0, 1)  # `_part` is None unless the run is on workers
        only_split = self.splits()[0]  # the base class divides sources into splits, and gives each to one shard
        if self.shard_of(only_split, shard_count) != own_shard:
            self.guarantee = "effectively once"

    def restore(self, state: dict[str, Any]) -> None:
        """Continue after the id of a `snapshot`."""
        super().restore(state)
        for place in self._places.values():  # by split: where to continue
            # Its position is a list that begins with the last id.
            last_id = place.position[0] if place.position else ""
            self._set_guarantee_by_id(last_id)

    def _listen(self, inbox: Inbox, position: Any) -> None:
        """Put the events after `position` into `inbox`, from which the run takes them."""
        from streamweave_lab.connectors.web.push.event_stream import EventStream

        EventStream(self, inbox, position).listen()

    def _set_guarantee_by_id(self, last_id: str) -> None:
        """Only with an id can the next connection ask for the events that were missed."""
        self.guarantee = "at least once" if last_id else "at most once"
