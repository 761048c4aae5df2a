"""The record that an earlier version has kept can be read, and continued."""

import asyncio
import tarfile

import pytest

import streamweave_lab as sw
from streamweave_lab.runbooks.diagnose import diagnose
from tests.promises.stored import STORED, extract_all, versions_with
from tests.recording.shop import ended, shop

WITHOUT_SIGNALS = {"7388579", "b868339", "616e775", "c0e6805"}


@pytest.mark.usefixtures("patient_record")
@pytest.mark.parametrize("version", versions_with("record.tar.xz"))
def test_a_stored_record_has_its_ends_figures_and_events_and_the_next_run_adds_to_it(version, tmp_path):
    with tarfile.open(STORED / version / "record.tar.xz") as packed:
        extract_all(packed, tmp_path)
    assert ended(shop(), sw.FolderStore(tmp_path)).status().previous_run.number == 3
    runs = sw.read_record(tmp_path).runs
    assert [run.end.how for run in runs] == ["failed", "killed", "finished", "finished"]
    assert (runs[0].end.node, runs[0].end.error, runs[0].end.item) == ("read", "KeyError('price')", "{'cost': 2}")
    assert [status.node("out").items_in["in"] for status in runs[2].moments()] == [0, 2]
    assert "node.failed" in [event.event for event in runs[0].events]


@pytest.mark.parametrize("version", versions_with("record.tar.xz"))
def test_a_stored_record_is_diagnosed(version, tmp_path):
    with tarfile.open(STORED / version / "record.tar.xz") as packed:
        extract_all(packed, tmp_path)
    found = asyncio.run(diagnose(store=tmp_path))
    assert [each.cause for each in found.findings] == ["state lost", "finished"]  # its last run began anew


@pytest.mark.parametrize("version", sorted({*versions_with("record.tar.xz")} - WITHOUT_SIGNALS))
def test_a_stored_record_has_the_latency_and_the_sizes_of_checkpoints(version, tmp_path):
    with tarfile.open(STORED / version / "record.tar.xz") as packed:
        extract_all(packed, tmp_path)
    *_, last = sw.read_record(tmp_path).runs[2].moments()
    latency, checkpoint = last.node("out").latency, last.checkpoint.history[0]
    assert 0 < latency.median <= latency.p99
    assert 0 < checkpoint.largest_bytes < checkpoint.size_bytes


@pytest.mark.usefixtures("patient_record")
@pytest.mark.parametrize("version", versions_with("incidents.tar.xz"))
def test_stored_incidents_keep_their_effects_edits_and_mutes_and_the_next_run_has_them(version, tmp_path):
    with tarfile.open(STORED / version / "incidents.tar.xz") as packed:
        extract_all(packed, tmp_path)
    [stored] = sw.read_record(tmp_path).incidents
    assert (stored.node, stored.severity, [each.node for each in stored.effects]) == ("kept", "trouble", ["out"])
    assert (stored.after.version, stored.muted.by, stored.muted.reason) == (2, "operator", "known")
    assert [*asyncio.run(ended(shop(), sw.FolderStore(tmp_path)).incidents())] == [stored]
