"""Draw the header of `streamweave-lab top`: whether the run is ready, what holds it up, and how far it is.

The header is a headline, followed by entries of a label and a sentence. Each `_…_lines` function returns the entries on
one subject, or none if there is nothing to say. The sentences come ready-made from the run's Status. Some terms:

- The "frontier" is the event time up to which the run has seen all its input.
- A "drain" finishes the items in the run, and then ends it.
- A "split" is a part of a source that is read independently, such as a partition of a topic.
- A "shard" is a copy of the graph on a worker process, which handles a part of the keys.
"""

from __future__ import annotations

from rich.text import Text

from streamweave_lab.cli.commands.top.cells import time_of_day
from streamweave_lab.helpers.showing import duration, how_many, instant, printable_line
from streamweave_lab.status.diagnosis.conditions import sentences_on
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.findings import alarming_roots, beside_incidents, guarantee_findings, server_findings
from streamweave_lab.status.incidents.present import reasons_in
from streamweave_lab.status.incidents.standing import incidents_of
from streamweave_lab.status.incidents.texts import is_told_by, lines_of
from streamweave_lab.status.losses import (
    with_advice,
)
from streamweave_lab.status.progress import percent_done, progress_of, progress_text
from streamweave_lab.status.shards.parts import stands_by
from streamweave_lab.status.signals.overview import checkpoint_cost, overview
from streamweave_lab.status.text.summary import findings_clause, shards_text, why_not_ready

UNLIMITED = 10_000
"""Stands for "no limit" as a number of lines or entries, for output that need not fit on a screen."""
LABEL_WIDTH = 11
"""The width of the labels in the header."""
MAX_ENTRIES = 3
"""The most entries of one kind."""
_NOTABLE_LOOP_LAG_SECONDS = 0.1
CAUSE_STYLE = "bold yellow"
"""The style of the root of trouble. Its effects, changes, muted incidents and a mere bottleneck have no colour."""


def header(status: Status, width: int, max_lines: int = 1) -> list[Text]:
    """Return the lines of the header, with a blank one at the end.

    A long entry takes up to `max_lines` lines. If that is `UNLIMITED`, all incidents, servers and guarantees show.
    """
    max_entries = MAX_ENTRIES if max_lines < UNLIMITED else UNLIMITED
    lines = [
        _headline(status),
        *_readiness_lines(status),
        *_incident_lines(status, max_entries),
        *_diagnosis_lines(status),
        _frontier_line(status),
        *_done_lines(status),
    ]
    if losses := status.losses:
        lines.append(_labelled("losses", printable_line(with_advice(losses)), "red"))
    lines += [*_checkpoint_lines(status), *_server_lines(status, max_entries), *_shard_lines(status)]
    lines += [_labelled(each.name, printable_line(each.text)) for each in overview(status)]
    wrapped = [part for line in lines for part in _wrapped(line, width, max_lines)]
    return [*wrapped, Text()]


def _headline(status: Status) -> Text:
    line = Text.assemble((f" {printable_line(status.graph)} ", "bold reverse"), " ")
    ready = ("● ready", "bold green") if status.ready else ("▲ not ready", "bold red")
    if status.state in ENDED:
        ready = (f"■ {status.state}", "bold red" if status.state == "failed" else "bold")
    elif stands_by(status):
        ready = ("○ standby", "bold")
    line.append(*ready).append(findings_clause(status), CAUSE_STYLE if alarming_roots(status) else "default")
    if status.state not in ("running", *ENDED) and not stands_by(status):
        line.append(f" · {status.state}", "yellow")
    line.append(f" · up {duration(status.uptime)}")
    if status.config:
        line.append(f" · configuration {status.config.version}")
    if status.loop.lag_seconds > _NOTABLE_LOOP_LAG_SECONDS:
        line.append(f" · event loop {duration(status.loop.lag_seconds)} late", "yellow")
    if status.stale_seconds is not None:  # the run does not answer, so this Status is old
        line.append(f" · no answer for {duration(status.stale_seconds)}", "bold red")
    return line


def _readiness_lines(status: Status) -> list[Text]:
    """Say why the run is not ready, unless an incident says it, and how far its drain is."""
    incidents = incidents_of(status)
    told = {each.sentence for each in reasons_in(status) if is_told_by(incidents, each.cause, each.node, each.sentence)}
    reasons = [each for each in why_not_ready(status) if each not in told]
    style = "default" if stands_by(status) else "red"
    lines = [_labelled("because", printable_line(reason), style) for reason in reasons[:MAX_ENTRIES]]
    if len(reasons) > MAX_ENTRIES:
        lines.append(_labelled("", f"and {how_many(len(reasons) - MAX_ENTRIES, 'more reason')}", "red"))
    if status.drain is not None and status.state == "draining":
        phase = f"{status.drain.phase}, {duration(status.drain.seconds)} so far"
        lines.append(_labelled("drain", phase, "yellow"))
    return lines


def _incident_lines(status: Status, max_entries: int) -> list[Text]:
    """Tell of each incident, worst first. On a screen, only trouble has its effects and runbook below it."""
    incidents = incidents_of(status)
    lines = []
    for incident in incidents[:max_entries]:
        root, *effects, last = (_labelled(label, printable_line(text)) for label, text in lines_of(incident))
        root.stylize(CAUSE_STYLE if incident.is_alarming else "default", LABEL_WIDTH)
        is_whole = incident.is_alarming or max_entries == UNLIMITED
        lines += [root, *_first_of(effects, max_entries), last] if is_whole else [root]
    if len(incidents) > max_entries:
        lines.append(_labelled("", f"and {len(incidents) - max_entries:,} more", "bright_black"))
    return lines


def _diagnosis_lines(status: Status) -> list[Text]:
    """Say what else slows the run down or stops it."""
    lines = []
    for topic in ("broken", "waiting", "bottleneck", "lag", "standstill"):
        for each in beside_incidents(status, topic)[:MAX_ENTRIES]:
            if each.facts.get("drops"):  # on a line of its own, because a narrow screen cuts off the end of a sentence
                lines.append(_labelled("warning", "the drain will run out of time and drop items", "bold red"))
            lines.append(_labelled(topic, printable_line(each.text)))
    standstill_names_split = status.standstill and status.standstill.split
    if status.frontier_split and not standstill_names_split:  # the split that holds the frontier back
        lines.append(_labelled("split", printable_line(status.frontier_split.sentence)))
    return lines


def _done_lines(status: Status) -> list[Text]:
    """Say how much of the input is done, if its size is known."""
    progress = progress_of(status)
    if progress.total is None:
        return []
    return [_labelled("done", f"{percent_done(progress)}% · {progress_text(progress)}")]


def _frontier_line(status: Status) -> Text:
    text = "none yet: no event time is complete" if status.frontier is None else instant(status.frontier)
    if status.lag is not None and status.state not in ENDED:
        text += f" · {duration(status.lag)} behind the newest item"
    if status.frontier_held_by:
        text += f" · held by {printable_line(status.frontier_held_by)}"
    return _labelled("frontier", text)


def _checkpoint_lines(status: Status) -> list[Text]:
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
    return [_labelled("checkpoint", f"{checkpoint.last_id}, {when}{checkpoint_cost(checkpoint)}")]


def _server_lines(status: Status, max_entries: int) -> list[Text]:
    """Describe the external servers that the run uses, and its delivery guarantees."""
    servers = [
        _labelled("server", printable_line(text), "red" if is_unreachable else "default")
        for text, is_unreachable in server_findings(status)
    ]
    guarantees = [_labelled("guarantee", printable_line(text)) for text in guarantee_findings(status)]
    return [*_first_of(servers, max_entries), *_first_of(guarantees, max_entries)]


def _first_of(lines: list[Text], max_entries: int) -> list[Text]:
    """Return at most `max_entries` lines. If some are left out, the last one says how many."""
    if len(lines) <= max_entries:
        return lines
    return [*lines[: max_entries - 1], _labelled("", f"and {len(lines) - max_entries + 1:,} more", "bright_black")]


def _shard_lines(status: Status) -> list[Text]:
    """Count shards and workers, and say what is wrong with them."""
    if not status.shards:
        return []
    troubles = [_labelled("", text, "red") for text in sentences_on(status, "shards")]
    return [_labelled("shards", shards_text(status)), *troubles]


def _labelled(label: str, text: str, style: str = "default") -> Text:
    return Text.assemble((label.ljust(LABEL_WIDTH), "bright_black"), (text, style))


def _wrapped(line: Text, width: int, max_lines: int) -> list[Text]:
    """Break a line between words into at most `max_lines` lines, and cut what is left."""
    parts: list[Text] = []
    while line.cell_len > width and len(parts) < max_lines - 1:
        end = line.plain.rfind(" ", LABEL_WIDTH + 1, width + 1)
        if end < 0:
            break
        parts.append(line[:end])
        line = Text(" " * LABEL_WIDTH) + line[end + 1 :]
    for part in (*parts, line):
        part.truncate(width, overflow="ellipsis")
    return [*parts, line]
