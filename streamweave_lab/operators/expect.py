"""Expect, which checks rules on the items that pass it.

The node only finds the items that break a rule, and tells its `RuleListener`. The engine's listener counts them, and
`status/signals/rules.py` judges the counts by the clock. A strict node also judges by itself, and only by the positions
of items, so that speed and batch sizes cannot decide whether its run fails.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from typing import Any, Generic

from streamweave_lab.config.tuning import checked_share
from streamweave_lab.errors import BrokenRuleError, GraphError, user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.checked_cells import RuleCells, column_for
from streamweave_lab.graph.fields.expressions import Expression, lit
from streamweave_lab.graph.fields.fields import absent_as_missing
from streamweave_lab.graph.fields.picking import expression_of, predicate_of
from streamweave_lab.graph.fields.settings import Bind, TakesSettings, bound_function
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import with_times
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.on_columns import InColumns, NeedsRows, TakesColumns, items_at
from streamweave_lab.graph.operations.operand_uses import uses_of_inputs
from streamweave_lab.graph.operations.text_tests import sought_texts
from streamweave_lab.graph.port import In, Out, Passage, T
from streamweave_lab.graph.values.casting import cast_value
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.graph.values.shares import allowance, shortfall_text
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.function_base import NOT_VALUES, check_value
from streamweave_lab.operators.reshaping.base import row_of

Outcome = bool | BaseException | None
"""The result of a rule for an item. None stands for a missing value."""

_STRICT_ALLOWANCE = 100
"""A strict node judges a span in which so many items may break a rule. In a shorter one, chance would fail runs."""


class RuleListener:
    """The engine's side of an Expect. This base serves outside a run."""

    def cells(self) -> RuleCells:
        """Return how the rules read the cells of sources of texts, such as CSV files."""
        return RuleCells({}, {})

    def wants(self, port: str) -> bool:
        """Return whether a port is connected."""
        return True

    def watched(self, rule: str, function: Callable[[Any], Any]) -> Callable[[Any], Any]:
        """Return what to call for a rule that is a function."""
        return function

    def note(self, rule: str, items: Sequence[Any], broken: Sequence[int], outcomes: Mapping[int, Outcome]) -> None:
        """Count items, of which those at the indexes `broken` broke a rule. Columns come without `outcomes`."""

    def failure(self, rule: str, error: BrokenRuleError) -> BaseException:
        """Return the exception that fails the run with `error`, and names an item that broke the rule."""
        return error


class Expect(Node, Passage[T, T], TakesSettings, TakesColumns, Generic[T]):
    """Passes every item on unchanged, and counts for each rule the items that break it.

        sw.Expect("checks", positive=sw.col("price") > 0, has_user=sw.col("user").is_not_null(), at_least=0.99)

    A rule is an expression or a function of the item, and holds only if it is true. A missing result or an error breaks
    it. In an expression, a field that the item lacks is a missing value. Rules may also come as a dict, which allows
    any name: `sw.Expect("checks", {"strict": sw.col("mode") == "strict"})`.

    Rules change no item. An expression reads the cell "01067" of a CSV file as a number for itself, unless `types=`
    declares it as text. A cell that it cannot read breaks it.
    A function gets a shallow copy of a dict. A rule that holds without testing anything gets one
    warning: a constant, one that gives no truth value, and one that asks for a field which no item has.

    `at_least` is the share of items for which each rule must hold. If the recent share is clearly lower, the run has
    the finding "broken rule", and `verify` takes back a change that caused it. A script gets one warning, also if the
    share of all its items is too low at the end. `run.status().node("checks").rules` has counts and examples.

    `strict=True` fails the run with a BrokenRuleError, before the first item that breaks a rule passes. With a lower
    `at_least`, it fails at the 101st such item in a span that allows 100, which is 10,000 items for 0.99; or when the
    input ends with too low a share. Such a node runs on one shard. After a resume it goes on counting for each rule
    that has kept its name. `run.tune` can change `at_least` unless the node is strict.

    The port `valid` gets only the items that keep every rule. If it is connected, `out` may stay unconnected. If a rule
    compares a column with a number or a date, and only nodes behind `valid` name it, a source that guesses its type
    leaves a cell such as "abc" to the rule instead of refusing the line. In `broken`, that column is text. A rule may
    be named `valid` too.

    The port `broken` may stay unconnected. For each rule that an item breaks, it gets a dict with the item's fields and
    the name in `rule`. Absent fields that rules read are None there. The item's own field `rule` becomes `rule_`, and
    an item without fields is in `item`.

    Raises: GraphError without a rule, or if `at_least` is not from 0 to 1.
    """

    keeps_times = True

    in_: In[T]
    out: Out[T]
    broken: Out[dict[str, Any]]
    valid: Out[T]

    def __init__(
        self,
        name: str,
        by_name: Mapping[str, Callable[[T], object] | str] | None = None,
        /,
        *,
        at_least: float = 1.0,
        strict: bool = False,
        **rules: Callable[[T], object] | str,
    ) -> None:
        super().__init__(name)
        as_dict = "a rule of that name goes into a dict, as the second argument"
        try:
            self.at_least = checked_share(at_least)
        except ValueError as error:
            raise GraphError(f"{self!r}: at_least= {error}, not {show(at_least, 80)}; {as_dict}") from None
        if not isinstance(strict, bool):
            raise GraphError(f"{self!r}: strict= must be True or False, not {show(strict, 80)}; {as_dict}")
        self.strict = strict
        self._rules = {rule: predicate_of(self, rule, each) for rule, each in self._named(by_name, rules).items()}
        self._fields = tuple(sorted({name for each in self._rules.values() for name in Read(each).fields or ()}))
        self._has_history = strict and self.at_least < 1
        self.spread = "together" if self._has_history else "anywhere"

    def _named(self, by_name: object, rules: dict[str, Any]) -> dict[str, Any]:
        """Return the rules of the dict and of the keywords. Raises: GraphError."""
        given = {} if by_name is None else by_name
        if not isinstance(given, Mapping) or {isinstance(rule, str) for rule in (*given, *rules)} != {True}:
            raise GraphError(f'{self!r} needs rules with names, such as positive=sw.col("price") > 0')
        if twice := rules.keys() & given.keys():
            raise GraphError(f"{self!r} has two rules named {min(twice)!r}; rename one")
        return {**given, **rules}

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=tuple(Read(each, Use.TRUTH) for each in self._rules.values()),
            sends="items",
            multiplies=False,
            depends_on_order=False,
            lineage="item",
            traits=("checks rules",),
            rules=tuple(self._rules),
            optional_ports=("broken",),
            gate="valid",
        )

    def _bind_expressions(self, bind: Bind) -> None:
        self._rules = {rule: bound_function(each, bind) for rule, each in self._rules.items()}

    def _tunable_arguments(self) -> dict[str, float | None]:
        return {} if self.strict else self._plain_arguments("at_least")

    def opened(self) -> None:
        """Begin without a history."""
        rules = self._rules if self.strict else ()
        self._history: dict[str, Any] = {rule: {"checked": 0, "broken": 0, "positions": []} for rule in rules}
        """For `strict`, by rule: the counts of the items that have passed, and where the latest broken ones were."""

    def snapshot(self) -> Any:
        """Return the history by which a strict node judges."""
        return deepcopy(self._history) if self._has_history else None

    def restore(self, state: Any) -> None:
        """Continue the history of the rules that the node still has."""
        if state and self._has_history:
            self._history |= {rule: deepcopy(state[rule]) for rule in self._rules if rule in state}

    def on_batch(self, port: str, batch: Batch) -> None:
        """Check all rules, and send the items on."""
        read = self._listener().cells().rows(batch.items)
        outcomes = {rule: self._unmet(rule, read) for rule in self._rules}
        broken = {rule: list(each) for rule, each in outcomes.items()}
        if self._fatal_error(broken) is None:
            self._count(batch.items, broken, outcomes)
            self._pass(batch.items, batch.times, broken)
            return
        # Singly, so that the run fails exactly at its item, and a resume can continue there.
        for index, (item, time) in enumerate(with_times(self, batch.items, batch.times)):
            broken = {rule: [0] if index in each else [] for rule, each in outcomes.items()}
            self._count([item], broken, {rule: {0: each.get(index)} for rule, each in outcomes.items()})
            if error := self._fatal_error(broken):
                self.reject(item, error, time)
            else:
                self._pass([item], None if time is None else [time], broken)

    def _fields_tested(self) -> frozenset[str]:
        expressions: Any = map(expression_of, self._rules.values())
        return frozenset(self._fields).difference(*map(_fields_with_values, expressions))

    def _ports_with_columns(self) -> tuple[str, str]:
        return ("out", "valid")

    def _take_columns(self, columns: Any, times: Any) -> None:
        from streamweave_lab.columns.derived import assigned
        from streamweave_lab.columns.evaluation import rows_unless

        broken = {}
        read = _with_values(columns, self._listener().cells())
        for rule, predicate in self._rules.items():
            expression: Any = expression_of(predicate)
            names = columns.block.names if columns.block.has_dicts else None
            absent = {name: lit(None) for name in expression.fields if names and name not in names}
            broken[rule] = rows_unless(expression, assigned(read, absent) if absent else read).tolist()
        if self._fatal_error(broken):
            raise NeedsRows("an item breaks a strict rule")
        self._count(columns, broken, {})
        self._pass(columns, times, broken)

    def finished(self) -> None:
        """Fail a strict node if a rule has held for too few of all items."""
        for rule, past in self._history.items():
            if past["broken"] > allowance(past["checked"], self.at_least):
                raise self._listener().failure(rule, self._error(rule, past["checked"], past["broken"]))

    def _unmet(self, rule: str, items: Sequence[Any]) -> dict[int, Outcome]:
        """Return the outcome for each item that breaks a rule, by its index."""
        predicate = self._rules[rule]
        if expression_of(predicate) is None:
            predicate = self._listener().watched(rule, predicate)
            items = [item.copy() if type(item) is dict else item for item in items]  # it may change what it gets
        unmet: dict[int, Outcome] = {}
        equated = self._listener().cells().equated.get(rule, ())
        with absent_as_missing():
            for index, item in enumerate(items):
                try:
                    for name in equated:
                        if type(item) is dict and type(item.get(name)) is str:
                            raise ValueError(f"the text in {show(name, 80)} cannot be read as a value")
                    if (result := predicate(item)) is True:
                        continue
                    if type(result) in NOT_VALUES:
                        check_value(self, rule, result)
                    if is_missing(result):
                        unmet[index] = None
                    elif not result:
                        unmet[index] = False
                except user_failure() as error:
                    unmet[index] = error.with_traceback(None)  # its frames would keep the batch alive
        return unmet

    def _fatal_error(self, broken: Mapping[str, list[int]]) -> BrokenRuleError | None:
        """Return the error if the next items, which are broken at these indexes, fail a strict node."""
        allowed = _STRICT_ALLOWANCE if self._has_history else 0
        for rule, past in self._history.items():
            positions = [*past["positions"], *(past["checked"] + index for index in broken[rule])]
            for first, last in zip(positions, positions[allowed:], strict=False):
                span = last - first + 1 if allowed else last + 1
                if allowance(span, self.at_least) <= allowed:
                    return self._error(rule, span, allowed + 1)
        return None

    def _error(self, rule: str, checked: int, broken: int) -> BrokenRuleError:
        remedy = "repair the input or the rule, lower at_least, or leave out strict=True"
        return BrokenRuleError(f"{shortfall_text(rule, checked, broken, self.at_least)}; {remedy}")

    def _count(self, items: Any, broken: Mapping[str, list[int]], outcomes: Mapping[str, dict[int, Outcome]]) -> None:
        listener = self._listener()
        for rule, indexes in broken.items():
            listener.note(rule, items, indexes, outcomes.get(rule, {}))

    def _pass(self, items: Any, times: Any, broken: Mapping[str, list[int]]) -> None:
        """Send items, and those that break a rule also by `broken`."""
        for rule, past in self._history.items():
            past["positions"] += [past["checked"] + index for index in broken[rule]]
            del past["positions"][:-_STRICT_ALLOWANCE]
            past["checked"] += len(items)
            past["broken"] += len(broken[rule])
        listener = self._listener()
        if listener.wants("out"):
            self.send("out", items, times)
        if listener.wants("valid"):
            self.send("valid", *_without(items, times, {index for each in broken.values() for index in each}))
        if any(broken.values()) and listener.wants("broken"):
            pairs = sorted(((index, rule) for rule in broken for index in broken[rule]), key=lambda pair: pair[0])
            indexes, rules = zip(*pairs, strict=True)
            rows = [*map(self._broken_row, rules, items_at(items, indexes))]
            self.send("broken", rows, None if times is None else items_at(times, indexes))

    def _listener(self) -> RuleListener:
        watchers = getattr(self._outbox, "watchers", ())
        return next((each for each in watchers if isinstance(each, RuleListener)), RuleListener())

    def _broken_row(self, rule: str, item: Any) -> dict[str, Any]:
        """Return a flat row, which fits a table, and the `redact` that was written for the items."""
        try:
            fields = row_of(item)
        except user_failure():
            fields = {"item": item}
        for name in self._fields:  # a table takes its columns from the first row, which may lack just these
            fields.setdefault(name, None)
        for name, reader in self._listener().cells().readers.items():
            if reader.is_gated and fields[name] is not None:  # a table's column has one type
                fields[name] = cast_value(fields[name], "str")
        if "rule" in fields:
            fields = {f"{name}_" if str(name).rstrip("_") == "rule" else name: value for name, value in fields.items()}
        return {"rule": rule, **fields}


def _with_values(columns: Any, cells: RuleCells) -> Any:
    """Do on columns what `RuleCells.rows` does. Raises: NeedsRows."""
    from streamweave_lab.columns.cells import plain_numbers
    from streamweave_lab.operators.map_batches.formats import with_cells

    for name, reader in cells.readers.items():
        if column_for(name, columns.names) != name:
            raise NeedsRows(f"the header spells {name!r} in another way")
        if name in columns.names and (reader.wants_text or columns.block.has_texts(name)):
            if (quickly := plain_numbers(columns, name, reader.values)) is not None:
                columns = quickly
                continue
            values = [*reader.values(texts := columns.cells([name])[name])]
            if any(name in each for each in cells.equated.values()) and str in map(type, values):
                raise NeedsRows(f"a rule cannot read some cells of {name!r}")
            columns = columns if values == texts else with_cells(columns, name, values)
    return columns


def _without(items: Any, times: Any, indexes: set[int]) -> tuple[Any, Any]:
    """Return the items and times of a batch, as lists or columns, but for some."""
    if not indexes:
        return items, times
    if not isinstance(items, InColumns):
        kept = [index for index in range(len(items)) if index not in indexes]
        return items_at(items, kept), times and items_at(times, kept)
    import numpy as np

    columns: Any = items
    places = np.delete(np.arange(len(columns)), [*indexes])
    return columns.at(places), times and times.at(places)


def _fields_with_values(expression: Expression, use: Use = Use.TRUTH) -> set[str]:
    """Return the fields of which an expression needs more than whether they are missing, or equal some texts."""
    if sought_texts(expression):
        return set()
    if expression._is_field:
        return set() if use is Use.TESTS_MISSING else {*expression.fields}
    return {name for part in uses_of_inputs(expression, Use.VALUE) for name in _fields_with_values(*part)}
