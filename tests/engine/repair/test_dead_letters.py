"""A DeadLetters keeps failures, shows them in groups, and gives them up only on request."""

from __future__ import annotations

import asyncio
import itertools

import pandas as pd
import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, HoldFullError, NotRunningError, RunFailedError, StateError
from streamweave_lab.status.losses import Loss
from streamweave_lab.testing import check_logic
from tests.engine.repair.shop import Endless, lenient, orders, quiet, shop, strict, virtual, with_point


def finite(rows, parser=strict, **options):
    parse = sw.Map("parse", parser)
    path = sw.Replay("orders", rows, time="at") >> parse >> sw.Collect("out")
    return sw.Graph("shop", path, parse.error >> sw.DeadLetters("dead", **options))


@virtual
async def test_letters_are_grouped_by_node_and_error_with_counts_and_times():
    rows = orders(6)
    run = await quiet(shop(rows, strict, sw.Map("invert", lambda row: 1 / (row["at"] - 1))))
    await asyncio.sleep(100)
    rows += [{"at": 7}, {"at": 8, "price": "8,5"}]
    await asyncio.sleep(1)
    letters = await run.dead_letters("dead")
    assert [(each.node, each.error, each.count) for each in letters.groups] == [
        ("parse", "ValueError", 3),
        ("invert", "ZeroDivisionError", 1),
        ("parse", "KeyError", 1),
    ]
    largest = letters.groups[0]
    assert largest.last - largest.first == pytest.approx(105, abs=0.1)
    assert largest.first == pytest.approx(run.status().started_at, abs=0.1)
    assert ("'8,5'" in largest.message, largest.item) == (True, "{'at': 8, 'price': '8,5'}")
    assert (letters.count, run.status().node("dead").state_keys) == (5, 5)
    shown = run["dead"]._repr_mimebundle_()
    assert shown["text/plain"] == repr(letters)
    assert shown["text/plain"].startswith("dead has 5 dead letters\nnode    error              count  first")
    assert "<td" in shown["text/html"]


def test_the_table_has_each_letter_with_the_fields_of_its_item():
    dead = finite(orders(7)).run_to_end()["dead"]
    frame = dead.to_pandas()
    assert frame[["node", "error_type", "time", "price"]].values.tolist() == [
        ["parse", "ValueError", pd.Timestamp(n, unit="s", tz="UTC"), f"{n},5"] for n in (0, 3, 6)
    ]
    assert [each.item["at"] for each in dead.items] == [0, 3, 6]
    assert "6,5" in dead.table()._repr_mimebundle_()[0]["text/html"]


@virtual
async def test_groups_show_only_what_redact_allows_and_text_stays_text():
    run = await quiet(shop([{"at": 0, "price": "<b>private</b>"}], redact=lambda _port, _item: "hidden"))
    assert "private" not in f"{run['dead']._repr_mimebundle_()} {(await run.dead_letters('dead')).groups}"
    run = await quiet(shop([{"at": 0, "price": "<b>bold</b>"}], name="open"))
    assert "&lt;b&gt;bold" in run["dead"]._repr_mimebundle_()["text/html"]


def test_a_drawing_has_no_letters_and_a_wrong_hold_is_refused():
    with pytest.raises(NotRunningError):
        sw.DeadLetters("dead").groups()
    with pytest.raises(GraphError, match="hold must be a whole number"):
        sw.DeadLetters("dead", hold=0)


def test_a_full_node_fails_the_run_and_a_resume_with_a_larger_hold_has_every_letter(tmp_path):
    with pytest.raises(RunFailedError, match="reprocess or discard") as raised:
        finite(orders(30), hold=4).run_to_end(store=tmp_path)
    assert isinstance(raised.value.error, HoldFullError)
    run = finite(orders(30), hold=10).run_to_end(store=tmp_path, resume=True)
    assert [each.item["at"] for each in run["dead"].items] == [*range(0, 30, 3)]
    assert [(each.used, each.most) for each in run.status().limits if each.node == "dead"] == [(10, 10)]


def test_an_item_that_is_no_failure_is_refused():
    with pytest.raises((RunFailedError, GraphError), match="Failure"):
        sw.Graph("g", sw.Replay("numbers", [1]) >> sw.Map("same", lambda n: n) >> sw.DeadLetters("dead")).run_to_end()


def test_it_keeps_the_laws_of_nodes():
    failures = [sw.Failure("parse", n, ValueError(n), float(n)) for n in range(9)]
    check_logic(sw.DeadLetters("dead"), failures)


@pytest.mark.parametrize("count", [30, 30_000])
@virtual
async def test_checkpoints_follow_what_was_taken_out_also_of_large_state(count, tmp_path):
    run = await quiet(shop(orders(count)), store=tmp_path)
    await run.checkpoint()
    before = (await run.dead_letters("dead")).groups[0]
    await run.reprocess("dead", where=sw.col("at") == 3, fix=with_point)
    await run.discard("dead", where=sw.col("at") == 9)
    await run.stop()
    run = await quiet(shop(orders(count), lenient), store=tmp_path, resume=True)
    assert [each.item["at"] for each in run["dead"].items] == [0, 6, *range(12, count, 3)]
    after = (await run.dead_letters("dead")).groups[0]
    assert (after.first, after.last, after.error) == (before.first, before.last, "ValueError")
    assert run.status().losses == (Loss("dead", "given_up", 1, is_earlier=True),)


@virtual
async def test_discarding_is_counted_and_signed_and_raises_no_alarm():
    run = await quiet(shop([*orders(9), {"at": 9}]))
    with sw.acting("ada", "test orders"):
        report = await run.discard("dead", node="parse", error=ValueError)
    assert (report.count, report.left, repr(report)) == (3, 1, "discarded 3 dead letters of dead; 1 left")
    assert [each.item for each in run["dead"].items] == [{"at": 9}]
    status = run.status()
    assert ([*map(str, status.losses)], status.node("dead").dropped) == (["3 discarded from dead"], 3)
    event = status.events[0]
    assert (event.event, event.node, event.by, event.why) == ("letters.discarded", "dead", "ada", "test orders")
    assert (await run.discard("dead", node="other")).count == 0
    assert run.status().events[0] is event
    await asyncio.sleep(120)
    assert [each.cause for each in run.status().incidents if each.node == "dead"] == []


@virtual
async def test_a_paused_run_discards_and_saves_that(tmp_path):
    run = await quiet(shop(orders(9)), store=tmp_path)
    await run.pause()
    assert repr(await run.discard("dead")) == "discarded 3 dead letters of dead; none left"
    assert run.status().state == "paused"
    await run.stop()
    assert (await quiet(shop(orders(9)), store=tmp_path, resume=True))["dead"].items == []


@virtual
async def test_a_graph_without_the_node_does_not_lose_its_letters_in_silence(tmp_path):
    await (await quiet(shop(orders(9)), store=tmp_path)).suspend()
    without = sw.Graph("shop", Endless("orders", [], time="at") >> sw.Map("parse", lenient) >> sw.Collect("out"))
    with pytest.raises(StateError, match="dead"):
        without.start(store=tmp_path, resume=True)
    run = without.start(store=tmp_path, resume=True, allow_changed=True)
    assert [str(each) for each in run.status().losses] == ["3 discarded with the state of dead"]


@virtual
async def test_a_run_that_begins_anew_says_that_the_letters_of_the_one_it_replaces_are_gone():
    def graph():
        parse = sw.Map("parse", float)
        prices = sw.Replay("prices", itertools.chain(["2,5"], itertools.repeat("1")), every=1)  # can be read only once
        return sw.Graph("shop", prices >> parse >> sw.Count("out"), parse.error >> sw.DeadLetters("dead"))

    await quiet(graph())
    warned = [each.message for each in (await quiet(graph())).events if each.event == "run.began_anew"]
    assert warned == ["begins anew, without the earlier run's 1 dead letter; resume=True keeps them"]
    for _ in range(2):  # a source that is read again brings the same letters
        assert "run.began_anew" not in [each.event for each in (await quiet(shop(orders(9), name="other"))).events]


class Login(sw.Config):
    key: SecretStr


def pay(row, config):
    raise PermissionError(f"{config.key.get_secret_value()} is not accepted")


@pytest.mark.parametrize("has_store", [False, True])
@virtual
async def test_a_secret_that_a_letter_quotes_stays_masked_when_later_runs_have_other_ones(has_store, tmp_path):
    options = {"store": tmp_path} if has_store else {}
    for resume, key in ((False, "first-word"), (True, "second-word"), (True, "third-word")):
        graph = shop(orders(1), sw.Map("pay", pay, config=Login))
        run = await quiet(graph, config=Login(key=key), resume=resume, **options)
        for letters in await run.dead_letters("dead"), run["dead"].groups():
            assert letters.groups[0].message == "PermissionError('********** is not accepted')"
