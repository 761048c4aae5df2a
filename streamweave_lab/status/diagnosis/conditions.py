"""What holds a run up at the moment of a Status, by topic. Unlike an incident, it need not be wrong, and has no past.

Views show these beside the incidents, and `explain()` and `diagnose` take their facts from them. The probes need only
the topic "ready". Codes and numbers of the Status decide which conditions there are. Its sentences are only passed on.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Literal

from streamweave_lab.helpers.showing import how_many
from streamweave_lab.status.condition import Condition, reasons_of
from streamweave_lab.status.diagnosis.causes import bottleneck_cause, trouble_of
from streamweave_lab.status.diagnosis.in_flight import waiting_in
from streamweave_lab.status.document import Status
from streamweave_lab.status.lag import falls_behind, is_behind, lag_sentence
from streamweave_lab.status.losses import SHARD_ORDER
from streamweave_lab.status.shards.parts import broken_parts
from streamweave_lab.status.shards.problems import hot_shard_warnings, lost_quorum, shard_troubles

Topic = Literal[
    "ready",
    "node",
    "checkpoint",
    "broken",
    "quorum",
    "shards",
    "hot",
    "waiting",
    "bottleneck",
    "standstill",
    "lag",
    "disorder",
]


def conditions_of(status: Status, *topics: Topic) -> list[Condition]:
    """Return the conditions on these topics, in their order."""
    return [each for topic in topics for each in _RULES[topic](status)]


def sentences_on(status: Status, *topics: Topic) -> list[str]:
    """Return the sentences of the conditions on these topics."""
    return [each.text for each in conditions_of(status, *topics)]


def _failed_checkpoint(status: Status) -> Iterator[Condition]:
    if status.checkpoint is not None and status.checkpoint.problem is not None:
        facts = status.checkpoint.model_dump(include={"failed", "last_id", "last_at"})
        yield Condition(
            "failed checkpoint", status.checkpoint.problem, facts | {"code": status.checkpoint.problem_code}
        )


def _broken_parts(status: Status) -> Iterator[Condition]:
    for part in broken_parts(status):
        yield Condition("broken part", part.text, {"role": part.role, "name": part.name, "link": part.link})


def _waiting_barrier(status: Status) -> Iterator[Condition]:
    """Yield that a drain, a checkpoint or a change waits for long behind the items of a node."""
    if waiting := waiting_in(status):
        yield Condition("awaited barrier", waiting.sentence, waiting.ahead.model_dump() | {"drops": waiting.will_drop})


def _bottleneck(status: Status) -> Iterator[Condition]:
    if status.bottleneck:
        yield Condition(bottleneck_cause(status), status.bottleneck, {"node": status.bottleneck_node})


def _standstill(status: Status) -> Iterator[Condition]:
    """Yield the source whose event time does not advance."""
    if standstill := status.standstill:
        yield Condition(standstill.cause, standstill.sentence, {"node": standstill.source, "split": standstill.split})


def _lags(status: Status) -> Iterator[Condition]:
    """Yield the sources for which notably many items wait outside the graph."""
    for node in filter(is_behind, status.nodes):
        yield Condition("growing lag" if falls_behind(node) else "lag", lag_sentence(node), {"node": node.name})


def disorder_at(node: str, items: int | None, traits: tuple[str, ...]) -> Iterator[Condition]:
    """Yield that a node has taken so many `items` out of order, if it has timers. Other logic may not go by time."""
    if items and "has timers" in traits:
        text = (
            f"{node} has timers, and took {how_many(items, 'item')} out of time order; if the order matters, "
            f"set in_order=True in its class, and give the source a lag= that covers the disorder"
        )
        yield Condition("items out of order", text, {"node": node, "items": items})


def mixed_by_shards(status: Status) -> list[Condition]:
    """Return the nodes that go by the order of their items, which several shards have read."""
    return [
        Condition("items out of order", event.message, {"node": event.node})
        for event in status.events
        if event.event == SHARD_ORDER
    ]


_RULES: dict[Topic, Callable[[Status], Iterable[Condition]]] = {
    "ready": reasons_of,
    "node": lambda status: filter(None, map(trouble_of, status.nodes)),
    "checkpoint": _failed_checkpoint,
    "broken": _broken_parts,
    "quorum": lost_quorum,
    "shards": shard_troubles,
    "hot": hot_shard_warnings,
    "waiting": _waiting_barrier,
    "bottleneck": _bottleneck,
    "standstill": _standstill,
    "lag": _lags,
    "disorder": lambda status: (
        *mixed_by_shards(status),
        *(each for node in status.nodes for each in disorder_at(node.name, node.out_of_order, node.traits)),
    ),
}
