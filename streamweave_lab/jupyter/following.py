"""Let a console or table reach beyond its own run: to the recorded history before it, and to the run after it.

A run in this process keeps its history in its checkpoint store, and may get a *successor*: a run that resumes from its
state. An *attached* run is in another process. It has the coroutines `_past`, which fetches its history, and `_sequel`,
which waits for the next process at its address; both must run on its own event loop.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.events.recording import past_of
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.recording.past import Past, recent_past_in

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine

    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.status.document import Status

_PAUSES = (0.0, 0.5, 2.0, 10.0)
"""The seconds before each attempt to fetch the past. A run that has just started has none yet."""


async def fetch_past(run: Any) -> Past:
    """Return the past of any run; an empty one if it is not known, as of a process of an older release."""
    is_remote = hasattr(run, "_past")
    if not is_remote and not run.status().checkpoint:  # it has no store
        return Past()
    for pause in _PAUSES:
        await asyncio.sleep(pause)
        with suppress(Exception):  # the present is worth showing alone
            past: Past = await (_run_on_loop(run.loop, run._past()) if is_remote else asyncio.to_thread(_own_past, run))
            if past.runs:
                return past
    return Past()


def next_run(run: Any, last: Status) -> Awaitable[Run | None] | None:
    """Return an awaitable of the next process of an attached run that has ended; None for other runs."""
    return _run_on_loop(run.loop, run._sequel(last)) if hasattr(run, "_sequel") else None


def on_successor(run: object, callback: Callable[[LocalRun], None]) -> None:
    """Call `callback` with the run that resumes from the state of `run`, when it has begun, and on its loop.

    It is not called if that has happened already: whoever asks for a view of the older run then wants to see that one.
    """
    if isinstance(run, LocalRun) and run.execution.succession.successor is None:
        run.execution.succession.on_successor(callback)


def _own_past(run: Run) -> Past:
    return recent_past_in(past_of(run))


def _run_on_loop(loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, Any]) -> asyncio.Future[Any]:
    return asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, loop))
