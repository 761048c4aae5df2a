"""Show the progress of `streamweave-lab run`: as a bar in a terminal, otherwise as lines for a log file.

`watch` polls the run's Status, the document that describes the whole run, and passes it to a view, which is a `Bar`
or `Lines`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from contextlib import AbstractContextManager
from math import isinf
from typing import Any

from rich.console import Console
from rich.progress import (
    BarColumn,
    Progress,
    ProgressColumn,
    Task,
    TextColumn,
)
from rich.progress_bar import ProgressBar
from rich.text import Text

from streamweave_lab.engine.protocol import Run
from streamweave_lab.helpers.showing import instant, printable_line
from streamweave_lab.status.document import Status
from streamweave_lab.status.progress import percent_done, progress_of, progress_text
from streamweave_lab.status.shards.parts import is_of_standby

SECONDS_BETWEEN_UPDATES = 0.25


def progress_view(console: Console) -> Bar | Lines:
    """Return a progress bar for a terminal; otherwise a view that prints a line for every 10 %."""
    return Bar(console) if console.is_terminal else Lines(console)


async def watch(run: Run, wait_for_end: Coroutine[Any, Any, object], view: Bar | Lines) -> None:
    """Show the progress of `run` until the coroutine `wait_for_end` has returned."""
    ended = asyncio.ensure_future(wait_for_end)
    with view:
        while not ended.done():
            view.show(run.status())
            await asyncio.wait([ended], timeout=SECONDS_BETWEEN_UPDATES)
        view.show(run.status())


class _BarIfTotalKnown(BarColumn):
    """A bar that is only drawn if the total is known."""

    def render(self, task: Task) -> ProgressBar | Text:  # type: ignore[override]  # rich draws a Text too
        """Draw the bar."""
        return Text("") if task.total is None else super().render(task)


class Bar:
    """A progress bar for the work that is done."""

    def __init__(self, console: Console) -> None:
        columns: list[ProgressColumn] = [
            TextColumn("{task.description}", style="bold", markup=False),
            _BarIfTotalKnown(),
            TextColumn("{task.fields[share]}", style="progress.percentage"),
            TextColumn("{task.fields[facts]}", markup=False),
        ]
        self._progress = Progress(*columns, console=console)
        self._task = self._progress.add_task("", total=None, facts="", share="")

    def __enter__(self) -> Bar:
        self._progress.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._progress.stop()

    def show(self, status: Status) -> None:
        """Move the bar."""
        progress = progress_of(status)
        self._progress.update(
            self._task,
            completed=progress.done,
            total=progress.total,
            description=printable_line(f"{status.graph} {status.state}"),
            share="" if progress.total is None else f"{percent_done(progress):3}%",
            facts=facts(status),
        )


class Lines(AbstractContextManager["Lines"]):
    """Prints a line at the start, for every 10 %, when the state changes, and at the end."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._printed_stage: tuple[str, int] | None = None
        """The run's state and the tenths that were done, as of the last line; None before the first."""

    def __exit__(self, *_: object) -> None:
        pass

    def show(self, status: Status) -> None:
        """Print a line if the state has changed or another 10 % are done."""
        percent = percent_done(progress_of(status))
        stage = (status.state, (percent or 0) // 10)
        if stage != self._printed_stage and not is_of_standby(status):  # a standby has no figures
            self._printed_stage = stage
            share = "" if percent is None else f" ({percent}%)"
            line = f"{status.graph} {status.state}: {facts(status)}{share}"
            self._console.print(printable_line(line), highlight=False, markup=False, soft_wrap=True)


def facts(status: Status) -> str:
    """Return the items that are done, their rate, the time left, and the event time reached."""
    # The frontier is the event time up to which all input has arrived. It is infinite at the end.
    # A drain moves it on to that of the fastest source, although the others were not read so far.
    frontier = None if status.drain else status.frontier
    reached = "" if frontier is None or isinf(frontier) else f", up to {instant(frontier)}"
    return f"{progress_text(progress_of(status))}{reached}"
