"""The keys of joins match as in SQL, and keys that cannot match give a warning."""

from __future__ import annotations

from datetime import UTC, date, datetime
from decimal import Decimal
from math import nan
from operator import itemgetter
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError
from streamweave_lab.testing import Drive
from tests.operators.combining.matching.tables import CONDITIONS, graph_of, in_duckdb, join_of

KINDS = [*CONDITIONS, "enrich", "latest"]
REPEATED = datetime(2024, 10, 27, 2, 30, tzinfo=ZoneInfo("Europe/Berlin"))
EQUAL = [
    (7, 7.0),
    (Decimal(7), 7),
    (19.99, Decimal("19.99")),
    (datetime(2024, 3, 1), date(2024, 3, 1)),
    (REPEATED.replace(fold=1), datetime(2024, 10, 27, 1, 30, tzinfo=UTC)),
    (("a", Decimal("0.1")), ("a", 0.1)),
]


def drive_of(kind: str, key: Any, **options: Any) -> Drive:
    return Drive(join_of(kind, key, key, flat=True, **options))


def give(drive: Drive, side: int, keys: list[Any]) -> Drive:
    rows = [{"k": key, "day": 1, ("l", "r")[side]: n} for n, key in enumerate(keys)]
    return drive.batch(rows, [1.0] * len(rows), port=list(drive.node.inputs)[side])


def matches(drive: Drive) -> list[tuple[int, int]]:
    """Return the places of the keys that have matched."""
    return [(row["l"], row["r"]) for row in drive.finish().out["out"] if row.get("r") is not None]


def matched(kind: str, key: Any, left: list[Any], right: list[Any]) -> tuple[list[tuple[int, int]], list[str]]:
    drive = give(give(drive_of(kind, key), 1, right), 0, left)
    found = matches(drive)
    assert drive.failures == []
    return found, [message for _, message, _ in drive.events]


@pytest.mark.parametrize("kind", KINDS)
def test_a_missing_key_matches_nothing(kind: str) -> None:
    keys = [None, nan, pd.NaT, pd.NA, 5]
    for key in ("k", ["day", "k"], sw.col("k")):
        assert matched(kind, key, keys, keys) == ([(4, 4)], [])
    for function in (itemgetter("k"), itemgetter("day", "k")):
        assert matched(kind, function, keys[1:], keys[1:]) == ([(3, 3)], [])


@pytest.mark.parametrize("kind", CONDITIONS)
def test_an_inner_join_counts_items_without_a_key_as_unmatched(kind: str) -> None:
    rows = [{"at": n, "k": key} for n, key in enumerate(["a", None, None])]
    run = graph_of(join_of(kind, "k", "k"), rows, rows).run_to_end()
    pairs = in_duckdb(f"SELECT l.at FROM l JOIN r ON l.k = r.k AND {CONDITIONS[kind]}", rows, rows).total()
    sent = run.status().node("join").items_out
    assert (sent["out"], sent["left_only"], sent["right_only"]) == (pairs, 2, 2)


@pytest.mark.parametrize("kind", KINDS)
def test_a_function_that_always_returns_none_pairs_everything_without_a_word(kind: str) -> None:
    assert matched(kind, lambda _: None, ["a", "b"], ["c"]) == ([(0, 0), (1, 0)], [])


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("function", [itemgetter("k"), itemgetter("day", "k")])
def test_a_function_that_sometimes_returns_none_warns_if_both_sides_have_it(kind: str, function: Any) -> None:
    found, [message] = matched(kind, function, ["a", None, None], [None])
    assert found == [(1, 0), (2, 0)]
    assert "give the name of the field instead of a function" in message
    assert matched(kind, function, ["a", None], ["a"]) == ([(0, 0)], [])


@pytest.mark.parametrize("kind", KINDS)
def test_equal_keys_of_different_types_match(kind: str) -> None:
    for one, other in EQUAL:
        assert matched(kind, itemgetter("k"), [one], [other]) == ([(0, 0)], [])
        assert matched(kind, "k", [other], [one]) == ([(0, 0)], [])
    assert matched(kind, itemgetter("k"), [REPEATED], [REPEATED.replace(fold=1)]) == ([], [])


@pytest.mark.parametrize("kind", KINDS)
def test_keys_that_were_saved_as_they_came_match_by_value(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    options = {"expire_after": 60} if kind in ("enrich", "latest") else {}
    with monkeypatch.context() as earlier_version:
        earlier_version.setattr(
            "streamweave_lab.operators.combining.matching.keys.JoinKeys.settled", lambda _, _port, key: key
        )
        state = give(drive_of(kind, "k", **options), 1, [Decimal("19.99"), None]).advance(1.5).node.snapshot()
    again = drive_of(kind, "k", **options)
    again.node.restore(state)
    assert matches(give(again, 0, [19.99, None])) == [(0, 0)]


def test_the_saved_rows_of_an_enrich_match_by_value_and_still_expire(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as earlier_version:
        earlier_version.setattr(
            "streamweave_lab.operators.combining.matching.keys.JoinKeys.settled", lambda _, _port, key: key
        )
        state = give(drive_of("enrich", "k", as_of=False, expire_after=60), 1, [Decimal("0.1")]).node.snapshot()
    again = drive_of("enrich", "k", as_of=False, expire_after=60)
    again.node.restore(state)
    assert matches(give(give(again, 0, [0.1]).sleep(100), 0, [0.1])) == [(0, 0)]


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    ("key", "one", "other", "said"),
    [
        ("k", 7, "7", "a number never equals text; give both one type, such as text with types={'k': str}"),
        (["day", "k"], "7", 7.0, "text never equals a number"),
        ("k", datetime(2024, 3, 1, 1), datetime(2024, 3, 1, 1, tzinfo=UTC), "give both times a zone"),
        ("k", (7,), 7, "they have different parts"),
    ],
)
def test_keys_that_can_never_match_give_one_warning(kind: str, key: Any, one: Any, other: Any, said: str) -> None:
    found, [message] = matched(kind, key, [None, one, one], [other, other])
    assert found == []
    assert said in message
    assert message.count("'k' of join.") == 2


def test_the_warning_quotes_no_key_and_its_remedy_works() -> None:
    left, right = [{"at": 1, "id": 4711}], [{"at": 2, "order": "4711"}]
    with pytest.warns(RuntimeWarning, match="'id' of join.left cannot match the key 'order' of join.right") as caught:
        graph_of(join_of("interval", "id", "order"), left, right).run_to_end()
    assert ["4711" in str(each.message) for each in caught] == [False]
    assert "sw.col('id').cast(str)" in str(caught[0].message)
    run = graph_of(join_of("interval", sw.col("id").cast(str), "order"), left, right).run_to_end()
    assert run["out"].items == [(*left, *right)]


def test_the_warning_names_the_type_that_lets_zip_codes_of_two_files_match(tmp_path: Path) -> None:
    (tmp_path / "a.csv").write_text("at,zip\n1,01067\n2,80331\n")
    (tmp_path / "b.csv").write_text("at,zip\n2,80331\n")

    def joined(**options: Any) -> list[Any]:
        a, b = (sw.connectors.CSV(name, tmp_path / f"{name}.csv", time="at", **options) for name in "ab")
        join = sw.IntervalJoin("join", on="zip", within=(9, 9), flat=True)
        run = sw.Graph("zips", a >> join.left, b >> join.right, join >> sw.Collect("out")).run_to_end()
        return [row["zip"] for row in run["out"].items]

    with pytest.warns(RuntimeWarning, match="types={'zip': str}"):
        joined(types="guess")
    assert joined(types={"zip": str}) == ["80331"]


def test_an_enrich_that_fails_for_such_keys_says_why() -> None:
    graph = graph_of(join_of("enrich", "id", "id"), [{"at": 2, "id": 7}], [{"at": 1, "id": "7"}])
    with (
        pytest.warns(RuntimeWarning),
        pytest.raises(RunFailedError, match=r"no row for the key 7; .*never equals text"),
    ):
        graph.run_to_end()
