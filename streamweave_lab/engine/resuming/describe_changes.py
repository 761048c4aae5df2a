"""Say what has changed when a run continues from the state of an earlier one."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.code_marks import nodes_with_new_code
from streamweave_lab.engine.event_loop import in_kernel
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.source import Source
from streamweave_lab.showing import printable
from streamweave_lab.status.document import EventStatus

OLD_RESULTS = "earlier results are from the old code"
_MOST_NAMES = 8
_OF_ANY_RUN = frozenset(("node.state_lost", "source.used_before"))
_OF_A_RESUME = frozenset(("config.differs", "run.began_anew", "source.not_replayed", "source.other_items"))
_OF_A_LIVE_RUN = _OF_ANY_RUN | _OF_A_RESUME | {"sink.file_changed", "sink.rows_kept", "source.items_left"}


def what_changed(graph: Graph, kept: Mapping[str, NodeSnapshot], gone: Iterable[str]) -> str:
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


def what_is_new(graph: Graph, kept: Mapping[str, NodeSnapshot]) -> str:
    """Return only the part of that line about new code; "" if there is none."""
    new_code = nodes_with_new_code(graph, kept)
    return f"new code: {_listed(new_code)}; {OLD_RESULTS}" if new_code else ""


def _listed(names: list[str]) -> str:
    more = len(names) - _MOST_NAMES
    return ", ".join(names[:_MOST_NAMES]) + (f" and {more:,} more" if more > 0 else "")


def say_under_the_cell(run: str, line: str, *, is_warning: bool = False) -> None:
    """Print a line about a run, if this process is a kernel."""
    if in_kernel():
        print(printable(f"run {run!r}: {line}"), file=sys.stderr if is_warning else sys.stdout, flush=True)


def warn_under_the_cell(run: str, happened: EventStatus, *, is_live: bool) -> None:
    """Observe a run, and print the warnings about its results, and those that running a cell again can cause.

    The console of a live run shows the other warnings about its input. A run of `run_to_end()` has no console.
    """
    event, is_warning = happened.event, happened.level == "warning"
    if is_live:
        is_shown = is_warning and (event in _OF_A_LIVE_RUN or event.startswith("data."))
    else:
        is_shown = is_warning and (event in _OF_ANY_RUN or event.startswith(("data.", "source.")))
    if is_shown or (is_live and event == "run.windows_closed"):
        say_under_the_cell(run, happened.message, is_warning=True)
