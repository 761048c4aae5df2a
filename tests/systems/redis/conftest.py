"""One server for the tests of Redis that need no outage."""

import pytest

from tests.systems.servers.redis import RedisProcess


@pytest.fixture(scope="session")
def server():
    with RedisProcess(durable=False) as process:
        yield process


@pytest.fixture
def stream(server):
    return server.new_name()
