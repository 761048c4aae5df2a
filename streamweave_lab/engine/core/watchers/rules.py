"""Count for each rule of an Expect the items that broke it, and keep a few of them as text."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING, Any, cast

from streamweave_lab.engine.core.runners.base import NodeFailed
from streamweave_lab.engine.core.watchers.watcher import Watcher
from streamweave_lab.errors import BrokenRuleError, user_failure
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.code.instructions import with_inner
from streamweave_lab.graph.fields.fields import absent_as_missing, field_reader, names_in
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.graph.on_columns import items_at
from streamweave_lab.operators.expect import Expect, Outcome, RuleListener
from streamweave_lab.showing import show
from streamweave_lab.status.signals.rule_counts import LATEST_ITEMS, BrokenItem, RuleStatus, most_examples

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.base import RunnerBase
    from streamweave_lab.engine.core.turns import Core
    from streamweave_lab.engine.events.item_texts import ItemTexts

_LONGEST_ITEM = 500
_SHORT_VALUE = 40
_PORT_ADVICE = re.compile("; (filter out such items, )?or connect the port error")
"""Errors of expressions end like this, but an Expect has no such port."""


def watch_rules(core: Core) -> None:
    """Attach a watcher to each node with rules."""
    for runner in core.runners:
        if runner.facts.rules:
            runner.attach(RuleWatch(runner))


def _fields_named_by(function: Any, item: Any) -> list[str]:
    """Return the fields of an item whose names occur in the code of a function. It probably reads those."""
    words = {word for code in with_inner(function.__code__) for word in (*code.co_consts, *code.co_names)}
    return [name for name in names_in(item) if name in words]


@dataclass
class _Count:
    """The figures of a `RuleStatus`, and when its newest example was added, by the monotonic clock."""

    checked: int = 0
    broken: int = 0
    latest_share: float = 1.0
    examples: tuple[BrokenItem, ...] = ()
    added_at: float = -inf


class RuleWatch(Watcher, RuleListener):
    """The counts and examples of one node."""

    texts: ItemTexts | None = None
    """The run sets this. Without it, as in a rehearsal, no examples are kept."""

    def __init__(self, runner: RunnerBase) -> None:
        self._runner = runner
        self._node = cast(Expect[Any], runner.node)
        self._counts = {rule: _Count() for rule in runner.facts.rules}
        self._most = most_examples(len(self._counts))
        self._firsts: dict[str, Any] = {}
        """By rule: the first item that broke it."""

    def wants_broken(self) -> bool:
        """Return whether the port `broken` is connected."""
        return bool(self._runner.outs.get("broken"))

    def note(self, rule: str, items: Sequence[Any], broken: Sequence[int], outcomes: Mapping[int, Outcome]) -> None:
        """Count a batch. Keep the first broken items, and after that one a second, because making texts is slow."""
        count, clock = self._counts[rule], self._runner.core.clock
        count.checked += len(items)
        count.broken += len(broken)
        weight = 1 - (1 - 1 / LATEST_ITEMS) ** len(items)
        count.latest_share += weight * (1 - len(broken) / max(1, len(items)) - count.latest_share)
        if not broken or (texts := self.texts) is None:
            return
        wanted = broken[: max(self._most - len(count.examples), clock.now() - count.added_at >= 1)]
        for index, item in zip(wanted, items_at(items, wanted), strict=True):
            self._firsts.setdefault(rule, item)
            outcome = outcomes[index] if outcomes else self._node._unmet(rule, [item]).get(0)
            shown = texts.item(f"{self._node.name}.in", item, _LONGEST_ITEM)
            example = BrokenItem(clock.wall(), shown, self._reason(texts, rule, item, outcome))
            count.examples, count.added_at = (example, *count.examples)[: self._most], clock.now()

    def _reason(self, texts: ItemTexts, rule: str, item: Any, outcome: Outcome) -> str:
        """Return why an item broke a rule, with the fields that it reads: the text of a wide item may lack them."""
        reason = "the result is missing" if outcome is None else "the result is false"
        test = self._node._rules[rule]
        expression = expression_of(test)
        if isinstance(outcome, BaseException):
            reason = f"the rule raised {_PORT_ADVICE.sub('', texts.error(outcome))}"
        # The error of an expression names the field by itself.
        if texts.redact is not show_item or (expression is not None and isinstance(outcome, BaseException)):
            return reason
        try:
            with absent_as_missing():
                names = _fields_named_by(test, item) if expression is None else expression.fields
                values = {name: field_reader(name)(item) for name in names}
            if absent := [name for name in values if values[name] is None and name not in names_in(item)]:
                return f"{reason}, and the item has no field {show(absent[0], 80)}"
        except user_failure():  # a property may raise, and not every function has code
            return reason
        # Long values come last, so that they push no other field out of the text.
        ordered = dict(sorted(values.items(), key=lambda pair: len(show(pair[1])) > _SHORT_VALUE))
        return f"{reason} with {texts.item('', ordered)}" if values else reason

    def failure(self, rule: str, error: BrokenRuleError) -> BaseException:
        """Return the exception that fails the run at the first item that broke the rule, if that was in this run."""
        return NodeFailed(Failure(self._node.name, self._firsts[rule], error)) if rule in self._firsts else error

    def signals(self, now: float) -> Mapping[str, Any]:
        """Return the rules."""
        return {"rules": self.rules()}

    def rules(self) -> tuple[RuleStatus, ...]:
        """Return the status of each rule. From any thread."""
        return tuple(map(self._status_of, self._counts))

    def _status_of(self, rule: str) -> RuleStatus:
        count = self._counts[rule]
        broken = count.broken  # first, so that it is never above `checked`
        return RuleStatus(rule, self._node.at_least, count.checked, broken, count.latest_share, count.examples)

    def counts(self) -> dict[str, dict[str, int]]:
        """Return the counts for the checkpoint of a shard."""
        return {name: {rule: vars(each)[name] for rule, each in self._counts.items()} for name in ("checked", "broken")}

    def continue_from(self, saved: Mapping[str, Any]) -> None:
        """Go on from the `counts` of another worker."""
        for rule, count in self._counts.items():
            count.checked, count.broken = (saved.get(name, {}).get(rule, 0) for name in ("checked", "broken"))
