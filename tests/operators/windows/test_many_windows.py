"""Many sessions of a key, many windows of an item and many keys in a window have the same results as a few."""

import asyncio
import warnings
from itertools import pairwise
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab.engine.event_loop import SLICE_SECONDS
from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.operators.deep_copies.copies import at_once, copying_snapshot
from streamweave_lab.operators.windows import sliding
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.sessions import session, session_list
from streamweave_lab.operators.windows.sessions.session_list import SessionList
from streamweave_lab.testing import Drive
from streamweave_lab.testing.loop import run_virtual
from tests.messages import wording
from tests.operators.streams import STREAMS, Stream

PIECE = 0.00005
WAYS: list[Any] = [sw.sum(lambda row: row[2]), lambda pane: pane]


def outcome(drive: Drive) -> Any:
    return drive.out["out"], drive.times["out"], drive.late_items, drive.node.holds


@pytest.mark.parametrize("how", WAYS)
@given(stream=STREAMS, after=st.integers(0, 40))
def test_sessions_that_lie_in_blocks_are_the_same_sessions(how: Any, stream: Stream, after: int) -> None:
    node = sw.Window("w", how, sw.Session(gap=2), key=lambda row: row[1] == "a", allowed_lateness=stream.allowed)
    expected = outcome(stream.drive(node))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(session, "MAX_IN_TUPLE", 1)
        patch.setattr(session_list, "MAX_BLOCK_LENGTH", 2)
        assert outcome(stream.drive(node)) == expected
        assert outcome(stream.interrupted(node, after))[:3] == expected[:3]


@pytest.mark.parametrize("how", WAYS)
@given(stream=STREAMS)
def test_items_with_many_windows_are_in_the_same_windows(how: Any, stream: Stream) -> None:
    size = sw.Sliding(seconds=6, every=1)
    node = sw.Window("w", how, size, key=lambda row: row[1], allowed_lateness=stream.allowed)
    expected = stream.drive(node)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sliding, "MANY_WINDOWS", 2)
        patch.setattr(sliding, "_WINDOWS_PER_CHUNK", 2)
        found = stream.drive(node)
    assert outcome(found) == outcome(expected)
    assert found.node.partly_late == expected.node.partly_late


def test_an_item_that_fails_for_one_of_many_windows_is_in_none() -> None:
    def add(seen: int, item: int) -> int:
        if seen == 2 and item == 3:
            raise ValueError(item)
        return seen + item

    with pytest.warns(UserWarning, match=wording("each item belongs to 2,000 windows")):
        window = sw.Window("w", sw.fold(0, add), sw.Sliding(seconds=2000, every=1))
    drive = Drive(window).batch([1, 1, 3, None], [0.0, 500.0, 100.0, 0.0])
    assert [failure.item for failure in drive.failures] == [3, None]
    assert drive.node.holds == 2
    assert {result.value for result in drive.finish().out["out"]} == {1, 2}
    assert len(drive.out["out"]) == 2500


def test_only_a_size_that_costs_much_is_warned_of() -> None:
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        sw.Window("w", sw.count(), sw.Sliding(seconds=3600, every=60))
        with pytest.raises(UserWarning, match=wording("too many overlapping windows")):
            sw.Window("w", sw.count(), sw.Sliding(seconds=86400, every=1))


@given(st.lists(st.integers(0, 200), unique=True, max_size=60), st.integers(-5, 900))
def test_a_session_list_is_a_sorted_list(starts: list[int], time: int) -> None:
    every = [(n, 4.0 * start, 4.0 * start + 2, False, 1, None) for n, start in enumerate(starts)]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(session_list, "MAX_BLOCK_LENGTH", 4)
        line = SessionList()
        for one in every:
            line.replace((), one)
        for one in every[::3]:
            line.remove(one)
        kept = sorted((one for n, one in enumerate(every) if n % 3), key=lambda one: one[1])
        assert list(line) == kept
        assert len(line) == len(kept)
        assert list(line.after(time)) == [one for one in kept if one[2] > time]


def slowly(clock: list[Any]) -> Any:
    """A function of a pane that takes a while on the run's clock."""

    def how(pane: Any) -> tuple[Any, int]:
        clock[0].move_to(clock[0].now() + PIECE)
        return pane.key, len(pane.items)

    return how


@pytest.mark.parametrize(
    "size", [sw.Tumbling(seconds=10), sw.Sliding(seconds=10, every=5), sw.Session(gap=5), sw.Counting(5)], ids=repr
)
def test_the_loop_gets_turns_while_the_panes_of_many_keys_are_sent(size: Any) -> None:
    async def main() -> None:
        clock: list[Any] = []
        keys = sw.Replay("keys", range(3000), time=lambda n: 1.0)
        run = sw.Graph(
            "many", keys >> sw.Window("w", slowly(clock), size, key=lambda n: n) >> sw.Collect("end")
        ).start()
        assert isinstance(run["w"].clock, VirtualClock)
        clock.append(run["w"].clock)
        loop = asyncio.get_running_loop()
        seen, held = [loop.time()], [run["w"].holds]
        while not run.lifecycle.over:  # not a wait: it takes samples
            await asyncio.sleep(0)
            seen.append(loop.time())
            held.append(run["w"].holds)
        assert max(after - before for before, after in pairwise(seen)) < SLICE_SECONDS + 20 * PIECE
        assert seen[-1] > 2900 * PIECE
        assert held[-1] == 0
        assert any(0 < after < before for before, after in pairwise(held))  # not only when all are sent
        assert [n for n, _ in run["end"].items[:3000]] == list(range(3000))

    run_virtual(main())


def test_more_lateness_after_a_resume_does_not_open_closed_windows_again() -> None:
    for size in (sw.Tumbling(seconds=10), sw.Sliding(seconds=10, every=5), sw.Session(gap=5)):
        before = Drive(sw.Window("w", sw.count(), size)).batch([1, 1], [1.0, 31.0]).advance(30.0)
        after = Drive(sw.Window("w", sw.count(), size, allowed_lateness=60))
        after.node.restore(before.node.snapshot())
        after.frontier, after.promised = before.frontier, before.promised
        after.batch([1, 1], [2.0, 32.0]).finish()
        assert after.late_items == [1], size
        assert {result.value for result in after.out["out"]} == {2}, size


def test_less_lateness_after_a_resume_closes_windows_that_were_kept_open() -> None:
    before = Drive(sw.Window("w", sw.count(), sw.Tumbling(seconds=10), allowed_lateness=60))
    before.batch([1], [1.0]).advance(30.0)
    after = Drive(sw.Window("w", sw.count(), sw.Tumbling(seconds=10)))
    after.node.restore(before.node.snapshot())
    after.batch([1], [2.0]).finish()
    assert (after.late_items, after.out["out"]) == ([1], [])


def test_a_lateness_that_is_not_a_number_is_refused() -> None:
    with pytest.raises(GraphError, match="allowed_lateness"):
        sw.Window("w", sw.count(), sw.Tumbling(seconds=10), allowed_lateness=None)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    "size", [sw.Tumbling(seconds=10), sw.Sliding(seconds=10, every=5), sw.Session(gap=5), sw.Counting(5)], ids=repr
)
def test_a_snapshot_is_copied_in_pieces(size: Any) -> None:
    drive = Drive(sw.Window("w", lambda pane: pane, size, key=lambda n: n % 40)).batch([*range(100)], [1.0] * 100)
    before = drive.node.snapshot()
    assert len([*drive.node.prepare_snapshot(), *copying_snapshot(drive.node)]) > 2
    assert at_once(copying_snapshot(drive.node)) == before
    assert drive.batch([7], [1.0]).node.snapshot() != before


class Once(sw.Source[int]):
    """Sends 2,000 numbers, and then nothing for a long time."""

    time = staticmethod(lambda _: 1.0)

    def poll(self, limit: int) -> Any:
        first, self.position = self.position, min(self.position + limit, 2000)
        return list(range(first, self.position)) or sw.Wait(1000.0)


def test_the_loop_gets_turns_while_a_large_state_is_copied(tmp_path: Any) -> None:
    async def main() -> None:
        clock: list[Any] = []

        def copy(seen: list[int]) -> list[int]:
            if clock:
                clock[0].move_to(clock[0].now() + PIECE)
            return seen[:]

        kept: Fold[int, Any] = Fold([], lambda seen, n: [*seen, n], save=copy)
        window = sw.Window("w", kept, sw.Tumbling(seconds=10), key=lambda n: n)
        run = sw.Graph("g", Once("numbers") >> window >> sw.Count("end")).start(store=sw.SqliteStore(tmp_path / "s.db"))
        await asyncio.sleep(1.0)
        clock.append(run["w"].clock)
        loop = asyncio.get_running_loop()
        asked, seen = asyncio.ensure_future(run.checkpoint()), [loop.time()]
        while not asked.done():  # not a wait: it takes samples
            await asyncio.sleep(0)
            seen.append(loop.time())
        assert asked.result().committed
        assert seen[-1] - seen[0] > 1000 * PIECE
        assert max(after - before for before, after in pairwise(seen)) < SLICE_SECONDS + 20 * 16 * PIECE
        await run.stop()

    run_virtual(main())
