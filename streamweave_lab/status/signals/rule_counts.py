"""The part of a Status about the rules of an Expect, and how its counts combine."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

LATEST_ITEMS = 20
"""`RuleStatus.latest_share` is a moving average over about so many items."""


@dataclass(frozen=True)
class BrokenItem:
    """An item that broke a rule, as far as the graph's `redact` allows."""

    at: float
    """As wall time in seconds."""
    item: str
    reason: str


@dataclass(frozen=True)
class RuleStatus:
    """One rule of an Expect."""

    name: str
    at_least: float
    checked: int = 0
    broken: int = 0
    latest_share: float = 1.0
    """The share of the very last items for which it held. By this, `verify` knows trouble that has just begun."""
    examples: tuple[BrokenItem, ...] = ()
    """The newest first. After the first few, one is added each second."""

    @property
    def share(self) -> float:
        """The share of the checked items for which it held."""
        return 1 - self.broken / self.checked if self.checked else 1.0

    def since(self, earlier: RuleStatus | None) -> RuleStatus:
        """Return it with the counts since an earlier reading; with all of them if a shard has gone back."""
        if earlier is None or not 0 <= self.broken - earlier.broken <= self.checked - earlier.checked:
            return self
        return replace(self, checked=self.checked - earlier.checked, broken=self.broken - earlier.broken)


def most_examples(rules: int) -> int:
    """Return how many examples each rule keeps in a node with so many rules."""
    return max(1, min(5, 50 // rules))


def added_rules(shards: Sequence[Sequence[RuleStatus]]) -> tuple[RuleStatus, ...]:
    """Return the rules of a whole node, from those on its shards."""
    return tuple(_added(parts, most_examples(len(shards[0]))) for parts in zip(*shards, strict=True))


def _added(parts: Sequence[RuleStatus], most: int) -> RuleStatus:
    examples = sorted((example for each in parts for example in each.examples), key=lambda example: -example.at)
    return replace(
        parts[0],
        checked=sum(each.checked for each in parts),
        broken=sum(each.broken for each in parts),
        latest_share=min(each.latest_share for each in parts),
        examples=tuple(examples[:most]),
    )


def continued_rule(before: RuleStatus, now: RuleStatus) -> RuleStatus:
    """Return a rule of a shard that repeats some items after a takeover, with counts that do not fall."""
    checked, broken = max(before.checked, now.checked), max(before.broken, now.broken)
    return replace(now, checked=checked, broken=broken, examples=now.examples or before.examples)
