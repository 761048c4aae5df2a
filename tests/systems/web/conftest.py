from contextlib import ExitStack

import pytest

from streamweave_lab.state import outages
from tests.systems.servers.web import WebSite


@pytest.fixture
def serve():
    """Starts web sites, and stops them after the test."""
    with ExitStack() as stack:
        yield lambda answer, **options: stack.enter_context(WebSite(answer, **options))


@pytest.fixture
def short_pauses(monkeypatch):
    """Lets a run try again soon after an outage, and report it at once."""
    monkeypatch.setattr(outages, "_FIRST_BACKOFF", 0.01)
    monkeypatch.setattr(outages, "_LONGEST_BACKOFF", 0.02)
    monkeypatch.setattr(outages, "SAY_AFTER", 0.0)
