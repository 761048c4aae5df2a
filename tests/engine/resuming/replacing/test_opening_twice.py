"""If the earlier run holds what a new one needs, the new nodes are closed, and work once they are opened again."""

import asyncio
import errno

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import JSONLinesFile


async def awaited(n):
    return n


STEPS = {
    "plain": lambda: sw.Map("step", abs),
    "async": lambda: sw.MapAsync("step", awaited, concurrency=2),
    "in threads": lambda: sw.Map("step", abs, workers=2, on="threads"),
    "retrying": lambda: sw.Retry("step", awaited),
    "streaming": lambda: sw.FlatMap("step", lambda n: iter([n]), stream=True),
}


@pytest.mark.parametrize("step", STEPS)
def test_items_pass_a_run_that_had_to_wait_for_a_port(step, tmp_path):
    ports, seen = set(), []

    class Listening(sw.Replay):
        def opened(self):
            if 80 in ports:
                raise OSError(errno.EADDRINUSE, "Address already in use")
            ports.add(80)
            super().opened()

        def closed(self):
            ports.remove(80)

    async def write(n):
        seen.append(n)

    async def main():
        sw.Graph("g", Listening("rows", range(9), every=3600) >> sw.Count("all")).start()
        node, file = STEPS[step](), JSONLinesFile("file", tmp_path / "rows.jsonl")
        run = sw.Graph("g", Listening("rows", range(9)) >> node >> sw.ForEach("out", write), node >> file).start()
        await asyncio.wait_for(run.done(), 60)

    asyncio.run(main())
    assert seen == [int(line) for line in (tmp_path / "rows.jsonl").read_text().split()] == list(range(9))
