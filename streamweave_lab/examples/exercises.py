"""Check a reader's solution to an exercise, in the lessons or in a course of your own.

For example:

    with exercise(1):
        expect("the total", total, 42)  # prints "Exercise 1: correct.", or what differs
"""

from __future__ import annotations

import linecache
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from streamweave_lab.engine.events.event_log import observe_all
from streamweave_lab.errors import RunFailedError
from streamweave_lab.helpers.installation import PACKAGE_FOLDER
from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.helpers.platforms.hosts import cell_name
from streamweave_lab.helpers.showing import error_chain, printable, show, show_text, traceback_text
from streamweave_lab.helpers.tracebacks.own_line import CodeOwner, frames_in, owner_of
from streamweave_lab.status.document import EventStatus

_TYPICAL_OF_TYPOS = (
    "AttributeError",
    "IndexError",
    "KeyError",
    "NameError",
    "NoSuchField",
    "TypeError",
    "UnboundLocal",
)
"""How the texts of such errors begin. With other errors, the lessons refuse items and crash runs on purpose."""


class Verdict(NamedTuple):
    """The result of one check."""

    is_solved: bool
    reason: str = ""


VERDICTS: list[Verdict] = []
"""The results of this process's checks, oldest first. The command `course check` reads them."""


@contextmanager
def exercise(number: int) -> Iterator[None]:
    """Print whether the checks in this block pass. An error is printed too, so that "Run All" continues.

    An error comes with the reader's own line. A likely typo is also shown if a port `error` has taken it.
    """
    node_errors = _NodeErrors()
    stop_observing = observe_all(node_errors.note, is_silent=True)
    try:
        yield
    except Exception as error:
        reason = "\n".join(_reasons(error, node_errors))
        verdict = Verdict(False, printable(hide_undeclared(reason)))
    else:
        verdict = Verdict(True)
    finally:
        stop_observing()
    VERDICTS.append(verdict)
    words = "correct." if verdict.is_solved else f"not yet. {verdict.reason}"
    print(f"Exercise {number}: {words}")  # noqa: T201 - the verdict is the output of the cell


def expect(what: str, found: object, wanted: object, hint: str = "") -> None:
    """Check that `found` equals `wanted`. Raises: AssertionError that shows both, and the hint."""
    if found != wanted:
        lines = f"Compare {what}:", f"  expected: {show(wanted, 500)}", f"  yours:    {show(found, 500)}", hint
        raise AssertionError("\n".join(filter(None, lines)))


class _NodeErrors:
    """The errors in the runs that a check starts. Earlier runs of the lesson go on meanwhile, and do not count."""

    def __init__(self) -> None:
        self._runs: set[str] = set()
        self.fatal_items: dict[str, str | None] = {}
        """The item on which each run has failed, as far as its graph lets it be shown."""
        self.typos: dict[str | None, EventStatus] = {}
        """The first error of each node that looks like a typo."""

    def note(self, run: str, event: EventStatus, _: float) -> None:
        if event.event == "run.started":
            self._runs.add(run)
        elif event.event == "node.failed":
            self.fatal_items[run] = event.item
        if run in self._runs and event.traceback and (event.error or "").startswith(_TYPICAL_OF_TYPOS):
            self.typos.setdefault(event.node, event)


def _reasons(error: Exception, seen: _NodeErrors) -> Iterator[str]:
    """Yield why a check has not passed."""
    if isinstance(error, RunFailedError):
        # Its own message advises to set the item aside, which would hide a typo.
        who = f"The node {error.node!r}" if error.node else "The run"
        cause = _described(error.__cause__ or error.error)
        yield f"{who} failed{_on_item(seen.fatal_items.get(error.graph))} with {cause}"
        return
    if isinstance(error, AssertionError) and error.args:
        yield str(error) + _line_of_cause(error)
    else:
        yield f"It raised {_described(error)}"
    for node, event in seen.typos.items():
        line = _own_line(event.traceback or "")
        yield f"Look at this first: the node {node!r} raised {event.error}{_on_item(event.item)}{line}"


def _on_item(item: str | None) -> str:
    return "" if item is None else f" on the item {item}"


def _described(error: BaseException) -> str:
    message = f"{type(error).__name__}: {show_text(error, 2000)}".removesuffix(": ")
    return message + (_line_of_cause(error) or _own_line(traceback_text(error)))


def _line_of_cause(error: BaseException) -> str:
    """Return the reader's line in the first cause of an error that has one, or ""."""
    lines = [_own_line(traceback_text(each.__cause__)) for each in error_chain(error) if each.__cause__]
    return next(filter(None, reversed(lines)), "")


def _own_line(traceback: str) -> str:
    """Return the place and the code of the reader's innermost line, each after a line break; "" if there is none."""
    for file, number, function in reversed(frames_in(traceback)):
        if owner_of(file) is CodeOwner.USER and not Path(file).is_relative_to(PACKAGE_FOLDER):
            source = "a cell" if cell_name(file) else Path(file).name  # a cell's number changes with each try
            inside = "" if function == "<module>" else f", in {function}"
            return f"\n  line {number} of {source}{inside}:\n    {linecache.getline(file, number).strip()}"
    return ""
