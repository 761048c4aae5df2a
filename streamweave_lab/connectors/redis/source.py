"""Redis: a source that reads streams."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from datetime import datetime
from math import floor
from typing import Any, Literal

from typing_extensions import TypeVar

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.server import ServerArgument
from streamweave_lab.connector_base.splits.reader import SplitReader
from streamweave_lab.connectors.formats.guessing import given_types_problem
from streamweave_lab.connectors.messages.formats import Format
from streamweave_lab.connectors.messages.message import Origin
from streamweave_lab.connectors.messages.source import MAX_BYTES, MessageSource, OnGap
from streamweave_lab.connectors.redis.entries import EntryValues, Fields, as_dict, value_in
from streamweave_lab.connectors.redis.position import BEGINNING, LARGEST, Id, id_of, seconds_of
from streamweave_lab.connectors.redis.server import RedisServer, check_field
from streamweave_lab.durations import Duration
from streamweave_lab.errors import GraphError
from streamweave_lab.extras import needing
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone, named_time_of, time_function
from streamweave_lab.graph.fields.uses import FieldUses, GivesTexts, Use
from streamweave_lab.showing import show

T = TypeVar("T", default=Any)

_LATEST_SECONDS = 10**11
"""A larger `start` is in milliseconds, by mistake."""


class Redis(MessageSource[T, RedisServer], GivesTexts):
    """Reads the entries of Redis streams. Checkpoints keep its place; it changes nothing on the server.

    An item is a dict of an entry's texts, which `types` converts as for CSV. Without `types`, texts that the graph
    calculates with by name are converted. With `field`, the item is the content of that one field, in `format`.

    `start` is "earliest", "latest", a time, or an id such as "1700000000000-0", after which to begin. With
    `follow=False`, the source ends at the entries that were the last when it began. A stream that does not exist fails
    the run, unless `wait_for_streams` is set. So do entries that were removed before they were read; see `on_gap`.
    """

    guarantee = "effectively once"

    _server_type, _can_be_bounded = RedisServer, True

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        streams: str | Iterable[str],
        *,
        start: Literal["earliest", "latest"] | str | float | datetime = "earliest",
        follow: bool = True,
        wait_for_streams: bool = False,
        field: str | None = None,
        format: Format = "json",  # noqa: A002 - the field's word
        types: type[Any] | Literal["guess", "text"] | Mapping[str, Any] | None = None,
        envelope: bool = False,
        max_bytes: int = MAX_BYTES,
        on_gap: OnGap = "fail",
        config: type[Config] | None = None,
        time: Callable[[T], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration | None = None,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
    ) -> None:
        with needing("Redis", "redis"):
            import redis  # noqa: F401 - only to say at once that it is missing
        is_for_texts = field is None and (types == "text" or isinstance(types, Mapping))
        super().__init__(
            name,
            server,
            config=config,
            format=format,
            types=None if is_for_texts else types,
            envelope=envelope,
            max_bytes=max_bytes,
            on_gap=on_gap,
            time=time,
            zone=zone,
            lag=lag,
            idle_after=idle_after,
            ahead=ahead,
        )
        check_field(self, field, format)
        names = list(streams) if isinstance(streams, Iterable) and not isinstance(streams, str) else [streams]
        if not names or not all(isinstance(each, str) and each for each in names):
            raise GraphError(f"{self!r}: streams must be a name or a list of names, not {show(streams)}")
        if wait_for_streams and not follow:
            raise GraphError(f"{self!r}: with follow=False it cannot wait for streams; leave one of the two out")
        self._given = dict(types) if isinstance(types, Mapping) else {}
        if problem := given_types_problem(self._given):
            raise GraphError(f"{self!r}: {problem}")
        if types is list and field is None:
            raise GraphError(f"{self!r}: types=list is for the JSON in one field; add field=")
        if field is None and (isinstance(types, Mapping) or (types is None and named_time_of(self.time))):
            self.types = "guess"
        self._types_by_use = types is None and self.types is None and field is None
        self.streams, self.start, self.field = list(dict.fromkeys(names)), start, field
        self.follow, self.wait_for_streams, self._start = follow, wait_for_streams, self._place_of(start, zone)

    def splits(self) -> list[str]:
        """Return the names of the streams."""
        return self.streams

    def reader(self) -> SplitReader:
        """See `SplitSource`."""
        from streamweave_lab.connectors.redis.reader import StreamReader  # it needs the extra

        # Not those that are only ordered: a checkpoint may hold the greatest of their texts.
        needed = {name: use for name, use in self._uses.by_name.items() if use & (Use.CALCULATED | Use.TRUTH)}
        uses = FieldUses(needed if self._types_by_use else {})
        return StreamReader(self, EntryValues(self.types, self._given, uses))

    def _keeps_text(self, name: str) -> bool | None:
        return None if self._types_by_use else self.types != "guess"

    def _place_of(self, start: Any, zone: Zone | None) -> tuple[Id | None, bool]:
        """Return the id after which to begin, None for the end, and whether the user has named this very id."""
        if start in ("earliest", "latest", "0", "0-0"):
            return None if start == "latest" else BEGINNING, False
        if isinstance(start, str) and re.fullmatch(r"\d{1,20}-\d{1,20}", start) and max(id_of(start)) <= LARGEST:
            return id_of(start), True
        problem = ""
        try:
            seconds = time_function(self, "start", zone)({"start": start})  # type: ignore[misc]  # a name gives one
            if 0 <= seconds < _LATEST_SECONDS and not isinstance(start, bool):
                milliseconds = floor(round(seconds * 1000, 3))
                return (milliseconds - 1, LARGEST) if milliseconds else BEGINNING, False
        except (ValueError, TypeError) as error:
            problem = f" ({error})" if isinstance(start, datetime) else ""
        raise GraphError(
            f'{self!r}: start must be "earliest", "latest", an id such as "1700000000000-0", a datetime with a zone, '
            f"or seconds since 1970, not {show(start)}{problem}"
        )

    def _items_of_entries(
        self, stream: str, ids: list[bytes], fields: list[Fields], size: int, values: EntryValues
    ) -> list[Any]:
        """Return the items for entries that have `size` bytes together."""

        def origin(place: int) -> Origin:
            return Origin(stream, ids[place].decode(), time=seconds_of(ids[place]))

        if ids:
            self._decoder.usual_bytes = max(1, size // len(ids), self._decoder.usual_bytes // 8)
        if self.field is not None:
            return self._items_in_field(fields, self.field.encode(), origin)
        if size <= self.max_bytes:
            with suppress(Exception):  # the entry that fails is found below
                return self._decoder.wrapped(values.of(fields), origin)

        def value_at(place: int) -> Any:
            if (own := sum(map(len, fields[place]))) > self.max_bytes:
                raise ValueError(f"it has {own:,} bytes; raise max_bytes={self.max_bytes:_} to read it")
            return values.of([fields[place]])[0]

        return self._decoder.one_by_one(list(map(as_dict, fields)), origin, value_at)

    def _items_in_field(self, entries: list[Fields], name: bytes, origin: Callable[[int], Origin]) -> list[Any]:
        with suppress(ValueError):
            payloads = [each[1] if len(each) == 2 and each[0] == name else value_in(each, name) for each in entries]
            return self._items(payloads, origin)
        return [self._item_in_field(fields, name, origin(place)) for place, fields in enumerate(entries)]

    def _item_in_field(self, fields: Fields, name: bytes, origin: Origin) -> Any:
        try:
            payload = value_in(fields, name)
        except ValueError as error:
            return self._refused(as_dict(fields), ValueError(f"the message of {origin}: {error}"), origin)
        return self._items([payload], lambda _: origin)[0]


__all__ = ["Redis"]
