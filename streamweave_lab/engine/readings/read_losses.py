"""Read which items a run has dropped, and warn a program that would not learn of that otherwise.

In a notebook the console shows losses, and in a service the log does. A plain script has neither, so there the run
gives Python warnings: `warn_if_unwatched` while it works, and `warn_of_losses` at its end.
"""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from contextlib import suppress
from weakref import WeakSet

from streamweave_lab.engine.core.event_time.lateness.gauge import Gauge
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.events.event_log import is_process_observed, warn
from streamweave_lab.helpers.platforms.hosts import in_kernel
from streamweave_lab.helpers.showing import printable
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.losses import Loss, advice_of, losses_of_node, summed, warns_of_data, with_advice

RUNS_WITH_CONSOLES: WeakSet[object] = WeakSet()
"""The runs that a console has shown. The console adds them."""


def read_losses(core: Core) -> tuple[Loss, ...]:
    """Return `Status.own_losses` without making a Status. Any thread may call this."""
    losses: list[Loss] = []
    for name in core.graph.nodes:
        runner = core.by_name[name]
        if runner.dropped or runner.dropped_by:  # the count, and the counts by cause
            gauge = runner.watcher(Gauge)
            late = gauge.figures() if gauge else None
            losses += losses_of_node(name, runner.dropped, runner.dropped_by, late)
    if core.halted:  # an edge drops items only when the run ends
        losses += [Loss(channel.name, "end", channel.dropped) for channel in core.channels if channel.dropped]
    return tuple(losses)


def read_earlier_losses(core: Core) -> tuple[Loss, ...]:
    """Return `Status.earlier_losses`. Any thread may call this."""
    return summed(loss for name in core.graph.nodes for loss in core.by_name[name].earlier_losses)


def read_all_losses(core: Core) -> tuple[Loss, ...]:
    """Return `Status.losses`. Any thread may call this."""
    return summed((*read_losses(core), *read_earlier_losses(core)))


def has_no_viewer(run: object) -> bool:
    """Return whether no console or log has shown the losses of this run."""
    if in_kernel():  # this process is a notebook's kernel
        return run not in RUNS_WITH_CONSOLES
    return not is_process_observed()


_TOLD_OTHERWISE = {"run failed", "broken rule", "server away", "store away", "checkpoint fails"}
"""An exception or another warning tells a script of these."""


def warns_of_trouble(event: EventStatus) -> bool:
    """Return whether an event tells of new trouble that nobody has muted, and that has no warning of its own."""
    is_new = event.event in ("incident.began", "incident.worsened") and event.level == "warning"
    return is_new and event.code not in _TOLD_OTHERWISE


def warn_if_unwatched(run_name: str, event: EventStatus) -> None:
    """Turn an event of a run into a warning, if it matters and nothing else shows it. The run calls this.

    It matters if it warns about data or of an incident that is trouble, or says that a wait is over, a node could not
    close or checkpoints keep failing. The warning is given at once, because the run may never end.
    """
    is_about_the_run = event.event.endswith((".continued", ".close_failed", ".keeps_failing"))
    matters = warns_of_trouble(event) or warns_of_data(event.event, event.level) or is_about_the_run
    if matters and not in_kernel() and not is_process_observed():  # neither a notebook nor a log shows it
        warn(f"run {run_name!r}: {event.message}")


def warn_of_losses(run_name: str, losses: Sequence[Loss], *, own_frames: int = 1) -> None:
    """Warn if there is advice for one of the losses, as for late items.

    The warning names the user's line. `own_frames` is how many frames of this package lie between that line and here.
    """
    # The event data.items_left has warned of the items that this run has left.
    if advice_of(loss for loss in losses if loss.cause != "left" or loss.is_earlier):
        with suppress(RuntimeWarning):  # where warnings are errors, the program still gets its finished run
            text = printable(f"run {run_name!r}: {with_advice(losses)}")
            warnings.warn(text, RuntimeWarning, stacklevel=2 + own_frames)
