"""The timeline and History on a record of two days: what happened at 03:00, by clicks and by keys."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

import streamweave_lab as sw
from streamweave_lab.recording.entries import PIN, POINT
from streamweave_lab.recording.reading import RecordedRun
from streamweave_lab.status.document import EventStatus
from tests.browser.axe import findings
from tests.jupyter.runs import finished
from tests.recording.night import DAY, HOUR, INCIDENTS, MONDAY, PEAK, PEAK_AT, RATE, record_two_days

if TYPE_CHECKING:
    from tests.browser.bare import BarePage

pytestmark = pytest.mark.browser

TRACK = ".sw-timeline-track"


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return record_two_days(tmp_path_factory.mktemp("night") / "store")


@pytest.fixture
def night(page: BarePage, store: Path) -> BarePage:
    page.open_record(sw.open_record(store))
    return page


def click_at(page: BarePage, wall: float) -> None:
    box = page.find(TRACK).bounding_box()
    page.page.mouse.click(box["x"] + box["width"] * (wall - MONDAY) / (2 * DAY), box["y"] + 20)
    page.answer()


def shown_at(page: BarePage) -> float:
    return page.find(TRACK).evaluate("track => Date.parse(track.ariaValueText.replace(' ', 'T')) / 1000")


def figure(page: BarePage, name: str) -> str:
    return page.text(f"[data-tile={name}] .sw-big")


def test_history_says_what_when_where_and_after_which_edit_and_a_row_leads_there(night: BarePage) -> None:
    rows = night.tab("History").locator(".sw-happenings > li")
    assert rows.evaluate_all("all => all.map(row => row.dataset.kind)") == [
        "end",
        "incident",
        "incident",
        "edit",
        "start",
    ]
    said = rows.nth(2).inner_text().replace("\u202f", " ")
    for part in ("2 min", "read refuses <b>every</b> item", "Trouble that began at read", "by anna"):
        assert part in said
    assert "limit: 1 → 40, by anna" in rows.nth(3).inner_text()
    assert "no edit shortly before" in rows.nth(1).inner_text()
    assert night.find("[data-tone=warning]:visible").count() == 0
    rows.nth(2).locator("button[data-do=visit]").click()
    night.answer()
    assert night.text(".sw-then").startswith("This is the past: the whole console shows 2026-12-2")
    assert (shown_at(night), figure(night, "Errors")) == (INCIDENTS[0].began + 60, str(RATE))
    assert "refuses <b>every</b> item" in night.text(".sw-incident")
    assert night.tab("Graph").locator(".sw-node[data-marked] .sw-name").all_text_contents() == ["read"]
    assert findings(night.page) == []
    night.find("[data-do=live]").click()
    night.find(".sw-then").wait_for(state="hidden")
    assert night.find("[data-tone=warning]:visible").count() == 0


def test_a_click_shows_that_time_an_incident_or_a_peak(night: BarePage) -> None:
    marks = night.find(".sw-timeline-marks > *").evaluate_all("all => all.map(mark => mark.dataset.kind)")
    assert marks == ["edit", "incident", "incident"]
    click_at(night, MONDAY + 12 * HOUR)
    assert abs(shown_at(night) - MONDAY - 12 * HOUR) < HOUR / 2
    assert "Rates are means over the" in night.text(".sw-then")
    click_at(night, INCIDENTS[1].began + 100)
    assert (figure(night, "Throughput"), "rows is silent" in night.text(".sw-incident")) == ("0", True)
    click_at(night, PEAK_AT + 300)
    assert (shown_at(night), figure(night, "Throughput")) == (PEAK_AT, str(PEAK))


def test_keys_go_from_mark_to_mark_and_step_by_step(night: BarePage) -> None:
    times = []
    for key in ("PageUp", "PageUp", "PageDown", "Home", "ArrowRight", "ArrowRight", "ArrowLeft"):
        night.find(TRACK).press(key)
        night.answer()
        times.append(shown_at(night))
    first, second = (each.began + 60 for each in INCIDENTS)
    assert times[:3] == [second, first, second]
    assert times[3] < times[4] < times[5] > times[6]
    night.find(TRACK).press("End")
    night.find(".sw-then").wait_for(state="hidden")


def test_dragging_keeps_one_question_under_way_and_a_late_answer_does_not_undo_the_way_back(night: BarePage) -> None:
    box, mouse = night.find(TRACK).bounding_box(), night.page.mouse
    mouse.move(box["x"] + box["width"] * 0.2, box["y"] + 20)
    mouse.down()
    mouse.move(box["x"] + box["width"] * 0.3001, box["y"] + 20, steps=20)
    mouse.up()
    assert night.answer() == 2
    assert abs(shown_at(night) - MONDAY - 0.6 * DAY) < HOUR / 2
    for key in ("PageUp", "End"):
        night.find(TRACK).press(key)
    night.answer()
    assert not night.find(".sw-then").is_visible()


def test_a_day_has_yesterdays_curve_and_a_short_span_zooms_in_on_the_past(night: BarePage) -> None:
    chosen = ".sw-timeline [aria-checked=true]"
    assert (night.text(chosen), night.find(".sw-yesterday").get_attribute("d")) == ("7 d", "")
    night.find(".sw-timeline [data-choice='24 h']").click()
    night.find(".sw-timeline").get_by_text("yesterday").wait_for()
    assert night.find(".sw-yesterday").get_attribute("d").count("L") > 100
    charts = night.tab("History")
    charts.locator(".sw-happenings > [data-kind=edit] [data-do=visit]").click()
    night.answer()
    assert night.text(chosen) == "24 h"
    marked = charts.locator("[aria-label^='Errors a second']").get_attribute("aria-label")
    assert ("refused items: read" in marked, "limit: 1 → 40" in marked) == (True, True)
    shown = shown_at(night)
    night.find(".sw-timeline [data-choice='1 h']").click()
    night.answer()
    box = night.find(TRACK).bounding_box()
    night.page.mouse.click(box["x"] + box["width"] - 1, box["y"] + 20)
    night.answer()
    assert HOUR / 4 < shown_at(night) - shown < HOUR
    night.find("[data-do=live]").click()  # also while the pointer has come from the timeline
    night.find(".sw-timeline").get_by_text("yesterday").wait_for()


def test_an_open_drawer_does_not_cover_history(night: BarePage) -> None:
    night.page.set_viewport_size({"width": 1200, "height": 560})
    night.find(".sw-node").first.click()
    night.find(".sw-drawer[data-lifted]").wait_for()
    night.tab("History")
    assert night.find(".sw-drawer[data-lifted]").count() == 0


def test_a_moment_that_cannot_be_read_is_said_and_the_nearest_one_shown(night: BarePage) -> None:
    night.find(TRACK).press("PageUp")
    (question,) = night.page.evaluate("() => questions.splice(0)")
    night.tell({"answer": question["id"], "stage": "refused", "reason": "its process has ended"})
    assert "No nearer moment can be read: its process has ended." in night.text(".sw-then")


def test_the_record_of_an_earlier_release_is_drawn_from_its_moments(page: BarePage, store: Path) -> None:
    record = sw.read_record(store)
    (run,) = record.runs
    old = RecordedRun([each for each in run._entries if each.kind not in (POINT, PIN)], run.end)
    page.open_record(sw.open_record(replace(record, runs=(old,))))
    assert page.find(".sw-timeline .sw-stroke").get_attribute("d").count("L") > 300
    click_at(page, MONDAY + 12 * HOUR)
    assert figure(page, "Throughput") == str(RATE)


def test_two_findings_of_one_node_stay_two_events(page: BarePage) -> None:
    status = finished().status()
    page.open(status)
    for at, message in enumerate(("older than max_age allows", "falls behind the clock")):
        event = EventStatus(at=at, event="finding.began", level="warning", message=message, node="numbers")
        status = status.model_copy(update={"state": "running", "ended_at": None, "events": (event, *status.events)})
        page.show(status)
    said = page.tab("All events").inner_text()
    assert ("max_age allows" in said, "falls behind" in said) == (True, True)
