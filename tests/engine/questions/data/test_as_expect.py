"""The Expect that is written from a description runs, accepts such items, and catches others."""

from datetime import date
from decimal import Decimal
from itertools import islice
from math import nan

import pytest

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.engine.questions.data.feeds import described, orders


def short_rules(code, source):
    node = eval(code, {"sw": sw})
    node.at_least = 0
    rules = sw.Graph("g", source >> node >> sw.Count("all")).run_to_end().status().node("rows_checks").rules
    return [rule.name for rule in rules if rule.share < 0.99]


def test_later_items_meet_the_rules_and_changed_ones_do_not():
    rows = [*islice(orders(), 900)]
    code = described(rows[:300]).as_expect()
    assert short_rules(code, sw.Replay("rows", rows)) == []
    changed = [row | {"price": row["price"] * 100, "ship": {"city": "oslo"}} for row in rows[:50]]
    assert short_rules(code, sw.Replay("rows", changed)) == ["price_in_range", "ship_city_is_known", "has_ship_express"]


@pytest.mark.parametrize(
    ("items", "wrong"),
    [
        ([1.5, -2, None, nan], 99),
        (["a", "{}"], "b"),
        ([("a", 1), ("b", 2)], ("a", -1)),
        ([{"a b": 1, "a-b": 2, "1": 3, "größe": 4, "": 5, "x'), exit(), ('": "'\n\\"}], {}),
        ([{"n": Decimal("1.5"), "day": date(2024, 1, 1), 7: 1}, {"day": date(2024, 1, 2)}], {"n": Decimal(9)}),
        ([{"n": -1e300}, {"n": 1e-300}], {}),
        ([dict.fromkeys(map(str, range(70)), 1)], {}),
    ],
)
def test_any_items_and_names_give_code_that_runs(items, wrong):
    code = described(items * 20).as_expect()
    assert short_rules(code, sw.Replay("rows", items)) == []
    assert short_rules(code, sw.Replay("rows", [wrong])) != []


def test_the_texts_of_a_csv_file_get_figures_and_meet_their_rules(tmp_path):
    lines = [f"{n},{n % 30 or ''},{['', 'a', 'b'][n % 3]},{n % 2}" for n in range(90)]
    (tmp_path / "a.csv").write_text("\n".join(["id,some,kind,flag", *lines]))
    source = sw.connectors.CSV("rows", tmp_path / "a.csv")

    async def look():
        return await sw.Graph("g", source >> sw.Count("all")).start().describe("rows", 600)

    found = run_virtual(look())
    assert (found["some"].type, found["some"].range, found["some"].mean) == (
        "numeric str",
        "1 to 29",
        pytest.approx(15),
    )
    assert (found["id"].trend, found["kind"].missing) == (1, pytest.approx(1 / 3))
    assert short_rules(found.as_expect(), source) == []


def test_redacted_values_give_no_rule_and_no_items_give_no_code():
    assert "is_in" not in described([{"mail": "ann@"}] * 30, redact=lambda *_: {"mail": "x"}).as_expect()
    with pytest.raises(ValueError, match="give no rule"):
        described([]).as_expect()
