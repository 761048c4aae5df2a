"""State that an earlier version has stored resumes with other aggregates, and remembers those that were added."""

import lzma
from contextlib import closing

import pytest

import streamweave_lab as sw
from tests.promises import write_aggregates, write_event_ages
from tests.promises.stored import STORED, versions_with
from tests.promises.write_pieces import PLACES
from tests.promises.write_sliding import TAKEN, Seconds, row_of


def resumed(graph, version, name, folder):
    (folder / "state.db").write_bytes(lzma.decompress((STORED / version / f"{name}.db.xz").read_bytes()))
    with closing(sw.SqliteStore(folder / "state.db")) as store:
        return graph.run_to_end(store=store, resume=True)


@pytest.mark.parametrize("version", versions_with("sliding.db.xz"))
@pytest.mark.parametrize("name", PLACES)
def test_stored_sliding_windows_resume_with_other_aggregates(tmp_path, version, name):
    seconds = Seconds("seconds")
    seconds.until, seconds.ends = 2 * TAKEN, True
    how = {"opening": sw.first("x"), "kinds": sw.count_distinct("x"), "n": sw.count()}
    recent = sw.Window("recent", how, sw.Sliding(seconds=22, every=4), key="k", allowed_lateness=5)
    graph = sw.Graph(name, seconds >> sw.Map("rows", row_of) >> recent >> sw.Collect("all"))
    rows = [row for row in resumed(graph, version, "sliding", tmp_path)["all"].items if "opening" in row]
    assert rows[0]["start"].timestamp() < TAKEN
    for row in rows:
        start = int(row["start"].timestamp())
        xs = {n: row_of(n)["x"] for n in range(start, min(start + 22, 2 * TAKEN)) if row_of(n)["k"] == row["k"]}
        opening = next((x for n, x in xs.items() if n >= TAKEN), None)
        assert (row["opening"], row["kinds"], row["n"]) == (opening, len({*xs.values()}), len(xs))


@pytest.mark.parametrize("version", versions_with("event_ages.db.xz"))
def test_a_stored_reduce_and_counting_windows_resume_with_another_aggregate(tmp_path, version):
    source = sw.Replay("rows", write_event_ages.ROWS, time="at")
    how, options = (
        {"total": sw.sum("at"), "n": sw.count()},
        {"key": "key", "expire_after": 5, "expire_by": "event_time"},
    )
    graph = sw.Graph(
        "ages",
        source >> sw.Reduce("so_far", how, **options) >> sw.Collect("counts"),
        source >> sw.Window("threes", how, sw.Counting(3), **options) >> sw.Collect("panes"),
    )
    run = resumed(graph, version, "event_ages", tmp_path)
    assert run["counts"].items[-1] == {"key": "b", "total": 7, "n": 2}
    assert [(row["total"], row["n"]) for row in run["panes"].items if row["key"] == "b"] == [(7, 2)]


@pytest.mark.parametrize("version", versions_with("aggregates.db.xz"))
def test_stored_sessions_know_from_which_item_an_added_aggregate_counts(tmp_path, version):
    graph = write_aggregates.graph_of(write_aggregates.AFTER, write_aggregates.ROWS)
    run = resumed(graph, version, "aggregates", tmp_path)
    assert [(row["n"], row["opening"], row["high"]) for row in run["out"].items] == [(4, 3, 4)]
    assert sum("was added at an earlier resume" in each.message for each in run.events) == 2
