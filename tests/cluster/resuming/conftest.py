import pytest

from streamweave_lab.cluster import dask
from tests.cluster.resuming.words import Site
from tests.slips.operating import WorkerInThisProcess


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.setattr(dask, "OwnWorkers", WorkerInThisProcess)
    yield (made := Site(tmp_path))
    made.close()
