"""A call to a worker that has died must not hold up a suspend, a savepoint or a checkpoint."""

import asyncio

import pytest

from streamweave_lab.cluster.dask import DaskWorkers
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.errors import UnreachableError


class ClientThatKeepsTrying:
    """Dask tries to connect to a dead worker until its own time is up."""

    scheduler_comm = None

    async def nthreads(self):
        return {"alive": 1}

    async def run(self, *_, **__):
        await asyncio.Event().wait()


@pytest.mark.parametrize(("worker", "seconds"), [("gone", 1), ("alive", 60)])
def test_a_call_ends_as_soon_as_its_worker_is_known_to_be_gone(worker, seconds):
    async def main():
        workers, loop = DaskWorkers("nowhere"), asyncio.get_running_loop()
        workers._client, began = ClientThatKeepsTrying(), loop.time()
        call = asyncio.create_task(workers.call(worker, print, seconds=60))
        await asyncio.sleep(1)
        assert await workers.addresses() == await workers.addresses() == ("alive",)
        with pytest.raises(UnreachableError):
            await call
        return loop.time() - began

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        assert runner.run(main()) == pytest.approx(seconds)
