"""The remote runs that this process is attached to, and the thread that talks to them. Does not need httpx."""

from __future__ import annotations

import asyncio
import logging
import threading
from typing import TYPE_CHECKING, Protocol
from weakref import WeakValueDictionary

from streamweave_lab.engine.event_loop import in_kernel
from streamweave_lab.engine.protocol import Run
from streamweave_lab.views.display import hook_this_kernel

if TYPE_CHECKING:
    from collections.abc import Collection

    from streamweave_lab.status.explain import Explained


class AttachedRun(Run, Protocol):
    """A run whose nodes are in other processes."""

    url: str

    @property
    def detached(self) -> bool:
        """Whether it is not followed any more."""

    def explain(self) -> Explained:
        """See LocalRun."""


_ATTACHED: WeakValueDictionary[str, AttachedRun] = WeakValueDictionary()
"""By address, so that attaching again replaces the earlier run."""


def attached(taken: Collection[str] = ()) -> dict[str, AttachedRun]:
    """Return the attached runs by the name of their graph.

    Where a name is `taken`, or several runs have it, the key has the address too, such as flights@127.0.0.1:8080.
    """
    runs = [run for _, run in sorted(_ATTACHED.items()) if not run.detached]
    names = [*taken, *(run.name for run in runs)]
    return {run.name if names.count(run.name) == 1 else _name_at_address(run): run for run in runs}


def _name_at_address(run: AttachedRun) -> str:
    return f"{run.name}@{run.url.split('://', 1)[1]}"


def register(run: AttachedRun) -> None:
    """Add a run to the attached ones."""
    _ATTACHED[run.url] = run
    hook_kernel()


def hook_kernel() -> None:
    """If this process is a kernel, have it show its runs and end them when it shuts down."""
    if in_kernel():
        hook_this_kernel()


_LOCK = threading.Lock()
_LOOP: asyncio.AbstractEventLoop | None = None
_THREAD = "streamweave remote"


def background_loop() -> asyncio.AbstractEventLoop:
    """Return the loop for all requests to remote runs. Its thread ends with the process.

    So the loop of a notebook never waits for a network.
    """
    global _LOOP
    with _LOCK:
        if _LOOP is None:
            # Not the loop of the kernel's policy, which may work only in the main thread.
            _LOOP = asyncio.SelectorEventLoop()
            threading.Thread(target=_LOOP.run_forever, name=_THREAD, daemon=True).start()
            # httpx logs every request, four a second, and Dask every lost connection. A notebook would show that in its
            # cells; the events of the run say what matters.
            for name in ("httpx", "distributed.client"):
                logging.getLogger(name).addFilter(lambda record: record.threadName != _THREAD)
        return _LOOP


__all__ = ["attached", "background_loop", "hook_kernel", "register"]
