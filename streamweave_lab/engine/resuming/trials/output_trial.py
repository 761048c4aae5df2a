"""Look whether the sinks still have the rows of a saved state, while another run may be writing to them.

A start looks for these rows only when the earlier run has ended. Going back asks before, so that a refusal ends no run.
The other checks of a start need the sinks' locks, and so cannot be made here.
"""

from __future__ import annotations

from collections.abc import Iterator
from copy import copy
from math import inf
from typing import cast

from streamweave_lab.connector_base.destination_sink import DestinationSink, destination_sinks
from streamweave_lab.connector_base.driver.handover import MOVED
from streamweave_lab.engine.core.snapshots.capture import migrated
from streamweave_lab.engine.resuming.edits.edited_sinks import former_place
from streamweave_lab.engine.resuming.replacing.replace_run import may_be_in_use
from streamweave_lab.engine.resuming.stored_state import decoded_snapshot
from streamweave_lab.engine.resuming.trials.restore_trial import opened_copy
from streamweave_lab.errors import StateError
from streamweave_lab.graph.facts import has_own_code
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import show_error
from streamweave_lab.state.committing import CommitLink
from streamweave_lab.state.outages import Outage, may_pass
from streamweave_lab.state.store import Checkpoint


def output_refusals(graph: Graph, checkpoint: Checkpoint, *, accepts_loss: bool) -> Iterator[str]:
    """Yield the refusal of each built-in file or table that lacks rows of a checkpoint of one loop. This blocks."""
    for sink in destination_sinks(graph):
        if sink.name in checkpoint.nodes and sink._can_undo and not has_own_code(sink):
            try:
                _look(sink, checkpoint, accepts_loss)
            except Exception as error:  # any other than a refusal shows nothing, and the start looks again
                if isinstance(error, StateError) and not may_be_in_use(error) and not may_pass(error):
                    yield str(error)


def _look(sink: DestinationSink, checkpoint: Checkpoint, accepts_loss: bool) -> None:
    snapshot = decoded_snapshot(checkpoint, sink.name, sink)
    if snapshot.marks.get("kind") != sink.kind or snapshot.state is None or MOVED in snapshot.state:
        return
    linked = copy(sink)
    # With a link, a sink waits for its run to start it, and so `restore` removes no row.
    outage = Outage("sink", sink.name, show_error, _ignore)
    linked._link = CommitLink(_ignore, _ignore, outage, has_store=True, longest_wait=inf, at_end=_ignore)
    with opened_copy(linked, SYSTEM_CLOCK.wall()) as opened:
        trial = cast("DestinationSink", opened)
        trial.restore(migrated(trial, snapshot))
        trial._driver.check_output(accepts_loss=accepts_loss, former_place=former_place(trial, snapshot.marks))


def _ignore(*_: object) -> None:
    pass
