"""An environment with Colab's versions, and a site on loopback that has our wheel."""

import os
import shutil
import subprocess
import sys
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from importlib.metadata import distribution
from pathlib import Path
from threading import Thread

import pytest

from streamweave_lab.cli.bundle.wheel import wheel_of
from streamweave_lab.cli.course.handout import install_cell

pytest.register_assert_rewrite("tests.colab.notebooks")

HERE = Path(__file__).parent
# Colab's NumPy has no wheel for a Python after 3.13.
PYTHON = os.environ.get("COLAB_PYTHON", f"3.{min(sys.version_info.minor, 13)}")


@pytest.fixture(scope="module")
def install(tmp_path_factory):
    """The code of a handout's first cell."""
    site = tmp_path_factory.mktemp("site")
    name, content = wheel_of(distribution("streamweave_lab"))
    (site / "wheels").mkdir()
    (site / "wheels" / name).write_bytes(content)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=site)) as server:
        Thread(target=server.serve_forever).start()
        yield install_cell(f"http://127.0.0.1:{server.server_port}")["source"]
        server.shutdown()


@pytest.fixture(scope="module")
def environment(tmp_path_factory):
    """The folder of a new environment, which does not have our package yet."""
    folder = tmp_path_factory.mktemp("colab")
    subprocess.run(["bash", HERE.parent / "make-environment", PYTHON, folder], check=True)
    python = folder / "bin" / "python"
    if uv := shutil.which("uv", path=Path(sys.executable).parent):
        installer = [uv, "pip", "install", "--python", python]
    else:
        installer = [sys.executable, "-m", "pip", "--python", python, "install", "--no-compile"]
    subprocess.run([*installer, "-q", "pip", "-r", HERE / "versions.txt"], check=True)
    subprocess.run([python, "-m", "ipykernel", "install", "--sys-prefix"], check=True)
    yield folder
    shutil.rmtree(folder)


@pytest.fixture
def colab(environment, monkeypatch):
    """The Python of that environment. The test's kernels use it, and cannot see this repository."""
    monkeypatch.delenv("PYTHONPATH", raising=False)
    monkeypatch.setenv("JUPYTER_PATH", str(environment / "share" / "jupyter"))
    return environment / "bin" / "python"
