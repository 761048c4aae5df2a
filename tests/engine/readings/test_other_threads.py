"""Any thread may read a run, so the run may change a queue between any two steps of a reading."""

import ast
import asyncio
import gc
import sys
from collections import deque
from contextlib import contextmanager
from pathlib import Path

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.readings.build_status import build_status
from streamweave_lab.graph.items.moments import StayLedger
from streamweave_lab.testing.loop import run_virtual

PACKAGE = Path(sw.__file__).parent


@contextmanager
def changing(queues):
    """Change the queues before each instruction, and leave their contents as they were. Yield the list of changes."""
    changes = []

    def trace(frame, event, _):
        frame.f_trace_opcodes = True
        changes.append(event)
        for queue in queues:
            queue.append(queue.pop())
        return trace

    earlier = sys.gettrace()
    sys._getframe().f_trace_opcodes = True  # Python 3.12 traces no instructions unless a frame has asked before
    sys.settrace(trace)
    try:
        yield changes
    finally:
        sys.settrace(earlier)


def queues_in(execution):
    """Return the deques with entries that the package's objects in a run hold."""
    seen, to_visit = {}, [execution]
    while to_visit:
        value = to_visit.pop()
        is_followed = type(value) in (list, tuple, dict, deque) or type(value).__module__.startswith("streamweave_lab")
        if is_followed and id(value) not in seen:
            seen[id(value)] = value
            to_visit += gc.get_referents(value)
    return [each for each in seen.values() if type(each) is deque and each]


def test_a_status_is_read_while_the_queues_of_the_run_change():
    async def slow(row):
        await asyncio.sleep(1)
        return row

    async def main():
        rows = sw.Replay("rows", range(10))
        parts = sw.FlatMap("parts", lambda n: [n] * 200)  # more than the slow steps take
        calls = sw.Call("call", slow, concurrency=2)
        counted = rows >> parts >> sw.MapAsync("map", slow, concurrency=2) >> sw.Count("a")
        run = sw.Graph("g", counted, parts >> calls >> sw.Count("b")).start()
        await asyncio.sleep(20.5)
        expected = build_status(run.execution)
        with changing(queues_in(run.execution)) as changes:
            status = build_status(run.execution)
        await run.stop()
        return status, expected, changes

    status, expected, changes = run_virtual(main())
    assert changes.count("opcode") > 1000
    assert any(edge.queued for edge in status.edges)
    assert status.edges == expected.edges
    assert [status.node(name).held_seconds for name in ("map", "call", "a")] == [20.5, 20.5, None]


def test_the_oldest_unwritten_items_are_found_while_their_ledger_changes():
    ledger = StayLedger()
    assert ledger.oldest() == ()
    ledger.add((2, (1.0,), 1.5))
    ledger.add((3, (2.0,), 2.5))
    with changing([ledger._stays]):
        oldest = ledger.oldest()
    assert oldest == (1.0,)


def loops_over_tuples(source):
    loops = (each for each in ast.walk(ast.parse(source)) if isinstance(each, ast.For | ast.comprehension))
    return [each.iter.lineno for each in loops if ast.unparse(each.iter).startswith(("tuple(", "(*tuple("))]


@pytest.mark.parametrize("line", ["for x in tuple(queue): pass", "sum(x for x in (*tuple(a), *b))"])
def test_a_loop_over_a_tuple_that_copies_is_found(line):
    assert loops_over_tuples(line) == [1]


def test_the_copy_for_a_loop_is_a_list():
    # In Python 3.11, `tuple(queue)` can start the garbage collector after it has made its iterator. A callback of the
    # collector, as Dask's workers have, then lets another thread change the queue. `list(queue)` cannot do that.
    sources = {file: file.read_text(encoding="utf-8") for file in PACKAGE.rglob("*.py")}
    found = {file: loops_over_tuples(source) for file, source in sources.items() if "tuple(" in source}
    assert {file.relative_to(PACKAGE).as_posix(): lines for file, lines in found.items() if lines} == {}
