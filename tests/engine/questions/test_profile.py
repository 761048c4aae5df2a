"""A profile names the slow line. The planted shares are so far apart that a busy machine cannot change their order."""

import asyncio
import os
import re
import signal
import subprocess
import sys
import threading
import time
from contextlib import asynccontextmanager
from itertools import cycle

import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.engine.core.runners import pool_map
from streamweave_lab.engine.profiling import session
from streamweave_lab.engine.profiling.sources import own_sources
from streamweave_lab.engine.questions.settings import code_without_passwords
from streamweave_lab.graph.items.dict_rows import _loop_for
from streamweave_lab.operators.windows.folds.several import compiled
from streamweave_lab.testing.loop import run_virtual
from tests.waiting import until

pytestmark = pytest.mark.timeout(method="thread")  # the profiler takes SIGALRM only if nobody else has it

SECONDS = 0.5
MANY, FEW = list(range(200_000)), list(range(2_000))
PATTERN = re.compile(r"[a-c]\d")


def quick_loop_then_search(n):
    for i in range(10):
        n += i
    found = -1 in FEW  # slow
    return n, found


def search_then_loop(n):
    found = -1 in MANY  # slow
    for i in range(500):
        n += i
    return n, found


def loop_then_system_call(n):
    n = sum([i * i for i in range(20_000)])  # slow
    os.access(".", os.R_OK)
    return n


def regex(n):
    text = "a" * 50_000
    n = PATTERN.search(text)  # slow
    return sorted(FEW), n


def sleeps(n):
    n = sorted(FEW)
    time.sleep(0.02)  # slow
    return n


def is_known(n):
    return n in MANY  # slow


def with_helper(n):
    known = is_known(-1)
    return sorted(FEW), known


async def computes(n):
    found = -1 in MANY  # slow
    return found, n


class Own(sw.Step[int, int]):
    """A node of the user's."""

    def on_item(self, item):
        found = -1 in MANY  # slow
        self.emit(self.out, item + found)


class Splits(sw.SplitSource[int]):
    """A source that is read in a thread of its own."""

    def splits(self):
        return ["only"]

    def reader(self):
        return Reader()


class Reader(sw.SplitReader):
    def add(self, split, position):
        self.at = 0

    def read(self, splits, limit, timeout):
        self.at += 1
        time.sleep(0.02)  # slow
        yield sw.Chunk("only", [self.at], self.at)


class Ledger(sw.DestinationSink):
    """A sink that writes in a thread of its own."""

    def destination(self):
        return Book()


class Book:
    def row(self, item):
        return [item]

    def write(self, pending):
        time.sleep(0.3)  # slow

    def close(self):
        pass


def slow_rows():
    while True:
        yield -1 in MANY  # slow


@asynccontextmanager
async def running(*nodes, **how):
    chain = nodes[0] if isinstance(nodes[0], sw.Source) else sw.Replay("numbers", range(10**12)) >> nodes[0]
    for node in nodes[1:]:
        chain = chain >> node
    run = sw.Graph("planted", chain if isinstance(nodes[-1], sw.Sink) else chain >> sw.Count("done")).start(**how)
    try:
        await run.started()
        yield run
    finally:
        await run.stop()


def profile_of(*nodes, seconds=SECONDS, loop=asyncio.run):
    async def main():
        async with running(*nodes) as run:
            return await run.profile("slow", seconds)

    return loop(main())


@pytest.fixture(autouse=True)
def leaves_the_process_as_it_was():
    """Meanwhile a coverage tool's trace function is away, so that ours is tested."""
    trace, interval = sys.gettrace(), sys.getswitchinterval()
    sys.settrace(None)
    yield
    left = sys.gettrace(), signal.signal(signal.SIGALRM, signal.SIG_DFL), signal.setitimer(signal.ITIMER_REAL, 0)
    sys.settrace(trace)
    assert left == (None, signal.SIG_DFL, (0, 0))
    for thread in threading.enumerate():
        if thread.name == "streamweave-profile":
            thread.join(10)
    assert sys.getswitchinterval() == pytest.approx(interval, rel=0.01)


PLANTED = {
    "short calls": lambda: sw.Map("slow", quick_loop_then_search),
    "an operator before a loop": lambda: sw.Map("slow", search_then_loop),
    "a loop before a system call": lambda: sw.Map("slow", loop_then_system_call),
    "a call in C": lambda: sw.Map("slow", regex),
    "a sleep": lambda: sw.ForEach("slow", sleeps),
    "a helper": lambda: sw.Map("slow", with_helper),
    "a lambda": lambda: sw.Filter("slow", lambda n: -n not in MANY),  # slow
    "a thread": lambda: sw.Map("slow", search_then_loop, workers=1, on="threads"),
    "fifty slots": lambda: sw.MapAsync("slow", computes, concurrency=50),
    "a class": lambda: Own("slow"),
    "a source": lambda: sw.Replay("slow", slow_rows()),
    "a source with splits": lambda: Splits("slow"),
}


@pytest.mark.parametrize("case", PLANTED)
def test_the_slow_line_comes_first(case):
    profile = profile_of(PLANTED[case]())
    first = next(line for line in profile.lines if not line.waits)
    assert first.text.endswith("# slow"), profile
    assert first.file == "test_profile.py"


def test_the_time_in_which_the_loop_waits_for_the_nodes_thread_is_not_counted_again(monkeypatch):
    hand_out = pool_map.WorkersRunner.hand_out

    def hand_out_and_wait(*arguments):
        hand_out(*arguments)
        time.sleep(0.02)  # stands for waiting for the GIL

    hand_out_and_wait.__code__ = hand_out_and_wait.__code__.replace(co_filename=pool_map.__file__)  # not the user's
    monkeypatch.setattr(pool_map.WorkersRunner, "hand_out", hand_out_and_wait)
    profile = profile_of(sw.Map("slow", sleeps, workers=1, on="threads"))
    assert sum(line.share for line in profile.lines if line.line == 0) < 0.3, profile


def test_the_lines_have_all_busy_time_of_a_thread_that_often_goes_on_before_its_line_is_read(monkeypatch):
    answers = cycle([True, True, True, False])
    monkeypatch.setattr(session, "has_gone_on", lambda *_: next(answers))
    profile = profile_of(sw.Map("slow", sleeps, workers=1, on="threads"))
    assert sum(line.seconds for line in profile.lines) > 0.6 * profile.busy * profile.seconds, profile


def test_a_short_profile_waits_for_the_next_turn_of_the_node_to_find_the_exact_line():
    bursts = sw.Replay("bursts", [range(40)] * 9, every=0.35), sw.FlatMap("items", list)
    profile = profile_of(*bursts, sw.Map("slow", with_helper), loop=run_virtual)  # no burst is in its last 0.1 s
    assert profile.lines[0].function == "is_known", profile


def test_the_thread_of_a_sink_is_seen():
    profile = profile_of(sw.Replay("rows", range(9), every=0.05), Ledger("slow"), seconds=30)
    assert profile.lines[0].text.endswith("# slow"), profile


def test_waits_are_divided_among_the_awaits_also_within_a_task_that_is_awaited():
    async def fetch():
        await asyncio.sleep(0.4)

    async def look_up(n):
        await asyncio.sleep(0.1)
        await asyncio.wait_for(fetch(), 5)
        return n

    profile = profile_of(sw.MapAsync("slow", look_up, concurrency=3), seconds=10, loop=run_virtual)
    long, short = [line for line in profile.lines if line.waits]
    assert (long.function, long.text, long.calls) == ("fetch", "await asyncio.sleep(0.4)", "asyncio.sleep")
    assert (long.share, short.share) == pytest.approx((0.8, 0.2), abs=0.1)
    assert "It waits" in profile.summary


def test_explain_points_to_the_profile_of_the_bottleneck():
    async def main():
        async with running(sw.MapAsync("slow", lambda n: asyncio.sleep(0.1, n), concurrency=1)) as run:
            await asyncio.sleep(3)
            return run.explain()

    assert "await run.profile('slow')" in str(run_virtual(main()))


def test_profiles_at_once_see_only_their_own_nodes_and_a_cancelled_one_leaves_nothing():
    async def main():
        async with running(sw.Map("a", search_then_loop), sw.Map("b", with_helper)) as run:
            cancelled = asyncio.create_task(run.profile("a", 60))
            profiles = await asyncio.gather(*(run.profile(node, SECONDS) for node in "aab"))
            cancelled.cancel()
            await until(lambda: not run.execution.core.observers, every=0.01)
            return [{line.function for line in profile.lines} - {""} for profile in profiles]

    first, second, other = asyncio.run(main())
    assert first == second == {"search_then_loop"}
    assert {"is_known"} <= other <= {"with_helper", "is_known"}


def test_a_debugger_and_the_alarm_of_the_user_are_left_alone():
    def debugger(*_):
        return None

    alarms = []
    signal.signal(signal.SIGALRM, lambda *_: alarms.append(1))
    sys.settrace(debugger)
    try:
        first = profile_of(sw.Map("slow", sleeps)).lines[0]
        assert sys.gettrace() is debugger
    finally:
        sys.settrace(None)
        signal.signal(signal.SIGALRM, signal.SIG_DFL)
    assert first.text.endswith("# slow")
    assert "or just before" in first.place
    assert not alarms


def test_a_timeout_that_the_users_function_sets_for_each_call_does_not_ring():
    def with_timeout(n):
        before = signal.signal(signal.SIGALRM, lambda *_: alarms.append(n))
        time.sleep(0.02)  # slow
        signal.alarm(600)
        signal.alarm(0)
        handlers.add(before)
        signal.signal(signal.SIGALRM, before)

    alarms, handlers = [], set()
    first = profile_of(sw.ForEach("slow", with_timeout)).lines[0]
    assert (alarms, handlers) == ([], {signal.SIG_DFL})
    assert first.text.endswith("# slow")


LEAVES_EARLY = """
import asyncio, signal, streamweave_lab as sw
async def main():
    global profile
    run = sw.Graph("g", sw.Replay("n", range(10**12)) >> sw.Map("slow", abs) >> sw.Count("out")).start()
    profile = asyncio.ensure_future(run.profile("slow", 60))
    while signal.getsignal(signal.SIGALRM) is signal.SIG_DFL:
        await asyncio.sleep(0.01)
asyncio.new_event_loop().run_until_complete(main())
"""


def test_a_process_that_ends_during_a_profile_is_not_killed_by_its_timer():
    ended = subprocess.run([sys.executable, "-c", LEAVES_EARLY], capture_output=True, timeout=120, check=False)
    assert ended.returncode >= 0, ended.stderr


BLOCKS_THE_SIGNAL = """
import signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
import asyncio, streamweave_lab as sw
async def main():
    run = sw.Graph("g", sw.Replay("n", range(10**12)) >> sw.Map("slow", abs) >> sw.Count("out")).start()
    await run.profile("slow", 0.3)
    await run.stop()
asyncio.run(main())
signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGALRM])
"""


def test_a_signal_that_was_blocked_during_a_profile_does_not_kill_the_process_later():
    ended = subprocess.run([sys.executable, "-c", BLOCKS_THE_SIGNAL], capture_output=True, timeout=120, check=False)
    assert ended.returncode == 0, ended.stderr


def test_a_run_that_ends_meanwhile_gives_what_was_seen():
    profile = profile_of(sw.Replay("few", range(20)), sw.Map("slow", sleeps), seconds=60)
    assert profile.seconds < 50
    assert profile.lines[0].text.endswith("# slow")


def test_a_node_that_cannot_be_measured_says_why():
    async def main():
        nodes = sw.Replay("rare", range(9), every=60), sw.Map("slow", abs), sw.Map("apart", str, workers=1)
        async with running(*nodes) as run:
            profiles = [await run.profile("slow", 0.1), await run.profile("apart")]
            for wrong in (0, 61, float("nan")):
                with pytest.raises(ValueError, match="seconds"):
                    await run.profile("slow", wrong)
            with pytest.raises(KeyError, match="slw"):
                await run.profile("slw")
            await run.pause()
            profiles.append(await run.profile("slow"))
        return [*profiles, await run.profile("slow")]

    for profile, why in zip(
        asyncio.run(main()), ["few items or none", "other processes", "paused", "ended"], strict=True
    ):
        assert not profile.lines
        assert why in profile.summary


def test_secrets_are_hidden_and_code_stays_text():
    class Settings(sw.Config):
        word: SecretStr = SecretStr("open-sesame")

    async def waits(n):
        await asyncio.sleep(1, ["open-sesame", "<b>"])

    async def main():
        async with running(sw.MapAsync("slow", waits, concurrency=1), config=Settings()) as run:
            return await run.profile("slow", "5s")

    profile = run_virtual(main())
    assert "sesame" not in str(profile) + profile._repr_html_()
    assert "<b>" in str(profile)
    assert "<b>" not in profile._repr_html_()


@pytest.mark.parametrize(
    "line",
    [
        'connect("postgresql://me:hunter2@db/shop", timeout=3)',
        "get('https://shop.example/a?sig=hunter2', timeout=3)",
        """get(url, headers={"Authorization": 'Bearer hunter2'}, timeout=3)""",
        'log_in(password="hun\\"ter2", timeout=3)  # hunter2',
    ],
)
def test_passwords_that_are_written_in_a_line_are_masked(line):
    shown = code_without_passwords(line)
    assert "ter2" not in shown
    assert "timeout=3" in shown


def test_code_that_the_package_has_generated_is_not_the_users():
    files = [compiled("row", ["return row"], {}).__code__.co_filename, _loop_for(2).__code__.co_filename, __file__]
    assert list(own_sources(files)) == [__file__]
