"""The registry of attached runs, and the background thread that sends all requests to them.

An attached run is the local handle of a run in another process, as `sw.attach(url)` returns it. Notebook tools such as
the `%weave` magic list these with `attached()`. Runs on worker processes use the same background thread. This module
is imported even where httpx is not installed, so it must not import the HTTP client.
"""

from __future__ import annotations

import asyncio
import logging
import threading
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

from streamweave_lab.helpers.platforms.hosts import in_kernel
from streamweave_lab.to_jupyter.display import hook_this_kernel

if TYPE_CHECKING:
    from collections.abc import Collection

    from streamweave_lab.http.client.remote_run import RemoteRun


_ATTACHED: WeakValueDictionary[str, RemoteRun] = WeakValueDictionary()
"""By address, so that attaching again replaces the earlier run. A run that the user no longer holds drops out."""


def attached(taken_names: Collection[str] = ()) -> dict[str, RemoteRun]:
    """Return the attached runs by the name of their graph.

    If a name is among `taken_names`, such as those of local runs, or if several attached runs have it, the key has the
    address too: flights@127.0.0.1:8080.
    """
    runs = [run for _, run in sorted(_ATTACHED.items()) if not run.detached]
    names = [*taken_names, *(run.name for run in runs)]
    return {run.name if names.count(run.name) == 1 else _name_at_address(run): run for run in runs}


def _name_at_address(run: RemoteRun) -> str:
    return f"{run.name}@{run.url.split('://', 1)[1]}"


def register(run: RemoteRun) -> None:
    """Add a run to the attached ones, and call `hook_kernel`."""
    _ATTACHED[run.url] = run
    hook_kernel()


def hook_kernel() -> None:
    """If this process is a Jupyter kernel, have it show its runs and end them when it shuts down."""
    if in_kernel():
        hook_this_kernel()


_LOOP_LOCK = threading.Lock()
_LOOP: asyncio.AbstractEventLoop | None = None
_THREAD_NAME = "streamweave remote"


def background_loop() -> asyncio.AbstractEventLoop:
    """Return the event loop for all requests to remote runs, and start it on first use.

    It runs in a thread of its own until the process ends, so a notebook's own loop never waits for the network.
    """
    global _LOOP
    with _LOOP_LOCK:
        if _LOOP is None:
            # Not new_event_loop(): the policy that Jupyter has set may make loops that work only in the main thread.
            _LOOP = asyncio.SelectorEventLoop()
            threading.Thread(target=_LOOP.run_forever, name=_THREAD_NAME, daemon=True).start()
            # httpx logs every request, four a second, and Dask every lost connection to a worker. A notebook would
            # show that in its cells, so drop those records if they come from this thread.
            for name in ("httpx", "distributed.client"):
                logging.getLogger(name).addFilter(lambda record: record.threadName != _THREAD_NAME)
        return _LOOP
