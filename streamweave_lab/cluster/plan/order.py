"""Find the nodes whose results may change because items from several shards meet before them.

A node or source that runs on several shards divides its items: by its key, or by the parts that it reads. The next edge
between shards mixes them. That is harmless for a later node if all items of its own key were on one shard. Otherwise
the disorder lasts until a node sorts the items by event time, and for those of equal times even longer.

Timers and lateness go by the order between items and watermarks, which is lost where the senders' watermarks differ.

The partitions of a live source, such as a Kafka topic, are left out: they have no common order on one loop either.

The plan names each *risk*. A run warns of it once its `OrderWatch` has seen such items meet.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.cluster.exchange import exchange_name
from streamweave_lab.cluster.exchange.order_watch import OrderRisk
from streamweave_lab.engine.resuming.edits.describe_changes import say_under_the_cell
from streamweave_lab.graph.changes.edges import changes_into
from streamweave_lab.graph.facts import Facts, facts_of, has_own_code
from streamweave_lab.graph.fields.picking import is_same_pick, names_of, picker
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.walks import STOP, edges_after, sources_before, time_origins
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.operators.windows.folds.reads import only_counts
from streamweave_lab.operators.windows.late_rule import late_rule_of
from streamweave_lab.operators.windows.sizes import Tumbling
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.losses import warns_of_order

if TYPE_CHECKING:
    from streamweave_lab.cluster.plan.spread import EdgePlan, SpreadPlan

_Key = frozenset[str] | Callable[[Any], Any] | None
"""The key within which the order of items matters: fields, or a function. None if the key is unknown."""


class _Way(NamedTuple):
    """A step of the walk from a node that goes by order towards the sources."""

    plan: EdgePlan
    key: _Key
    """The node's key in the items of that edge."""
    is_sorted: bool = False
    """Whether a node between that edge and this one sorts the items."""
    exchange: _Way | None = None
    """The last edge between shards that the walk has passed, until it has found who divided those items."""


def order_risks(plan: SpreadPlan) -> list[OrderRisk]:
    """Return the ways in which shards may change the results of nodes. Those nearest to a node come first."""
    inputs = grouped((each.edge.target.node.name, each) for each in plan.edges)
    nodes = [node for node in plan.graph if node.inputs and plan.exchanged]
    of_items = [risk for node in nodes for risk in _risks_of_items(plan, inputs, node)]
    of_items += [risk for node in nodes if facts_of(node).ranks for risk in _risks_of_ranks(plan, inputs, node)]
    of_watermarks = [
        risk
        for each in plan.exchanged
        if each.marks != "equal" and not _is_behind_live_source(plan.graph, each.edge.target.node)
        for risk in (*_risks_of_timers(each), *_risks_of_lateness(plan.graph, each))
    ]
    return of_items + of_watermarks


def show_order_warning(run: str, event: EventStatus) -> None:
    """Print an event under the cell of a notebook, if it warns of the order of items."""
    if warns_of_order(event.event, event.level):
        say_under_the_cell(run, event.message, is_warning=True)


def _goes_by_order(plan: SpreadPlan, node: Node) -> bool:
    """Return whether the order of a node's items is known to change its results, or the user's code decides that."""
    facts = facts_of(node)
    is_own_step = has_own_code(node) and plan._may_keep_state(node) and not isinstance(node, Sink)
    sorts_by_itself = facts.sorts and facts.lineage != "key"
    return facts.by_arrival is not False or (is_own_step and not sorts_by_itself) or _shows_versions(plan.graph, node)


def _shows_versions(graph: Graph, node: Node) -> bool:
    """Return whether the values on the way to a running result depend on the order, and a later node uses them."""
    facts = facts_of(node)
    if not facts.sends_versions or only_counts(facts.aggregates):
        return False

    def passes_each(later: Node) -> bool:
        known = facts_of(later)
        return bool(later.outputs) and not (known.depends_on_order or known.drops or known.multiplies)

    def ignores_versions(later: Facts) -> bool:
        is_count_fixed = later.keeps == "count" and not facts.drops
        return later.keeps == "latest" or bool(later.replaces_by) or later.unique is not None or is_count_fixed

    def carry(edge: Edge, _: None) -> Any:
        sender = edge.source.node
        return None if edge.source.name not in ("error", "late") and (sender is node or passes_each(sender)) else STOP

    reached = (edge.target.node for edge, _ in edges_after(graph.edges, node.name, None, carry))
    return not all(passes_each(each) or ignores_versions(facts_of(each)) for each in reached)


def _risks_of_items(plan: SpreadPlan, inputs: dict[str, list[EdgePlan]], node: Node) -> Iterator[OrderRisk]:
    """Yield the risks of the inputs on which the order of arrival changes a node's results."""
    ports = node.inputs if _goes_by_order(plan, node) else facts_of(node).equal_times_matter
    ports = {*ports} - changes_into(node).keys()  # the changes of a row keep their order, and others do not matter
    edges = [each for each in inputs.get(node.name, ()) if each.edge.target.name in ports]
    ways = [_Way(each, _key_of(plan.graph, node, each.edge.target.name)) for each in edges]
    for divider, exchange, key in _dividers(plan, inputs, ways):
        risk = _risk(plan.graph, node, divider, exchange)
        yield risk._replace(is_foreseen=False) if _has_name_of_key(divider, key) else risk


def _risks_of_ranks(plan: SpreadPlan, inputs: dict[str, list[EdgePlan]], node: Node) -> Iterator[OrderRisk]:
    """Yield the risks of a node for which the order of arrival decides between equally good items."""
    ways = [_Way(each, _key_by(node.key_for("in"))) for each in inputs.get(node.name, ())]
    for divider, exchange, _ in _dividers(plan, inputs, ways):
        edge = exchange.plan.edge
        message = (
            f"{node.name} has chosen between items of equal rank in the order of their arrival, and its items come "
            f"from several shards of {divider.name}, so its results can differ from those of one loop. If that choice "
            'matters, add a field that decides it, as in by=["points", "id"].'
        )
        watched = exchange_name(edge) if edge.target.node is node else None
        key = _reader_of(node, exchange.key)
        yield OrderRisk(node.name, watched, message, key, _window_of(node), needs_tie=True, is_foreseen=False)


def _dividers(
    plan: SpreadPlan, inputs: dict[str, list[EdgePlan]], ways: list[_Way]
) -> Iterator[tuple[Node, _Way, _Key]]:
    """Walk upstream, and yield each node or source that divides the items of a key.

    With it come the exchange that mixes them again, and the key in the items that the divider sends.
    """
    seen = set()
    for way in ways:  # the list grows
        port, exchange = way.plan.edge.source, way.exchange if way.plan.how == "local" else way
        sender, facts = port.node, facts_of(port.node)
        state = (id(way.plan), repr(way.key), way.is_sorted, exchange and id(exchange.plan))
        # Items of equal times are common, so they count only if their keys can be told apart.
        if state in seen or (exchange and exchange.is_sorted and exchange.key is None):
            continue
        seen.add(state)
        is_result = port.name not in ("error", "late")
        key = _key_before(facts, way.key) if is_result else {"late": way.key, "error": None}[port.name]
        if _divides(plan, sender):
            if exchange and not _keeps_together(sender, way.key, key) and not facts.is_live:
                yield sender, exchange, way.key
            exchange = None
        if not (is_result and _takes_in_all_items(facts)):
            is_sorted = way.is_sorted or (is_result and facts.sorts and _has_times(plan.graph, sender))
            ways += [_Way(each, key, is_sorted, exchange) for each in inputs.get(sender.name, ())]


def _divides(plan: SpreadPlan, node: Node) -> bool:
    """Return whether a node decides on which shard its items are. One without state runs where they are already."""
    has_keys = all(node.key_for(port) for port in node.inputs)  # a source has no inputs
    return len(plan.places[node.name]) > 1 and has_keys


def _key_of(graph: Graph, node: Node, port: str) -> _Key:
    """Return what the items of an input have in common if their order matters to the node."""
    facts = facts_of(node)
    if facts.replaces_by:
        return frozenset(facts.replaces_by)
    return _key_by(node.key_for(port), None if _shows_versions(graph, node) else facts.unique)


def _key_by(*readers: Any) -> _Key:
    """Return the key that these functions read together. Each may be None."""
    picks = [each for each in readers if each is not None]
    if all(map(names_of, picks)):
        return frozenset(name for each in picks for name in names_of(each) or ())
    return picks[-1]  # type: ignore[no-any-return]  # a key function, which its node does not type


def _key_before(sender: Facts, key: _Key) -> _Key:
    """Return the key that items had before a node, as far as its facts say."""
    if sender.sends == "items" or key == frozenset():
        return key
    if not isinstance(key, frozenset):
        return None
    return frozenset(filter(None, map(sender.name_before, key))) or None


def _keeps_together(divider: Node, key_after: _Key, key_before: _Key) -> bool:
    """Return whether the items with one key all leave the same shard of a node that has a key of its own."""
    picks = [divider.key_for(port) for port in divider.inputs]
    if isinstance(key_before, frozenset):
        return any(key_before.issuperset(names) for names in map(names_of, picks) if names)
    if key_before is not None:
        return any(is_same_pick(key_before, each) for each in picks)
    return facts_of(divider).columns is not None and _has_name_of_key(divider, key_after)


def _has_name_of_key(divider: Node, key: _Key) -> bool:
    """Return whether a key names the fields in which the results of a node usually have its own key."""
    names = [names_of(divider.key_for(port)) for port in divider.inputs]
    if facts_of(divider).passes_fields or not isinstance(key, frozenset):
        return False
    return any(key.issuperset(each) for each in (*names, ("key",)) if each and divider.inputs)


def _takes_in_all_items(facts: Facts) -> bool:
    """Return whether a node's results have an order of their own. If that of its items matters, it warns itself."""
    return facts.lineage in ("windows", "running", "groups", "key") or facts.keeps == "best"


def _has_times(graph: Graph, node: Node) -> bool:
    return any(origin.time is not None for origin in time_origins(graph, node.name))


def _risk(graph: Graph, node: Node, divider: Node, exchange: _Way) -> OrderRisk:
    facts, read_key = facts_of(node), _reader_of(node, exchange.key)
    risk = OrderRisk(node.name, exchange_name(exchange.plan.edge), _message(graph, node, divider), read_key)
    goes_by_time = facts.sorts or facts.equal_times_matter
    if exchange.is_sorted or (goes_by_time and facts.by_arrival is False):
        return risk._replace(period=float, is_foreseen=False, message=_message_of_equal_times(node, divider))
    if facts.sorts and facts.by_arrival and _has_times(graph, node):  # it sorts, or warns of other disorder itself
        return risk._replace(period=float)
    return risk._replace(period=_window_of(node))


def _reader_of(node: Node, key: _Key) -> Callable[[Any], Any] | None:
    return picker(node, "key", sorted(key) or None) if isinstance(key, frozenset) else key


def _window_of(node: Node) -> Callable[[float], Hashable] | None:
    """Return the function that gives the window of an event time, if the node has just one for each."""
    rule = late_rule_of(node)
    if rule and facts_of(node).lineage == "windows" and isinstance(rule.size, Tumbling):
        return rule.size.bounds
    return None


def _message(graph: Graph, node: Node, divider: Node) -> str:
    if isinstance(divider, Source):
        cause = f"shards read the parts of {divider.name} side by side"
    else:
        cause = f"items whose order matters can come from several shards of {divider.name}"
    untimed = [origin.name for origin in time_origins(graph, node.name) if origin.time is None]
    first = f"give {' and '.join(untimed)} a time= and " if untimed else ""
    own_remedy = "" if _shows_versions(graph, node) and facts_of(node).aggregates else facts_of(node).order_remedy
    remedy = own_remedy or f"sort by event time with a sw.Merge right before {node.name}"
    has_equal_times = facts_of(divider).lineage in ("windows", "joined windows")  # which no sort puts in order
    other_way = "" if has_equal_times else f", or {first}{remedy}"
    return (
        f"{node.name} takes its items in the order of their arrival, and {cause}, so its results can differ from those "
        f"of one loop. If that order matters, run the graph on one loop{other_way}."
    )


def _message_of_equal_times(node: Node, divider: Node) -> str:
    return (
        f"{node.name} takes items with equal event times in the order of their arrival, and such items come from "
        f"several shards of {divider.name}, so its results can differ from those of one loop. If that order matters, "
        "run the graph on one loop, or give those items different times."
    )


def _is_behind_live_source(graph: Graph, node: Node) -> bool:
    return any(facts_of(source).is_live for source in sources_before(graph, node.name))


def _risks_of_timers(exchange: EdgePlan) -> Iterator[OrderRisk]:
    """Yield the risk at the end of an edge whose senders have different watermarks, if timers there go by arrival."""
    edge = exchange.edge
    name, facts = edge.target.node.name, facts_of(edge.target.node)
    if "has timers" in facts.traits and not facts.sorts:
        message = (
            f"{name} gets its items from several shards of {edge.source.node.name}, so an item can overtake a "
            f"timer that goes off before it on one loop. To keep that order, {facts.order_remedy}."
        )
        yield OrderRisk(name, exchange_name(edge), message, is_certain=True)


def _risks_of_lateness(graph: Graph, exchange: EdgePlan) -> Iterator[OrderRisk]:
    """Yield a risk for each node behind such an edge that is the first on its way to judge whether items are late."""
    edge = exchange.edge
    later = edges_after(
        graph.edges, edge.target.node.name, None, lambda to, _: STOP if late_rule_of(to.source.node) else None
    )
    for node in (edge.target.node, *(each.target.node for each, _ in later)):
        # Senders with their "own" watermarks are streams that merge on one loop too.
        if exchange.marks == "shared" and (rule := late_rule_of(node)):
            message = (
                f"{node.name} has got items that are further out of order than the lag allows, from several shards of "
                f"{edge.source.node.name}. Timing decides which of them are late, so its results can differ from those "
                "of one loop. Give the source a lag= that covers the disorder."
            )
            yield OrderRisk(node.name, exchange_name(edge), message, late_rule=rule, is_foreseen=False)
