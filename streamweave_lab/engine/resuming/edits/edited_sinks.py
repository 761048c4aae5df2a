"""Notice what an edit of a sink means for the rows that the earlier run has written.

Each snapshot of a sink says in a mark where and in which form it wrote. A sink that was renamed, or given another form,
cannot continue from that snapshot. If it replaces the same output, it deletes rows that the sources do not send again.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

from streamweave_lab.connector_base.destination_sink import OUTPUT, DestinationSink, destination_sinks
from streamweave_lab.connector_base.driver.gone_rows import WRITTEN, place_in_words
from streamweave_lab.graph.node import Node
from streamweave_lab.status.losses import Loss


def _agrees(node: Node, marks: Mapping[str, Any], key: str) -> bool | None:
    """Return whether a node has the same `key` of `_place_of_rows` as a saved sink; None unless both are sinks."""
    sinks = destination_sinks([node])
    return bool(sinks[0]._place_of_rows()[key] == marks[OUTPUT][key]) if sinks and OUTPUT in marks else None


def has_same_output(node: Node, marks: Mapping[str, Any]) -> bool:
    """Return whether a node writes to the file or table of a saved sink, however its path is spelt."""
    return _agrees(node, marks, "real") is True


def must_begin_anew(node: Node, marks: Mapping[str, Any]) -> bool:
    """Return whether a sink has another output than the saved one, or writes it in another form."""
    return False in (_agrees(node, marks, "real"), _agrees(node, marks, "form"))


def former_place(node: DestinationSink, marks: Mapping[str, Any]) -> str:
    """Return where a saved sink wrote, if the code now names another place; otherwise "".

    A job whose whole folder was moved names the same place.
    """
    is_elsewhere = _agrees(node, marks, "real") is False and _agrees(node, marks, "given") is False
    return place_in_words(marks[OUTPUT]) if is_elsewhere else ""


def rows_replaced_by(node: Node, marks: Mapping[str, Any], state: Any) -> list[Loss]:
    """Return the rows of a saved sink that `node` deletes if it begins without that `state`."""
    if not (has_same_output(node, marks) and cast("DestinationSink", node)._replaces_old_rows()):
        return []
    saved = state if isinstance(state, dict) else {}
    rows = saved["first"] + len(saved["rows"]) if "first" in saved else saved.get(WRITTEN)
    if rows == 0:
        return []
    replaces_all = vars(node)["mode"] == "replace"  # otherwise nobody knows yet which partitions get rows
    return [Loss(node.name, "output", (rows or 0) if replaces_all else 0, is_earlier=True)]
