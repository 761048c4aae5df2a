"""An AsyncSource may yield more items than its edge has room for."""

import asyncio

import streamweave_lab as sw


class Page(sw.AsyncSource[int]):
    async def stream(self):
        for _ in range(100):  # until the run is idle, so that the page could be sent at once
            await asyncio.sleep(0)
        yield [1, 2, 3]
        await asyncio.Event().wait()


def test_a_page_that_does_not_fit_arrives_whole_while_the_source_is_silent():
    async def main():
        seen = asyncio.Queue()
        run = sw.Graph("pages", (Page("page") >> sw.ForEach("seen", seen.put_nowait)).capacity(2)).start()
        try:
            return [await asyncio.wait_for(seen.get(), 20) for _ in range(3)]
        finally:
            await run.stop()

    assert asyncio.run(main()) == [1, 2, 3]
