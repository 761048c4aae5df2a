"""Warn at the start of a run if a later node would take each running result for a new fact.

A Reduce sends the total 3 and then the total 4, which replaces it. A node that adds them up gets 7, and a ranking has
both. Sinks are not named, because the history of a total is an ordinary output. A Window usually sends each result
once, so it has a stricter check in `windows/replaced_results.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.structure import WarnsAboutGraph
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.walks import STOP, edges_after
from streamweave_lab.operators.windows.folds.folds import Fold, is_users_fold

_KEEP_THE_NEWEST = "keep the newest results in a sw.Latest with their key, and calculate with its to_pandas()"


class SendsRunningResults(Node, WarnsAboutGraph):
    """A node whose result replaces the one that it has sent before for the same key."""

    _final: bool | None = None
    """False if the user has said that later nodes should take every version."""

    def _set_final(self, final: bool | None) -> None:
        if final:
            raise GraphError(f"{self!r} has no final results; use a sw.Window, or {_KEEP_THE_NEWEST}")
        self._final = final

    def _key_columns(self) -> Sequence[str]:
        """Return the columns of a result that have its key, if they are known."""
        return ()

    def _warning_about_graph(self, edges: Sequence[Edge]) -> str | None:
        if self._final is not None:
            return None
        reached = edges_after(edges, self.name, None, self._carry_versions)
        problems = dict.fromkeys(filter(None, (self._problem_with_versions(edge.target.node) for edge, _ in reached)))
        if not problems:
            return None
        return (
            f"{self.name} sends running results, and each replaces an earlier one; but {'. Also, '.join(problems)}. "
            f"If you want every version, say so with final=False in {self.name}"
        )

    def _carry_versions(self, edge: Edge, _: None) -> Any:
        """Return STOP unless several versions of a result take this edge as separate items."""
        sender = edge.source.node
        if edge.source.name in ("error", "late") or edge.target.name == "table":  # that of an Enrich replaces by key
            return STOP
        return None if sender is self or _passes_versions_on(sender) else STOP

    def _problem_with_versions(self, node: Node) -> str | None:
        """Return what goes wrong in a node that gets each version, with the remedy; None if nothing does."""
        facts = facts_of(node)
        if facts.keeps == "best" and facts.unique is None:
            names = [*self._key_columns()]
            argument = names[0] if len(names) == 1 else names
            example = f", as in unique={argument!r}" if names else ""
            remedy = f"give {node.name} a unique= that reads the key of a result{example}"
        elif _counts_each_item(facts.aggregates):
            remedy = f"connect {node.name} to the items before {self.name}, or {_KEEP_THE_NEWEST}"
        else:
            return None
        return f"{node.name} takes each version for a new item: {remedy}"


def _passes_versions_on(node: Node) -> bool:
    facts = facts_of(node)
    if facts.sends_versions or facts.aggregates is not None:  # it has results of its own
        return False
    if node.spread == "anywhere" or not facts.depends_on_order:
        return True
    if facts.lineage == "item":
        return not facts.drops  # a Deduplicate or a Take may leave only one version
    return facts.lineage in ("kept items", "joined windows")


def _counts_each_item(how: object) -> bool:
    """Return whether an aggregate may count or add up its items. One that picks a value, such as the last, does not."""
    if not isinstance(how, Fold):
        return how is not None
    if how.parts:
        return any(map(_counts_each_item, how.parts.values()))
    return is_users_fold(how) or how.name in ("count", "sum", "mean", "std", "quantiles")
