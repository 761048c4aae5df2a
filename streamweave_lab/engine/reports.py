"""The frozen reports that a run returns from `drain`, `stop`, `suspend`, `checkpoint` and configuration changes."""

from __future__ import annotations

from dataclasses import dataclass, field

from streamweave_lab.config.diff import Change
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import dropped_at_end, ended_text, how_ended
from streamweave_lab.status.losses import Loss


@dataclass(frozen=True)
class Drained:
    """The report of a drain."""

    complete: bool
    """Whether the drain dropped no item. Items lost earlier, as late ones, are only in `losses`."""
    seconds: float
    phases: dict[str, float]
    """How many seconds each phase took, in order: readiness off, sources, in flight, windows, sinks, close."""
    dropped: dict[str, int] = field(default_factory=dict)
    """Items that the drain dropped: by edge ("parse.out -> delays.in"), and by the node or source that had them."""
    held_by: tuple[str, ...] = ()
    """The nodes that still had work when the time was up, without those that only waited for them."""
    problem: str | None = None
    """Why the last checkpoint was not written. A run that resumes repeats what came after the checkpoint before."""
    replaced_by: str = ""
    """The text "replaced by a newer run of …" if that is why the run ended; "" otherwise."""
    losses: tuple[Loss, ...] = field(default=(), compare=False)
    """Everything that the run has dropped, as in `Status.own_losses`. It includes `dropped`."""
    failure: str = ""
    """The text of the RunFailedError if the run has failed. The drain is then not complete."""


def drained_after_end(
    dropped: dict[str, int], losses: tuple[Loss, ...], replaced_by: str, failure: BaseException | None
) -> Drained:
    """Return the report of a drain that is requested when the run has already ended in another way."""
    complete = not dropped and failure is None
    return Drained(complete, 0.0, {}, dropped, replaced_by=replaced_by, losses=losses, failure=str(failure or ""))


@dataclass(frozen=True)
class Stopped:
    """The report of a stop. Items in flight are lost, and counted as in `Drained.dropped`."""

    seconds: float
    dropped: dict[str, int] = field(default_factory=dict)
    replaced_by: str = ""
    """As in `Drained`."""
    losses: tuple[Loss, ...] = field(default=(), compare=False)
    """As in `Drained`."""


@dataclass(frozen=True)
class Checkpointed:
    """The report of a checkpoint, or of a suspend, which ends with one."""

    committed: bool
    """Whether the checkpoint is written completely and durably."""
    id: int | None = None
    epoch: int | None = None
    """The number of its barrier, the marker that follows the items through the graph.

    The checkpoint contains the effect of every item before that barrier, and of none after it.
    """
    seconds: float = 0.0
    bytes: int = 0
    problem: str | None = None
    """Why the checkpoint was not written, and what to do."""
    dropped: dict[str, int] = field(default_factory=dict)
    """Only after a suspend: the items that were dropped, by edge and node.

    These are items that were left unread in a pipe and, if nothing was saved, all that the run still had. A run that
    resumes from an earlier checkpoint gets back those from before it, and those that its sources can read again.
    """
    losses: tuple[Loss, ...] = field(default=(), compare=False)
    """Only after a suspend: as in `Drained`."""


@dataclass(frozen=True)
class Reloaded:
    """The report of a configuration change."""

    applied: bool
    """Whether the change is in force now."""
    version: int
    """The present configuration version."""
    epoch: int | None = None
    """The number of the barrier from which an applied change holds in the whole graph."""
    changes: tuple[Change, ...] = ()
    refused: tuple[str, ...] = ()
    """Why the change was refused, a sentence for each field with its value and its limit; or why it was rolled back."""
    rolled_back: bool = False
    """Whether the change was applied, the run did worse, and the earlier values were restored under a new number."""
    verified: float = 0.0
    """For how many seconds the run was watched after the change."""
    notes: tuple[str, ...] = ()
    """Further remarks, such as a secret that was not restored."""
    refused_fields: tuple[str, ...] = field(default=(), compare=False, repr=False)
    """If values were refused: for each sentence of `refused`, the dotted name of its field, or "" if it has none."""


def drain_report(last: Status, seconds: float) -> Drained:
    """Return the report of a drain from the last Status of a run, which has no phases."""
    dropped = dropped_at_end(last)
    failure = f"run {last.graph!r} {ended_text(last)}" if last.state == "failed" else ""
    # Without `last.drain`, the run had ended in another way before the drain.
    has_items = any(edge.queued for edge in last.edges) or any(node.held for node in last.nodes)
    is_finished = last.drain.complete if last.drain else not has_items
    return Drained(
        complete=is_finished and not dropped and not failure,
        seconds=seconds,
        phases={},
        dropped=dropped,
        held_by=last.drain.held_by if last.drain else (),
        problem=last.checkpoint.problem if last.checkpoint else None,
        losses=last.own_losses,
        failure=failure,
    )


def suspend_report(last: Status, seconds: float) -> Checkpointed:
    """Return the report of a suspend from the last Status of a run, which has no sizes."""
    is_saved = how_ended(last) == "suspended"
    return Checkpointed(
        committed=is_saved,
        id=last.checkpoint.last_id if last.checkpoint and is_saved else None,
        epoch=last.epoch if is_saved else None,
        seconds=seconds,
        problem=None if is_saved else f"run {last.graph!r} {ended_text(last)}",
        dropped=dropped_at_end(last),
        losses=last.own_losses,
    )
