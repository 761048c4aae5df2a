"""On shards a join has the matches, columns and warnings that it has on one loop."""

from __future__ import annotations

from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

import pytest

from streamweave_lab.cluster.exchange.blocks import Example, decode_entries, encode_entries
from streamweave_lab.graph.facts import Facts
from tests.cluster.resuming.moving.stages import Journey, Stage
from tests.operators.combining.matching.tables import CONDITIONS, counted, graph_of, in_duckdb, join_of

LEFT = [{"at": n, "k": Decimal(n % 4) / 10 + Decimal("0.01"), "l": n} for n in range(12)]
RIGHT = [{"at": n, "k": float(row["k"]), "r": n} for n, row in enumerate(LEFT)]
PAIRS = f"SELECT l.l, r.r FROM l JOIN r ON l.k = r.k AND {CONDITIONS['window']}"


def places(run: Any) -> Any:
    return counted({"l": left["l"], "r": right["r"]} for left, right in run["out"].items)


def test_equal_keys_of_different_types_meet() -> None:
    run = graph_of(join_of("window", "k", "k"), LEFT, RIGHT).run_to_end(shards=5)
    assert places(run) == in_duckdb(PAIRS, LEFT, RIGHT)


def test_keys_that_an_earlier_release_has_put_on_different_shards_meet(monkeypatch: pytest.MonkeyPatch) -> None:
    graph, journey = graph_of(join_of("window", "k", "k"), LEFT, RIGHT, every=1), Journey()
    with monkeypatch.context() as earlier:
        earlier.setattr("streamweave_lab.cluster.plan.spread.shard_key", lambda key: key)
        earlier.setattr("streamweave_lab.cluster.resuming.moving.saved.facts_of", lambda _: Facts())
        earlier.setattr("streamweave_lab.operators.combining.matching.keys.JoinKeys.settled", lambda _, _port, key: key)
        journey.go(graph, Stage(3, 5.5))
    assert places(journey.go(graph, Stage(3))) == in_duckdb(PAIRS, LEFT, RIGHT)


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("kind", [*CONDITIONS, "enrich"])
def test_a_shard_that_gets_only_one_side_sends_the_columns_of_both(kind: str) -> None:
    left, right = ([{"at": n, "k": key, "n": n} for n, key in enumerate(keys)] for keys in ("abc", "xyz"))
    run = graph_of(join_of(kind, "k", "k", flat=True), left, right, outer=kind != "enrich").run_to_end(shards=7)
    columns = 'l.at, coalesce(l.k, r.k) AS k, l.n, r.at AS "at_right", r.n AS n_right'
    query = f"SELECT {columns} FROM l {'LEFT' if kind == 'enrich' else 'FULL'} JOIN r ON l.k = r.k"
    assert counted(run["out"].items) == in_duckdb(query, left, right)
    assert run.status().node("join").items_in == dict.fromkeys(run.graph["join"].inputs, 3)


@pytest.mark.one_case_in(7)
@pytest.mark.parametrize("kind", [*CONDITIONS, "enrich", "latest"])
@pytest.mark.parametrize("keys", [(7, "007"), (datetime(2024, 3, 1, 1), datetime(2024, 3, 1, 1, tzinfo=UTC))])
def test_keys_that_never_match_give_one_warning_although_they_never_meet(kind: str, keys: tuple[Any, Any]) -> None:
    left, right = ([{"at": 1, "k": None}, {"at": 2, "k": key}] for key in keys)
    graph = graph_of(join_of(kind, "k", "k", flat=kind == "enrich"), left, right)
    with pytest.warns(RuntimeWarning, match="never equals") as caught:
        graph.run_to_end(shards=7)
    assert len(caught) == 1


def test_an_example_comes_back_from_a_store() -> None:
    [entry] = decode_entries(encode_entries([Example({"k": 7})]))
    assert (type(entry), entry.item) == (Example, {"k": 7})
