"""Resume a Window or Reduce with added or removed aggregates, and report when a new one becomes complete.

Aggregates are matched by their names, which `made_with` has saved in their order. The node converts its own state, as
soon as that is decoded. Those that keep their names are then compared as any other argument is, so that a changed one
is refused.

A snapshot's marks list the edits, for as long as an added aggregate lacks items of the saved state.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from math import inf
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, TypeGuard

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.marks.made_with import MARK, aggregate_kinds, marks_of
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.facts import declared_facts
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import instant, show

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.operators.windows.folds.several import HasAggregates

AGGREGATES = "aggregates"
"""The key in a snapshot's marks of its edits, each as a plain tuple."""


class _Edit(NamedTuple):
    """An aggregate that was added or removed."""

    name: str
    what: Literal["added", "removed", "added earlier"]
    at: float
    """The wall time of the resume."""
    complete_from: float | None = None
    """Windows that start from then on have all their items in it. None for a Reduce, and for windows by number."""


def _converts(node: Node | None) -> TypeGuard[HasAggregates]:
    return node is not None and declared_facts(node).converts_aggregates


def with_todays_aggregates(node: Node | None, saved: NodeSnapshot) -> NodeSnapshot:
    """Return a snapshot whose state has the named aggregates that the node has now, if it can be converted.

    Otherwise it is returned as it is, and `check_made_with` refuses it. Raises: StateError.
    """
    if not _converts(node) or saved.state is None:
        return saved
    argument, before = node._aggregates_argument, saved.marks.get(MARK, {})
    old = aggregate_kinds(before, argument)
    if not old:  # a node without keys or windows saves no arguments, and lacks no items
        return with_edits(saved, (each for each in _edits_in(saved.marks) if each.what != "added earlier"))
    now = marks_of(node).get(MARK, {})
    new = aggregate_kinds(now, argument)
    is_as_usual = [*old.items()] == [*new.items()] and AGGREGATES not in saved.marks
    has_own_form = saved.version != node.state_version or users_hook(node, ("snapshot", "restore", MARK))
    if not new or is_as_usual or has_own_form or not node._can_convert(saved.state, old, before):
        return saved
    earliest, complete_from = node._open_starts(saved.state) or (-inf, None)
    edits = [each for each in _edits_in(saved.marks) if _still_matters(each, new, earliest)]
    if any(old[name] != new[name] for name in old.keys() & new.keys()):
        # Each aggregate has its own description too. So the refusal can name just the one of another kind.
        return replace(saved, marks=saved.marks | {MARK: before | {argument: now[argument]}})
    if [*old] == [*new]:
        return with_edits(saved, edits)
    at = SYSTEM_CLOCK.wall()
    edits += [_Edit(name, "added", at, complete_from) for name in new if name not in old]
    edits += [_Edit(name, "removed", at) for name in old if name not in new]
    try:
        state = node._with_aggregates(saved.state, [*old], before)
    except user_failure() as error:  # its text may quote an item
        raise StateError(
            f"{node.name}: its saved state cannot be converted for other aggregates ({type(error).__name__}); restore "
            f"the old ones, or give the node another name and pass allow_changed=True to start it without state"
        ) from error
    converted = (argument, "merge", *(f"{argument}[{name!r}]" for name in new if name not in old))
    made_with = before | {name: now[name] for name in converted if name in now}
    return with_edits(replace(saved, state=state, marks=saved.marks | {MARK: made_with}), edits)


def _still_matters(edit: _Edit, names: Iterable[str], earliest_start: float) -> bool:
    """Return whether an edit was not reported yet, or its aggregate still lacks items of an open window."""
    if (edit.name in names) == (edit.what == "removed"):  # it was undone
        return False
    return edit.what != "added earlier" or edit.complete_from is None or earliest_start < edit.complete_from


def _edits_in(marks: Mapping[str, Any]) -> list[_Edit]:
    return [*map(_Edit._make, marks.get(AGGREGATES, ()))]


def with_edits(saved: NodeSnapshot, edits: Iterable[_Edit]) -> NodeSnapshot:
    """Return a snapshot that lists these edits."""
    marks = {key: value for key, value in saved.marks.items() if key != AGGREGATES}
    listed = [*map(tuple, edits)]
    return replace(saved, marks=marks | {AGGREGATES: listed} if listed else marks)


def edits_of_all(shards: Iterable[NodeSnapshot]) -> list[_Edit]:
    """Return the edits of a node on several shards. An aggregate is complete when it is so on all."""
    by_name = grouped((edit.name, edit) for each in shards for edit in _edits_in(each.marks))
    return [max(same, key=lambda edit: edit.complete_from or 0.0) for same in by_name.values()]


# --- In the run that resumes ---


def report_aggregates(runner: NodeRunner, kept: NodeSnapshot) -> None:
    """Say what has become of the aggregates of a node, and have it remember those that are incomplete."""
    node = runner.node
    if not _converts(node):
        return
    added = (each for each in _edits_in(kept.marks) if each.what != "removed")
    node._added_aggregates = {each.name: tuple(each._replace(what="added earlier")) for each in added}
    for sentence, is_warning in sentences_on_aggregates(node, kept):
        runner.tell("data.aggregates_changed", sentence, "warning" if is_warning else "info")


def aggregate_marks(node: Node) -> dict[str, Any]:
    """Return the mark for a snapshot; nothing if all aggregates have been there from the beginning."""
    added = node._added_aggregates if _converts(node) else None
    return {AGGREGATES: [*added.values()]} if added else {}


def sentences_on_aggregates(node: Node, kept: NodeSnapshot) -> Iterator[tuple[str, bool]]:
    """Yield a sentence for each added or removed aggregate, and whether it is a warning or only a reminder."""
    if not _converts(node):
        return
    for edit in _edits_in(kept.marks):
        subject = f"{node.name}: the aggregate {show(edit.name, 80)}"
        if edit.what == "removed":
            yield f"{subject} was removed, and its state is dropped; the others keep theirs", True
            continue
        is_new = edit.what == "added"
        history = "is new, and the others keep their state" if is_new else "was added at an earlier resume"
        resume = "this resume" if is_new else f"that resume, at {instant(edit.at)}"
        completeness = node._completeness(resume, edit.complete_from)
        yield f"{subject} {history}; {completeness}", is_new or edit.complete_from is not None
