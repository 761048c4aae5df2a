"""Real sources in splits, whose items are their own event times."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

import streamweave_lab as sw
from streamweave_lab.connectors import Lines


class Topic(sw.SplitSource[float]):
    """Has a split for each list, to which a test may append. The n-th split is read by the n-th shard."""

    time = float
    follow = True
    is_down = False

    def __init__(self, board: dict[str, Sequence[float]], **options: Any) -> None:
        super().__init__("logs", **options)
        self.board = board

    def splits(self) -> list[str]:
        return list(self.board)

    def shard_of(self, split: str, shards: int) -> int:
        return list(self.board).index(split) % shards

    def reader(self) -> sw.SplitReader:
        return _Reader(self)


class _Reader(sw.SplitReader):
    def __init__(self, topic: Topic) -> None:
        self.topic, self.at = topic, {}

    def add(self, split: str, position: int | None) -> None:
        self.at[split] = position or 0

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterator[sw.Chunk]:
        if self.topic.is_down:
            raise ConnectionError("the broker is down")
        for split in splits:
            times = self.topic.board[split]
            items = list(times[self.at[split] : self.at[split] + limit])
            self.at[split] += len(items)
            yield sw.Chunk(split, items, self.at[split], backlog=len(times) - self.at[split])


def append(path: Path, times: Iterable[float]) -> None:
    with path.open("a") as file:
        file.writelines(f"{time}\n" for time in times)


def folder(path: Path, files: dict[str, Iterable[float]], **options: Any) -> Lines:
    for name, times in files.items():
        append(path / name, times)
    return Lines("logs", path, **{"time": float} | options)
