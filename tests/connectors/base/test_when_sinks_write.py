"""When a sink writes, how many rows at a time, and what waits for that."""

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab.connector_base.driver.waiting_rows import WriteSize
from streamweave_lab.errors import AwayError
from streamweave_lab.testing.loop import run_virtual
from tests.ledger import To


class InMemory:
    """A destination that keeps the rows of each write."""

    def __init__(self):
        self.writes = []

    def row(self, item):
        return item

    def write(self, pending):
        if pending.rows:
            self.writes.append(pending.rows)

    def close(self):
        pass


def graph_to(destination, items):
    return sw.Graph("g", sw.Replay("items", items) >> To("sink", lambda: destination))


def test_a_run_does_not_end_before_a_failed_write_is_repeated():
    errors = [ConnectionError("away")] * 2

    class Away(InMemory):
        def write(self, pending):
            if pending.rows and errors:
                raise errors.pop()
            super().write(pending)

    destination = Away()
    graph_to(destination, [1, 2, 3]).run_to_end()
    assert destination.writes == [[1, 2, 3]]


def test_a_server_that_is_needed_to_make_a_row_is_left_alone_for_as_long_as_it_asks():
    asked_at = []

    class WithRegistry(InMemory):
        def row(self, item):
            asked_at.append(asyncio.get_running_loop().time())
            if len(asked_at) == 1:
                raise AwayError("the registry is busy", retry_after=0.02)
            return item

    async def main():
        await graph_to(destination, [1]).start().done()

    destination = WithRegistry()
    run_virtual(main())
    assert asked_at == pytest.approx([0, 0.02])
    assert destination.writes == [[1]]


@pytest.mark.parametrize(
    ("rows", "seconds", "next_rows"),
    [
        pytest.param(100, 2.0, 50, id="too slow"),
        pytest.param(100, 500.0, 1, id="far too slow"),
        pytest.param(60, 1.0, 100, id="just in time"),
        pytest.param(100, 0.5, 200, id="quick"),
        pytest.param(100, 0.01, 400, id="very quick"),
        pytest.param(10, 0.01, 100, id="quick but nearly empty"),
    ],
)
def test_the_size_of_a_write_follows_the_time_of_the_last(rows, seconds, next_rows):
    size = WriteSize(first_rows=100, max_rows=1000, target_seconds=1.0, max_growth=4)
    size.note(1, 0.01)  # so the server is near
    size.note(rows, seconds)
    assert size.rows == next_rows
