import os

import pytest

from tests.connectors.files.write.spooled.output import Disk, Output


@pytest.fixture(autouse=True)
def _no_waiting_for_the_disk(monkeypatch):
    """No power fails here. The tests of what is synced, and when, take the fixture `disk`."""
    monkeypatch.setattr(os, "fsync", lambda _: None)


@pytest.fixture
def out(request, tmp_path):
    """The output of a CSVFile, or of the sink for the suffix in the parameter."""
    output = Output(tmp_path / f"rows{getattr(request, 'param', '.csv')}")
    yield output
    output.release()


@pytest.fixture
def disk(tmp_path, monkeypatch):
    return Disk(tmp_path, monkeypatch)
