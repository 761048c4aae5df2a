"""The notes of an earlier version still prove which files a sink has written."""

import tarfile

import pytest

from tests.promises.stored import STORED, extract_all, versions_with
from tests.promises.write_noted_parts import write


@pytest.mark.parametrize("version", versions_with("noted_parts.tar.xz"))
def test_replace_deletes_the_noted_parts(version, tmp_path):
    with tarfile.open(STORED / version / "noted_parts.tar.xz") as packed:
        extract_all(packed, tmp_path)
    assert len([*tmp_path.glob("rows.shard-*")]) > 8
    write(tmp_path, [100], mode="replace")
    assert sorted(file.read_text() for file in tmp_path.glob("rows*")) == ["n\n100\n", '{"n":100}\n']
