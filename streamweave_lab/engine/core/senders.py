"""Find the nodes of a run whose items can reach a given node."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner


def with_senders(runners: Sequence[NodeRunner], last: NodeRunner) -> list[NodeRunner]:
    """Return all nodes upstream of `last`, sources first, and then `last` itself.

    `runners` has all nodes of the run, each after those that send to it.
    """
    included = {last.index}
    for runner in reversed(runners):  # from the sinks upstream
        if runner.index in included:
            included.update(channel.sender for channel in runner.ins)
    return [runner for runner in runners if runner.index in included]
