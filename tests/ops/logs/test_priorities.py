"""The priorities of lines in systemd's journal."""

import os
import sys

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError


@pytest.mark.parametrize(("is_journal", "prefix"), [(True, "<3>"), (False, "")])
def test_an_error_has_its_priority_only_in_the_journal(is_journal, prefix, capfd, monkeypatch):
    stderr = os.fstat(2)
    monkeypatch.setenv("JOURNAL_STREAM", f"{stderr.st_dev}:{stderr.st_ino}" if is_journal else "1:1")
    elsewhere = []
    with sw.log_to(sys.stderr), sw.log_to(elsewhere.append), pytest.raises(RunFailedError):
        sw.Graph("g", sw.Replay("in", ["x"]) >> sw.Map("parse", int) >> sw.Count("n")).run_to_end()
    (failure,) = (line for line in elsewhere if '"run.failed"' in line)
    assert failure.startswith("{")
    assert {elsewhere[0], prefix + failure} <= set(capfd.readouterr().err.splitlines())
