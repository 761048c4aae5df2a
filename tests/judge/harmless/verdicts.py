"""Run the program of a seed with and without changes, and judge the differences."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from copy import copy
from dataclasses import replace
from decimal import Decimal
from enum import Enum
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from tests.judge.harmless.changes import CHANGES, NEW_NODES
from tests.judge.harmless.drawing import draw_program
from tests.judge.harmless.program import Program, node_of
from tests.judge.harmless.watching import Seen, watch
from tests.judge.verdicts import ABSOLUTE_ERROR, RELATIVE_ERROR

CHANGES_OF_A_CASE = 2
OF_TYPES = ("data.types_shared", "data.texts_merged", "data.numbers_as_text")
"""The warnings that a CSV column has a type on which earlier programs rely."""


class Outcome(Enum):
    """From the best to the worst."""

    SAME = "the same"
    ROUNDED = "floats differ in their last digits"
    ZERO = "the sum of no values is 0 or 0.0, by the values that its shard has had before"
    UNSEEN = "CSV cells are converted at another place, and no function or sink can tell"
    MERGED = "a node uses the order of a merge"
    WARNED = "CSV types differ, with a warning"
    RETYPED = "a new Select or test for missing values makes a CSV without types convert cells, as the manual says"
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
                verdicts[kind] = Comparison(program, original, changed, watch(changed, inputs)).verdict(kind)
            if len(verdicts) == most:
                break
    return verdicts


class Comparison(NamedTuple):
    program: Program
    before: Seen
    changed: Program
    after: Seen

    def verdict(self, kind: str) -> Verdict:
        """Return the worst difference; of several, the one that is nearest to the sources."""
        outcome, reason = _worst([*self._of_items(), *self._of_diagnosis(kind)])
        if not outcome.passes and kind in NEW_NODES and self.program.reads_csv and self._warns_of_types():
            outcome = Outcome.WARNED
        is_by_name = kind == "idle_step" and not self.changed.nodes["idle"].shows_items
        if outcome is Outcome.ITEMS and is_by_name and self._is_retyped():
            outcome = Outcome.RETYPED
        return Verdict(outcome, reason, self.changed)

    def _is_retyped(self) -> bool:
        """Return whether a CSV without types has other ones now, and nothing before or beside the new step can tell."""
        untyped = [f"{node}.out" for node, call in self.program.nodes.items() if call.is_csv_without_types]
        senders = {port for port, target in self.changed.edges if target == "idle"}
        behind = self.changed.from_on(["idle"])
        ports = self.before.counts.keys() & self.after.counts.keys()
        others = [port for port in ports - senders if node_of(port) not in behind]
        is_converted = any(_converted(self.before.sent[port], self.after.sent[port]) for port in untyped)
        return is_converted and all(self._of_port(port)[0].passes for port in others)

    def _warns_of_types(self) -> bool:
        said = self.before.said | self.after.said
        return any(each.what in OF_TYPES and "types=" in sentence for each, sentence in said.items())

    def _left_to_chance(self) -> set[str]:
        """Return the nodes whose items depend on the order of a merge. A Latest has only the final results."""
        nodes = self.program.from_on(self.program.uses_order & self.changed.merged)
        return {node for node in nodes if self.program.nodes[node].kind != "sw.Latest"}

    def _of_diagnosis(self, kind: str) -> Iterator[tuple[Outcome, str]]:
        in_one_only = self.program.nodes.keys() ^ self.changed.nodes.keys()
        has_failed = self.before.has_failed or self.after.has_failed
        for word, one, other in (("before", self.before, self.after), ("after", self.after, self.before)):
            if has_failed and not one.has_failed:
                continue
            for said, sentence in one.said.items():
                if said in other.said or (said.what in OF_TYPES and self.program.reads_csv and kind in NEW_NODES):
                    continue
                if has_failed or said.node not in in_one_only:
                    by_chance = self._left_to_chance()
                    sums_up_losses = said.what.startswith("losses") and any(node in sentence for node in by_chance)
                    outcome = Outcome.MERGED if said.node in by_chance or sums_up_losses else Outcome.DIAGNOSIS
                    yield outcome, f"only {word}: {said.where} {said.what!r} of {said.node}: {sentence}"

    def _of_items(self) -> Iterator[tuple[Outcome, str]]:
        ports = self.before.counts.keys() & self.after.counts.keys()
        for port in sorted(ports, key=lambda port: ([*self.program.nodes].index(node_of(port)), port)):
            outcome, reason = self._of_port(port)
            if outcome is Outcome.ITEMS and node_of(port) in self._left_to_chance():
                outcome = Outcome.MERGED
            yield outcome, f"{port}: {reason}"

    def _of_port(self, port: str) -> tuple[Outcome, str]:
        if self.before.counts[port] != self.after.counts[port]:
            return Outcome.ITEMS, f"{self.before.counts[port]} items became {self.after.counts[port]}"
        if port not in self.before.sent or port not in self.after.sent:
            return Outcome.SAME, ""
        old, new = self.before.sent[port], self.after.sent[port]
        is_ordered = node_of(port) not in self.changed.merged
        if port in self.before.in_columns | self.after.in_columns:  # columns may lack the fields that nobody reads
            unread = _fields_with(object, old) ^ _fields_with(object, new)
            old, new = _without(unread, old), _without(unread, new)
        outcome, reason = compare(old, new, is_ordered=is_ordered)
        if outcome is Outcome.ZERO and (is_ordered or node_of(port) not in self._behind_sums()):
            outcome = Outcome.ITEMS
        if outcome is Outcome.ITEMS and node_of(port) in self._behind_flat_joins():
            # Such a join fills in the columns that its inputs have shown so far.
            is_alike = compare(_present(old), _present(new), is_ordered=False)[0].passes
            outcome = Outcome.MERGED if is_alike else outcome
        if outcome is Outcome.ITEMS and self.program.reads_csv and not self._is_shown(port):
            converted = _converted(old, new)
            if compare(_without(converted, old), _without(converted, new), is_ordered=is_ordered)[0].passes:
                return Outcome.UNSEEN, reason
        return outcome, reason

    def _behind_flat_joins(self) -> set[str]:
        return self.program.from_on(node for node, call in self.program.nodes.items() if "flat=True" in call.arguments)

    def _behind_sums(self) -> set[str]:
        return self.program.from_on(node for node, call in self.program.nodes.items() if "sw.sum" in call.arguments)

    def _is_shown(self, port: str) -> bool:
        """Return whether a user can look at the items of a port in both programs."""
        is_sink = port in self.program.nodes
        both = (self.program, self.changed)
        return is_sink or all(any(call.shows_items for call in each.receivers(port)) for each in both)


def _fields_with(kind: type, sent: list[Any]) -> set[str]:
    return {name for row, _ in sent if isinstance(row, dict) for name in row if isinstance(row[name], kind)}


def _converted(old: list[Any], new: list[Any]) -> set[str]:
    """Return the fields that have texts, or missing values, in only one of two lists."""
    return {name for kind in (str, type(None)) for name in _fields_with(kind, old) ^ _fields_with(kind, new)}


def _present(sent: list[Any]) -> list[Any]:
    """Return rows without their missing values, and with sorted fields."""

    def present(row: Any) -> Any:
        return {name: row[name] for name in sorted(row) if row[name] is not None}

    return [(present(row) if isinstance(row, dict) else row, time) for row, time in sent]


def _without(names: set[str], sent: list[Any]) -> list[Any]:
    if not names:
        return sent
    return [({name: row[name] for name in row if name not in names}, time) for row, time in sent]


def compare(old: list[Any], new: list[Any], *, is_ordered: bool) -> tuple[Outcome, str]:
    """Compare two lists of the same length by their values and types."""
    if repr(old) == repr(new):
        return Outcome.SAME, ""
    pairs = zip(sorted(old, key=_roughly), sorted(new, key=_roughly), strict=True)
    unequal = [each for pair in pairs for each in _unequal_parts(*pair)]
    if is_ordered and not _worst(_unequal_parts((*old,), (*new,)))[0].passes:
        unequal.append((Outcome.ITEMS, "the order has changed"))
    return _worst(unequal)


def _worst(differences: Iterable[tuple[Outcome, str]]) -> tuple[Outcome, str]:
    return max(differences, key=lambda each: [*Outcome].index(each[0]), default=(Outcome.SAME, ""))


def _roughly(value: Any) -> str:
    if isinstance(value, dict):
        return _roughly(tuple(value.values()))
    if isinstance(value, tuple):
        return " ".join(map(_roughly, value))
    return f"{round(value, 7) + 0:.11g}" if isinstance(value, float) else str(value)


def _unequal_parts(one: Any, other: Any, place: str = "") -> Iterator[tuple[Outcome, str]]:
    if repr(one) == repr(other):
        return
    if type(one) is type(other) is dict and [*one] == [*other]:
        for name in one:
            yield from _unequal_parts(one[name], other[name], f"{place}[{name!r}]")
    elif type(one) is type(other) is tuple and len(one) == len(other):
        for parts in zip(one, other, strict=True):
            yield from _unequal_parts(*parts, place)
    else:
        yield _outcome_of(one, other), f"{place} {one!r} became {other!r}".strip()


def _outcome_of(one: Any, other: Any) -> Outcome:
    are_floats = type(one) is type(other) is float
    if are_floats and math.isclose(one, other, rel_tol=RELATIVE_ERROR, abs_tol=ABSOLUTE_ERROR):
        return Outcome.ROUNDED
    are_numbers = {type(one), type(other)} <= {int, float, Decimal}
    return Outcome.ZERO if are_numbers and one == other == 0 else Outcome.ITEMS
