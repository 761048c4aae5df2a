"""The console shows the one list of incidents, and mutes them."""

from dataclasses import replace

import pytest
from playwright.sync_api import expect

from streamweave_lab.status.incidents.incident import Edit
from streamweave_lab.status.signals.figures import Finding
from tests.browser.axe import findings
from tests.browser.console.test_any_status import START, seen
from tests.browser.console.test_signals import leaking
from tests.browser.test_lab_extension import EXECUTE, TOAST
from tests.jupyter.incidents import MUTE, incident

pytestmark = pytest.mark.browser

SILENT = incident(
    "silent source",
    "ticks",
    "ticks has sent nothing for 40 s, after version 2 of the settings",
    began=START,
    effects=(Finding("dry sink", "count", "count gets <i>nothing</i>", START),),
    after=Edit("settings", START, "version 2 of the settings", 2, "ben"),
    runbook="a_source_is_silent",
)
CHANGE = incident("changed share", "count", "count gets half as much", severity="change", began=START)
ORANGE = ":is(.sw-node[data-trouble], [data-tone=warning], .sw-tile[data-found], td[data-trouble])"


def having(*incidents, second=5):
    return seen(second, 100 * second, incidents=incidents)


def test_only_the_root_is_orange_and_its_line_has_the_edit_the_runbook_and_the_folded_effects(page):
    page.open(having(SILENT, CHANGE))
    assert page.text(".sw-pill") == "Ready, 1 incident"
    expect(page.find(".sw-node[data-trouble] .sw-name")).to_have_text(["ticks"])
    line = page.find(".sw-incident").first
    for text in ("Trouble at ticks since", "by ben", "a_source_is_silent"):
        expect(line).to_contain_text(text)
    expect(line.get_by_text("gets <i>nothing</i>")).to_be_hidden()
    line.get_by_text("and 1 change").click()
    expect(line.get_by_text("gets <i>nothing</i>")).to_be_visible()
    line.get_by_role("link", name="ticks").first.click()
    expect(page.find(".sw-drawer-found:visible")).to_contain_text(SILENT.sentence)
    assert page.find("[data-do=mute]:visible").count() == 0, "this run cannot be muted"
    assert findings(page.page, ".sw-strip") == []
    page.screenshot("incidents")


def test_a_change_a_muted_incident_and_a_mere_bottleneck_are_grey_and_leave_the_pill_green(page):
    page.open(having(CHANGE, replace(SILENT, muted=MUTE)))
    page.find("[data-do=more-incidents]").click()
    assert (page.text(".sw-pill[data-tone=ok]"), page.find(ORANGE).count()) == ("Ready", 0)
    assert "by anna (<b>known</b>)" in page.text(".sw-incident[data-tone=muted]")
    assert findings(page.page) == []
    page.show(seen(6, 600, bottleneck="count is the bottleneck", bottleneck_node="count"))
    expect(page.find(".sw-node[data-marked] .sw-kind")).to_have_text("bottleneck")
    assert page.find(ORANGE).count() == 0


def test_an_ended_incident_leaves_the_strip_and_is_open_again_in_the_past(page):
    page.open(having(second=1))
    for second in range(2, 7):
        page.show(having(*([SILENT] if second < 5 else []), second=second))
    assert page.find(f"{ORANGE}, .sw-incident").count() == 0
    for _ in range(3):
        page.page.get_by_role("slider", name="Moment shown").press("ArrowLeft")
    expect(page.find(".sw-pill")).to_have_text("Ready, 1 incident")
    expect(page.find(".sw-incident")).to_contain_text(SILENT.sentence)


def test_a_failure_without_a_panel_is_told_only_by_the_header(page):
    failed = incident("run failed", None, "its process was killed")
    page.open(seen(state="failed", ready=False, reasons=(failed.sentence,), incidents=(failed,)))
    expect(page.find(".sw-reasons")).to_have_text("Its process was killed")
    assert page.find(".sw-incident, .sw-failure:visible").count() == 0


def test_the_worst_incident_takes_two_lines_and_the_rest_unfolds_by_key(page):
    wordy = replace(SILENT, sentence="ticks has sent nothing" + ", and nothing" * 40)
    page.open(having(wordy, CHANGE, replace(CHANGE, id="another")))
    lines, more = page.find(".sw-incident"), page.find("[data-do=more-incidents]:visible")
    assert (lines.count(), more.inner_text()) == (1, "and 2 changes")
    assert lines.bounding_box()["height"] <= 48
    more.press("Enter")
    assert (lines.count(), more.get_attribute("aria-expanded")) == (3, "true")
    assert page.find(".sw-incident-text > p").first.evaluate("text => text.scrollHeight <= text.clientHeight")
    page.page.keyboard.press("Enter")
    page.show(having(wordy, second=6))
    assert (lines.count(), more.inner_text()) == (1, "1 effect")


@pytest.mark.parametrize(
    ("cause", "node", "tab", "choice"),
    [
        ("slow node", "count", "Nodes", "Backpressure"),
        ("old data", "count", "Nodes", "Progress"),
        ("checkpoint fails", None, "History", "Checkpoints"),
        ("blocked loop", None, "History", "Incidents and edits"),
    ],
)
def test_the_button_of_an_incident_leads_to_its_evidence(page, cause, node, tab, choice):
    wrong = incident(cause, node, "something is wrong", began=START)
    page.open(seen(incidents=(wrong,), checkpoint=leaking(5).checkpoint))
    page.find("[data-do=show-incident]").click()
    expect(page.find(".sw-tabrow [aria-selected=true]")).to_contain_text(tab)
    expect(page.find(".sw-switch [aria-checked=true]:visible", has_text=choice)).to_be_visible()


def test_a_reason_stays_with_its_incident_while_others_come_and_a_refusal_is_shown(page):
    page.open(having(CHANGE))
    page._feed.can_mute = True
    page.reload(having(CHANGE))
    page.find("[data-do=mute]").click()
    page.page.keyboard.type("sa")
    page.show(having(SILENT, CHANGE, second=6))
    page.page.keyboard.type("le")
    page.find("[data-do=mute-normal]:visible").click()
    asked = page.page.evaluate("asked")
    assert asked == {"do": "mute", "id": asked["id"], "incident": CHANGE.id, "normal": True, "why": "sale"}
    page.tell({"answer": asked["id"], "stage": "refused", "reason": "it has no level"})
    expect(page.find(".sw-mute [role=alert]:visible")).to_have_text("Could not mute: it has no level")
    assert findings(page.page) == []
    page.screenshot("incidents-mute")
    page.show(having(second=7))
    assert page.page.evaluate("document.activeElement.matches('.sw-console')"), "or keys would reach the notebook"


BREAKING = """
from tests.jupyter.incidents import breaking

broken = []
run = breaking(broken).start()
run
"""


@pytest.mark.long
def test_trouble_notifies_once_and_is_muted_by_clicks(lab):
    book = lab.open([BREAKING], fresh=True)
    page, toasts = book.page, book.page.locator(TOAST, has_text=book.file)
    console, listed = book.cell(0).locator(".sw-console"), page.locator(".sw-lab-incident")
    book.run(0)
    page.locator(".sw-lab-light").click()
    page.evaluate("async () => { await jupyterapp.commands.execute('launcher:create') }")
    page.evaluate(EXECUTE, [book.file, "broken.append(True)"])
    expect(toasts).to_contain_text(["has an incident: parse"])
    toasts.get_by_role("button", name="Show").click()
    expect(console.locator(".sw-pill")).to_have_text("Ready, 1 incident")
    expect(console.locator(".sw-node[data-trouble] .sw-name")).to_have_text(["parse"])

    line = console.locator(".sw-incident", has_text="Trouble at parse")
    line.get_by_role("button", name="Mute…").click()
    page.keyboard.type("dd, a known fault")  # in the notebook, "d d" would delete the cell
    line.get_by_role("button", name="For 1 h").click()
    expect(line).to_contain_text("in the console (dd, a known fault)")
    expect(console.locator(".sw-pill[data-tone=ok]")).to_have_text("Ready")
    expect(console.locator(".sw-node[data-trouble]")).to_have_count(0)
    expect(listed.filter(has_text="Refused items: parse (muted)")).to_have_attribute("data-quiet", "")

    line.get_by_role("button", name="Unmute").click()
    page.evaluate("async () => { await jupyterapp.commands.execute('launcher:create') }")
    expect(page.locator(".sw-lab-light")).to_have_text("1 in trouble")
    expect(toasts).to_have_count(0)
    assert book.problems == []
