"""Let a test start its kernels with an old ipykernel or IPython."""

import subprocess
import sys
from pathlib import Path

import pytest


def use_old_kernel(wanted: list[str], folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Install these packages into `folder`, and let new processes import them first. One must be an ipykernel."""
    install = [sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", "--target", str(folder)]
    subprocess.run([*install, *wanted], check=True)
    times = folder / "ipykernel/jsonutil.py"  # old ones warm strptime up with a format that Python 3.15 refuses
    times.write_text(times.read_text("utf-8").replace('strptime("1", "%d")', 'strptime("2000", "%Y")'), "utf-8")
    monkeypatch.setenv("PYTHONPATH", str(folder))
