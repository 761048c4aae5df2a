"""Lesson 1 in the environment that repo2docker builds from the folder `binder`.

The steps of repo2docker's Dockerfile are followed in a folder, with its lock file, and with micromamba in place of
mamba. Left out are the Ubuntu image, `apt.txt`, the user jovyan and JupyterHub.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from importlib.metadata import distribution
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from streamweave_lab.jupyter.lab.quickstart import TAG
from tests.browser.lab import REPOSITORY, Lab

if TYPE_CHECKING:
    from collections.abc import Iterator

    from playwright.sync_api import Browser, Locator

    from tests.browser.notebook import Notebook

LESSON = "notebooks/teach/01_quickstart.ipynb"

pytestmark = [
    pytest.mark.browser,
    pytest.mark.long,
    pytest.mark.skipif(shutil.which("micromamba") is None, reason="micromamba is not installed"),
]


class Binder(Lab):
    """The server of a built environment, which has nothing of the Python that runs the tests."""

    def __init__(self, folder: Path, browser: Browser) -> None:
        super().__init__(folder, Path(REPOSITORY, "artifacts"), browser)
        self.root = folder / "repository"
        self.prefix = folder / "notebook"

    def build(self) -> None:
        self._copy_the_repository()
        python = re.findall(r"python=([\d.]+)", (self.root / "binder" / "environment.yml").read_text())[0]
        base = distribution("jupyter-repo2docker").locate_file(f"repo2docker/buildpacks/conda/environment.py-{python}")
        self._create_from(Path(f"{base}-linux-64.lock"), Path(f"{base}.yml"))
        (self.prefix / "conda-meta" / "history").write_text("\n")
        self._step("micromamba", "env", "update", "-y", "-p", self.prefix, "--file", "binder/environment.yml")
        self._step("./binder/postBuild")

    def visit(self) -> Notebook:
        """Open the server's own address, as the link of Binder does."""
        context = self.browser.new_context(viewport={"width": 1360, "height": 1900})
        context.set_default_timeout(120_000)
        page = context.new_page()
        page.goto(f"{self.url}/?token={self._token}")
        return self._opened(page, LESSON)

    def _copy_the_repository(self) -> None:
        for name in subprocess.check_output(["git", "ls-files"], cwd=REPOSITORY, text=True).splitlines():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(REPOSITORY / name, self.root / name)

    def _create_from(self, lock: Path, unlocked: Path) -> None:
        """Install the locked packages. If a mirror lacks some, take the libraries of the unlocked file from PyPI."""
        create = "micromamba", "create", "-y", "-p", self.prefix
        try:
            self._step(*create, "--file", lock)
        except AssertionError as failure:
            if "status: 404" not in str(failure):
                raise
            shutil.rmtree(self.prefix, ignore_errors=True)
            wanted = re.findall(r"(?m)^- (?!jupyterhub)(\S+=\S+)", unlocked.read_text())
            libraries = [each for each in wanted if "==" in each]
            self._step(*create, "-c", "conda-forge", "pip", *(each for each in wanted if each not in libraries))
            self._step("python", "-m", "pip", "install", *libraries)

    def _step(self, *command: str | Path) -> None:
        done = subprocess.run(command, cwd=self.root, env=self._surroundings(), capture_output=True)
        # micromamba can print bytes that are not text when it fails to extract a package.
        assert done.returncode == 0, (done.stdout + done.stderr).decode(errors="replace")

    def _command(self) -> list[str]:
        return [str(self.prefix / "bin" / "python"), *super()._command()[1:]]

    def _surroundings(self) -> dict[str, str]:
        found = super()._surroundings()
        for name in ("PYTHONPATH", "JUPYTER_PATH", "JUPYTER_CONFIG_PATH", "VIRTUAL_ENV"):
            found.pop(name, None)
        path = os.pathsep.join([str(self.prefix / "bin"), found["PATH"]])
        return found | {"PATH": path, "NB_PYTHON_PREFIX": str(self.prefix)}


@pytest.fixture
def binder(tmp_path: Path, browser: Browser) -> Iterator[Binder]:
    built = Binder(tmp_path, browser)
    built.build()
    with built:
        yield built
    shutil.rmtree(built.prefix)  # it has more than a gigabyte


def test_lesson_1_opens_by_itself_and_its_chart_moves_and_drain_ends_a_waiting_cell(binder: Binder) -> None:
    book = binder.visit()
    cells = json.loads((binder.root / LESSON).read_text(encoding="utf-8"))["cells"]
    pause = next(index for index, each in enumerate(cells) if TAG in each["metadata"].get("tags", ()))
    code = [index for index in range(pause) if cells[index]["cell_type"] == "code"]
    for index in code:
        book.run(index)
        assert "error" not in [output["output_type"] for output in book.outputs(index)], book.text(index)
        if ".plot(" in "".join(cells[index]["source"]):
            book.show(index)
            watch_it_move(book, book.page.locator(".sw-chart"))

    book.show(code[-1])
    # This JupyterLab has only the cells in sight in its page, so `book.cell` would find another one.
    console = book.page.locator(".sw-console[aria-label$=flights]")
    ranking = book.page.locator(".sw-sink:not(.sw-chart)", has_text="minutes_late")
    expect(ranking).to_contain_text("Airlines Inc.")
    expect(console.locator(".sw-pill")).to_contain_text("Ready")
    expect(book.page.locator("#jp-main-statusbar")).to_contain_text("running")  # the light of the extension
    book.screenshot("binder-console")

    waiting = book.add("await run.done()", wait=False)
    book.show(code[-1])
    console.locator("button[data-do='drain']").click()
    console.locator("button[data-do='drain-now']").click()
    book.wait(waiting)
    expect(console.locator(".sw-pill")).to_contain_text("Drained")
    assert book.problems == []


def watch_it_move(book: Notebook, chart: Locator) -> None:
    expect(chart.locator(".bk-Legend").last).to_contain_text("fridge")
    before = chart.screenshot()
    for _ in range(3):
        expect(top := chart.locator(".sw-sink-top")).not_to_have_text(top.text_content() or "")
    assert chart.screenshot() != before
