import sys
from contextlib import ExitStack

import pytest

from tests.systems.services.kubernetes.control_plane import ControlPlane


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    if sys.platform != "linux":
        pytest.skip("the servers of Kubernetes need Linux")
    with ExitStack() as undo:
        yield ControlPlane(tmp_path_factory.mktemp("plane"), undo)
