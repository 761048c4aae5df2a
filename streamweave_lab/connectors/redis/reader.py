"""StreamReader: reads streams from their positions, without a consumer group."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain, islice
from typing import TYPE_CHECKING, Any
from zlib import crc32

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connectors.redis.connection import Command, Connection, FullError
from streamweave_lab.connectors.redis.position import BEGINNING, Facts, Id, Position, id_of, seconds_of, text_of
from streamweave_lab.errors import ServerError

if TYPE_CHECKING:
    from streamweave_lab.connectors.redis.entries import EntryValues
    from streamweave_lab.connectors.redis.source import Redis

Entry = list[Any]
"""An id, and the list of names and values."""

_COUNTING_SECONDS = 0.1


@dataclass
class _Stream:
    name: str
    position: Position
    is_new: bool = False
    """Whether the source does not know the position yet."""
    counted: tuple[Id, int] = (BEGINNING, 0)
    """While `position.passed` is unknown: an id, and how many entries lie between the position and it."""


class StreamReader(SplitReader):
    """In each look at a stream, its entries and its counts are of the same moment."""

    def __init__(self, source: Redis[Any], values: EntryValues) -> None:
        self._source, self._values, self._connection = source, values, Connection(source.server)
        self._streams: dict[str, _Stream] = {}
        self._is_quiet = self._is_full = False

    def add(self, split: str, position: Any) -> None:
        """See `SplitReader`. Raises: ServerError if there is no such stream, unless it is waited for."""
        if position is not None:
            self._streams[split] = _Stream(split, Position.restored(position))
            return
        source = self._source
        [(facts,)] = self._look({split: []})
        if facts is None and not source.wait_for_streams:
            raise ServerError(
                f"{source.server} has no stream {split!r}; correct the name or the database's number, or give "
                f"wait_for_streams=True if the stream will be made later"
            )
        after, is_exact = source._start
        start = Position.at_start(facts or Facts(), after, is_exact=is_exact, follow=source.follow)
        self._streams[split], self._is_quiet = _Stream(split, start, is_new=True), False

    def remove(self, split: str) -> None:
        """See `SplitReader`."""
        del self._streams[split]

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterator[Chunk]:
        """See `SplitReader`."""
        streams = [self._streams[name] for name in splits]
        places = [text_of(each.position.id) for each in streams]
        if self._is_quiet and timeout:
            with suppress(ServerError):  # the look below says better what is wrong
                self._connection.ask(
                    "XREAD", "COUNT", 1, "BLOCK", max(1, int(1000 * timeout)), "STREAMS", *splits, *places
                )
        commands: dict[str, list[Command]] = {
            name: [("XRANGE", name, place, place), ("XREAD", "COUNT", limit, "STREAMS", name, place)]
            for name, place in zip(splits, places, strict=True)
        }
        self._is_quiet = True
        for stream, (facts, last, read) in zip(streams, self._look(commands), strict=True):
            facts, entries = facts or Facts(), read[0][1] if read else []
            before, ahead = stream.position.id, len(entries) if len(entries) < limit else None
            stream.position, gap = stream.position.checked(facts, crc32(b"".join(last[0][1])) if last else None, ahead)
            if gap or stream.is_new:
                stream.is_new, stream.counted = False, (BEGINNING, 0)
                yield _empty_chunk(stream, gap)
            if stream.position.id == before:
                yield from self._chunks(stream, facts, entries, limit)

    def backlogs(self) -> Mapping[str, int]:
        """See `SplitReader`."""
        looks = zip(self._streams.values(), self._look({name: [] for name in self._streams}), strict=True)
        return {stream.name: self._backlog(stream, facts or Facts()) for stream, (facts,) in looks}

    def close(self) -> None:
        """End the connection."""
        self._connection.close()

    def _chunks(self, stream: _Stream, facts: Facts, entries: list[Entry], limit: int) -> Iterator[Chunk]:
        start = stream.position
        if start.end is not None:
            entries = entries[: bisect_right(entries, start.end[0], key=lambda entry: id_of(entry[0]))]
        ids, fields = [entry[0] for entry in entries], [entry[1] for entry in entries]
        contents = list(map(b"".join, fields))  # the chunk keeps these, because the collector need not visit them
        stream.position, size = _after(start, ids, contents, len(ids)), sum(map(len, contents))
        up_to, between = stream.counted
        stream.counted = up_to, between - len(entries)
        items = self._source._items_of_entries(stream.name, ids, fields, size, self._values)
        self._is_quiet = self._is_quiet and not entries
        has_ended = start.end is not None and (len(entries) < limit or stream.position.id >= start.end[0])
        backlog = 0 if len(entries) < limit or has_ended else self._backlog(stream, facts)
        if has_ended and (gap := stream.position.missing_at_end()):
            yield _empty_chunk(_Stream(stream.name, start), gap)
        yield Chunk(
            stream.name,
            items,
            stream.position.saved(),
            has_ended,
            backlog,
            written_at=_written_at(ids),
            position_after=lambda sent: _after(start, ids, contents, sent).saved(),
        )

    def _backlog(self, stream: _Stream, facts: Facts) -> int:
        if stream.position.passed is None and stream.position.id < facts.last:
            self._count_ahead(stream)
        position = stream.position
        if position.passed is None:
            return max(0, stream.counted[1])
        return max(0, min(facts.length, (position.end[1] if position.end else facts.added) - position.passed))

    def _count_ahead(self, stream: _Stream) -> None:
        """Count for a moment, and go on with that next time. No command tells how many entries follow an id."""
        name, position = stream.name, stream.position
        until = SYSTEM_CLOCK.now() + _COUNTING_SECONDS / len(self._streams)
        up_to, between = stream.counted if stream.counted[0] > position.id else (position.id, 0)
        count = self._source._limit_for(1)
        while True:
            [(facts, read)] = self._look({name: [("XREAD", "COUNT", count, "STREAMS", name, text_of(up_to))]})
            entries = read[0][1] if read else []
            up_to, between = id_of(entries[-1][0]) if entries else up_to, between + len(entries)
            if len(entries) < count and facts is not None and not facts.begins_after(position.id):
                stream.position = position._replace(passed=facts.added - between)
            if len(entries) < count or SYSTEM_CLOCK.now() >= until:
                break
        stream.counted = up_to, between

    def _look(self, commands: Mapping[str, Sequence[Command]]) -> list[list[Any]]:
        """Return for each stream its Facts, or None if it does not exist, and the answers to its commands."""
        groups = [[("TYPE", name), ("XINFO", "STREAM", name), *own] for name, own in commands.items()]
        looks = []
        for name, (kind, info, *others) in zip(commands, self._at_one_moment(groups), strict=True):
            if kind not in (b"stream", b"none"):
                raise self._connection.no_stream(name, kind)
            looks.append([None if kind == b"none" else self._facts(info), *others])
        return looks

    def _at_one_moment(self, groups: list[list[Command]]) -> list[list[Any]]:
        """Return the answers to each group of commands, which begins with TYPE and XINFO.

        A full server refuses transactions. But its streams hardly change, and asking twice shows that they did not.
        """
        while True:
            if self._is_full:
                answers = self._ask([[*group, *group[:2]] for group in groups])
                if all(repr(each[:2]) == repr(each[-2:]) for each in answers):  # exceptions are never equal
                    return [each[:-2] for each in answers]
            try:
                self._is_full = False
                return [each[-1] for each in self._ask([[("MULTI",), *group, ("EXEC",)] for group in groups])]
            except FullError:
                self._is_full = True

    def _ask(self, groups: list[list[Command]]) -> list[list[Any]]:
        answers = iter(self._connection.ask_all(list(chain.from_iterable(groups))))
        return [list(islice(answers, len(group))) for group in groups]

    def _facts(self, answer: list[Any]) -> Facts:
        info = dict(zip(answer[::2], answer[1::2], strict=True))
        if b"entries-added" not in info:
            raise ServerError(
                f"{self._connection.server} cannot tell whether entries are missing; use Redis 7 or later"
            )
        first = info[b"first-entry"] and id_of(info[b"first-entry"][0])
        last, deleted = id_of(info[b"last-generated-id"]), id_of(info[b"max-deleted-entry-id"])
        return Facts(info[b"entries-added"], info[b"length"], first or None, last, deleted)


def _empty_chunk(stream: _Stream, gap: str | None) -> Chunk:
    return Chunk(stream.name, [], stream.position.saved(), gap=gap and f"the stream {stream.name!r} {gap}")


def _after(start: Position, ids: list[bytes], contents: list[bytes], count: int) -> Position:
    return start.after(count, id_of(ids[count - 1]), crc32(contents[count - 1])) if count else start


def _written_at(ids: list[bytes]) -> tuple[float, float] | None:
    first, last = (seconds_of(ids[n]) if ids else None for n in (0, -1))
    return None if first is None or last is None else (first, last)
