import os

import pytest

from tests.connectors.files.write.lines.output import Output


@pytest.fixture
def out(tmp_path, monkeypatch):
    # Deep enough that the search for a moved file does not reach the folders of other tests.
    output = Output(tmp_path / "site" / "out")
    monkeypatch.setattr(os, "fsync", output.fsync)
    yield output
    output.on_sync = None
    output.crash()
