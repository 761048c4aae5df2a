from contextlib import ExitStack

import pytest

from tests.systems.servers.web import WebSite


@pytest.fixture
def serve():
    """Starts web sites, and stops them after the test."""
    with ExitStack() as stack:
        yield lambda answer, **options: stack.enter_context(WebSite(answer, **options))
