"""Let a console or table reach beyond its own run: to the recorded history before it, and to the run after it.

A run in this process keeps its history in its checkpoint store, and may get a *successor*: a run that resumes from its
state. An *attached* run is in another process. It is asked for its history over HTTP, and after its end another
process may appear at its address. `internals_of` gives the private methods by which each kind of run does these things.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress

from streamweave_lab.engine.any_run import internals_of
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.protocol import Run
from streamweave_lab.recording.past import PastRuns
from streamweave_lab.status.document import Status

_PAUSES = (0.0, 0.5, 2.0, 10.0)
"""The seconds before each attempt to fetch the past. A run that has just started has none yet."""


async def fetch_past(run: Run) -> PastRuns:
    """Return the past of any run; an empty one if it is not known, as when its process has an older release."""
    internals = internals_of(run)
    if not internals._may_have_past():  # such as a run without a store
        return PastRuns()
    for pause in _PAUSES:
        await asyncio.sleep(pause)
        with suppress(Exception):  # the present is worth showing alone
            past = await internals._fetch_past()
            if past.runs:
                return past
    return PastRuns()


def next_run(run: Run, last: Status) -> Awaitable[Run | None] | None:
    """Return an awaitable of the next process of an attached run that has ended; None for other runs."""
    return internals_of(run)._next_process(last)


def on_successor(run: object, callback: Callable[[LocalRun], None]) -> None:
    """Call `callback` with the run that resumes from the state of `run`, when it has begun, and on its loop.

    It is not called if that has happened already: whoever asks for a view of the older run then wants to see that one.
    """
    if isinstance(run, LocalRun) and run.execution.succession.successor is None:
        run.execution.succession.on_successor(callback)
