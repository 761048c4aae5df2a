"""Draw one frame of `streamweave-lab top`: header, tables of nodes, edges and events, and the footer.

All functions here are pure, so they are tested without a terminal.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Sequence
from datetime import UTC, datetime
from typing import Any, TypeVar

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from streamweave_lab.cli.commands.top.rates import RatedStatus, edge_name
from streamweave_lab.cli.shard_table import LEFT, RIGHT, shard_cells
from streamweave_lab.jupyter.findings import guarantee_findings, lag_findings, marks, server_findings, slots_text
from streamweave_lab.showing import duration, how_many, instant, printable_line
from streamweave_lab.status.diagnosis.in_flight import waiting_in
from streamweave_lab.status.document import (
    EdgeStatus,
    EventStatus,
    NodeStatus,
    ShardStatus,
    Status,
    shards_text,
    why_not_ready,
)
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.lag import lag_order
from streamweave_lab.status.losses import (
    with_advice,
)
from streamweave_lab.status.progress import percent_done, progress_of, progress_text
from streamweave_lab.status.shards.problems import has_old_configuration, shard_troubles

T = TypeVar("T")

UNLIMITED = 10_000
"""The height of a frame that is not for a screen."""
SHORT_SCREEN = 24
"""On a screen with fewer lines, each item of the header gets one line, so that the tables have room."""
WIDE_SCREEN = 100
"""From this width on, bars are long."""
LABEL = 11
"""The width of the labels in the header."""
MOST_REASONS = 3
ROOM_FOR_SHARDS = 12
"""With fewer lines for all tables there is no table of shards or of splits. Otherwise each gets a quarter of them."""
LEAST_EVENTS, LEAST_EDGES = 3, 4
"""How many lines, with the heading, these tables keep when there are many nodes."""

FOUND_STYLE = "bold yellow"
"""For the bottleneck and other causes. The nodes that wait for them have no colour."""
STATE_STYLES = {
    "busy": "cyan", "blocked": "default", "failed": "bold red", "ended": "bright_black", "idle": "bright_black"
}  # fmt: skip
SHARD_STYLES = {"running": "", "stopped": "bright_black", "failed": "bold red", "missing": "bold red"}
LEVEL_MARKS = {"info": ("·", "bright_black"), "warning": ("!", "yellow"), "error": ("✗", "red")}
EIGHTHS = " ▏▎▍▌▋▊▉█"


def frame(rated: RatedStatus, width: int, height: int = UNLIMITED, footer: Text | None = None) -> RenderableType:
    """Draw everything in `height` lines, with the footer in the last one."""
    status = rated.status
    head = header(status, width, 1 if height < SHORT_SCREEN else 3 if height < UNLIMITED else UNLIMITED)
    below = [] if footer is None else [footer]
    room = height - len(head) - len(below) - 2  # a blank line before edges and before events
    shards = 0
    if status.shards and room >= ROOM_FOR_SHARDS:
        shards = min(len(status.shards) + 1, room // 4)
        room -= shards + 1
    lags = 0
    if (known := sum(len(node.splits.lags) for node in status.nodes if node.splits)) and room >= ROOM_FOR_SHARDS:
        lags = min(known + 1, room // 4)
        room -= lags + 1
    nodes, edges, events = share_lines(room, len(status.nodes), len(status.edges), len(status.events))
    body: list[RenderableType] = [nodes_table(rated, width, nodes)]
    if lags:
        body += [Text(), lags_table(status, lags)]
    if shards:
        body += [Text(), shards_table(status, shards)]
    if edges > 1:
        body += [Text(), edges_table(rated, width, edges)]
    if events > 1:
        body += [Text(), events_table(status.events, events, whole=height == UNLIMITED)]
    if footer is not None:
        drawn = len(head) + min(nodes, len(status.nodes) + 1) + (shards + 1 if shards else 0) + len(below)
        drawn += lags + 1 if lags else 0
        drawn += 1 + min(edges, len(status.edges) + 1) if edges > 1 else 0
        drawn += 1 + min(events, len(status.events) + 1) if events > 1 else 0
        body += [Text()] * max(0, height - drawn)
    return Group(*head, *body, *below)


def share_lines(room: int, nodes: int, edges: int, events: int) -> tuple[int, int, int]:
    """Return how many of `room` lines the tables of nodes, edges and events get, with their headings."""
    for_events = min(LEAST_EVENTS, events + 1)
    for_edges = min(LEAST_EDGES, edges + 1)
    for_nodes = min(nodes + 1, max(2, room - for_events - for_edges))
    for_edges = min(edges + 1, max(0, room - for_events - for_nodes))
    return for_nodes, for_edges, min(events + 1, max(0, room - for_nodes - for_edges))


# --- Header ---


def header(status: Status, width: int, most: int = 1) -> list[Text]:
    """Draw health, diagnosis, progress and checkpoint, each in at most `most` lines."""
    lines = [_headline(status), *_reasons(status), *_findings(status), _progress(status), *_done(status)]
    if losses := status.losses:
        lines.append(_labelled("losses", printable_line(with_advice(losses)), "red"))
    lines += [*_checkpoint(status), *_outside(status, MOST_REASONS if most < UNLIMITED else most), *_shards(status)]
    return [*(part for line in lines for part in _wrapped(line, width, most)), Text()]


def _headline(status: Status) -> Text:
    line = Text.assemble((f" {printable_line(status.graph)} ", "bold reverse"), " ")
    ready = ("● ready", "bold green") if status.ready else ("▲ not ready", "bold red")
    if status.state in ENDED:
        ready = (f"■ {status.state}", "bold red" if status.state == "failed" else "bold")
    line.append(*ready)
    if status.state != "running" and status.state not in ENDED:
        line.append(f" · {status.state}", "yellow")
    line.append(f" · up {duration(status.uptime)}")
    if status.config:
        line.append(f" · configuration {status.config.version}")
    if status.loop.lag_seconds > 0.1:
        line.append(f" · event loop {duration(status.loop.lag_seconds)} late", "yellow")
    if status.stale_seconds is not None:
        line.append(f" · no answer for {duration(status.stale_seconds)}", "bold red")
    return line


def _reasons(status: Status) -> list[Text]:
    reasons = why_not_ready(status)
    lines = [_labelled("because", printable_line(reason), "red") for reason in reasons[:MOST_REASONS]]
    if len(reasons) > MOST_REASONS:
        lines.append(_labelled("", f"and {how_many(len(reasons) - MOST_REASONS, 'more reason')}", "red"))
    if status.drain is not None and status.state == "draining":
        phase = f"{status.drain.phase}, {duration(status.drain.seconds)} so far"
        lines.append(_labelled("drain", phase, "yellow"))
    return lines


def _findings(status: Status) -> list[Text]:
    lines = []
    if waiting := waiting_in(status):
        if waiting.will_drop:  # on a line of its own, because a narrow screen cuts off the end of the sentence
            lines.append(_labelled("warning", "the drain will run out of time and drop items", "bold red"))
        lines.append(_labelled("waiting", printable_line(waiting.sentence), FOUND_STYLE))
    if status.bottleneck:
        lines.append(_labelled("bottleneck", printable_line(status.bottleneck), FOUND_STYLE))
    lines += [_labelled("lag", printable_line(said), FOUND_STYLE) for said in lag_findings(status)[:MOST_REASONS]]
    if status.standstill:
        lines.append(_labelled("standstill", printable_line(status.standstill.sentence), FOUND_STYLE))
    if status.frontier_split and not (status.standstill and status.standstill.split):
        lines.append(_labelled("split", printable_line(status.frontier_split.sentence)))
    return lines


def _done(status: Status) -> list[Text]:
    progress = progress_of(status)
    return (
        [] if progress.total is None else [_labelled("done", f"{percent_done(progress)}% · {progress_text(progress)}")]
    )


def _progress(status: Status) -> Text:
    said = "none yet: no event time is complete" if status.frontier is None else instant(status.frontier)
    if status.lag is not None and status.state not in ENDED:
        said += f" · {duration(status.lag)} behind the newest item"
    if status.frontier_held_by:
        said += f" · held by {printable_line(status.frontier_held_by)}"
    return _labelled("frontier", said)


def _checkpoint(status: Status) -> list[Text]:
    checkpoint = status.checkpoint
    if checkpoint is None:
        return []
    if checkpoint.problem:
        return [_labelled("checkpoint", f"failed: {printable_line(checkpoint.problem)}", "red")]
    if checkpoint.last_at is None:
        resumed = "" if checkpoint.resumed_from is None else f"; resumed from {checkpoint.resumed_from}"
        return [_labelled("checkpoint", f"none yet{resumed}")]
    age = status.taken_at - checkpoint.last_at
    # A negative age means that the clock was set back.
    when = f"{duration(age)} old" if age >= 0 else f"of {time_of_day(checkpoint.last_at)}"
    return [_labelled("checkpoint", f"{checkpoint.last_id}, {when}")]


def _outside(status: Status, most: int) -> list[Text]:
    """List at most so many servers and guarantees."""
    servers = [
        _labelled("server", printable_line(said), "red" if is_away else "default")
        for said, is_away in server_findings(status)
    ]
    guarantees = [_labelled("guarantee", printable_line(said)) for said in guarantee_findings(status)]
    return [*_first_of(servers, most), *_first_of(guarantees, most)]


def _first_of(lines: list[Text], most: int) -> list[Text]:
    if len(lines) <= most:
        return lines
    return [*lines[: most - 1], _labelled("", f"and {len(lines) - most + 1:,} more", "bright_black")]


def _shards(status: Status) -> list[Text]:
    """Count shards and workers, and say what is wrong with them."""
    if not status.shards:
        return []
    troubles = [_labelled("", said, "red") for _, said, _ in shard_troubles(status)]
    return [_labelled("shards", shards_text(status)), *troubles]


def _labelled(label: str, said: str, style: str = "default") -> Text:
    return Text.assemble((label.ljust(LABEL), "bright_black"), (said, style))


def _wrapped(line: Text, width: int, most: int) -> list[Text]:
    """Break a line between words into at most `most` lines, and cut what is left."""
    parts: list[Text] = []
    while line.cell_len > width and len(parts) < most - 1:
        end = line.plain.rfind(" ", LABEL + 1, width + 1)
        if end < 0:
            break
        parts.append(line[:end])
        line = Text(" " * LABEL) + line[end + 1 :]
    for part in (*parts, line):
        part.truncate(width, overflow="ellipsis")
    return [*parts, line]


# --- Tables, each cut to the given number of lines ---


def nodes_table(rated: RatedStatus, width: int, lines: int) -> Table:
    """Draw a line for each node, in the order of the graph."""
    bar = 24 if width >= WIDE_SCREEN else 10
    table = _table(
        ("NODE", {"ratio": 2, "no_wrap": True, "overflow": "ellipsis"}),
        ("STATE", {"width": 7}),
        ("IN/S", {"width": 7, "justify": "right"}),
        ("OUT/S", {"width": 7, "justify": "right"}),
        ("BUSY █ BLOCKED ▒" if width >= WIDE_SCREEN else "█ ▒", {"width": bar}),
        ("BUSY", {"width": 4, "justify": "right"}),
        ("BLKD", {"width": 4, "justify": "right"}),
        ("", {"ratio": 2, "no_wrap": True, "overflow": "ellipsis"}),
    )
    marked = marks(rated.status)
    shown, more = most_urgent(rated.status.nodes, lines - 1, lambda node: _node_urgency(rated, node, marked))
    for node in shown:
        rates, mark = rated.node(node.name), marked.get(node.name, "")
        table.add_row(
            Text(printable_line(node.name), f"{FOUND_STYLE} reverse" if mark else "bold"),
            Text(node.state, STATE_STYLES[node.state]),
            rate(rates.items_in),
            rate(rates.items_out),
            time_bar(rates.busy, rates.blocked, bar),
            percent(rates.busy),
            percent(rates.blocked),
            _remarks(node, mark),
            style=FOUND_STYLE if mark else None,
        )
    return _with_rest(table, more, "node")


def edges_table(rated: RatedStatus, width: int, lines: int) -> Table:
    """Draw a line for each edge: how many items wait in it, and how long it was blocked."""
    bar = 24 if width >= WIDE_SCREEN else 10
    table = _table(
        ("EDGE", {"ratio": 3, "no_wrap": True, "overflow": "ellipsis"}),
        ("", {"width": bar}),
        ("QUEUED", {"justify": "right", "width": 7}),
        ("CAPACITY", {"justify": "right", "width": 8}),
        ("BLKD", {"justify": "right", "width": 4}),
        ("", {"ratio": 1, "no_wrap": True, "overflow": "ellipsis"}),
    )
    shown, more = most_urgent(rated.status.edges, lines - 1, lambda edge: _edge_urgency(rated, edge))
    for edge in shown:
        fill, waited = _fill(edge), rated.edges.get(edge_name(edge), 0.0)
        table.add_row(
            Text(printable_line(f"{edge.source} → {edge.target}")),
            fill_bar(fill, bar, _fill_style(fill)),
            f"{edge.queued:,}",
            f"{edge.capacity:,}",
            percent(waited),
            Text(f"{edge.dropped:,} dropped" if edge.dropped else "", "red"),
            style=FOUND_STYLE if edge_name(edge) == rated.status.bottleneck_edge else None,
        )
    return _with_rest(table, more, "edge")


def lags_table(status: Status, lines: int) -> Table:
    """Draw a line for each split that knows its lag, the furthest behind first."""
    whole: dict[str, Any] = {"no_wrap": True, "overflow": "ellipsis"}
    table = _table(
        ("SPLIT", whole | {"ratio": 2}),
        ("OF", whole | {"ratio": 1}),
        ("WAITING", {"justify": "right", "width": 13}),
        ("BEHIND", {"justify": "right", "width": 11}),
    )
    every = [(lag, node.name) for node in status.nodes if node.splits for lag in node.splits.lags]
    every.sort(key=lambda each: lag_order(each[0]))
    shown = every if len(every) < lines else every[: lines - 2]
    for lag, source in shown:
        items, seconds = "" if lag.items is None else f"{lag.items:,}", lag.seconds
        name, behind = Text(printable_line(lag.name)), "" if seconds is None else duration(seconds)
        table.add_row(name, Text(printable_line(source)), items, behind)
    return _with_rest(table, len(every) - len(shown), "split")


def shards_table(status: Status, lines: int) -> Table:
    """Draw a line for each shard: its worker, and how far it is."""
    whole: dict[str, Any] = {"no_wrap": True, "overflow": "ellipsis"}
    left = [(head.upper(), whole | ({"ratio": 1} if head == "worker" else {})) for head in LEFT]
    table = _table(*left, *((head.upper(), whole | {"justify": "right"}) for head in RIGHT))
    shown, more = most_urgent(status.shards, lines - 1, lambda shard: _shard_urgency(status, shard))
    for shard in shown:
        number, state, *rest = shard_cells(shard, status)
        table.add_row(Text(number, "bold"), Text(state, SHARD_STYLES.get(shard.state, "yellow")), *map(Text, rest))
    if more:
        table.add_row("…", "", Text(how_many(more, "more shard"), "bright_black"))
    return table


def _shard_urgency(status: Status, shard: ShardStatus) -> tuple[bool, bool, float]:
    return shard.state != "running", has_old_configuration(shard, status.shards), shard.lag or 0.0


def events_table(events: Sequence[EventStatus], lines: int, *, whole: bool = False) -> Table:
    """Draw the newest events first, each cut to one line unless `whole`."""
    table = _table(
        ("EVENTS", {"width": 8}),
        ("", {"width": 1}),
        ("", {"no_wrap": True}),
        ("", {"ratio": 1, "no_wrap": not whole, "overflow": "fold" if whole else "ellipsis"}),
    )
    for event in events[: max(0, lines - 1)]:
        mark, style = LEVEL_MARKS[event.level]
        message = Text(printable_line(event.message))
        if event.suppressed:
            message.append(f"  and {event.suppressed:,} more", "bright_black")
        if event.by:
            message.append(f"  by {printable_line(event.by)}", "bright_black")
        if event.why:
            message.append(f"  ({printable_line(event.why)})", "bright_black")
        table.add_row(time_of_day(event.at), Text(mark, style), Text(printable_line(event.event), style), message)
    return table


def most_urgent(things: Sequence[T], lines: int, urgency: Callable[[T], Any]) -> tuple[list[T], int]:
    """Return the most urgent things that fit into `lines`, in their own order, and how many are left out."""
    if len(things) <= lines:
        return [*things], 0
    shown = max(1, lines - 1)  # the last line says how many more there are
    best = sorted(range(len(things)), key=lambda n: urgency(things[n]), reverse=True)[:shown]
    return [things[n] for n in sorted(best)], len(things) - shown if lines > 1 else 0


def _node_urgency(rated: RatedStatus, node: NodeStatus, marked: Container[str]) -> tuple[float, ...]:
    rates = rated.node(node.name)
    holds_frontier = node.name == rated.status.frontier_held_by
    return node.state == "failed", node.name in marked, holds_frontier or node.errors > 0, rates.blocked, rates.busy


def _edge_urgency(rated: RatedStatus, edge: EdgeStatus) -> tuple[float, ...]:
    is_slow = edge_name(edge) == rated.status.bottleneck_edge
    return is_slow, edge.blocked, edge.dropped > 0, rated.edges.get(edge_name(edge), 0.0), _fill(edge)


def _remarks(node: NodeStatus, mark: str) -> Text:
    """List the mark of a node, its slots, and what is unusual about it."""
    said = Text(mark)
    counts = (
        (node.slots, slots_text(node), ""),
        (node.errors, how_many(node.errors, "error"), "red"),
        (node.restarts, how_many(node.restarts, "restart"), "yellow"),
        (node.late, f"{node.late:,} late", "yellow"),
        (node.dropped, f"{node.dropped:,} dropped", "red"),
        (node.held, f"{node.held:,} held", ""),
        (node.backlog, f"{node.backlog or 0:,} waiting outside", ""),
    )
    for count, what, style in counts:
        if count:
            said.append(" · " if said else "").append(what, style)
    return said


def _fill(edge: EdgeStatus) -> float:
    return edge.queued / edge.capacity if edge.capacity else 0.0


def _fill_style(fill: float) -> str:
    return "red" if fill >= 0.9 else "yellow" if fill >= 0.5 else "green"


def _table(*columns: tuple[str, dict[str, Any]]) -> Table:
    table = Table(box=None, expand=True, pad_edge=False, padding=(0, 1, 0, 0), header_style="bold bright_black")
    for title, options in columns:
        table.add_column(title, **options)
    return table


def _with_rest(table: Table, more: int, what: str) -> Table:
    if more:
        table.add_row(Text(f"… {how_many(more, f'more {what}')}", "bright_black"))
    return table


# --- Bars and numbers ---


def fill_bar(share: float, width: int, style: str) -> Text:
    """Draw how full something is, to an eighth of a character."""
    eighths = round(min(1.0, max(0.0, share)) * width * 8)
    if share > 0 and not eighths:
        eighths = 1  # a little must not look like nothing
    full, rest = divmod(eighths, 8)
    filled = "█" * full + (EIGHTHS[rest] if rest else "")
    return Text(filled, style).append("·" * (width - len(filled)), "bright_black")


def time_bar(busy: float, blocked: float, width: int) -> Text:
    """Draw the busy, blocked and idle shares of the time side by side. They differ without colours too."""
    active = round(min(1.0, busy + blocked) * width)
    working = min(round(busy * width), active)
    bar = Text("█" * working, "cyan")
    bar.append("▒" * (active - working), "default")
    return bar.append("·" * (width - active), "bright_black")


def percent(share: float) -> str:
    """Return a share such as "37%", or "" for none."""
    return f"{share:.0%}" if share >= 0.005 else "<1%" if share > 0 else ""


def rate(items: float) -> str:
    """Return items per second in at most six characters."""
    if items <= 0:
        return ""
    for least, unit in ((1e9, "G"), (1e6, "M"), (1e4, "k")):
        if items >= least:
            scaled = items / (1e3 if unit == "k" else least)
            return f"{scaled:.1f}{unit}" if scaled < 100 else f"{scaled:.0f}{unit}"
    return f"{items:,.0f}" if items >= 10 else f"{items:.1f}"


def time_of_day(wall: float) -> str:
    """Return a wall time as hours, minutes and seconds in the local time zone."""
    return f"{datetime.fromtimestamp(wall, UTC).astimezone():%H:%M:%S}"


__all__ = [
    "edges_table",
    "events_table",
    "fill_bar",
    "frame",
    "header",
    "lags_table",
    "most_urgent",
    "nodes_table",
    "percent",
    "rate",
    "shards_table",
    "share_lines",
    "time_bar",
]
