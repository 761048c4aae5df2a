"""Windows that an earlier run has sent stay as they are, whatever is reprocessed afterwards."""

from __future__ import annotations

import pytest

import streamweave_lab as sw
from tests.engine.repair.shop import lenient, orders, quiet, shop, strict, virtual

SIZES = {
    "tumbling": sw.Tumbling(seconds=100),
    "sliding": sw.Sliding(seconds=100, every=50),
    "session": sw.Session(gap=9),
}


def counts(size="tumbling", **options):
    return sw.Window("counts", {"n": sw.count()}, SIZES[size], **options)


@pytest.mark.filterwarnings("ignore:.*(again|version)")
@pytest.mark.parametrize("final", [False, True])
@pytest.mark.parametrize("size", SIZES)
@virtual
async def test_lateness_that_is_allowed_only_afterwards_makes_no_letter_late(size, final, tmp_path):
    rows = [row for row in orders(250) if not 90 <= row["at"] < 200]
    await (await quiet(shop(rows, strict, counts(size)), store=tmp_path)).suspend()
    for _ in range(2):
        patient = counts(size, allowed_lateness="1d", final=final)
        run = await quiet(shop(rows, lenient, patient), store=tmp_path, resume=True)
        report = await run.reprocess("dead")
        assert (report.late >= 30, run.status().node("counts").late) == (True, 0)
        assert "go back to before they were refused" in repr(report)
        await run.suspend()
    assert report.left < 47


@pytest.mark.parametrize("lag", [0, 20])
@virtual
async def test_even_if_the_user_insists_no_letter_replaces_a_window_that_the_end_has_sent(lag, tmp_path):
    def graph(parser):
        parse, source = sw.Map("parse", parser), sw.Replay("orders", orders(151), time="at", lag=lag)
        path = source >> parse >> counts() >> sw.Latest("out", key="start")
        return sw.Graph("shop", path, parse.error >> sw.DeadLetters("dead"))

    ended = graph(strict).start(store=tmp_path)
    await ended.done()
    with pytest.raises(sw.errors.StateError, match=r"has ended.*resume=True"):
        await ended.reprocess("dead")
    for _ in range(2):
        run = graph(lenient).start(store=tmp_path, resume=True)
        report = await run.reprocess("dead", late=True)
        await run.done()
        assert [row["n"] for row in run["out"].items.values()] == [66, 34]
        assert (report.left, report.late, "a second result would have only them" in repr(report)) == (17, 0, True)
