"""Say what has changed when a run continues from the state of an earlier one, and print warnings in a notebook.

Someone who runs a cell again should learn which results are from the old code. So a resumed run adds a line such as
"continues at item 500 of read; new code: parse; state kept: count; earlier results are from the old code" to its
events. In a Jupyter kernel, that line and the most important warnings are also printed under the cell.
"""

from __future__ import annotations

from collections.abc import Mapping

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.marks.code_marks import nodes_with_new_code
from streamweave_lab.engine.core.snapshots.unread import FAILED, waiting_items
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.platforms.hosts import in_kernel, say
from streamweave_lab.helpers.showing import how_many, printable, some_of
from streamweave_lab.status.document import EventStatus

OLD_RESULTS = "earlier results are from the old code"
_MAX_NAMES = 8

# The warnings that are printed under the cell, in addition to all whose names begin with "call." or "data.".
_PRINTED_FOR_ANY_RUN = frozenset(
    (
        "node.state_lost",
        "node.value_shared",
        "node.edit_ignored",
        "sink.empty_partition",
        "sink.file_changed",
        "sink.files_differ",
        "sink.old_output_kept",
        "sink.rows_given_up",
        "sink.rows_kept",
        "sink.rows_lost",
        "sink.split_partition",
        "sink.type_unknown",
        "sink.uploads_left",
        "source.used_before",
    )
)
_PRINTED_FOR_A_LIVE_RUN = frozenset(
    (
        "config.differs",
        "run.began_anew",
        "source.items_left",
        "source.not_replayed",
        "source.other_items",
    )
)


def what_changed(graph: Graph, resume: Resume) -> str:
    """Return one line on a resume: where it continues, what is new, and which state and settings are kept."""
    if not (snapshots := resume.kept) and resume.why_back:
        return resume.with_settings(f"begins anew, because {resume.why_back}")
    positions = [f"item {each.position:,} of {name}" for name, each in snapshots.items() if each.position is not None]
    new_code = nodes_with_new_code(graph, snapshots)
    with_state = [
        node.name
        for node in graph
        if node.name in snapshots and snapshots[node.name].state is not None and not isinstance(node, Source)
    ]
    names_by_title = {
        "new code": new_code,
        "new nodes": [name for name in graph.nodes if name not in snapshots or "kind" not in snapshots[name].marks],
        "removed": resume.gone,
        "state kept": with_state,
    }
    parts = [f"continues at {some_of(positions, _MAX_NAMES)}" if positions else "continues"]
    if failed := [name for name, each in snapshots.items() if FAILED in each.marks]:
        parts = [f"continues at the item that failed in {failed[0]}"]
    if waiting := waiting_items(snapshots):
        parts[0] += f", with {how_many(waiting, 'waiting item')}"
    if resume.why_back:
        parts.insert(0, f"goes back, because {resume.why_back}")
    parts += [f"{title}: {some_of(names, _MAX_NAMES)}" for title, names in names_by_title.items() if names]
    if new_code:
        parts.append(OLD_RESULTS)
    return resume.with_settings("; ".join(parts))


def what_is_new(graph: Graph, snapshots: Mapping[str, NodeSnapshot]) -> str:
    """Return a line that names only the nodes with new code; "" if there is none."""
    new_code = nodes_with_new_code(graph, snapshots)
    return f"new code: {some_of(new_code, _MAX_NAMES)}; {OLD_RESULTS}" if new_code else ""


def say_under_the_cell(run: str, line: str, *, is_warning: bool = False) -> None:
    """Print a line about the run with the name `run`, if this process is a kernel."""
    if in_kernel():
        say(run, printable(f"run {run!r}: {line}"), is_warning=is_warning)


def warn_under_the_cell(run: str, happened: EventStatus, *, is_live: bool) -> None:
    """Print an event if it warns about a run's results, or about something that running a cell again can cause.

    This is called for each event of a run. A run `is_live` if `start()` has begun it. Such a run has a console, so only
    a few warnings about its sources are printed. A run of `run_to_end()` has no console, so all of those are printed.
    """
    if _is_printed(happened, is_live=is_live):
        say_under_the_cell(run, happened.message, is_warning=True)


def _is_printed(happened: EventStatus, *, is_live: bool) -> bool:
    event = happened.event
    if event == "call.results_kept" or (is_live and event == "run.windows_closed"):  # whatever their level
        return True
    if happened.level != "warning":
        return False
    if event in _PRINTED_FOR_ANY_RUN or event.startswith(("call.", "data.")):
        return True
    return event in _PRINTED_FOR_A_LIVE_RUN if is_live else event.startswith("source.")
