"""A source may keep the list that it has brought, and fill it again."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import streamweave_lab as sw


class OneBuffer(sw.Source[int]):
    """Returns the same list each time."""

    def opened(self) -> None:
        self.buffer: list[int] = []

    def poll(self, limit: int) -> Any:
        if self.position == 10_000:
            return sw.END
        self.buffer.clear()
        self.buffer += range(self.position, min(self.position + limit, 10_000))
        self.position += len(self.buffer)
        return self.buffer


class OneBufferAwaited(sw.AsyncSource[int]):
    async def stream(self) -> AsyncIterator[list[int]]:
        buffer: list[int] = []
        for number in range(500):
            buffer.clear()
            buffer.append(number)
            yield buffer


def test_every_item_of_a_polled_source_that_reuses_its_list_arrives() -> None:
    source = (OneBuffer("numbers") >> sw.Map("same", abs)).capacity(100_000)
    run = sw.Graph("g", source >> sw.Collect("all")).run_to_end()
    assert run["all"].items == list(range(10_000))


def test_every_item_of_an_awaited_source_that_reuses_its_list_arrives() -> None:
    async def main() -> list[int]:
        run = sw.Graph("g", OneBufferAwaited("numbers") >> sw.Collect("all")).start()
        await run.done()
        return run["all"].items

    assert asyncio.run(main()) == list(range(500))


def test_a_subclass_that_polls_in_its_own_way_is_not_trusted_to_make_new_lists() -> None:
    class Kept(sw.Replay[int]):
        def poll(self, limit: int) -> Any:
            answer = super().poll(limit)
            if isinstance(answer, list):
                self.kept = [*getattr(self, "kept", [])][:0]
                self.kept.extend(answer)
                return self.kept
            return answer

    run = sw.Graph("g", Kept("numbers", range(5_000)) >> sw.Collect("all")).run_to_end()
    assert run["all"].items == list(range(5_000))
