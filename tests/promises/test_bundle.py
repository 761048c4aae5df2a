"""The manifest of an earlier version's bundle still opens, and still tells which files were not edited."""

import shutil

import pytest

from streamweave_lab.cli.bundle.folder import read_manifest, update_folder
from tests.promises.stored import STORED, versions_with


@pytest.mark.parametrize("version", versions_with("bundle.json"))
def test_a_bundle_of_format_1_is_read_and_renewed(version, tmp_path):
    folder = shutil.copytree(STORED / version, tmp_path / "sensors")
    manifest = read_manifest(folder)
    assert (manifest.python, manifest.extras) == ("3.11", ("cli", "ops"))
    assert update_folder(folder, {"config.toml": b"least = 0"}, manifest) == []
    assert (folder / "config.toml").read_text() == "least = 0"
