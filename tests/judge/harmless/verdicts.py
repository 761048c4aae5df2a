"""Run the program of a seed with and without changes, and judge the differences."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from copy import copy
from dataclasses import dataclass, replace
from decimal import Decimal
from enum import Enum
from functools import cached_property
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from tests.judge.harmless.cells import OF_TYPES, TypeWarning, spells, type_warnings, values_of
from tests.judge.harmless.changes import CHANGES
from tests.judge.harmless.drawing import draw_program
from tests.judge.harmless.program import Program, node_of
from tests.judge.harmless.watching import Said, Seen, watch
from tests.judge.verdicts import ABSOLUTE_ERROR, RELATIVE_ERROR

CHANGES_OF_A_CASE = 2
LACKING = Ellipsis
"""Stands for the value of a field that a row does not have."""


class Outcome(Enum):
    """From the best to the worst."""

    SAME = "the same for every function and sink"
    ROUNDED = "floats differ in their last digits"
    MERGED = "a node uses the order of a merge"
    WARNED = "CSV cells have another type, and a warning names that column or the node that gets them"
    ZERO = "on shards, the column of a sum has an equal zero of another type: 0 for 0.0"
    CONVERTED = "a new Select or test for missing values converts a sink's cells, and the Status names that column"
    DIAGNOSIS = "the DIAGNOSIS differs"
    ITEMS = "the ITEMS differ"

    @property
    def passes(self) -> bool:
        return self not in (Outcome.DIAGNOSIS, Outcome.ITEMS)


class Verdict(NamedTuple):
    outcome: Outcome
    reason: str
    changed: Program


def judge(seed: int, kinds: Sequence[str] = tuple(CHANGES), most: int = CHANGES_OF_A_CASE) -> dict[str, Verdict]:
    """Return the verdicts on at most `most` kinds of changes. Each is made to the original program."""
    program, verdicts = draw_program(seed), {}
    with TemporaryDirectory() as folder:
        inputs = program.save(Path(folder))
        original = watch(program, inputs)
        for kind in Random(f"kinds {seed}").sample(kinds, len(kinds)):
            changed = replace(program, nodes=copy(program.nodes), edges=[*program.edges], before=[*program.before])
            CHANGES[kind](changed, Random(f"{kind} {seed}"), original)
            if changed != program:
                verdicts[kind] = Comparison(program, original, changed, watch(changed, inputs)).verdict()
            if len(verdicts) == most:
                break
    return verdicts


class Difference(NamedTuple):
    """Two values that stand in the same place. `field` is the innermost field of that place."""

    field: str | None
    old: Any
    new: Any

    def __str__(self) -> str:
        return f"{self.field or 'an item'}: {self.old!r} became {self.new!r}"

    @property
    def is_rounding(self) -> bool:
        are_floats = type(self.old) is type(self.new) is float
        return are_floats and math.isclose(self.old, self.new, rel_tol=RELATIVE_ERROR, abs_tol=ABSOLUTE_ERROR)

    @property
    def is_of_zeros(self) -> bool:
        return {type(self.old), type(self.new)} <= {int, float, Decimal} and self.old == self.new == 0

    @property
    def is_conversion(self) -> bool:
        """Whether one is a text, and the other the value that it spells."""
        return spells(self.old, self.new) or spells(self.new, self.old)


@dataclass
class Comparison:
    program: Program
    before: Seen
    changed: Program
    after: Seen

    def verdict(self) -> Verdict:
        """Return the worst difference; of several, the one that is nearest to the sources."""
        return Verdict(*_worst([*self._of_items(), *self._of_diagnosis()]), self.changed)

    # --- Items ---

    @cached_property
    def _differences(self) -> dict[tuple[str, str], list[Difference]]:
        """Return what differs on each edge of the original, and in each sink. A sink stands as an edge to itself."""
        found = {}
        for port, target in [*self.program.edges, *((node, node) for node in self.program.nodes)]:
            has_new_step = port != target and {(port, "idle"), ("idle.out", target)} <= {*self.changed.edges}
            new_port = "idle.out" if has_new_step else port
            if port in self.before.counts and new_port in self.after.counts:
                found[port, node_of(target)] = self._differences_between(port, new_port, node_of(target))
        return dict(sorted(found.items(), key=lambda each: [*self.program.nodes].index(node_of(each[0][0]))))

    def _differences_between(self, port: str, new_port: str, receiver: str) -> list[Difference]:
        if self.before.counts[port] != self.after.counts[new_port]:
            return [Difference("the number of items", self.before.counts[port], self.after.counts[new_port])]
        if port not in self.before.sent or new_port not in self.after.sent:  # the next port that is known shows them
            return []
        old, new = self.before.sent[port], self.after.sent[new_port]
        if (port in self.before.in_columns or new_port in self.after.in_columns) and not self._shows(receiver):
            unread = _fields(old) ^ _fields(new)  # columns lack the fields that no later node reads
            old, new = _without(unread, old), _without(unread, new)
        return differences(old, new, is_ordered=node_of(port) not in self.changed.merged)

    def _shows(self, node: str) -> bool:
        """Return whether a node is in both programs, and hands the items that it gets to a function or keeps them."""
        return node in self.changed.nodes and self.program.nodes[node].shows_items

    def _of_items(self) -> Iterator[tuple[Outcome, str]]:
        for (port, receiver), found in self._differences.items():
            for each in found:
                yield self._outcome_of(each, node_of(port), receiver), f"{port} >> {receiver}, {each}"

    def _outcome_of(self, difference: Difference, sender: str, receiver: str) -> Outcome:
        if difference.is_rounding:
            return Outcome.ROUNDED
        if difference.is_conversion and self.program.reads_csv and not self._shows(receiver):
            return Outcome.SAME  # whatever the receiver makes of the cell is judged behind it
        if sender in self._left_to_chance or self._fills_in(difference, sender):
            return Outcome.MERGED
        if sender in self._behind_warned_nodes or (difference.is_conversion and self._is_warned_of(difference)):
            return Outcome.WARNED
        if difference.is_of_zeros and "shards=" in self.changed.run and self._is_of_a_sum(difference, sender):
            return Outcome.ZERO
        if difference.is_conversion and self._asks_for_values(receiver) and self._is_reported(difference):
            return Outcome.CONVERTED
        return Outcome.ITEMS

    @cached_property
    def _left_to_chance(self) -> set[str]:
        """The nodes whose items depend on the order of a merge. A Latest has only the final results."""
        nodes = self.program.from_on(self.program.uses_order & self.changed.merged)
        return {node for node in nodes if self.program.nodes[node].kind != "sw.Latest"}

    def _fills_in(self, difference: Difference, sender: str) -> bool:
        """Return whether a flat join has added None for a column that an input has shown by now on its shard."""
        joins = (node for node, call in self.program.nodes.items() if "flat=True" in call.arguments)
        is_filled = (difference.old, difference.new) in ((None, LACKING), (LACKING, None))
        return is_filled and sender in self.program.from_on(joins)

    def _is_of_a_sum(self, difference: Difference, sender: str) -> bool:
        """Return whether this is the column of a sum in the node that makes it, or such a column differs before it."""
        sums = {
            (node_of(port), each.field)
            for (port, _), found in self._differences.items()
            for each in found
            if each.is_of_zeros and self.program.nodes[node_of(port)].sums_into(each.field)
        }
        earlier = {node for node, _ in sums} - {sender}
        return (sender, difference.field) in sums or sender in self.program.from_on(earlier)

    def _asks_for_values(self, receiver: str) -> bool:
        """Return whether this is a sink without a function, behind a new step that makes a CSV convert its cells."""
        step, sink = self.changed.nodes.get("idle"), self.program.nodes[receiver]
        is_untyped = any(call.is_csv_without_types for call in self.program.nodes.values())
        is_behind_step = bool(step) and not step.shows_items and receiver in self.changed.from_on(["idle"])
        return is_untyped and is_behind_step and not sink.has_function

    def _is_reported(self, difference: Difference) -> bool:
        return not self.after.guessed.isdisjoint(self._columns_of(difference))

    # --- Warnings about types ---

    @cached_property
    def _warnings(self) -> list[TypeWarning]:
        said = [*self.before.said.items(), *self.after.said.items()]
        return [each for one, sentences in said if one.what in OF_TYPES for each in type_warnings(one.node, sentences)]

    def _is_warned_of(self, difference: Difference) -> bool:
        """Return whether a warning names this column; or, for a field that a node has made, one that has this cell."""
        named = {column for each in self._warnings for column in each.columns}
        return not named.isdisjoint(self._columns_of(difference))

    def _columns_of(self, difference: Difference) -> set[str | None]:
        """Return the columns of CSV files from which a converted value may come."""
        sources = [f"{node}.out" for node, call in self.program.nodes.items() if call.kind.endswith(".CSV")]
        rows = [row for port in sources for seen in (self.before, self.after) for row in seen.items(port)]
        if any(difference.field in row for row in rows):
            return {difference.field}
        return {name for row in rows for name, cell in row.items() if cell in (difference.old, difference.new)}

    @cached_property
    def _behind_warned_nodes(self) -> set[str]:
        """The nodes from those on that get other cells, in a column that a warning names."""
        converted = [
            (receiver, each)
            for (_, receiver), found in self._differences.items()
            for each in found
            if each.is_conversion
        ]
        warned = [node for node, each in converted if self._is_warned_of(each) and self._reads(node, each.field)]
        if self.before.has_failed or self.after.has_failed:  # no cells are known
            warned += [each.node for each in self._warnings]
        return self.program.from_on(warned)

    def _reads(self, node: str, field: str | None) -> bool:
        call = self.program.nodes[node]
        return call.has_function or (call.kind != "sw.Select" and call.names(field))

    def _is_needed(self, warning: TypeWarning) -> bool:
        """Return whether a warning that only one run gives is about what a new node gets, or cells that differ."""
        in_one_only = self.program.nodes.keys() ^ self.changed.nodes.keys()
        calls = [(self.program.nodes | self.changed.nodes)[node] for node in in_one_only]
        looks_at_column = any(call.shows_items or any(map(call.names, warning.columns)) for call in calls)
        behind = in_one_only & (self.program.from_on([warning.node]) | self.changed.from_on([warning.node]))
        feeds_function = any((self.program.nodes | self.changed.nodes)[node].has_function for node in behind)
        is_of_receiver = feeds_function and not warning.is_of_labels and self.changed.has_senders(warning.node)
        if warning.node in in_one_only or is_of_receiver or (warning.is_of_labels and looks_at_column):
            return True
        converted = (each for found in self._differences.values() for each in found if each.is_conversion)
        return any(not warning.columns.isdisjoint(self._columns_of(each)) for each in converted)

    # --- The diagnosis ---

    def _of_diagnosis(self) -> Iterator[tuple[Outcome, str]]:
        in_one_only = self.program.nodes.keys() ^ self.changed.nodes.keys()
        has_failed = self.before.has_failed or self.after.has_failed
        for word, one, other in (("before", self.before, self.after), ("after", self.after, self.before)):
            if has_failed and not one.has_failed:  # the failure of the other run is the difference
                continue
            for said, sentences in one.said.items():
                if said not in other.said and (has_failed or said.node not in in_one_only):
                    reason = f"only {word}: {said.where} {said.what!r} of {said.node}: {sentences}"
                    yield self._outcome_of_saying(said, sentences), reason

    def _outcome_of_saying(self, said: Said, sentences: str) -> Outcome:
        for nodes, outcome in ((self._left_to_chance, Outcome.MERGED), (self._behind_warned_nodes, Outcome.WARNED)):
            if said.node in nodes or (said.what.startswith("losses") and any(node in sentences for node in nodes)):
                return outcome
        is_of_types = any(event in f"{said.what} {sentences}" for event in OF_TYPES)  # `diagnose` quotes the events
        if is_of_types and all(map(self._is_needed, type_warnings(said.node, sentences))):
            return Outcome.WARNED
        return Outcome.DIAGNOSIS


def _fields(sent: list[Any]) -> set[str]:
    return {name for row, _ in sent if isinstance(row, dict) for name in row}


def _without(names: set[str], sent: list[Any]) -> list[Any]:
    if not names:
        return sent
    return [({name: row[name] for name in row if name not in names}, time) for row, time in sent]


def differences(old: list[Any], new: list[Any], *, is_ordered: bool) -> list[Difference]:
    """Compare two lists of the same length by their values and types."""
    if repr(old) == repr(new):
        return []
    if not is_ordered:
        old, new = sorted(old, key=_roughly), sorted(new, key=_roughly)
    return [*_unequal_parts((*old,), (*new,))]


def _worst(differences: Iterable[tuple[Outcome, str]]) -> tuple[Outcome, str]:
    return max(differences, key=lambda each: [*Outcome].index(each[0]), default=(Outcome.SAME, ""))


def _roughly(value: Any) -> str:
    """Return a key by which rows keep their order whether their cells are converted, rounded or filled in."""
    if isinstance(value, dict):
        return _roughly(tuple(value[name] for name in sorted(value)))
    if isinstance(value, tuple):
        return " ".join(filter(None, map(_roughly, value)))
    if isinstance(value, str):
        value = values_of(value)[0]
    if isinstance(value, float | int | Decimal) and abs(value) < 1e15:
        return f"{round(float(value), 7) + 0:.11g}"
    return "" if value is None else str(value)


def _unequal_parts(one: Any, other: Any, field: str | None = None) -> Iterator[Difference]:
    if repr(one) == repr(other):
        return
    if type(one) is type(other) is dict:
        for name in one | other:
            yield from _unequal_parts(one.get(name, LACKING), other.get(name, LACKING), name)
        if one.keys() == other.keys() and [*one] != [*other]:
            yield Difference("the order of the fields", [*one], [*other])
    elif type(one) is type(other) is tuple and len(one) == len(other):
        for parts in zip(one, other, strict=True):
            yield from _unequal_parts(*parts, field)
    else:
        yield Difference(field, one, other)
