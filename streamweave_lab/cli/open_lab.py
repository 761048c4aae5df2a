"""Start JupyterLab in this process, and open one notebook in it. The commands `quickstart` and `runbook` use this.

The package has a JupyterLab extension that can run the first cells of a notebook once the page has loaded, up to the
cell with the tag `TAG`. The request for that reaches the browser in JupyterLab's page configuration.
"""

from __future__ import annotations

import json
import os
import secrets
import threading
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.installation import PACKAGE_FOLDER
from streamweave_lab.jupyter.lab.quickstart import TAG

_CONFIG_FOLDER = PACKAGE_FOLDER / "cli" / "jupyter"
"""A folder with Jupyter settings that turn off JupyterLab's announcements, for this launch only."""

_EXTENSION = PACKAGE_FOLDER / "jupyter" / "lab"
"""The package's own copy of the extension. In a checkout it may be newer than the one that pip has installed."""

_PAGE_CONFIG_KEY = "streamweaveQuickstart"
"""The entry of JupyterLab's page configuration that names the notebook. The extension runs its first cells."""


def open_lab(
    notebook: Path, *, run: bool = True, browser: bool = True, port: int | None = None, root: Path | None = None
) -> None:
    """Open `notebook` in JupyterLab, and serve it until the user stops it. With `run`, its first cells run.

    JupyterLab shows the folder `root`, by default that of the notebook.

    Raises: MissingExtraError if JupyterLab is not installed; SystemExit from Jupyter's server.
    """
    with needing("opening a notebook", "lab"):
        from jupyterlab.labapp import LabApp
    folders = [str(_CONFIG_FOLDER), str(_EXTENSION / "config"), os.environ.get("JUPYTER_CONFIG_PATH")]
    os.environ["JUPYTER_CONFIG_PATH"] = os.pathsep.join(filter(None, folders))
    server = LabApp.initialize_server(argv=list(_server_arguments(notebook, root or notebook.parent, browser, port)))
    if run:
        server.web_app.settings["page_config_data"][_PAGE_CONFIG_KEY] = _run_request(notebook)
    server.start()
    _make_sure_to_exit()


def _server_arguments(notebook: Path, root: Path, browser: bool, port: int | None) -> Iterator[str]:
    """Yield the command line for Jupyter's server."""
    yield f"--ServerApp.root_dir={root}"
    # Use a separate workspace (JupyterLab's layout of tabs), so that the user's own is neither in the way nor changed.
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
    timer = threading.Timer(seconds, os._exit, [0])
    timer.daemon = True
    timer.start()


def _run_request(notebook: Path) -> str:
    """Return the JSON that asks the extension to run the first cells. A random id tells this launch from others."""
    return json.dumps({"path": notebook.name, "tag": TAG, "launch": secrets.token_hex(8)})
