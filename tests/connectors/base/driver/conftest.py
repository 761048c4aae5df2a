import pytest

from streamweave_lab.connector_base.driver import common
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.state import outages
from tests.connectors.base.driver.by_hand import START, ThreadByHand


@pytest.fixture(autouse=True)
def _time_and_threads_by_hand(monkeypatch):
    """A driver's real time moves, and its thread works, only when the test says so."""
    clock = VirtualClock()
    clock.move_to(START)
    monkeypatch.setattr(common, "SYSTEM_CLOCK", clock)
    monkeypatch.setattr(common, "OwnThread", ThreadByHand)
    monkeypatch.setattr(outages, "_VIRTUAL_PAUSE", 0.0)
