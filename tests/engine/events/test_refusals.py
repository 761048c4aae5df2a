"""The Status says why items were refused."""

import gc
import weakref

import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError
from streamweave_lab.status.shards.combined import combine, continued, nodes_of_shard
from streamweave_lab.testing.loop import run_virtual
from tests.cluster.test_virtual_faults import Faults


def picky(n):
    if n % 10 == 0:
        raise ValueError(f"{n} is round")
    if n % 100 == 1:
        raise ValueError(f"{n} is odd")
    return 1 / (n - 7)


def graph_of(items, f=picky, **options):
    parse = sw.Map("parse", f)
    return sw.Graph(
        "g", sw.Replay("rows", items) >> parse >> sw.Count("good"), parse.error >> sw.Count("bad"), **options
    )


def counts(status):
    return [(each.kind, each.count) for each in status.node("parse").refusals]


def test_refused_items_are_counted_exactly_by_class_and_line_with_examples():
    status = graph_of(range(10_000)).run_to_end().status()
    assert counts(status) == [("ValueError", 1000), ("ValueError", 100), ("ZeroDivisionError", 1)]
    often, _, once = status.node("parse").refusals
    assert [each.item for each in often.examples] == ["40", "30", "20", "10", "0"]
    assert often.examples[0].error == "ValueError('40 is round')"
    assert often.place == f"test_refusals.py:{picky.__code__.co_firstlineno + 2}"
    assert status.node("parse").why_refused().startswith(f"1,000 items: ValueError at {often.place}, such as Value")
    assert "1 / (n - 7)" in once.traceback
    assert sw.Status.model_validate_json(status.model_dump_json()).node("parse") == status.node("parse")


def test_a_status_without_refusals_is_still_read():
    document = graph_of([0]).run_to_end().status().model_dump()
    for node in document["nodes"]:
        del node["refusals"]
    assert counts(sw.Status.model_validate(document)) == []


def test_the_errors_of_a_built_in_function_are_one_kind_whichever_loop_calls_it():
    rows = ["x" if n % 5000 < 2 else "1" for n in range(50_000)]
    chain = sw.Replay("rows", rows) >> sw.Map("parse", int) >> sw.Map("size", abs) >> sw.Count("good")
    (refusal,) = sw.Graph("g", chain, supervise={"parse": "skip"}).run_to_end().status().node("parse").refusals
    assert (refusal.count, refusal.place) == (20, "")


def test_counts_stay_exact_when_shards_crash():
    parse, rows = sw.Map("parse", picky), sw.Replay("rows", range(200), every=0.001)
    graph = sw.Graph("g", rows >> parse >> sw.Count("good"), parse.error >> sw.Count("bad"))
    faults = Faults({8: "crash before", 15: "crash after", 22: "crash of another"})
    assert counts(faults.to_end(graph, 2).status()) == [("ValueError", 20), ("ValueError", 2), ("ZeroDivisionError", 1)]
    assert faults.commits > 22


def test_kinds_after_the_tenth_are_counted_together():
    def ever_new(n):
        raise type(f"Error{n}", (Exception,), {})

    found = counts(graph_of(range(500), ever_new).run_to_end().status())
    assert (len(found), found[0]) == (11, ("other errors", 490))


def test_items_that_supervision_skips_are_explained():
    chain = sw.Replay("rows", [2, 7]) >> sw.Map("parse", picky) >> sw.Count("good")
    (refusal,) = sw.Graph("g", chain, supervise={"parse": "skip"}).run_to_end().status().node("parse").refusals
    assert (refusal.count, [each.item for each in refusal.examples]) == (1, ["7"])


def test_the_item_that_failed_the_run_is_explained():
    async def main():
        run = sw.Graph("g", sw.Replay("rows", [2, 7]) >> sw.Map("parse", picky) >> sw.Count("good")).start()
        with pytest.raises(RunFailedError):
            await run.done()
        return run.status()

    (refusal,) = run_virtual(main()).node("parse").refusals
    assert (refusal.count, [each.item for each in refusal.examples]) == (1, ["7"])


def test_refusals_follow_the_rule_of_the_graph():
    (refusal,) = graph_of(["Ada"], int, redact=lambda *_: "a name").run_to_end().status().node("parse").refusals
    assert refusal.examples[0].item == "a name"
    assert "Ada" not in refusal.model_dump_json()


def test_a_secret_is_hidden_even_where_the_text_is_cut():
    class Keys(sw.Config):
        key: SecretStr = SecretStr("sesame-" * 9)

    run = graph_of(["x" * 180 + "sesame-" * 9], {}.__getitem__).run_to_end(config=Keys())
    (refusal,) = run.status().node("parse").refusals
    assert "*****" in refusal.examples[0].item
    assert "sesame" not in refusal.model_dump_json()


def test_examples_keep_no_item_alive():
    class Row:
        pass

    made = []

    def rows():
        for _ in range(10_000):
            made.append(weakref.ref(row := Row()))
            yield row

    run = graph_of(rows(), int).run_to_end()
    gc.collect()
    assert counts(run.status()) == [("TypeError", 10_000)]
    assert not any(each() for each in made[:100])


def test_the_refusals_of_shards_add_up_and_keep_their_examples_through_a_takeover():
    one, other = (graph_of(items).run_to_end().status() for items in ([0, 10, 7], [20]))
    assert counts(combine(graph_of([]), {0: one, 1: other})) == [("ValueError", 3), ("ZeroDivisionError", 1)]
    assert not any(node.refusals for node in nodes_of_shard(one, {node.name for node in one.nodes}))
    assert counts(continued(one, other.model_copy(update={"state": "running"}))) == counts(one)
    (exact,) = continued(one, other).node("parse").refusals
    assert (exact.count, len(exact.examples)) == (1, 3)


def test_an_error_in_a_cell_is_not_located_by_the_number_of_its_file():
    def in_cell(n):
        return 1 / n

    in_cell.__code__ = in_cell.__code__.replace(co_filename="ipykernel_7/2916583980.py", co_firstlineno=1)
    assert "in a cell, line 2" in graph_of([0], in_cell).run_to_end().status().node("parse").why_refused()


def test_code_that_the_package_has_generated_is_not_named_as_the_place_of_an_error():
    both = sw.Window("w", {"median": sw.quantiles(int, 0.5), "n": sw.count()}, sw.Tumbling("10s"))
    texts = sw.Replay("texts", ["1", "x"], time=len)
    run = sw.Graph("g", texts >> both >> sw.Count("out"), both.error >> sw.Count("bad")).run_to_end()
    assert [(each.kind, each.place) for each in run.status().node("w").refusals] == [("ValueError", "")]
