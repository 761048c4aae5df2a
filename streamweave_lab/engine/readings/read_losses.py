"""Read what a run has lost, and warn a program that would not learn of it otherwise."""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from contextlib import suppress
from weakref import WeakSet

from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.event_loop import in_kernel
from streamweave_lab.engine.events.event_log import is_process_observed, warn
from streamweave_lab.showing import printable
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.losses import Loss, advice_of, losses_of_node, warns_of_data, with_advice

RUNS_WITH_CONSOLES: WeakSet[object] = WeakSet()


def read_losses(core: Core) -> tuple[Loss, ...]:
    """Return `Status.losses` without making a Status. From any thread."""
    losses: list[Loss] = []
    for name in core.graph.nodes:
        if (state := core.by_name[name]).dropped or state.dropped_by:
            losses += losses_of_node(name, state.dropped, state.dropped_by)
    if core.halted:
        losses += [Loss(channel.name, "end", channel.dropped) for channel in core.channels if channel.dropped]
    return tuple(losses)


def is_unwatched() -> bool:
    """Return whether this process has neither consoles nor a log that would show the events of its runs."""
    return not in_kernel() and not is_process_observed()


def has_no_viewer(run: object) -> bool:
    """Return whether no console or log has shown the losses of this run."""
    return run not in RUNS_WITH_CONSOLES if in_kernel() else not is_process_observed()


def warn_if_unwatched(run: str, happened: EventStatus) -> None:
    """Observe a run, and show its warnings about data at once, because it may never end.

    Also say when a wait ends, and when a node could not close.
    """
    is_news = happened.event.endswith((".continued", ".close_failed"))
    if (warns_of_data(happened.event, happened.level) or is_news) and is_unwatched():
        warn(f"run {run!r}: {happened.message}")


def warn_of_losses(run: str, losses: Sequence[Loss], *, own_frames: int = 1) -> None:
    """Warn if a loss has a remedy. The warning names the user's line, which lies `own_frames` above the caller."""
    if advice_of(losses):
        with suppress(RuntimeWarning):  # where warnings are errors, the program still gets its finished run
            warnings.warn(printable(f"run {run!r}: {with_advice(losses)}"), RuntimeWarning, stacklevel=2 + own_frames)
