"""StreamReader: reads the streams of the source Redis from their saved positions, without a consumer group.

The engine calls it in one thread: `add` for each stream (a "split"), and then `read` again and again for chunks, which
are batches of items with the new position.

Redis does not say when unread entries were removed. `Position` finds that out by comparing the entries with the counts
of XINFO, which works only if both are of the same moment. So each query of a stream is a transaction with XINFO in it.
Such a loss is a "gap", and is described by a text.

A Position has the `id` of the last entry that was read, and `passed`: how many of all entries ever added are behind it,
or None while that is unknown. If the source does not follow the stream, `end` has the same two values for its last
entry.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain, islice
from typing import TYPE_CHECKING, Any
from zlib import crc32

from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connectors.redis.connection import Command, Connection, FullError
from streamweave_lab.connectors.redis.position import (
    BEGINNING,
    EntryId,
    Position,
    StreamInfo,
    format_id,
    parse_id,
    seconds_of_id,
)
from streamweave_lab.errors import ServerError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.connectors.redis.entries import EntryValues
    from streamweave_lab.connectors.redis.source import Redis

Entry = list[Any]
"""An id, and the list of names and values."""

_COUNTING_SECONDS = 0.1
"""How long the unread entries of all streams are counted at a time."""


@dataclass
class _Stream:
    name: str
    position: Position
    is_new: bool = False
    """Whether the engine has not been told the position yet."""
    counted_up_to: EntryId = BEGINNING
    """While `position.passed` is unknown, the unread entries are counted bit by bit. This is how far that has come."""
    counted: int = 0
    """How many entries lie between the position and `counted_up_to`."""


class StreamReader(SplitReader):
    """The connection of one source. After an outage, the engine makes a new reader. `values` decodes entries."""

    def __init__(self, source: Redis[Any], values: EntryValues) -> None:
        self._source = source
        self._values = values
        self._connection = Connection(source.server)
        self._streams: dict[str, _Stream] = {}
        self._is_idle = False
        """Whether the last `read` found no entries, so that the next should wait for one."""
        self._is_server_full = False
        """Whether the server is out of memory, and so refuses transactions."""

    def add(self, split: str, position: Any) -> None:
        """Begin a stream at a saved position, or with None where the source's `start` says.

        Raises: ServerError if there is no such stream, unless it is waited for.
        """
        if position is not None:
            self._streams[split] = _Stream(split, Position.from_saved(position))
            return
        source = self._source
        info, _ = self._query({split: []})[0]
        if info is None and not source.wait_for_streams:
            raise ServerError(
                f"{source.server} has no stream {split!r}; correct the name or the database's number, or give "
                f"wait_for_streams=True if the stream will be made later"
            )
        # From the user's start=: the id after which to begin (None for the end), and whether the user named that id.
        after, is_exact = source._start
        start = Position.at_start(info or StreamInfo(), after, is_exact=is_exact, follow=source.follow)
        self._streams[split] = _Stream(split, start, is_new=True)
        self._is_idle = False

    def remove(self, split: str) -> None:
        """Forget a stream that has ended."""
        del self._streams[split]

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterator[Chunk]:
        """Yield a chunk of up to `limit` entries for each of these streams, after an empty chunk for any gap."""
        streams = [self._streams[name] for name in splits]
        last_ids = [format_id(stream.position.id) for stream in streams]
        if self._is_idle and timeout:
            # This only waits for an entry. A transaction cannot block, so the entries are read again below.
            milliseconds = max(1, int(1000 * timeout))
            with suppress(ServerError):  # the query below says better what is wrong
                self._connection.execute("XREAD", "COUNT", 1, "BLOCK", milliseconds, "STREAMS", *splits, *last_ids)
        # Of each stream, get the last entry that was read, to verify it, and the entries after it.
        commands: dict[str, list[Command]] = {
            name: [("XRANGE", name, last_id, last_id), ("XREAD", "COUNT", limit, "STREAMS", name, last_id)]
            for name, last_id in zip(splits, last_ids, strict=True)
        }
        self._is_idle = True
        for stream, (info, (xrange_answer, xread_answer)) in zip(streams, self._query(commands), strict=True):
            yield from self._verify_and_read(
                stream, info or StreamInfo(), xrange_answer, _entries_in(xread_answer), limit
            )

    def _verify_and_read(
        self, stream: _Stream, info: StreamInfo, last_read: list[Entry], entries: list[Entry], limit: int
    ) -> Iterator[Chunk]:
        """Check the position for a gap, and yield the entries. `last_read` is empty if that entry is gone."""
        entries_ahead = len(entries) if len(entries) < limit else None  # at the limit, there may be more
        old_id = stream.position.id
        stream.position, gap = stream.position.compare_with(info, _checksum_of(last_read), entries_ahead)
        if gap or stream.is_new:
            stream.is_new = False
            stream.counted_up_to = BEGINNING
            stream.counted = 0
            yield _empty_chunk(stream, gap)
        if stream.position.id == old_id:  # else the entries were read from the wrong place
            yield from self._chunks(stream, info, entries, limit)

    def backlogs(self) -> Mapping[str, int]:
        """Return how many entries of each stream are unread."""
        results = self._query({name: [] for name in self._streams})
        return {
            stream.name: self._backlog(stream, info or StreamInfo())
            for stream, (info, _) in zip(self._streams.values(), results, strict=True)
        }

    def why_not_replayable(self, positions: Mapping[str, Any]) -> str | None:
        """Say if entries after a position were trimmed or deleted, or its stream was."""
        for name, saved in positions.items():
            last_id = format_id(BEGINNING if saved is None else Position.from_saved(saved).id)
            info, (last_read,) = self._query({name: [("XRANGE", name, last_id, last_id)]})[0]
            if saved is not None:
                _, gap = Position.from_saved(saved).compare_with(info or StreamInfo(), _checksum_of(last_read), None)
            else:  # it was first read later
                is_whole = info is not None and not info.has_lost_entries and self._source.start != "latest"
                gap = None if is_whole else "may not begin where it did"
            if gap:
                return f"the stream {name!r} {gap}"
        return None

    def close(self) -> None:
        """End the connection."""
        self._connection.close()

    def _chunks(self, stream: _Stream, info: StreamInfo, entries: list[Entry], limit: int) -> Iterator[Chunk]:
        """Advance the position past the entries, and yield them as a chunk. A gap at the end gets a chunk before it."""
        start = stream.position
        end_id = None if start.end is None else start.end[0]
        if end_id is not None:
            entries = entries[: bisect_right(entries, end_id, key=lambda entry: parse_id(entry[0]))]
        ids = [entry[0] for entry in entries]
        fields = [entry[1] for entry in entries]
        # The chunk keeps these for its checksums. Unlike lists, bytes give the garbage collector no work.
        contents = list(map(b"".join, fields))
        stream.position = _position_after(start, ids, contents, len(ids))
        stream.counted -= len(entries)
        items = self._source._items_of_entries(stream.name, ids, fields, sum(map(len, contents)), self._values)
        if entries:
            self._is_idle = False
        has_read_all = len(entries) < limit
        has_ended = end_id is not None and (has_read_all or stream.position.id >= end_id)
        backlog = 0 if has_read_all or has_ended else self._backlog(stream, info)
        if has_ended and (gap := stream.position.missing_at_end()):
            yield _empty_chunk(_Stream(stream.name, start), gap)
        yield Chunk(
            stream.name,
            items,
            stream.position.to_saved(),
            has_ended,
            backlog,
            written_at=_written_at(ids),
            position_after=lambda sent: _position_after(start, ids, contents, sent).to_saved(),
        )

    def _backlog(self, stream: _Stream, info: StreamInfo) -> int:
        """Return how many entries of a stream are unread; while they are being counted, the count so far."""
        if stream.position.passed is None and stream.position.id < info.last:
            self._count_ahead(stream)
        position = stream.position
        if position.passed is None:
            return max(0, stream.counted)
        passed_at_end = position.end[1] if position.end else info.added
        return max(0, min(info.length, passed_at_end - position.passed))

    def _count_ahead(self, stream: _Stream) -> None:
        """Count the unread entries for a moment, by reading them: no command tells how many follow an id.

        The next call goes on from there. When the count reaches the end of the stream, `position.passed` is known.
        """
        name, position = stream.name, stream.position
        deadline = SYSTEM_CLOCK.now() + _COUNTING_SECONDS / len(self._streams)
        if stream.counted_up_to <= position.id:
            stream.counted_up_to, stream.counted = position.id, 0
        limit = self._source._limit_for(1)  # how many entries to ask for in one read of one stream
        while True:
            command = ("XREAD", "COUNT", limit, "STREAMS", name, format_id(stream.counted_up_to))
            info, (xread_answer,) = self._query({name: [command]})[0]
            entries = _entries_in(xread_answer)
            if entries:
                stream.counted_up_to = parse_id(entries[-1][0])
                stream.counted += len(entries)
            is_at_end = len(entries) < limit
            # If the stream begins after the position, unread entries may be gone, and the count would be too low.
            if is_at_end and info is not None and not info.begins_after(position.id):
                stream.position = position._replace(passed=info.added - stream.counted)
            if is_at_end or SYSTEM_CLOCK.now() >= deadline:
                break

    def _query(self, commands: Mapping[str, Sequence[Command]]) -> list[tuple[StreamInfo | None, list[Any]]]:
        """Return for each stream its info (None if it does not exist) and the answers to its commands."""
        groups = [[("TYPE", name), ("XINFO", "STREAM", name), *own] for name, own in commands.items()]
        results = []
        for name, (key_type, xinfo_answer, *answers) in zip(commands, self._execute_atomically(groups), strict=True):
            if key_type not in (b"stream", b"none"):
                raise self._connection.not_a_stream_error(name, key_type)
            info = None if key_type == b"none" else self._parse_info(xinfo_answer)
            results.append((info, answers))
        return results

    def _execute_atomically(self, groups: list[list[Command]]) -> list[list[Any]]:
        """Return the answers to each group of commands, which begins with TYPE and XINFO.

        A full server refuses transactions. Then the commands go without one, and TYPE and XINFO are repeated after
        them. If both give the same answers again, the stream has not changed in between.
        """
        while True:
            if self._is_server_full:
                answers = self._execute_groups([[*group, *group[:2]] for group in groups])  # TYPE and XINFO again
                if all(repr(each[:2]) == repr(each[-2:]) for each in answers):  # repr, as exceptions are never equal
                    return [each[:-2] for each in answers]
            try:
                self._is_server_full = False
                answers = self._execute_groups([[("MULTI",), *group, ("EXEC",)] for group in groups])
                return [each[-1] for each in answers]  # the answer to EXEC has those of its commands
            except FullError:
                self._is_server_full = True

    def _execute_groups(self, groups: list[list[Command]]) -> list[list[Any]]:
        """Send all commands in one round trip, and return the answers in the same groups."""
        answers = iter(self._connection.execute_all(list(chain.from_iterable(groups))))
        return [list(islice(answers, len(group))) for group in groups]

    def _parse_info(self, answer: list[Any]) -> StreamInfo:
        fields = dict(zip(answer[::2], answer[1::2], strict=True))
        if b"entries-added" not in fields:
            raise ServerError(
                f"{self._connection.server} cannot tell whether entries are missing; use Redis 7 or later"
            )
        first_entry = fields[b"first-entry"]
        return StreamInfo(
            added=fields[b"entries-added"],
            length=fields[b"length"],
            first=parse_id(first_entry[0]) if first_entry else None,
            last=parse_id(fields[b"last-generated-id"]),
            deleted=parse_id(fields[b"max-deleted-entry-id"]),
        )


def _checksum_of(last_read: list[Entry]) -> int | None:
    """Return what tells whether the entry with the last id is still the one that was read; None if it is gone."""
    return crc32(b"".join(last_read[0][1])) if last_read else None


def _entries_in(xread_answer: Any) -> list[Entry]:
    """Return the entries in the answer to an XREAD of one stream, which is `[[name, entries]]` or None."""
    return xread_answer[0][1] if xread_answer else []


def _empty_chunk(stream: _Stream, gap: str | None) -> Chunk:
    sentence = f"the stream {stream.name!r} {gap}" if gap else None
    return Chunk(stream.name, [], stream.position.to_saved(), gap=sentence)


def _position_after(start: Position, ids: list[bytes], contents: list[bytes], count: int) -> Position:
    """Return the position after the first `count` entries of a chunk that begins at `start`."""
    return start.after(count, parse_id(ids[count - 1]), crc32(contents[count - 1])) if count else start


def _written_at(ids: list[bytes]) -> tuple[float, float] | None:
    """Return when the first and the last entry were added; None if their ids do not tell."""
    if not ids:
        return None
    first, last = seconds_of_id(ids[0]), seconds_of_id(ids[-1])
    return None if first is None or last is None else (first, last)
