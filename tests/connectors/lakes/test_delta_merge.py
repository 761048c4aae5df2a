"""A DeltaTable with a key has the last row of each key, and follows changes."""

import random

import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.changes.edges import ChangeFeed
from streamweave_lab.graph.facts import Facts
from tests.connectors.lakes.outputs import DeltaOutput, without_empty
from tests.connectors.lakes.runs import by_id, paced, refusals, said, sales, write

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")

DELTA = DeltaOutput("keyed")


class Partial(sw.Map):
    """Passes on changes that are not whole, as Postgres sends them."""

    def __init__(self):
        super().__init__("log", lambda halves: sw.RowChange(*halves))

    def __streamweave_facts__(self):
        return Facts(changes=ChangeFeed("log", ("id",), is_whole=False))


def follow(folder, changes, **options):
    sink = DELTA.make(folder, key=None, **options)
    return sw.Graph("follow", sw.Replay("rows", changes, every=1) >> Partial() >> sink).run_to_end()


@pytest.mark.parametrize("form", [list, pa.Table.from_pylist], ids=["rows", "columns"])
def test_the_last_row_of_each_key_wins_within_a_commit_and_across_runs(tmp_path, form):
    first = [{"id": n % 5, "a day": "ab"[n % 2], "price": n} for n in range(300)]
    second = [{"id": 1, "a day": "a", "price": -1}, {"id": 9, "a day": "c", "price": None}]
    for rows in (first, second):
        write(DELTA.make(tmp_path, key=["id", "a day"], partition_by="a day", mode=None), form(rows))
    expected = without_empty({(row["id"], row["a day"]): row for row in first + second}.values())
    assert sorted(map(repr, DELTA.read_by_polars(tmp_path))) == sorted(map(repr, expected))


@pytest.mark.parametrize("form", [list, pa.Table.from_pylist], ids=["rows", "columns"])
@pytest.mark.parametrize(("odd", "why"), [({"id": None}, "'id' needs a value"), ({"day": ""}, "reads the empty text")])
def test_a_row_without_a_key_or_with_an_empty_partition_is_refused(tmp_path, form, odd, why):
    run = write(DELTA.make(tmp_path, partition_by="day"), form([*sales(0, 300), sales(300, 301)[0] | odd]))
    assert [why in each for each in refusals(run)] == [True]
    assert by_id(DELTA.read(tmp_path)) == sales(0, 300)


@pytest.mark.parametrize("form", [list, pa.Table.from_pylist], ids=["rows", "columns"])
def test_bytes_are_no_partition_because_the_library_would_change_them(tmp_path, form):
    run = write(DELTA.make(tmp_path, partition_by="raw"), form([{"id": n, "raw": b"a"} for n in range(200)]))
    assert ["turn it into a text" in each for each in refusals(run)] == [True] * 200


def test_a_view_of_a_changing_table_equals_plain_python(tmp_path):
    draw = random.Random(1)
    events = [{"id": draw.randrange(8), "shop": draw.choice("xyz"), "gone": draw.random() < 0.4} for _ in range(40)]
    table = sw.Table("now", key="id", delete=sw.col("gone"))
    view = sw.Reduce("view", {"n": sw.count()}, key="shop")
    sw.Graph(
        "g", sw.Replay("rows", events, every=1) >> table >> view >> DELTA.make(tmp_path, key=None, max_seconds=9)
    ).run_to_end()
    shops = [row["shop"] for row in {row["id"]: row for row in events}.values() if not row["gone"]]
    assert {row["shop"]: row["n"] for row in DELTA.read(tmp_path)} == {shop: shops.count(shop) for shop in shops}


def random_changes(draw):
    """Return partial changes, and the rows that they leave."""
    rows, changes = {}, []
    for step in range(30):
        key, other, chance = draw.randrange(5), draw.randrange(5), draw.random()
        if key not in rows:
            rows[key] = {"id": key, "n": step, "text": f"t{step}"}
            changes.append((None, rows[key]))
        elif chance < 0.03:
            rows.clear()
            changes.append((None, None))
        elif chance < 0.25:
            del rows[key]
            changes.append(({"id": key}, None))
        else:
            after = {"id": key if other in rows else other, "n": step} | draw.choice(
                [{}, {}, {"text": None}, {"text": "x"}]
            )
            rows[after["id"]] = rows.pop(key) | after
            changes.append(({"id": key}, after))
    return changes, by_id(without_empty(rows.values()))


@pytest.mark.one_case_in(8)
@pytest.mark.parametrize("seed", range(40))
def test_omitted_values_stay_through_changed_keys_deletions_and_commits(tmp_path, seed):
    changes, expected = random_changes(draw := random.Random(seed))
    follow(tmp_path, changes, max_seconds=draw.choice([2.5, 7.5, 100]))
    assert by_id(DELTA.read(tmp_path)) == expected


def test_an_insert_replaces_the_whole_row_and_keeps_no_value_that_it_omits(tmp_path):
    follow(tmp_path, [(None, {"id": 1, "a": 1}), (None, {"id": 1})])
    assert DELTA.read(tmp_path) == [{"id": 1}]


def test_changes_add_columns_and_may_begin_with_a_deletion(tmp_path):
    changes = [({"id": 9}, None), (None, {"id": 1, "a": 1}), ({"id": 8}, None), (None, {"id": 2, "a": 2, "b": "new"})]
    for max_seconds in (0.5, 100):
        follow(tmp_path, changes, max_seconds=max_seconds, partition_by="a")
        assert by_id(DELTA.read(tmp_path)) == [{"id": 1, "a": 1}, {"id": 2, "a": 2, "b": "new"}]


def test_the_deletion_of_all_rows_empties_the_table_and_may_come_first(tmp_path):
    follow(tmp_path, [(None, None), (None, {"id": 1})], max_seconds=0.5)
    assert DELTA.read(tmp_path) == [{"id": 1}]
    run = follow(tmp_path, [(None, {"id": 2}), (None, None)], mode=None)
    assert DELTA.read(tmp_path) == []
    assert "even if they were deleted since" in said(run, "sink.old_rows")[0]


def test_a_merge_that_changes_nothing_is_counted_all_the_same(tmp_path):
    follow(tmp_path, [(None, {"id": 1}), ({"id": 7}, None), (None, {"id": 2})], max_seconds=0.5)
    assert by_id(DELTA.read(tmp_path)) == [{"id": 1}, {"id": 2}]


def test_another_key_than_that_of_the_changes_is_refused(tmp_path):
    def graph(key, *steps):
        flow = sw.Replay("rows", sales(0, 3)) >> sw.Table("now", key="id")
        for step in steps:
            flow >>= step
        return sw.Graph("g", flow >> (sink := DELTA.make(tmp_path, key=key)), sink.error >> sw.Collect("refused"))

    with pytest.raises(GraphError, match="cannot have the key day"):
        graph("day")
    with pytest.raises(GraphError, match="cannot find the rows that now changes"):
        graph(None, sw.Map("same", dict))
    assert ["must name the fields" in each for each in refusals(graph("day", sw.Map("same", dict)).run_to_end())] == [
        True
    ] * 3
    assert not refusals(graph("id", sw.Map("same", dict)).run_to_end())
    assert by_id(DELTA.read(tmp_path)) == sales(0, 3)


def test_a_merge_keeps_the_rows_of_another_writer(tmp_path):
    DELTA.append(tmp_path, sales(5, 8))
    paced(DELTA.make(tmp_path, mode=None, max_seconds=2), [row | {"price": 0} for row in sales(0, 6)]).run_to_end()
    assert [row["price"] for row in by_id(DELTA.read(tmp_path))] == [0] * 6 + [16, 17]
