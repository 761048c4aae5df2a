"""A real marimo with one notebook, from `with` to its end. `mode` is "edit" or "run". Cells are numbered from 0."""

from __future__ import annotations

import os
import re
import socket
import subprocess
import sys
from textwrap import dedent, indent
from typing import TYPE_CHECKING

from ephemeral_port_reserve import reserve
from playwright.sync_api import expect

from tests.browser.lab import REPOSITORY
from tests.waiting import wait_until

if TYPE_CHECKING:
    from pathlib import Path

    from playwright.sync_api import Browser, Locator, Page

SETTINGS = '[runtime]\nauto_instantiate = true\n[display]\ntheme = "system"\n[save]\nautosave = "off"\n'


class Marimo:
    def __init__(self, folder: Path, browser: Browser, mode: str, cells: list[str], *options: str) -> None:
        self.folder, self.log, self.problems = folder, folder / "marimo.log", []
        self._browser, self._port = browser, reserve()
        self._command = [sys.executable, "-m", "marimo", mode, "book.py", "--headless", "--no-token", *options]
        (folder / "marimo").mkdir(exist_ok=True)
        (folder / "marimo" / "marimo.toml").write_text(SETTINGS)
        functions = [
            f"@app.cell\n{'async ' * ('await ' in cell)}def _():\n{indent(dedent(cell).strip(), '    ')}\n    return\n"
            for cell in cells
        ]
        (folder / "book.py").write_text("\n".join(["import marimo\napp = marimo.App()\n", *functions]))

    def __enter__(self) -> Marimo:
        own = dict.fromkeys(("XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_CACHE_HOME"), str(self.folder))
        environment = os.environ | own | {"MARIMO_SERVER_SKIP_UPDATE_CHECK": "1", "PYTHONPATH": str(REPOSITORY)}
        with self.log.open("wb") as log:
            command = [*self._command, "--port", str(self._port)]
            self.server = subprocess.Popen(command, cwd=self.folder, env=environment, stdout=log, stderr=log)
        self._window = self._browser.new_context(viewport={"width": 1360, "height": 1000})
        self._window.route(lambda url: "//127.0.0.1:" not in url, lambda request: request.abort())
        return self

    def __exit__(self, *_: object) -> None:
        self._window.close()
        self.end()

    def end(self) -> None:
        self.server.terminate()
        try:
            self.server.wait(30)
        finally:
            self.server.kill()

    def open(self) -> Page:
        wait_until(self._listens)
        page = self._window.new_page()
        page.on("pageerror", lambda error: self.problems.append(str(error)))
        page.goto(f"http://127.0.0.1:{self._port}")
        return page

    def _listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self._port)) == 0


def cell(page: Page, number: int) -> Locator:
    return page.locator(".marimo-cell").nth(number)


def run_cell(page: Page, number: int, code: str) -> None:
    """Replace the code of a cell in the editor, and run it."""
    editor = cell(page, number).locator(".cm-content")
    editor.click()
    editor.press("Control+a")
    page.keyboard.insert_text(code)
    expect(cell(page, number)).to_have_class(re.compile("needs-run"))  # marimo has noticed the edit
    editor.press("Control+Enter")
