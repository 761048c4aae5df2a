"""Lesson 12: each trouble shows in the status, and the checks tell cures from cheats."""

import asyncio
import re
import time
from pathlib import Path
from types import SimpleNamespace

import nbformat
import pytest

import streamweave_lab as sw
from streamweave_lab.examples import bad_day
from streamweave_lab.testing.loop import run_virtual
from tests.notebooks.cells import run_cell

CELLS = nbformat.read(Path(__file__).parents[2] / "notebooks" / "teach" / "12_a_bad_day.ipynb", 4).cells
IMPORTS = next(cell.source for cell in CELLS if cell.cell_type == "code")


def tagged(tag):
    return [cell.source for cell in CELLS if tag in cell.metadata.get("tags", ())]


STARTERS = tagged("exercise")
ANSWERS = [re.search(r"(?s)```python\n(.*?)```", each)[1] for each in tagged("answer")]
PER_VISIT = 'sw.Reduce("per_visit", {"clicks": sw.count()}, key="visit")'
PRICE = 'sw.col("price")'
LATE_CURE = 'sw.Assign("cure", total=lambda r: r["total"] / (100 if r["client"] == "app 2" else 1))'

CURES = {
    "just enough calls": (1, "concurrency=2", "concurrency=5"),
    "another node": (
        1,
        "add_town >> add_label",
        'add_town >> (add_label := sw.MapAsync("a", bad_day.ask_courier, concurrency=9))',
    ),
    "the shortest memory": (2, 'key="visit"', 'key="visit", expire_after=20'),
    "a day of event time": (2, 'key="visit"', 'key="visit", expire_after="24h", expire_by="event_time"'),
    "sessions": (2, PER_VISIT, 'sw.Window("per_visit", {"clicks": sw.count()}, sw.Session(gap=30), key="visit")'),
    "a key function": (3, '"reference"', 'lambda row: row["reference"][-6:]'),
    "by type": (
        4,
        'total=sw.col("q',
        'price=lambda r: r["price"] / {int: 100, float: 1}[type(r["price"])], total=sw.col("q',
    ),
    "an expression": (4, PRICE, f'{PRICE} / sw.when(sw.col("client") == "app 2").then(100).otherwise(1)'),
}
CHEATS = {
    "too few calls": (1, "concurrency=2", "concurrency=4"),
    "no courier": (1, "ask_courier", "ask_post_office"),
    "giving up": (1, "concurrency=2", "concurrency=2, timeout=0.1"),
    "fewer parcels": (1, "add_town >>", 'add_town >> sw.Filter("few", sw.col("parcel") % 3 == 0) >>'),
    "cut visits": (2, 'key="visit"', 'key="visit", expire_after=15'),
    "a year": (2, 'key="visit"', 'key="visit", expire_after=3e7, expire_by="event_time"'),
    "forgotten products": (2, "key=", "expire_after=30, key="),
    "fewer visits": (2, "people >> per_visit", 'people >> sw.Filter("few", sw.col("visit") < 9) >> per_visit'),
    "a longer wait": (3, "(0, 3)", "(60, 600)"),
    "only new references": (3, '"reference"', 'lambda row: row["reference"][5:]'),
    "fewer bills": (3, "bills >>", 'bills >> sw.Filter("few", sw.col("order") < "A00250") >>'),
    "a looser rule": (4, "300", "1e9"),
    "dropped orders": (4, ">> plausible", '>> sw.Filter("few", sw.col("client") != "app 2") >> plausible'),
    "any town": (5, "return parcel", 'return parcel | {"postcode": "10115"}'),
    "only a postcode": (5, "return parcel", 'return {"postcode": bad_day.ask_customer(parcel["order"])}'),
    "by size": (4, PRICE, f"{PRICE} / sw.when({PRICE} > 100).then(100).otherwise(1)"),
}


@pytest.fixture
def verdict(capsys):
    """Run a check with only its own part, and return all that it prints."""

    def check(number, source):
        exec("\n".join([IMPORTS, source, tagged("check")[number - 1]]), {})
        return "".join(capsys.readouterr()).removeprefix(f"Exercise {number}: ")

    return check


def edited(number, old, new):
    assert old in STARTERS[number - 1]
    return number, STARTERS[number - 1].replace(old, new)


@pytest.mark.parametrize("number", [1, 2, 3, 4, 5])
def test_a_starter_fails_without_naming_the_cause_and_its_answer_passes(verdict, number):
    said = verdict(number, STARTERS[number - 1])
    assert said.startswith("not yet")
    assert not re.search("raised|add_label|concurrency|visit|state|SHOP|reference|price|cent|app", said)
    assert verdict(number, ANSWERS[number - 1]) == "correct.\n"


@pytest.mark.parametrize("cure", CURES)
def test_another_sound_cure_passes(verdict, cure):
    assert verdict(*edited(*CURES[cure])) == "correct.\n"


@pytest.mark.parametrize("cheat", CHEATS)
def test_a_cheat_fails_by_its_results(verdict, cheat):
    assert re.match(r"not yet\. (?!It raised)", verdict(*edited(*CHEATS[cheat])))


def test_a_cure_that_comes_too_late_is_told_what_is_still_wrong(verdict):
    assert "Of the gifts" in verdict(*edited(4, ">> per_category", f">> {LATE_CURE} >> per_category"))
    for_both = f">> (cure := {LATE_CURE}) >> per_category, cure >>"
    assert "usual_total still breaks" in verdict(*edited(4, ">> per_category,\n    plausible >>", for_both))


def test_a_mistake_in_a_cure_is_named(verdict):
    assert "prize" in verdict(*edited(4, '"price"', '"prize"'))
    assert "no output 'unpaid'" in verdict(*edited(3, '"unpaid"', '"open"'))


def test_a_report_with_fixed_keys_does_not_look_like_a_leak():
    def size_after(items):
        graph = sw.Graph("shop", sw.Replay("rows", range(items), time=float) >> sw.Latest("report", key=bool))
        return graph.run_to_end().status().node("report").state_bytes

    assert size_after(5000) < 1.25 * size_after(500)


def test_a_slow_start_does_not_make_the_data_old(monkeypatch):
    parcels = bad_day.feeds()[0]
    an_hour_later = time.time() + 3600
    monkeypatch.setattr(bad_day, "SYSTEM_CLOCK", SimpleNamespace(wall=lambda: an_hour_later))
    first = sw.Graph("shop", parcels >> sw.Take("first", 1) >> sw.Collect("out")).run_to_end()["out"].items[0]
    assert 0 <= an_hour_later - first["at"].timestamp() <= 2


async def troubles_after(seconds, parts):
    names = {}
    exec("\n".join([IMPORTS, *parts, tagged("live")[0]]), names)
    for _ in range(seconds // 2):  # in virtual time, a run judges its trends only when it is asked
        await asyncio.sleep(2)
        status = names["run"].status()
    await names["run"].stop()
    growing = [node.name for node in status.nodes if node.state_growth and node.name != "dead"]  # exercise 5
    return status.bottleneck_node, growing, {each.node: each.cause for each in status.incidents}


early_and_late = pytest.mark.parametrize("seconds", [64, pytest.param(1200, marks=pytest.mark.long)])


@early_and_late
def test_each_trouble_shows_in_the_status(seconds):
    with pytest.warns(RuntimeWarning, match="usual_total"), pytest.warns(RuntimeWarning, match="trouble: "):
        found = run_virtual(troubles_after(seconds, STARTERS))
    assert found == ("add_label", ["per_visit"], {"match": "collapsed yield", "plausible": "broken rule"})


@early_and_late
def test_the_cured_shop_shows_no_trouble(seconds):
    assert run_virtual(troubles_after(seconds, ANSWERS)) == (None, [], {})


def test_the_day_ends_with_the_orders_that_the_student_has_reprocessed(capsys):
    async def main():
        names = {}
        exec("\n".join([IMPORTS, *ANSWERS, tagged("live")[0]]), names)
        await asyncio.sleep(30)
        await run_cell(next(cell.source for cell in CELLS if cell.source.startswith("await run.reprocess")), names)
        await run_cell(tagged("live")[-1], names)
        await names["run"].drain()

    run_virtual(main())
    printed = re.findall(r"(?m)^(A\d+) [A-Z]\w+-\w{8}$", capsys.readouterr().out)
    assert printed == [f"A{number:05}" for number in range(5, 300, 50)]
