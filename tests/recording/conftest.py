"""Stores of every kind, and a recorder that looks often."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.recording import recorder, writer


@pytest.fixture(autouse=True)
def _patient(patient_record: None) -> None:
    """Let runs wait for their first and last write also on a busy machine."""


@pytest.fixture
def store(tmp_path: Path) -> Iterator[sw.SqliteStore]:
    with closing(sw.SqliteStore(tmp_path / "state.db")) as opened:
        yield opened


@pytest.fixture(params=["sqlite", "folder", "url", "postgres"])
def any_store(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Any]:
    make = {
        "sqlite": lambda: sw.SqliteStore(tmp_path / "state.db"),
        "folder": lambda: sw.FolderStore(tmp_path / "state"),
        "url": lambda: sw.FolderStore(f"memory://{tmp_path}/state"),
        "postgres": lambda: sw.PostgresStore(request.getfixturevalue("postgres")),
    }
    with closing(make[request.param]()) as opened:
        yield opened


@pytest.fixture
def hurried(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the record sample and retry a hundred times as often. The time limit for a hanging storage stays."""
    for module, name in [(recorder, "SAMPLE"), (recorder, "BEHIND"), (writer, "RETRY")]:
        monkeypatch.setattr(module, f"{name}_SECONDS", getattr(module, f"{name}_SECONDS") / 100)
