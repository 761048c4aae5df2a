"""A run waits only a second or two for the first and the last write of its record. A busy machine needs longer."""

import pytest

from streamweave_lab.engine.events import recording as recorded
from streamweave_lab.engine.events import virtual_recording as recorded_virtually


def be_patient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recorded, "FIRST_SECONDS", 60.0)
    monkeypatch.setattr(recorded, "LAST_SECONDS", 60.0)
    monkeypatch.setattr(recorded_virtually, "LAST_SECONDS", 60.0)


@pytest.fixture
def patient_record(monkeypatch: pytest.MonkeyPatch) -> None:
    """For tests that read a record, or what a run says of the run before."""
    be_patient(monkeypatch)
