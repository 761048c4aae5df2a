"""Show a single widget as plain HTML, for readers of a notebook who have no kernel.

As in `static_view.py`, a cell's output has nothing that depends on timing, so it has figures only after the run's end.
The picture that JupyterLab saves is *timed*: it has the figures of its moment.
"""

from __future__ import annotations

from collections.abc import Callable
from html import escape

from streamweave_lab.helpers.showing import instant
from streamweave_lab.jupyter import static_view as view
from streamweave_lab.jupyter.frames import settings
from streamweave_lab.status.document import Status, item_count
from streamweave_lab.status.ending import ending


def still(kind: str, status: Status, *, timed: bool) -> str:
    """Return the widget of this kind as HTML without scripts, from the pieces of the console's static view."""
    end = ending(status)
    if end is not None:
        html = view.heading(status, end) + _WITH_FIGURES[kind](status)
    elif timed:
        html = view.heading_of_moment(status) + _WITH_FIGURES[kind](status)
    else:
        html = view.name_of(status) + _without_figures(kind, status)
    if timed and kind == "Readiness":
        html += view.incident_lines(status)
    return view.boxed(html)


def _without_figures(kind: str, status: Status) -> str:
    match kind:
        case "Diagram":
            return f"<div>{view.drawing(status, counts=False)}</div>"
        case "Nodes":
            return view.table(["node", "kind"], ([node.name, node.kind] for node in status.nodes), numbers_from=2)
        case "Settings" | "Controls":
            return _WITH_FIGURES[kind](status)
        case _:
            return _figure(kind, "…", "the run had not ended when this was shown")


def _figure(name: str, value: str, note: str) -> str:
    large = f'<strong style="font-size:26px">{escape(value)}</strong>'
    return f'<div style="margin-top:8px">{view.quiet(name)}{large}{view.quiet(note)}</div>'


def _throughput(status: Status) -> str:
    items = sum(item_count(node) for node in status.nodes if node.role == "source")
    is_working = ending(status) is None and status.uptime > 0
    return _figure("Items in", f"{items:,}", f"{items / status.uptime:,.1f} a second on average" if is_working else "")


def _bottleneck(status: Status) -> str:
    slowest = status.bottleneck_node or status.bottleneck_edge or ("the event loop" if status.bottleneck else "none")
    return _figure("Bottleneck", slowest, status.bottleneck_why or "")


def _frontier(status: Status) -> str:
    holder = None if ending(status) else status.frontier_held_by
    return _figure("Frontier", _event_time(status.frontier), f"held by {holder}" if holder else "")


def _frontiers(status: Status) -> str:
    rows = ([node.name, _event_time(node.frontier)] for node in status.nodes)
    return view.table(["node", "frontier"], rows, numbers_from=1)


def _event_time(seconds: float | None) -> str:
    return "none" if seconds is None else instant(seconds)


def _settings(status: Status) -> str:
    config = settings(status.config)
    if not config or not config["rows"]:
        return view.quiet("The run has no settings.")
    rows = ([name, value] for name, value, _source in config["rows"])  # a source may name a temporary file
    return view.table(["setting", "value"], rows, numbers_from=2)


_WITH_FIGURES: dict[str, Callable[[Status], str]] = {
    "Readiness": lambda _: "",  # the title says it
    "Throughput": _throughput,
    "Backpressure": _bottleneck,
    "Backpressure table": lambda status: _bottleneck(status) + view.edges_table(status),
    "Frontier": _frontier,
    "Frontier table": lambda status: _frontier(status) + _frontiers(status),
    "Nodes": view.ports_table,
    "Diagram": lambda status: f"<div>{view.marked_drawing(status)}</div>",
    "Settings": _settings,
    "Controls": lambda _: view.quiet("Pause, Reload and Drain need a kernel and a working run."),
}
