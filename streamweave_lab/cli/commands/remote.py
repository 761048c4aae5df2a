"""The commands that change a run in another process: drain, suspend, stop, pause, reload, checkpoint and others.

All work alike. `remote_run` reaches the run at --url over HTTP. `request` sends it one request, a "verb", and waits for
the report. A `_…_result` function turns that report into a sentence and an exit code, where `Exit.DRAINED` is 0 and
stands for any success.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from streamweave_lab.cli.errors import as_cli_options, fail
from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.options import (
    Seconds,
    json_option,
    process_options,
    remote_run,
    stacked,
    strict_option,
    verify_option,
    why_option,
)
from streamweave_lab.cli.output import put_json, say
from streamweave_lab.engine.verbs.table import VERBS, Verb
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.savepoints import Savepoint, check_name
from streamweave_lab.status.diagnosis.in_flight import waiting_in
from streamweave_lab.status.explain import explain as explain_status
from streamweave_lab.status.findings import drain_warning
from streamweave_lab.status.losses import (
    Loss,
    advice_of,
    with_advice,
)
from streamweave_lab.status.text.summary import slow_barrier

if TYPE_CHECKING:
    from streamweave_lab.engine.reports import Checkpointed, Drained, Reloaded, Stopped
    from streamweave_lab.http.client.remote_run import RemoteRun
    from streamweave_lab.status.document import Status


WAIT_SECONDS = 0.5
"""How often to check why a request is not finished yet."""
REPEAT_SECONDS = 10.0
"""How often to print a new estimate while a request waits at the same node."""
Result = Callable[[Any], tuple[str, Exit]]
"""Turns a report into a sentence and an exit code."""

_OPTION_BY_MEMBER: dict[str, Callable[[Any], Any]] = {
    "why": why_option,
    "verify": verify_option,
    "strict": strict_option,
    "name": click.argument("name", metavar="NAME"),
    "timeout": click.option(
        "--timeout",
        type=Seconds(min=0),
        default=30.0,
        show_default=True,
        metavar="SECONDS",
        help="After this time the run is stopped, and the items that were left are counted.",
    ),
}


def _command(verb: Verb, result: Result, help_text: str) -> click.Command:
    """Return the command for a verb. It has an option for each member of the verb's request, except a breakpoint."""
    members = [member for member in VERBS[verb].request.model_fields if member not in ("when", "at")]

    @stacked(process_options, *(_OPTION_BY_MEMBER[member] for member in members))
    def send(url: str | None, token_file: Path | None, ca: Path | None, as_json: bool = False, **body: Any) -> None:
        run = remote_run(url, token_file, ca)
        if verb == "drain" and (warning := drain_warning(run.status(), body["timeout"])):
            say(f"{run.name}: {warning}", err=True)
        if verb == "savepoint":
            check_name(body["name"])
        request(run, verb, as_json, result, **body)

    command = click.command(verb, help=help_text)(send)
    return command if VERBS[verb].report is None else json_option(command)


def request(run: RemoteRun, verb: Verb, as_json: bool, result: Result, **arguments: Any) -> None:
    """Send a request, wait, print its result, and exit with the code for it. `arguments` are its body, if not empty."""
    given = {name: value for name, value in arguments.items() if value not in ("", None)}
    report = _wait_for(run, run._send_verb(verb, given))
    sentence, code = result(report)
    if as_json:
        put_json(report)
    else:
        say(f"{run.name}: {as_cli_options(sentence)}")
    sys.exit(code)


def _wait_for(run: RemoteRun, future: Future[Any]) -> Any:
    """Return the report of a request. Meanwhile, print what holds it up and, in a terminal, the phases of a drain."""
    printed_key: object = None
    began = SYSTEM_CLOCK.now()
    while True:
        try:
            return future.result(WAIT_SECONDS)
        except TimeoutError:
            if future.done():
                raise  # the request itself has timed out, not our wait
            reason, key = _waiting_reason(run.status(), SYSTEM_CLOCK.now() - began)
            if reason is not None and key != printed_key:
                say(f"{run.name}: {reason}", err=True)
            printed_key = key
        except KeyboardInterrupt:
            fail(f"{run.name} still carries out the request; use `status` to see its progress", Exit.FAILED)


def _waiting_reason(status: Status, waited_seconds: float) -> tuple[str | None, object]:
    """Return why a request still waits, if that is known, and a key. The reason is printed when the key changes."""
    if status.stale_seconds is not None:  # the run does not answer
        sentence: str | None = status.reasons[0]
    elif status.loop.stalled_seconds:  # its event loop is blocked
        # The last of the reasons why the run is not ready.
        sentence = explain_status(status).of("ready")[-1].sentence
    elif waiting := waiting_in(status):  # the request waits behind items
        # The sentence has an estimate that keeps changing, so it cannot be the key. Repeat it when the node with those
        # items changes, when the forecast of dropped items changes, and at regular intervals.
        return waiting.sentence, (waiting.ahead.node, waiting.will_drop, waited_seconds // REPEAT_SECONDS)
    elif status.drain is not None:
        sentence = status.drain.phase if sys.stderr.isatty() else None
    else:
        sentence = slow_barrier(status)  # says where the request is stuck on its way through the graph, if it is
    return sentence, sentence


def reload_result(report: Reloaded) -> tuple[str, Exit]:
    """Return the sentence and the exit code for any change of the configuration."""
    changes, reasons, notes = (_indented(lines) for lines in (report.changes, report.refused, report.notes))
    if report.rolled_back:
        sentence = f"rolled back after {report.verified:.1f} s; version {report.version} has the previous settings"
        return f"{sentence}:{reasons}{notes}", Exit.BAD_CONFIG
    if not report.applied:
        return f"refused; version {report.version} stays in force:{reasons}{notes}", Exit.BAD_CONFIG
    if not changes:
        changes = "; nothing has changed"
    return f"version {report.version} is in force{changes}{notes}", Exit.DRAINED


def _indented(lines: Iterable[object]) -> str:
    """Return each line indented on a new line, to follow a sentence."""
    return "".join(f"\n  {line}" for line in lines)


def _drain_result(report: Drained) -> tuple[str, Exit]:
    if report.failure:
        return f"not drained: {report.failure}{_losses_clause(report.losses)}", Exit.FAILED
    if report.complete or _lost_only_pipes(report):
        sentence = f"drained in {report.seconds:.1f} s{_losses_clause(report.losses)}"
        if report.problem:
            return f"{sentence}, but the last checkpoint was not saved: {report.problem}", Exit.FAILED
        return sentence, Exit.DRAINED if report.complete else Exit.DROPPED
    # `held_by` names the nodes that still had work when the time was up.
    holders = f"; held by {', '.join(report.held_by)}" if report.held_by else ""
    return (
        f"not drained within {report.seconds:.1f} s, so stopped{_losses_clause(report.losses)}{holders}",
        Exit.DROPPED,
    )


def _lost_only_pipes(report: Drained) -> bool:
    """Return whether a drain finished in time, and is incomplete only because it left input unread in a pipe."""
    causes = {loss.cause for loss in report.losses}  # "end": items were still in flight when the run ended
    return "pipe" in causes and "end" not in causes and not report.held_by


def _stop_result(report: Stopped) -> tuple[str, Exit]:
    code = Exit.DROPPED if any(report.dropped.values()) else Exit.DRAINED
    return f"stopped{_losses_clause(report.losses)}", code


def _checkpoint_result(report: Checkpointed) -> tuple[str, Exit]:
    if report.committed:
        return f"checkpoint {report.id} saved (everything before epoch {report.epoch})", Exit.DRAINED
    return f"no checkpoint was saved: {report.problem}", Exit.FAILED


def _savepoint_result(saved: Savepoint) -> tuple[str, Exit]:
    return f"savepoint {saved.name!r} saved; `run --resume {saved.name}` goes back to it", Exit.DRAINED


def _suspend_result(report: Checkpointed) -> tuple[str, Exit]:
    if report.committed:
        losses = _losses_clause(report.losses) if report.losses else ""
        sentence = f"suspended; checkpoint {report.id} holds its state{losses}"
        return sentence, Exit.DROPPED if report.dropped else Exit.DRAINED
    return f"ended, but its state was not saved: {report.problem}{_losses_clause(report.losses)}", Exit.FAILED


def _losses_clause(losses: tuple[Loss, ...]) -> str:
    """Return the end of a sentence that says which items were dropped, or that none were."""
    if advice_of(losses):  # some loss has a remedy, so list the losses together with their remedies
        return f"; {with_advice(losses)}"
    return f"; dropped: {', '.join(map(str, losses))}" if losses else "; nothing was dropped"


# --- The commands ---

drain = _command(
    "drain",
    _drain_result,
    """Finish all items in a run, close its windows and flush its sinks, then end it. It reads nothing new meanwhile.

    Exit codes: 0 everything was finished, 3 the drain dropped items: its time was up, or a pipe had more.
    """,
)
suspend = _command(
    "suspend",
    _suspend_result,
    """Save a run's state in a checkpoint, with open windows, and end it. `run --checkpoint` continues from there.

    Exit codes: 0 the checkpoint is saved, 3 it is saved but the rest of a pipe is lost, 70 it is not saved.
    """,
)
stop = _command(
    "stop",
    _stop_result,
    """End a run now. Items in flight are lost and counted; `drain` finishes them instead.

    Exit codes: 0 the stop dropped nothing, 3 it dropped items.
    """,
)
pause = _command("pause", lambda _: ("paused", Exit.DRAINED), "Pause a run. It processes nothing until `resume`.")
resume = _command("resume", lambda _: ("resumed", Exit.DRAINED), "Resume a paused run.")
reload = _command(
    "reload",
    reload_result,
    """Reload the configuration of a run. It applies all changes or, if one is not possible, none.

    `config diff --url` shows what would change. Exit codes: 0 applied, 78 refused.
    """,
)
checkpoint = _command(
    "checkpoint",
    _checkpoint_result,
    """Save a checkpoint of a run now, in the store that it was started with.

    Exit codes: 0 the checkpoint is saved, 70 it is not.
    """,
)
savepoint = _command(
    "savepoint",
    _savepoint_result,
    """Save the state of a run as the savepoint NAME, which is never pruned. `run --resume NAME` goes back to it.

    For a run that has ended, use `checkpoints save`.
    """,
)
