"""Count the items that a node has judged, and those that it has passed on or matched.

Both follow from counters that exist anyway, by the `tally` of the node's facts. So they hold in fused chains and on
columns too, and cost nothing until somebody looks.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.watchers.watcher import Watcher

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.base import RunnerBase
    from streamweave_lab.engine.core.turns import Core
    from streamweave_lab.graph.facts import TallyRule


def watch_tallies(core: Core) -> None:
    """Attach a watcher to each node that judges items.

    A Filter of changes gets none, because the share of the changes that it sends says nothing about its rows.
    """
    for runner in core.runners:
        filters_changes = runner.facts.changes and "unmatched" not in runner.facts.counters
        if core.measures and runner.facts.tally and not filters_changes:
            runner.attach(NodeTally(runner, runner.facts.tally))


class NodeTally(Watcher):
    """The two counters of one node."""

    def __init__(self, runner: RunnerBase, rule: TallyRule) -> None:
        self._runner = runner
        self._rule = rule
        self._judged = self._passed = 0
        """The highest that were told. In the middle of a batch, the rule may give less."""
        self._judged_earlier = self._passed_earlier = 0

    def signals(self, now: float) -> Mapping[str, Any]:
        """Return counts that never fall."""
        counts = self.counts()
        self._judged = max(self._judged, counts["judged"])
        self._passed = max(self._passed, min(counts["passed"], self._judged))
        return {"judged": self._judged, "passed": self._passed}

    def counts(self) -> dict[str, int]:
        """Return the counts, which are exact between two batches."""
        runner = self._runner
        taken = sum(runner.items_in.values()) - runner.unfinished - runner.errors - runner.late_items - runner.dropped
        judged, passed = self._rule(taken, runner.items_out["out"])
        return {"judged": judged + self._judged_earlier, "passed": passed + self._passed_earlier}

    def continue_from(self, saved: Mapping[str, Any]) -> None:
        """Go on from the `counts` of another worker. Earlier releases have saved none."""
        counts = self.counts()
        self._judged_earlier += saved.get("judged", 0) - counts["judged"]
        self._passed_earlier += saved.get("passed", 0) - counts["passed"]
