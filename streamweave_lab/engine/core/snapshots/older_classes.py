"""Deal with saved state whose class a notebook has defined again, by running its cell a second time.

Each run of the cell makes a new version: another class of the same name. Objects of two versions are never equal, so as
keys they count apart, and one key gets two totals. That can happen in three ways, and each has its function here:

- A resume decodes state with the newest version, while the items, from a list that was made earlier, have an older one.
  `fitted_to_the_items` converts the state if it can, and otherwise watches the items to warn.
- The cell runs while the run works. `warn_of_replaced_classes` is called after that cell.
- A snapshot has objects of both versions already. `warn_of_mixed_classes` is called for each snapshot.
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
from streamweave_lab.engine.core.watchers.watcher import Process, Watcher
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.code.versions import classes_in, classes_used_by, has_other_versions, name_of
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.helpers.platforms.hosts import running_shell
from streamweave_lab.operators.deep_copies.copies import at_once, copying_snapshot
from streamweave_lab.state.codec.codec import decode, encode

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import Turns
    from streamweave_lab.engine.core.runners.node import NodeRunner

_EQUAL_ANYWAY = (tuple, str, int, float)
"""Subclasses of these, such as named tuples and some enums, compare by value. So their versions do no harm."""

_REPORTED: WeakKeyDictionary[Turns, set[tuple[str, str]]] = WeakKeyDictionary()
"""By run: the module and name of each class of which it has warned."""


def fitted_to_the_items(runner: NodeRunner, state: Any) -> Any:
    """Return a saved state, converted to the versions of its classes that the node's items will have.

    A version is known if the node and those upstream use only one, in their code and data. In any case, the run warns
    when an item comes with another version than the state has.
    """
    saved = {cls for cls in classes_in([state]) if has_other_versions(cls)}
    if not saved:
        return state
    core = runner.core
    used = classes_used_by(core.graph[each.node.name] for each in with_senders(core.runners, runner))
    fitting = {_only_version(cls, used) for cls in saved}
    if fitting != saved and not runner.node.pickled_state:
        with suppress(StateError):  # the versions have other fields, or the state cannot be encoded
            state = decode(encode(state, any_class=True), classes=fitting)
            saved = fitting
    if _may_have_keys(runner.node):
        watched = [cls for cls in saved if not issubclass(cls, _EQUAL_ANYWAY)]
        if watched:
            runner.attach(_VersionCheck(runner, watched))
    return state


def _only_version(cls: type, used: Iterable[type]) -> type:
    """Return the version of `cls` among the `used` classes; `cls` itself if there is none, or more than one."""
    versions = [each for each in used if name_of(each) == name_of(cls)]
    return versions[0] if len(versions) == 1 else cls


def warn_of_mixed_classes(runner: NodeRunner, state: Any) -> None:
    """Warn if a snapshot has two versions of a class, because a cell has run again while the node worked."""
    if state is None or running_shell() is None or not _may_have_keys(runner.node):
        return
    hashable = [cls for cls in classes_in([state]) if cls.__hash__ is not None and not issubclass(cls, _EQUAL_ANYWAY)]
    for name, versions in Counter(map(name_of, hashable)).items():
        if versions > 1:
            problem = f"the state of {runner.node.name} has objects of both; as keys they have counted apart"
            _warn(runner, name, f"{problem}, and a resume keeps only one of them; if they are keys, start anew")


def warn_of_replaced_classes(runners: Iterable[NodeRunner], replaced: Collection[type]) -> None:
    """Warn if a working node holds objects of a class whose cell has just run again. Call this between two turns."""
    hashed_by_value = {cls for cls in replaced if getattr_static(cls, "__hash__") not in (None, object.__hash__)}
    key_classes = {cls for cls in hashed_by_value if not issubclass(cls, _EQUAL_ANYWAY)}
    if not key_classes:
        return
    for runner in runners:
        # A sink that `works_apart` would begin a commit if it were asked for its snapshot.
        if runner.finished or runner.works_apart or not _may_have_keys(runner.node):
            continue
        try:
            # `at_once` runs the copying generator to its end.
            held = classes_in([at_once(copying_snapshot(runner.node))])
        except user_failure():  # the next checkpoint or hand-over reports that
            continue
        for cls in held & key_classes:
            problem = f"the state of {runner.node.name} has objects of the older one; as keys they now count apart"
            _warn(runner, name_of(cls), f"{problem}; if they are keys, start without resume=")


def _may_have_keys(node: Node) -> bool:
    """Return whether a node may use items as keys. Only a sink without a key surely does not."""
    return not isinstance(node, Sink) or node.key_for("in") is not None


class _VersionCheck(Watcher):
    """Checks the batches on their way to a node, and warns of items with another version of a class in `saved`."""

    def __init__(self, runner: NodeRunner, saved: Collection[type]) -> None:
        self._runner = runner
        self._saved = saved
        self._unreported = {name_of(cls) for cls in saved}
        """The names of the classes of which no other version has come yet."""

    def pass_on(self, process: Process, port: str, batch: Batch) -> None:
        """Check a batch, and pass it to the node."""
        if self._unreported and type(batch.items) is list:
            for cls in classes_in(batch.items).difference(self._saved):
                if name_of(cls) in self._unreported:
                    self._report(name_of(cls))
        process(port, batch)

    def _report(self, name: tuple[str, str]) -> None:
        self._unreported.remove(name)
        runner = self._runner
        problem = f"the items of {runner.node.name} have another version than its saved state; as keys they count apart"
        remedy = "if they are keys, run the cells that make the items again, and start anew"
        _warn(runner, name, f"{problem}; {remedy}")


def _warn(runner: NodeRunner, name: tuple[str, str], consequence: str) -> None:
    """Warn once in a run of the class with this module and name: by an event, and by a Python warning for the cell."""
    reported = _REPORTED.setdefault(runner.core, set())
    if name in reported:
        return
    reported.add(name)
    message = f"the class {name[1]} was defined again, and {consequence}"
    runner.core.report("node.class_defined_again", message, level="warning", node=runner.node.name)
    with suppress(RuntimeWarning):  # where warnings are errors, the node must not fail
        warnings.warn_explicit(f"run {runner.core.graph.name!r}: {message}", RuntimeWarning, "streamweave_lab", 0)
