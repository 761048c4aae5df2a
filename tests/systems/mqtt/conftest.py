import os

import pytest

import streamweave_lab as sw
from tests.systems.servers.mosquitto import Mosquitto


@pytest.fixture(scope="module")
def broker():
    with Mosquitto() as shared:
        yield shared


@pytest.fixture
def topic():
    return f"t{os.urandom(4).hex()}"


@pytest.fixture
def store(tmp_path):
    return sw.SqliteStore(tmp_path / "state.db")
