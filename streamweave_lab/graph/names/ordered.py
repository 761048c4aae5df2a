"""Names that other modules still import. `tracing.py` has replaced this one."""

from __future__ import annotations

from typing import Any

from streamweave_lab.graph.names.tracing import field_uses


class OrdersFields:
    """Has no effect."""


def note_ordered_fields(nodes: Any, edges: Any) -> None:
    """Tell each source of texts how its fields are used."""
    uses = field_uses(nodes, edges)
    for node in nodes:
        if node.name in uses:
            node._uses = uses[node.name]
