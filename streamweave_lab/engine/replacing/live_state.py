"""Take the state of a run that works in this process, so that a newer one can resume from it without a store.

The run is suspended as always. Its last snapshots become a checkpoint that is never written.
"""

from __future__ import annotations

import gc
from collections import deque
from collections.abc import Container
from dataclasses import dataclass, field, replace
from datetime import date, datetime, timedelta
from decimal import Decimal
from math import inf
from typing import Any

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.engine.checkpoints.writer import Cut, UnkeptError, encode_snapshot
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.snapshots.capture import FINISHED, capture, with_marks
from streamweave_lab.engine.drain import Suspend
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.replacing.succession import LeftState
from streamweave_lab.engine.resuming.resume import config_differs, resume_from
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.code.origins import origin_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.items.copying import IMMUTABLE_TYPES
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.source import Source
from streamweave_lab.operators.values.copies import at_once, copying_snapshot
from streamweave_lab.state.store import EncodedState

EARLIER = "the earlier run"
_PLACE = "place"

_SIMPLE = IMMUTABLE_TYPES | {datetime, date, timedelta, Decimal, type}  # a named tuple refers to its type
_CONTAINERS = frozenset((list, tuple, dict, set, frozenset, deque))
_DEEPEST = 20


def check_sources(graph: Graph, earlier: Container[str]) -> None:
    """Raise StateError if a source of `graph` cannot continue where the `earlier` one of its name stops."""
    for source in graph:
        if isinstance(source, Source) and source.name in earlier and (why := source._why_no_hand_over()):
            raise StateError(
                f"{source.name} cannot continue where {EARLIER} stops: {why}, or start without resume= to begin anew"
            )


def state_now(run: LocalRun) -> Cut:
    """Return what the nodes of a run have between two turns, without disturbing it. Call this on its loop.

    Items in flight are missing, so this is only good for a trial. Raises: StateError if a node has no snapshot to give.
    """
    snapshots = {}
    for state in run.core.runners:
        name = state.node.name
        try:
            snapshots[name] = run.core.final_snapshots.get(name) or with_marks(state, _logic_now(state))
            _note_place(state, snapshots[name])
        except user_failure() as error:
            raise StateError(
                f"{name}: its snapshot() fails in {EARLIER} ({run.execution.error_shown(error)}); correct "
                f"{state.node.kind}.snapshot, and start without resume="
            ) from error
    return Cut(run.name, run.core.epoch, "suspend", snapshots, run.config)


def _logic_now(state: NodeRunner) -> Any:
    if isinstance(state, DestinationRunner):
        return {}  # asking it would begin a commit
    if state.long_work:
        return None  # its state is in the middle of a change
    return at_once(copying_snapshot(state.node))


def suspend_into(left: LeftState, run: LocalRun) -> dict[str, int]:
    """End the input of a run now, and have it leave its last snapshots in `left`. Call this on its loop.

    The suspend has no time limit. Returns: the position at which each source has stopped.
    """
    core, execution = run.core, run.execution
    snapshots = core.final_snapshots
    for state in core.runners:
        if state.finished and state.node.name not in snapshots:
            snapshots[state.node.name] = capture(state)

    def leave() -> None:
        if execution.is_handed_over:
            for state in core.runners:
                snapshots[state.node.name].marks[FINISHED] = _has_finished(state)
                _note_place(state, snapshots[state.node.name])
            left.keep(Cut(run.name, core.epoch, "suspend", snapshots, run.config), execution.succession)

    core.needs_final_snapshots = True
    execution.events.replaced_by = f"replaced by a newer run of {run.name!r}"
    run.on_end(leave)
    run._suspend = Suspend(execution, inf, at_once=True)
    return {state.node.name: state.source.position for state in core.sources}


def _note_place(state: NodeRunner, snapshot: NodeSnapshot) -> None:
    if isinstance(state, DestinationRunner):
        snapshot.marks[_PLACE] = state.node._place_written_to()


def _writes_elsewhere(node: Node, kept: NodeSnapshot) -> bool:
    """Return whether a cell has given a sink another file or table. There it must begin as its `mode` says."""
    return isinstance(node, DestinationSink) and kept.marks.get(_PLACE) not in (None, node._place_written_to())


def _has_finished(state: NodeRunner) -> bool:
    """Return whether a node has sent its last results. A destination must finish in each run, to close its files."""
    return (state.is_complete or state.has_nothing_to_finish) and not isinstance(state, DestinationRunner)


def resume_from_memory(cut: Cut, graph: Graph, config: Config | None, *, allow_changed: bool) -> Resume:
    """Return how `graph` resumes from the snapshots of an earlier run. Raises: StateError, as with a store.

    State with objects passes through the codec, which builds them with the classes of today.
    """
    nodes = {name: _encoded_or_live(name, each, graph.nodes.get(name)) for name, each in cut.snapshots.items()}
    checkpoint = cut.as_checkpoint(nodes)
    try:
        resume = resume_from(checkpoint, graph, allow_changed=allow_changed)
    except StateError as error:
        raise StateError(_of_earlier_run(str(error))) from error.__cause__
    told = _of_earlier_run(resume.told.replace(f" of epoch {cut.epoch}", "", 1))
    kept = {name: each for name, each in resume.kept.items() if not _writes_elsewhere(graph[name], each)}
    return replace(resume, kept=kept, told=told, differs=_of_earlier_run(config_differs(checkpoint, config)))


def _of_earlier_run(sentence: str) -> str:
    return sentence.replace("checkpoint 0 was written", f"{EARLIER} was started").replace("checkpoint 0", EARLIER)


@dataclass(frozen=True, slots=True)
class _LiveState(EncodedState):
    """A snapshot that needs no codec, or that the codec cannot hold, such as a model or an object of a local class."""

    whole: Any = field(default=None, repr=False)

    def value(self, *, pickled: bool = False) -> Any:
        """Return the snapshot itself."""
        return self.whole


def _encoded_or_live(name: str, kept: NodeSnapshot, node: Node | None) -> EncodedState:
    live = _LiveState(kept.version, "live", b"", whole=kept.as_whole())
    if node is None:  # its state is dropped
        return live
    # Encoding takes ten times as long as the rest. A user's hook gets its own copy, because it may take that apart.
    if users_hook(node, ("restore", "migrate")) is None and is_plain(kept.state):
        return live
    try:
        return encode_snapshot(name, replace(kept, pickled=kept.pickled and node.pickled_state))
    except UnkeptError:
        return live


def is_plain(state: object) -> bool:
    """Return whether a state has only values that the codec would give back as they are."""
    level = [state]
    for _ in range(_DEEPEST):
        kinds = set(map(type, level))
        containers = kinds - _SIMPLE
        if not all(kind in _CONTAINERS or _is_our_tuple(kind) for kind in containers):
            return False
        if type in kinds or containers - {tuple}:  # each only once, because these may contain themselves
            level = list({id(each): each for each in level if type(each) in containers}.values())
        if not (level := gc.get_referents(*level)):
            return True
    return False


def _is_our_tuple(kind: type) -> bool:
    return issubclass(kind, tuple) and origin_of(kind.__module__) == "package"
