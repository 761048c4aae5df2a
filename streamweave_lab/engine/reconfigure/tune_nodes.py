"""Give the nodes of a running graph the arguments that a configuration tunes, such as `concurrency`.

A setting belongs to the items: each must meet one version in all nodes, so a change travels behind the earlier items.
Tuning can change results too: a lag decides what is late, a timeout what fails, and a Throttle's rate what is excess.
But these go by the moment at which a node acts, and not by when an item entered. So all nodes switch at one moment,
between the same two turns. A slow step does not delay that, and a higher concurrency also serves the items that wait.

Only a lower concurrency or rate needs a moment. The items that were let in for 64 calls at once would be many seconds
of work for 4, and the next drain or checkpoint would wait for them. So the sources hold back first.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from math import inf
from typing import TYPE_CHECKING

from streamweave_lab.config.model import Config, NoSettings, has_same_fields
from streamweave_lab.config.tuning import tuned_values, tuning_of
from streamweave_lab.engine.core.event_time.lateness.wiring import follow_lags
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.errors import user_failure

if TYPE_CHECKING:
    from streamweave_lab.engine.core.turns import Core

_LONGEST_WAIT = 1.6
"""Seconds for which a lower concurrency waits for the queues at most. A change is to take less than 2 s."""
_POLL_SECONDS = 0.02


def only_tunes(present: Config | None, new: Config) -> bool:
    """Return whether a change tunes nodes, and leaves all settings as they are."""
    has_same_settings = isinstance(new, NoSettings) if present is None else has_same_fields(present, new)
    return has_same_settings and tuned_values(present) != tuned_values(new)


@asynccontextmanager
async def with_short_queues(core: Core, config: Config) -> AsyncIterator[None]:
    """Enter when the queues suit each concurrency that `config` lowers, and keep them so. No node is changed."""
    tuning = tuning_of(config)
    fewer_slots = {}
    for runner in core.runners:
        changes = runner.changes_for(tuning.get(runner.node.name, {}))
        concurrency = changes.get("concurrency")
        if (rate := changes.get("rate")) and rate < (runner.node._tunable_arguments()["rate"] or inf):
            concurrency = 1  # the shortest queue that there is
        if concurrency is not None and concurrency < runner.slot_count:
            fewer_slots[runner.index] = int(concurrency)
    if not fewer_slots:
        yield
        return
    deadline = core.clock.now() + _LONGEST_WAIT
    core.admission.plan_for(fewer_slots)
    try:
        while core.admission.has_let_in_too_many() and core.clock.now() < deadline:  # noqa: ASYNC110 - nothing signals it
            await asyncio.sleep(_POLL_SECONDS)
        yield
    finally:
        core.admission.plan_for({})


def tune_nodes(core: Core, config: Config) -> None:
    """Give all nodes the tuning of `config`. If a node raises, the run fails."""
    tuning = tuning_of(config)
    with core.between_turns():
        follow_lags(core.runners, tuning)
        for runner in core.runners:
            arguments = tuning.get(runner.node.name, {})
            if runner.finished or arguments == runner.tuning:
                continue
            if isinstance(runner, SourceRunner):
                runner.wait_until = None  # at another speed its next item is due at another time
            try:
                runner.take_tuning(arguments)
            except user_failure() as error:
                core.fail(runner.node.name, error)
                return
        core.recent.note_tuning()
