"""Compare marks each kind of change in a live feed, and nothing in a feed that only goes on."""

import asyncio
from itertools import count, islice
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.questions.data.describe import DescribeQuestion
from streamweave_lab.engine.questions.routing import answer_of
from streamweave_lab.jupyter.panels.data import Pictures
from streamweave_lab.testing.loop import run_virtual
from tests.engine.questions.data.feeds import described, orders

pytestmark = pytest.mark.costly


def in_some(percent, **fields):
    return lambda row: row | fields if row["id"] % 100 < percent else row


CHANGES = {
    "a new field": (in_some(100, vat=0.19), "vat", "new"),
    "a lost field": (lambda row: {name: row[name] for name in row if name != "qty"}, "qty", "lost"),
    "a lost nested field": (lambda row: row | {"ship": {"city": row["ship"]["city"]}}, "ship.express", "lost"),
    "numbers as texts": (lambda row: row | {"price": str(row["price"])}, "price", "retyped"),
    "a few texts among numbers": (in_some(5, temp="n/a"), "temp", "retyped"),
    "times without their zone": (lambda row: row | {"at": row["at"].replace(tzinfo=None)}, "at", "retyped"),
    "more missing values": (in_some(15, user=None), "user", "missing"),
    "gaps in a clock": (in_some(5, seconds=None), "seconds", "missing"),
    "cents": (lambda row: row | {"price": row["price"] * 100}, "price", "shifted"),
    "a few negative prices": (in_some(5, price=-1.0), "price", "shifted"),
    "a stuck sensor": (in_some(100, temp=20.0), "temp", "shifted"),
    "milliseconds": (lambda row: row | {"seconds": row["seconds"] * 1000}, "seconds", "shifted"),
    "a clock at 1970": (lambda row: row | {"at": row["at"].replace(year=1970)}, "at", "shifted"),
    "another form of dates": (lambda row: row | {"iso": f"{row['at']:%d/%m/%Y}"}, "iso", "shifted"),
    "a stuck counter": (in_some(100, id=1100), "id", "shifted"),
    "names in upper case": (lambda row: row | {"user": row["user"] and row["user"].upper()}, "user", "shifted"),
    "a hot key": (in_some(40, user="bot"), "user", "values"),
    "another spelling": (lambda row: row | {"country": row["country"].lower()}, "country", "values"),
    "empty lists": (in_some(100, lines=[]), "lines", "values"),
}


def feed(rows, every):
    return sw.Graph("g", sw.Replay("rows", rows, every=every) >> sw.Count("all")).start()


@pytest.mark.parametrize("name", CHANGES)
def test_a_planted_change_is_marked_and_nothing_else(name):
    change, field, kind = CHANGES[name]

    async def look():
        rows = (change(row) if row["id"] > 1100 else row for row in orders())
        pages = sw.Replay("pages", ([*islice(rows, 10)] for _ in count()), every=0.05)  # cheaper than single rows
        run = sw.Graph("g", pages >> sw.FlatMap("rows", list) >> sw.Count("all")).start()
        before = await run.describe("rows.out", 5)
        await asyncio.sleep(1)
        after = await run.describe("rows.out", 5)
        await run.stop()
        return after.compare(before)

    assert [(each.field, each.kind) for each in run_virtual(look())] == [(field, kind)]


@pytest.mark.one_case_in(13)
@pytest.mark.parametrize("seed", range(30))
def test_the_tab_marks_nothing_in_an_unchanged_feed(seed):
    async def look():
        run, pictures, verdicts = feed(orders(seed), [0.04, 0.01, 0.002][seed % 3]), Pictures(), set()
        for second in range(40):
            found = await answer_of(run, DescribeQuestion("rows.out", reader="me", turn=pictures.turns["rows.out"]))
            shown = pictures.shown(found, "")
            assert [(row["name"], row["change"]) for row in shown["rows"] if row["change"]] == []
            verdicts.add(shown["verdict"])
            if second == 1 + seed % 7:
                pictures.hold("rows.out", is_wanted=True)
            await asyncio.sleep(1)
        await run.stop()
        return verdicts

    assert run_virtual(look()) == {"waiting for 20 items", "nothing has changed"}


def test_twenty_items_show_a_change_in_all_and_fewer_are_refused():
    rows = [*islice(orders(), 40)]
    before, cents = described(rows[:20]), [*map(CHANGES["cents"][0], rows[20:])]
    assert [each.field for each in described(cents).compare(before)] == ["price"]
    with pytest.raises(ValueError, match="needs 20 items on each side, and has 20 and 19"):
        described(cents[1:]).compare(before)


@pytest.mark.parametrize("seed", range(5))
def test_values_that_come_in_streaks_are_marked_only_for_a_large_change(seed):
    dice = Random(seed)

    def streaks(factor):
        shops = [shop for shop in dice.choices(range(3), k=20) for _ in range(97)]
        rows = [{"shop": "abc"[n], "price": str(factor * dice.gauss(20 + n, 0.3)), "tip": n or None} for n in shops]
        return described(rows)

    before = streaks(1)
    assert streaks(1).compare(before) == []
    assert [(each.field, each.kind) for each in streaks(100).compare(before)] == [("price", "shifted")]
