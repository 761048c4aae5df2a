"""A live source continues at the right message, and never passes over missing ones in silence."""

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import JSONLinesFile
from streamweave_lab.errors import GapError, RunFailedError
from streamweave_lab.testing.loop import run_virtual
from tests.systems.shared.board import Board, FromBoard, numbers


async def slowly(item):
    await asyncio.sleep(0.1)
    return item


def graph_of(board, kind=FromBoard, **options):
    return sw.Graph("g", kind(board, **options) >> sw.MapAsync("slow", slowly, concurrency=1) >> sw.Collect("all"))


def suspended_inside_a_chunk(graph, store):
    async def main():
        run = graph.start(store=store)
        await asyncio.sleep(2)
        await run.suspend()
        return run

    run = run_virtual(main())
    assert 0 < len(run["all"].items) < 100
    return run


def test_messages_that_were_sent_may_be_removed_although_their_chunk_was_not_finished(tmp_path):
    board, store = Board(numbers(200)), sw.FolderStore(tmp_path)
    board.begins = len(suspended_inside_a_chunk(graph_of(board), store)["all"].items)
    board.log = {offset: payload for offset, payload in board.log.items() if offset >= board.begins}
    assert graph_of(board).run_to_end(store=store, resume=True)["all"].items == list(range(200))


def test_a_gap_fails_the_run_and_its_remedy_reads_all_that_is_left(tmp_path):
    board, store = Board(numbers(200)), sw.FolderStore(tmp_path)
    first = suspended_inside_a_chunk(graph_of(board), store)["all"].items
    board.begins = 150
    with pytest.raises(RunFailedError, match=f'offsets {len(first)} to 149 are gone.*on_gap="continue"') as failure:
        graph_of(board).run_to_end(store=store, resume=True)
    assert isinstance(failure.value.__cause__, GapError)

    with pytest.warns(RuntimeWarning, match="gone|may have lost input"):
        run = graph_of(board, on_gap="continue").run_to_end(store=store, resume=True)
    assert run["all"].items == [*first, *range(150, 200)]
    assert [(each.place, each.cause) for each in run.status().losses] == [("in", "input")]


def test_going_back_keeps_the_rows_of_messages_that_were_acknowledged_since(tmp_path):
    class Acknowledged(FromBoard):
        def _goes_far_back(self):
            return False

    board, store, path = Board(numbers(5), ends=False), sw.FolderStore(tmp_path / "state"), tmp_path / "out.jsonl"
    graph = sw.Graph("g", Acknowledged(board, on_gap="continue") >> JSONLinesFile("out", path))

    async def main():
        run = graph.start(store=store)
        await asyncio.sleep(1)
        await run.savepoint("early")
        board.log = dict(enumerate(numbers(9)))
        await asyncio.sleep(1)
        await run.suspend()
        board.log = {}
        run = graph.start(store=store, resume="early")
        await asyncio.sleep(1)
        await run.suspend()
        return {each.event: each.message for each in run.events}

    assert "cannot go back" in run_virtual(main())["source.going_back"]
    assert path.read_text().split() == list("012345678")


def test_a_source_that_cannot_go_back_says_how_many_messages_had_arrived_in_vain(tmp_path):
    class Once(FromBoard):
        guarantee = "at most once"

    run = suspended_inside_a_chunk(graph_of(Board(numbers(200)), Once), sw.FolderStore(tmp_path))
    (said,) = [each.message for each in run.events if each.event == "source.gap"]
    assert f"{200 - len(run['all'].items)} messages had arrived" in said
