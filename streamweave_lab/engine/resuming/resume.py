"""What a run resumes from: find the checkpoint, and check that it fits the graph."""

from __future__ import annotations

from dataclasses import dataclass, replace
from math import inf
from typing import Any

from streamweave_lab.config.diff import describe_differences
from streamweave_lab.config.model import Config
from streamweave_lab.engine.checkpoints.commit_calls import needs_commits
from streamweave_lab.engine.checkpoints.scheduler import CHECKPOINT_SECONDS
from streamweave_lab.engine.checkpoints.writer import StoreWriter
from streamweave_lab.engine.core.event_time.downtime import with_active_until_mark
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.made_with import check_made_with
from streamweave_lab.engine.events.recording import record_bytes
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.resuming.going_back import check_not_given_up, restored_name, way_back
from streamweave_lab.errors import StateError
from streamweave_lab.graph.cut_short import cut_short_by_drain
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.showing import show
from streamweave_lab.state.savepoints import check_name, read_savepoint, shards_of
from streamweave_lab.state.store import Checkpoint, Store
from streamweave_lab.state.stores.database import TransactionalStore


@dataclass(frozen=True)
class CheckpointOptions:
    """The options of `graph.start` about state: where and how often to save it, and what to resume from.

    `resume` is True for the newest checkpoint of the store, if there is one; or the id of a checkpoint; or the
    name of a savepoint; or a checkpoint. Raises: StateError for options that contradict each other.
    """

    store: Store | None = None
    every: float | None = None
    resume: bool | int | str | Checkpoint = False
    allow_changed: bool = False
    at_end: str = "close"
    """What to do with open windows when the sources have ended: "close" them, or "suspend" the run."""
    record: bool | int | str = True
    may_hand_over: bool = False
    """Whether `resume=True` may do without a store, because the run replaces an earlier one on an event loop."""

    @property
    def hands_over(self) -> bool:
        """Whether the state comes from the earlier run of this name, in memory."""
        return self.may_hand_over and self.store is None and self.resume is True

    def __post_init__(self) -> None:
        record_bytes(self.record, has_store=self.store is not None)
        if self.store is not None and not isinstance(self.store, Store):
            raise StateError(f"store= needs a store, such as sw.SqliteStore(path), not {show(self.store)}")
        check_resume(self.resume)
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
        every = CHECKPOINT_SECONDS if self.every is None and in_real_time else self.every
        return None if self.store is None else StoreWriter(self.store, None if every == inf else every)

    def resumed(self, graph: Graph, config: Config | None, *, has_lease: bool = False) -> Resume | None:
        """Return what `graph` resumes from with `config`; None to start without state. Raises: StateError."""
        if self.store is not None and involves_shards(self.store, graph.name, self.resume):
            from streamweave_lab.cluster.resuming.one_loop import resume_on_one_loop

            return resume_on_one_loop(
                self.store, graph, config, self.resume, allow_changed=self.allow_changed, has_lease=has_lease
            )
        found = self._found(graph.name)
        if found is None:
            return None
        if self.store is not None:
            if name := self.resume if isinstance(self.resume, str) else restored_name(self.store, found):
                return self._gone_back(self.store, graph, config, name, found)
            if not self.allow_changed and (self.resume is not True or found.passed_over):
                check_not_given_up(self.store, graph, found, f"checkpoint {found.id}")
        resume = resume_from(found, graph, allow_changed=self.allow_changed)
        secured = self.resume is True and not changed_nodes(found, graph)
        is_older = bool(found.passed_over) or (self.resume is not True and self._has_later(graph, found))
        return replace(resume, secured=secured, is_older=is_older, differs=config_differs(found, config))

    def _gone_back(self, store: Store, graph: Graph, config: Config | None, name: str, found: Checkpoint) -> Resume:
        try:
            resume = resume_from(found, graph, allow_changed=self.allow_changed)
        except StateError as error:
            raise StateError(as_savepoint(str(error), name, found)) from error.__cause__
        return replace(
            resume,
            told=as_savepoint(resume.told.replace(f" of epoch {found.epoch}", "", 1), name, found),
            is_final=False,
            differs=as_savepoint(config_differs(found, config), name, found),
            way_back=way_back(store, graph, name, found, allow_changed=self.allow_changed),
        )

    def _has_later(self, graph: Graph, found: Checkpoint) -> bool:
        if self.store is None or not any(needs_commits(node, has_store=True) for node in graph):
            return False
        return any(info.id > found.id for info in self.store.list(graph.name))

    def _found(self, name: str) -> Checkpoint | None:
        if isinstance(self.resume, str):
            assert self.store is not None  # noqa: S101 - checked when the options were made
            return read_savepoint(self.store, name, self.resume)
        if not isinstance(self.resume, int):
            return self.resume
        if self.store is None or self.resume is False:
            return None
        return self.store.latest(name) if self.resume is True else self.store.read(name, self.resume)


def involves_shards(store: Store | None, graph: str, resume: bool | int | str | Checkpoint) -> bool:
    """Return whether shards have saved the state that `resume` names, or have run since. Raises: StateError."""
    if not isinstance(store, TransactionalStore) or not resume or isinstance(resume, Checkpoint):
        return False
    alone, divided = store._newest_ids(graph)
    if divided and isinstance(resume, str):
        found = read_savepoint(store, graph, resume)
        return bool(shards_of(found)) or divided > found.id
    return divided > 0 and divided > (alone if resume is True else int(resume))


def check_resume(resume: object) -> None:
    """Raise StateError unless a run can be told to resume from this."""
    if isinstance(resume, str):
        try:
            check_name(resume)
            return
        except StateError:
            pass
    if not isinstance(resume, int | Checkpoint | None):
        raise StateError(
            f"resume= needs True for the newest checkpoint, an id as a number, or the name of a savepoint, not "
            f"{show(resume, 80)}"
        )


def as_savepoint(sentence: str, name: str, found: Checkpoint) -> str:
    """Return a sentence with the name of a savepoint, instead of the id that it has in the store."""
    return sentence.replace(f"checkpoint {found.id}", f"savepoint {name!r}", 1)


def resume_from(checkpoint: Checkpoint, graph: Graph, *, allow_changed: bool) -> Resume:
    """Return how `graph` resumes from `checkpoint`. Raises: StateError, as `kept_in` does."""
    kept = kept_in(checkpoint, graph, allow_changed=allow_changed)
    changes = changed_nodes(checkpoint, graph)
    told = f"from checkpoint {checkpoint.id} of epoch {checkpoint.epoch}"
    if others := [other for name, each in kept.items() if (other := _other_kind(graph[name], each))]:
        changes.append(f"of another kind: {', '.join(others)}")
    more = [*(f"nodes {change}" for change in changes), *checkpoint.passed_over]
    is_final = checkpoint.reason in ("suspend", "drain", "end")
    gone = tuple(name for name in checkpoint.nodes if name not in graph.nodes)
    closed = closed_early(checkpoint.reason, graph)
    told, damaged = "; ".join([told, *more]), checkpoint.passed_over
    return Resume(checkpoint.id, kept, told, is_final=is_final, closed=closed, gone=gone, damaged=damaged)


def closed_early(reason: str, graph: Graph) -> str:
    """Return a sentence if a run that ended for this reason has closed windows; otherwise ""."""
    names = cut_short_by_drain(graph)
    if reason not in ("end", "drain") or not names:
        return ""
    remedy = 'start runs with at_end="suspend"' if reason == "end" else "suspend runs instead of draining them"
    return (
        f"at the end of the earlier run, {', '.join(names)} sent unfinished results, such as those of open windows; "
        f"later items for these make further results; to get a single result, {remedy}"
    )


def _other_kind(node: Node, kept: NodeSnapshot) -> str:
    """Return what a node is now and what it was, if its class has another name and there is state to restore."""
    was = kept.marks.get("kind", node.kind)
    return f"{node.name}, a {node.kind} that was a {was}" if was != node.kind and kept.state is not None else ""


def config_differs(checkpoint: Checkpoint, config: Config | None) -> str:
    """Return how a configuration differs from that of a checkpoint; "" if it does not."""
    if checkpoint.config is None or (config is not None and config.fingerprint() == checkpoint.config_sha256):
        return ""
    if config is None:
        return f"checkpoint {checkpoint.id} was written with a configuration, but this run has none"
    told = "; ".join(describe_differences(checkpoint.config, config.public()))
    return told and f"the configuration differs from that of checkpoint {checkpoint.id}: {told}"


def decoded_snapshot(checkpoint: Checkpoint, name: str, node: Node | None) -> NodeSnapshot:
    """Return the stored state of a node, or of the end of an edge between shards, as values. Raises: StateError."""
    stored, pickled = checkpoint.nodes[name], node is not None and node.pickled_state
    try:
        whole: dict[str, Any] = stored.value(pickled=pickled)
    except StateError as error:
        raise StateError(f"{name}: {error}") from error
    marks = with_active_until_mark(whole["marks"], node, checkpoint.taken_at)
    return NodeSnapshot(stored.version, whole["state"], marks, whole["position"], pickled)


def kept_in(checkpoint: Checkpoint, graph: Graph, *, allow_changed: bool) -> dict[str, NodeSnapshot]:
    """Return the snapshot from which each node of `graph` continues.

    Raises: StateError if the checkpoint belongs to another graph, cannot be read, has other nodes than `graph` and that
    is not allowed, or has state that was made with other arguments, such as another aggregate.
    """
    if checkpoint.graph != graph.name:
        raise StateError(f"checkpoint {checkpoint.id} is of graph {checkpoint.graph!r}, not of {graph.name!r}")
    if (changes := changed_nodes(checkpoint, graph)) and not allow_changed:
        raise StateError(
            f"checkpoint {checkpoint.id} of {graph.name!r} does not fit the graph: {'; '.join(changes)}; "
            f"pass allow_changed=True to start new nodes without state and drop the state of removed ones"
        )
    kept = {name: decoded_snapshot(checkpoint, name, graph[name]) for name in checkpoint.nodes if name in graph.nodes}
    check_made_with(graph, kept, allow_changed=allow_changed)
    return kept


def changed_nodes(checkpoint: Checkpoint, graph: Graph) -> list[str]:
    """Describe how the nodes of `graph` differ from those of the checkpoint."""
    added = [name for name in graph.nodes if name not in checkpoint.nodes]
    removed = [name for name in checkpoint.nodes if name not in graph.nodes]
    told = []
    if added:
        told.append(f"new: {', '.join(added)}")
    if removed:
        told.append(f"gone: {', '.join(removed)}")
    return told
