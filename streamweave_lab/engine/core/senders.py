"""Find the nodes of a run whose items can reach a given node."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner


def with_senders(states: Sequence[NodeRunner], last: NodeRunner) -> list[NodeRunner]:
    """Return all nodes upstream of `last`, sources first, and then `last` itself."""
    before = {last.index}
    for state in reversed(states):  # from the sinks upstream
        if state.index in before:
            before.update(channel.sender for channel in state.ins)
    return [state for state in states if state.index in before]
