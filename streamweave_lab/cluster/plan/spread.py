"""Decide where the nodes of a graph run on a number of shards, and which edges lead from one shard to another.

A shard is a copy of the graph for a part of the keys. `plan_spread` visits the nodes from the sources on:

- A source runs on one shard, or on several if it can be divided into `parts`.
- A node without state runs wherever its items are, so its edges are "local".
- A node with state for each key runs on all shards. Its items are sent "by key", unless they are divided by it already.
- A SetTime runs on shard 0 with all nodes before it, because its watermark depends on the order of its items.
- Any other node runs on one shard, where all its items come "together".

The result is a `SpreadPlan`, which `graph.plan()` shows to users, and from which each shard builds its graph.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from inspect import getclosurevars, isfunction
from itertools import cycle
from typing import Any, Literal

from streamweave_lab.cluster.exchange import Marks
from streamweave_lab.cluster.plan.columns_between import fields_sent
from streamweave_lab.cluster.plan.keys import KEY_GROUPS
from streamweave_lab.cluster.plan.order import order_risks
from streamweave_lab.cluster.user_code.classes import SentClasses
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.splits.in_splits import InSplits
from streamweave_lab.engine.core.event_time.item_watermarks import passes_watermarks
from streamweave_lab.engine.queue import Queue
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.changes.edges import changes_into
from streamweave_lab.graph.changes.row_change import row_key
from streamweave_lab.graph.code.origins import is_package_module
from streamweave_lab.graph.drawing.shape import GraphShape, shape_of
from streamweave_lab.graph.drawing.svg import GraphLook, NodeLook, as_html_image, draw_svg
from streamweave_lab.graph.facts import facts_of, has_own_code
from streamweave_lab.graph.fields.checked_cells import converts_cells
from streamweave_lab.graph.fields.picking import is_same_pick
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import declares, users_hook
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.source import Source, TimeOrigin
from streamweave_lab.graph.walks import nodes_before
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import how_many, show
from streamweave_lab.operators.combining.matching.node import shard_key

How = Literal["local", "by key", "together"]

DEFAULT_SHARDS = 16
"""More than there usually are workers, so that a worker that is added can take over some."""

_STATE_HOOKS = ("snapshot", "opened", "on_item", "on_batch", "work", "advanced", "woken", "finished")
"""Methods of a node. A subclass that defines one of these may keep something between items."""

_WHOLE_NODE_HOOKS = ("snapshot", "advanced", "woken", "finished")
"""These are called for the whole node, and not for one key."""


@dataclass(frozen=True)
class EdgePlan:
    """How the items of an edge get to their node: on the same shard, by their key, or all to one shard."""

    edge: Edge
    how: How
    key: Callable[[Any], Any] | None = None
    marks: Marks = "own"
    """How the watermarks (reports of progress in event time) of the sending shards are related.

    Each shard has its "own"; or they are "shared", which means derived from the same ones upstream; or even "equal".
    """


@dataclass(frozen=True, repr=False)
class SpreadPlan:
    """Where each node of a graph runs, and how items get there. `print(plan)` says why; a notebook draws it.

    - A node that keeps nothing between items (`Map`, `Filter`, `ForEach`) runs where its items are.
    - A node that keeps something for each key (`Reduce`, `Window`, joins, `KeyedStep`) runs on all shards.
    - A node that keeps something without a key (`Zip`, `Take`, a `Window` without `key=`) runs on one shard. So does a
      node of your own, and a subclass that may add state, unless it defines `key_for` or sets `spread = "anywhere"`.
    - A source runs on one shard (`Replay`, one file), or each of its parts does (a folder, a Kafka topic).
    - A `SetTime` runs on one shard with all nodes before it, so that its items keep their order.

    Keys are divided among the shards if they are text, numbers, bytes, dates, UUIDs or enums, or tuples, frozensets or
    frozen dataclasses of these. Other keys all meet on one shard.
    """

    graph: Graph
    shards: int
    """The number of shards, which are numbered from 0."""
    places: dict[str, frozenset[int]]
    """By node: the shards on which it runs."""
    edges: tuple[EdgePlan, ...]
    reasons: dict[str, str]
    """By node: why it runs there."""
    parts: dict[str, Mapping[int, Source[Any]]] = field(default_factory=dict)
    """Of sources that can be divided: the part that each shard reads."""
    divided: dict[str, Callable[[Any], Any]] = field(default_factory=dict)
    """By node: the key by which the items that it sends are divided among the shards, if they are."""

    def __getstate__(self) -> dict[str, Any]:
        """Add the classes that workers cannot import, so that they can store and send objects of them."""
        if "_classes" not in vars(self):  # `vars`, because the dataclass is frozen
            vars(self)["_classes"] = SentClasses.of(self.graph)
        return vars(self)

    def advice(self) -> dict[str, str]:
        """Return, by node, what may be wrong or slow on shards, and the remedy.

        It names the nodes whose order of items the shards may change, those that run on one shard, and those for which
        the exchange between shards will probably cost more than the graph's work.
        """
        on_order: dict[str, str] = {}
        for risk in order_risks(self):
            if risk.is_foreseen:
                on_order.setdefault(risk.node, risk.message)
        kinds = (on_order, self._advice_on_keys(), self._advice_on_rows())
        texts = {name: " ".join(each[name] for each in kinds if name in each) for name in self.places}
        return {name: text for name, text in texts.items() if text}

    def _may_keep_state(self, node: Node) -> bool:
        return not _is_stateless(node)

    def _advice_on_rows(self) -> dict[str, str]:
        """Return a sentence for each node that gets many rows from other shards, in a graph that does little else."""
        if any(facts_of(node).functions for node in self.graph if node.inputs):  # these may be worth the exchange
            return {}
        return {
            each.edge.target.node.name: f"The exchange between shards on {each.edge!r} will probably be the limit: the "
            f"nodes do little, and items travel as rows, because {why}. One loop is probably faster; on workers, "
            "put a Filter or Select before this edge, or use fewer shards=."
            for each in self.exchanged
            if isinstance(why := fields_sent(self, each), str)
            # A window leaves few items.
            if all(facts_of(node).lineage != "windows" for node in nodes_before(self.graph, each.edge.target.node.name))
        }

    def _advice_on_keys(self) -> dict[str, str]:
        """Return, for each node that runs on one shard because it has no key, a sentence on how to make it faster."""
        alone = {
            node.name: _why_on_one_shard(node)
            for node in self.graph
            if self.shards > 1 and not isinstance(node, Source)
        }
        return {name: f"{name} runs on one shard only, because it {why}." for name, why in alone.items() if why}

    @property
    def exchanged(self) -> tuple[EdgePlan, ...]:
        """The edges on which items go from one shard to another."""
        return tuple(each for each in self.edges if each.how != "local")

    @property
    def together(self) -> tuple[str, ...]:
        """The nodes that run on one shard only, although their items come from several."""
        return tuple(dict.fromkeys(each.edge.target.node.name for each in self.edges if each.how == "together"))

    def __repr__(self) -> str:
        name_width = max(map(len, self.places))
        place_width = max(10, *(len(self.where(node)) for node in self.places))
        rows = [
            f"  {node:<{name_width}}  {self.where(node):<{place_width}}  {self.reasons[node]}" for node in self.places
        ]
        lines = [f"Graph {self.graph.name} on {how_many(self.shards, 'shard')}", *(row.rstrip() for row in rows)]
        if self.exchanged:
            lines += ["edges between shards", *(f"  {each.edge!r}  {each.how}" for each in self.exchanged)]
        return "\n".join(lines)

    def _repr_mimebundle_(self, **_: Any) -> dict[str, str]:
        shape, look = self._drawing()
        document = draw_svg(shape, look)
        return {"text/plain": repr(self), "text/html": as_html_image(document, shape), "image/svg+xml": document}

    def svg(self) -> str:
        """Return a drawing of the graph that shows where each node runs, and which edges lead to other shards."""
        return draw_svg(*self._drawing())

    def where(self, node: str) -> str:
        """Return the shards of a node in words."""
        places = self.places[node]
        if len(places) == self.shards:
            return "everywhere" if self.shards > 1 else "shard 0"
        if len(places) > 2 and max(places) - min(places) == len(places) - 1:
            return f"shards {min(places)}-{max(places)}"
        return f"{'shard' if len(places) == 1 else 'shards'} {', '.join(map(str, sorted(places)))}"

    def _drawing(self) -> tuple[GraphShape, GraphLook]:
        nodes = {node: NodeLook(caption=self.where(node)) for node in self.places}
        edges = {(repr(each.edge.source), repr(each.edge.target)): each.how for each in self.exchanged}
        return shape_of(self.graph), GraphLook(nodes, edges)


def plan_spread(graph: Graph, shards: int) -> SpreadPlan:
    """Decide where each node of `graph` runs on a number of shards.

    Raises: ValueError for an impossible number; GraphError if the parts of a source do not fit.
    """
    check_numbers(workers=None, shards=shards)
    return _Planner(graph, shards).plan()


def check_numbers(workers: int | None, shards: int | None) -> None:
    """Check the options `workers=` and `shards=`. Raises: ValueError."""
    for option, number in (("workers", workers), ("shards", shards)):
        if number is not None and type(number) is not int:
            raise ValueError(f"{option}={show(number)}: give a whole number, such as {option}=4")
    if workers is not None and workers < 1:
        raise ValueError(f"workers={workers}: at least 1 is needed")
    if shards is not None and shards < 1:
        raise ValueError(f"shards={shards}: a graph needs at least 1 shard")
    if shards is not None and shards > KEY_GROUPS:
        raise ValueError(f"shards={shards}: keys are divided into {KEY_GROUPS} groups, so use at most as many shards")


def are_in_splits(parts: Mapping[int, Source[Any]] | None) -> bool:
    """Return whether the parts of a source share out its splits (files, partitions), and so keep in step."""
    # `_part` says which share of the splits a source reads; it is None if the source reads all.
    return parts is not None and all(isinstance(part, InSplits) and part._part is not None for part in parts.values())


def _kept_in_order(graph: Graph) -> dict[str, str]:
    """Return the name of each SetTime, by its own name and by those of the nodes before it."""
    setters = [node for node in graph if isinstance(node, TimeOrigin) and node.inputs]
    return {node.name: setter.name for setter in setters for node in (*nodes_before(graph, setter.name), setter)}


def _sharing_a_limit(graph: Graph, node: Node) -> list[str]:
    """Return the other nodes that have one of this node's limits."""
    limits = facts_of(node).shared_limits
    return [other.name for other in graph if limits and other is not node and limits & facts_of(other).shared_limits]


def _is_stateless(node: Node) -> bool:
    return (
        node.spread == "anywhere"
        and not facts_of(node).limits_rate
        and _hook_added_by_user(node, "spread", _STATE_HOOKS) is None
    )


def _why_on_one_shard(node: Node) -> str | None:
    """Return why a node must have all its items on one shard, and the remedy; None if it need not."""
    if _is_stateless(node):
        return None
    if isinstance(node, TimeOrigin):
        return (
            "needs its items in their order, and so do all nodes before it; give a slow Map there workers=, "
            "or give the source time= instead"
        )
    keys = [node.key_for(port) for port in node.inputs]
    if None not in keys:  # each input has a key function
        if hook := _hook_added_by_user(node, "key_for", _WHOLE_NODE_HOOKS):
            return f"defines {hook}(), which sees all keys; if it treats each by itself, define key_for in its class"
        if _hook_added_by_user(node, None, ("configure",)) and any(_refers_to_node(key, node) for key in keys):
            return "has a key that may change with the configuration; use a key function that needs only the item"
        return None
    if node.spread == "anywhere" and facts_of(node).limits_rate:
        return "keeps one rate for the whole run; its concurrency counts only once"
    if node.spread == "anywhere":
        hook = _hook_added_by_user(node, "spread", _STATE_HOOKS)
        return f'defines {hook}() and so may keep something; if it does not, set spread = "anywhere" in its class'
    if isinstance(node, DestinationSink):
        return "commits with the checkpoints, as the only writer; if it is too slow, aggregate items by key before it"
    if feeds := [*changes_into(node).values()]:
        if not feeds[0].is_whole:
            return f"takes the changes of {feeds[0].origin}, in which the key of a row may change"
        return "has no key that an update must keep; to use all shards, its key must be a part of the Table's key"
    if has_own_code(node):
        return (
            "may keep something without a key; give it a key by defining key_for(port), "
            'or set spread = "anywhere" if it keeps nothing between items'
        )
    if type(node).key_for is not Node.key_for:
        return "keeps something without a key; give it a key with key= to use all shards"
    return "needs all items in one place; filter or aggregate them by key before it"


def _hook_added_by_user(node: Node, declaration: str | None, hooks: tuple[str, ...]) -> str | None:
    """Return one of `hooks` that a user's subclass has added below the class that defines `declaration`, or None.

    `declaration` is "spread" or "key_for", by which a class says where it may run. That class cannot vouch for a hook
    that is added later. With None, all of the user's classes are searched.
    """
    for owner in (node, *type(node).__mro__):
        if declaration and declares(owner, declaration):
            break
        if not is_package_module(owner.__module__):
            for hook in hooks:
                if hook in vars(owner):
                    return hook
    return None


def _refers_to_node(key: Any, node: Node) -> bool:
    """Return whether a key function is a method of the node, or refers to it."""
    if getattr(key, "__self__", None) is node:
        return True
    return isfunction(key) and any(value is node for value in getclosurevars(key).nonlocals.values())


class _Planner:
    """Places the nodes of a graph one after the other, and collects the fields of the SpreadPlan."""

    def __init__(self, graph: Graph, shards: int) -> None:
        self._graph = graph
        self._shards = shards
        self._everywhere = frozenset(range(shards))
        self._places: dict[str, frozenset[int]] = {}
        self._reasons: dict[str, str] = {}
        self._exchanges: dict[int, EdgePlan] = {}
        """The edges between shards, by `id(edge)`. All others are local."""
        self._parts: dict[str, Mapping[int, Source[Any]]] = {}
        self._dividing_keys: dict[str, Callable[[Any], Any]] = {}
        """By node: the key by which the items that it sends are divided among the shards."""
        self._marks: dict[str, Marks] = {}
        """By node: how the watermarks that it sends on its shards are related."""
        self._next_home = cycle(range(shards))
        """Gives the shard for each node that runs on only one, so that such nodes are spread out."""

    def plan(self) -> SpreadPlan:
        input_edges = grouped((edge.target.node.name, edge) for edge in self._graph.edges)
        in_order = _kept_in_order(self._graph)
        for node in self._graph:  # sources first
            edges = input_edges.get(node.name, [])
            if isinstance(node, Queue):
                raise GraphError(
                    f"{node!r} is fed in this process, so its graph cannot run with workers=, cluster= or shards=; "
                    "run it without them, and give slow steps processes of their own with Map(…, workers=)"
                )
            if node.name in in_order:
                self._place(
                    node, frozenset((0,)), f"keeps the order of items for the watermark of {in_order[node.name]}"
                )
            elif isinstance(node, Source):
                self._place_source(node)
            elif source := self._distant_source_of_cells(node, edges):
                reason = f"reads numbers and dates as {source} has found them spelt; give that source types="
                self._place_together(node, edges, reason, frozenset((min(self._places[source]),)))
            elif _is_stateless(node):
                places = frozenset[int]().union(*(self._places[edge.source.node.name] for edge in edges))
                can_have_workers = "workers_lost" in facts_of(node).counters
                hint = "; if it is slow, give it workers=" if can_have_workers and len(places) < self._shards else ""
                self._place(node, places, f"runs where its items are{hint}")
                self._inherit_dividing_key(node, edges)
            elif why := _why_on_one_shard(node):
                self._place_together(node, edges, why)
            else:
                self._place_by_key(node, edges)
            self._marks[node.name] = self._marks_after(node, edges)
        plans = tuple(self._exchanges.get(id(edge), EdgePlan(edge, "local")) for edge in self._graph.edges)
        return SpreadPlan(
            self._graph, self._shards, self._places, plans, self._reasons, self._parts, self._dividing_keys
        )

    def _marks_after(self, node: Node, edges: list[Edge]) -> Marks:
        """Return how the watermarks that a node sends on its shards are related."""
        places = self._places[node.name]
        if len(places) == 1:
            return "equal"
        if isinstance(node, Source) and node.time is not None and are_in_splits(self._parts.get(node.name)):
            return "shared"
        local_senders = [edge.source.node.name for edge in edges if id(edge) not in self._exchanges]
        if not edges or any(self._marks[name] == "own" or self._places[name] != places for name in local_senders):
            return "own"
        if len(edges) > 1 or users_hook(node, ("frontier_out",)):
            return "shared"
        before = self._marks[edges[0].source.node.name]
        # `frontier_out` gives the watermark to send on. That of a window depends on nothing but its frontier, which
        # all shards get from the same senders. Other overrides may hold it back for longer on some shards.
        if node.window_granularity and not local_senders and before == "shared":
            return "equal"
        holds_nothing = type(node).frontier_out is Node.frontier_out or passes_watermarks(node)
        return "equal" if before == "equal" and (holds_nothing or node.window_granularity) else "shared"

    def _distant_source_of_cells(self, node: Node, edges: list[Edge]) -> str | None:
        """Return the source of the cells that the rules of an Expect convert, if their items have left its shards."""
        for name, uses in self._graph._field_uses.items():
            if converts_cells(node.name, self._graph[name], uses) and any(
                self._places[edge.source.node.name] - self._places[name] for edge in edges
            ):
                return name
        return None

    def _place(self, node: Node, places: frozenset[int], reason: str) -> None:
        self._places[node.name], self._reasons[node.name] = places, reason

    def _place_source(self, source: Source[Any]) -> None:
        parts = tuple(source.parts(self._shards)) if self._shards > 1 else (source,)
        if len(parts) < 2:
            self._place(source, frozenset((next(self._next_home),)), "a source with one part")
            return
        if len(parts) > self._shards or any(part.name != source.name for part in parts):
            raise GraphError(
                f"{source!r}: parts({self._shards}) must return at most {self._shards} sources that are all named "
                f"{source.name!r}, not {show(parts)}"
            )
        self._parts[source.name] = dict(enumerate(parts))
        self._place(source, frozenset(range(len(parts))), f"a source in {len(parts)} parts")

    def _place_by_key(self, node: Node, edges: list[Edge]) -> None:
        """Put a node on all shards. Its edges send items by key, unless these are divided by that key already."""
        keys = [node.key_for(edge.target.name) for edge in edges]
        if facts_of(node).matches_keys:
            keys = [key and shard_key(key) for key in keys]  # keys that the join takes as equal must meet
        if self._shards > 1:
            for edge, key in zip(edges, keys, strict=True):
                is_error_port = edge.source.name == "error"  # it sends failures, not the divided items
                if is_error_port or not is_same_pick(self._dividing_keys.get(edge.source.node.name), key):
                    self._exchanges[id(edge)] = EdgePlan(edge, "by key", key, self._marks[edge.source.node.name])
        self._place(node, self._everywhere, "keeps something for each key")
        facts = facts_of(node)
        if facts.changes and not facts.matches_keys:  # the key of a Table or a Reduce is that of its rows
            self._dividing_keys[node.name] = row_key
        elif facts.sends == "items" and keys[0] is not None:  # the very items stay divided by their keys
            self._dividing_keys[node.name] = keys[0]

    def _place_together(self, node: Node, edges: list[Edge], why: str, home: frozenset[int] | None = None) -> None:
        """Put a node on one shard: by default, on that of its senders if they all run on the same one."""
        sender_places = {self._places[edge.source.node.name] for edge in edges}
        if sharers := _sharing_a_limit(self._graph, node):
            home = frozenset((0,))
            why = f"shares a Rate with {', '.join(sharers)}; its concurrency counts only once"
        elif home is None and len(sender_places) == 1 and all(len(places) == 1 for places in sender_places):
            (home,) = sender_places
        elif home is None:
            home = frozenset((next(self._next_home),))
        for edge in edges:
            if self._places[edge.source.node.name] != home:
                self._exchanges[id(edge)] = EdgePlan(edge, "together", marks=self._marks[edge.source.node.name])
        self._place(node, home, why)

    def _inherit_dividing_key(self, node: Node, edges: list[Edge]) -> None:
        """Note that a pass-through node's output is divided by a key, if all its inputs are divided by that key."""
        keys = [
            None if edge.source.name == "error" else self._dividing_keys.get(edge.source.node.name) for edge in edges
        ]
        facts = facts_of(node)
        if (
            (facts.sends == "items" or facts.changes)
            and (key := keys[0]) is not None
            and all(is_same_pick(key, each) for each in keys)
        ):
            self._dividing_keys[node.name] = key
