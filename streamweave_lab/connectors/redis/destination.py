"""StreamDestination: adds numbered rows to a stream, each once."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import chain
from typing import TYPE_CHECKING, Any

from msgspec import msgpack

from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connectors.redis.connection import Connection
from streamweave_lab.errors import StateError

if TYPE_CHECKING:
    from streamweave_lab.connectors.redis.sink import RedisStream

# Redis serves nobody else while a script runs. These limits keep one to a few milliseconds.
_MOST_ROWS, _MOST_BYTES = 1_000, 2**17
_MOST_FIELDS = 3_900
"""Lua cannot give more to one command."""
_LARGEST_ROW = 512 * 2**20
"""Redis ends the connection if it gets more, which would look like an outage."""

# Redis does not undo a script that fails. So the count is written before the first row, which shows that this is
# allowed and that there is memory, and again after the last row that was added, even if the next one has failed.
_ADD = """
local stream, counts, writer = KEYS[1], KEYS[2], ARGV[1]
local first, max_length, skips_gap = tonumber(ARGV[2]), tonumber(ARGV[3]), ARGV[4] == '1'
local now, saved = tonumber(redis.call('TIME')[1]), redis.call('HGET', counts, writer)
local found = saved and tonumber(string.match(saved, '%d+')) or 0
if found < first and not skips_gap then return found end

local count = math.max(found, first)
local function save() redis.call('HSET', counts, writer, string.format('%d %d', count, now)) end
save()

if not saved and redis.call('HLEN', counts) > 100 then
    local others = redis.call('HRANDFIELD', counts, 100, 'WITHVALUES')
    for n = 1, #others, 2 do
        local last_write = tonumber(string.match(others[n + 1], ' (%d+)'))
        if last_write < now - 30 * 86400 then redis.call('HDEL', counts, others[n]) end
    end
end

local number, at = first, 5
while at <= #ARGV do
    local last = at + tonumber(ARGV[at])
    if number >= count then
        local answer = redis.pcall('XADD', stream, '*', unpack(ARGV, at + 1, last))
        if type(answer) == 'table' then save() return answer end
        count = number + 1
    end
    number, at = number + 1, last + 1
end
save()

if max_length > 0 then
    local in_one_step = redis.call('XLEN', stream) - 10000
    redis.call('XTRIM', stream, 'MAXLEN', string.format('%d', math.max(max_length, in_one_step)))
end
return found
"""
_TYPES = "return {redis.call('TYPE', KEYS[1]).ok, redis.call('HLEN', KEYS[2])}"


def counts_key(stream: str) -> str:
    """Return the key of the hash that has the count of each writer. A cluster keeps it with the stream."""
    has_tag = re.match(r"[^{]*\{[^}]+\}", stream)
    return f"{stream}:streamweave" if has_tag else f"{{{stream}}}:streamweave"


class StreamDestination:
    """A row is the list of an entry's names and values in MessagePack, which a checkpoint saves much sooner.

    The counts have no time to live, because a server that is short of memory may evict such keys.
    """

    can_refuse = False

    def __init__(self, sink: RedisStream) -> None:
        self._sink, self._keys = sink, (2, sink.stream, counts_key(sink.stream))
        self._connection: Connection | None = None

    def row(self, item: Any) -> bytes:
        """Return an item's entry. Raises: ValueError or TypeError."""
        fields = self._sink._entry(item)
        if len(fields) > 2 * _MOST_FIELDS:
            raise ValueError(f"an entry may have {_MOST_FIELDS:,} fields; give field= to write the item into one")
        if len(row := msgpack.encode(fields)) > _LARGEST_ROW:
            raise ValueError("an entry may have 512 MiB; divide the item")
        return row

    def check(self) -> None:
        """Raise ServerError if the key is not a stream, or the user may not run a script on it."""
        connection = self._connected()
        kind, _ = connection.ask("EVAL", _TYPES, *self._keys)
        if kind not in (b"stream", b"none"):
            raise connection.no_stream(self._sink.stream, kind)

    def write(self, pending: Pending) -> None:
        """Add the rows that the count does not cover. Raises: StateError if the count has gone back."""
        sink, first, connection = self._sink, pending.first, self._connected()
        options = sink.max_length or 0, int(sink.on_gap == "continue")
        for rows in _parts(pending.rows):
            texts = chain.from_iterable((b"%d" % len(fields), *fields) for fields in map(msgpack.decode, rows))
            found = connection.ask("EVAL", _ADD, *self._keys, pending.writer, first, *options, *texts)
            if found < first:
                self._report_loss(found, first)
            first += len(rows)

    def close(self) -> None:
        """End the connection."""
        if self._connection is not None:
            self._connection.close()

    def _connected(self) -> Connection:
        if self._connection is None or self._connection.server != self._sink.server:
            self.close()
            self._connection = Connection(self._sink.server)
        return self._connection

    def _report_loss(self, found: int, written: int) -> None:
        sink = self._sink
        said = (
            f"{sink.server} has lost data: it had confirmed {written:,} rows for the stream {sink.stream!r}, and now "
            f"counts {found:,} in {self._keys[2]!r}"
        )
        if sink.on_gap != "continue":
            raise StateError(f"{sink!r}: {said}; restore its data, or resume with on_gap='continue' to do without them")
        sink.tell("sink.gap", f"{said}; the run continues with the next rows", "warning")


def _parts(rows: list[bytes]) -> Iterator[list[bytes]]:
    """Divide rows among scripts."""
    start = size = 0
    for end, row in enumerate(rows, 1):
        size += len(row)
        if end - start == _MOST_ROWS or size >= _MOST_BYTES or end == len(rows):
            yield rows[start:end]
            start, size = end, 0
