"""A reader who steps through a quick drain passes few files. The last Status and the watchers are stepped over."""

import asyncio
import sys
from collections.abc import AsyncIterator
from itertools import groupby
from pathlib import Path
from types import FrameType

import streamweave_lab as sw
from streamweave_lab.engine.core.watchers.watcher import Watcher
from streamweave_lab.engine.readings.build_status import build_status
from streamweave_lab.testing.loop import run_virtual

PACKAGE = str(Path(sw.__file__).parent)


class Way:
    """A profiler that notes the file of each call in the package, except of those inside a Status or a watcher."""

    def __init__(self) -> None:
        self.files: list[str] = []
        self.statuses = 0
        self._stepped_over: FrameType | None = None

    def __call__(self, frame: FrameType, event: str, _: object) -> None:
        if self._stepped_over is not None:
            if event == "return" and frame is self._stepped_over:
                self._stepped_over = None
        elif event != "call" or not frame.f_code.co_filename.startswith(PACKAGE):
            return
        elif frame.f_code is build_status.__code__ or isinstance(frame.f_locals.get("self"), Watcher):
            self._stepped_over = frame
            self.statuses += frame.f_code is build_status.__code__
        else:
            self.files.append(Path(frame.f_code.co_filename).relative_to(PACKAGE).as_posix())


async def one_row_and_silence() -> AsyncIterator[int]:
    yield 1
    await asyncio.sleep(3600)


def test_a_quick_drain_makes_one_status_and_besides_it_passes_at_most_33_files_with_129_returns() -> None:
    way = Way()

    async def main() -> None:
        graph = sw.Graph("way", sw.Replay("rows", one_row_and_silence()) >> sw.Map("map", abs) >> sw.Collect("all"))
        run = graph.start()
        await asyncio.sleep(0.5)
        sys.setprofile(way)
        try:
            await run.drain(timeout=5)
        finally:
            sys.setprofile(None)

    run_virtual(main())
    # A real drain has no virtual loop or clock. The way through masking depends on the environment.
    of_the_test = ("helpers/clock.py", "engine/starting/", "helpers/masking/", "testing/")
    visits = [file for file, _ in groupby(file for file in way.files if not file.startswith(of_the_test))]
    files = set(visits)
    assert way.statuses == 1
    assert "engine/readings/diagnosis.py" not in files
    assert len(files) <= 33
    assert len(visits) - len(files) <= 129
