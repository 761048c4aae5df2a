"""In real marimo a run has a console, fails aloud, is replaced by its cell, and ends in order with its kernel."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from tests.browser.marimo_server import Marimo, cell, run_cell
from tests.waiting import wait_until

pytestmark = pytest.mark.browser

IMPORTS = """
import streamweave_lab as sw
from streamweave_lab.status.ending import ending

def note(line):
    with open("notes.txt", "a") as file:
        print(line, file=file)

def counting(name, step=lambda n: n, sink=None):
    numbers = sw.Replay("numbers", range(10**6), every=0.05)
    return sw.Graph(name, numbers >> sw.Map("step", step) >> (sink or sw.Count("end")))

def noted(run):
    run.on_end(lambda: note(f"{run.name} {ending(run.status()).word.partition(':')[0]}"))
    return run
"""
STORED = """
_sink = sw.connectors.JSONLinesFile("end", "rows.jsonl")
kept = noted(counting("kept", step, _sink).start(store="state.db", resume=True, allow_changed=True))
"""
FAILS = "bad = counting('bad', lambda n: 1 / (3 - n)).start()"


def notes(folder: Path) -> list[str]:
    return (folder / "notes.txt").read_text().splitlines() if (folder / "notes.txt").exists() else []


def rows(folder: Path) -> list[list]:
    lines = (folder / "rows.jsonl").read_text().split("\n")[:-1] if (folder / "rows.jsonl").exists() else []
    return [json.loads(line) for line in lines]


def drain(console: Locator) -> None:
    console.get_by_role("button", name="Drain").click()
    console.locator(".sw-danger").click()
    expect(console.locator(".sw-pill")).to_contain_text("Drained")


def console_of(page: Page, name: str) -> Locator:
    return page.get_by_role("region", name=f"console of run {name}")


def test_in_the_editor_runs_follow_their_cells_and_end_with_the_kernel(browser: Browser, tmp_path: Path) -> None:
    cells = [IMPORTS, "step = lambda n: [n, 'old']", STORED, "run = counting('shown').start()\nrun", FAILS]
    cells += ["spare = noted(counting('spare').start())", "await run.done()\nprint('no longer', 'waiting')"]
    with Marimo(tmp_path, browser, "edit", cells) as marimo:
        page = marimo.open()
        drain(console_of(page, "shown"))  # while the last cell awaits
        expect(cell(page, 6)).to_contain_text("no longer waiting")
        expect(cell(page, 4)).to_contain_text("run 'bad' failed in node 'step' on item 3")
        expect(cell(page, 4)).to_contain_text("bad = counting('bad', lambda n: 1 / (3 - n)).start(resume=True)")

        run_cell(page, 1, "step = lambda n: [n, 'new']")  # marimo runs the start again
        wait_until(lambda: "new" in dict(rows(tmp_path)).values())
        run_cell(page, 5, "spare = None")
        wait_until(lambda: "spare Drained" in notes(tmp_path))

        marimo.end()
        wait_until(lambda: notes(tmp_path).count("kept Suspended") == 2)
        assert marimo.problems == []
    assert [n for n, _ in rows(tmp_path)] == list(range(len(rows(tmp_path))))


def test_in_an_app_each_tab_has_its_own_runs_but_a_store_has_one(browser: Browser, tmp_path: Path) -> None:
    cells = [IMPORTS, "step = lambda n: [n, 'app']", STORED, "noted(counting('shown').start())", FAILS]
    with Marimo(tmp_path, browser, "run", cells) as marimo:
        first = marimo.open()
        expect(first.get_by_text("The server's log has the details").first).to_be_visible()
        assert "run 'bad' failed in node 'step'" in marimo.log.read_text()
        second = marimo.open()
        drain(console_of(second, "shown"))
        expect(console_of(first, "shown").locator(".sw-pill")).to_contain_text("Ready")
        assert sorted(notes(tmp_path)) == ["kept Suspended", "shown Drained"]

        marimo.end()
        assert sorted(notes(tmp_path)) == ["kept Suspended"] * 2 + ["shown Drained"] * 2
    assert [n for n, _ in rows(tmp_path)] == list(range(len(rows(tmp_path))))
