"""Say what has changed when a run continues from the state of an earlier one."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping

from streamweave_lab.engine.core.code_marks import nodes_with_new_code
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.loop import in_kernel
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.source import Source
from streamweave_lab.showing import printable
from streamweave_lab.status.document import EventStatus

OLD_RESULTS = "earlier results are from the old code"
_MOST_NAMES = 8
_WARNINGS_UNDER_THE_CELL = frozenset(("node.state_lost", "source.used_before"))


def what_changed(graph: Graph, kept: Mapping[str, NodeSnapshot], gone: Iterable[str] = ()) -> str:
    """Return one line: where the sources continue, which code is new, and whose state is kept."""
    places = [f"item {each.position:,} of {name}" for name, each in kept.items() if each.position is not None]
    new_code = nodes_with_new_code(graph, kept)
    with_state = [
        node.name
        for node in graph
        if node.name in kept and kept[node.name].state is not None and not isinstance(node, Source)
    ]
    lists = {
        "new code": new_code,
        "new nodes": [name for name in graph.nodes if name not in kept],
        "removed": list(gone),
        "state kept": with_state,
    }
    parts = [f"continues at {_listed(places)}" if places else "continues"]
    parts += [f"{title}: {_listed(names)}" for title, names in lists.items() if names]
    if new_code:
        parts.append(OLD_RESULTS)
    return "; ".join(parts)


def _listed(names: list[str]) -> str:
    more = len(names) - _MOST_NAMES
    return ", ".join(names[:_MOST_NAMES]) + (f" and {more:,} more" if more > 0 else "")


def say_under_the_cell(run: str, line: str, *, is_warning: bool = False) -> None:
    """Print a line about a run, if this process is a kernel."""
    if in_kernel():
        print(printable(f"run {run!r}: {line}"), file=sys.stderr if is_warning else sys.stdout, flush=True)


def warn_under_the_cell(run: str, happened: EventStatus) -> None:
    """Observe a run, and print the warnings that running a cell again can cause."""
    if happened.event in _WARNINGS_UNDER_THE_CELL:
        say_under_the_cell(run, happened.message, is_warning=True)
