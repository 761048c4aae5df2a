"""Try out whether a graph could resume from a checkpoint, and what it would do, without changing anything outside."""

from __future__ import annotations

import copy
from collections import Counter
from dataclasses import dataclass, field, replace
from math import inf
from typing import TYPE_CHECKING, Any, Literal

from streamweave_lab.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.engine.core.interfaces import NO_ITEM, Fact, ItemsRefused, NodeSnapshot, RunFailed
from streamweave_lab.engine.core.opening import open_nodes
from streamweave_lab.engine.core.snapshots.capture import migrated
from streamweave_lab.engine.core.snapshots.made_with import changes as made_otherwise
from streamweave_lab.engine.core.snapshots.own_state import throwaway_copy
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.resuming.going_back import way_back
from streamweave_lab.engine.resuming.restore_trial import KEEPERS, opened_copy
from streamweave_lab.engine.resuming.resume import as_savepoint, changed_nodes, involves_shards, kept_in
from streamweave_lab.engine.starting.virtual_time import VirtualHost
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.node import Node, Sink, Step
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.source import END, AsyncSource, Poll, Source, Wait
from streamweave_lab.showing import how_many, show, show_error, show_text
from streamweave_lab.state.codec.codec import encode
from streamweave_lab.state.savepoints import read_savepoint
from streamweave_lab.state.store import Checkpoint, Store

if TYPE_CHECKING:
    from collections.abc import Mapping

    from streamweave_lab.config.model import Config
    from streamweave_lab.graph.batch import Batch
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.graph.node import Node


_BATCH = 256
_QUIET = 100
"""Stop reading a source after this many empty polls in a row."""
_JUMPS = 100_000
_LONG = 1e9
_SHOWN = 3


@dataclass(frozen=True)
class Shadow:
    """What a shadow run did. Items are as the graph's `redact` shows them, the first 3 of each sink."""

    came_in: dict[str, int]
    """By source: items brought in, at most as many as were asked for."""
    would_come_out: dict[str, int]
    """By sink: items that arrived."""
    first: dict[str, tuple[str, ...]]
    refused: dict[str, int]
    """By node: items that it rejected."""
    late: dict[str, int]
    not_run: dict[str, str]
    """By node: why it was left out. Items that it would have sent are missing."""
    failed: str | None
    """How the run would fail; None if it succeeded."""
    replaced: tuple[str, ...] = field(default=())
    """Sinks that were replaced by a counter."""


class _StandIn(Node):
    """Counts the items that come to a node."""

    counted = 0
    shown: list[tuple[str, Any]]

    def opened(self) -> None:
        self.counted, self.shown = 0, []

    def on_batch(self, port: str, batch: Batch) -> None:
        """Count the items."""
        self.counted += len(batch.items)
        self.shown += [(port, item) for item in batch.items[: _SHOWN - len(self.shown)]]


class _Sink(_StandIn, Sink[Any]):
    """Replaces a sink."""


class _Step(_StandIn, Step[Any, Any]):
    """Replaces a step that touches the outside."""


class _Silent(Source[Any]):
    """Replaces a source that cannot be replayed."""

    def poll(self, limit: int) -> Poll[Any]:
        """Bring in nothing."""
        return Wait(_LONG)

    def seek(self, position: int) -> None:
        """Do nothing."""


def shadow_of(graph: Graph, kept: Mapping[str, NodeSnapshot], items: int, config: Config | None) -> Shadow:
    """Send at most `items` items of each source that can be replayed through copies of the nodes of `graph`.

    Time is virtual. Sinks are replaced; nodes whose work is awaited and sources that cannot be replayed are left out.
    The functions of all other steps are called.
    """
    not_run = {name: why for name, node in graph.nodes.items() if (why := _why_not(node, kept.get(name)))}
    nodes = [_stood_in(node, name in not_run, items) for name, node in graph.nodes.items()]
    same = {name for name, node in graph.nodes.items() if name not in not_run and not isinstance(node, Sink)}
    before = {name: each if name in same else replace(each, state=None) for name, each in kept.items()}
    facts: list[Fact] = []
    clock = VirtualClock()
    host = VirtualHost(clock)
    core = Core(graph, nodes, clock, host, _BATCH)
    try:
        open_nodes(core, config, before)
        core.open_sources()
        _run(core, host, clock, same, facts)
    except user_failure() as error:
        facts.append(RunFailed(core.opening or "?", error))
    core.halt()
    refused: Counter[str] = Counter()
    for fact in facts:
        if isinstance(fact, ItemsRefused):
            refused[fact.failure.node] += fact.count
    failures = (_how(graph, fact) for fact in facts if isinstance(fact, RunFailed))
    sinks = [node.name for node in graph if isinstance(node, Sink)]
    ends = {name: core.by_name[name].node for name in sinks}
    return Shadow(
        came_in={state.node.name: vars(state.node).get("brought", 0) for state in core.sources},
        would_come_out={name: node.counted for name, node in ends.items() if isinstance(node, _StandIn)},
        first={
            name: tuple(graph.shown(f"{name}.{port}", item) for port, item in vars(node).get("shown", ()))
            for name, node in ends.items()
        },
        refused=dict(refused),
        late={s.node.name: s.late_items for s in core.runners if s.late_items},
        not_run=not_run,
        failed=next(failures, None),
        replaced=tuple(sinks),
    )


def _run(core: Core, host: VirtualHost, clock: VirtualClock, same: set[str], facts: list[Fact]) -> None:
    sources = [state for state in core.sources if state.node.name in same]
    for _ in range(_JUMPS):
        facts += core.take_turns(clock.now(), inf)
        if core.halted or all(vars(state.node).get("spent") for state in sources):
            return
        if not core.runnable and not host.jump():
            return


def _how(graph: Graph, failed: RunFailed) -> str:
    """Describe how the run would fail."""
    on = "" if failed.item is NO_ITEM else f" on {show_text(graph.shown(failed.node, failed.item))}"
    return f"{failed.node}: {graph.error_shown(failed.error)}{on}"


def _why_not(node: Node, kept: NodeSnapshot | None) -> str:
    if node.awaits and not isinstance(node, Sink):
        return "it is async, so it may have side effects"
    if not isinstance(node, Source):
        return ""
    if isinstance(node, AsyncSource) or type(node).seek is Source.seek:
        return "it cannot be replayed in virtual time"
    try:
        copy.copy(node).seek((kept and kept.position) or 0)
    except NotImplementedError as error:
        return str(error)
    except user_failure():  # it was not opened, and opening it will show what is wrong
        pass
    return ""


def _stood_in(drawn: Node, left_out: bool, items: int) -> Node:
    if isinstance(drawn, Sink):
        return _as(drawn, _Sink)
    if left_out:
        return _as(drawn, _Silent if isinstance(drawn, Source) else _Step)
    node = throwaway_copy(drawn)
    if isinstance(node, Source):
        node.__class__ = _bounded(type(node), items)
    return node


def _as(drawn: Node, kind: type[Node]) -> Node:
    """Return a replacement that has the name and the ports of `drawn`."""
    node: Node = object.__new__(kind)
    ports = [port for port in (*drawn.inputs, *drawn.outputs) if not hasattr(kind, port)]
    same = ("name", "inputs", "outputs", *ports)
    vars(node).update({name: value for name, value in vars(drawn).items() if name in same})
    node._outbox, node._item_time, node._emitted = None, None, {}
    node.window_granularity, node.state_version = drawn.window_granularity, drawn.state_version
    return node


def _bounded(kind: type[Source[Any]], items: int) -> type[Source[Any]]:
    """Return the same source with at most this many items. Like a real run, it does not end after them."""

    def poll(self: Any, limit: int) -> Poll[Any]:
        left = items - self.brought
        if left <= 0 or self.quiet >= _QUIET:
            self.spent = True
            return Wait(_LONG)
        answer = kind.poll(self, min(limit, left))
        if answer is END:
            self.spent = True
        elif isinstance(answer, list) and answer:
            self.brought, self.quiet = self.brought + len(answer), 0
        else:
            self.quiet += 1
        return answer

    return type(kind.__name__, (kind,), {"poll": poll, "brought": 0, "quiet": 0, "spent": False})


Outcome = Literal["restored", "readable", "stateless", "differs", "failed"]


@dataclass(frozen=True)
class Rehearsal:
    """What happened to each node. `ready` says whether the graph could resume from the checkpoint."""

    ready: bool
    outcomes: dict[str, Outcome]
    """By node: "restored" if its state is the same afterwards; "readable" if only decoding was tried, because the node
    touches the outside (sources, most sinks, awaited work); "stateless"; "differs" if its state changed; "failed"."""
    problems: tuple[str, ...]
    """A sentence for everything that prevents resuming, or that will be different."""
    shadow: Shadow | None = None
    """What the next items would do, if that was asked for."""
    going_back: dict[str, str] = field(default_factory=dict)
    """Of a savepoint, by source and sink: a sentence on what happens to its items or output since then."""


def rehearse(
    graph: Graph,
    checkpoint: Checkpoint | str | None = None,
    *,
    items: int = 0,
    config: Config | None = None,
    allow_changed: bool = False,
    store: Store | None = None,
    shards: int | None = None,
) -> Rehearsal:
    """Restore the state of every node into a copy, take a snapshot of the copy, and compare.

    Nodes that touch the outside are not opened: their state is decoded, and migrated if needed. A source that knows how
    many items it has fails if there are fewer than it had brought in.

    With `items` a shadow run follows if the graph is ready: that many items of each source that can be replayed go
    through copies of the nodes, from the checkpoint on, in virtual time. Those sources are opened and read. Sinks are
    replaced by counters, and nodes whose work is awaited (MapAsync) are left out; `Rehearsal.shadow` names them. The
    functions of all other steps are called, so they must not act on the outside themselves. If the shadow run fails,
    the graph is not ready.

    `config` is the configuration of the nodes. With `allow_changed`, new and removed nodes are reported but do not
    count as problems, as in `start`. `checkpoint` may be the name of a savepoint in `store`; without it, the
    newest state in `store` is taken. `shards` is the number to resume on: 0 for one loop, by default that of the state.
    """
    resume = True if checkpoint is None else checkpoint
    is_known = isinstance(checkpoint, Checkpoint) or (store is not None and isinstance(checkpoint, str | None))
    if is_known and (shards or involves_shards(store, graph.name, resume)):
        from streamweave_lab.cluster.resuming.rehearsal import rehearse_move

        return rehearse_move(graph, store, resume, shards, items, config, allow_changed=allow_changed)
    if checkpoint is None and store is not None and (checkpoint := store.latest(graph.name)) is None:
        raise StateError(f"{show(store)} has no checkpoint of graph {graph.name!r}")
    if isinstance(checkpoint, str) and store is not None:
        return _of_savepoint(graph, store, checkpoint, items, config, allow_changed=allow_changed)
    if not isinstance(checkpoint, Checkpoint):
        named = "; for the name of a savepoint, add store=" if isinstance(checkpoint, str) else ""
        raise TypeError(
            f"rehearse takes a checkpoint, such as store.latest({graph.name!r}), not {show(checkpoint)}{named}"
        )
    changes = changed_nodes(checkpoint, graph)
    problems = [f"nodes {change}" for change in changes]
    try:
        kept = kept_in(checkpoint, graph, allow_changed=True)
    except StateError as error:
        return Rehearsal(False, {}, (*problems, str(error)))
    otherwise = [str(change) for change in made_otherwise(graph, kept)]
    problems += otherwise
    outcomes: dict[str, Outcome] = {}
    for name, each in kept.items():
        outcomes[name], problem = tried(graph[name], each, config)
        if problem:
            problems.append(problem)
    ready = not {"failed", "differs"} & set(outcomes.values()) and (allow_changed or not (changes or otherwise))
    report = Rehearsal(ready, outcomes, tuple(problems))
    return with_shadow(report, graph, kept, items, config) if ready and items > 0 else report


def with_shadow(
    report: Rehearsal, graph: Graph, kept: Mapping[str, NodeSnapshot], items: int, config: Config | None
) -> Rehearsal:
    """Return a report with the result of a shadow run."""
    shadow = shadow_of(graph, kept, items, config)
    failures = (f"the shadow run failed in {shadow.failed}",) if shadow.failed else ()
    return replace(report, ready=not failures, problems=(*report.problems, *failures), shadow=shadow)


def _of_savepoint(
    graph: Graph, store: Store, name: str, items: int, config: Config | None, *, allow_changed: bool
) -> Rehearsal:
    """Rehearse as `rehearse` does, and say what going back to a savepoint does. Raises: StateError if it is missing."""
    found = read_savepoint(store, graph.name, name)
    report = rehearse(graph, found, items=items, config=config, allow_changed=allow_changed)
    report = replace(report, problems=tuple(as_savepoint(problem, name, found) for problem in report.problems))
    try:
        effects = way_back(store, graph, name, found, allow_changed=allow_changed).effects
    except StateError as error:
        return replace(report, ready=False, problems=(*report.problems, str(error)))
    return replace(report, going_back={each.node: each.sentence for each in effects})


def tried(node: Node, kept: NodeSnapshot, config: Config | None) -> tuple[Outcome, str]:
    """Restore a snapshot into a copy of a node. Return the outcome, and a sentence that names the node or ""."""
    outcome, problem = _tried(node, kept, config)
    return outcome, problem and f"{node.name}: {problem.removeprefix(f'{node.name}: ')}"


def _tried(drawn: Node, kept: NodeSnapshot, config: Config | None) -> tuple[Outcome, str]:
    state = kept.state
    if isinstance(drawn, Source) and drawn.total is not None and (kept.position or 0) > drawn.total:
        there = how_many(drawn.total, "item")
        return "failed", f"it has only {there}, and the checkpoint was taken after {kept.position}"
    if state is None:
        return "stateless", ""
    try:
        state = migrated(drawn, kept)
        if isinstance(drawn, Source) or drawn.awaits or (isinstance(drawn, Sink) and type(drawn) not in KEEPERS):
            return "readable", ""
        again = _restored(drawn, state, config, SYSTEM_CLOCK.wall())
        # Our own hooks refuse what does not fit, and may rightly add or drop a part, as for a new PerKey.
        if users_hook(drawn, ("snapshot", "restore")) is None or encode(again) == encode(state):
            return "restored", ""
        where = difference(state, _timeless(again, _restored(drawn, state, config, 0.0), state))
    except StateError as error:
        return "failed", str(error)
    except user_failure() as error:
        return "failed", show_error(error)
    return ("differs", f"its restored state differs from the checkpoint: {where}") if where else ("restored", "")


def _timeless(now: Any, earlier: Any, saved: Any) -> Any:
    """Return a state that was restored `now`, with the `saved` values where one that was restored `earlier` differs."""
    if type(now) is type(earlier) is type(saved):
        if type(now) is dict and now.keys() == earlier.keys() == saved.keys():
            return {key: _timeless(value, earlier[key], saved[key]) for key, value in now.items()}
        if type(now) in (list, tuple) and len(now) == len(earlier) == len(saved):
            return type(now)(map(_timeless, now, earlier, saved))
        if type(now) is float and now != earlier:
            return saved
    return now


def _restored(drawn: Node, state: Any, config: Config | None, at: float) -> Any:
    with opened_copy(drawn, at) as node:
        node.restore(copy.deepcopy(state))  # a node may change the state that it was given
        if config is not None:
            node.configure(config)
        return node.snapshot()


def difference(before: Any, after: Any, place: str = "it") -> str:
    """Describe the first place in which two values differ, without values, because a state contains items."""
    if type(before) is not type(after):
        return f"{place} is of type {type(after).__name__} instead of {type(before).__name__}"
    if isinstance(before, dict):
        for key in before:
            if key not in after:
                return f"{place} has no {show(key)} any more"
            if found := difference(before[key], after[key], f"{place}[{show(key)}]"):
                return found
        more = [key for key in after if key not in before]
        return f"{place} has {show(more[0])}, which is new" if more else ""
    if isinstance(before, list | tuple):
        if len(before) != len(after):
            return f"{place} has {len(after)} entries instead of {len(before)}"
        pairs = enumerate(zip(before, after, strict=True))
        return next(filter(None, (difference(one, other, f"{place}[{n}]") for n, (one, other) in pairs)), "")
    return "" if encode(before) == encode(after) else f"{place} has another value"
