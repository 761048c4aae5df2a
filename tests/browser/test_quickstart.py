"""The quickstart as its reader goes through it: real JupyterLab, real Chromium, real flights."""

from __future__ import annotations

import ast
import json
from typing import TYPE_CHECKING

import pytest
from playwright.sync_api import expect

from streamweave_lab.jupyter.lab.quickstart import TAG, find, place
from tests.browser.cells import items_in, open_tab
from tests.browser.lab import Lab

if TYPE_CHECKING:
    from pathlib import Path

    from playwright.sync_api import Locator

TOTALS = """
s = run.status()
print({"state": s.state, "in": s.node("departures").items_out["out"], "errors": s.node("parse").errors,
       "least": run.config.least_delay,
       "ranking": list(run["board"].to_pandas().nlargest(5, "minutes_late")["carrier"])})
"""
PATIENCE = 120_000

pytestmark = pytest.mark.browser


def says(part: Locator, words: str) -> None:
    expect(part).to_contain_text(words, timeout=PATIENCE)


def moves(part: Locator) -> None:
    expect(part).not_to_have_text(part.text_content() or "", timeout=PATIENCE)


def test_a_reader_sees_the_ranking_and_refused_items_and_takes_a_change_back(lab: Lab, tmp_path: Path) -> None:
    lesson = place(find(), tmp_path).path  # with saved outputs, Jupyter would not trust it
    # At half its speed, the year outlasts the test's time limit. A run that has ended has no buttons.
    before, after = lesson.read_text(encoding="utf-8").split("DAY = 24 *")
    lesson.write_text(f"{before}DAY = 12 *{after}", encoding="utf-8")
    book = lab.open(lesson, height=1900)
    cells = json.loads(find().read_text(encoding="utf-8"))["cells"]
    pause = next(index for index, each in enumerate(cells) if TAG in each["metadata"].get("tags", ()))
    code = [index for index in range(pause) if cells[index]["cell_type"] == "code"]
    book.run(code[0])
    first = book.cell(code[0]).locator(".sw-console")
    first.locator(".sw-node[data-name=shout]").click(timeout=PATIENCE)
    says(first.locator(".sw-drawer"), "NOT")
    for index in code[1:]:
        book.run(index)
    plotted = next(index for index in code if ".plot(" in "".join(cells[index]["source"]))
    book.show(plotted)
    says(book.cell(plotted).locator(".sw-chart .bk-Legend").last, "fridge")
    cell = book.cell(code[-1])
    console, ranking = cell.locator(".sw-console"), cell.locator(".sw-sink")

    def press(name: str) -> None:
        console.locator(f"button[data-do='{name}']").click()

    def both_are_live() -> None:
        book.show(code[-1])
        ranking.scroll_into_view_if_needed(timeout=PATIENCE)
        says(console.locator(".sw-pill"), "Ready")
        says(ranking, "Airlines Inc.")
        moves(ranking)
        moves(console.locator(".sw-tile", has_text="Throughput").locator(".sw-note"))

    both_are_live()
    book.page.emulate_media(reduced_motion="reduce")  # the bars have slid; software would paint them all the time
    console.locator(".sw-node[data-name=parse]").click()
    console.locator(".sw-drawer [data-tab=Problems]").click()
    says(console.locator(".sw-drawer"), "was cancelled")

    form = open_tab(console, "Settings")
    form.get_by_role("slider", name="least_delay").press("End")
    form.get_by_label("Verify").select_option("0")
    form.get_by_role("button", name="Apply", exact=True).click()
    says(form, "Version 2 is in force")
    book.screenshot("quickstart", of=cell)
    form.get_by_role("button", name="Undo", exact=True).click()
    expect(form.get_by_role("textbox", name="least_delay")).to_have_value("-60", timeout=PATIENCE)

    # A change of the file is shown, then applied; a bad one is refused with the limit.
    settings = lab.root / "flights.toml"
    settings.write_text("schema_version = 1\nleast_delay = 15\n")
    press("reload")
    press("apply")
    expect(form.get_by_role("textbox", name="least_delay")).to_have_value("15", timeout=PATIENCE)
    settings.write_text("schema_version = 1\nleast_delay = 9999\n")
    press("close")
    press("reload")
    says(console, "must be at most 120")

    book.save()
    book.reload()
    book.wait_for_restored_console(code[-1])
    both_are_live()

    press("drain")
    press("drain-now")
    says(console.locator(".sw-pill"), "Drained")
    says(ranking, "run ended")
    shown_in, airlines = items_in(console), ranking.locator("td:nth-child(2)").all_inner_texts()
    refused = console.locator("[data-tile=Errors]").inner_text().split()
    told = ast.literal_eval(book.text(book.add(TOTALS)))
    assert (told["state"], told["least"], told["in"], told["ranking"]) == ("stopped", 15, shown_in, airlines)
    assert refused == ["Errors", "Why?", f"{told['errors']:,}", "in", "all"], "nothing is late or dropped"
    assert book.problems == []
    book.page.emulate_media(reduced_motion="no-preference")  # the next test gets this page
    book.shut_down()
