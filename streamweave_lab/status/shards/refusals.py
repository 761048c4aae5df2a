"""Join what several shards, or several runs of one shard, know about the items that a node refused."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from operator import add

from streamweave_lab.status.document import RefusalStatus

EXAMPLES = 5
"""How many items are kept for each kind of error."""


def merged(refusals: Iterable[RefusalStatus], count: Callable[[int, int], int] = add) -> tuple[RefusalStatus, ...]:
    """Return one entry for each kind of error, the most frequent first. `count` makes one count of two."""
    found: dict[tuple[str, str], RefusalStatus] = {}
    for each in refusals:
        key = each.kind, each.place
        found[key] = _joined(found[key], each, count) if key in found else each
    return tuple(sorted(found.values(), key=lambda each: (-each.count, each.kind, each.place)))


def continued_refusals(
    earlier: Iterable[RefusalStatus], now: Iterable[RefusalStatus], *, exact: bool
) -> tuple[RefusalStatus, ...]:
    """Return the refusals of a shard that was taken over, with the `earlier` examples, which no checkpoint has.

    Unless the counts must be `exact`, none of them falls while the shard repeats what came after its last commit.
    """
    before = (each.model_copy(update={"count": 0}) if exact else each for each in earlier)
    return tuple(each for each in merged((*before, *now), max) if each.count)


def _joined(one: RefusalStatus, other: RefusalStatus, count: Callable[[int, int], int]) -> RefusalStatus:
    examples = sorted((*one.examples, *other.examples), key=lambda example: -example.at)
    return RefusalStatus(
        kind=one.kind,
        place=one.place,
        count=count(one.count, other.count),
        traceback=one.traceback or other.traceback,
        examples=tuple(examples[:EXAMPLES]),
    )
