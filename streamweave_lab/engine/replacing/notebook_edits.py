"""After each cell of a notebook, look whether it has edited the code of a run that works."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.snapshots.older_classes import warn_of_replaced_classes
from streamweave_lab.graph.code.edits import Edits
from streamweave_lab.operators.map import Map
from streamweave_lab.tracebacks.debugger import running_shell

if TYPE_CHECKING:
    from streamweave_lab.engine.base_run import OwnRun
    from streamweave_lab.engine.lifecycle import Lifecycle

_WATCHED: dict[Lifecycle, Edits] = {}


def edited_nodes(run: Lifecycle) -> Mapping[str, str]:
    """Return a sentence for each node whose code was edited, while the run works. From any thread."""
    edits = _WATCHED.get(run)
    return {} if edits is None or run.over else edits.sentences


def watch_cells(shell: Any = None) -> None:
    """Look for edits from now on, if this process has IPython's shell. Safe to call twice."""
    if (shell := shell or running_shell()) is not None:
        for event, callback in (("pre_run_cell", _watch_new_runs), ("post_run_cell", _look)):
            if callback not in shell.events.callbacks[event]:
                shell.events.register(event, callback)


def _watch_new_runs(_cell: object = None) -> list[OwnRun]:
    """Note the code of the runs that work, and return them. A button or a task may start one between two cells."""
    from streamweave_lab.engine.registry import working  # the registry needs the runs, and they need this file

    runs = {run.lifecycle: run for run in working()}
    for ended in _WATCHED.keys() - runs.keys():
        del _WATCHED[ended]
    for lifecycle, run in runs.items():
        if lifecycle not in _WATCHED:
            _WATCHED[lifecycle] = Edits(run.graph, _in_other_processes(run))
    return list(runs.values())


def _look(_cell: object) -> None:
    for run in _watch_new_runs():
        _WATCHED[run.lifecycle].compare()
        _look_at_classes(run, _WATCHED[run.lifecycle])


def _look_at_classes(run: OwnRun, edits: Edits) -> None:
    from streamweave_lab.engine.local_run import LocalRun
    from streamweave_lab.engine.replacing.replace_run import on_loop_of

    if (replaced := edits.newly_replaced_classes()) and isinstance(run, LocalRun):
        on_loop_of(run, partial(warn_of_replaced_classes, run.core.runners, replaced))


def _in_other_processes(run: OwnRun) -> set[str]:
    if run.status().host == "cluster":
        return set(run.graph.nodes)
    return {node.name for node in run.graph if isinstance(node, Map) and node.workers and node.on == "processes"}
