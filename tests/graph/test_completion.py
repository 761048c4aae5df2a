"""Tab after run["name"]. offers what that node has."""

from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.graph.completion import completions


class Tally(sw.Sink[int]):
    def opened(self) -> None:
        self.seen = 0

    def on_item(self, item: int) -> None:
        self.seen += 1


@pytest.fixture(scope="module")
def variables() -> dict[str, Any]:
    rows = sw.Replay("rows", [1, 2])
    graph = sw.Graph("g", rows >> sw.Collect("out"), rows >> sw.Count("n"), rows >> sw.Latest("last", key=abs))
    own = sw.Graph("own", rows >> Tally("tally")).run_to_end()
    return {"graph": graph, "run": graph.run_to_end(), "shards": graph.run_to_end(shards=2), "own": own, "table": {}}


@pytest.mark.parametrize("holder", ["run", "shards", "graph"])
@pytest.mark.parametrize(("node", "has", "lacks"), [("out", "items", "count"), ("n", "count", "items")])
def test_a_node_offers_its_own_results_and_no_hooks(
    variables: dict[str, Any], holder: str, node: str, has: str, lacks: str
) -> None:
    offered = set(completions(f'print({holder}["{node}"].', variables)[1])
    assert {has, "plot", "table", "to_pandas"} <= offered
    assert offered.isdisjoint({lacks, "on_batch", "opened", "snapshot"})


def test_a_begun_word_is_completed_also_if_it_is_a_hook(variables: dict[str, Any]) -> None:
    assert completions("run['last'].to_p", variables) == ("to_p", ["to_pandas", "to_polars"])
    assert completions("run['last'].snap", variables) == ("snap", ["snapshot"])


def test_a_node_of_the_users_offers_what_it_has_got_in_the_run(variables: dict[str, Any]) -> None:
    assert "seen" in completions('own["tally"].', variables)[1]


@pytest.mark.parametrize("line", ['run["typo"].', 'nothing["out"].', 'table["out"].', 'other.run["out"].', "run."])
def test_anything_else_is_left_to_ipython(variables: dict[str, Any], line: str) -> None:
    assert completions(line, variables) == ("", [])
