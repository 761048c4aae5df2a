"""The manifest of a bundle that 1da56e3 has written still opens, and still tells which files were not edited."""

import shutil
from pathlib import Path

from streamweave_lab.cli.bundle.folder import read_manifest, update_folder


def test_a_bundle_of_format_1_is_read_and_renewed(tmp_path):
    folder = shutil.copytree(Path(__file__).with_name("stored") / "1da56e3", tmp_path / "sensors")
    manifest = read_manifest(folder)
    assert (manifest.python, manifest.extras) == ("3.11", ("cli", "ops"))
    assert update_folder(folder, {"config.toml": b"least = 0"}, manifest) == []
    assert (folder / "config.toml").read_text() == "least = 0"
