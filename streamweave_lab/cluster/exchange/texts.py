"""Carry items that are texts, such as words or lines, as one long text.

They are joined while they are still in the processor's cache, and split only when their node is about to take them.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from operator import countOf
from typing import Any

SEPARATOR = "\0"


def are_texts(items: list[Any]) -> bool:
    """Return whether joining and splitting these items, of which there is at least one, gives them back."""
    return type(items[0]) is str and countOf(map(type, items), str) == len(items) and SEPARATOR not in "".join(items)


class JoinedTexts(Sequence[Any]):
    """Stands for the list of texts in a batch."""

    def __init__(self, joined: str, length: int = 0) -> None:
        self.joined = joined
        self._length = length
        """0 if the texts must be split to count them."""

    def __len__(self) -> int:
        return self._length or len(self._texts)

    def __getitem__(self, index: Any) -> Any:
        return self._texts[index]

    @cached_property
    def _texts(self) -> list[str]:
        return self.joined.split(SEPARATOR)
