"""The options of a start about state, and the checks that a saved state fits the graph that resumes from it.

A start on one event loop calls `CheckpointOptions.resumed`. That asks a function from the package `launch` to find the
state, because worker processes may have saved it, which the engine knows nothing about. For an ordinary checkpoint or
savepoint (a named checkpoint that is never pruned), that function calls `resume_in_place` here. The result is a
`Resume`: the decoded snapshot of each node, and the sentences that the run reports. Nothing here changes the store.

A run on workers has one checkpoint for each *shard* (copy of the graph). A `WholeState` holds all of them as its
`parts`. A *state of one loop* was saved without workers, and so has only one, `state.first`. Its `passed_over` has a
sentence for each newer checkpoint that was skipped because it is damaged.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from math import inf
from typing import Any, Protocol, cast

from streamweave_lab.config.model import Config
from streamweave_lab.engine.checkpoints.commit_calls import needs_commits
from streamweave_lab.engine.checkpoints.edit_keeper import kept_bytes
from streamweave_lab.engine.checkpoints.scheduler import CHECKPOINT_SECONDS
from streamweave_lab.engine.checkpoints.writer import StoreWriter
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.marks.made_with import check_made_with
from streamweave_lab.engine.core.snapshots.unread import results_in
from streamweave_lab.engine.events.recording import record_bytes
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.resuming.edits.changed_config import config_differs
from streamweave_lab.engine.resuming.edits.changed_nodes import bequeathed, compare_nodes, describe_node_changes
from streamweave_lab.engine.resuming.edits.other_kinds import (
    describe_kind_changes,
    dropped_states,
    without_foreign_states,
)
from streamweave_lab.engine.resuming.edits.waiting_items import correction_before_failure, with_waiting_moved
from streamweave_lab.engine.resuming.going_back import check_not_given_up, plan_way_back, restored_savepoint_name
from streamweave_lab.engine.resuming.stored_state import WholeState, decoded_snapshot
from streamweave_lab.engine.resuming.trials.asking import ask_rollback_in_place
from streamweave_lab.errors import StateError
from streamweave_lab.graph.cut_short import cut_short_by_drain
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.showing import how_many, show
from streamweave_lab.state.savepoints import check_stored_name
from streamweave_lab.state.store import Checkpoint, Store

ResumeChoice = bool | int | str | Checkpoint
"""A value of `resume=`: True for the newest state, an id, the name of a savepoint, or a checkpoint itself."""


class ResumeFinder(Protocol):
    """Finds the state that the options of a start name."""

    def __call__(
        self, options: CheckpointOptions, graph: Graph, config: Config | None, *, has_lease: bool
    ) -> Resume | None:
        """Return how `graph` continues from that state; None if there is none. Raises: StateError."""


@dataclass(frozen=True)
class CheckpointOptions:
    """The options of `graph.start` about state: where and how often to save it, and what to resume from.

    Raises: StateError for options that contradict each other.
    """

    store: Store | None = None
    every: float | None = None
    """Seconds between two checkpoints; None for the default, and inf for no regular checkpoints."""
    resume: ResumeChoice = False
    allow_changed: bool = False
    """Whether the graph may have other nodes with state, or other functions, than the run that saved the state."""
    at_end: str = "close"
    """What to do with open windows when the sources have ended: "close" them, or "suspend" the run."""
    record: bool | int | str = True
    """Whether the store also keeps the run's history, or the size limit of that history."""
    go_back: bool | int | str | None = None
    """Whether the store keeps the checkpoints before edits, or their size limit. None leaves those of other runs."""
    may_hand_over: bool = False
    """Whether `resume=True` may do without a store, because the run replaces an earlier one on an event loop."""
    find_resume: ResumeFinder | None = None
    """Needed by `resumed`. It is None in options that are made only to be checked."""

    @property
    def hands_over(self) -> bool:
        """Whether the state comes from the earlier run of this name, in memory."""
        return self.may_hand_over and self.store is None and self.resume is True

    def __post_init__(self) -> None:
        record_bytes(self.record, has_store=self.store is not None)  # only for its errors
        if self.go_back is not None and kept_bytes(self.go_back) and self.go_back is not True and self.store is None:
            raise ValueError("go_back= needs a store=, such as sw.SqliteStore(path), to keep checkpoints in")
        if self.store is not None and not isinstance(self.store, Store):
            raise StateError(f"store= needs a store, such as sw.SqliteStore(path), not {show(self.store)}")
        if self.at_end not in ("close", "suspend"):
            raise ValueError(f'at_end must be "close" or "suspend", not {show(self.at_end)}')
        if self.store is None and self.at_end == "suspend":
            raise StateError('at_end="suspend" needs a store=, such as sw.SqliteStore(path), to keep open windows in')
        if self.store is None and self.every is not None:
            raise StateError("checkpoint_every= needs a store=, such as sw.SqliteStore(path)")
        if self.store is None and self.resume is True and not self.hands_over:
            raise StateError(
                "resume= needs a store=, such as sw.SqliteStore(path), on workers and in run_to_end(); only start() "
                "on one event loop takes over the state of a run without one"
            )
        if self.store is None and isinstance(self.resume, int | str) and not isinstance(self.resume, bool):
            raise StateError("resume= needs a store=, such as sw.SqliteStore(path), or a checkpoint itself")
        if self.every is not None and not self.every > 0:
            raise StateError(f"checkpoint_every must be more than 0 seconds, not {self.every}")

    def checkpoints(self, *, in_real_time: bool) -> StoreWriter | None:
        """Return the writer of the run's checkpoints; None without a store."""
        if self.store is None:
            return None
        every = self.every
        if every is None and in_real_time:
            every = CHECKPOINT_SECONDS
        return StoreWriter(self.store, None if every == inf else every)

    def resumed(self, graph: Graph, config: Config | None, *, has_lease: bool = False) -> Resume | None:
        """Return what `graph` resumes from with `config`; None to start without state. Raises: StateError.

        `has_lease` says that the run holds the store's lock on this graph, and so may stop the shards of a dead run.
        """
        if self.resume is False:
            return None
        assert self.find_resume is not None  # noqa: S101 - `launch` passes it for every run
        resume = self.find_resume(self, graph, config, has_lease=has_lease)
        return resume and replace(resume, allow_changed=self.allow_changed)


def resume_choice(resume: object) -> ResumeChoice:
    """Return what a user's `resume=` means, for every kind of run. None and 0 become False. Raises: StateError."""
    if isinstance(resume, Checkpoint):
        return resume
    if isinstance(resume, int | None):
        return resume or False
    if isinstance(resume, str):
        with suppress(StateError):  # a text that is no valid name of a savepoint gets the error below
            return check_stored_name(resume)
    raise StateError(
        f"resume= needs True for the newest checkpoint, an id as a number, or the name of a savepoint, not "
        f"{show(resume, 80)}"
    )


# --- From a stored state to a Resume ---


def resume_in_place(options: CheckpointOptions, state: WholeState, graph: Graph, config: Config | None) -> Resume:
    """Return how `graph` continues from a state of one loop, after which no workers have run. Raises: StateError."""
    store, checkpoint, allow_changed = options.store, state.first, options.allow_changed
    if store is not None:
        state = as_savepoint_if_restored(store, state)
    if store is not None and state.savepoint is not None:
        resume = _decoded_resume(state, graph, allow_changed=allow_changed, origin=state.label)
        # Going back to a savepoint gives up the work that was done since. Nothing is undone yet: this is the plan.
        answers = ask_rollback_in_place(store, graph, state, config, allow_changed=allow_changed)
        name = state.savepoint_name
        way_back = plan_way_back(store, graph, name, checkpoint, allow_changed=allow_changed, answers=answers)
        differs = config_differs(checkpoint, graph, config, label=state.label)
        return replace(resume, differs=differs, way_back=way_back, answers=answers)

    wants_newest = options.resume is True
    may_be_older = not wants_newest or bool(state.passed_over)
    if store is not None and may_be_older and not allow_changed:
        check_not_given_up(store, graph, checkpoint, state.label)  # a return to a savepoint may have undone its work
    resume = resume_from(checkpoint, graph, allow_changed=allow_changed)
    if wants_newest and (earlier := _resume_before_failure(options, resume, graph, config)) is not None:
        return earlier
    is_older = bool(state.passed_over) or (not wants_newest and _has_later_commit(store, graph, checkpoint))
    if store is not None and not wants_newest:
        resume = replace(
            resume, answers=ask_rollback_in_place(store, graph, state, config, allow_changed=allow_changed)
        )
    return replace(
        resume,
        # A run is secured if a crash would bring it back to this very state, so that it needs no first checkpoint.
        secured=wants_newest and not changed_nodes(checkpoint, graph) and not dropped_states(resume.kept),
        is_older=is_older,
        later_results={} if wants_newest else _later_results(store, graph, checkpoint),
        differs=config_differs(checkpoint, graph, config),
    )


def as_savepoint_if_restored(store: Store, state: WholeState) -> WholeState:
    """Treat a checkpoint that the command `checkpoints restore` has copied from a savepoint as that savepoint."""
    name = None if state.savepoint is not None else restored_savepoint_name(store, state.first)
    if not name:
        return state
    return replace(state, label=f"savepoint {name!r}", savepoint=state.first, savepoint_name=name)


def _resume_before_failure(
    options: CheckpointOptions, newest: Resume, graph: Graph, config: Config | None
) -> Resume | None:
    """Return the resume from before a failure, if a correction needs that and all sources can go back; else None."""
    why, failure = correction_before_failure(graph, newest.kept)
    can_go_back = all(cast("Source[Any]", node)._goes_far_back() for node in graph if not node.inputs)
    if not why or not failure["before"] or not can_go_back or options.store is None:
        return None
    try:
        before = options.store.read(graph.name, failure["before"])
    except StateError:  # it was pruned or is damaged
        return None
    state = WholeState.of_one_loop(before)
    if any(ask_rollback_in_place(options.store, graph, state, config, allow_changed=True).values()):
        return None
    earlier = resume_in_place(replace(options, resume=before.id), state, graph, config)
    repeated = sum(each.position or 0 for each in newest.kept.values()) - sum(before.positions.values())
    why_back = f"{why}; that repeats {how_many(repeated, 'item')}"
    origin = f"{earlier.origin}, because {why_back}"
    return replace(earlier, why_back=why_back, origin=origin)


def _later_results(store: Store | None, graph: Graph, checkpoint: Checkpoint) -> dict[str, list[Any]]:
    """Return the results of Calls in the newest checkpoint, such as that of a failure, if it is a later one."""
    calls = [node for node in graph if facts_of(node).makes_calls]
    with suppress(StateError):  # damage may be why the run goes back
        newest = store.latest(graph.name) if store is not None and calls else None
        if newest is not None and newest.id > checkpoint.id:
            saved = (node for node in calls if node.name in newest.nodes)
            return results_in({node.name: decoded_snapshot(newest, node.name, node) for node in saved})
    return {}


def _has_later_commit(store: Store | None, graph: Graph, checkpoint: Checkpoint) -> bool:
    """Return whether there is a later checkpoint, and a node that acts at each commit, as by writing its rows."""
    if store is None or not any(needs_commits(node, has_store=True) for node in graph):
        return False
    return any(info.id > checkpoint.id for info in store.list(graph.name))


def resume_from(checkpoint: Checkpoint, graph: Graph, *, allow_changed: bool, label: str = "") -> Resume:
    """Return how `graph` resumes from `checkpoint`, which messages call by its id unless it has a `label`.

    Raises: StateError, as `fitting_snapshots` does.
    """
    state = WholeState.of_one_loop(checkpoint)
    if label:
        state = replace(state, label=label)
    origin = label or f"{state.label} of epoch {checkpoint.epoch}"
    return _decoded_resume(state, graph, allow_changed=allow_changed, origin=origin)


def _decoded_resume(state: WholeState, graph: Graph, *, allow_changed: bool, origin: str) -> Resume:
    """Decode a state of one loop for `graph`. The run will report that it has started "from `origin`"."""
    checkpoint = state.first
    snapshots = fitting_snapshots(state, graph, allow_changed=allow_changed)
    changes = changed_nodes(checkpoint, graph)
    changes += describe_kind_changes(graph, [snapshots])
    description = "; ".join([f"from {origin}", *(f"nodes {change}" for change in changes), *state.passed_over])
    removed = tuple(name for name in checkpoint.nodes if name not in graph.nodes)
    return replace(make_resume(state, graph, snapshots, description), gone=removed)


def make_resume(state: WholeState, graph: Graph, snapshots: Mapping[str, NodeSnapshot], description: str) -> Resume:
    """Return the Resume of a run on one loop, whose nodes continue from the `snapshots` that were made of `state`."""
    return Resume(
        max(part.id for part in state.parts.values()),
        snapshots,
        description,
        is_final=state.is_final,
        closed=closed_early(state.reason, graph),
        damaged=state.passed_over,
        reason=state.reason,
        taken_at=state.first.taken_at,
    )


def closed_early(reason: str, graph: Graph) -> str:
    """Return a sentence if a run that ended for this reason has closed windows that were unfinished; otherwise ""."""
    names = cut_short_by_drain(graph)  # the nodes that send results early when their inputs end
    if reason not in ("end", "drain") or not names:
        return ""
    if reason == "end":
        remedy = 'start runs with at_end="suspend"'
    else:
        remedy = "suspend runs instead of draining them (for a service: --on-term suspend)"
    return (
        f"at the end of the earlier run, {', '.join(names)} sent unfinished results, such as those of open windows; "
        f"later items for these make further results; to get a single result, {remedy}"
    )


# --- Whether a state fits a graph ---


def fitting_snapshots(state: WholeState, graph: Graph, *, allow_changed: bool) -> dict[str, NodeSnapshot]:
    """Decode a state of one loop, and return the snapshot from which each node of `graph` continues.

    Raises: StateError if the state belongs to another graph, cannot be read, has other nodes than `graph` and that is
    not allowed, or was made with other arguments, such as another aggregate.
    """
    check_same_graph(state, graph.name)
    checkpoint = state.first
    changes = compare_nodes(state, graph)
    changes.check(f"{state.label} of {graph.name!r}", allow_changed=allow_changed)
    names = [name for name in checkpoint.nodes if name in graph.nodes]
    snapshots = {name: decoded_snapshot(checkpoint, name, graph[name]) for name in names}
    snapshots = without_foreign_states(graph, snapshots, allow_changed=allow_changed)
    check_made_with(graph, snapshots, allow_changed=allow_changed)  # compares the arguments of the nodes
    snapshots, discarded = with_waiting_moved(snapshots, changes.removed, graph, allow_changed=allow_changed)
    return bequeathed([*changes.losses, *discarded], snapshots, graph)


def check_same_graph(state: WholeState, graph: str) -> None:
    """Raise StateError if the user has passed a checkpoint of another graph. A store returns only those of `graph`."""
    if not state.head.shards and state.first.graph != graph:  # a state of one loop has 0 shards
        raise StateError(f"{state.label} is of graph {state.first.graph!r}, not of {graph!r}")


def changed_nodes(checkpoint: Checkpoint, graph: Graph) -> list[str]:
    """Describe how the nodes of `graph` differ from those of the checkpoint."""
    return describe_node_changes(checkpoint.nodes, graph)
