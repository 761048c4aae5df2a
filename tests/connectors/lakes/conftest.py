import pytest

from tests.connectors.lakes.outputs import DeltaOutput, IcebergOutput


@pytest.fixture(params=["delta", "iceberg"])
def lake(request):
    """Each kind of table, in a local folder."""
    return {"delta": DeltaOutput, "iceberg": IcebergOutput}[request.param]()
