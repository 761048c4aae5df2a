"""Tell the user of a failed run what has happened, what is kept, and the *ways on*, each with code to paste.

The console, its static view and the text under a notebook's cell all show one `FailureHelp`. Its facts come from the
run's events, so they are redacted already. Only a run that this process has started has ways on.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import PurePath
from traceback import walk_tb

from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.events.start_lines import StartLines, starts_a_run
from streamweave_lab.engine.profiling.sources import own_sources
from streamweave_lab.errors import is_fault_of_item
from streamweave_lab.helpers.platforms.hosts import reruns_cells
from streamweave_lab.helpers.tracebacks.debugger import can_debug
from streamweave_lab.helpers.tracebacks.own_line import CodeOwner, owner_of
from streamweave_lab.helpers.tracebacks.shortening import failing_call
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.ending import failed_at, failure_of
from streamweave_lab.status.losses import with_advice

_MAX_FRAMES = 5
_FRAME_WITH_CODE = re.compile(r'File "([^"]+)", line (\d+), in (.+)\n +(?!File ")(.+)')


@dataclass(frozen=True)
class OwnLine:
    """A line of the user's code in the failing call."""

    source: str
    """A file's name, or a cell such as "cell [3]"."""
    number: int
    function: str
    code: str

    def __str__(self) -> str:
        return f"{self.source}, line {self.number}, in {self.function}"


@dataclass(frozen=True)
class WayOn:
    """One way on: its name, what to do in a sentence or two, and the code for it."""

    title: str
    text: str
    code: str


@dataclass(frozen=True)
class FailureHelp:
    """All that is shown of a failure. The browser gets it with these field names."""

    node: str | None
    item: str | None
    error: str
    lines: tuple[OwnLine, ...]
    """The innermost is last."""
    kept: str
    """The message about the state that is kept; "" if there is none."""
    losses: str
    ways: tuple[WayOn, ...]


def failure_help(run: object, status: Status) -> FailureHelp | None:
    """Return the help for any kind of run with this Status; None unless it has failed. From any thread."""
    failed = failure_of(status) if status.state == "failed" else None
    if failed is None:
        return None
    kept = next((event for event in status.events if event.event == "run.kept"), None)
    kept_text = "" if kept is None else kept.message
    if isinstance(run, BaseRun):
        if status.host == "cluster" and kept is None:
            kept_text = "the workers' last commits are in the store; a resume repeats the work since then"
            if not run._has_store:
                kept_text = "nothing is kept, because workers keep their state only if they are started with store="
        lines, cell = _own_lines(run, status)
        resumes = run._has_store if kept is None else kept.code != "nothing"
        ways = _ways(run, failed, lines[-1] if lines else None, cell, resumes=resumes)
    else:
        lines, ways = _lines_in(failed.traceback or ""), []
    error, losses = failed.error or failed.message, with_advice(status.losses) if status.losses else ""
    return FailureHelp(failed.node, failed.item, error, tuple(lines[-_MAX_FRAMES:]), kept_text, losses, tuple(ways))


def _own_lines(run: BaseRun, status: Status) -> tuple[list[OwnLine], str]:
    """Return the user's lines in the failing call, and the whole file or cell that has the innermost."""
    frames = failed_at(status)  # after a failure on a worker, only this text is here
    if (failure := run.failure) is not None and can_debug(failure):
        entries = walk_tb(failing_call(failure.error))
        frames = [(frame.f_code.co_filename, number, frame.f_code.co_name) for frame, number in entries]
    sources = own_sources(file for file, _, _ in frames)
    lines, whole = [], ""
    for file, number, function in frames:
        if (source := sources.get(file)) and 0 < number <= len(source.lines):
            code = run._parts.secrets.hide(source.lines[number - 1].strip())
            lines.append(OwnLine(source.name, number, function, code))
            whole = "".join(source.lines)
    return lines, whole


def _lines_in(traceback: str) -> list[OwnLine]:
    """Return the user's lines in a traceback from another process, whose files may not be on this machine."""
    frames = [(file.replace("\\", "/"), *rest) for file, *rest in _FRAME_WITH_CODE.findall(traceback)]
    return [
        OwnLine(PurePath(file).name, int(number), function, code)
        for file, number, function, code in frames
        if owner_of(file)
        in (CodeOwner.USER, CodeOwner.GENERATED)  # a script without .py that is not here looks generated
    ]


def _ways(run: BaseRun, failed: EventStatus, line: OwnLine | None, cell: str, *, resumes: bool) -> list[WayOn]:
    """Return the ways that apply. `cell` has the user's `line`."""
    failure, code = run.failure, StartLines(run, failed.node or "", resumes=resumes)
    verb = "resume" if resumes else "start again"
    ways = [WayOn(f"Correct and {verb}", *_correcting(code, line, cell))]
    has_item = failed.item is not None and failed.node in run.graph.nodes
    if failure is not None and has_item and is_fault_of_item(failure.error):
        lines, sink = code.setting_aside()
        text = f"They go to {sink}, each with its error." if sink else "They are dropped, and counted as losses."
        text += " Put this in place of the start." if reruns_cells() else ""
        ways.append(WayOn(f"{'Set such items aside' if sink else 'Skip such items'} and {verb}", text, lines))
    if failure is not None and can_debug(failure):
        ways.append(WayOn("Debug", "The debugger opens in the failing call; q leaves it.", f"{code.run}.debug()"))
    return ways


def _correcting(code: StartLines, line: OwnLine | None, cell: str) -> tuple[str, str]:
    """Return how to continue after a correction: the text and the code."""
    if reruns_cells():
        text = "First put this in place of the start. Then correct the cause; the notebook runs the start again."
        return text, code.start(code.started)
    drawn = code.drawn_again(cell)
    if drawn is None:
        text = f"Correct the cause. If you change code, draw the graph again, and start it in place of {code.graph}."
        return text, code.start(code.graph)
    if line is None:
        return "Remove the cause, in this code or outside it. Then run this.", drawn
    if not line.source.startswith("cell ["):
        return f"Correct {line.source}, and import it again with importlib.reload. Then run this.", drawn
    if drawn in cell:
        return f"Correct {line.source}, and run it again. It has this start already.", drawn
    if starts_a_run(cell):
        return f"Put this in place of the start in {line.source}. Correct that cell, and run it again.", drawn
    return f"Correct {line.source}, and run it again. Then run this, so that the graph has the new code.", drawn
