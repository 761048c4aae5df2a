"""Show a run as plain HTML, for readers of a notebook who have no kernel and so no live console.

`static_view` goes into the cell's output. It has nothing that depends on timing, so a notebook gives the same output
each time. `picture` is what JupyterLab adds when it saves the notebook, and has the numbers of that moment. Both draw
the graph from the run's Status; a *look* is the colour (tone) and the caption of a node in that drawing.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from html import escape

from streamweave_lab.config.form import Form
from streamweave_lab.config.tuning_form import tuned_fields, with_tuning
from streamweave_lab.engine.events.ways_on import FailureHelp
from streamweave_lab.graph.drawing.shape import EdgeShape, GraphShape, NodeShape
from streamweave_lab.graph.drawing.svg import GraphLook, NodeLook, draw_html_image
from streamweave_lab.helpers.showing import duration, how_many, instant
from streamweave_lab.jupyter.incidents import texts_of, tone_of
from streamweave_lab.status.advice import advice_in
from streamweave_lab.status.diagnosis.conditions import sentences_on
from streamweave_lab.status.document import NodeStatus, Status, item_count
from streamweave_lab.status.ending import KILLED, ShownEnding, ending
from streamweave_lab.status.findings import (
    EDITED,
    alarming_roots,
    beside_incidents,
    edit_findings,
    findings,
    guarantee_findings,
    marks,
    server_findings,
)
from streamweave_lab.status.incidents.standing import incidents_of
from streamweave_lab.status.losses import with_advice
from streamweave_lab.status.shards.parts import stands_by
from streamweave_lab.status.signals.overview import amount_text, overview, state_text, time_text
from streamweave_lab.status.text.summary import findings_clause, shards_text

# Inline styles, because a page that does not trust a notebook removes all others. They suit light and dark pages.
BOX = "font-family:system-ui,sans-serif;font-size:13px;line-height:1.5"
_RULE = "1px solid rgba(120,140,165,.25)"
_FRAME = f"border:{_RULE};border-radius:8px;padding:10px 12px;overflow:auto"
_TABLES = "display:flex;flex-wrap:wrap;gap:0 56px;align-items:flex-start"
_FIGURES = "display:flex;flex-wrap:wrap;gap:8px 0;margin:10px 0"
_TILE = f"border-left:{_RULE};padding:0 16px 0 10px;font-size:11px"
_PILL = "border-radius:12px;padding:3px 10px;margin:0 4px;font-size:12px"
_TINTED = "border-radius:5px;padding:4px 10px;margin-top:6px;font-size:12px"
_TABLE = "border-collapse:collapse;margin:8px 0;font-size:12px;color:inherit"
_ROW = "background-color:transparent"  # JupyterLab would stripe the rows
_LEFT = f"text-align:left;padding:3px 16px 3px 0;border-bottom:{_RULE}"
_RIGHT = _LEFT.replace("left", "right", 1) + ";font-variant-numeric:tabular-nums"
_QUIET = "opacity:.75"
_HEAD = f";font-weight:normal;font-size:11px;{_QUIET}"
_CODE = "margin:2px 0 8px;padding:4px 8px;white-space:pre-wrap;font-size:12px;background-color:rgba(128,128,128,.12)"
_SIGNS = {"ok": "✓", "ended": "■", "paused": "❚❚", "short": "▲", "failed": "✕"}
"""By the tone of a run's end; "short" means that something was left undone or dropped."""
_TINTS = {
    "ok": "56,160,70",
    "advice": "33,130,230",
    "warning": "245,124,0",
    "short": "220,50,47",
    "failed": "220,50,47",
}
"""Red, green and blue by tone. Other tones are grey."""


def static_view(status: Status, failure: FailureHelp | None = None) -> str:
    """Return a run as HTML without scripts.

    A running run shows only its graph. An ended one also shows its items, errors, late and dropped items. There are no
    clocks and no rates, so that the same items always give the same HTML. With `failure`, it shows the ways on.
    """
    end = ending(status)  # the words for how the run has ended; None if it has not
    title = heading(status, end) + _failure_html(failure)
    return _view(status, title, drawing(status, counts=end is not None), numbers=end is not None)


def picture(status: Status, failure: FailureHelp | None = None) -> str:
    """Return a run as HTML without scripts, with its numbers, their time and its diagnosis even if it has not ended."""
    end = ending(status)
    if end is None:
        head = heading_of_moment(status) + _figures(status) + _diagnosis(status)
    else:
        head = heading(status, end) + _failure_html(failure) + _figures(status)
    return _view(status, head, marked_drawing(status), numbers=True, timed=True)


def _figures(status: Status) -> str:
    """Return the latency, data age and memory, and the incidents."""
    tiles = (
        f'<div style="{_TILE}"><div style="{_QUIET}">{escape(name.capitalize())}</div>'
        f'<strong style="font-size:20px">{escape(value)}</strong> <div style="{_QUIET}">{escape(detail)}</div></div>'
        for name, value, detail in overview(status)
    )
    return f'<div style="{_FIGURES}">{"".join(tiles)}</div>{incident_lines(status)}'


def incident_lines(status: Status) -> str:
    """Return a box for each open incident. That of a failure is left out, because the heading tells of it."""
    boxes = [(tone_of(each), *texts_of(each)) for each in incidents_of(status)]
    return "".join(
        f'<div style="{_TINTED};{_tint(tone, 0.1)}">{escape(sentence)}{"".join(map(quiet, more))}</div>'
        for tone, sentence, *more in boxes
        if tone != "failed"
    )


def heading_of_moment(status: Status) -> str:
    """Return the name of a run that has not ended, with its state and the time."""
    text = f"was {status.state} at {instant(status.taken_at)}, up {duration(status.uptime)}"
    if stands_by(status) or (status.state == "running" and not status.ready):
        text += f", and not ready: {'; '.join(status.reasons)}"
    if losses := status.losses:
        text += f"; {with_advice(losses)}"
    tone = "warning" if alarming_roots(status) else "ok"
    pill = _pill(f"Ready{findings_clause(status)}", tone) if status.ready else ""
    return f"{name_of(status)} {pill} {escape(text)}"


def _diagnosis(status: Status) -> str:
    """Return what sets the pace, such as the bottleneck, whether each server is reachable, and the advice."""
    servers = tinted_lines(sentence for sentence, _ in server_findings(status))
    advice = tinted_lines((f"Advice: {each.sentence}" for each in advice_in(status)), "advice")
    return tinted_lines(findings(status)) + servers + advice


def name_of(status: Status) -> str:
    """Return the name of a run in large letters."""
    return f'<strong style="font-size:16px">{escape(status.graph)}</strong>'


def _pill(text: str, tone: str) -> str:
    return f'<strong style="{_PILL};{_tint(tone, 0.2)}">{escape(text)}</strong>'


def _tint(tone: str, share: float) -> str:
    return f"background-color:rgba({_TINTS.get(tone, '120,140,165')},{share})"


def _view(status: Status, title: str, image: str, *, numbers: bool, timed: bool = False) -> str:
    """Put the title, the drawing and remarks together; with `numbers`, also the tables of nodes, ports and edges."""
    parts = [title, f'<div style="margin:8px 0">{image}</div>']
    if status.shards:
        parts.insert(1, f'<div style="{_QUIET}">{shards_text(status, states=numbers)}</div>')
    parts += [quiet(f"Guarantee of {text}") for text in guarantee_findings(status)]
    parts.append(tinted_lines(dict.fromkeys(edit_findings(status).values())))
    if status.breakpoint is not None:
        parts.append(tinted_lines([status.breakpoint.sentence], "advice"))
    if tuned := _tuned_text(status):
        parts.append(f"<div>Tuned: {escape(tuned)}</div>")
    if numbers:
        tables = _nodes_table(status, timed=timed) + ports_table(status) + edges_table(status)
        parts.append(f'<div style="{_TABLES}">{tables}</div>')
    return boxed("".join(parts))


def boxed(html: str) -> str:
    """Put HTML into the frame that all static views have."""
    return f'<div style="{BOX};{_FRAME}">{html}</div>'


def quiet(text: str) -> str:
    """Return a line of pale text."""
    return f'<div style="{_QUIET}">{escape(text)}</div>'


def _failure_html(failure: FailureHelp | None) -> str:
    """Return the user's line, what is kept and the ways on. The title has the item and the error."""
    if failure is None:
        return ""
    parts = [f'<div>{escape(str(line))}</div><pre style="{_CODE}">{escape(line.code)}</pre>' for line in failure.lines]
    parts += [f"<div><strong>State:</strong> {escape(failure.kept)}</div>"] if failure.kept else []
    parts += [
        f'<div><strong>{way.title}.</strong> {escape(way.text)}</div><pre style="{_CODE}">{escape(way.code)}</pre>'
        for way in failure.ways
    ]
    return f'<div style="margin-top:6px">{"".join(parts)}</div>'


def tinted_lines(sentences: Iterable[str], tone: str = "") -> str:
    """Return a line for each sentence, in the colour of a tone."""
    return "".join(f'<div style="{_TINTED};{_tint(tone, 0.1)}">{escape(sentence)}</div>' for sentence in sentences)


def _tuned_text(status: Status) -> str:
    """Return the arguments of nodes that differ from the code, as in "tax concurrency=16"; "" if there are none."""
    if status.config is None:
        return ""
    tuned = tuned_fields(with_tuning(Form(), status.tunable, status.config.sources))
    return ", ".join(f"{each.node} {each.name.rpartition('.')[2]}={each.value}" for each in tuned)


def drawing(status: Status, *, counts: bool = True) -> str:
    """Return the graph of a run as an HTML image, with the number of items at each node if `counts`."""
    looks = {node.name: _look(node) for node in status.nodes} if counts else {}
    return draw_html_image(_shape(status), GraphLook(nodes=_with_edits(looks, status)))


def marked_drawing(status: Status) -> str:
    """Return the graph as an HTML image, with its counts and with the marks of trouble, which depend on timing."""
    marked, alarming = marks(status), alarming_roots(status)  # by node, a word such as "bottleneck"
    looks = {node.name: _look(node, marked.get(node.name), node.name in alarming) for node in status.nodes}
    return draw_html_image(_shape(status), GraphLook(_with_edits(looks, status)))


def _with_edits(looks: dict[str, NodeLook], status: Status) -> dict[str, NodeLook]:
    """Replace the caption of each node whose code was edited. There is no room for its count, which the table has."""
    edited = [node.name for node in status.nodes if node.edited]
    return looks | {name: replace(looks.get(name, NodeLook()), caption=EDITED) for name in edited}


def _look(node: NodeStatus, mark: str | None = None, is_alarming: bool = False) -> NodeLook:
    """Show the mark of a node; without one, say how many items a source has sent, or another node has received."""
    if node.state == "failed":
        return NodeLook("failed", "failed")
    return NodeLook("marked" if is_alarming else None, mark or how_many(item_count(node), "item"))


def _shape(status: Status) -> GraphShape:
    nodes = tuple(NodeShape(node.name, node.kind, node.role, part=node.part) for node in status.nodes)
    return GraphShape(status.graph, nodes, tuple(EdgeShape(edge.source, edge.target) for edge in status.edges))


def heading(status: Status, end: ShownEnding | None) -> str:
    """Return the name of a run and how it has ended, without anything that depends on timing."""
    name = name_of(status)
    if end is None:
        text = f"was {'standing by' if stands_by(status) else 'running'} when this was shown"
        if status.stale_seconds is not None:
            text = f"was {status.state} when it was last heard of, {status.stale_seconds:,.0f} s before this was shown"
        cut = (each for each in incidents_of(status) if each.cause == "broken link" and each.is_alarming)
        broken = tinted_lines((each.sentence for each in cut), "warning")
        broken += tinted_lines(each.text for each in beside_incidents(status, "broken"))  # a standby is not judged
        return f'{name} <span style="{_QUIET}">{text}; this is its graph.</span>{broken}'
    are_losses_known = all(event.event != KILLED for event in status.events)  # a killed run has not counted its losses
    no_losses = ", nothing dropped" if are_losses_known and not status.losses else ""
    pill = _pill(f"{_SIGNS[end.tone]} {end.word}{no_losses}", end.tone)
    return f"{name} {pill} {escape(end.sentence)}{tinted_lines(sentences_on(status, 'disorder'))}"


def _nodes_table(status: Status, *, timed: bool) -> str:
    """Return the yield and state of the nodes that have them; if `timed`, also what differs from run to run."""
    by_node = {node.name: _node_figures(node, timed=timed) for node in status.nodes}
    rows = {name: figures for name, figures in by_node.items() if any(figures.values())}
    if not rows:
        return ""
    titles = [title for title in next(iter(rows.values())) if any(row[title] for row in rows.values())]
    cells = ([name, *(row[title] for title in titles)] for name, row in rows.items())
    return table(["node", *titles], cells, numbers_from=1)


def _node_figures(node: NodeStatus, *, timed: bool) -> dict[str, str]:
    figures = {"passed in all": f"{(node.passed or 0) / node.judged:.1%}" if node.judged else ""}
    if not timed:
        return figures | {"state": amount_text(node.state_keys or None, node.state_unit or "key")}
    for title, times in (("call, p50 / p99", node.call_duration), ("latency, p50 / p99", node.latency)):
        figures[title] = f"{time_text(times.median)} / {time_text(times.p99)}" if times and times.p99 else ""
    return figures | {"state": state_text(node)}


def ports_table(status: Status) -> str:
    """Return a table with a row for each port. An output that is neither connected nor used is left out."""
    rows, connected = [], {edge.source for edge in status.edges}
    for node in status.nodes:
        ports = [(port, "in", n) for port, n in node.items_in.items()]
        ports += [(port, "out", n) for port, n in node.items_out.items() if n or f"{node.name}.{port}" in connected]
        for i, (port, direction, items) in enumerate(ports):
            is_first_row = i == 0  # only that has the node's own name and counts
            names = [node.name, node.kind] if is_first_row else ["", ""]
            counts = [f"{node.errors:,}", f"{node.late:,}", f"{node.dropped:,}"] if is_first_row else ["", "", ""]
            rows.append([*names, f"→ {port}" if direction == "in" else f"{port} →", f"{items:,}", *counts])
    return table(["node", "kind", "port", "items in all", "errors", "late", "dropped"], rows, numbers_from=3)


def edges_table(status: Status) -> str:
    """Return a table with a row for each edge."""
    rows = [[f"{e.source} → {e.target}", f"{e.sent:,}", f"{e.received:,}", f"{e.dropped:,}"] for e in status.edges]
    return table(["edge", "sent", "received", "dropped"], rows, numbers_from=1)


def table(head: Sequence[str], rows: Iterable[Sequence[str]], numbers_from: int) -> str:
    """Return an HTML table. The columns from the index `numbers_from` on are aligned to the right."""

    def cells(row: Sequence[str], tag: str, more: str = "") -> str:
        styles = [_LEFT if i < numbers_from else _RIGHT for i in range(len(row))]
        return "".join(
            f'<{tag} style="{style}{more}">{escape(cell)}</{tag}>' for style, cell in zip(styles, row, strict=True)
        )

    body = "".join(f'<tr style="{_ROW}">{cells(row, "td")}</tr>' for row in rows)
    return f'<table style="{_TABLE}"><thead><tr>{cells(head, "th", _HEAD)}</tr></thead><tbody>{body}</tbody></table>'
