"""Lay out one frame of `streamweave-lab top`: the header, then tables of nodes, edges and events, and the footer.

The input is a `RatedStatus`: the run's Status, with rates since the previous one. A frame must fit the screen, so each
table gets a number of lines, which includes its heading. If not all rows fit, it shows the most urgent ones.

Two tables appear only for some runs. "Splits" are the parts of a source that are read independently, such as the
partitions of a topic. "Shards" are copies of a graph on worker processes, which each handle a part of the keys.

All functions here are pure, so they are tested without a terminal.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Sequence
from functools import partial
from typing import Any, TypeVar

from rich.console import Group, RenderableType
from rich.table import Column, Table
from rich.text import Text

from streamweave_lab.cli.commands.top.cells import fill_bar, percent, rate, time_bar, time_of_day
from streamweave_lab.cli.commands.top.header import CAUSE_STYLE, UNLIMITED, header
from streamweave_lab.cli.commands.top.rates import RatedStatus
from streamweave_lab.cli.shard_table import LEFT_HEADINGS, RIGHT_HEADINGS, shard_cells
from streamweave_lab.helpers.showing import duration, how_many, printable_line
from streamweave_lab.status.document import (
    EdgeStatus,
    EventStatus,
    NodeStatus,
    ShardStatus,
    Status,
)
from streamweave_lab.status.findings import alarming_roots, marks, slots_text
from streamweave_lab.status.lag import lag_order
from streamweave_lab.status.shards.problems import has_old_configuration
from streamweave_lab.status.signals.overview import state_text, time_text

T = TypeVar("T")

SHORT_SCREEN = 24
"""On a screen with fewer lines, each entry of the header gets one line, so that the tables have room."""
WIDE_SCREEN = 100
"""From this width on, bars are long."""
VERY_WIDE_SCREEN = 120
"""From this width on, nodes show how long their calls take."""
MIN_BODY_LINES = 7
"""The header leaves so many lines to the tables and the footer."""
MIN_ROOM_FOR_OPTIONAL_TABLES = 12
"""With fewer lines for all tables there is no table of shards or of splits. Otherwise each gets a quarter of them."""
MIN_NODE_LINES = 6
"""Under a long header, nodes get so many lines before the other tables get any."""
MIN_EVENT_LINES = 3
MIN_EDGE_LINES = 4
"""The tables of events and edges keep so many lines, with the heading, when there are many nodes."""

STATE_STYLES = {
    "busy": "cyan",
    "blocked": "default",
    "failed": "bold red",
    "ended": "bright_black",
    "idle": "bright_black",
}
SHARD_STYLES = {"running": "", "stopped": "bright_black", "failed": "bold red", "missing": "bold red"}
LEVEL_MARKS = {"info": ("·", "bright_black"), "warning": ("!", "yellow"), "error": ("✗", "red")}
_table = partial(Table, box=None, expand=True, pad_edge=False, padding=(0, 1, 0, 0), header_style="bold bright_black")
"""Makes an empty table of these columns."""


def frame(rated: RatedStatus, width: int, height: int = UNLIMITED, footer: Text | None = None) -> RenderableType:
    """Draw everything in `height` lines, with the footer in the last one. `UNLIMITED` is for printing in full."""
    status = rated.status
    head = _fitting_header(status, width, height)
    foot = [] if footer is None else [footer]
    room = height - len(head) - len(foot) - 2  # a blank line before edges and before events
    shard_lines = _optional_table_lines(len(status.shards), room)
    if shard_lines:
        room -= shard_lines + 1  # with the blank line before it
    lag_count = sum(len(node.splits.lags) for node in status.nodes if node.splits)
    lag_lines = _optional_table_lines(lag_count, room)
    if lag_lines:
        room -= lag_lines + 1
    node_lines, edge_lines, event_lines = share_lines(room, len(status.nodes), len(status.edges), len(status.events))

    body: list[RenderableType] = [nodes_table(rated, width, node_lines)]
    further_tables: list[tuple[Callable[[int], Table], int]] = [
        (partial(lags_table, status), lag_lines),
        (partial(shards_table, status), shard_lines),
        (partial(edges_table, rated, width), edge_lines),
        (partial(events_table, status.events, whole=height == UNLIMITED), event_lines),
    ]
    table_lines = node_lines
    for draw, lines in further_tables:
        if lines > 1:  # more than the heading
            body += [Text(), draw(lines)]
            table_lines += 1 + lines

    if footer is not None:
        used_lines = len(head) + table_lines + len(foot)
        body += [Text()] * (height - used_lines)  # push the footer to the last line
    return Group(*head, *body, *foot)


def _fitting_header(status: Status, width: int, height: int) -> list[Text]:
    """Return the header. If it leaves the tables too little room, shorten its entries, and then drop the last ones."""
    if height >= UNLIMITED:
        return header(status, width, UNLIMITED)
    room = max(height - MIN_BODY_LINES, height // 2, 2)
    most_lines = 3 if height >= SHORT_SCREEN else 1
    for lines_per_entry in range(most_lines, 0, -1):
        head = header(status, width, lines_per_entry)
        if len(head) <= room:
            return head
    return [*head[: room - 1], Text()]


def _optional_table_lines(rows: int, room: int) -> int:
    """Return how many of `room` lines the table of shards or of splits gets; 0 to leave it out."""
    if not rows or room < MIN_ROOM_FOR_OPTIONAL_TABLES:
        return 0
    return min(rows + 1, room // 4)


def share_lines(room: int, nodes: int, edges: int, events: int) -> tuple[int, int, int]:
    """Divide `room` lines among the tables of nodes, edges and events, which have so many rows. Return their lines.

    Nodes come first, then edges, but the later tables keep their minimum. Each `+ 1` is a heading.
    """
    for_events = min(MIN_EVENT_LINES, events + 1)
    for_edges = min(MIN_EDGE_LINES, edges + 1)
    fewest = max(2, min(MIN_NODE_LINES, room))  # at least the heading and one node
    for_nodes = min(nodes + 1, max(fewest, room - for_events - for_edges))
    for_edges = min(edges + 1, max(0, room - for_events - for_nodes))
    return for_nodes, for_edges, min(events + 1, max(0, room - for_nodes - for_edges))


# --- Tables, each cut to the given number of lines ---


def nodes_table(rated: RatedStatus, width: int, lines: int) -> Table:
    """Draw a line for each node, in the order of the graph."""
    bar_width = 16 if width >= WIDE_SCREEN else 10
    percentiles = {"CALL": "median", "P99": "p99"} if width >= VERY_WIDE_SCREEN else {}
    table = _table(
        Column("NODE", ratio=2, no_wrap=True),
        Column("STATE", width=7),
        Column("IN", width=7, justify="right"),
        Column("OUT", width=7, justify="right"),
        Column("BUSY █ BLOCKED ▒" if width >= WIDE_SCREEN else "█ ▒", width=bar_width),
        Column("BUSY", width=4, justify="right"),
        Column("BLKD", width=4, justify="right"),
        *(Column(head, width=8, justify="right") for head in percentiles),
        Column("", ratio=3 if percentiles else 2, no_wrap=True),
    )
    marked = marks(rated.status)  # a few words, such as "bottleneck", for each node that stands out
    roots = alarming_roots(rated.status)
    shown, left_out = most_urgent(rated.status.nodes, lines - 1, lambda node: _node_urgency(rated, node, roots, marked))
    for node in shown:
        rates = rated.node(node.name)  # items a second, and the shares of time in which it was busy and blocked
        table.add_row(
            Text(printable_line(node.name), f"{CAUSE_STYLE} reverse" if node.name in roots else "bold"),
            Text(node.state, STATE_STYLES[node.state]),
            rate(rates.items_in) if node.role != "source" else "",
            rate(rates.items_out) if node.role != "sink" else "",
            time_bar(rates.busy, rates.blocked, bar_width),
            percent(rates.busy),
            percent(rates.blocked),
            *(time_text(getattr(node.call_duration, each, None)) for each in percentiles.values()),
            _remarks(node, marked.get(node.name, "")),
            style=CAUSE_STYLE if node.name in roots else None,
        )
    return _with_more_row(table, left_out, "node")


def edges_table(rated: RatedStatus, width: int, lines: int) -> Table:
    """Draw a line for each edge: how many items wait in it, and how long it was blocked."""
    bar_width = 24 if width >= WIDE_SCREEN else 10
    table = _table(
        Column("EDGE", ratio=3, no_wrap=True),
        Column("", width=bar_width),
        Column("QUEUED", justify="right", width=7),
        Column("CAPACITY", justify="right", width=8),
        Column("BLKD", justify="right", width=4),
        Column("", ratio=1, no_wrap=True),
    )
    shown, left_out = most_urgent(rated.status.edges, lines - 1, lambda edge: _edge_urgency(rated, edge))
    for edge in shown:
        fill = _fill(edge)
        blocked_share = rated.edges.get(edge.name, 0.0)
        table.add_row(
            Text(printable_line(f"{edge.source} → {edge.target}")),
            fill_bar(fill, bar_width, _fill_style(fill)),
            f"{edge.queued:,}",
            f"{edge.capacity:,}",
            percent(blocked_share),
            Text(f"{edge.dropped:,} dropped" if edge.dropped else "", "red"),
            style="bold" if edge.name == rated.status.bottleneck_edge else None,
        )
    return _with_more_row(table, left_out, "edge")


def lags_table(status: Status, lines: int) -> Table:
    """Draw a line for each split that knows how much input waits for it, the furthest behind first."""
    table = _table(
        Column("SPLIT", no_wrap=True, ratio=2),
        Column("OF", no_wrap=True, ratio=1),
        Column("WAITING", justify="right", width=13),
        Column("BEHIND", justify="right", width=11),
    )
    lags_and_sources = [(lag, node.name) for node in status.nodes if node.splits for lag in node.splits.lags]
    lags_and_sources.sort(key=lambda each: lag_order(each[0]))
    # The heading takes one line. If not all rows fit, "… more" takes another.
    shown = lags_and_sources if len(lags_and_sources) < lines else lags_and_sources[: lines - 2]
    for lag, source in shown:
        items = "" if lag.items is None else f"{lag.items:,}"
        behind = "" if lag.seconds is None else duration(lag.seconds)
        table.add_row(Text(printable_line(lag.name)), Text(printable_line(source)), items, behind)
    return _with_more_row(table, len(lags_and_sources) - len(shown), "split")


def shards_table(status: Status, lines: int) -> Table:
    """Draw a line for each shard: its worker, and how far it is."""
    left = [Column(head.upper(), no_wrap=True, ratio=1 if head == "worker" else None) for head in LEFT_HEADINGS]
    table = _table(*left, *(Column(head.upper(), no_wrap=True, justify="right") for head in RIGHT_HEADINGS))
    shown, left_out = most_urgent(status.shards, lines - 1, lambda shard: _shard_urgency(status, shard))
    for shard in shown:
        number, state, *rest = shard_cells(shard, status)
        table.add_row(Text(number, "bold"), Text(state, SHARD_STYLES.get(shard.state, "yellow")), *map(Text, rest))
    if left_out:
        table.add_row("…", "", Text(how_many(left_out, "more shard"), "bright_black"))
    return table


def _shard_urgency(status: Status, shard: ShardStatus) -> tuple[bool, bool, float]:
    """Return a sort key for `most_urgent`: the first element counts most, and greater is more urgent."""
    return shard.state != "running", has_old_configuration(shard, status.shards), shard.lag or 0.0


def events_table(events: Sequence[EventStatus], lines: int, *, whole: bool = False) -> Table:
    """Draw the newest events first, each cut to one line unless `whole`."""
    table = _table(
        Column("EVENTS", width=8),
        Column("", width=1),
        Column("", no_wrap=True),
        Column("", ratio=1, no_wrap=not whole, overflow="fold" if whole else "ellipsis"),
    )
    for event in events[: max(0, lines - 1)]:
        mark, style = LEVEL_MARKS[event.level]
        message = Text(printable_line(event.message))
        if event.suppressed:  # how many events of this kind were left out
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
    best = sorted(range(len(things)), key=lambda index: urgency(things[index]), reverse=True)[:shown]
    left_out = len(things) - shown if lines > 1 else 0  # with one line there is no room to say it
    return [things[index] for index in sorted(best)], left_out


# Urgencies are sort keys: the first element counts most, and greater is more urgent.


def _node_urgency(
    rated: RatedStatus, node: NodeStatus, roots: Container[str | None], marked: Container[str]
) -> tuple[float, ...]:
    rates = rated.node(node.name)
    holds_frontier = node.name == rated.status.frontier_held_by  # event time cannot advance because of it
    return (
        node.state == "failed",
        (node.name in roots) + (node.name in marked),
        holds_frontier or node.errors > 0,
        rates.blocked,
        rates.busy,
    )


def _edge_urgency(rated: RatedStatus, edge: EdgeStatus) -> tuple[float, ...]:
    is_bottleneck = edge.name == rated.status.bottleneck_edge
    blocked_share = rated.edges.get(edge.name, 0.0)
    return is_bottleneck, edge.blocked, edge.dropped > 0, blocked_share, _fill(edge)


def _remarks(node: NodeStatus, mark: str) -> Text:
    """Return the last column of a node: its `mark`, how many items it works on at once, unusual counts, and state."""
    remarks = Text(mark)
    counts = (
        (node.slots, slots_text(node), ""),
        (node.errors, how_many(node.errors, "error"), "red"),
        (node.restarts, how_many(node.restarts, "restart"), "yellow"),
        (node.late, f"{node.late:,} late", "yellow"),
        (node.dropped, f"{node.dropped:,} dropped", "red"),
        (node.held, f"{node.held:,} held", ""),  # items that it has received and not passed on yet
        (node.backlog, f"{node.backlog or 0:,} waiting outside", ""),
        (node.state_keys, state_text(node), ""),
        (node.recent_yield is not None, f"passes {percent(node.recent_yield or 0.0) or 'none'}", ""),
    )
    for count, text, style in counts:
        if count:
            remarks.append(" · " if remarks else "").append(text, style)
    return remarks


def _fill(edge: EdgeStatus) -> float:
    """Return how full the queue of an edge is, from 0 to 1."""
    return edge.queued / edge.capacity if edge.capacity else 0.0


def _fill_style(fill: float) -> str:
    if fill >= 0.9:
        return "red"
    return "yellow" if fill >= 0.5 else "green"


def _with_more_row(table: Table, left_out: int, noun: str) -> Table:
    """Add a last row such as "… 3 more nodes", if rows were left out."""
    if left_out:
        table.add_row(Text(f"… {how_many(left_out, f'more {noun}')}", "bright_black"))
    return table
