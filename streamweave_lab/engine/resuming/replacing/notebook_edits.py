"""After each cell of a notebook, check whether it has redefined a function or class that an active run uses.

A node keeps the function with which it was made, so running its cell again does not change the run. That surprises
users, so the Status labels such a node as edited. Two IPython hooks do the work: before a cell, the code of each new
run is noted; after it, that code is compared with what the names mean now.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.snapshots.older_classes import warn_of_replaced_classes
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.code.edits import CodeEdits
from streamweave_lab.helpers.extras import optional
from streamweave_lab.helpers.platforms.hosts import running_shell
from streamweave_lab.operators.map import Map

if TYPE_CHECKING:
    from streamweave_lab.engine.base_run import BaseRun
    from streamweave_lab.engine.lifecycle import Lifecycle

_EDITS_BY_RUN: dict[Lifecycle, CodeEdits] = {}
"""The key is a run's Lifecycle, which every kind of run has and which keeps no items alive."""


def edited_nodes(run: Lifecycle) -> Mapping[str, str]:
    """Return, by node, a sentence about its edited code; nothing once the run has ended. From any thread."""
    edits = _EDITS_BY_RUN.get(run)
    if edits is None or run.over:
        return {}
    return edits.sentences


def nodes_with_old_code(run: Lifecycle) -> tuple[str, ...]:
    """Return those of the edited nodes that still run the code from before the edit. From any thread."""
    return () if run.over or (edits := _EDITS_BY_RUN.get(run)) is None else edits.with_old_code


@optional("noticing edited cells")
def watch_cells(shell: Any = None) -> None:
    """Look for edits from now on, if this process has IPython's shell. Safe to call twice."""
    shell = shell or running_shell()
    if shell is not None:
        for event, callback in (("pre_run_cell", _watch_new_runs), ("post_run_cell", _check_after_cell)):
            if callback not in shell.events.callbacks[event]:
                shell.events.register(event, callback)


def _watch_new_runs(_cell: object = None) -> list[BaseRun]:
    """Note the code of runs that are not watched yet, forget those that have ended, and return all active runs.

    This is also called before a cell, because a button or a task may start a run between two cells.
    """
    from streamweave_lab.engine.registry import active_runs  # the registry needs the runs, and they need this file

    runs = {run.lifecycle: run for run in active_runs()}
    for ended in _EDITS_BY_RUN.keys() - runs.keys():
        del _EDITS_BY_RUN[ended]
    for lifecycle, run in runs.items():
        if lifecycle not in _EDITS_BY_RUN:
            _EDITS_BY_RUN[lifecycle] = CodeEdits(run.graph, _nodes_in_other_processes(run))
    return list(runs.values())


def code_in_use(lifecycle: Lifecycle, node: str) -> Definitions:
    """Return where to read the code that a node of a run executes, whatever cells have defined since."""
    edits = _EDITS_BY_RUN.get(lifecycle)
    return Definitions() if edits is None else edits.in_use(node)


def _check_after_cell(_cell: object) -> None:
    for run in _watch_new_runs():
        _EDITS_BY_RUN[run.lifecycle].compare()
        _warn_of_redefined_classes(run, _EDITS_BY_RUN[run.lifecycle])


def _warn_of_redefined_classes(run: BaseRun, edits: CodeEdits) -> None:
    """Warn if a node holds objects of a class that a cell has just defined again: old and new ones are never equal."""
    from streamweave_lab.engine.local_run import LocalRun
    from streamweave_lab.engine.resuming.replacing.replace_run import on_loop_of

    replaced = edits.newly_replaced_classes()
    if replaced and isinstance(run, LocalRun):
        on_loop_of(run, partial(warn_of_replaced_classes, run.core.runners, replaced))


def _nodes_in_other_processes(run: BaseRun) -> set[str]:
    """Return the nodes that run in worker processes, where even a function that they call by name keeps its code."""
    if run.status().host == "cluster":
        return set(run.graph.nodes)
    return {node.name for node in run.graph if isinstance(node, Map) and node.workers and node.on == "processes"}
