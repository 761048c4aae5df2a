"""Take the pictures of the console's parts, on graphs that have something to show in them."""

import json
import secrets
import subprocess
import sys

from tests.browser.cells import MODES, live, open_drawer_tab, open_tab, switch_to
from tests.browser.drawer.test_data import CELL
from tests.browser.test_single_widgets import wall_display
from tests.manual.blocks import ROOT
from tests.manual.pictures.saving import open_notebook, run, save

SHOP = """
import asyncio, itertools, math, random, time
import streamweave_lab as sw

async def feed(share):
    dice, start = random.Random(1), time.time()
    for n in itertools.count():
        at = start + n / 150 + math.sin(n / 500)
        if n % 10 == 0:
            await asyncio.sleep(at - time.time())
        if dice.random() < share:
            price = "1,5" if dice.random() < 0.002 else "9.5"
            yield {"id": n, "at": at, "price": price, "basket": str(n) * (1000 if price == "9.5" else 1)}

async def score(row):
    await asyncio.sleep(0.02)
    return {"id": row["id"], "price": row["price"], "risk": random.random()}

async def pay():
    async for order in feed(0.96):
        yield {"id": order["id"], "at": order["at"]}

parse = sw.Map("parse_order", lambda row: {**row, "price": float(row["price"])})
clean = sw.Part("clean", parse >> sw.Deduplicate("dedup_orders", "basket", within=math.inf))
paid = sw.IntervalJoin("match_payment", on="id", within=(5, 5), flat=True)
fraud = sw.Call("fraud_score", score, concurrency=32)
risk = sw.Route("by_risk", high=sw.col("risk") > 0.98, review=sw.col("risk") > 0.9)
valid, dead = sw.Filter("valid_payment", sw.col("id") > 0), sw.Count("dead_letters")
sw.Graph(
    "shop",
    sw.Replay("orders", feed(1), time="at", lag=1) >> clean >> paid.left,
    sw.Replay("payments", pay(), time="at", lag=1) >> valid >> paid.right,
    valid >> sw.Window("per_10s", sw.count(), sw.Tumbling("10s")) >> sw.Latest("volume"),
    paid >> fraud >> risk, paid.left_only >> sw.Count("unpaid"),
    risk["high"] >> sw.Count("alerts"), risk["review"] >> sw.Count("review_queue"), risk.rest >> sw.Count("archive"),
    parse.error >> dead, fraud.error >> dead,
).start()
"""

COMMAS = """
import streamweave_lab as sw

rows = ({"id": n, "price": "9,50" if n > 4000 and n % 3 == 0 else "9.50"} for n in range(10**6))
parse = sw.Map("parse", lambda row: {**row, "price": float(row["price"])})
orders = sw.Replay("orders", rows, every=0.005)
sw.Graph("shop", orders >> parse >> sw.Count("ledger"), parse.error >> sw.DeadLetters("dead")).start()
"""

PLANT = """
import asyncio
import streamweave_lab as sw
from streamweave_lab.examples import LiveFeed

feed = LiveFeed()

async def price(row):
    await asyncio.sleep(0.1)
    return row

graph = sw.Graph(
    "plant",
    sw.connectors.SSE("feed", feed.url, time="at", lag=1)
    >> sw.Filter("running", sw.col("kw") > sw.setting("least_kw", 0.0, ge=0, le=10))
    >> sw.Call("price", price)
    >> sw.Window("means", {"kw": sw.mean("kw")}, sw.Tumbling("2s"), key="machine")
    >> sw.connectors.SQLiteTable("table", "power.db", "power"),
)
run = graph.start(store="plant.db")
await asyncio.sleep(5)
await run.suspend()
graph.start(store="plant.db", resume=True, checkpoint_every=10)
"""

RECORD = """
import pathlib, sys
from tests.benchmarks.jupyter.week import HOUR, record

record(pathlib.Path(sys.argv[1]), 47 * HOUR)
"""

ON_WORKERS = """
import streamweave_lab as sw
from streamweave_lab.examples.sensors import sensor_readings

rows = sw.Replay("rows", sensor_readings(), time="at", zone="UTC", lag="2min", speed=600)
counts = sw.Window("counts", sw.count(), sw.Tumbling("5min"), key="temp")
sw.Graph("sensors", rows >> counts >> sw.Count("out")).start(workers=2, shards=4, store="shards.db")
"""

SERVICES = """
import asyncio, json
import streamweave_lab as sw
from streamweave_lab.examples.sensors import sensor_readings

urls = []
for name, seconds in {"berlin": 0.001, "lisbon": 0.2, "oslo": 0.001}.items():
    async def check(row, seconds=seconds):
        await asyncio.sleep(seconds)
        return row

    rows = sw.Replay("rows", sensor_readings(), time="at", zone="UTC", lag="2min", speed=600)
    counts = sw.Window("counts", sw.count(), sw.Tumbling("5min"), key="sensor")
    run = sw.Graph(name, rows >> sw.Call("check", check, concurrency=4) >> counts >> sw.Count("out")).start()
    urls.append(run.serve(port=0, token_file="token").url)
print(json.dumps(urls))
"""


def _started(lab, code):
    book = open_notebook(lab, [code])
    run(book, 0)
    return book, live(book)


def _save_tabs(console, tabs):
    for tab in tabs:
        sheet = open_tab(console, tab)
        console.page.wait_for_timeout(3000)  # a tab asks the kernel for its contents when it opens
        save(f"tab-{tab.lower()}", sheet.locator(".."))


def _save_drawer(console, node, tab):
    console.locator(f".sw-node[data-name='{node}']").click()
    sheet = open_drawer_tab(console, tab)
    console.page.wait_for_timeout(3000)
    drawer = console.locator(".sw-drawer")
    save(
        f"drawer-{tab.lower()}", drawer, down_to=sheet.locator("[data-section=Refused]") if tab == "Problems" else None
    )
    drawer.get_by_role("button", name="Close", exact=True).click()


def shop(lab):
    """A shop whose state grows without end, once the run has found that."""
    book, console = _started(lab, SHOP)
    console.locator(".sw-node[data-name='dedup_orders'][data-trouble]").wait_for(timeout=300_000)
    book.page.wait_for_timeout(10_000)  # the incident's band needs a width
    save("console", console, down_to=console.locator(".sw-graph"))
    open_tab(console, "Nodes").locator(".sw-opener").nth(1).click()
    _save_tabs(console, ("Nodes",))
    open_tab(console, "Graph")
    console.locator(".sw-node[data-name='fraud_score']").click()
    console.locator(".sw-drawer-items tbody tr").nth(5).wait_for()
    save("drawer", console.locator(".sw-drawer"))
    for node, tab in (("parse_order", "Problems"), ("fraud_score", "Speed"), ("fraud_score", "Code")):
        _save_drawer(console, node, tab)
    book.page.locator(".sw-lab-light").click()
    book.page.wait_for_timeout(11_000)  # the panel's rate is a mean over 10 s
    save("side-panel", book.page.locator(".sw-lab-panel"), down_to=book.page.locator(".sw-lab-run").last)
    book.shut_down()


def plant(lab):
    """A resumed run with a server, a store and a slow step."""
    book, console = _started(lab, PLANT)
    book.page.wait_for_timeout(30_000)  # until it has found its bottleneck
    for mode in MODES:
        switch_to(console, mode)
        book.page.wait_for_timeout(1000)
        save(f"mode-{mode.lower()}", console.locator(".sw-tabs").first)
    _save_drawer(console, "means", "State")
    _save_tabs(console, ("Settings",))
    book.shut_down()


def two_days(lab):
    """The record of two days with three incidents. Recording them in virtual time takes some minutes."""
    subprocess.run([sys.executable, "-c", RECORD, lab.root / "payments"], cwd=ROOT, check=True)
    book = open_notebook(lab, ["import streamweave_lab as sw\nsw.open_record('payments')"])
    run(book, 0)
    console = book.cell(0).locator(".sw-console")
    history = open_tab(console, "History")
    book.page.wait_for_timeout(3000)
    save("tab-history", history.locator(".."), down_to=history.locator(".sw-timed > div").first)
    switch_to(console, "24 h")
    save("timeline", console.locator(".sw-timeline"))
    switch_to(console, "7 d")
    console.locator(".sw-happenings [data-kind=incident] [data-do=visit]").last.click()
    console.get_by_text("This is the past").wait_for()
    open_tab(console, "Graph")
    book.page.wait_for_timeout(1000)
    save("past", console)
    book.shut_down()


def changed_data(lab):
    """The tab Data, after a feed has gone wrong."""
    book = open_notebook(lab, [CELL.replace("<b>Bonn</b>", "Bonn"), "is_wrong = True"])
    run(book, 0)
    live(book).locator(".sw-node[data-name='parse']").click()
    drawer = book.page.locator(".sw-drawer")
    drawer.get_by_role("tab", name="Data").click()
    drawer.locator("[data-field=price]").wait_for()
    drawer.get_by_role("button", name="Compare").click()
    run(book, 1)
    drawer.scroll_into_view_if_needed()
    drawer.get_by_text("lost field").wait_for(timeout=60_000)
    save("data", drawer)
    book.shut_down()


def repair(lab):
    book, console = _started(lab, COMMAS)
    console.locator(".sw-incidents [data-do='show-letters']").click(timeout=300_000)
    console.locator(".sw-letters li").first.wait_for()
    save("repair", console, down_to=console.locator(".sw-letters"))
    book.shut_down()


def on_workers(lab):
    book, console = _started(lab, ON_WORKERS)
    book.page.wait_for_timeout(10_000)  # until all shards have a rate
    _save_tabs(console, ("Shards",))
    book.shut_down()


def wall(lab):
    (lab.root / "token").write_text(secrets.token_urlsafe(32))
    book = open_notebook(lab, [SERVICES])
    run(book, 0)
    with wall_display(lab, json.loads(book.text(0)), lab.root / "token") as page:
        page.wait_for_timeout(30_000)  # the lines need a past
        save("wall", page.locator(".widget-gridbox"))
    book.shut_down()


SCENES = {
    ("console", "tab-nodes", "drawer", "drawer-problems", "drawer-speed", "drawer-code", "side-panel"): shop,
    ("tab-settings", "drawer-state", *(f"mode-{mode.lower()}" for mode in MODES)): plant,
    ("timeline", "past", "tab-history"): two_days,
    ("repair",): repair,
    ("tab-shards",): on_workers,
    ("data",): changed_data,
    ("wall",): wall,
}
