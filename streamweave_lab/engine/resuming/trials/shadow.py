"""A shadow run: send the next items through copies of a graph's nodes, without changing anything outside.

`sw.rehearse(items=…)` uses it to show what a resumed graph would do. The run has no event loop, and its time is
virtual: the clock jumps ahead whenever all nodes wait. Each node is treated in one of three ways:

- A sink is replaced by a stand-in that counts its items, and keeps the first few.
- An async node, and a source that cannot be replayed, is replaced by a stand-in that sends nothing.
- Any other node is copied and gets its saved state. A copied source stops after the requested number of items.
"""

from __future__ import annotations

import copy
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from math import inf
from typing import Any, cast

from streamweave_lab.config.model import Config
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.core.interfaces import NO_ITEM, Fact, ItemsRefused, NodeSnapshot, RunFailed
from streamweave_lab.engine.core.opening import open_nodes
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.engine.starting.virtual_time import VirtualHost
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.copying.first_values import throwaway_copy
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink, Step
from streamweave_lab.graph.source import END, AsyncSource, Poll, Source, Wait
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.helpers.grouping import totals
from streamweave_lab.operators.deep_copies.originals import copy_for_trial

_BATCH_ITEMS = 256
_MAX_EMPTY_POLLS = 100
"""Stop reading a source after this many empty polls in a row."""
_MAX_CLOCK_JUMPS = 100_000
_FOREVER_SECONDS = 1e9
_SHOWN_ITEMS = 3


@dataclass(frozen=True)
class Shadow:
    """What a shadow run did."""

    came_in: dict[str, int]
    """By source: items brought in, at most as many as were asked for."""
    would_come_out: dict[str, int]
    """By sink: items that arrived."""
    first: dict[str, tuple[str, ...]]
    """By sink: its first 3 items, as the graph's `redact` shows them."""
    refused: dict[str, int]
    """By node: items that it rejected."""
    late: dict[str, int]
    """By node: items that arrived too late for it."""
    not_run: dict[str, str]
    """By node: why it was left out. Items that it would have sent are missing."""
    failed: str | None
    """How the run would fail; None if it succeeded."""
    replaced: tuple[str, ...] = field(default=())
    """Sinks that were replaced by a counter."""


def run_shadow(graph: Graph, snapshots: Mapping[str, NodeSnapshot], items: int, config: Config | None) -> Shadow:
    """Continue from `snapshots`, and send at most `items` items of each source through copies of the nodes."""
    not_run = {}
    for node in graph:
        if reason := _reason_to_leave_out(node, snapshots.get(node.name)):
            not_run[node.name] = reason
    nodes = [_copy_or_stand_in(node, items, is_left_out=node.name in not_run) for node in graph]
    copied = {node.name for node in graph if node.name not in not_run and not isinstance(node, Sink)}
    # A stand-in keeps what the engine has saved about its node, such as event time, but cannot use the node's state.
    usable = {name: each if name in copied else replace(each, state=None) for name, each in snapshots.items()}

    facts: list[Fact] = []  # what the engine's core reports, such as refused items and failures
    clock = VirtualClock()
    host = VirtualHost(clock)
    # The core gives the nodes their turns. The host keeps their timers, and `jump` moves the clock to the next one.
    core = Core(graph, nodes, clock, host, _BATCH_ITEMS, config)
    try:
        open_nodes(core, config, usable)
        core.open_sources()
        sources = [runner.node for runner in core.sources if runner.node.name in copied]
        # A copied source sets `spent` when it will bring in no more; see `_limited_subclass`.
        for _ in range(_MAX_CLOCK_JUMPS):
            facts += core.take_turns(clock.now(), inf)  # without a time limit
            if core.halted or all(vars(source).get("spent") for source in sources):
                break
            if not core.runnable and not host.jump():
                break
    except user_failure() as error:
        facts.append(RunFailed(core.opening or "?", error))  # `opening` names the node that was being opened
    core.halt()
    texts = ItemTexts(graph.redact, Secrets())
    texts.secrets.learn(config, graph)
    return _summarize(graph, core, facts, not_run, texts)


def _summarize(graph: Graph, core: Core, facts: list[Fact], not_run: dict[str, str], texts: ItemTexts) -> Shadow:
    refused = totals((fact.failure.node, fact.count) for fact in facts if isinstance(fact, ItemsRefused))
    failure = next((fact for fact in facts if isinstance(fact, RunFailed)), None)
    sinks = {node.name: core.by_name[node.name].node for node in graph if isinstance(node, Sink)}
    first_items = {}
    for name, sink in sinks.items():
        shown = vars(sink).get("shown", ())  # it is missing if the run failed before the stand-in was opened
        first_items[name] = tuple(texts.value(f"{name}.{port}", item) for port, item in shown)
    return Shadow(
        came_in={runner.node.name: vars(runner.node).get("brought", 0) for runner in core.sources},
        would_come_out={name: cast(_ShadowNode, sink).counted for name, sink in sinks.items()},
        first=first_items,
        refused=refused,
        late={runner.node.name: runner.late_items for runner in core.runners if runner.late_items},
        not_run=not_run,
        failed=None if failure is None else _describe_failure(texts, failure),
        replaced=tuple(sinks),
    )


def _describe_failure(texts: ItemTexts, failed: RunFailed) -> str:
    on_item = "" if failed.item is NO_ITEM else f" on {texts.item(failed.node, failed.item)}"
    return f"{failed.node}: {texts.error(failed.error)}{on_item}"


def _reason_to_leave_out(node: Node, snapshot: NodeSnapshot | None) -> str:
    """Return why a node cannot take part in a shadow run; "" if it can."""
    if node.awaits and not isinstance(node, Sink):
        return "it is async, so it may have side effects"
    if not isinstance(node, Source):
        return ""
    if isinstance(node, AsyncSource) or type(node).seek is Source.seek:  # it has no `seek` of its own
        return "it cannot be replayed in virtual time"
    position = None if snapshot is None else snapshot.position
    try:
        copy.copy(node).seek(position or 0)
    except NotImplementedError as error:
        return str(error)
    except user_failure():  # it was not opened, and opening it will show what is wrong
        pass
    return ""


# --- The nodes of a shadow run ---


class _ShadowNode(Node):
    """Counts the items that come to a node, and keeps the first few with their ports."""

    counted = 0
    shown: list[tuple[str, Any]]

    def opened(self) -> None:
        self.counted = 0
        self.shown = []

    def on_batch(self, port: str, batch: Batch) -> None:
        """Count the items."""
        self.counted += len(batch.items)
        room = _SHOWN_ITEMS - len(self.shown)
        self.shown += [(port, item) for item in batch.items[:room]]


class _ShadowSink(_ShadowNode, Sink[Any]):
    """Replaces a sink."""


class _ShadowStep(_ShadowNode, Step[Any, Any]):
    """Replaces an async step."""


class _Silent(Source[Any]):
    """Replaces a source that cannot be replayed."""

    def poll(self, limit: int) -> Poll[Any]:
        """Bring in nothing."""
        return Wait(_FOREVER_SECONDS)

    def seek(self, position: int) -> None:
        """Do nothing."""


def _copy_or_stand_in(original: Node, items: int, *, is_left_out: bool) -> Node:
    if isinstance(original, Sink):
        return sink_stand_in(original)
    if is_left_out:
        return _make_stand_in(original, _Silent if isinstance(original, Source) else _ShadowStep)
    node = throwaway_copy(original)
    if isinstance(node, Source):
        node.__class__ = _limited_subclass(type(node), items)
    return node


def sink_stand_in(original: Node) -> Node:
    """Return a sink with the name and the ports of `original`, which writes nothing."""
    return _make_stand_in(original, _ShadowSink)


def _make_stand_in(original: Node, kind: type[Node]) -> Node:
    """Return a node of class `kind` with the name and the ports of `original`, so that the graph's edges fit it."""
    node: Node = object.__new__(kind)  # without `__init__`, which would make ports of its own
    extra_ports = [port for port in (*original.inputs, *original.outputs) if not hasattr(kind, port)]
    shared = ("name", "inputs", "outputs", *extra_ports)
    vars(node).update({name: value for name, value in vars(original).items() if name in shared})
    # The attributes that `Node.__init__` would set, and two that the engine reads:
    node._outbox = None
    node._item_time = None
    node._emitted = {}
    node.window_granularity = original.window_granularity
    node.state_version = original.state_version
    return node


def _limited_subclass(kind: type[Source[Any]], items: int) -> type[Source[Any]]:
    """Return a subclass of a source that brings in at most `items` items.

    It then waits instead of ending, so that windows stay open as they would in a real run. Its instances count their
    items in `brought` and their empty polls in a row in `quiet`, and set `spent` when they will bring in no more.
    """

    def poll(self: Any, limit: int) -> Poll[Any]:
        items_left = items - self.brought
        if items_left <= 0 or self.quiet >= _MAX_EMPTY_POLLS:
            self.spent = True
            return Wait(_FOREVER_SECONDS)
        answer = kind.poll(self, min(limit, items_left))
        if answer is END:
            self.spent = True
        elif isinstance(answer, list) and answer:
            self.brought += len(answer)
            self.quiet = 0
            return [*map(copy_for_trial, answer)]
        else:
            self.quiet += 1
        return answer

    return type(kind.__name__, (kind,), {"poll": poll, "brought": 0, "quiet": 0, "spent": False})
