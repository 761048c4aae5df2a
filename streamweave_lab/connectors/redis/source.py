"""Redis: the source that reads Redis streams.

This class checks the arguments, and turns entries into items. A `StreamReader` fetches the entries in a thread, and
calls `_items_of_entries` there. An entry is a flat list of names and values, and becomes an item in one of two ways:

- By default, all its fields become a dict or an object (`EntryValues` does that).
- With `field=`, the content of that one field is decoded like a message of any other system, by default as JSON.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from math import floor
from typing import Any, Literal

from typing_extensions import TypeVar

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.server import ServerArgument
from streamweave_lab.connector_base.splits.reader import SplitReader
from streamweave_lab.connectors.formats.columns import Spelling
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.formats.guessing import given_types_problem, values_for_rules
from streamweave_lab.connectors.messages.formats import Format
from streamweave_lab.connectors.messages.message import Origin
from streamweave_lab.connectors.messages.source import MAX_BYTES, MessageSource, OnGap
from streamweave_lab.connectors.redis.entries import EntryValues, Fields, as_dict, field_value
from streamweave_lab.connectors.redis.position import BEGINNING, MAX_ID_PART, EntryId, parse_id, seconds_of_id
from streamweave_lab.connectors.redis.server import RedisServer, check_field
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone, named_time_of, time_function
from streamweave_lab.graph.fields.uses import ONLY_MISSING, FieldUses, GivesTexts, Use
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import show

T = TypeVar("T", default=Any)

_LATEST_SECONDS = 10**11
"""A larger `start` is in milliseconds, by mistake."""


class Redis(MessageSource[T, RedisServer], GivesTexts):
    """Reads the entries of Redis streams. Checkpoints keep its place; it changes nothing on the server.

    An item is a dict of an entry's texts, which `types` converts as for CSV. Without `types`, texts that the graph
    calculates with by name are converted; a name as `time` converts all. With `field`, the item is the content of that
    one field, in `format`.

    `start` is "earliest", "latest", a time, or an id such as "1700000000000-0", after which to begin. With
    `follow=False`, the source ends at the entries that were the last when it began. A stream that does not exist fails
    the run, unless `wait_for_streams` is set. So do entries that were removed before they were read; see `on_gap`.

    The source reports a gap if an unread entry or the stream was deleted, or if the server has restarted with older
    data. It needs only the permissions `+@read +multi +exec`, and can read from a server whose memory is full.
    """

    guarantee = "effectively once"

    _server_type = RedisServer  # the base class turns an address into this
    _can_be_bounded = True  # tells the base class that follow=False makes it end
    _findings = Findings()  # it stays empty; each reader gets its own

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
        format: Format = "json",  # noqa: A002 - the usual name for this argument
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
        # The base class does not know "text" or a mapping as `types`, so these are handled below.
        has_csv_only_types = field is None and (types == "text" or isinstance(types, Mapping))
        super().__init__(
            name,
            server,
            config=config,
            format=format,
            types=None if has_csv_only_types else types,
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
        """The types that the user has given for single fields, by name."""
        if problem := given_types_problem(self._given):
            raise GraphError(f"{self!r}: {problem}")
        if types is list and field is None:
            raise GraphError(f"{self!r}: types=list is for the JSON in one field; add field=")
        # Guess the types if the user has given only some, or if a field is the event time and so cannot stay text.
        if field is None and (isinstance(types, Mapping) or (types is None and named_time_of(self.time))):
            self.types = "guess"
        self._types_by_use = types is None and self.types is None and field is None
        """Whether only those texts are converted that later nodes use as numbers or as true and false."""
        self.streams = list(dict.fromkeys(names))
        self.start = start
        self.field = field
        self.follow = follow
        self.wait_for_streams = wait_for_streams
        self._start = self._parse_start(start, zone)

    def splits(self) -> list[str]:
        """Return the names of the streams. Each is a split: a part of the source with its own position."""
        return self.streams

    def reader(self) -> SplitReader:
        """Return a reader with a connection of its own."""
        from streamweave_lab.connectors.redis.reader import StreamReader  # it needs the extra

        uses = self._uses.changed(_calculations) if self._types_by_use else FieldUses()
        self._findings = Findings()
        return StreamReader(self, EntryValues(self.types, self._given, uses, self._findings))

    def _report(self) -> None:
        """After each read, also report the warnings about types."""
        super()._report()
        for event, message in self._findings.take_warnings():
            self.tell(event, message, "warning")

    def _values_for_rules(self, name: str, use: Use, cells: Sequence[str]) -> Sequence[Any]:
        is_text = use in ONLY_MISSING or self._keeps_text(name)
        return cells if is_text else values_for_rules(self, Spelling(), name, use, cells)

    def _keeps_text(self, name: str) -> bool | None:
        """Return whether a field stays text whatever it holds; None if that depends on how later nodes use it."""
        return None if self._types_by_use else self.types != "guess"

    def _parse_start(self, start: Any, zone: Zone | None) -> tuple[EntryId | None, bool]:
        """Return the id after which to begin (None for the end), and whether the user has named this very id."""
        if start == "latest":
            return None, False
        if start in ("earliest", "0", "0-0"):
            return BEGINNING, False
        if isinstance(start, str) and re.fullmatch(r"\d{1,20}-\d{1,20}", start):
            entry_id = parse_id(start)
            if max(entry_id) <= MAX_ID_PART:
                return entry_id, True
        problem = ""
        try:
            # Read it as `time=` would read a field of an item, so that the same spellings of a time work.
            read_time = time_function(self, "start", zone)
            seconds = read_time({"start": start})  # type: ignore[misc]  # for a field's name, it is never None
            if 0 <= seconds < _LATEST_SECONDS and not isinstance(start, bool):
                milliseconds = floor(round(seconds * 1000, 3))  # rounding first removes the float's error
                # An id is (milliseconds, sequence number).
                last_id_before = (milliseconds - 1, MAX_ID_PART) if milliseconds else BEGINNING
                return last_id_before, False
        except (ValueError, TypeError) as error:
            problem = f" ({error})" if isinstance(start, datetime) else ""
        raise GraphError(
            f'{self!r}: start must be "earliest", "latest", an id such as "1700000000000-0", a datetime with a zone, '
            f"or seconds since 1970, not {show(start)}{problem}"
        )

    def _items_of_entries(
        self, stream: str, ids: list[bytes], fields: list[Fields], size: int, values: EntryValues
    ) -> list[Any]:
        """Return the items for entries that have `size` bytes together.

        The base class's `_decoder` wraps each in a Message if `envelope=True`, and puts a placeholder for the port
        `error` in the place of an entry that fails.
        """

        def origin(index: int) -> Origin:
            return Origin(stream, ids[index].decode(), time=seconds_of_id(ids[index]))

        if ids:
            # The estimated size of an entry limits the next read. It rises at once, and falls only gradually.
            self._decoder.usual_bytes = max(1, size // len(ids), self._decoder.usual_bytes // 8)
        if self.field is not None:
            return self._items_in_field(fields, self.field.encode(), origin)
        if size <= self.max_bytes:
            with suppress(Exception):  # try all at once first; the entry that fails is found below
                return self._decoder.wrapped(values.convert(fields), origin)

        def value_at(index: int) -> Any:
            entry_bytes = sum(map(len, fields[index]))
            if entry_bytes > self.max_bytes:
                raise ValueError(f"it has {entry_bytes:,} bytes; raise max_bytes={self.max_bytes:_} to read it")
            return values.convert([fields[index]])[0]

        return self._decoder.one_by_one(list(map(as_dict, fields)), origin, value_at)

    def _items_in_field(self, entries: list[Fields], name: bytes, origin: Callable[[int], Origin]) -> list[Any]:
        """Decode the field `name` of each entry: all at once, or one by one if some entry lacks it."""
        with suppress(ValueError):
            # For speed, the usual entry with only this field needs no call.
            payloads = [each[1] if len(each) == 2 and each[0] == name else field_value(each, name) for each in entries]
            return self._items(payloads, origin)
        return [self._item_in_field(fields, name, origin(index)) for index, fields in enumerate(entries)]

    def _item_in_field(self, fields: Fields, name: bytes, origin: Origin) -> Any:
        """Decode the field `name` of one entry. If it is missing, return a placeholder for the port `error`."""
        try:
            payload = field_value(fields, name)
        except ValueError as error:
            return self._decoder.refused(as_dict(fields), ValueError(f"the message of {origin}: {error}"), origin)
        return self._items([payload], lambda _: origin)[0]


def _calculations(uses: FieldUses) -> FieldUses:
    """Leave out the fields that are only compared, because a checkpoint may already hold their maximum as text."""
    by_name = {name: use for name, use in uses.by_name.items() if use & (Use.CALCULATED | Use.TRUTH)}
    return replace(uses, by_name=by_name, is_table=False)
