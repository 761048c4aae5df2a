"""The copies of nodes and items with which a trace works, so that it changes nothing of the user's."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import date
from functools import lru_cache
from typing import Any

from streamweave_lab.engine.resuming.trials.shadow import sink_stand_in
from streamweave_lab.graph.copying.first_values import throwaway_copy
from streamweave_lab.graph.copying.value_shapes import SCALARS
from streamweave_lab.graph.fields.picking import names_of
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.port import Out
from streamweave_lab.graph.source import Source, ahead_of, written_options
from streamweave_lab.operators.deep_copies.copies import PIECE, copy_data
from streamweave_lab.operators.replay.replay import Replay


def is_sink(node: Node) -> bool:
    """Return whether a node only takes items, so that it probably writes them somewhere."""
    return isinstance(node, Sink) or set(node.outputs) <= {"error"}


def copy_of_node(node: Node, inputs: Mapping[str, Any]) -> Node:
    """Return the node that runs in the place of a drawn one."""
    if isinstance(node, Source) and node.name in inputs:
        return replay_for(node, inputs[node.name])
    if is_sink(node):
        return sink_stand_in(node)
    return throwaway_copy(node)


def replay_for(source: Source[Any], items: Any) -> Node:
    """Return a source of `items` with the ports, the event times and the pace of `source`."""
    pace = source._tunable_arguments()
    named = named_time_of(source.time)
    is_by_index = named is not None and names_of(named.expression) == ("index",)
    replay: Replay[Any] = Replay(source.name, items, time="index" if is_by_index else None)  # pandas' index
    timing = {name: getattr(source, name) for name in ("time", "lag", "idle_after", "_advances_after")}
    vars(replay).update(timing | written_options(source), ahead=ahead_of(source))
    replay._set_pace(pace.get("speed"), pace.get("every"))
    replay.outputs = {port: Out(replay, port) for port in source.outputs}
    return replay


def copy_of_item(item: Any) -> Any:
    """Return a copy of an item; the item itself if it is large, because copying it each time takes quadratic time."""
    if type(item) is dict and len(item) <= PIECE and all(map(_is_scalar, set(map(type, item.values())))):
        return item.copy()  # much quicker than the general way for a row with a Timestamp of pandas
    if type(item) is tuple and len(item) == 2 and type(item[0]) is type(item[1]) is dict:  # the pair of a join
        return copy_of_item(item[0]), copy_of_item(item[1])
    return copy_data(item)


@lru_cache(maxsize=256)
def _is_scalar(kind: type) -> bool:
    return kind in SCALARS or issubclass(kind, date)
