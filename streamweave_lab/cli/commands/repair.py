"""The commands that repair a run in another process: dead-letters, reprocess, discard and set-aside."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import click

from streamweave_lab.cli.errors import as_cli_options
from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.options import (
    Seconds,
    json_option,
    login_name,
    process_options,
    remote_run,
    stacked,
    usage_errors,
    why_option,
)
from streamweave_lab.cli.output import put_json, say
from streamweave_lab.engine.questions.dead_letters import DeadLettersQuestion
from streamweave_lab.engine.questions.routing import ask_run
from streamweave_lab.engine.repair.choice import letter_counts
from streamweave_lab.engine.verbs.table import Verb
from streamweave_lab.helpers.actor import acting

_choice_options = stacked(
    click.argument("dead_letters", metavar="NAME"),
    click.option("--node", metavar="NODE", help="Only the letters that this node has refused."),
    click.option("--error", metavar="CLASS", help="Only those with this error, such as ValueError."),
)
_action_options = stacked(process_options, why_option, json_option)


@click.command("dead-letters")
@process_options
@json_option
def dead_letters(url: str | None, token_file: Path | None, ca: Path | None, as_json: bool) -> None:
    """List the letters of each DeadLetters node of a run, by refusing node and error."""
    run = remote_run(url, token_file, ca)
    names = letter_counts(run.status())
    with usage_errors():
        answers = [ask_run(run, DeadLettersQuestion(name)).result() for name in names]
    if as_json:
        put_json(answers)
    else:
        say("\n\n".join(map(repr, answers)) or f"{run.name} has no DeadLetters node")


@click.command()
@_choice_options
@click.option("--late", is_flag=True, help="Also send those that would be late. They go as late items do.")
@click.option(
    "--timeout", type=Seconds(min=0), default=300.0, show_default=True, metavar="SECONDS", help="Then the rest stay."
)
@_action_options
def reprocess(**arguments: Any) -> None:
    """Give the items in the DeadLetters node NAME to the nodes that have refused them.

    Exit codes: 0 all chosen items were processed, 2 refused, 3 some have stayed or failed again.
    """
    report = _carry_out("reprocess", **arguments)
    sys.exit(Exit.DROPPED if report.stayed or report.failed_again or report.problem else 0)


@click.command()
@_choice_options
@_action_options
def discard(**arguments: Any) -> None:
    """Give up the letters in the DeadLetters node NAME. They count as dropped, and cannot be had back.

    Exit codes: 0 done, 2 refused, 3 not done completely.
    """
    sys.exit(Exit.DROPPED if _carry_out("discard", **arguments).problem else 0)


@click.command("set-aside")
@click.argument("node", metavar="NODE")
@_action_options
def set_aside(**arguments: Any) -> None:
    """End the calls of NODE that hang. Their items leave by its port `error`.

    A call in a thread goes on, and may still take effect. Exit codes: 0 done, 2 refused, 3 a shard did not answer.
    """
    sys.exit(Exit.DROPPED if _carry_out("set_aside", **arguments).problem else 0)


def _carry_out(
    verb: Verb, url: str | None, token_file: Path | None, ca: Path | None, why: str, as_json: bool, **arguments: Any
) -> Any:
    """Ask for a verb under the login name, and print and return its report."""
    run = remote_run(url, token_file, ca)
    with usage_errors(), acting(login_name(), why):
        report = run.ask(verb, **arguments).result()
    if as_json:
        put_json(report)
    else:
        say(f"{run.name}: {as_cli_options(report.message)}")
    return report
