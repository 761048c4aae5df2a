import asyncio
import threading

import pytest

from streamweave_lab import END, AsyncSource, Source
from streamweave_lab.testing import check_source

EVEN = [2, 4, 6, 8, 10, 12]


class Offset:
    def opened(self):
        self.offset = 0

    def snapshot(self):
        return {"offset": self.offset}

    def restore(self, state):
        self.offset = state["offset"]


class Polled(Offset, Source[int]):
    def poll(self, limit):
        if self.offset == 12:
            return END
        self.offset += 2
        return [self.offset]


class Counted(Polled):
    def poll(self, limit):
        answer = super().poll(limit)
        self.position += answer is not END
        return answer


class Streamed(Offset, AsyncSource[int]):
    async def stream(self):
        try:
            while self.offset < 12:
                with pytest.raises(TimeoutError):
                    async with asyncio.timeout(0):
                        await asyncio.Event().wait()
                self.offset += 2
                yield [self.offset]
        finally:
            self.offset = None


class Pickled(Polled):
    pickled_state = True

    def snapshot(self):
        return {"offset": self.offset, "other": Offset()}


@pytest.mark.parametrize("kind", [Polled, Counted, Streamed, Pickled])
@pytest.mark.parametrize("most", [4, 2000])
def test_a_source_that_resumes_by_its_snapshot_needs_no_seek(kind, most):
    assert check_source(lambda: kind("log"), most=most) == EVEN[:most]


class Forgetful(Polled):
    def restore(self, state):
        pass


class Unsavable(Polled):
    def snapshot(self):
        return {"offset": self.offset, "lock": threading.Lock()}


class Unrestorable(Polled):
    restore = Source.restore


class Stateless(Polled):
    snapshot = Source.snapshot


class OnlyCounted(Counted):
    snapshot = Source.snapshot


class MovesAfterTheYield(Offset, AsyncSource[int]):
    async def stream(self):
        while self.offset < 12:
            yield [self.offset + 2]
            self.offset += 2


class MovesBeforeTheAwait(Offset, AsyncSource[int]):
    async def stream(self):
        while self.offset < 12:
            self.offset += 2
            await asyncio.sleep(0)
            yield [self.offset]


@pytest.mark.parametrize(
    ("kind", "words"),
    [
        (Forgetful, "6 items came instead of 5"),
        (Unsavable, "cannot be saved"),
        (Unrestorable, "cannot be restored"),
        (Stateless, "resumable=False"),
        (OnlyCounted, "resumable=False"),
        (MovesAfterTheYield, "6 items came instead of 5"),
        (MovesBeforeTheAwait, "while its stream awaited, 5 items came instead of 6"),
    ],
)
def test_a_source_that_a_run_would_resume_wrongly_is_found_out(kind, words):
    with pytest.raises(AssertionError, match=words):
        check_source(lambda: kind("log"))
