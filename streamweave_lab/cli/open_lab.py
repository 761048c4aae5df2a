"""Start JupyterLab on one notebook."""

from __future__ import annotations

import json
import os
import secrets
import threading
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

from streamweave_lab.extras import needing
from streamweave_lab.jupyter.lab.quickstart import TAG

OWN = Path(__file__).parent / "jupyter"
"""A configuration that turns off news, for this launch only."""

_EXTENSION = Path(__file__).parents[1] / "jupyter" / "lab"
"""The package's own copy of the extension. In a checkout it may be newer than the one that pip has installed."""

OPTION = "streamweaveQuickstart"
"""The entry of JupyterLab's page configuration that names the notebook. The extension runs its first cells."""


def open_lab(
    notebook: Path, *, run: bool = True, browser: bool = True, port: int | None = None, root: Path | None = None
) -> None:
    """Open `notebook` in JupyterLab, and serve it until the user stops it. With `run`, the cells above the tag run.

    JupyterLab shows the folder `root`, by default that of the notebook.

    Raises: MissingExtraError if JupyterLab is not installed; SystemExit from Jupyter's server.
    """
    with needing("opening a notebook", "lab"):
        from jupyterlab.labapp import LabApp
    folders = [str(OWN), str(_EXTENSION / "config"), os.environ.get("JUPYTER_CONFIG_PATH")]
    os.environ["JUPYTER_CONFIG_PATH"] = os.pathsep.join(filter(None, folders))
    server = LabApp.initialize_server(argv=list(_arguments(notebook, root or notebook.parent, browser, port)))
    if run:
        server.web_app.settings["page_config_data"][OPTION] = _request(notebook)
    server.start()
    _make_sure_to_exit()


def _arguments(notebook: Path, root: Path, browser: bool, port: int | None) -> Iterator[str]:
    yield f"--ServerApp.root_dir={root}"
    # A workspace of its own, so that other open documents are neither in the way nor changed
    workspace = "quickstart" if root == notebook.parent else root.name
    path = quote(notebook.relative_to(root).as_posix())
    yield f"--LabApp.default_url=/lab/workspaces/streamweave-{workspace}/tree/{path}"
    yield f"--LabApp.extra_labextensions_path={_EXTENSION / 'labextensions'}"
    # Otherwise JupyterLab looks for new versions on the network.
    yield "--LabApp.check_for_updates_class=jupyterlab.NeverCheckForUpdate"
    if not browser:
        yield "--no-browser"
    if port is not None:
        yield f"--ServerApp.port={port}"
    if hasattr(os, "geteuid") and os.geteuid() == 0:
        yield "--allow-root"


def _make_sure_to_exit(seconds: float = 3.0) -> None:
    """End the process in `seconds`, even if a thread keeps running.

    If Jupyter's server is stopped during a request, it can leave a worker thread of anyio that never ends, and Python
    would wait for it.
    """
    last_resort = threading.Timer(seconds, os._exit, [0])
    last_resort.daemon = True
    last_resort.start()


def _request(notebook: Path) -> str:
    return json.dumps({"path": notebook.name, "tag": TAG, "launch": secrets.token_hex(8)})
