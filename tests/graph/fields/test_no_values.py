"""An aggregate or another part of a graph is never taken for a constant."""

import operator
from datetime import date

import numpy as np
import pytest

import streamweave_lab as sw
from streamweave_lab import col
from streamweave_lab.errors import GraphError, RunFailedError

AGGREGATES = {
    "previous": sw.previous("a"),
    "sum": sw.sum("a"),
    "count": sw.count(),
    "quantiles": sw.quantiles("a", 0.5),
    "of a function": sw.mean(lambda row: row["a"]),
    "fold": sw.fold([], lambda seen, row: [*seen, row]),
    "Fold": sw.Fold(0, lambda n, row: n + 1),
}
UNCALLED = {f"uncalled {each.__name__}": each for each in (sw.mean, sw.count, sw.previous, sw.quantiles, sw.max_by)}
OPERATORS = [getattr(operator, name) for name in "add sub mul truediv floordiv mod pow and_ or_ lt le gt ge".split()]  # noqa: SIM905
CONSTANTS = (
    *(lambda value, apply=apply: apply(col("a"), value) for apply in (*OPERATORS, operator.eq, operator.ne)),
    lambda value: value != col("a"),
    lambda value: col("a") == (1, value),
    lambda value: col("a").is_in([1, value]),
    lambda value: sw.Assign("new", b=value),
    lambda value: sw.Assign("new", b={"inner": [value]}),
)
OTHER_PLACES = (
    *(lambda value, apply=apply: apply(value, col("a")) for apply in OPERATORS),
    *(col("a").is_in, col("a").fill_null, col("a").round, col("a").cast, col("a").__getitem__, col, sw.sum),
    *(lambda value, kind=kind: kind("new", value) for kind in (sw.Filter, sw.Map, sw.FlatMap, sw.Select, sw.ForEach)),
    lambda value: sw.Call("new", value),
    lambda value: sw.Select("new", b=value),
    lambda value: sw.Route("new", big=value),
    lambda value: sw.Map("new", {"b": value}),
    lambda value: sw.TopK("new", 3, value),
    lambda value: sw.Latest("new", key=value),
    lambda value: sw.Window("new", sw.count(), sw.Tumbling("1h"), key=["a", value]),
    lambda value: sw.Replay("new", [], time=value),
)


@pytest.mark.parametrize("aggregate", (AGGREGATES | UNCALLED).values(), ids=AGGREGATES | UNCALLED)
def test_an_aggregate_is_refused_wherever_the_value_of_one_item_is_needed(aggregate):
    for use in (*CONSTANTS, *OTHER_PLACES):
        with pytest.raises(GraphError, match=r"is an aggregate.*sw\.Rolling\("):
            use(aggregate)


@pytest.mark.parametrize("aggregate", AGGREGATES.values(), ids=AGGREGATES)
def test_nothing_can_be_calculated_with_an_aggregate(aggregate):
    for apply in (*OPERATORS, operator.eq, operator.ne):
        for other in (2, np.float64(2), "open", date(2024, 3, 1), None, sw.count()):
            for operands in ((aggregate, other), (other, aggregate)):
                if apply is operator.mod and isinstance(operands[0], str):  # that formats a text
                    continue
                with pytest.raises(GraphError, match=r"sw\.Rolling\("):
                    sw.Assign("new", b=apply(*operands))
    for use in (abs, round, operator.neg, operator.invert, lambda each: each.is_null(), lambda each: each.fill_null(0)):
        with pytest.raises(GraphError, match=r"sw\.Rolling\("):
            use(aggregate)


def test_a_function_that_compares_a_value_with_an_aggregate_fails_the_run():
    changed = sw.Filter("changed", lambda row: row["door"] != sw.previous("door"))
    with pytest.raises(RunFailedError, match="Rolling"):
        sw.Graph("g", sw.Replay("rows", [{"door": "shut"}]) >> changed >> sw.Count("out")).run_to_end()


def test_aggregates_can_still_be_compared_and_kept_in_sets():
    one, same, other = sw.Fold(0, max), sw.Fold(0, max), sw.Fold(1, max)
    assert one == same
    assert one != other
    assert len({one, same, other}) == 2
    assert one not in (None, other, max)


@pytest.mark.parametrize(("aggregate", "results"), [(sw.previous("n"), [None, 1]), (sw.sum("n"), [1, 3])])
def test_the_advised_rolling_works_as_it_is_written(aggregate, results):
    with pytest.raises(GraphError) as refused:
        sw.Assign("new", b=aggregate)
    rolling = eval(str(refused.value).partition("a column with ")[2].partition(", and write")[0])
    path = sw.Replay("rows", [{"n": 1}, {"n": 2}]) >> rolling >> sw.Map("value", col("result")) >> sw.Collect("out")
    assert sw.Graph("g", path).run_to_end()["out"].items == results


def test_other_parts_of_a_graph_are_no_constants():
    source = sw.Replay("rows", [1])
    path = source >> sw.Count("n")
    for part in (source, source.out, path, sw.Graph("g", path), sw.Calendar("month", zone="UTC"), sw.Counting(3)):
        for use in (*CONSTANTS, col("a").fill_null):
            with pytest.raises(GraphError, match="is a part of a graph"):
                use(part)
    with pytest.raises(GraphError, match=r"col\('a'\) is a part of a graph"):
        sw.Assign("new", pair=(col("a"), col("b")))


def test_results_and_plain_containers_are_still_constants():
    result, endless = sw.WindowResult("a", 0, 1, 2), []
    endless.append(endless)
    assert (col("a") == result)({"a": result})
    sw.Assign("new", result=result, endless=endless)
