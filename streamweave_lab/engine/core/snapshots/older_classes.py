"""Resume with objects of the class that the items have, although a notebook has defined that class again.

Each time the cell of a class runs, it makes another class of the same name, and their objects are never equal. Saved
state gets the newest class, but a list that was made earlier keeps the older one. Each key would then count twice.
"""

from __future__ import annotations

import warnings
from collections import Counter
from collections.abc import Collection, Iterable
from contextlib import suppress
from inspect import getattr_static
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

from streamweave_lab.engine.core.senders import with_senders
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.code.versions import classes_in, classes_used_by, has_other_versions, name_of
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.operators.values.copies import at_once, copying_snapshot
from streamweave_lab.state.codec.codec import decode, encode
from streamweave_lab.tracebacks.debugger import running_shell

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import Turns
    from streamweave_lab.engine.core.runners.node import NodeRunner

_EQUAL_ANYWAY = (tuple, str, int, float)
"""Named tuples and enums of texts or numbers are compared by their values."""

_NAMED: WeakKeyDictionary[Turns, set[tuple[str, str]]] = WeakKeyDictionary()
"""The classes of which a run has warned."""


def fitted_to_the_items(runner: NodeRunner, state: Any) -> Any:
    """Return a saved state with the classes that the node's items will have.

    That is known if the code and the data before the node have only one version of a class. Otherwise the run warns
    when an item comes with another version than the state has.
    """
    saved = {cls for cls in classes_in([state]) if has_other_versions(cls)}
    if not saved:
        return state
    core = runner.core
    used = classes_used_by(core.graph[each.node.name] for each in with_senders(core.runners, runner))
    versions = {cls: [each for each in used if name_of(each) == name_of(cls)] for cls in saved}
    fitting = {found[0] if len(found) == 1 else cls for cls, found in versions.items()}
    if fitting != saved and not runner.node.pickled_state:
        with suppress(StateError):  # the versions have other fields, or the state cannot be encoded
            state, saved = decode(encode(state, any_class=True), classes=fitting), fitting
    if _may_compare(runner.node):
        _watch(runner, [cls for cls in saved if not issubclass(cls, _EQUAL_ANYWAY)])
    return state


def warn_of_mixed_classes(runner: NodeRunner, state: Any) -> None:
    """Warn if a snapshot has two versions of a class, because a cell has run again while the node worked."""
    if state is None or running_shell() is None or not _may_compare(runner.node):
        return
    found = [cls for cls in classes_in([state]) if cls.__hash__ is not None and not issubclass(cls, _EQUAL_ANYWAY)]
    for name, versions in Counter(map(name_of, found)).items():
        if versions > 1:
            problem = f"the state of {runner.node.name} has objects of both; as keys they have counted apart"
            _warn(runner, name, f"{problem}, and a resume keeps only one of them; if they are keys, start anew")


def warn_of_replaced_classes(runners: Iterable[NodeRunner], replaced: Collection[type]) -> None:
    """Warn if a working node holds objects of a class whose cell has just run again. Call this between two turns."""
    by_value = {cls for cls in replaced if getattr_static(cls, "__hash__") not in (None, object.__hash__)}
    keys = {cls for cls in by_value if not issubclass(cls, _EQUAL_ANYWAY)}
    for runner in runners if keys else ():
        if runner.finished or runner.long_work or runner.works_apart or not _may_compare(runner.node):
            continue
        try:
            held = classes_in([at_once(copying_snapshot(runner.node))])
        except user_failure():  # the next checkpoint or hand-over reports that
            continue
        for cls in held & keys:
            problem = f"the state of {runner.node.name} has objects of the older one; as keys they now count apart"
            _warn(runner, name_of(cls), f"{problem}; if they are keys, start without resume=")


def _may_compare(node: Node) -> bool:
    return not isinstance(node, Sink) or node.key_for("in") is not None


def _watch(runner: NodeRunner, saved: Collection[type]) -> None:
    """Look at the node's batches until one has another version of a class in `saved`."""
    process, names = runner.process, {name_of(cls) for cls in saved}
    problem = f"the items of {runner.node.name} have another version than its saved state; as keys they count apart"
    remedy = "if they are keys, run the cells that make the items again, and start anew"

    def watched(port: str, batch: Batch) -> None:
        if names and type(batch.items) is list:
            for cls in classes_in(batch.items).difference(saved):
                if name_of(cls) in names:
                    names.remove(name_of(cls))
                    _warn(runner, name_of(cls), f"{problem}; {remedy}")
        process(port, batch)

    if names:
        runner.process = watched


def _warn(runner: NodeRunner, name: tuple[str, str], consequence: str) -> None:
    named = _NAMED.setdefault(runner.core, set())
    if name in named:
        return
    named.add(name)
    said = f"the class {name[1]} was defined again, and {consequence}"
    runner.core.report("node.class_defined_again", said, level="warning", node=runner.node.name)
    with suppress(RuntimeWarning):  # where warnings are errors, the node must not fail
        warnings.warn_explicit(f"run {runner.core.graph.name!r}: {said}", RuntimeWarning, "streamweave_lab", 0)
