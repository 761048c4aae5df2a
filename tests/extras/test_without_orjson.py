"""A kernel packs its messages with orjson, or without it with `json`. They differ on what JSON cannot hold."""

import json
from datetime import UTC, datetime
from decimal import Decimal
from math import inf, nan

import pytest
from jupyter_client.session import json_packer, orjson_packer

from streamweave_lab.jupyter.tables.widget import widget_for
from streamweave_lab.tables_and_charts.rows import Query
from tests.jupyter.charts.page import Page, holding

ODD = [nan, inf, -inf, 1e308, -1e308, 10**30, Decimal("NaN"), datetime(2024, 3, 1, tzinfo=UTC), b"\xff", {1: nan}]


def assert_packed_alike(message):
    assert json.loads(json_packer(message)) == json.loads(orjson_packer(message))  # `json_packer` warns of a NaN


@pytest.mark.parametrize("options", [{"y": "v"}, {"x": "v", "y": "n"}, {"y": "n", "by": "v"}, {"x": "v", "bins": 3}])
def test_a_chart_of_odd_values_is_packed_alike(options):
    page = Page(holding([{"n": n, "v": value} for n, value in enumerate([1.0, 2.0, *ODD])]).plot(**options)).look()
    assert any("figure" in message for message in page.said)
    assert_packed_alike(page.said)


def test_a_table_of_odd_values_is_packed_alike():
    node = holding([{"v": value} for value in [1.0, *ODD]])
    answer = widget_for(node, node._table_origin, Query())._read(Query(bars="v"), True)
    assert len(answer["page"]["rows"]) == 1 + len(ODD)
    assert_packed_alike(answer)
