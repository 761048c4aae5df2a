"""JoinedRows: staged rows that are split only if somebody needs single ones. Usually all go to one spool at once."""

from __future__ import annotations

from collections import UserList
from collections.abc import Callable, Iterator
from typing import Any, Generic, TypeVar

J = TypeVar("J")


class JoinedRows(UserList[Any], Generic[J]):
    """The list of `count` rows that `split` returns. Its slices are ordinary lists."""

    def __init__(self, joined: J, count: int, split: Callable[[], list[Any]]) -> None:
        self.joined: J | None = joined
        """All rows, as bytes or by partition; None once they were split, since the list may change from then on."""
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

    def __iter__(self) -> Iterator[Any]:
        return iter(self.data)
