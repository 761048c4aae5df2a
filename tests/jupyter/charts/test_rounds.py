"""A node with keys is read again in short steps, and its chart shows only complete rounds."""

from typing import Any

import pytest

import streamweave_lab as sw
from tests.jupyter.charts.page import Page
from tests.jupyter.charts.test_live import Fed
from tests.jupyter.tables.test_sink_widget import on_a_loop
from tests.waiting import until

KEYS = 1200


def row(number: int, value: float) -> dict[str, Any]:
    return {"id": f"k{number}", "n": number, "v": value}


async def watched(**asked: Any) -> tuple[Fed, Page]:
    fed = Fed(sink=sw.Latest("t", key="id"))
    await fed.give(*(row(n, n) for n in range(KEYS)))
    return fed, Page(fed.run["t"].plot(y="v", **asked)).look()


def highest(page: Page) -> float:
    return max(mark[2] for mark in page.marks.values())


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("asked", [{}, {"x": "n"}, {"x": "n", "kind": "line"}, {"kind": "hist"}])
def test_the_old_drawing_stays_until_a_round_is_complete_while_keys_come_and_go(asked: dict[str, Any]) -> None:
    @on_a_loop
    async def check() -> None:
        fed, page = await watched(**asked)
        await fed.give(row(0, 5000), row(KEYS, 1), results=1)
        said = len(page.said)
        assert not page.step()
        await fed.give(row(KEYS + 1, 2))
        del fed.run["t"].items[f"k{KEYS - 1}"]  # as `expire_after` does
        assert (page.step(), len(page.said)) == (False, said)
        assert (page.step(), page.said[-1]["rows"]) == (True, KEYS)
        fresh = Page(fed.run["t"].plot(y="v", **asked)).look()
        assert (page.look().marks, page.said[-1]["note"]) == (fresh.marks, fresh.said[-1]["note"])
        await fed.run.stop()

    check()


@on_a_loop
async def test_keys_that_have_expired_leave_no_bars() -> None:
    fed, page = await watched()
    for number in range(2, KEYS):
        del fed.run["t"].items[f"k{number}"]
    assert (page.look().said[-1]["labels"], page.said[-1]["note"]) == (("k0", "k1"), "")
    assert page.look().chart._reading.maker.points.labels.values == ["k0", "k1"]
    await fed.run.stop()


@on_a_loop
async def test_a_picture_and_the_last_drawing_do_not_continue_an_old_round() -> None:
    fed, page = await watched()
    assert not page.step()
    await fed.give(row(0, 5000), row(KEYS, 1), results=1)
    assert "1,201 rows" in page.chart.picture()
    assert not page.step()
    await fed.give(row(0, 6000), row(KEYS + 1, 1), results=1)
    await fed.run.stop()
    await until(lambda: page.chart._is_final)
    assert highest(page.look()) == 6000
