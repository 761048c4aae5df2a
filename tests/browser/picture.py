"""Take the picture of the README: the console of a shop whose state grows without end, in JupyterLab.

python -m tests.browser.picture            # writes docs/explore/console.png
"""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory

from tests.browser.lab import REPOSITORY, Lab, a_browser

TARGET = REPOSITORY / "docs/explore/console.png"
LIMIT = 150_000
"""Bytes: a README should load at once."""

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
            yield {"id": n, "at": at, "basket": str(n) * 1000, "price": price}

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


def main() -> None:
    """Let the run go on until it has found its trouble, then keep the console down to the end of its graph."""
    with TemporaryDirectory() as folder, a_browser() as browser, Lab(Path(folder), Path(folder), browser) as lab:
        book = lab.open([SHOP], viewport={"width": 1400, "height": 2400}, device_scale_factor=1.25)
        book.page.add_style_tag(content=".sw-console { width: 848px }")
        book.run(0)
        console = book.cell(0).locator(".sw-console")
        book.page.mouse.move(0, 0)
        console.locator(".sw-node[data-name='dedup_orders'][data-trouble]").wait_for(timeout=300_000)
        whole, graph = console.bounding_box(), console.locator(".sw-graph").bounding_box()
        assert whole
        assert graph
        book.page.screenshot(path=TARGET, clip={**whole, "height": graph["y"] + graph["height"] + 1 - whole["y"]})
        book.shut_down()
    if TARGET.stat().st_size > LIMIT:
        raise SystemExit(f"{TARGET} is larger than {LIMIT:,} bytes: lower device_scale_factor")


if __name__ == "__main__":
    main()
