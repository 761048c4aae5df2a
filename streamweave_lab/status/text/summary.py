"""Write a Status as plain text, which `print(run.status())` shows. Other views use its clauses too."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from streamweave_lab.helpers.showing import how_many, printable
from streamweave_lab.status.condition import reasons_of
from streamweave_lab.status.incidents.texts import label_of, steady_line_of
from streamweave_lab.status.losses import losses_text
from streamweave_lab.status.text.graph_lines import graph_lines

if TYPE_CHECKING:
    from streamweave_lab.status.document import Status
    from streamweave_lab.status.incidents.incident import IncidentStatus

LONG_SECONDS = 10.0
"""After this many seconds the text mentions a barrier that is still under way."""

BARRIER_NAMES = {"checkpoint": "a checkpoint", "configuration": "a new configuration", "suspend": "the suspend"}


def text_of(status: Status) -> str:
    """Return a line for the run, each incident, each node, and each edge on which items wait or were dropped.

    If the run has shards, one line counts them. The text has no clock and no rate, so that it changes only when
    something happens.
    """
    if status.state == "starting" and status.cluster is not None and status.cluster.role == "standby":
        return printable(f"{status.graph}: {'; '.join(status.reasons)}")  # they say for whom it stands by
    incidents = (f"  {steady_line_of(each)}" for each in shown_incidents(status))
    lines = [_run_line(status), *incidents, *graph_lines(status)]
    if status.shards:
        lines.insert(1, f"  {shards_text(status)}")
    if status.breakpoint is not None:
        lines.insert(1, f"  {status.breakpoint.sentence}")
    if status.earlier_losses:
        lines.append(f"  {losses_text(status.earlier_losses)}")
    return printable("\n".join(lines))


def shards_text(status: Status, *, states: bool = True) -> str:
    """Return how many shards and workers a run has, such as "4 shards on 2 workers: 3 running, 1 missing".

    The text is empty if there are no shards. Without `states` it ends before the colon.
    """
    if not status.shards:
        return ""
    has_ended = status.state in ("stopped", "failed")  # then the workers may be gone
    if status.cluster is None or has_ended:
        workers = len({shard.worker for shard in status.shards})
    else:
        workers = len(status.cluster.workers)
    text = how_many(len(status.shards), "shard")
    if workers:
        text += f" on {how_many(workers, 'worker')}"
    if states:
        counts = Counter(shard.state for shard in status.shards)
        text += ": " + ", ".join(f"{count} {state}" for state, count in counts.most_common())
        if status.cluster is not None and not has_ended:
            standbys = [part for part in status.cluster.parts if part.role == "standby" and part.reaches_store]
            text += "".join(f"; {part.name} stands by for {status.cluster.parts[0].name}" for part in standbys)
    return text


def why_not_ready(status: Status) -> list[str]:
    """Return the reasons why a run is not ready, without the one that only repeats its state."""
    return [each.text for each in reasons_of(status) if each.cause != "state"]


def findings_clause(status: Status) -> str:
    """Return what follows the word "ready", such as ", 1 incident, 2 changes, 1 muted"; "" if there is nothing."""
    counts = Counter(map(label_of, shown_incidents(status)))
    words = {"trouble": how_many(counts["trouble"], "incident"), "change": how_many(counts["change"], "change")}
    words["muted"] = f"{counts['muted']:,} muted"
    return "".join(f", {text}" for label, text in words.items() if counts[label])


def shown_incidents(status: Status) -> list[IncidentStatus]:
    """Return the open incidents, without the failure of the run, which its state tells."""
    from streamweave_lab.status.incidents.standing import incidents_of  # it imports this module, by way of Status

    return [each for each in incidents_of(status) if each.cause != "run failed"]


def slow_barrier(status: Status) -> str | None:
    """Return what a checkpoint or a new configuration has been waiting for, if it has been waiting for long."""
    awaited = status.awaited
    if awaited is None or awaited.seconds < LONG_SECONDS:
        return None
    if awaited.nodes:
        cause = f"{', '.join(awaited.nodes)}, not yet at its barrier"
    else:  # the barrier has passed all nodes, so a sink or the store is still writing
        waiting = {each.facts.get("node") for each in reasons_of(status, "outage")}
        sinks = ", ".join(node.name for node in status.nodes if node.role == "sink" and node.name in waiting)
        cause = sinks or "the store"
    return f"{BARRIER_NAMES[awaited.purpose]} waits for {cause}"


def _run_line(status: Status) -> str:
    if status.stale_seconds is not None:  # the one clock in the text: here the age is what matters
        return f"{status.graph}: {status.state} when it was last heard of, {status.stale_seconds:.0f} s ago"
    reasons = why_not_ready(status)
    readiness = ""
    if status.ready:
        readiness = f", ready{findings_clause(status)}"
    elif reasons:
        readiness = f", not ready: {'; '.join(reasons)}"
    version = f", configuration version {status.config.version}" if status.config else ""
    return f"{status.graph}: {status.state}{readiness}{version}{_checkpoint_problems(status)}"


def _checkpoint_problems(status: Status) -> str:
    """Return what is wrong with the checkpoints, or an empty string."""
    checkpoint = status.checkpoint
    text = ""
    if checkpoint is not None and checkpoint.problem is not None:
        text = f"; the last checkpoint failed ({checkpoint.failed:,} so far): {checkpoint.problem}"
    slow = slow_barrier(status)
    return text if slow is None else f"{text}; {slow}"
