"""The commands `streamweave-lab incidents`, which lists what has gone wrong, and `mute`."""

from __future__ import annotations

from pathlib import Path

import click
from click.core import ParameterSource

from streamweave_lab.cli.commands.report import record_at
from streamweave_lab.cli.find_store import PLACES
from streamweave_lab.cli.options import Seconds, json_option, login_name, process_options, remote_run, usage_errors
from streamweave_lab.cli.output import put_json, say
from streamweave_lab.engine.questions.incidents import IncidentsQuestion
from streamweave_lab.engine.questions.routing import ask_run
from streamweave_lab.helpers.actor import acting
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.status.incidents.texts import mute_text


@click.command(
    help=f"""List the open and the ended incidents of a run, the newest first.

Give the address of the run, or its store, which also tells of a run that is down. It is {PLACES}.

Exit codes: 0 whatever the list has, 75 the run does not answer. `diagnose` has a code for trouble.
"""
)
@process_options
@click.option("--store", metavar="STORE", help="The run's --checkpoint.")
@click.option("--graph", "name", metavar="NAME", help="The graph's name; default: the only one in the store.")
@click.option("--since", type=Seconds(min=0), metavar="SECONDS", help="Only those of this last time, such as 24h.")
@json_option
def incidents(
    url: str | None,
    token_file: Path | None,
    ca: Path | None,
    store: str | None,
    name: str | None,
    since: float | None,
    as_json: bool,
) -> None:
    """List incidents."""  # `--help` shows the text above
    is_url_typed = click.get_current_context().get_parameter_source("url") is ParameterSource.COMMANDLINE
    if is_url_typed if store else not url:
        raise click.UsageError("say which run: either --url http://127.0.0.1:8080 or --store STORE")
    with usage_errors():
        question = IncidentsQuestion(since)
    if store:
        found = question.among(record_at(store, name).incidents, SYSTEM_CLOCK.wall())
    else:
        found = ask_run(remote_run(url, token_file, ca), question).result()
    if as_json:
        put_json(found.incidents)
    else:
        say(found)


@click.command()
@click.argument("incident", metavar="ID")
@process_options
@click.option("--for", "seconds", type=Seconds(min=0, min_open=True), metavar="SECONDS", help="How long, such as 1h.")
@click.option("--normal", is_flag=True, help="Take its share or volume as the new normal.")
@click.option("--undo", is_flag=True, help="End its mute.")
@click.option("--reason", default="", metavar="TEXT", help="Shown with the incident, beside your login name.")
@json_option
def mute(
    incident: str,
    url: str | None,
    token_file: Path | None,
    ca: Path | None,
    seconds: float | None,
    normal: bool,
    undo: bool,
    reason: str,
    as_json: bool,
) -> None:
    """Mute the incident ID of a run, so that it neither notifies nor alerts. `incidents` lists the ids.

    Muting never changes readiness, and a failure cannot be muted. Exit codes: 0 done, 2 refused.
    """
    if (seconds is not None) + normal + undo != 1:
        raise click.UsageError("give one of --for 1h, --normal and --undo")
    run = remote_run(url, token_file, ca)
    how = {} if undo else {"duration": seconds, "reason": reason, "normal": normal}
    with usage_errors(), acting(login_name(), reason):
        found = run.ask("unmute" if undo else "mute", incident=incident, **how).result()
    if as_json:
        put_json(found)
    else:
        say(f"{run.name}: incident {found.id} is {mute_text(found.muted) if found.muted else 'not muted'}")
