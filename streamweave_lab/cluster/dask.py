"""Reach the workers of a Dask cluster. The coordinator uses these classes through its `Workers` protocol.

Each shard (a copy of the graph for some of the keys) is one long-running Dask task (`submit`), which Dask starts
elsewhere if its worker dies. Everything else, such as a heartbeat, is a direct call of a function in one worker
(`call`). `DaskWorkers` serves the option `cluster=`, and `OwnWorkers` serves `workers=`. Only this file,
local_cluster.py and owner_only.py import Dask.
"""

from __future__ import annotations

import asyncio
import logging
import warnings
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from inspect import isawaitable
from typing import Any
from uuid import uuid4

import dask
from distributed import Client, fire_and_forget, secede

from streamweave_lab.cluster import owner_only  # noqa: F401 - the import registers streamweave:// addresses with Dask
from streamweave_lab.cluster.local_workers import LocalWorkers
from streamweave_lab.cluster.messages import PackedJob, pack, unpack
from streamweave_lab.cluster.tls_errors import clear_errors_at_each_close
from streamweave_lab.cluster.worker import DASK_LIMIT, PAUSED, run_shard
from streamweave_lab.errors import ConfigError, RemoteError, UnreachableError
from streamweave_lab.helpers.showing import show_error

_SETTINGS = {
    "distributed.scheduler.allowed-failures": 1_000_000,
    "distributed.scheduler.work-stealing": False,
    "distributed.scheduler.worker-ttl": "60s",
    "distributed.worker.memory.terminate": False,
}
_NO_CERTIFICATES = (
    "Dask has no certificates; name their files in DASK_DISTRIBUTED__COMM__TLS__CA_FILE, "
    "DASK_DISTRIBUTED__COMM__TLS__CLIENT__CERT and DASK_DISTRIBUTED__COMM__TLS__CLIENT__KEY"
)
CONNECT_SECONDS = 15.0
ANSWER_SECONDS = 5.0

clear_errors_at_each_close()  # a scheduler's `--preload` only imports this file, so the call must be here


def configure() -> None:
    """Let tasks run for as long as they like, and start again as often as their workers die."""
    dask.config.set(_SETTINGS)


class DaskWorkers:
    """The workers of one cluster. Every method is called on the same event loop."""

    def __init__(self, address: str, security: Any = None) -> None:
        self.address = address
        self._security = security
        self._client: Any = None
        self._connection: object = None
        """The client's connection as it was at `connect`, to notice when Dask has silently made a new one."""
        self._futures: dict[int, Any] = {}
        """By shard: the task that runs it."""
        self._calls: dict[asyncio.Timeout, str] = {}
        """The time limit of each call that is under way, and the worker that it waits for."""

    async def connect(self) -> None:
        """Connect to the scheduler. Raises: UnreachableError."""
        await DaskWorkers.close(self)  # not `self.close`: that of OwnWorkers would end the workers
        try:
            self._client = Client(
                self.address,
                asynchronous=True,
                set_as_default=False,
                timeout=CONNECT_SECONDS,
                name="streamweave_lab",
                security=self._security,
            )
            await self._client  # if this fails, the next `close` closes it
        except TypeError as error:  # Dask's answer to tls:// without certificates
            raise ConfigError(self.address, (_NO_CERTIFICATES,)) from error
        except (OSError, ValueError) as error:
            raise UnreachableError(f"no Dask scheduler answers at {self.address}: {error}") from error
        self._connection = self._client.scheduler_comm

    async def addresses(self) -> tuple[str, ...]:
        """Return the addresses of all workers, and end the calls that wait for one that has gone.

        Raises: UnreachableError if the scheduler is or was away.
        """
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                threads_by_worker = await self._client.nthreads()
            is_same_connection = self._client.scheduler_comm is self._connection
        except (OSError, AttributeError, RuntimeError) as error:
            raise UnreachableError(f"the Dask scheduler at {self.address} does not answer") from error
        if not is_same_connection:  # Dask connects again without a word if its scheduler is back soon
            raise UnreachableError(f"the connection to the Dask scheduler at {self.address} was lost")
        for limit, worker in self._calls.items():
            if worker not in threads_by_worker and not limit.expired():  # Dask would retry for half a minute
                limit.reschedule(0)  # the call times out now
        return tuple(sorted(threads_by_worker))

    async def submit(self, job: PackedJob, run: int, shard: int, worker: str) -> None:
        """Have a worker run a shard, and another one if that worker dies. An earlier task of the shard is cancelled."""
        try:
            if (earlier := self._futures.pop(shard, None)) is not None:
                await self._client.cancel([earlier], force=True)
            key = f"{job.graph}-shard-{shard}-{uuid4().hex[:8]}"
            with warnings.catch_warnings(action="ignore", category=UserWarning):  # a graph may contain much data
                future = self._client.submit(
                    _run, pack((job, run, shard)), key=key, workers=[worker], allow_other_workers=True, pure=False
                )
            fire_and_forget(future)  # the shard continues if this process dies
        except Exception as error:  # Dask raises errors of many classes when its connection has broken
            raise UnreachableError(f"the Dask scheduler at {self.address} does not answer") from error
        self._futures[shard] = future

    async def call(
        self, worker: str, function: Callable[..., Any], *arguments: Any, seconds: float = ANSWER_SECONDS
    ) -> Any:
        """Call a function in a worker process. Raises: UnreachableError without an answer; RemoteError if it fails."""
        try:
            async with self._time_limit(worker, seconds):
                answers = await self._client.run(
                    _call, pack((function, arguments)), workers=[worker], on_error="return"
                )
            answer = answers[worker]
        except Exception as error:  # as in `submit`
            raise UnreachableError(f"the worker at {worker} does not answer") from error
        if isinstance(answer, OSError):
            raise UnreachableError(f"the worker at {worker} does not answer") from answer
        if isinstance(answer, BaseException):
            raise RemoteError(f"{function.__name__} failed in the worker: {show_error(answer)}") from answer
        return unpack(answer)

    async def exchange_notes(self, graph: str, name: str, note: str) -> dict[str, str]:
        """Leave a note with the scheduler, and return all notes about the graph by name. Raises: UnreachableError."""
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                await self._client.set_metadata(["streamweave_lab", graph, name], note)
                return dict(await self._client.get_metadata(["streamweave_lab", graph]))
        except Exception as error:  # as in `submit`
            raise UnreachableError(f"the Dask scheduler at {self.address} does not answer") from error

    @asynccontextmanager
    async def _time_limit(self, worker: str, seconds: float) -> AsyncIterator[None]:
        """Limit the time of a call. `addresses` ends that time early if the worker has gone."""
        async with asyncio.timeout(seconds) as limit:
            self._calls[limit] = worker
            try:
                yield
            finally:
                del self._calls[limit]

    def kill(self, name: str) -> bool:
        """Kill no worker and return False, because this process has not started the workers."""
        return False

    async def close(self) -> None:
        """Close the connection; shards that have not ended continue."""
        client, self._client = self._client, None
        self._futures.clear()
        if client is not None:
            with suppress(Exception):  # as in `submit`
                await client.close(timeout=1)


class OwnWorkers(DaskWorkers):
    """Workers of this machine that belong to one run. They are started again if their scheduler dies."""

    def __init__(self, start_processes: Callable[[], LocalWorkers], begun: LocalWorkers | None = None) -> None:
        """`begun` are processes that were started ahead."""
        super().__init__(address="")  # `connect` sets it
        self._start_processes = start_processes
        self._processes = begun

    async def connect(self) -> None:
        """Start the workers unless they are there, and connect to them. Raises: StreamweaveError."""
        if self._processes is None or not self._processes.is_alive:
            await self.close()
            self._processes = self._start_processes()
        self.address = await asyncio.to_thread(self._processes.address)
        await super().connect()

    def kill(self, name: str) -> bool:
        """Kill a worker that hangs, and return True; False if somebody else has started it. A new one replaces it."""
        process_id = name.rpartition(":")[2]  # the name is "host:123"
        return self._processes is not None and self._processes.kill(int(process_id))

    async def close(self) -> None:
        """Close the connection, and end all worker processes."""
        await super().close()
        if self._processes is not None:
            self._processes.close()


def _run(arguments: bytes) -> None:
    """Run one shard, as a Dask task."""
    secede()  # leave the worker's thread pool: a shard runs as long as its graph, and must not block another one
    run_shard(*unpack(arguments))


async def _call(request: bytes, dask_worker: Any) -> bytes:
    """Carry out a call in a worker. Only bytes pass the scheduler, which may lack the user's classes."""
    logging.getLogger("distributed.worker").addFilter(_is_not_our_call)
    if dask_worker.status.name == "paused":  # for lack of memory; Dask passes `dask_worker` by this name
        PAUSED.set()
    else:
        PAUSED.clear()
    if dask_worker.nanny:  # only that kills a worker
        share = dask.config.get("distributed.worker.memory.terminate") or 0
        DASK_LIMIT.set(int(share * (dask_worker.memory_manager.memory_limit or 0)))
    function, arguments = unpack(request)
    result = function(*arguments)
    return pack(await result if isawaitable(result) else result)


def _is_not_our_call(record: logging.LogRecord) -> bool:
    """Filter out the line that Dask logs for each `_call`, and so for each heartbeat."""
    return record.args != (_call.__name__,)
