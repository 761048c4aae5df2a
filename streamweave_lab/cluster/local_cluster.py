"""The program behind `graph.start(workers=n)`: a Dask scheduler and its workers. `LocalWorkers` starts it.

The first process prints the scheduler's address once all workers are there, and runs the scheduler until its standard
input is closed. That also happens if the user's process dies. Its only child, the *keeper*, starts the workers, and
replaces each one that ends. If the scheduler or the keeper dies, all processes end.

Imports would be most of the cost of a start. So on Linux the first process makes them, and the others are its forks.
A fork is safe only without threads, which is why the keeper takes the place of Dask's nannies.
"""

from __future__ import annotations

import asyncio
import gc
import json
import logging
import multiprocessing
import os
import sys
import threading
import traceback
from collections.abc import Sequence
from contextlib import suppress
from importlib import import_module
from multiprocessing.connection import Connection, wait
from typing import Any, TextIO

from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.operators.map_process import own_modules_first

_FORKS = sys.platform == "linux"
_PROCESSES: Any = multiprocessing.get_context("fork" if _FORKS else "spawn")
_SETTINGS = {
    # Nobody looks at Dask's own measurements, which cost processor time.
    "distributed.worker.profile.enabled": False,
    "distributed.admin.tick.interval": "500ms",
    "distributed.admin.system-monitor.interval": "5s",
    # Other users of the machine can reach HTTP, and Dask's other routes show logs and tasks.
    "distributed.scheduler.http.routes": ["distributed.http.health"],
    "distributed.worker.http.routes": ["distributed.http.health"],
}
_LOOK_SECONDS = 0.01
_REPLACE_SECONDS = 0.1
"""The pause before a worker is replaced, so that one which cannot start does not keep a processor busy."""
_END_SECONDS = 5.0
"""How long the workers have to end by themselves."""


def main() -> None:
    """Run the cluster. The arguments are the number of workers, and in JSON the import path and modules to import."""
    number, path, modules = map(json.loads, sys.argv[1:])
    # Keep the pipe for the address, and send all other output to standard error. Nobody reads the pipe after the
    # address, so a node that prints would block on it.
    address_pipe = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)
    sys.path[:] = own_modules_first(path)
    _import_for_good(modules if _FORKS else ())
    its_orders, orders = _PROCESSES.Pipe(duplex=False)
    keeper = _PROCESSES.Process(target=_keep_workers, args=(number, its_orders))
    keeper.start()
    _end_with(keeper)
    try:
        asyncio.run(_schedule(number, orders, address_pipe))
    except Exception:
        traceback.print_exc()
        os._exit(1)  # a normal exit would wait for the keeper, which waits for this process


def _import_for_good(modules: Sequence[str]) -> None:
    """Import Dask, the code of a worker and these modules, and hide them from the garbage collector."""
    gc.disable()
    for name in ("streamweave_lab.cluster.dask", "distributed.http.health", *modules):
        with suppress(ImportError):  # the code that needs the module reports that
            import_module(name)
    gc.freeze()  # a collection would also copy the memory that forks share
    gc.enable()


def _configure_dask() -> dict[str, Any]:
    """Apply the settings, and return the options that the scheduler and the workers have in common."""
    import dask

    from streamweave_lab.cluster import owner_only
    from streamweave_lab.cluster.dask import configure

    configure()
    dask.config.set(_SETTINGS)
    # What happens to workers is an event of the run. Here it would be printed among the outputs of a notebook.
    logging.getLogger("distributed").setLevel(logging.CRITICAL)
    protocol = owner_only.SCHEME if owner_only.IS_AVAILABLE else "tcp"
    return {"host": "127.0.0.1", "protocol": f"{protocol}://", "dashboard": False, "dashboard_address": "127.0.0.1:0"}


def _end_with(process: Any) -> None:
    """Have this process end at once when another one has ended."""

    def watch() -> None:
        wait([process.sentinel])
        os._exit(0)

    threading.Thread(target=watch, name="streamweave watch", daemon=True).start()


async def _schedule(number: int, orders: Connection, address_pipe: TextIO) -> None:
    """Run the scheduler. Send the keeper its address, then "keep" once all workers run, and at last "end"."""
    from distributed import Scheduler

    async with Scheduler(port=0, **_configure_dask()) as scheduler:
        orders.send(scheduler.address)
        while len(scheduler.running) < number:  # noqa: ASYNC110 - Dask has no event for this
            await asyncio.sleep(_LOOK_SECONDS)
        orders.send("keep")
        with suppress(BrokenPipeError), address_pipe:
            address_pipe.write(f"{scheduler.address}\n")
        await asyncio.to_thread(sys.stdin.read)
        orders.send("end")


def _keep_workers(number: int, orders: Connection) -> None:
    """Keep `number` workers running. It gives up if one ends before all have started."""
    scheduler: Any = multiprocessing.parent_process()
    workers: list[Any] = []

    def next_order() -> Any:
        """Wait for an order and return it; None if a process has ended first."""
        wait([orders, scheduler.sentinel, *(each.sentinel for each in workers)])
        return orders.recv() if scheduler.is_alive() and orders.poll() else None

    def start_missing(address: str) -> None:
        workers[:] = [each for each in workers if each.is_alive()]
        while len(workers) < number:
            workers.append(_PROCESSES.Process(target=_work, args=(address,), daemon=True))
            workers[-1].start()

    try:
        if (address := next_order()) is None:
            return
        start_missing(address)
        if next_order() != "keep":
            return
        while next_order() != "end":
            if not scheduler.is_alive():
                return
            if not orders.poll(_REPLACE_SECONDS):
                start_missing(address)
        deadline = SYSTEM_CLOCK.now() + _END_SECONDS
        for worker in workers:
            worker.join(max(0.0, deadline - SYSTEM_CLOCK.now()))
    finally:
        for worker in workers:
            worker.kill()


def _work(address: str) -> None:
    """Be a worker until the scheduler closes it."""
    _end_with(multiprocessing.parent_process())
    _import_for_good(())
    if (numpy_random := sys.modules.get("numpy.random")) is not None:
        numpy_random.seed()  # or all forks would draw the same numbers
    from distributed import Worker

    async def work() -> None:
        async with Worker(address, nthreads=1, memory_limit=0, **_configure_dask()) as worker:  # 0 is no limit
            await worker.finished()

    asyncio.run(work())


if __name__ == "__main__":
    main()
