"""Notice that a first value was edited, although the saved state takes its place.

After `PerKey(deque(maxlen=3))` has become `maxlen=10`, each saved key still has a deque of 3. The state cannot show
such an edit, so a snapshot's marks describe the first values with which it began: the `initials` that a node declares,
and the attributes of a user's node that has its own `restore`. A description is `[maxlen, digest]`. It has no value in
plain text, and must be the same in every process.

An edit is reported once. Another `maxlen` is reported at each resume, because it shapes all later results too.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping
from dataclasses import fields, is_dataclass
from itertools import islice
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.snapshots.marks.code_marks import CODE, code_at_the_start
from streamweave_lab.graph.code.held_code import text_unless_secret
from streamweave_lab.graph.code.origins import is_package_module, origin_of
from streamweave_lab.graph.code.values import digest, plain_text
from streamweave_lab.graph.copying.ownership import users_attributes
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.operators.windows.folds.folds import Fold, is_users_fold

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.graph.node import Node

INITIALS = "initials"
"""The key in a snapshot's marks of the node's `state_version`, and of the descriptions by name."""

Described = dict[str, list[Any]]
_MAX_DEPTH = 5
_MAX_ELEMENTS = 1000
"""Of a longer sequence, only so many elements and the length count."""


def initials_of(runner: NodeRunner) -> Described:
    """Describe the first values of a node that has just been opened."""
    return declared_initials(runner.node) | _attributes(runner)


def declared_initials(node: Node) -> Described:
    """Describe the values with which each key or window of a node begins."""
    values = (each for name, value in facts_of(node).initials().items() for each in _unfolded(name, value))
    return {name: [_maxlen(value), digest(_text(name, value, _MAX_DEPTH))] for name, value in values}


def initial_marks(runner: NodeRunner) -> dict[str, Any]:
    """Return the mark for a snapshot; nothing if no state has come of the first values."""
    has_state = runner.has_had_items and (runner.facts.lineage != "windows" or runner.node.holds)
    return {INITIALS: [runner.node.state_version, runner.initials]} if runner.initials and has_state else {}


def edited_initials(node: Node, now: Described, marks: Mapping[str, Any]) -> Described:
    """Return the saved descriptions that differ from those `now`. After a `migrate` there are none."""
    version, saved = marks.get(INITIALS, (None, {}))
    return {name: was for name, was in saved.items() if version == node.state_version and now.get(name, was) != was}


def report_ignored_edits(runner: NodeRunner, marks: Mapping[str, Any]) -> None:
    """Warn of each edited first value that the node has just replaced by restoring the snapshot with these marks."""
    node, first, restored = runner.node, runner.initials, _attributes(runner)
    has_new_code = marks.get(CODE) != code_at_the_start(runner.core)[node.name]
    for name, was in edited_initials(node, first, marks).items():
        is_resized = was[0] != first[name][0]
        part = 0 if is_resized else 1
        has_taken_effect = name in restored and restored[name][part] == first[name][part]
        attribute = name.removeprefix("self.")
        is_own_number = isinstance(vars(node).get(attribute), int | float) and not hasattr(type(node), attribute)
        if has_taken_effect or (is_own_number and not has_new_code):  # such a number is a clock's, or random
            continue
        runner.tell("node.edit_ignored", ignored_edit_text(node, name), "warning")
        if is_resized and runner.facts.lineage != "windows":  # windows close, and the next ones begin anew
            runner.note_initials(runner.initials | {name: was})


def ignored_edit_text(node: Node, name: str) -> str:
    """Return the sentence about one edited first value."""
    migrate = "" if is_package_module(type(node).__module__) else "increase its state_version and define migrate, "
    return (
        f"{node.name}: {name} has another first value now, but the saved state goes on from the old one; to apply the "
        f"edit to that too, {migrate}start without resume=, or give the node another name and pass allow_changed=True"
    )


def _attributes(runner: NodeRunner) -> Described:
    """Describe the attributes that a user's `restore` may replace, without the contents of containers."""
    node = runner.node
    if not users_hook(node, ("restore",)):
        return {}
    drawn = users_attributes(runner.core.graph[node.name])
    classes = [kind for kind in reversed(type(node).__mro__) if origin_of(kind.__module__) == "user"]
    in_classes = {name: value for kind in classes for name, value in vars(kind).items() if not name.startswith("__")}
    described = {}
    for name, value in (in_classes | users_attributes(node)).items():
        text: object = None
        # A text from `__init__` may be a password, and a float from `opened` is often the time.
        if name in in_classes or type(value) in (bool, int) or (type(value) is float and name in drawn):
            text = text_unless_secret(name, value)
        elif type(value) is list and name not in drawn:  # one from `__init__` may have the items of an earlier run
            text = len(value)
        if not callable(value):
            described[f"self.{name}"] = [_maxlen(value), digest(text)]
    return described


def _unfolded(name: str, value: object) -> Iterator[tuple[str, object]]:
    """Yield a first value, or those that the user has given to the folds in it."""
    if not isinstance(value, Fold):
        yield name, value
    elif value.parts:
        for column, part in value.parts.items():
            yield from _unfolded(f"the aggregate {column!r}", part)
    elif is_users_fold(value):
        yield name, value.initial


def _maxlen(value: object) -> int | None:
    return value.maxlen if isinstance(value, deque) else None


def _text(name: str, value: Any, depth: int) -> object:
    """Describe a value with its contents. Of a library's object only the class counts, apart from arrays."""
    kind = type(value)
    if kind.__module__ == "numpy" and hasattr(value, "tolist"):
        return _text(name, value.tolist(), depth)
    if not depth:
        return ""
    if isinstance(value, list | tuple | deque):
        return _maxlen(value), len(value), [_text(name, each, depth - 1) for each in islice(value, _MAX_ELEMENTS)]
    if isinstance(value, set | frozenset):
        return sorted(str(_text(name, each, depth - 1)) for each in value)
    if isinstance(value, dict):
        return sorted(str((plain_text(key), _text(str(key), each, depth - 1))) for key, each in value.items())
    if is_dataclass(kind):
        return _text(name, {each.name: getattr(value, each.name, None) for each in fields(kind)}, depth)
    attributes = getattr(value, "__dict__", None) if origin_of(kind.__module__) == "user" else None
    return text_unless_secret(name, value) or _text(name, attributes or {kind.__name__: None}, depth - 1)
