"""The notes that an earlier version has left of its starts can be read."""

import tarfile

import pytest

import streamweave_lab as sw
from tests.promises.stored import STORED, extract_all, versions_with


@pytest.mark.parametrize("version", versions_with("starts.tar.xz"))
def test_stored_notes_say_how_each_start_ended(version, tmp_path):
    with tarfile.open(STORED / version / "starts.tar.xz") as packed:
        extract_all(packed, tmp_path)
    ends = sw.read_record(tmp_path).ends
    assert [end.how for end in ends] == ["finished", "killed", "refused"]
    assert ends[-1].summary == "shop.toml: no such file"
