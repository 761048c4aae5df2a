"""A real JupyterLab, driven in a real Chromium.

    with a_browser() as browser, Lab(folder, artifacts, browser) as lab:    # its own server, settings and data
        book = lab.open(["import streamweave_lab as sw", "await something()"])      # or a path to copy a notebook from
        book.run(0)                                      # one cell; returns when its execution count has changed
        book.run(1, wait=False)                          # start it and go on
        book.wait(1)                                     # … until it has finished
        assert book.text(1) == "42"                      # text/plain and streams of a cell's outputs
        book.cell(1).locator("button", has_text="Drain").click()     # playwright from here on
        book.screenshot("drain")                         # <artifacts>/drain.png, if SCREENSHOTS=1
        book.save(); book.reload()                       # the page, not the kernel
        second = lab.look(book)                          # the same notebook in a second browser
        book.theme("dark")
        assert book.problems == []                       # console errors and uncaught errors

In tests use the fixture `lab` of `conftest.py`: one server for all of them. Loading JupyterLab takes most of the time
of a test, so `open` takes the page in which another notebook was shut down, unless the test asks for a `fresh` one.
The fixture ends the kernels and pages that a test leaves: each live console would slow all later tests.
Cells are numbered from 0. Never wait for an idle kernel: it says idle while a cell still runs as soon as a widget's
message was handled on a subshell.
"""

from __future__ import annotations

import json
import os
import secrets
import shutil
import subprocess
import sys
import urllib.error
import urllib.request
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ephemeral_port_reserve import reserve
from playwright.sync_api import Browser, sync_playwright

from tests.browser.notebook import Notebook
from tests.waiting import wait_until

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from playwright.sync_api import BrowserContext, Page

    from tests.browser.traffic import Traffic

_PROGRAMS = (os.environ.get("CHROMIUM", "chromium-headless-shell"), "chromium", "chromium-browser")
CHROMIUM = next(filter(None, map(shutil.which, _PROGRAMS)), "")
FLAGS = [
    *("--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run"),
    *("--disable-background-networking", "--disable-component-update", "--disable-sync"),
]
REPOSITORY = Path(__file__).parents[2]
EXTENSION = REPOSITORY / "streamweave_lab" / "jupyter" / "lab"
_WIDTH = 1360


@contextmanager
def a_browser(*flags: str) -> Iterator[Browser]:
    """A Chromium, from `with` to its end. Meanwhile this thread has an event loop, and cannot run another."""
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM or None, args=[*FLAGS, *flags])
        yield browser
        browser.close()


class Lab:
    """A JupyterLab server, from `with` to its end, looked at in `browser`. `artifacts` is where screenshots go."""

    def __init__(self, folder: Path, artifacts: Path, browser: Browser, **environment: str) -> None:
        self.root = folder / "notebooks"
        self.artifacts = artifacts
        self.browser = browser
        self._free: Page | None = None
        self._windows: list[BrowserContext] = []
        self._folder = folder
        self._environment = environment
        self._token = secrets.token_hex(8)
        self._names = 0

    def __enter__(self) -> Lab:
        self.root.mkdir(parents=True, exist_ok=True)
        self.artifacts.mkdir(parents=True, exist_ok=True)
        self._decline_news()
        self._spare_the_page()
        self._spare_the_kernels()
        self.url = f"http://127.0.0.1:{reserve()}"
        self._log = (self._folder / "jupyter.log").open("wb")
        self._server = subprocess.Popen(
            self._command(), env=self._surroundings(), cwd=self.root, stdout=self._log, stderr=subprocess.STDOUT
        )
        self._wait_for_server()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.terminate()
        try:
            self._server.wait(15)
        except subprocess.TimeoutExpired:
            self._server.kill()
            self._server.wait()
        self._log.close()

    def open(
        self,
        notebook: Path | Sequence[str],
        name: str | None = None,
        *,
        height: int = 1500,
        fresh: bool = False,
        traffic: Traffic | None = None,
        **window: Any,
    ) -> Notebook:
        """Open a copy of a notebook file, or a new notebook with these cells.

        With `fresh`, or options for the `window`, the page is loaded anew.
        """
        self._names += 1
        name = name or (notebook.stem if isinstance(notebook, Path) else f"notebook{self._names}")
        target = self.root / f"{name}.ipynb"
        if isinstance(notebook, Path):
            shutil.copy(notebook, target)
        else:
            target.write_text(json.dumps(_notebook(notebook)))
        if self._free is None or fresh or window:
            return self._look(target.name, height, window, traffic)
        page, self._free = self._free, None
        if traffic:
            traffic.hear(page)
        page.set_viewport_size({"width": _WIDTH, "height": height})
        # The braces keep the answer back: playwright would bring all of JupyterLab here.
        page.evaluate("path => { window.jupyterapp.commands.execute('docmanager:open', { path }) }", target.name)
        return self._opened(page, target.name)

    def look(self, notebook: Notebook) -> Notebook:
        """The same notebook, as it is saved, in a second browser."""
        return self._look(notebook.file, 1500, {})

    def open_in_notebook_7(self, cells: Sequence[str]) -> Notebook:
        """Open a new notebook in Jupyter Notebook, which the same server serves."""
        self._names += 1
        file = f"notebook{self._names}.ipynb"
        (self.root / file).write_text(json.dumps(_notebook(cells)))
        return self._look(file, 1000, {}, place="notebooks")

    def api(self, route: str, body: object = None, method: str | None = None) -> Any:
        """The answer of the server to a request with its token."""
        data = None if body is None else json.dumps(body).encode()
        headers = {"Authorization": f"token {self._token}"}
        request = urllib.request.Request(f"{self.url}/{route}", data, headers, method=method)
        with urllib.request.urlopen(request, timeout=120) as answer:
            return json.loads(answer.read() or "null")

    def file(self, name: str) -> dict[str, Any]:
        """The saved notebook file `name`, as JSON."""
        loaded: dict[str, Any] = json.loads((self.root / name).read_text())
        return loaded

    def tidy(self) -> None:
        """End all kernels, and close all pages but the one that is kept for the next notebook."""
        kept = [] if self._free is None else [self._free.context]
        for window in self._windows:
            if window not in kept:
                window.close()
        self._windows = kept
        for kernel in self.api("api/kernels"):
            self.api(f"api/kernels/{kernel['id']}", method="DELETE")

    def _look(
        self, file: str, height: int, window: dict[str, Any], traffic: Traffic | None = None, place: str = ""
    ) -> Notebook:
        context = self.browser.new_context(**{"viewport": {"width": _WIDTH, "height": height}, **window})
        self._windows.append(context)
        context.set_default_timeout(120_000)
        page = context.new_page()
        if traffic:
            traffic.hear(page)
        place = place or f"lab/workspaces/{secrets.token_hex(4)}/tree"
        page.goto(f"{self.url}/{place}/{file}?token={self._token}")
        return self._opened(page, file)

    def _opened(self, page: Page, file: str) -> Notebook:
        notebook = Notebook(page, file, self.artifacts, self._keep)
        notebook.wait_until_open()
        return notebook

    def _keep(self, page: Page) -> None:
        """Keep a page without a notebook for the next one."""
        if self._free is None:
            self._free = page
        else:
            page.context.close()

    def _command(self) -> list[str]:
        port = self.url.rsplit(":", 1)[1]
        return [
            *(sys.executable, "-m", "jupyter", "lab", "--no-browser", "--allow-root", "--expose-app-in-browser"),
            *("--ip=127.0.0.1", f"--port={port}", f"--IdentityProvider.token={self._token}"),
            *(f"--ServerApp.root_dir={self.root}", "--JupyterNotebookApp.expose_app_in_browser=True"),
            *("--LabApp.check_for_updates_class=jupyterlab.NeverCheckForUpdate", "--LabApp.news_url="),
            "--LanguageServerManager.autodetect=False",  # the search starts npm
        ]

    def _spare_the_page(self) -> None:
        """Leave out the check that reads all extensions at each load, and the animated logo, which software paints."""
        settings = self._folder / "config" / "labconfig"
        settings.mkdir(parents=True, exist_ok=True)
        without_logo = {"disabledExtensions": {"@jupyterlab/apputils-extension:splash": True}}
        page = {"buildAvailable": False, "buildCheck": False, **without_logo}
        (settings / "page_config.json").write_text(json.dumps(page))

    def _spare_the_kernels(self) -> None:
        """Keep kernels from searching their modules for garbage, which they do several times when they end."""
        profile = self._folder / "ipython" / "profile_default"
        profile.mkdir(parents=True, exist_ok=True)
        (profile / "ipython_kernel_config.py").write_text(
            "import atexit, gc\ngc.freeze()\natexit.register(gc.freeze)\n"
        )

    def _decline_news(self) -> None:
        settings = self._folder / "settings" / "@jupyterlab" / "apputils-extension"
        settings.mkdir(parents=True, exist_ok=True)
        (settings / "notification.jupyterlab-settings").write_text('{"fetchNews": "false", "checkForUpdates": false}')

    def _surroundings(self) -> dict[str, str]:
        own = {
            "JUPYTER_CONFIG_DIR": "config",
            "JUPYTER_DATA_DIR": "data",
            "JUPYTER_RUNTIME_DIR": "runtime",
            "JUPYTERLAB_SETTINGS_DIR": "settings",
            "JUPYTERLAB_WORKSPACES_DIR": "workspaces",
            "IPYTHONDIR": "ipython",
        }
        folders = {name: str(self._folder / folder) for name, folder in own.items()}
        # These come before what pip has installed, which may be from another checkout or commit.
        folders |= {"JUPYTER_PATH": str(EXTENSION), "JUPYTER_CONFIG_PATH": str(EXTENSION / "config")}
        paths = [str(REPOSITORY), *filter(None, [os.environ.get("PYTHONPATH")])]
        return {**os.environ, **folders, "PYTHONPATH": os.pathsep.join(paths), **self._environment}

    def _wait_for_server(self) -> None:
        def answers() -> bool:
            with suppress(OSError):
                urllib.request.urlopen(f"{self.url}/api?token={self._token}", timeout=5).close()  # loopback
                return True
            return False

        wait_until(answers, during=self._server, story=(self._folder / "jupyter.log").read_text, every=0.1)


def _notebook(cells: Sequence[str]) -> dict[str, Any]:
    kernel = {"display_name": "Python 3 (ipykernel)", "language": "python", "name": "python3"}
    code: dict[str, Any] = {"cell_type": "code", "execution_count": None, "metadata": {}, "outputs": []}
    return {
        "cells": [{**code, "id": f"cell{i}", "source": source} for i, source in enumerate(cells)],
        "metadata": {"kernelspec": kernel},
        "nbformat": 4,
        "nbformat_minor": 5,
    }
