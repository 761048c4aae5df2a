"""JoinedRows: staged rows that are split only if somebody needs single ones. Usually all go to one spool at once."""

from __future__ import annotations

from collections import UserList
from collections.abc import Callable, Iterator
from typing import Any


class JoinedRows(UserList[bytes]):
    """The list of `count` rows that `split` returns. Its slices are ordinary lists."""

    def __init__(self, joined: bytes, count: int, split: Callable[[], list[bytes]]) -> None:
        self.joined: bytes | None = joined
        """All rows; None once they were split, since the list may change from then on."""
        self._count = count
        self._split = split

    def __getattr__(self, name: str) -> Any:
        if name != "data":  # the list behind each method of a UserList
            raise AttributeError(name)
        self.data = self._split()
        self.joined = None
        del self._split
        return self.data

    def __len__(self) -> int:
        return len(self.data) if self.joined is None else self._count

    def __getitem__(self, index: Any) -> Any:
        return self.data[index]

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.data)
