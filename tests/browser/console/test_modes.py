"""One switch chooses what the cards and the columns of Nodes show. Shares and rates are recent, or say "in all"."""

import pytest
from playwright.sync_api import expect

import streamweave_lab as sw
from streamweave_lab.status.outside import Delivery, ServerStatus
from tests.browser.axe import findings
from tests.browser.cells import MODES, switch_to
from tests.browser.console.test_any_status import START, seen
from tests.browser.console.test_small_screen import changed
from tests.jupyter.incidents import incident

pytestmark = pytest.mark.browser


def plain(texts):
    return [text.replace("\u202f", " ").strip() for text in texts]


def row(page, name):
    """The cells of the row of Nodes that begins with this name, by the titles of their columns."""
    titles = page.find(".sw-nodes thead th").all_inner_texts()
    cells = page.find(f".sw-nodes tbody tr:has(th [title='{name}'])").first.locator("th, td")
    return dict(zip(titles, plain(cells.all_inner_texts()), strict=False))


def card(page, name):
    return " | ".join(filter(None, plain(page.find(f".sw-node[data-name={name}] > text").all_text_contents())))


@pytest.fixture(scope="module")
def chain():
    """Return a function that makes a Status of "cards >> step >> ledger" from the items into and out of the step."""
    ended = sw.Graph("g", sw.Replay("cards", [1]) >> sw.Map("step", abs) >> sw.Count("ledger")).run_to_end().status()

    def at(second, got, sent, **of_step):
        times = {"state": "running", "ended_at": None, "uptime": second, "taken_at": ended.taken_at + second}
        status = changed(ended.model_copy(update=times), "cards", state="busy", items_out={"out": got})
        status = changed(status, "step", state="busy", items_in={"in": got}, items_out={"out": sent}, **of_step)
        return changed(status, "ledger", state="busy", items_in={"in": sent})

    return at


@pytest.mark.parametrize("judged", [{}, {"recent_yield": 0.73}])
def test_a_share_is_of_the_items_that_come_now(page, chain, judged):
    page.open(chain(0, 0, 0))
    page.tab("Nodes")
    second = got = sent = 0
    for coming, leaving, share in [(100, 73, "73 %"), (100, 0, "0 %"), (0, 0, "–")]:
        for _ in range(6):
            second, got, sent = second + 1, got + coming, sent + leaving
            page.show(chain(second, got, sent, **judged))
        assert row(page, "step")["Passed on"] == share


def test_errors_have_a_rate_while_they_come_and_then_say_that_they_are_a_total(page, chain):
    page.open(chain(0, 0, 0))
    for second in range(1, 5):
        page.show(chain(second, 100 * second, 50 * second, errors=50 * second))
    assert "50 errors/s" in card(page, "step")
    page.tab("Nodes")
    assert row(page, "step")["Errors"] == "50/s · 200 in all"
    for second in range(5, 10):
        page.show(chain(second, 100 * second, 100 * second - 200, errors=200))
    assert row(page, "step")["Errors"] == "200 in all"
    page.tab("Graph")
    assert "200 refused in all" in card(page, "step")


def test_the_switch_chooses_the_figures_of_cards_and_rows_and_is_shown_only_with_them(page):
    status = seen(queued=32, times=(START - 90, START))
    page.open(changed(status, "count", state_bytes=2_000_000, state_keys=7))
    for mode, on_card, in_row in [
        ("Backpressure", "0 % busy", {"Waiting": "32", "Filled": "50 %"}),
        ("Progress", "22:11:50 | −90 s", {"Behind": "1 min 30 s"}),
        ("State", "2 MB | 7 keys", {"Size": "2 MB", "Remembers": "7 keys"}),
    ]:
        page.tab(mode)
        assert row(page, "count").items() >= in_row.items()
        page.tab("Graph")
        assert card(page, "count").endswith(on_card)
    page.find("[data-choice=State]").press("ArrowRight")
    expect(page.find("[data-choice=Throughput]")).to_be_checked()
    assert page.find(".sw-queued").text_content() == "32"
    switch_to(page.find(".sw-stage"), "Backpressure")
    assert plain(page.find(".sw-queued").all_text_contents()) == ["50 %"]
    page.tab("Settings")
    assert page.find("[data-choice=State]:visible, .sw-graph-tools:visible").count() == 0


def test_a_row_opens_by_keys_into_its_ports_or_edges_which_stay_under_it_and_open_the_drawer(page, chain):
    page.open(chain(1, 100, 70))
    page.show(chain(2, 200, 140))
    rows = page.tab("Nodes").locator("tbody tr")
    rows.first.focus()
    for key in ("ArrowDown", "ArrowRight", "Enter"):
        page.page.keyboard.press(key)
    assert page.find(".sw-drawer").is_hidden()
    assert [row(page, "out →")[title] for title in ("Rate", "Items in all", "Errors")] == ["70/s", "140", ""]
    page.find(".sw-nodes thead button", has_text="Node").click()
    assert plain(rows.locator("th").all_inner_texts()) == ["cards Replay", "ledger Count", "step Map", "→ in", "out →"]
    for mode in MODES:
        page.tab(mode)
        assert findings(page.page, ".sw-stage") == []
    assert plain(rows.last.locator("td").all_inner_texts()) == ["70/s · 140 items in all"]
    page.tab("Backpressure")
    rows.last.locator("td").last.click()
    expect(page.find(".sw-drawer-head strong")).to_have_text("cards.out → step.in")
    expect(rows.last).to_have_attribute("aria-current", "true")


def test_an_incident_leads_to_its_mode_and_a_link_opens_the_drawer_from_any_tab(page):
    page.open(seen(incidents=(incident("slow node", "count", "count is slow"),)))
    page.tab("Settings")
    page.find(".sw-incident").get_by_role("link", name="count").first.click()
    expect(page.find(".sw-drawer-head strong")).to_have_text("count")
    expect(page.find("[data-tab=Settings]")).to_have_attribute("aria-selected", "true")
    page.find(".sw-incident button", has_text="Show").click()
    expect(page.find("[data-choice=Backpressure]")).to_be_checked()
    expect(page.find(".sw-nodes tr[aria-current] th")).to_contain_text("count")


def test_a_source_has_its_server_its_backlog_and_its_guarantee_in_its_row(page):
    away = seen(incidents=(incident("server away", "ticks", "ticks cannot reach its server"),))
    delivery = Delivery("best effort", "at least once", why="the run has no store")
    page.open(changed(away, "ticks", server=ServerStatus("<b>kafka</b>:9092", False), delivery=delivery, backlog=1200))
    assert page.text("[data-tab=Nodes] .sw-badge") == "1"
    for mode, title, said in [
        ("Throughput", "Server", "away"),
        ("Progress", "Backlog", "1,200"),
        ("State", "Guarantee", "best effort"),
    ]:
        page.tab(mode)
        assert row(page, "ticks")[title] == said
    page.find("[data-do=open-rows]").click()
    told = "<b>kafka</b>:9092: away · 1,200 items outside · best effort, because the run has no store"
    assert page.text("tr[data-under] td", has_text="kafka") == told
