"""Merge the reports on the items that a node refused, that is, for which it raised an error.

A `RefusalStatus` counts the items with one kind of error (the same class, raised in the same line), and has a few
examples. Each shard, a parallel copy of the graph, has its own. `merged` adds up those of several shards.
`continued_refusals` joins those of one shard from before and after another worker process took it over.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from operator import add

from streamweave_lab.status.document import RefusalStatus

EXAMPLES = 5
"""How many items are kept for each kind of error."""


def merged(refusals: Iterable[RefusalStatus], count: Callable[[int, int], int] = add) -> tuple[RefusalStatus, ...]:
    """Return one entry for each kind of error, the most frequent first. `count` combines the counts of two entries."""
    by_kind: dict[tuple[str, str], RefusalStatus] = {}
    for each in refusals:
        key = each.kind, each.place  # the class of the error, and the line that raised it
        by_kind[key] = _merge_two(by_kind[key], each, count) if key in by_kind else each
    return tuple(sorted(by_kind.values(), key=lambda each: (-each.count, each.kind, each.place)))


def continued_refusals(
    earlier: Iterable[RefusalStatus], now: Iterable[RefusalStatus], *, exact: bool
) -> tuple[RefusalStatus, ...]:
    """Return the refusals of a shard that was taken over, including the `earlier` examples.

    Checkpoints do not save examples, so these would otherwise be lost.

    The shard restarts from its last checkpoint, so its counts `now` may be below the `earlier` ones for a while. The
    higher of the two is reported, so that no counter falls. With `exact`, only the counts `now` are reported.
    """
    if exact:  # with a count of 0, an earlier entry adds only its examples and its traceback
        earlier = [each.model_copy(update={"count": 0}) for each in earlier]
    return tuple(each for each in merged((*earlier, *now), count=max) if each.count)


def _merge_two(one: RefusalStatus, other: RefusalStatus, count: Callable[[int, int], int]) -> RefusalStatus:
    examples = sorted((*one.examples, *other.examples), key=lambda example: -example.at)
    return RefusalStatus(
        kind=one.kind,
        place=one.place,
        count=count(one.count, other.count),
        traceback=one.traceback or other.traceback,
        examples=tuple(examples[:EXAMPLES]),
    )
