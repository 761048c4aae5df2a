"""The command `streamweave-lab top`: the live console in a terminal, and what its keys do."""

from __future__ import annotations

import os
import select
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from threading import Event
from typing import TYPE_CHECKING, Any

import click
from rich.text import Text

from streamweave_lab.cli.commands.top.rates import RatedStatus
from streamweave_lab.cli.commands.top.view import frame
from streamweave_lab.cli.options import Seconds, process_options, remote_run
from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.reports import Checkpointed, Drained, Reloaded
from streamweave_lab.jupyter.findings import drain_warning, enough_seconds
from streamweave_lab.showing import printable_line
from streamweave_lab.status.ending import ENDED, ending
from streamweave_lab.status.losses import (
    losses_text,
)

if TYPE_CHECKING:
    from rich.console import Console

    from streamweave_lab.config.diff import Plan
    from streamweave_lab.engine.protocol import Run, Verb
    from streamweave_lab.status.document import Status

KEY_SECONDS = 0.1
"""How long to wait for a key before the screen is drawn again: its size or the answer to a key may have changed."""
MOST_READS = 5
"""How often `--once` reads the Status again until it is newer than the first."""
EPILOG = "Exit codes: 0 quit, 75 the run does not answer, 78 it refuses the token, 2 there is no terminal to draw on."


@click.command(epilog=EPILOG)
@process_options
@click.option(
    "--every",
    type=Seconds(min=0.1),
    default=1.0,
    show_default=True,
    metavar="SECONDS",
    help="How often to read the run's status.",
)
@click.option("--once", is_flag=True, help="Print one frame, with rates over --every seconds, and exit. For scripts.")
@click.option(
    "--drain-timeout",
    type=Seconds(min=0),
    default=30.0,
    show_default=True,
    metavar="SECONDS",
    help="How long a drain started here may take.",
)
def top(
    url: str | None, token_file: Path | None, ca: Path | None, every: float, once: bool, drain_timeout: float
) -> None:
    """Watch a run in another process: health, throughput, bottlenecks and progress, live.

    Keys: d drain, p pause or resume, r reload the configuration, c checkpoint, q or Esc quit. Quitting leaves the run
    as it is. Drain, pause and reload ask first: press y for yes, any other key for no. If a drain would drop items,
    w gives it the time that it needs.
    """
    from rich.console import Console

    console = Console()
    if not once and not console.is_terminal:
        raise click.UsageError("there is no terminal to draw on; --once prints one frame")
    run = remote_run(url, token_file, ca)
    if once:
        print_once(run, console, every)
    else:
        watch(run, console, every, drain_timeout)


def print_once(run: Run, console: Console, every: float) -> None:
    """Print one frame in full, with rates over `every` seconds, or over the whole run if it has ended."""
    start = rated = RatedStatus.first(run.status())
    for _ in range(MOST_READS):
        if run.settled or rated.status.uptime - start.status.uptime >= every / 2:
            break  # otherwise the first Status was an old one, and hardly any time lies between the two
        Keyboard(None).key(every)
        rated = start.next(run.status())
    console.print(frame(rated, console.width), highlight=False)


def watch(run: Run, console: Console, every: float, drain_timeout: float) -> None:
    """Draw until the user quits. When the run has ended, the last frame stays to be read."""
    from rich.live import Live

    controls = Controls(run, drain_timeout)
    rated, read_at = RatedStatus.first(run.status()), SYSTEM_CLOCK.now()
    try:
        with keyboard() as keys, Live(console=console, screen=True, auto_refresh=False) as live:
            while True:
                width, height = console.size
                live.update(frame(rated, width, height, controls.footer()), refresh=True)
                key = keys.key(KEY_SECONDS)
                if key is not None and not controls.press(key):
                    return
                if SYSTEM_CLOCK.now() - read_at >= every:
                    rated, read_at = rated.next(run.status()), SYSTEM_CLOCK.now()
    except KeyboardInterrupt:
        return


# --- Keys and what they do ---

ANSWER_SECONDS = 15.0
"""How long the last line shows the result of a key."""
KEYS = (("d", "drain"), ("p", "pause"), ("r", "reload"), ("c", "checkpoint"), ("q", "quit"))


class Controls:
    """Carries out keys on one run, and writes the last line. No method waits for the run."""

    def __init__(self, run: Run, drain_timeout: float) -> None:
        self._run, self._drain_timeout = run, drain_timeout
        self._question = ""
        self._choices: dict[str, Callable[[], None]] = {}
        self._answer, self._is_bad, self._answered_at = "", False, 0.0
        self._requests = 0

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
        actions = {"d": self._drain, "p": self._pause, "r": self._reload, "c": self._checkpoint}
        actions.get(key, _nothing)()
        return key not in ("q", "Q", "", "\x03", "\x1b")

    def footer(self) -> Text:
        """Return the last line: a question, or how the run ended, or the keys with the answer to the last one."""
        if self._question:
            return _line(f" {printable_line(self._question)} ", "bold black on yellow")
        status = self._run.status()
        if status.state in ENDED:
            return _keys([("q", "quit")]).append(*_end(status))
        if self._answer and SYSTEM_CLOCK.now() - self._answered_at < ANSWER_SECONDS:
            line = _keys([(key, "") for key, _ in KEYS])  # without their names, to leave room
            return line.append(printable_line(self._answer), "bold red" if self._is_bad else "bold")
        paused = status.state == "paused"
        return _keys([(key, "resume" if paused and what == "pause" else what) for key, what in KEYS])

    def _drain(self) -> None:
        if self._has_ended():
            return
        status, timeout = self._run.status(), self._drain_timeout
        drain = partial(self._request, "drain", "draining")
        if (warning := drain_warning(status, timeout)) and status.to_drain:
            enough = enough_seconds(status.to_drain)
            self._question = f"w: allow {enough} s  y: drain now  {warning}"
            self._choices = {"w": partial(drain, timeout=enough), "y": partial(drain, timeout=timeout)}
        else:
            question = f"Drain and end {self._run.name}? Items left after {timeout:g} s are dropped."
            self._ask(question, partial(drain, timeout=timeout))

    def _pause(self) -> None:
        if self._run.status().state == "paused":
            self._request("resume", "resuming", lambda _: self._show("resumed"))
        elif not self._has_ended():
            question = f"Pause {self._run.name}? It processes nothing until you resume it."
            self._ask(question, lambda: self._request("pause", "pausing", lambda _: self._show("paused")))

    def _checkpoint(self) -> None:
        if not self._has_ended():
            self._request("checkpoint", "saving a checkpoint")

    def _reload(self) -> None:
        """Show first what would change."""
        if not self._has_ended():
            self._request("plan", "reading the configuration", self._ask_to_reload)

    def _ask_to_reload(self, plan: Plan) -> None:
        if plan.refused:
            self._show("a reload would be refused: " + "; ".join(plan.refused), bad=True)
        elif not plan.changes:
            self._show("; ".join(["the configuration has not changed", *plan.notes]))
        else:
            changes = "; ".join(map(str, (*plan.changes, *plan.notes)))
            self._ask(f"Reload? {changes}.", lambda: self._request("reload", "reloading"))

    def _has_ended(self) -> bool:
        ended = self._run.status().state in ENDED
        if ended:
            self._show("the run has ended")
        return ended

    def _ask(self, question: str, on_yes: Callable[[], None]) -> None:
        self._question, self._choices = f"y: yes  {question}", {"y": on_yes}

    def _request(self, verb: Verb, meanwhile: str, then: Callable[[Any], None] | None = None, **arguments: Any) -> None:
        self._show(f"{meanwhile} …")
        self._requests += 1
        number = self._requests

        def answered(future: Future[Any]) -> None:
            if number != self._requests:
                return  # the user has asked for something else since
            error = future.exception()
            if error is not None:
                self._show(str(error), bad=True)
            elif then is not None:
                then(future.result())
            else:
                self._show(*result_of(future.result()))

        self._run.ask(verb, **arguments).add_done_callback(answered)

    def _show(self, answer: str, bad: bool = False) -> None:
        self._answer, self._is_bad, self._answered_at = answer, bad, SYSTEM_CLOCK.now()


def result_of(report: Drained | Reloaded | Checkpointed) -> tuple[str, bool]:
    """Return a report as a sentence, and whether it is bad news."""
    match report:
        case Drained():
            lost = losses_text(report.losses, "0 items dropped")
            return f"drained in {report.seconds:.1f} s, {lost}", bool(report.losses) or not report.complete
        case Reloaded() if report.refused:
            return "refused: " + "; ".join(report.refused), True
        case Reloaded():
            return f"configuration {report.version} is in force", False
        case Checkpointed() if report.problem:
            return report.problem, True
    return f"checkpoint {report.id} saved", False


def _end(status: Status) -> tuple[str, str]:
    """Return how a run ended, and the style for it."""
    found = ending(status)
    assert found is not None  # noqa: S101 - it has ended
    took = f" in {status.drain.seconds:.1f} s" if status.drain and not found.cut else ""
    said = printable_line(found.sentence) or "nothing was dropped"
    return f"{found.word}{took}: {said}", "bold red" if found.tone in ("short", "failed") else "bold"


def _keys(keys: list[tuple[str, str]]) -> Text:
    line = _line("")
    for key, what in keys:
        line.append(f" {key} ", "reverse").append(f" {what}  " if what else " ")
    return line


def _line(text: str, style: str = "") -> Text:
    return Text(text, style, no_wrap=True, overflow="ellipsis")


def _nothing() -> None:
    """Do nothing, for keys without a meaning."""


# --- Reading keys ---


class Keyboard:
    """Reads keys from a terminal. Without a terminal no key is ever pressed."""

    def __init__(self, descriptor: int | None) -> None:
        self._descriptor = descriptor

    def key(self, timeout: float) -> str | None:
        """Return the key pressed within `timeout` seconds, None if there was none, or "" at the end of the input."""
        if self._descriptor is None:
            Event().wait(timeout)
            return None
        readable, _, _ = select.select([self._descriptor], [], [], timeout)
        if not readable:
            return None
        return os.read(self._descriptor, 64).decode("utf-8", "replace")  # an arrow key sends several bytes at once


if sys.platform == "win32":
    import msvcrt

    class _ConsoleKeyboard(Keyboard):
        """Reads keys from a console of Windows, which neither shows them nor waits for Enter."""

        def key(self, timeout: float) -> str | None:
            until = SYSTEM_CLOCK.now() + timeout
            while not msvcrt.kbhit():
                if SYSTEM_CLOCK.now() >= until:
                    return None
                Event().wait(0.02)
            key = msvcrt.getwch()
            return key + msvcrt.getwch() if key in ("\x00", "\xe0") else key  # an arrow key comes in two parts

    @contextmanager
    def keyboard() -> Iterator[Keyboard]:
        """Read keys without Enter and without showing them."""
        yield _ConsoleKeyboard(None) if sys.stdin.isatty() else Keyboard(None)

else:
    import termios
    import tty

    @contextmanager
    def keyboard() -> Iterator[Keyboard]:
        """Read keys without Enter and without showing them, and restore the terminal afterwards."""
        if not sys.stdin.isatty():
            yield Keyboard(None)
            return
        descriptor = sys.stdin.fileno()
        before = termios.tcgetattr(descriptor)
        try:
            tty.setcbreak(descriptor)
            yield Keyboard(descriptor)
        finally:
            termios.tcsetattr(descriptor, termios.TCSADRAIN, before)


__all__ = ["Controls", "print_once", "result_of", "top", "watch"]
