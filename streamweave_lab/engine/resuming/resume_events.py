"""Add the events with which a run that resumes from saved state begins: what has changed, and what may be lost.

`Execution.begin` calls this right after the event run.started, before the first item.

In a `Resume`, `kept` has the snapshots of the nodes that continue, and `gone` names the saved nodes that the graph no
longer has. `damaged`, `differs`, `closed` and `changed` are finished texts for events, and empty if they do not apply.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from streamweave_lab.engine.core.snapshots.capture import UNSAVED
from streamweave_lab.engine.core.snapshots.marks.code_marks import code_at_the_start, nodes_with_new_code
from streamweave_lab.engine.core.snapshots.outer_state import OuterState, Positions
from streamweave_lab.engine.core.snapshots.own_state import as_attributes, left_by_earlier_runs
from streamweave_lab.engine.readings.read_losses import read_earlier_losses
from streamweave_lab.engine.resuming.edits.describe_changes import say_under_the_cell, what_changed, what_is_new
from streamweave_lab.engine.starting.begin_sinks import loss_warnings
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.walks import sources_before
from streamweave_lab.helpers.showing import some_of
from streamweave_lab.status.losses import losses_text

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.engine.execution_parts import Resume


def announce_resume(run: Execution, resume: Resume) -> None:
    """Add all events about `resume`."""
    if resume.damaged:
        run.events.add("checkpoint.damaged", "; ".join(resume.damaged), level="warning")
    if resume.carried is not None:
        for event, message, level in resume.carried.events():
            run.events.add(event, message, level=level)
    if resume.differs:
        run.events.add("config.differs", resume.differs, level="warning")
    if resume.closed:  # the earlier run sent its open windows when it ended
        run.events.add("run.windows_closed", resume.closed, code=resume.reason)
        for runner in run.core.runners:
            runner.note_cut_short()
    _announce_effects_on_items(run, resume)
    _warn_of_lost_state(run, resume)
    if losses := read_earlier_losses(run.core):  # no warning, because alerts would take them for new ones
        run.events.add("run.earlier_losses", f"the results that it continues are incomplete: {losses_text(losses)}")
    _announce_changes(run, resume)


def _announce_effects_on_items(run: Execution, resume: Resume) -> None:
    """Say what going back to a savepoint does to sources and sinks, or else which items the resume may lose."""
    if resume.way_back:  # set only for a savepoint
        for event, message, level, about in resume.way_back.events():
            run.events.add(event, message, level=level, node=about)
    else:
        for event, node, message in loss_warnings(run.core, resume):
            run.events.add(event, message, level="warning", node=node)
            if event == "source.going_back":  # the store has lost commits, with items that do not come again
                run.core.by_name[node].note_loss("input")


def _warn_of_lost_state(run: Execution, resume: Resume) -> None:
    """Warn of each node that had gathered data in attributes which its snapshot lacks."""
    for name, snapshot in resume.kept.items():
        unsaved = snapshot.marks.get(UNSAVED, [])  # their names, which were noted with the snapshot
        node = run.core.by_name[name].node
        if lost := [each for each in unsaved if each not in left_by_earlier_runs(node)]:
            message = (
                f"{name} has forgotten {as_attributes(lost)}, because {node.kind} had no "
                f"snapshot(); define snapshot() and restore(state), or a snapshot() that returns None if it may forget"
            )
            run.events.add("node.state_lost", message, level="warning", node=name)


def warn_of_inherited_state(run: Execution) -> None:
    """Warn of each node that could not be given its first values again, although the run begins anew."""
    for name, runner in run.core.by_name.items():
        if inherited := left_by_earlier_runs(runner.node):
            message = (
                f"{name} begins with what an earlier run or trace has left in {as_attributes(inherited)}, which is too "
                f"large or impossible to copy; set it up in opened(), not in __init__"
            )
            run.events.add("data.state_inherited", message, level="warning", node=name)


def watch_outer_state(run: Execution) -> None:
    """Warn of the state that earlier runs and trials have left outside the nodes, and note what this run leaves."""

    def positions(by_source: Mapping[str, int | None]) -> Positions:
        """Return for each watched node how many items the sources before it have read, or for a source itself."""
        reaching = {name: [name, *(each.name for each in sources_before(run.graph, name))] for name in state.names}
        return {(run.name, name): sum(by_source.get(each) or 0 for each in names) for name, names in reaching.items()}

    def end() -> None:
        state.end(positions({runner.node.name: runner.source.position for runner in run.core.sources}))

    code = Definitions(run.graph)
    code_at_the_start(run.core, code)
    state = OuterState(run.graph, code)
    saved = {name: each.position for name, each in run.resume_from.kept.items()} if run.resume_from else {}
    for name, message in state.inherited(positions(saved) if saved else None):
        run.events.add("data.state_inherited", message, level="warning", node=name)
    if state.names:
        run.before_halt(end)


def _announce_changes(run: Execution, resume: Resume) -> None:
    """Add the event run.changed: where the sources continue, which code is new, and which state is kept."""
    new_code = nodes_with_new_code(run.graph, resume.kept)
    subject = f"new code: {some_of(new_code)}" if new_code else None
    if run.graph.cluster_run is not None:
        # This is one shard of a run on workers. All shards must say the same, so their positions are left out.
        if line := what_is_new(run.graph, resume.kept):
            run.events.add("run.changed", line, code="new_code", subject=subject)
        return
    is_new = new_code or resume.gone or run.graph.nodes.keys() - resume.kept.keys()
    line = resume.changed or what_changed(run.graph, resume)
    run.events.add("run.changed", line, code="new_code" if is_new else "same_code", subject=subject)
    # Earlier results are from the old code, or values are not those in the cell, and the notebook has not said so yet.
    if (is_new or resume.with_settings("") or resume.reason == "failure") and not resume.changed:
        say_under_the_cell(run.name, line)
