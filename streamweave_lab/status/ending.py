"""Tell from the last Status of a run how the run ended, and put that into words.

The console, the notebook magic `%weave`, the commands and the clients of remote runs all ask here, so that they agree.
`how_ended` classifies the end; `ended_text` makes a sentence of it, and `ending` the banner of the console.

A run ends when its sources have ended, when it fails, or on request. A drain finishes the items in flight first; a
suspend saves a checkpoint to resume from; a stop drops what is in flight. The state says only "stopped" or "failed", so
the rest is read from `status.events`, which are ordered newest first. `status.losses` counts the dropped items by place
and cause, and `status.drain` is None unless a drain was requested.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Literal

from streamweave_lab.helpers.showing import duration
from streamweave_lab.helpers.tracebacks.own_line import CodeOwner, frames_in, owner_of
from streamweave_lab.status.condition import reasons_of
from streamweave_lab.status.losses import advice_of, by_the_end, losses_text
from streamweave_lab.status.run_end import RunEnd

if TYPE_CHECKING:
    from streamweave_lab.status.document import EventStatus, Status

ENDED = frozenset({"stopped", "failed"})
"""The states of a run that has ended."""

End = Literal["finished", "drained", "timed_out", "suspended", "not_suspended", "stopped", "failed"]
"""The ways in which a run can end. "timed_out" is a drain, and "not_suspended" a suspend, that did not succeed."""

KILLED = "run.killed"
"""An event that no run reports itself. It is added to the last Status of a killed run before that Status is shown."""

_END_BY_EVENT: dict[str, End] = {
    "run.failed": "failed",
    "run.drained": "drained",
    "run.drain_timed_out": "timed_out",
    "run.ended_by_force": "timed_out",
}
_END_BY_STOP_CAUSE: dict[str, End] = {
    "finished": "finished",
    "suspended": "suspended",
    "not_suspended": "not_suspended",
}
_END_EVENTS = frozenset({"run.stopped", *_END_BY_EVENT})


def how_ended(status: Status) -> End | None:
    """Return the way in which a run ended, or None if it has not ended."""
    if status.state not in ENDED:
        return None
    if status.state == "failed":
        return "failed"
    newest = _newest_events(status)
    stopped = newest.get("run.stopped")
    if "run.drain_timed_out" in newest:
        return "timed_out"
    if "run.drained" in newest or (status.drain is not None and status.drain.complete):
        return "drained"
    if stopped is not None and stopped.cause in ("finished", "suspended", "not_suspended"):
        return stopped.cause
    dropped_in_flight = any(loss.cause == "end" for loss in status.losses)
    if "run.suspending" in newest:  # it was stopped meanwhile, perhaps after its checkpoint was written
        return "suspended" if _was_saved(status) and not dropped_in_flight else "not_suspended"
    if status.drain is not None and stopped is None:  # the report of the drain follows in a moment
        return "timed_out" if dropped_in_flight else "drained"
    return "stopped"


def run_end_of(status: Status, known: RunEnd) -> RunEnd:
    """Return `known` with all that a Status says about the end of its run. Its `how` is "running" until then."""
    how = how_ended(status)
    end = replace(
        known,
        how=how or "running",
        graph=status.graph,
        started_at=status.started_at,
        heard_at=status.ended_at or known.heard_at,
        state=status.state,
        summary=ended_text(status) if how else "",
        problem_code="",
    )
    if how == "failed" and (failed := failure_of(status)) is not None:
        return replace(
            end,
            node=failed.node,
            error=failed.error or failed.message,
            item=failed.item,
            problem_code=failed.code or "other",
        )
    if how not in (None, "suspended") and status.checkpoint and status.checkpoint.problem:
        return replace(end, problem_code=status.checkpoint.problem_code or "other")
    return end


def end_of_event(event: str, cause: str | None) -> End | None:
    """Return the way of ending that an event reports, given its name and `cause`; None if it reports no end."""
    if event == "run.stopped":
        return _END_BY_STOP_CAUSE.get(cause or "", "stopped")
    return _END_BY_EVENT.get(event)


def dropped_at_end(status: Status) -> dict[str, int]:
    """Return how many items were dropped because the run ended, by edge or node."""
    # Prefer the count in the event of the end: only there does an older release report the items inside nodes.
    reported = next((event.dropped for event in status.events if event.event in _END_EVENTS and event.dropped), None)
    return reported or by_the_end(status.own_losses)


def error_of(status: Status) -> str:
    """Return the node and the error with which a run failed, such as "parse: ValueError('x')"."""
    failed = failure_of(status)
    if failed is None:
        return "; ".join(status.reasons) or "it does not say why"
    error = failed.error or failed.message
    return f"{failed.node}: {error}" if failed.node else error


def failure_of(status: Status) -> EventStatus | None:
    """Return the event that says why a run failed: that of the node, or of the run if no node failed."""
    newest = _newest_events(status)
    return newest.get(KILLED) or newest.get("node.failed") or newest.get("run.failed")


def failed_at(status: Status) -> list[tuple[str, int, str]]:
    """Return the file, line and function of each frame of a run's failure, down to the user's line."""
    failed = failure_of(status)
    if failed is None or not failed.traceback:
        return []
    return frames_in(failed.traceback)


def _newest_events(status: Status) -> dict[str, EventStatus]:
    """Return the newest event of each name."""
    return {event.event: event for event in reversed(status.events)}


def _was_saved(status: Status) -> bool:
    """Return whether a checkpoint was written after the run was asked to suspend."""
    names = [event.event for event in status.events]
    return "checkpoint.committed" in names[: names.index("run.suspending")]


# --- In a sentence ---


def ended_text(status: Status) -> str:
    """Return how a run ended, in words that follow its name, such as "was drained; nothing was dropped"."""
    how = how_ended(status)
    losses = status.losses
    losses_clause = f"; {losses_text(losses, places=True)}" if losses else ""
    if how == "failed":
        # Every failure drops the items in flight. So mention losses only if one of them has a remedy.
        if not advice_of(losses):
            losses_clause = ""
        return f"has failed: {error_of(status)}{_raised_at(status)}{losses_clause}"
    problem = status.checkpoint.problem if status.checkpoint else None
    unsaved = f"its end is not in a checkpoint: {problem}" if problem else ""
    if dropped_at_end(status) and how not in ("suspended", "drained"):
        text = f"ended before all items were finished; dropped: {', '.join(map(str, losses))}"
        return f"{text}; {unsaved}" if unsaved else text
    if how == "suspended":
        if status.checkpoint is None:
            return f"has handed its state over to a newer run{losses_clause}"
        return f"was suspended; its state is in checkpoint {status.checkpoint.last_id}{losses_clause}"
    if how == "not_suspended":
        return f"was suspended, but its state is not in a checkpoint: {problem or 'the time was up'}{losses_clause}"
    verbs = {"drained": "was drained", "timed_out": "was not drained in time", "stopped": "was stopped"}
    if how is not None and how in verbs:
        text = verbs[how] + (losses_clause or "; nothing was dropped")
    else:
        text = f"has finished{losses_clause}"
    return f"{text}, but {unsaved}" if unsaved else text


def _raised_at(status: Status) -> str:
    """Return a clause that names the last line of the user's own code before the error; "" if there is none."""
    for file, line, function in reversed(failed_at(status)):
        if owner_of(file) is not CodeOwner.PACKAGE:
            return f"; raised in {file}, line {line}, in {function}"
    return ""


# --- In the console ---

Tone = Literal["ok", "ended", "paused", "short", "failed"]
"""Chooses the colour. "ended" is a stop on request; "short" means that items were lost or the end fell short."""


@dataclass(frozen=True)
class ShownEnding:
    """How the console shows the end of a run."""

    word: str
    """The headline, such as "Drained"."""
    tone: Tone
    sentence: str
    """What was lost, and what to do about it. Empty if there is nothing to say."""
    cut: bool
    """Whether the run ended before its nodes had finished."""
    finished: tuple[str, ...]
    """If it was `cut`: the sources that had finished before."""


def ending(status: Status) -> ShownEnding | None:
    """Return how the console shows the end of a run; None if the run has not ended."""
    how = how_ended(status)
    if how is None:
        return None
    word, tone, detail = _console_words(status, how)
    losses = status.losses
    sentence = ", ".join(filter(None, (losses_text(losses, nothing=""), detail)))
    if replaced := reasons_of(status, "replaced"):  # it names the newer run
        sentence = "; ".join(each.text for each in replaced)
    sentence = ". ".join([sentence, *advice_of(losses)])
    cut = tone in ("short", "failed", "ended")
    finished: tuple[str, ...] = ()
    if cut:
        finished = tuple(event.node for event in status.events if event.event == "source.ended" and event.node)
    if losses and tone in ("ok", "ended"):
        tone = "short"
    return ShownEnding(word, tone, sentence, cut, finished)


def _console_words(status: Status, how: End) -> tuple[str, Tone, str]:
    """Return the headline, its tone, and a detail for the sentence below it."""
    checkpoint = status.checkpoint
    match how:
        case "failed":
            word = "Killed" if KILLED in _newest_events(status) else "Failed"
            return word, "failed", failure_text(status)
        case "timed_out":
            return "Drain ran out of time", "short", _held_by(status)
        case "drained":
            return "Drained", "ok", ""
        case "finished":
            return "Finished", "ok", ""
        case "suspended":
            if checkpoint is None:
                return "Handed over", "ok", "a newer run continues from its state"
            return (
                f"Suspended: checkpoint {checkpoint.last_id}",
                "paused",
                "to continue, start the graph with resume=True",
            )
        case "not_suspended":
            why = (checkpoint and checkpoint.problem) or "it was stopped before its checkpoint was written"
            return "Not suspended", "short", why
    stopped = _newest_events(status).get("run.stopped")
    by = f"by {stopped.by}" if stopped is not None and stopped.by else ""
    return ("Drain cut short by Stop" if status.drain else "Stopped"), "ended", by


def _held_by(status: Status) -> str:
    """Return what kept a drain from finishing, and how long it took."""
    if status.drain is None:
        return ""
    by = ", ".join(status.drain.held_by) or "its last checkpoint, which was still being written"
    return f"held by {by} after {duration(status.drain.seconds)}"


def failure_text(status: Status) -> str:
    """Return which node has failed on which item and why, and how to continue past such items."""
    failed = failure_of(status)
    if failed is None or failed.node is None:
        return "; ".join(status.reasons)
    on_item = f" on item {failed.item}" if failed.item is not None else ""
    sentence = f"{failed.node} failed{on_item}: {failed.error or failed.message}"
    node = next((node for node in status.nodes if node.name == failed.node), None)
    # `items_out` has a key for each output port, so this asks whether the node has the port "error".
    if on_item and node is not None and "error" in node.items_out and failed.code != "interrupted":
        sentence += f". Connect {failed.node}.error to a sink to keep such items and continue"
    return sentence
