"""Compare what two versions have sent: which rows are added, removed or changed, and at which node that begins.

Items are compared by their *content*, a text that is equal for equal data. So NaN equals itself, and an object equals
its copy, also if a cell has defined its class anew. The order of rows makes no difference.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from streamweave_lab.graph.copying.imprints import Imprint
from streamweave_lab.graph.copying.value_shapes import SCALARS, shape_of
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.walks import edges_before
from streamweave_lab.helpers.showing import show_text

_DEEPEST = 30
Sent = tuple[Graph, Mapping[str, int]]
"""A version, with the digest of what has left by each of its ports."""


def content_of(value: Any, path: tuple[int, ...] = ()) -> str:
    """Return a text that is equal for equal data. `path` has the ids of the values that contain this one."""
    kind: Any = type(value)
    if kind in SCALARS:
        return hex(value) if kind is int else repr(value)  # a huge int has no `repr`
    if id(value) in path or len(path) > _DEEPEST:
        return "…"
    path, shape = (*path, id(value)), shape_of(kind)
    if issubclass(kind, dict):
        parts = sorted(f"{content_of(key, path)}:{content_of(each, path)}" for key, each in dict.items(value))
    elif issubclass(kind, BaseException):
        parts = [show_text(value)]
    elif shape is not None and (inner := shape.parts(value)):
        parts = [content_of(each, path) for each in inner]
    elif hasattr(kind, "tolist"):  # an array; its pickle also depends on its layout in memory
        parts = [content_of(value.tolist(), path)]
    else:
        parts = [str(Imprint(value).checksum)]
    return f"{kind.__name__}({','.join(sorted(parts) if issubclass(kind, set | frozenset) else parts)})"


def digest_of(items: Sequence[Any], times: Sequence[float] | None) -> int:
    """Return a number for these items with their event times. Those of batches add up, in any order."""
    stamps: Iterable[object] = [None] * len(items) if times is None else map(float, times)
    return sum(hash(f"{content_of(item)}@{time}") for item, time in zip(items, stamps, strict=True))


def differing_nodes(old: Sent, new: Sent, sink: str | None = None) -> list[str]:
    """Return the nodes that send other items in the two versions, upstream first; only those on the way to `sink`."""
    found: list[tuple[int, str]] = []
    for (graph, digests), (other, others) in ((new, old), (old, new)):
        edges = graph.edges if sink is None else edges_before(graph, *{sink} & graph.nodes.keys())
        depths = _depths(graph)
        for edge in edges:
            name, port = edge.source.node.name, repr(edge.source)
            if name not in other.nodes:  # in the other version, its input passes as it is
                inputs = (each.source for each in graph.edges if each.target.node.name == name)
                is_main = edge.source.name in ("out", facts_of(edge.source.node).gate)
                expected = sum(digests.get(repr(each), 0) for each in inputs) if is_main else 0
            elif any(repr(each.source) == port for each in other.edges):
                expected = others.get(port, 0)
            else:  # nobody listens there, so only what the port leads to can be compared
                continue
            if digests.get(port, 0) != expected:
                found.append((depths[name], name))
    names = [*dict.fromkeys(name for _, name in sorted(found, key=lambda each: each[0]))]
    behind = {name for name in names for graph, _ in (old, new) if _is_behind(graph, name, names)}
    return sorted(names, key=behind.__contains__)


def _depths(graph: Graph) -> dict[str, int]:
    return {name: index for index, name in enumerate(graph.nodes)}


def _is_behind(graph: Graph, name: str, others: list[str]) -> bool:
    return name in graph.nodes and any(edge.source.node.name in others for edge in edges_before(graph, name))


def changes_each_item(graphs: Iterable[Graph], name: str | None) -> bool:
    """Return whether a node sends one result for each item in both versions, so that results pair up by position."""
    facts = [facts_of(graph[name]) for graph in graphs if name in graph.nodes]
    return bool(facts) and not any(each.drops or each.gate or each.multiplies for each in facts)


def compare(before: list[Any], after: list[Any], key: Sequence[str], *, by_position: bool) -> dict[str, list[Any]]:
    """Return the rows by the kinds of `SinkPreview.rows`. `key` has the fields that identify a row, if known."""
    old, new = [*map(content_of, before)], [*map(content_of, after)]
    removed, added = _unmatched(old, new), _unmatched(new, old)
    pairs = _paired_by_key(before, after, removed, added, key) if removed and added else []
    if removed and not pairs and by_position and len(old) == len(new):
        pairs = [(index, index) for index, each in enumerate(old) if each != new[index]]
        removed = added = []
    was, now = {index for index, _ in pairs}, {index for _, index in pairs}
    return {
        "before": before,
        "after": after,
        "added": [after[index] for index in added if index not in now],
        "removed": [before[index] for index in removed if index not in was],
        "changed_from": [before[index] for index, _ in pairs],
        "changed_to": [after[index] for _, index in pairs],
    }


def _unmatched(contents: list[str], others: list[str]) -> list[int]:
    """Return the indexes of the rows that have no equal among the others. Each of those counts once."""
    left, indexes = Counter(others), []
    for index, content in enumerate(contents):
        left[content] -= 1
        if left[content] < 0:
            indexes.append(index)
    return indexes


def _paired_by_key(
    before: list[Any], after: list[Any], removed: list[int], added: list[int], key: Sequence[str]
) -> list[tuple[int, int]]:
    from streamweave_lab.tables_and_charts.cells import values_of  # it imports the windows

    old, new = (
        [{name: content_of(value) for name, value in values_of(row).items()} for row in rows]
        for rows in (before, after)
    )
    if not (key := key or _identifying_fields(old, new, removed, added)):
        return []
    waiting: dict[tuple[str | None, ...], deque[int]] = {}
    for index in removed:
        waiting.setdefault(tuple(map(old[index].get, key)), deque()).append(index)
    partners = ((waiting.get(tuple(map(new[index].get, key))), index) for index in added)
    return [(same_key.popleft(), index) for same_key, index in partners if same_key]


def _identifying_fields(
    old: list[dict[str, str]], new: list[dict[str, str]], removed: list[int], added: list[int]
) -> list[str]:
    """Return fields that tell all rows of a version apart, taking first those that the change has affected least."""

    def kept_values(name: str) -> int:
        was, now = Counter(old[index].get(name) for index in removed), Counter(new[index].get(name) for index in added)
        return (was & now).total()

    kept = {name: kept_values(name) for name in old[removed[0]] if name in new[added[0]]}
    names = sorted(kept, key=lambda name: -kept[name])
    for size in range(1, len(names) + 1):
        key = names[:size]
        if all(len({tuple(map(row.get, key)) for row in rows}) == len(rows) for rows in (old, new)):
            return key
    return []
