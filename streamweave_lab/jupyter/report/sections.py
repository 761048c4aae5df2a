"""The texts and tables of a report. They show only what is in the Status and in the masked settings."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.jupyter.report.markup import Html, note, table, tag
from streamweave_lab.jupyter.static_view import calm_drawing
from streamweave_lab.showing import duration, how_many, instant, raised_where
from streamweave_lab.status.document import shards_text
from streamweave_lab.status.ending import dropped_at_end, ending
from streamweave_lab.status.explain import QUESTIONS, explain
from streamweave_lab.status.losses import (
    total_of,
)

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from streamweave_lab.config.form import Setting
    from streamweave_lab.config.history import Version
    from streamweave_lab.jupyter.earlier_runs import KeptRun, ShownEnd
    from streamweave_lab.jupyter.panels.settings_reader import Reading
    from streamweave_lab.status.document import EventStatus, NodeStatus, Status


def summary(status: Status, before: Sequence[ShownEnd] = ()) -> Iterator[Html]:
    """Yield the name and state of the run, its main numbers, and what `explain` says while it runs."""
    end = ending(status)
    word = end.word if end else f"{status.state}, {'ready' if status.ready else 'not ready'}"
    tone = "bad" if (end.tone in ("failed", "short") if end else not status.ready) else ""
    yield tag("h1", status.graph, " ", tag("span", word, class_=f"state {tone}"))
    times = {"Written": SYSTEM_CLOCK.wall(), "started": status.started_at, "ended": status.ended_at}
    said = [f"{name} {_time(at)} UTC" for name, at in times.items() if at is not None]
    if status.host == "virtual":
        said[1:] = ["all times below are those of the run's virtual clock"]
    yield note(" · ".join(filter(None, [*said, shards_text(status)])))
    if status.stale_seconds is not None:
        age = duration(status.stale_seconds)
        yield tag(
            "p", f"The process was last heard of {age} before this report. The numbers are from then.", class_="bad"
        )
    if end and end.sentence:
        yield tag("p", end.sentence, class_=tone)
    yield tag("dl", *(tag("div", tag("dt", name), tag("dd", text)) for name, text in _figures(status)))
    for each in () if end else explain(status).explanations:
        if each.question != "previous" or not before:
            yield tag("p", tag("strong", QUESTIONS[each.question]), " ", each.sentence)
    yield from _last_bad_end(before)


def _last_bad_end(ends: Sequence[ShownEnd]) -> Iterator[Html]:
    """Yield how the last of these runs ended that ended badly, because a restart hides that."""
    if (end := next((end for end in reversed(ends) if end.is_bad), None)) is not None:
        yield tag("p", f"{'The run before' if end is ends[-1] else 'An earlier run'} {end.told}", class_="bad")


def earlier_runs(runs: Sequence[KeptRun], left_out: int) -> Iterator[Html]:
    """Yield how the runs before ended, and the failures of those that ended badly."""
    ends = [(run, run.shown_end()) for run in reversed(runs)]
    more = f"; {how_many(left_out, 'more run')} did not fit" if left_out else ""
    yield table(
        f"The runs before this one, newest first{more}",
        ("Run", "Started", "End", "Ran", "How", "The run …"),
        (
            (
                str(end.number or ""),
                _moment(end.started_at),
                _moment(end.at),
                duration(end.uptime),
                tag("span", end.word, class_="bad" if end.is_bad else ""),
                end.told,
            )
            for _, end in ends
        ),
    )
    for run, end in ends:
        if end.is_bad:
            title = tag("summary", f"The failures and events of the run that ended at {_time(end.at)}")
            yield tag("details", title, *failures(run.last), *events(run.last))


def _figures(status: Status) -> Iterator[tuple[str, str]]:
    nodes = status.nodes
    yield "Uptime", duration(status.uptime)
    yield "From sources", f"{sum(node.sent for node in nodes if node.role == 'source'):,}"
    yield "Into sinks", f"{sum(sum(node.items_in.values()) for node in nodes if node.role == 'sink'):,}"
    yield "Refused", f"{sum(node.errors for node in nodes):,}"
    yield "Late", f"{sum(node.late for node in nodes):,}"
    if partly_late := sum(node.partly_late or 0 for node in nodes):
        yield "Partly late", f"{partly_late:,}"
    yield "Dropped", f"{total_of(status.losses):,}"
    if status.frontier is not None:
        yield "Frontier", instant(status.frontier)
    if kept := status.checkpoint:
        yield "Checkpoints", f"{kept.committed:,}" + (f", {kept.failed:,} failed" if kept.failed else "")


def graph(status: Status) -> Iterator[Html]:
    """Yield the drawing, with the number of items at each node."""
    yield tag("div", Html(calm_drawing(status)), class_="drawing", tabindex="0")


def failures(status: Status) -> list[Html]:
    """Return the errors among the events, and the items that each node has refused, by kind."""
    found = [_failure(event) for event in status.events if event.level == "error" or event.event == "node.failed"]
    if status.checkpoint and status.checkpoint.problem:
        found.append(tag("p", f"The last checkpoint failed: {status.checkpoint.problem}", class_="bad"))
    for node in status.nodes:
        if node.restarts:
            found.append(tag("p", f"{node.name} was restarted {how_many(node.restarts, 'time')}."))
        found += _refusals(node)
    return found or [note("No item was refused, and the latest events have no error.")]


def _failure(event: EventStatus) -> Html:
    item = tag("p", "Item: ", tag("code", event.item)) if event.item else ""
    title = tag("h3", f"{event.event} at {_time(event.at)}")
    return tag("article", title, tag("p", _message(event)), item, _traceback(event.traceback), class_="failure")


def _refusals(node: NodeStatus) -> Iterator[Html]:
    for kind in node.refusals:
        title = f"{node.name} refused {how_many(kind.count, 'item')}: {kind.kind}{raised_where(kind.place)}"
        rows = [(_moment(each.at), tag("code", each.item), tag("code", each.error)) for each in kind.examples]
        examples = table("Examples", ("Time", "Item", "Error"), rows) if rows else ""
        yield tag("article", tag("h3", title), examples, _traceback(kind.traceback))
    if (unknown := node.errors - sum(kind.count for kind in node.refusals)) > 0:
        yield tag("p", f"{node.name} had {how_many(unknown, 'error')} of which the kind is not recorded here.")


def _traceback(text: str | None) -> str:
    return tag("details", tag("summary", "Traceback"), tag("pre", text)) if text else ""


def account(status: Status) -> Iterator[Html]:
    """Yield the numbers of every node, edge and shard."""
    head = (
        "Node",
        "Kind",
        "State",
        "Received",
        "Sent",
        "Refused",
        "Late",
        "Dropped",
        "Held",
        "Working, s",
        "Blocked, s",
    )
    yield table(
        "Nodes",
        head,
        (
            (
                n.name,
                n.kind,
                n.state,
                _ports(n.items_in),
                _ports(n.items_out),
                n.errors,
                n.late,
                n.dropped,
                n.held,
                n.run_seconds,
                n.blocked_seconds,
            )
            for n in status.nodes
        ),
    )
    yield table(
        "Edges",
        ("Edge", "Sent", "Received", "Queued", "Dropped", "Peak", "Capacity", "Blocked, s"),
        (
            (f"{e.source} → {e.target}", e.sent, e.received, e.queued, e.dropped, e.peak, e.capacity, e.blocked_seconds)
            for e in status.edges
        ),
    )
    if uneven := [f"{e.source} → {e.target}" for e in status.edges if e.sent != e.received + e.queued + e.dropped]:
        moving = "" if ending(status) else " Items may have moved while the numbers were read."
        yield tag("p", f"Sent is not received + queued + dropped on {', '.join(uneven)}.{moving}")
    else:
        yield note("On every edge, sent = received + queued + dropped.")
    if dropped := dropped_at_end(status):
        yield table("Dropped at the end", ("Edge or node", "Items"), dropped.items())
    if status.shards:
        yield table(
            "Shards",
            ("Shard", "State", "Worker", "Epoch", "Settings version", "Last commit", "Problem"),
            (
                (
                    str(s.shard),
                    s.state,
                    s.worker,
                    s.epoch,
                    s.config_version or "",
                    _moment(s.committed_at),
                    s.problem or "",
                )
                for s in status.shards
            ),
        )


def _ports(items: dict[str, int]) -> str | int:
    used = {port: count for port, count in items.items() if count}
    if used.keys() <= {"in", "out"}:
        return sum(used.values())
    return "\n".join(f"{port} {count:,}" for port, count in used.items())


def settings(read: Reading) -> Iterator[Html]:
    """Yield the settings in force, and who has changed them, when and why."""
    if (config := read.status.config) is None:
        yield note("The run was started without a configuration.")
        return
    rows = ((s.name, tag("code", _value(s)), s.source, s.description) for s in read.form.settings)
    yield table(f"Version {config.version} ({config.sha256[:8]})", ("Setting", "Value", "Source", "Description"), rows)
    if read.versions:
        yield table("History", ("Time", "Version", "Outcome", "Who", "Why", "What"), map(_version, read.versions))
    if read.note:
        yield note(read.note)


def _value(setting: Setting) -> str:
    return "not set" if setting.value is None else setting.value


def _version(version: Version) -> tuple[str, ...]:
    tone = "bad" if version.outcome in ("refused", "rolled_back", "failed") else ""
    outcome = f"restored {version.restores}" if version.restores and not tone else version.outcome.replace("_", " ")
    what = "\n".join([*map(str, version.changes), *version.notes])
    number = str(version.version or "")
    return _moment(version.at), number, tag("span", outcome, class_=tone), version.who, version.why, what


def events(status: Status) -> Iterator[Html]:
    """Yield the events that the run has kept."""
    yield table(
        "Newest first; a run keeps its last 200",
        ("Time", "Level", "Event", "Message", "Who and why"),
        (
            (
                _moment(e.at),
                tag("span", e.level, class_="bad" if e.level == "error" else ""),
                e.event,
                _message(e),
                ": ".join(filter(None, (e.by, e.why))),
            )
            for e in status.events
        ),
    )


def _message(event: EventStatus) -> str:
    return event.message + (f" (and {event.suppressed:,} more of this kind)" if event.suppressed else "")


def _time(at: float) -> str:
    return f"{datetime.fromtimestamp(at, UTC):%Y-%m-%d %H:%M:%S}"


def _moment(at: float | None) -> str:
    return "" if at is None else tag("time", _time(at))
