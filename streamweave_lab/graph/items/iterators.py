"""Collect what a user's iterator gives, and refuse one that seems to be endless."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice
from typing import TypeVar

from streamweave_lab.helpers.showing import WithRemedy

T = TypeVar("T")

MOST_COLLECTED = 10_000_000
"""The most items that are collected from one iterator."""


class TooManyItemsError(ValueError, WithRemedy):
    """An iterator has given more items than are collected at once."""


def too_many(who: object, remedy: str) -> TooManyItemsError:
    """Return the error for an iterator that has passed the limit."""
    return TooManyItemsError(f"{who} has given more than {MOST_COLLECTED:,} items at once, and may never end; {remedy}")


def collected(items: Iterable[T], who: object) -> list[T]:
    """Return the items as a new list. A list or tuple may have any length. Raises: TooManyItemsError."""
    if isinstance(items, list | tuple):
        return list(items)
    first = list(islice(items, MOST_COLLECTED + 1))
    if len(first) > MOST_COLLECTED:
        first.clear()  # the traceback would keep them alive
        raise too_many(who, "if it does end, give a list")
    return first
