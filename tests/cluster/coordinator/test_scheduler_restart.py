"""Dask connects again without a word if its scheduler is back soon. The operator must still hear of it."""

import asyncio

import pytest
from distributed import Scheduler

from streamweave_lab.cluster.dask import DaskWorkers
from streamweave_lab.errors import UnreachableError


def test_a_connection_that_is_back_at_once_is_reported_as_lost():
    async def main():
        async with Scheduler(host="127.0.0.1", port=0, dashboard_address="127.0.0.1:0") as scheduler:
            workers = DaskWorkers(scheduler.address)
            await workers.connect()
            try:
                (first,) = scheduler.client_comms.values()
                first.abort()
                async with asyncio.timeout(60):
                    with pytest.raises(UnreachableError, match="was lost"):  # noqa: PT012 - the client notices a moment later
                        while True:
                            await workers.addresses()
                await workers.connect()
                assert await workers.addresses() == ()
            finally:
                await workers.close()

    asyncio.run(main())
