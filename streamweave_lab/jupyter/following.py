"""Fetch for a view what lies outside its run: the time before it, and the run that comes after it."""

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
"""Before each attempt to fetch the past. A run that has just started has none yet."""


async def fetch_past(run: Any) -> Past:
    """Return the past of any run; an empty one if it is not known, as of a process of an older release."""
    is_remote = hasattr(run, "_past")
    for pause in _PAUSES if is_remote or run.status().checkpoint else ():  # a run of this process needs a store
        await asyncio.sleep(pause)
        with suppress(Exception):  # the present is worth showing alone
            found: Past = await (_on(run.loop, run._past()) if is_remote else asyncio.to_thread(_own_past, run))
            if found.runs:
                return found
    return Past()


def next_run(run: Any, last: Status) -> Awaitable[Run | None] | None:
    """Return the wait for the next process of an attached run that has ended; None for other runs."""
    return _on(run.loop, run._sequel(last)) if hasattr(run, "_sequel") else None


def on_successor(run: object, go_on: Callable[[LocalRun], None]) -> None:
    """Call `go_on` when a run of this process has begun from the state of `run`. It is called on the loop of that run.

    It is not called if that has happened already: whoever asks for a view of the older run then wants to see that one.
    """
    if isinstance(run, LocalRun) and run.execution.succession.successor is None:
        run.execution.succession.on_successor(go_on)


def _own_past(run: Run) -> Past:
    return recent_past_in(past_of(run))


def _on(loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, Any]) -> asyncio.Future[Any]:
    return asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, loop))
