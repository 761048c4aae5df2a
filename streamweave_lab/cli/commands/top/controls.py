"""Carry out the keys of `streamweave-lab top` on the watched run, and write the last line of the screen.

A key that could do harm first shows a question, and the next key answers it. Requests go to the run with `run.ask`,
which returns a future at once, so the screen keeps moving. The last line shows the result when it arrives.

To "drain" a run is to let it finish the items that it has, and then end.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from typing import TYPE_CHECKING, Any

from rich.text import Text

from streamweave_lab.engine.reports import Checkpointed, Drained, Reloaded
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import printable_line
from streamweave_lab.status.ending import ENDED, ShownEnding, ending
from streamweave_lab.status.findings import drain_warning, enough_seconds
from streamweave_lab.status.losses import losses_text

if TYPE_CHECKING:
    from streamweave_lab.config.diff import Plan
    from streamweave_lab.engine.protocol import Run, Verb
    from streamweave_lab.status.document import Status


MESSAGE_SECONDS = 15.0
"""How long the last line shows the result of a key."""
KEYS = (("d", "drain"), ("p", "pause"), ("r", "reload"), ("c", "checkpoint"), ("q", "quit"))
_QUIT_KEYS = ("q", "Q", "", "\x03", "\x1b")
"""The last three are the end of the input, Ctrl-C and Esc."""


class KeyControls:
    """Carries out keys on one run, and writes the last line. No method waits for the run."""

    def __init__(self, run: Run, drain_timeout: float) -> None:
        self._run = run
        self._drain_timeout = drain_timeout
        self._question = ""
        """The question that the next key answers; "" if there is none."""
        self._choices: dict[str, Callable[[], None]] = {}
        """The action for each key that answers the question. Any other key means no."""
        self._message = Text()
        """The result of the last key."""
        self._message_at = 0.0
        self._requests = 0
        """The number of the newest request. Only its result is shown."""

    def press(self, key: str) -> bool:
        """Carry out a key. Returns False if the user quits."""
        if self._question:
            self._question = ""
            if act := self._choices.get(key.lower()):
                self._show("")
                act()
            else:
                self._show("not done")
            return True
        actions: dict[str, Callable[[], None]] = {
            "d": self._drain,
            "p": self._pause,
            # Ask the run what a reload would change. `_ask_to_reload` then lets the user confirm that.
            "r": partial(self._request, "plan", "reading the configuration", self._ask_to_reload),
            "c": partial(self._request, "checkpoint", "saving a checkpoint"),
        }
        has_ended = self._run.status().state in ENDED  # then the last line says how, and only quitting is left
        if key in actions and not has_ended:
            actions[key]()
        return key not in _QUIT_KEYS

    def footer(self) -> Text:
        """Return the last line: a question, or how the run ended, or the keys with the answer to the last one."""
        if self._question:
            return _line(f" {printable_line(self._question)} ", "bold black on yellow")
        status = self._run.status()
        if end := ending(status):
            return _key_line([("q", "quit")]).append(*_end_text(end, status))
        if self._message and SYSTEM_CLOCK.now() - self._message_at < MESSAGE_SECONDS:
            line = _key_line([(key, "") for key, _ in KEYS])  # without their names, to leave room
            return line.append(self._message)
        paused = status.state == "paused"
        return _key_line([(key, "resume" if paused and label == "pause" else label) for key, label in KEYS])

    def _drain(self) -> None:
        status = self._run.status()
        timeout = self._drain_timeout
        drain = partial(self._request, "drain", "draining")
        warning = drain_warning(status, timeout)  # says that the drain is expected to need more time
        if warning and status.to_drain:  # `to_drain` is the work that a drain has to wait for
            enough = enough_seconds(status.to_drain)
            self._question = f"w: allow {enough} s  y: drain now  {warning}"
            self._choices = {"w": partial(drain, timeout=enough), "y": partial(drain, timeout=timeout)}
        else:
            question = f"Drain and end {self._run.name}? Items left after {timeout:g} s are dropped."
            self._confirm(question, partial(drain, timeout=timeout))

    def _pause(self) -> None:
        if self._run.status().state == "paused":
            self._request("resume", "resuming", lambda _: self._show("resumed"))
        else:
            question = f"Pause {self._run.name}? It processes nothing until you resume it."
            self._confirm(question, lambda: self._request("pause", "pausing", lambda _: self._show("paused")))

    def _ask_to_reload(self, plan: Plan) -> None:
        if plan.refused:
            self._show("a reload would be refused: " + "; ".join(plan.refused), bad=True)
        elif not plan.changes:
            self._show("; ".join(["the configuration has not changed", *plan.notes]))
        else:
            changes = "; ".join(map(str, (*plan.changes, *plan.notes)))
            self._confirm(f"Reload? {changes}.", lambda: self._request("reload", "reloading"))

    def _confirm(self, question: str, on_yes: Callable[[], None]) -> None:
        self._question = f"y: yes  {question}"
        self._choices = {"y": on_yes}

    def _request(
        self, verb: Verb, progress_text: str, on_result: Callable[[Any], None] | None = None, **arguments: Any
    ) -> None:
        """Have the run do `verb`, without waiting. Its report goes to `on_result`, or else is shown as a sentence."""
        self._show(f"{progress_text} …")
        self._requests += 1
        number = self._requests

        def answered(future: Future[Any]) -> None:
            if number != self._requests:
                return  # the user has asked for something else since
            error = future.exception()
            if error is not None:
                self._show(str(error), bad=True)
            elif on_result is not None:
                on_result(future.result())
            else:
                self._show(*result_of(future.result()))

        self._run.ask(verb, **arguments).add_done_callback(answered)

    def _show(self, answer: str, bad: bool = False) -> None:
        self._message = Text(printable_line(answer), "bold red" if bad else "bold")
        self._message_at = SYSTEM_CLOCK.now()


def result_of(report: Drained | Reloaded | Checkpointed) -> tuple[str, bool]:
    """Return a report as a sentence, and whether it describes a failure or a loss."""
    match report:
        case Drained() if report.failure:
            return f"not drained: {report.failure}", True
        case Drained():
            lost = losses_text(report.losses, nothing="0 items dropped")
            return f"drained in {report.seconds:.1f} s, {lost}", bool(report.losses) or not report.complete
        case Reloaded() if report.refused:
            return "refused: " + "; ".join(report.refused), True
        case Reloaded():
            return f"configuration {report.version} is in force", False
        case Checkpointed() if report.problem:
            return report.problem, True
    return f"checkpoint {report.id} saved", False


def _end_text(end: ShownEnding, status: Status) -> tuple[str, str]:
    """Return how a run ended, and the style for it."""
    # `end.cut` says that the run ended before its nodes had finished.
    drain_time = f" in {status.drain.seconds:.1f} s" if status.drain and not end.cut else ""
    details = printable_line(end.sentence) or "nothing was dropped"
    went_wrong = end.tone in ("short", "failed")  # "short": items were lost, or the end was incomplete
    return f"{end.word}{drain_time}: {details}", "bold red" if went_wrong else "bold"


def _key_line(keys: list[tuple[str, str]]) -> Text:
    """Return a line that shows each key with its label."""
    line = _line("")
    for key, label in keys:
        line.append(f" {key} ", "reverse").append(f" {label}  " if label else " ")
    return line


def _line(text: str, style: str = "") -> Text:
    return Text(text, style, no_wrap=True, overflow="ellipsis")
