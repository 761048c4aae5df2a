"""The question behind `run.hot_keys(node)` and the hot keys in the console's tab Data.

The keys are seen on the edges that end at the node. On workers these are behind the exchange, so each shard sees
exactly the keys that it has.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from heapq import nlargest
from typing import TYPE_CHECKING

from streamweave_lab.engine.core.watchers.keys import key_row
from streamweave_lab.engine.questions.base import NodeQuestion
from streamweave_lab.engine.questions.data.look import DataLook, Effort, seen_text
from streamweave_lab.engine.questions.data.looking import ENDED, LookingQuestion
from streamweave_lab.graph.facts import keys_by_input
from streamweave_lab.graph.items.redaction import NOT_SHOWN
from streamweave_lab.helpers.grouping import totals
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.status.data.hot_keys import HotKey, HotKeys

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.status.document import Status

_LISTED = 10


@dataclass(frozen=True)
class HotKeysQuestion(NodeQuestion[HotKeys], LookingQuestion[HotKeys]):
    """The keys of a node that get the most items.

    `seconds`, `reader` and `turn` are as for GET /describe.
    """

    name = "hot-keys"
    answer_type = HotKeys

    def begin_look(self, run: Execution, effort: Effort) -> DataLook:
        """Begin to look at the node's inputs. Raises: ValueError if it has no keys."""
        keys = keys_by_input(run.core.by_name[self.node].node)
        if not keys:
            raise ValueError(
                f"node {self.node!r} has no key; run.describe(port) has the commonest values of each field"
            )
        edges = [edge for edge in run.graph.edges if edge.target.node.name == self.node and edge.target.name in keys]
        return DataLook(run.core, [(edge.source, partial(key_row, keys[edge.target.name])) for edge in edges], effort)

    async def answer(self, run: Execution) -> HotKeys:
        """Count the keys in this process."""
        looked = await self.look(run)
        if looked is None:
            return HotKeys(self.node, ENDED)
        _, seen = looked
        rows = [row for of_port in seen.rows for row in of_port]
        items = sum(weight for weight, _ in rows)
        counts = totals((row["key"], weight) for weight, row in rows if row)
        hottest = nlargest(_LISTED, counts, key=counts.__getitem__)
        keys = (HotKey(run.events.texts.key(self.node, key) or str(NOT_SHOWN), counts[key] / items) for key in hottest)
        return self._answer(keys, seen.passed, len(rows), len(counts), seen.seconds)

    def combined(self, parts: Mapping[int, HotKeys]) -> HotKeys:
        """List the hottest keys of all shards."""
        passed = sum(part.passed for part in parts.values())
        keys = [
            HotKey(each.key, each.share * part.passed / passed, shard)
            for shard, part in parts.items()
            for each in part.keys
        ]
        return self._answer(
            nlargest(_LISTED, keys, key=lambda each: each.share),
            passed,
            seen=sum(part.seen for part in parts.values()),
            distinct=sum(part.distinct for part in parts.values()),
            seconds=max(part.seconds for part in parts.values()),
        )

    def without_nodes(self, status: Status) -> HotKeys:
        """Say that the run has ended."""
        return HotKeys(self.node, ENDED)

    def _answer(self, keys: Iterable[HotKey], passed: int, seen: int, distinct: int, seconds: float) -> HotKeys:
        summary = seen_text(seen, passed, seconds)
        if seen:
            summary += f" These have {how_many(distinct, 'key')}."
        return HotKeys(self.node, summary, tuple(keys), passed, seen, distinct, seconds)
