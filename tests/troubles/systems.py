"""Connectors to the systems of a trial's world. They are built on the package's own base classes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import streamweave_lab as sw
from streamweave_lab.connector_base.server import ServerSettings
from streamweave_lab.connectors.messages.sink import MessageSink
from streamweave_lab.connectors.messages.source import MessageSource
from tests.troubles.world import PARTITIONS, POLL_SECONDS, WORLD, Row, World


def _world() -> World:
    return WORLD[-1]


class _Reader(sw.SplitReader):
    def __init__(self, topic: str) -> None:
        self._topic = topic
        self._at: dict[str, int] = {}
        self._throttled_until = 0.0

    def add(self, split: str, position: int | None) -> None:
        self._at[split] = position or 0

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterator[sw.Chunk]:
        world, written = _world(), self._written()
        if world.is_troubled and world.read_limit < limit:
            limit = 0 if world.now < self._throttled_until else world.read_limit
            self._throttled_until = world.now + POLL_SECONDS if limit else self._throttled_until
        for split in splits:
            first = self._at[split]
            some = written[split][first : first + limit]
            kept = [each for position, each in enumerate(some, first) if not world.deleted(position)]
            self._at[split] = end = first + len(some)
            backlog, missing = len(written[split]) - end, len(some) - len(kept)
            yield sw.Chunk(
                split,
                [row for _, row in kept],
                end,
                ended=not backlog and world.now >= world.last_at,
                backlog=backlog,
                written_at=(kept[0][0], kept[-1][0]) if kept else None,
                gap=f"{missing} messages of partition {split} were deleted before they were read" if missing else None,
            )

    def backlogs(self) -> dict[str, int]:
        written = self._written()
        return {split: len(written[split]) - at for split, at in self._at.items()}

    def _written(self) -> dict[str, list[tuple[float, Row]]]:
        world = _world()
        world.meet(world.in_read, self._topic)
        return world.stream(self._topic).rows


class Topic(MessageSource[Row, ServerSettings]):
    """A topic with partitions, on a broker that knows the backlog."""

    _server_type = ServerSettings
    _lives_in_real_time = False

    def __init__(self, name: str, **options: Any) -> None:
        super().__init__(name, "memory://input", **options)

    def splits(self) -> Sequence[str]:
        return PARTITIONS

    def reader(self) -> _Reader:
        self.total = _world().total(self.name)
        return _Reader(self.name)


class Feed(sw.Source[Row]):
    """A simple source of a user's own."""

    def __init__(self, name: str, *, time: str, lag: float) -> None:
        super().__init__(name)
        self.time, self.lag = time, lag

    def seek(self, position: int) -> None:
        self.position = position

    def poll(self, limit: int) -> Any:
        world = _world()
        written = world.stream(self.name).merged
        rows = written[self.position : self.position + limit]
        self.position += len(rows)
        self.total = world.total(self.name)
        if self.total is not None:
            return rows or sw.END
        return rows or sw.Wait(POLL_SECONDS)


class _Destination:
    def row(self, item: Any) -> str:
        return str(item)

    def write(self, pending: Any) -> None:
        world = _world()
        world.meet(world.in_write, len(pending.rows))

    def close(self) -> None:
        pass


class Table(sw.DestinationSink):
    """A table that gets its rows after their checkpoint."""

    def destination(self) -> _Destination:
        return _Destination()


class Publish(MessageSink[ServerSettings]):
    """A topic that gets its rows at once."""

    _server_type = ServerSettings

    def __init__(self, name: str) -> None:
        super().__init__(name, "memory://output")

    def destination(self) -> _Destination:
        return _Destination()


class Disk(sw.SqliteStore):
    """A store on the world's disk."""

    @contextmanager
    def _writing(self, done: str, **options: Any) -> Iterator[Any]:
        with super()._writing(done, **options) as db:
            world = _world()
            world.meet(world.in_save)
            yield db
