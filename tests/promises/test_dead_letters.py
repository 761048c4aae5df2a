"""The dead letters that an earlier version has stored resume whole, and can be reprocessed."""

import asyncio

import pytest

from tests.promises.stored import unpack, versions_with
from tests.promises.write_dead_letters import ROWS, graph_of


@pytest.mark.parametrize("version", versions_with("dead_letters.tar.xz"))
def test_stored_letters_have_their_items_errors_and_times(version, tmp_path, monkeypatch):
    async def main():
        graph = graph_of(lambda row: float(row["price"].replace(",", ".")))
        run = graph.start(store="state.db", resume=True)
        letters = [(each.item, type(each.error), each.time) for each in run["dead"].items]
        await run.reprocess("dead", error=ValueError)
        await run.done()
        return letters, sorted(run["out"].items)

    monkeypatch.chdir(tmp_path)
    unpack(version, "dead_letters")
    letters, prices = asyncio.run(main())
    refused = [(row, ValueError, row["at"]) for row in ROWS if "," in row.get("price", "")]
    assert letters == [*refused, ({"at": 9}, KeyError, 9)]
    assert prices == [n + 0.5 for n in range(9)]
