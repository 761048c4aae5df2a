"""Make one account of how a run on several workers ended, and of what it dropped.

The coordinator calls `close_account` once, at the end. `ClusterRun` then derives the reports of `drain` and `suspend`
from that last Status. An end is *clean* if every shard has reported that it finished, drained or suspended. Otherwise
the items that were still on edges, or in the nodes of shards that never reported an end, count as dropped.

A *shard* is a copy of the graph on a worker. The `Roster` has the last answer of each shard, and its `working()`
returns the shards that have not reported an end.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from streamweave_lab.cluster.coordinator.roster import Roster
from streamweave_lab.cluster.shard.tables import Wanted
from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.engine.reports import Checkpointed, Drained, drain_report, suspend_report
from streamweave_lab.engine.resuming.edits.describe_changes import say_under_the_cell
from streamweave_lab.state.outages import problem_code
from streamweave_lab.status.condition import readiness, reason
from streamweave_lab.status.document import DrainStatus, NodeStatus, Status
from streamweave_lab.status.ending import error_of, failure_of, how_ended
from streamweave_lab.status.losses import by_the_end, losses_text
from streamweave_lab.status.progress import ProgressMeter

_CLEAN_ENDS = ("finished", "drained", "suspended")


def close_account(status: Status, roster: Roster, wanted: Wanted, error: Exception | None, events: Events) -> Status:
    """Add the event that says how the run ended, and return its last Status.

    `status` has the sums over all shards. `wanted` is what the shards were last ordered to do: run, drain, suspend or
    stop. `error` is a failure of the coordinator itself.
    """
    shard_statuses = roster.statuses().values()
    unreported = tuple(f"shard {shard.number}" for shard in roster.working())
    failed = next((each for each in shard_statuses if each.state == "failed"), None)
    is_clean = error is None and not unreported and all(how_ended(each) in _CLEAN_ENDS for each in shard_statuses)
    changes: dict[str, Any] = {"state": "stopped", **readiness(reason("state", "stopped"))}
    if failed is None and error is None:
        changes["findings"] = ()
    if status.ready:
        changes["readiness_changed_at"] = status.taken_at
    if not is_clean:
        # Queued items count as dropped. That includes those which wait in the store, on their way to another shard.
        edges = [each.model_copy(update={"queued": 0, "dropped": each.dropped + each.queued}) for each in status.edges]
        nodes = tuple(_count_unreported_as_dropped(each, roster) for each in status.nodes)
        status = status.model_copy(update={"edges": tuple(edges), "nodes": nodes})
    losses = status.own_losses
    if warning := events.warn_of_leftovers(losses, is_orderly=is_clean):
        say_under_the_cell(status.graph, warning.message, is_warning=True)
    dropped = by_the_end(losses)  # only what the end itself has dropped, by edge and node
    losses_sentence = losses_text(losses, "0 items dropped")  # the given text is used if there are no losses
    if unreported:
        losses_sentence += f", as far as is known: {', '.join(unreported)} did not report an end"
    held_by = unreported  # the shards and nodes that kept a drain from finishing
    if status.drain:
        held_by += status.drain.held_by
    if status.state == "draining":
        seconds = status.drain.seconds if status.drain else 0.0
        changes["drain"] = DrainStatus(
            phase="over", complete=is_clean and not dropped, seconds=seconds, dropped=dropped, held_by=held_by
        )
    if failed is not None or error is not None:
        why = summary = str(error) if failed is None else error_of(failed)
        code = None if error is None else problem_code(error)
        if failed is not None and (event := failure_of(failed)) is not None:
            code = event.code
            if event.node:
                events.adopt(event)  # copy the shard's event about the failed node into the run's events
                summary = f"failed in {event.node}"  # logs write this as it is, and the error may quote an item
        events.add("run.failed", f"{summary}; {losses_sentence}", level="error", dropped=dropped, quotes=why, code=code)
        changes |= {"state": "failed", **readiness(reason("failed", f"failed: {why}"))}
    elif wanted == "drain" and is_clean:
        events.drained(losses)
    elif wanted == "drain":
        message = (
            f"the drain ran out of time: {losses_sentence}; held by {', '.join(held_by) or 'commits to the store'}"
        )
        events.add("run.drain_timed_out", message, level="warning", dropped=dropped)
    elif wanted == "suspend" and is_clean:
        events.ended_in_order("suspended; the last commit of each shard holds its state", "suspended", losses)
    elif wanted == "suspend":
        message = (
            f"stopped, because not all shards were suspended in time; {losses_sentence}; "
            "a resumed run repeats their work"
        )
        events.add("run.stopped", message, level="warning", dropped=dropped, cause="not_suspended")
    elif wanted == "stop" or not is_clean:
        level = "warning" if dropped or unreported else "info"
        events.add("run.stopped", f"stopped; {losses_sentence}", level=level, dropped=dropped, cause="stopped")
    else:
        events.ended_in_order("all sources have ended, and everything is finished", "finished", losses)
    last = status.model_copy(update=changes | {"ended_at": status.taken_at, "events": events.newest})
    # A Status that is a sum of shards has no progress yet, so calculate that from its numbers.
    return last.model_copy(update={"progress": ProgressMeter().follow(last)})


def _count_unreported_as_dropped(node: NodeStatus, roster: Roster) -> NodeStatus:
    """Count as dropped what a node was working on in shards that did not report an end, such as a blocked one."""
    statuses = (shard.status for shard in roster.working() if shard.status is not None)
    unfinished = sum(each.unfinished for status in statuses for each in status.nodes if each.name == node.name)
    if not unfinished:
        return node
    causes = node.dropped_by | {"end": node.dropped_by.get("end", 0) + unfinished}
    return node.model_copy(update={"dropped": node.dropped + unfinished, "dropped_by": causes})


def drained(last: Status, roster: Roster, seconds: float) -> Drained:
    """Return the report of a drain from the last Status. A phase takes as long as on the slowest shard."""
    by_shard = [shard.answer.phases for shard in roster.shards.values() if shard.answer.phases]
    phases = {name: max(each[name] for each in by_shard) for name in next(iter(by_shard), ())}
    return replace(drain_report(last, seconds), phases=phases)


def suspended(last: Status, roster: Roster, seconds: float) -> Checkpointed:
    """Return the report of a suspend from the last Status."""
    report = suspend_report(last, seconds)
    if not report.committed:
        return replace(report, problem=last.events[0].message)  # the newest event says how the run ended instead
    size = sum(shard.answer.last_commit.bytes for shard in roster.shards.values() if shard.answer.last_commit)
    return replace(report, bytes=size)
