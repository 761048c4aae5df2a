"""The sections of a run's HTML report, one public function for each. `page.py` puts them together.

They show only what is in the run's Status and in its settings, in both of which secrets are already masked. `tag`,
`note` and `table` build HTML and escape all text. An item is *refused* if a node raised an error for it, and a *shard*
is one copy of the graph on a cluster.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.config.tuning_form import tuned_fields
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import duration, how_many, instant, raised_where
from streamweave_lab.jupyter.incidents import texts_of, title_of, tone_of
from streamweave_lab.jupyter.report.markup import Html, note, table, tag, time_cell, utc_text
from streamweave_lab.jupyter.static_view import marked_drawing
from streamweave_lab.status.ending import dropped_at_end, ending
from streamweave_lab.status.explain import QUESTIONS, explain
from streamweave_lab.status.findings import action_of, alarming_roots, change_of
from streamweave_lab.status.incidents.standing import incidents_of
from streamweave_lab.status.incidents.texts import mute_text
from streamweave_lab.status.losses import total_of
from streamweave_lab.status.signals.overview import overview
from streamweave_lab.status.text.summary import findings_clause, shards_text

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from streamweave_lab.config.form import Setting
    from streamweave_lab.config.history import Version
    from streamweave_lab.jupyter.earlier_runs import KeptRun
    from streamweave_lab.jupyter.messages import ShownEnd
    from streamweave_lab.jupyter.panels.settings_reader import SettingsReading
    from streamweave_lab.status.document import EventStatus, NodeStatus, Status
    from streamweave_lab.status.incidents.incident import IncidentStatus


def summary(status: Status, before: Sequence[ShownEnd] = ()) -> Iterator[Html]:
    """Yield the name and state of the run, its main numbers, and its diagnosis if it has not ended.

    `before` says how the earlier runs ended, oldest first.
    """
    end = ending(status)  # None while the run goes on
    if end:
        word = end.word
        is_bad = end.tone in ("failed", "short")  # "short": it ended, but not all went well
    else:
        word = f"{status.state}, {'ready' if status.ready else 'not ready'}"
        is_bad = not status.ready
    tone = "bad" if is_bad else ""
    is_well = end.tone == "ok" if end else status.ready
    pill = "good" if is_well else tone
    if is_well and alarming_roots(status):
        pill = "warning"
    yield tag("h1", status.graph, " ", tag("span", word, findings_clause(status), class_=f"state {pill}"))
    times = {"Written": SYSTEM_CLOCK.wall(), "started": status.started_at, "ended": status.ended_at}
    time_texts = [f"{name} {utc_text(at)} UTC" for name, at in times.items() if at is not None]
    if status.host == "virtual":
        # Keep only the time of writing, because the run's own times are not real.
        time_texts[1:] = ["all times below are those of the run's virtual clock"]
    yield note(" · ".join(filter(None, [*time_texts, shards_text(status)])))
    if status.stale_seconds is not None:
        age = duration(status.stale_seconds)
        yield tag(
            "p", f"The process was last heard of {age} before this report. The numbers are from then.", class_="bad"
        )
    if end and end.sentence:
        yield tag("p", end.sentence, class_=tone)
    yield tag("dl", *(tag("div", tag("dt", name), tag("dd", text)) for name, text in _main_numbers(status)))
    yield from _signals(status)
    if not end:
        told_elsewhere = {"incident", "effect", "runbook", "finding", "figures", *(["previous"] if before else [])}
        for each in explain(status).explanations:  # each answers one of the QUESTIONS about the run
            if each.question not in told_elsewhere:
                yield tag("p", tag("strong", QUESTIONS[each.question]), " ", each.sentence)
    yield from _last_bad_end(before)


def _signals(status: Status) -> Iterator[Html]:
    """Yield latency, data age, memory and state, and then the open incidents."""
    figures = [
        tag("div", tag("dt", each.name.capitalize()), tag("dd", each.value, tag("small", each.detail)))
        for each in overview(status)
    ]
    if figures:
        yield tag("dl", *figures)
    for each in incidents_of(status):
        sentence, *more = texts_of(each)
        parts = tag("strong", title_of(each)), tag("p", sentence), *map(note, more)
        if each.cause != "run failed":  # the summary and the section Failures tell of that
            yield tag("article", *parts, class_=f"incident {tone_of(each)}")


def history(incidents: Iterable[IncidentStatus], edits: Iterable[EventStatus]) -> Iterator[Html]:
    """Yield one table of the edits and of the incidents that have ended, if there are any."""
    rows = [
        (
            each.began,
            duration(max(0.0, each.ended - each.began)),
            each.severity,
            title_of(each),
            "\n".join([each.sentence, *([mute_text(each.muted)] if each.muted else [])]),
            "\n".join(map(title_of, each.effects)),
            each.runbook,
        )
        for each in incidents
        if each.ended is not None
    ]
    rows += [(each.at, "", action_of(each) or "edit", "", _edit_text(each), "", "") for each in edits]
    if rows:
        head = ("Began", "Lasted", "Kind", "Root", "What", "Effects", "Runbook")
        newest_first = ((time_cell(at), *cells) for at, *cells in sorted(rows, reverse=True))
        yield table("Edits, and the incidents that have ended, newest first", head, newest_first)


def _edit_text(edit: EventStatus) -> str:
    what = edit.message if edit.event == "run.changed" or action_of(edit) else change_of(edit)
    return f"{what}{f', by {edit.by}' if edit.by else ''}{f' ({edit.why})' if edit.why else ''}"


def _last_bad_end(ends: Sequence[ShownEnd]) -> Iterator[Html]:
    """Yield the newest bad end among the earlier runs, because a restart would hide it."""
    bad_ends = [end for end in ends if end.is_bad]
    if bad_ends:
        end = bad_ends[-1]
        which_run = "The run before" if end is ends[-1] else "An earlier run"
        yield tag("p", f"{which_run} {end.outcome}", class_="bad")


def earlier_runs(runs: Sequence[KeptRun], left_out: int) -> Iterator[Html]:
    """Yield how earlier runs ended, and the failures of the bad ones. `left_out` counts runs that are not shown."""
    ends = [(run, run.shown_end()) for run in reversed(runs)]
    more = f"; {how_many(left_out, 'more run')} did not fit" if left_out else ""
    yield table(
        f"The runs before this one, newest first{more}",
        ("Run", "Started", "End", "Ran", "How", "The run …"),
        (
            (
                str(end.number or ""),
                time_cell(end.started_at),
                time_cell(end.at),
                duration(end.uptime),
                tag("span", end.word, class_="bad" if end.is_bad else ""),
                end.outcome,  # such as "was killed", which continues the heading
            )
            for _, end in ends
        ),
    )
    for run, end in ends:
        if end.is_bad:
            title = tag("summary", f"The failures and events of the run that ended at {utc_text(end.at)}")
            yield tag("details", title, *_signals(run.last), *failures(run.last), *events(run.last))


def _main_numbers(status: Status) -> Iterator[tuple[str, str]]:
    """Yield the name and the text of each main number."""
    nodes = status.nodes
    yield "Uptime", duration(status.uptime)
    yield "From sources", f"{sum(node.sent for node in nodes if node.role == 'source'):,}"
    yield "Into sinks", f"{sum(sum(node.items_in.values()) for node in nodes if node.role == 'sink'):,}"
    yield "Errors in all", f"{sum(node.errors for node in nodes):,}"
    yield "Late in all", f"{sum(node.late for node in nodes):,}"
    if partly_late := sum(node.partly_late or 0 for node in nodes):
        yield "Partly late", f"{partly_late:,}"
    yield "Dropped in all", f"{total_of(status.losses):,}"
    if status.frontier is not None:
        yield "Frontier", instant(status.frontier)  # the event time up to which no more items are expected
    if checkpoint := status.checkpoint:
        yield (
            "Checkpoints",
            f"{checkpoint.committed:,}" + (f", {checkpoint.failed:,} failed" if checkpoint.failed else ""),
        )


def graph(status: Status) -> Iterator[Html]:
    """Yield the drawing, with the number of items at each node."""
    yield tag("div", Html(marked_drawing(status)), class_="drawing", tabindex="0")


def failures(status: Status) -> list[Html]:
    """Return the errors among the events, and the items that each node has refused, by kind."""
    parts = [_failure(event) for event in status.events if event.level == "error" or event.event == "node.failed"]
    if status.checkpoint and status.checkpoint.problem:
        parts.append(tag("p", f"The last checkpoint failed: {status.checkpoint.problem}", class_="bad"))
    for node in status.nodes:
        if node.restarts:
            parts.append(tag("p", f"{node.name} was restarted {how_many(node.restarts, 'time')}."))
        parts += _refusals(node)
    return parts


def _failure(event: EventStatus) -> Html:
    item = tag("p", "Item: ", tag("code", event.item)) if event.item else ""
    title = tag("h3", f"{event.event} at {utc_text(event.at)}")
    return tag("article", title, tag("p", _message(event)), item, _traceback(event.traceback), class_="failure")


def _refusals(node: NodeStatus) -> Iterator[Html]:
    for kind in node.refusals:
        title = f"{node.name} refused {how_many(kind.count, 'item')}: {kind.kind}{raised_where(kind.place)}"
        rows = [(time_cell(each.at), tag("code", each.item), tag("code", each.error)) for each in kind.examples]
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
                node.name,
                node.kind,
                node.state,
                _port_counts(node.items_in),
                _port_counts(node.items_out),
                node.errors,
                node.late,
                node.dropped,
                node.held,
                node.run_seconds,
                node.blocked_seconds,
            )
            for node in status.nodes
        ),
    )
    yield table(
        "Edges",
        ("Edge", "Sent", "Received", "Queued", "Dropped", "Peak", "Capacity", "Blocked, s"),
        (
            (
                f"{entry.source} → {entry.target}",
                entry.sent,
                entry.received,
                entry.queued,
                entry.dropped,
                entry.peak,
                entry.capacity,
                entry.blocked_seconds,
            )
            for entry in status.edges
        ),
    )
    if uneven := [
        f"{entry.source} → {entry.target}"
        for entry in status.edges
        if entry.sent != entry.received + entry.queued + entry.dropped
    ]:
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
                    str(entry.shard),
                    entry.state,
                    entry.worker,
                    entry.epoch,
                    entry.config_version or "",
                    time_cell(entry.committed_at),
                    entry.problem or "",
                )
                for entry in status.shards
            ),
        )


def _port_counts(items: dict[str, int]) -> str | int:
    """Return a node's count of items: one number if it uses only the usual port, or else a line for each port."""
    used = {port: count for port, count in items.items() if count}
    if used.keys() <= {"in", "out"}:
        return sum(used.values())
    return "\n".join(f"{port} {count:,}" for port, count in used.items())


def settings(reading: SettingsReading) -> Iterator[Html]:
    """Yield the settings in force and the tuned arguments of nodes, and who has changed them, when and why."""
    if (config := reading.status.config) is None:
        yield note("The run was started without a configuration.")
        return
    shown = [*(entry for entry in reading.form.settings if not entry.node), *tuned_fields(reading.form)]
    rows = ((entry.name, tag("code", _value(entry)), entry.source, entry.description) for entry in shown)
    yield table(f"Version {config.version} ({config.sha256[:8]})", ("Setting", "Value", "Source", "Description"), rows)
    if reading.versions:
        yield table(
            "History", ("Time", "Version", "Outcome", "Who", "Why", "What"), map(_version_row, reading.versions)
        )
    if reading.note:
        yield note(reading.note)


def _value(setting: Setting) -> str:
    return "not set" if setting.value is None else setting.value


def _version_row(version: Version) -> tuple[str, ...]:
    """Return the row of one change of the settings."""
    tone = "bad" if version.outcome in ("refused", "rolled_back", "failed") else ""
    # `restores` is the number of an earlier version whose values this change has brought back.
    outcome = f"restored {version.restores}" if version.restores and not tone else version.outcome.replace("_", " ")
    what = "\n".join([*map(str, version.changes), *version.notes])
    number = str(version.version or "")
    return time_cell(version.at), number, tag("span", outcome, class_=tone), version.who, version.why, what


def events(status: Status) -> Iterator[Html]:
    """Yield the events that the run has kept."""
    yield table(
        "Newest first; a run keeps its last 200",
        ("Time", "Level", "Event", "Message", "Who and why"),
        (
            (
                time_cell(entry.at),
                tag("span", entry.level, class_="bad" if entry.level == "error" else ""),
                entry.event,
                _message(entry),
                ": ".join(filter(None, (entry.by, entry.why))),
            )
            for entry in status.events
        ),
    )


def _message(event: EventStatus) -> str:
    return event.message + (f" (and {event.suppressed:,} more of this kind)" if event.suppressed else "")
