"""The commands for a run in another process: status, explain, drain, stop, reload and others."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from pathlib import Path
from threading import Event
from typing import TYPE_CHECKING, Any

import click

from streamweave_lab.cli.errors import as_cli_options, fail
from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.options import (
    Seconds,
    json_option,
    process_options,
    remote_run,
    verify_option,
    why_option,
)
from streamweave_lab.cli.output import on_terminal, put_document, put_json, say
from streamweave_lab.cli.shard_table import framed_shards
from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.jupyter.findings import drain_warning, findings, marks, slots_text
from streamweave_lab.showing import printable, printable_line
from streamweave_lab.state.savepoints import Savepoint, check_name
from streamweave_lab.status.diagnosis.in_flight import waiting_in
from streamweave_lab.status.document import shards_text, slow_barrier
from streamweave_lab.status.explain import explain as explain_status
from streamweave_lab.status.losses import (
    Loss,
    advice_of,
    with_advice,
)
from streamweave_lab.status.shards.problems import shard_troubles

if TYPE_CHECKING:
    from rich.console import RenderableType

    from streamweave_lab.engine.protocol import Verb
    from streamweave_lab.engine.reports import Checkpointed, Drained, Reloaded, Stopped
    from streamweave_lab.http.client.remote_run import RemoteRun
    from streamweave_lab.status.document import NodeStatus, Status


# --- status and explain ---


@click.command()
@process_options
@click.option("--watch", is_flag=True, help="Keep showing it until the run ends, or Ctrl-C.")
@click.option(
    "--interval",
    type=Seconds(min=0.1),
    default=1.0,
    show_default=True,
    metavar="SECONDS",
    help="How often to update with --watch.",
)
@json_option
def status(
    url: str | None, token_file: Path | None, ca: Path | None, watch: bool, interval: float, as_json: bool
) -> None:
    """Show whether a run is ready, its progress, and what each node has done.

    With --watch and --json, each line is one document. Outside a terminal, --watch prints only changes.

    Exit codes: 0 the run has answered, 75 it does not answer.
    """
    run = remote_run(url, token_file, ca)
    if not watch:
        _show(run.status(), as_json)
        return
    with contextlib.suppress(KeyboardInterrupt):
        if on_terminal() and not as_json:
            _live(run, interval)
        else:
            _follow(run, interval, as_json)


@click.command()
@process_options
@json_option
def explain(url: str | None, token_file: Path | None, ca: Path | None, as_json: bool) -> None:
    """Explain what a run waits for, what slows it down, and why it is not ready.

    With --json each answer comes with its facts. Exit codes: 0 the run has answered, 75 it does not answer.
    """
    explained = remote_run(url, token_file, ca).explain()
    if as_json:
        put_json(explained)
    else:
        say(str(explained))


def _show(status: Status, as_json: bool) -> None:
    if as_json:
        put_document(status.model_dump_json(indent=2))
    elif on_terminal():
        from rich.console import Console

        Console().print(_as_table(status))
    else:
        say(_as_text(status))


def _as_text(status: Status) -> str:
    return "\n".join([str(status), *map(printable_line, findings(status))])


def _follow(run: RemoteRun, interval: float, as_json: bool) -> None:
    before = ""
    for each in _statuses(run, interval):
        text = each.model_dump_json() if as_json else _as_text(each)
        if text != before:
            (put_document if as_json else say)(text)
        before = text


def _statuses(run: RemoteRun, interval: float) -> Iterator[Status]:
    """Yield the Status every `interval` seconds, and once more when the run has ended."""
    ended = Event()
    run.on_end(ended.set)
    while not run.settled:
        yield run.status()
        ended.wait(interval)
    yield run.status()


def _live(run: RemoteRun, interval: float) -> None:
    from rich.live import Live

    with Live(_as_table(run.status()), auto_refresh=False) as live:
        for each in _statuses(run, interval):
            live.update(_as_table(each), refresh=True)


def _as_table(status: Status) -> RenderableType:
    from rich.console import Group
    from rich.table import Table
    from rich.text import Text

    from streamweave_lab.cli.commands.top.view import FOUND_STYLE

    table = Table()
    for head in ("node", "kind", "state"):
        table.add_column(head)
    for head in ("in", "out", "errors", "late", "held", "busy", "blocked"):
        table.add_column(head, justify="right")
    marked = marks(status)
    for node in status.nodes:
        cells = _row(node, marked.get(node.name, node.state))
        table.add_row(
            *(Text(printable_line(cell)) for cell in cells), style=FOUND_STYLE if node.name in marked else None
        )
    lines = [Text(printable(line)) for line in _headlines(status)]
    lines += [Text(printable(line), FOUND_STYLE) for line in findings(status)]
    return Group(*lines, table, *([framed_shards(status)] if status.shards else []))


def _headlines(status: Status) -> Iterator[str]:
    from streamweave_lab.cli.service.progress_bar import facts

    reasons = "; ".join(status.reasons)
    yield f"{status.graph}: {status.state}, {'ready' if status.ready else f'not ready: {reasons}'}"
    yield facts(status)
    if losses := status.losses:
        yield with_advice(losses)
    if status.shards:
        yield shards_text(status)
        yield from (said for _, said, _ in shard_troubles(status))
    if status.checkpoint is not None:
        last = status.checkpoint.last_id
        yield f"newest checkpoint: {last}" if last else "no checkpoint yet"
        if status.checkpoint.problem:
            yield status.checkpoint.problem


def _row(node: NodeStatus, state: str) -> list[str]:
    counts: list[Any] = [sum(node.items_in.values()), node.sent, node.errors, node.late, node.held]
    seconds = node.busy_seconds + node.idle_seconds + node.blocked_seconds
    busy, blocked = [f"{part / seconds if seconds else 0:.0%}" for part in (node.run_seconds, node.blocked_seconds)]
    return [
        node.name,
        node.kind,
        state,
        *(f"{count:,}" if count else "" for count in counts),
        slots_text(node) or busy,
        blocked,
    ]


# --- Commands that change a run ---

WAIT_SECONDS = 0.5
"""How often to look why a request is not finished yet."""
REPEAT_SECONDS = 10.0
"""How often to print a new estimate while a request waits at the same node."""
Result = Callable[[Any], tuple[str, Exit]]
"""Turns a report into a sentence and an exit code."""

_timeout = click.option(
    "--timeout", type=Seconds(min=0), default=30.0, show_default=True, metavar="SECONDS",
    help="After this time the run is stopped, and the items that were left are counted.",
)  # fmt: skip


@click.command()
@process_options
@why_option
@_timeout
@json_option
def drain(url: str | None, token_file: Path | None, ca: Path | None, why: str, timeout: float, as_json: bool) -> None:
    """Finish all items in a run, close its windows and flush its sinks, then end it. It reads nothing new meanwhile.

    Exit codes: 0 everything was finished, 3 the drain dropped items: its time was up, or a pipe had more.
    """
    run = remote_run(url, token_file, ca)
    if warning := drain_warning(run.status(), timeout):
        say(f"{run.name}: {warning}", err=True)
    request(run, "drain", as_json, _drain_result, why=why, timeout=timeout)


@click.command()
@process_options
@why_option
@_timeout
@json_option
def suspend(url: str | None, token_file: Path | None, ca: Path | None, why: str, timeout: float, as_json: bool) -> None:
    """Save a run's state in a checkpoint, with open windows, and end it. `run --checkpoint` continues from there.

    Exit codes: 0 the checkpoint is saved, 3 it is saved but the rest of a pipe is lost, 70 it is not saved.
    """
    request(remote_run(url, token_file, ca), "suspend", as_json, _suspend_result, why=why, timeout=timeout)


@click.command()
@process_options
@why_option
@json_option
def stop(url: str | None, token_file: Path | None, ca: Path | None, why: str, as_json: bool) -> None:
    """End a run now. Items in flight are lost and counted; `drain` finishes them instead.

    Exit codes: 0 the stop dropped nothing, 3 it dropped items.
    """
    request(remote_run(url, token_file, ca), "stop", as_json, _stop_result, why=why)


@click.command()
@process_options
@why_option
def pause(url: str | None, token_file: Path | None, ca: Path | None, why: str) -> None:
    """Pause a run. It processes nothing until `resume`."""
    request(remote_run(url, token_file, ca), "pause", False, lambda _: ("paused", Exit.DRAINED), why=why)


@click.command()
@process_options
@why_option
def resume(url: str | None, token_file: Path | None, ca: Path | None, why: str) -> None:
    """Resume a paused run."""
    request(remote_run(url, token_file, ca), "resume", False, lambda _: ("resumed", Exit.DRAINED), why=why)


@click.command()
@process_options
@why_option
@verify_option
@json_option
def reload(
    url: str | None, token_file: Path | None, ca: Path | None, why: str, verify: float | None, as_json: bool
) -> None:
    """Reload the configuration of a run. It applies all changes or, if one is not possible, none.

    `config diff --url` shows what would change. Exit codes: 0 applied, 78 refused.
    """
    request(remote_run(url, token_file, ca), "reload", as_json, reload_result, why=why, verify=verify)


@click.command()
@process_options
@why_option
@json_option
def checkpoint(url: str | None, token_file: Path | None, ca: Path | None, why: str, as_json: bool) -> None:
    """Save a checkpoint of a run now, in the store that it was started with.

    Exit codes: 0 the checkpoint is saved, 70 it is not.
    """
    request(remote_run(url, token_file, ca), "checkpoint", as_json, _checkpoint_result, why=why)


@click.command()
@click.argument("name", metavar="NAME")
@process_options
@why_option
@json_option
def savepoint(name: str, url: str | None, token_file: Path | None, ca: Path | None, why: str, as_json: bool) -> None:
    """Save the state of a run as the savepoint NAME, which is never pruned. `run --resume NAME` goes back to it.

    For a run that has ended, use `checkpoints save`.
    """
    request(remote_run(url, token_file, ca), "savepoint", as_json, _savepoint_result, why=why, name=check_name(name))


def request(run: RemoteRun, verb: Verb, as_json: bool, result: Result, **arguments: Any) -> None:
    """Send a request, wait, print its result, and exit with the code for it."""
    given = {name: value for name, value in arguments.items() if value not in ("", None)}
    report = _wait_for(run, run.ask(verb, **given))
    sentence, code = result(report)
    if as_json:
        put_json(report)
    else:
        say(f"{run.name}: {as_cli_options(sentence)}")
    sys.exit(code)


def _wait_for(run: RemoteRun, answer: Future[Any]) -> Any:
    """Return the report of a request. Meanwhile, print what holds it up and, in a terminal, the phases of a drain."""
    printed: object = None
    began = SYSTEM_CLOCK.now()
    while True:
        try:
            return answer.result(WAIT_SECONDS)
        except TimeoutError:
            if answer.done():
                raise
            news, topic = _news(run.status(), SYSTEM_CLOCK.now() - began)
            if news is not None and topic != printed:
                say(f"{run.name}: {news}", err=True)
            printed = topic
        except KeyboardInterrupt:
            fail(f"{run.name} still carries out the request; use `status` to see its progress", Exit.FAILED)


def _news(status: Status, waited: float) -> tuple[str | None, object]:
    """Return what the run is waiting for, and a value that changes only when that is worth printing again."""
    if status.stale_seconds is not None:
        said: str | None = status.reasons[0]
    elif status.loop.stalled_seconds:
        said = explain_status(status).of("ready")[-1].sentence
    elif waiting := waiting_in(status):
        return waiting.sentence, (waiting.ahead.node, waiting.will_drop, waited // REPEAT_SECONDS)
    elif status.drain is not None:
        said = status.drain.phase if sys.stderr.isatty() else None
    else:
        said = slow_barrier(status)
    return said, said


def reload_result(report: Reloaded) -> tuple[str, Exit]:
    """Return the result of a change of configuration."""
    changes, reasons, notes = (_below(lines) for lines in (report.changes, report.refused, report.notes))
    if report.rolled_back:
        said = f"rolled back after {report.verified:.1f} s; version {report.version} has the previous settings"
        return f"{said}:{reasons}{notes}", Exit.BAD_CONFIG
    if not report.applied:
        return f"refused; version {report.version} stays in force:{reasons}{notes}", Exit.BAD_CONFIG
    return f"version {report.version} is in force{changes or '; nothing has changed'}{notes}", Exit.DRAINED


def _below(lines: Iterable[object]) -> str:
    return "".join(f"\n  {line}" for line in lines)


def _drain_result(report: Drained) -> tuple[str, Exit]:
    if report.complete or _lost_only_pipes(report):
        said = f"drained in {report.seconds:.1f} s{_dropped(report.losses)}"
        if report.problem:
            return f"{said}, but the last checkpoint was not saved: {report.problem}", Exit.FAILED
        return said, Exit.DRAINED if report.complete else Exit.DROPPED
    holders = f"; held by {', '.join(report.held_by)}" if report.held_by else ""
    return f"not drained within {report.seconds:.1f} s, so stopped{_dropped(report.losses)}{holders}", Exit.DROPPED


def _lost_only_pipes(report: Drained) -> bool:
    causes = {loss.cause for loss in report.losses}
    return "pipe" in causes and "end" not in causes and not report.held_by


def _stop_result(report: Stopped) -> tuple[str, Exit]:
    code = Exit.DROPPED if any(report.dropped.values()) else Exit.DRAINED
    return f"stopped{_dropped(report.losses)}", code


def _checkpoint_result(report: Checkpointed) -> tuple[str, Exit]:
    if report.committed:
        return f"checkpoint {report.id} saved (everything before epoch {report.epoch})", Exit.DRAINED
    return f"no checkpoint was saved: {report.problem}", Exit.FAILED


def _savepoint_result(saved: Savepoint) -> tuple[str, Exit]:
    return f"savepoint {saved.name!r} saved; `run --resume {saved.name}` goes back to it", Exit.DRAINED


def _suspend_result(report: Checkpointed) -> tuple[str, Exit]:
    if report.committed:
        said = f"suspended; checkpoint {report.id} holds its state{_dropped(report.losses) if report.losses else ''}"
        return said, Exit.DROPPED if report.dropped else Exit.DRAINED
    return f"ended, but its state was not saved: {report.problem}{_dropped(report.losses)}", Exit.FAILED


def _dropped(losses: tuple[Loss, ...]) -> str:
    if advice_of(losses):
        return f"; {with_advice(losses)}"
    return f"; dropped: {', '.join(map(str, losses))}" if losses else "; nothing was dropped"


__all__ = [
    "checkpoint",
    "drain",
    "explain",
    "pause",
    "reload",
    "reload_result",
    "request",
    "resume",
    "savepoint",
    "status",
    "stop",
    "suspend",
]
