"""Writes `bundle.json` and `config.toml` in `stored/VERSION/`: two files of a real bundle.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_bundle VERSION`.
"""

import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.promises.stored import STORED

PROGRAM = """
import streamweave_lab as sw

valid = sw.Filter("valid", sw.col("celsius") >= sw.setting("least", -50))
graph = sw.Graph("sensors", sw.Replay("readings", [{"celsius": 7}]) >> valid >> sw.Count("all"))
"""

if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        Path(folder, "sensors.py").write_text(PROGRAM)
        command = Path(sys.executable).with_name("streamweave-lab")
        subprocess.run([command, "bundle", "sensors.py", "--to", "bundle"], cwd=folder, check=True)
        (STORED / sys.argv[1]).mkdir(exist_ok=True)
        for name in ("bundle.json", "config.toml"):
            shutil.copyfile(Path(folder, "bundle", name), STORED / sys.argv[1] / name)
