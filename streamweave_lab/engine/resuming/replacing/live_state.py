"""Take the state of an active run of this process, so that a newer run can resume from it without a store.

A *snapshot* is the state of one node, and a Cut has the snapshots of all nodes. The engine drives each node
through a *runner*. There are three steps:

1. `state_now` copies the state while the run goes on, to try whether the new graph can resume from it.
2. `suspend_into` suspends the run, and leaves its last snapshots in memory.
3. `resume_from_memory` makes a checkpoint of them that is never written, and resumes from that as from a stored one.
"""

from __future__ import annotations

import gc
from collections import deque
from collections.abc import Container, Mapping
from dataclasses import dataclass, field, replace
from datetime import date, datetime, timedelta
from decimal import Decimal
from math import inf
from typing import Any

from streamweave_lab.config.model import Config
from streamweave_lab.engine.checkpoints.writer import Cut, UnkeptError, encode_snapshot
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.snapshots.capture import capture, with_marks
from streamweave_lab.engine.core.snapshots.unread import UNREAD
from streamweave_lab.engine.drain import Suspend
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.reconfigure.lasting import carry
from streamweave_lab.engine.resuming.edits.changed_config import config_differs
from streamweave_lab.engine.resuming.edits.changed_nodes import bequeathed
from streamweave_lab.engine.resuming.edits.edited_sinks import has_same_output, must_begin_anew, rows_replaced_by
from streamweave_lab.engine.resuming.replacing.succession import HandedOverState, Left
from streamweave_lab.engine.resuming.resume import resume_from
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.code.origins import origin_of
from streamweave_lab.graph.copying.containers import IMMUTABLE_TYPES
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.source import Source
from streamweave_lab.operators.deep_copies.copies import at_once, copy_state, copying_snapshot
from streamweave_lab.state.store import EncodedState
from streamweave_lab.status.losses import Loss

EARLIER = "the earlier run"
"""How messages call the run that is replaced."""

_SIMPLE_TYPES = IMMUTABLE_TYPES | {datetime, date, timedelta, Decimal, type}  # a named tuple refers to its type
_CONTAINER_TYPES = frozenset((list, tuple, dict, set, frozenset, deque))
_MAX_DEPTH = 20


def check_sources(graph: Graph, earlier: Container[str]) -> None:
    """Raise StateError if a source cannot continue where its namesake stops. `earlier` has the old run's names."""
    for source in graph:
        if isinstance(source, Source) and source.name in earlier and (why := source._why_no_hand_over()):
            raise StateError(
                f"{source.name} cannot continue where {EARLIER} stops: {why}, or start without resume= to begin anew"
            )


def state_now(run: LocalRun) -> Cut:
    """Return a copy of the state of all nodes of a run, without disturbing it. Call this on its loop.

    Items in flight are missing, and so are results that a node is sending over several turns. So this is only good for
    a trial. Raises: StateError if a node has no snapshot to give.
    """
    snapshots = {}
    for runner in run.core.runners:
        name = runner.node.name
        try:
            final = run.core.final_snapshots.get(name)  # only a node that has ended has one
            snapshots[name] = final or with_marks(runner, _copy_node_state(runner))  # adds the engine's notes
        except user_failure() as error:
            raise StateError(
                f"{name}: its snapshot() fails in {EARLIER} ({run.execution.error_shown(error)}); correct "
                f"{runner.node.kind}.snapshot, and start without resume="
            ) from error
    return Cut(run.name, run.core.epoch, "suspend", snapshots, run.config)


def _copy_node_state(runner: NodeRunner) -> Any:
    """Return a copy of a node's state, or a stand-in for the trial if the node must not be asked now."""
    if isinstance(runner, DestinationRunner):
        return {}  # asking a sink of files or tables for its snapshot would begin a commit
    return at_once(copying_snapshot(runner.node))  # a deep copy, made in one go instead of over several turns


def suspend_into(holder: HandedOverState, run: LocalRun) -> dict[str, int]:
    """End the input of a run now, and have it leave its last snapshots in `holder`. Call this on its loop.

    The suspend has no time limit. Returns: the position at which each source has stopped.
    """
    core, execution = run.core, run.execution
    snapshots = core.final_snapshots
    for runner in core.runners:
        if runner.finished and runner.node.name not in snapshots:
            snapshots[runner.node.name] = capture(runner)

    def keep_last_snapshots() -> None:
        if execution.is_handed_over:  # the run has ended by this suspend, and not by a failure or a stop
            # `succession` knows the run that continues from this one.
            holder.left = Left(Cut(run.name, core.epoch, "suspend", snapshots, run.config), execution.succession)

    core.needs_final_snapshots = True
    execution.events.replaced_by = f"replaced by a newer run of {run.name!r}"
    run.on_end(keep_last_snapshots)
    Suspend(execution, inf, at_once=True)  # making this object begins the suspend; inf is its time limit
    return {runner.node.name: runner.source.position for runner in core.sources}


def _replaced_rows(graph: Graph, saved: Mapping[str, NodeSnapshot], *, allow_changed: bool) -> list[Loss]:
    """Return the rows that edited sinks will delete by beginning anew in their own output. Raises: StateError."""
    edited = {name: each for name, each in saved.items() if must_begin_anew(graph[name], each.marks)}
    losses = [loss for name, each in edited.items() for loss in rows_replaced_by(graph[name], each.marks, each.state)]
    if losses and not allow_changed:
        raise StateError(
            f"{graph[losses[0].place]!r} has another format or partition_by= than in {EARLIER}, and would replace the "
            f"rows so far; start without resume= to write all rows again, give it another path, or pass "
            f"allow_changed=True to count them as lost"
        )
    return losses


def check_same_partitions(graph: Graph, saved: Mapping[str, NodeSnapshot]) -> None:
    """Raise the StateError of a resume from a store, in which a sink cannot begin anew under its old name."""
    for name, each in saved.items():
        node = graph.nodes.get(name)
        is_same_kind = node is not None and each.marks["kind"] == node.kind
        if is_same_kind and has_same_output(graph[name], each.marks) and must_begin_anew(graph[name], each.marks):
            raise StateError(
                f"{node!r} was begun with another partition_by=; resume with the former one, or give the sink a new "
                f"name and path"
            )


def resume_from_memory(cut: Cut, graph: Graph, config: Config | None, *, allow_changed: bool) -> Resume:
    """Return how `graph` resumes from the snapshots of an earlier run. Raises: StateError, as with a store.

    State with objects is encoded and decoded, so that the objects get the classes that a notebook has redefined.
    """
    nodes = {name: _encoded_or_live(name, each, graph.nodes.get(name)) for name, each in cut.snapshots.items()}
    checkpoint = cut.as_checkpoint(nodes)
    resume = resume_from(checkpoint, graph, allow_changed=allow_changed, label=EARLIER)
    kept = {name: each for name, each in resume.kept.items() if not must_begin_anew(graph[name], each.marks)}
    kept = bequeathed(_replaced_rows(graph, resume.kept, allow_changed=allow_changed), kept, graph)
    # A sink that begins anew still gets the items that wait for it.
    kept = {name: replace(each, state=None) for name, each in resume.kept.items() if UNREAD in each.marks} | kept
    carried = carry(checkpoint, graph, config)
    differs = config_differs(checkpoint, graph, carried.config, label=EARLIER, made="started")
    return replace(resume, kept=kept, differs=differs, carried=carried, allow_changed=allow_changed)


@dataclass(frozen=True, slots=True)
class _LiveState(EncodedState):
    """A snapshot that needs no codec, or that the codec cannot hold, such as a model or an object of a local class."""

    whole: Any = field(default=None, repr=False)

    def value(self, *, pickled: bool = False) -> Any:
        """Return the snapshot itself."""
        return self.whole


def _encoded_or_live(name: str, kept: NodeSnapshot, node: Node | None) -> EncodedState:
    """Return a snapshot for the new `node`: encoded if that is needed and possible, and else the objects themselves."""
    live = _LiveState(kept.version, "live", b"", whole=kept.as_whole())  # of the format "live", without bytes
    if node is None:  # its state is dropped
        return live
    # Encoding takes ten times as long as the rest. But a user's `restore` or `migrate` gets a decoded copy, because
    # it may change what it is given.
    has_own_restore = users_hook(node, ("restore", "migrate")) is not None
    if not has_own_restore and is_plain(kept.state) and is_plain(kept.marks.get(UNREAD)):
        return live
    try:
        return encode_snapshot(name, replace(kept, pickled=kept.pickled and node.pickled_state))
    except UnkeptError:  # the codec cannot hold it
        return replace(live, whole=live.whole | {"state": copy_state(kept.state)}) if has_own_restore else live


def is_plain(state: object) -> bool:
    """Return whether a state has only values that the codec would give back as they are."""
    level = [state]  # all objects at one depth of nesting
    for _ in range(_MAX_DEPTH):
        kinds = set(map(type, level))
        containers = kinds - _SIMPLE_TYPES
        if not all(kind in _CONTAINER_TYPES or _is_our_tuple(kind) for kind in containers):
            return False
        if type in kinds or containers - {tuple}:  # with only scalars and tuples, save that work
            # Do not descend into classes, and descend into each container only once, because it may contain itself.
            level = list({id(each): each for each in level if type(each) in containers}.values())
        level = gc.get_referents(*level)  # the contents of all containers, in one fast call
        if not level:
            return True
    return False


def _is_our_tuple(kind: type) -> bool:
    """Return whether `kind` is a named tuple of this package, which no cell can redefine."""
    return issubclass(kind, tuple) and origin_of(kind.__module__) == "package"
