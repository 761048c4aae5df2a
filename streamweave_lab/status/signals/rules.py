"""Decide whether the rules of an Expect hold often enough. Findings, the final warning and `verify` use this.

A finding begins when the recent share is clearly below `at_least`, and stays while it is below at all.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Sequence
from dataclasses import replace

from streamweave_lab.graph.values.shares import allowance, is_clearly_below, shortfall_text
from streamweave_lab.helpers.showing import cut_to, how_many
from streamweave_lab.status.document import Status
from streamweave_lab.status.incidents.symptom import Symptom
from streamweave_lab.status.signals.figures import Finding
from streamweave_lab.status.signals.look import StatusLook
from streamweave_lab.status.signals.rule_counts import LATEST_ITEMS, RuleStatus

BROKEN_RULE = "broken rule"
_RECENT_SECONDS = 30.0
_FEWEST_ITEMS = 20
_ENOUGH_ALLOWED = 10
_LONGEST_SECONDS = 900.0
"""The recent items of a slow stream reach back until `_ENOUGH_ALLOWED` of them may be broken, or for this long."""


class Rules:
    """Follows the rules in one run."""

    def __init__(self) -> None:
        self._marks: defaultdict[tuple[str, str], deque[tuple[float, RuleStatus]]] = defaultdict(deque)
        """By node and rule: the times and counts of looks, from where its recent items begin."""
        self._low: dict[str, dict[str, RuleStatus]] = {}
        """By node: the rules that its finding is about."""

    def judge(self, look: StatusLook) -> None:
        """Note the recent shares, and find the nodes with a rule that holds too rarely."""
        for node in look.nodes:
            if recent := [self._recent(node.name, rule, look) for rule in node.rules or () if rule.checked]:
                look.figures[node.name]["recent_shares"] = {rule.name: rule.share for rule in recent}
                standing = self._low[node.name] if (BROKEN_RULE, node.name) in look.standing else {}
                if low := [rule for rule in recent if (is_low if rule.name in standing else _is_clearly_low)(rule)]:
                    # A finding keeps its example, so that its text stays calm enough to read.
                    low = [replace(rule, examples=standing.get(rule.name, rule).examples) for rule in low]
                    self._low[node.name] = {rule.name: rule for rule in low}
                    look.findings.append(Symptom(**vars(finding_of(node.name, low, look.status.taken_at))))

    def _recent(self, node: str, rule: RuleStatus, look: StatusLook) -> RuleStatus:
        marks = self._marks[node, rule.name]
        if not marks or rule.checked < marks[-1][1].checked:  # a shard has gone back
            start = rule if _has_earlier_counts(look.status) else RuleStatus(rule.name, rule.at_least)
            marks = self._marks[node, rule.name] = deque([(0.0, start)])
        if rule.checked > marks[-1][1].checked:
            marks.append((look.at, replace(rule, examples=())))
        while len(marks) > 1 and _is_enough(rule.since(marks[1][1]), look.at - marks[1][0]):
            marks.popleft()
        return rule.since(marks[0][1])


def _has_earlier_counts(status: Status) -> bool:
    """Return whether the counts include items from before a resume, as they do on workers. Those are not recent."""
    return bool(status.shards) and status.checkpoint is not None and status.checkpoint.resumed_from is not None


def _is_enough(recent: RuleStatus, seconds: float) -> bool:
    is_telling = recent.at_least == 1 or allowance(recent.checked, recent.at_least) >= _ENOUGH_ALLOWED
    return recent.checked >= _FEWEST_ITEMS and seconds >= (_RECENT_SECONDS if is_telling else _LONGEST_SECONDS)


def is_low(rule: RuleStatus) -> bool:
    """Return whether the share of a rule is below its `at_least`."""
    return rule.broken > allowance(rule.checked, rule.at_least)


def _is_clearly_low(rule: RuleStatus) -> bool:
    return is_clearly_below(rule.checked, rule.broken, rule.at_least)


def has_worsened(before: RuleStatus, after: RuleStatus) -> bool:
    """Return whether a rule falls short after a change, and did not do so about as much before it."""
    shares = [before.share] if is_low(before) else []
    if is_clearly_below(LATEST_ITEMS, LATEST_ITEMS * (1 - before.latest_share), before.at_least):
        shares.append(before.latest_share)
    # Shares vary, so the broken items must double, or the others must halve.
    bars = [after.at_least, *(max(2 * share - 1, share / 2) for share in shares)]
    return is_clearly_below(after.checked, after.broken, min(bars))


def finding_of(node: str, low: Sequence[RuleStatus], wall: float) -> Finding:
    """Return the finding about these rules of a node. It has the figures of the worst."""
    worst = min(low, key=lambda rule: rule.share)
    example = "".join(f"for {cut_to(each.item, 120)}, {cut_to(each.reason, 160)}" for each in worst.examples[:1])
    others = cut_to(", ".join(repr(rule.name) for rule in low if rule is not worst), 120)
    clauses = (
        f"{node}: {shortfall_text(worst.name, worst.checked, worst.broken, worst.at_least)}",
        example,
        others and f"{how_many(len(low) - 1, 'other rule')} fell short too ({others})",
        "repair the input or the rule, or lower at_least",
    )
    return Finding(BROKEN_RULE, node, "; ".join(filter(None, clauses)), wall, quotes=example or None)
