"""Count for each rule of an Expect the items that broke it, and keep a few of them as text."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING, Any, cast

from streamweave_lab.engine.core.runners.base import NodeFailed
from streamweave_lab.engine.core.watchers.idle_rules import FIRST_ITEMS, IdleRule
from streamweave_lab.engine.core.watchers.watcher import Watcher
from streamweave_lab.errors import BrokenRuleError, user_failure
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.code.instructions import with_inner
from streamweave_lab.graph.fields.checked_cells import RuleCells, cells_at
from streamweave_lab.graph.fields.fields import absent_as_missing, field_reader, names_in
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.fields.uses import GivesTexts
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.graph.on_columns import items_at
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.expect import Expect, Outcome, RuleListener
from streamweave_lab.status.signals.rule_counts import LATEST_ITEMS, BrokenItem, RuleStatus, most_examples

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.base import RunnerBase
    from streamweave_lab.engine.core.turns import Core
    from streamweave_lab.engine.events.item_texts import ItemTexts

_LONGEST_ITEM = 500
_SHORT_VALUE = 40
_PATIENCE_SECONDS = 5.0
_FEWEST_ITEMS = 20
"""Before its input ends, a node waits so long and for so many items until it says that a rule tests nothing."""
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
        self._idle: dict[str, IdleRule] | None = None
        """The rules that may still prove to test nothing. It is made at the first item, when settings have values."""
        self._began = inf
        self._cells = RuleCells({}, {})

    def cells(self) -> RuleCells:
        """Return how the rules read cells. A change of a setting gives the node new rules."""
        if self._cells.rules is not self._node._rules:
            core = cast("Core", self._runner.core)
            origins: dict[str, Any] = {}
            graph = core.graph._whole or core.graph  # a shard may lack the source
            for name, uses in {**graph._field_uses, **core.field_uses}.items():
                running = core.by_name[name].node if name in core.by_name else None
                running = getattr(running, "_stands_for", running)  # in a preview
                source = running if isinstance(running, GivesTexts) else graph[name]
                origins |= dict.fromkeys(cells_at(self._node.name, uses), (source, uses))
            self._cells = RuleCells(self._node._rules, origins)
        return self._cells

    def wants(self, port: str) -> bool:
        """Return whether a port is connected."""
        return bool(self._runner.outs.get(port))

    def watched(self, rule: str, function: Callable[[Any], Any]) -> Callable[[Any], Any]:
        """Return what to call for a rule that is a function."""
        idle = self._idle_rules().get(rule)
        return idle.call if idle and self._counts[rule].checked < FIRST_ITEMS else function

    def _idle_rules(self) -> dict[str, IdleRule]:
        if self._idle is None:
            self._idle = {rule: IdleRule(test) for rule, test in self._node._rules.items()}
            self._began = self._runner.core.clock.now()
        return self._idle

    def _judge_idle(self, rule: str, *, has_ended: bool) -> None:
        """Warn if a rule has proved to test nothing. One that no item has kept is reported as broken instead."""
        count = self._counts[rule]
        is_whole = self._node.name not in self._runner.core.graph._divided  # else other shards may have seen more
        is_enough = count.checked >= FIRST_ITEMS or (has_ended and (is_whole or count.checked >= _FEWEST_ITEMS))
        problem = self._idle_rules()[rule].problem(has_broken=count.broken > 0, has_seen_enough=is_enough)
        if problem and count.broken < count.checked:
            self._runner.tell("data.idle_rule", f"{self._node.name}: the rule {rule!r} {problem}", "warning")
        if problem or is_enough:
            del self._idle_rules()[rule]

    def input_ended(self) -> None:
        """Warn of the rules that have tested nothing."""
        for rule in [*(self._idle or ())]:
            self._judge_idle(rule, has_ended=True)

    def note(self, rule: str, items: Sequence[Any], broken: Sequence[int], outcomes: Mapping[int, Outcome]) -> None:
        """Count a batch. Keep the first broken items, and after that one a second, because making texts is slow."""
        count, clock = self._counts[rule], self._runner.core.clock
        first = slice(max(0, FIRST_ITEMS - count.checked))
        count.checked += len(items)
        count.broken += len(broken)
        if idle := self._idle_rules().get(rule):
            if self.cells().readers:  # the header may spell a field in another way
                idle.look(self.cells().rows([*items[:1]]), list)
            idle.look(items, lambda: self.cells().rows([*items[first]]))
            if count.checked >= _FEWEST_ITEMS and clock.now() - self._began >= _PATIENCE_SECONDS:
                self._judge_idle(rule, has_ended=False)
        weight = 1 - (1 - 1 / LATEST_ITEMS) ** len(items)
        count.latest_share += weight * (1 - len(broken) / max(1, len(items)) - count.latest_share)
        if not broken or (texts := self.texts) is None:
            return
        wanted = broken[: max(self._most - len(count.examples), clock.now() - count.added_at >= 1)]
        for index, item in zip(wanted, items_at(items, wanted), strict=True):
            self._firsts.setdefault(rule, item)
            outcome = outcomes[index] if outcomes else self._node._unmet(rule, self.cells().rows([item])).get(0)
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
