"""The options of `streamweave-lab run`, and the checks that they fit together. `validate` has the same options.

The functions here get `options`: the values that click has parsed, by their Python names, such as "checkpoint_every".
The options --serve (`address_option`), --verify and --on-term are defined in `cli/options.py`.
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Any

import click

from streamweave_lab.cli.find_store import KEEP, PLACES
from streamweave_lab.cli.options import (
    IdOrName,
    Seconds,
    address_option,
    on_term_option,
    stacked,
    strict_option,
    verify_option,
)
from streamweave_lab.errors import ConfigError

run_options = stacked(
    click.option(
        "--checkpoint", metavar="PATH", help=f"Save state here, and resume from the newest checkpoint: {PLACES}."
    ),
    click.option(
        "--checkpoint-every",
        type=Seconds(min=0, min_open=True),
        metavar="SECONDS",
        help="Time between two checkpoints; default: 30, and 0.5 on workers.",
    ),
    click.option(
        "--keep", type=click.IntRange(min=1), metavar="N", help=f"How many checkpoints to keep; default: {KEEP}."
    ),
    click.option(
        "--record",
        metavar="SIZE|off",
        help="How much room the record of figures, events and failures may take in the store; default: 20MB.",
    ),
    click.option(
        "--resume",
        type=IdOrName(),
        metavar="ID|NAME",
        help="Resume from this checkpoint, or go back to this savepoint. A restart with the same NAME does not go back "
        "again. Going back to before an edit also takes the settings of that time.",
    ),
    click.option(
        "--again",
        type=click.IntRange(min=1),
        metavar="N",
        help="Go back to the same --resume NAME once more. A restart with the same N does not.",
    ),
    click.option(
        "--reprocess",
        metavar="NAME",
        help="First give the letters of this DeadLetters node to their nodes again. For a job that has finished.",
    ),
    click.option(
        "--go-back",
        metavar="SIZE|off",
        help="How much room the checkpoints before the last three edits may take in the store, each for a day; "
        "default: 500MB.",
    ),
    click.option(
        "--fresh",
        is_flag=True,
        help="Start from the beginning. Old checkpoints stay until --keep newer ones replace them.",
    ),
    click.option("--allow-changed", is_flag=True, help="Resume even if nodes with state differ, or output is gone."),
    click.option(
        "--work-in",
        type=click.Path(path_type=Path, file_okay=False),
        help="For app:graph in the folder of a bundle: copy its data into this folder, and work there. "
        "Relative paths of other options, except --config, begin there too.",
    ),
    address_option("Serve probes, metrics and controls over HTTP here; port 0: any free port."),
    click.option(
        "--token-file",
        type=click.Path(path_type=Path),
        metavar="FILE",
        help="File with the token that lets others read items and control the run. If the file is missing, it is made "
        "with a new token, readable only by you.",
    ),
    click.option(
        "--allow-host",
        multiple=True,
        metavar="NAME",
        help="Another host name under which clients reach --serve, such as that of a proxy. Can be repeated.",
    ),
    click.option(
        "--tls-cert", type=click.Path(path_type=Path), metavar="FILE", help="Serve with this certificate (PEM)."
    ),
    click.option("--tls-key", type=click.Path(path_type=Path), metavar="FILE", help="The certificate's key (PEM)."),
    click.option(
        "--export",
        "collector",
        metavar="URL",
        help="Push metrics to this OpenTelemetry collector, by OTLP over HTTP. With `env`, the OTEL_* variables say "
        "where.",
    ),
    click.option("--watch-config", is_flag=True, help="Reload when the configuration file or a secret's file changes."),
    verify_option,
    strict_option,
    click.option(
        "--history",
        type=click.Path(path_type=Path),
        metavar="FILE",
        help="Save all configuration versions here, for `config history` and `config rollback`.",
    ),
    click.option(
        "--log",
        metavar="LEVEL[,PROFILE][:PATH]",
        help="Write events as JSON lines to stderr or a file, such as info,ecs:run.jsonl. Default: STREAMWEAVE_LOG, "
        "then the configuration's LogSettings (in a terminal only with a path).",
    ),
    click.option(
        "--drain-timeout",
        type=Seconds(min=0),
        default=30.0,
        show_default=True,
        metavar="SECONDS",
        help="How long a drain or suspend may take after a signal.",
    ),
    on_term_option(),
    click.option(
        "--at-end",
        type=click.Choice(["close", "suspend"]),
        default="close",
        show_default=True,
        help="What to do with open windows when all sources have ended: close them, or save them in the last "
        "checkpoint, for a later run when there is more input.",
    ),
    click.option(
        "--workers",
        type=click.IntRange(min=1),
        metavar="N",
        help="Run the graph on N worker processes of this machine; `graph.plan()` shows how it is divided.",
    ),
    click.option(
        "--cluster", metavar="URL", help="Run the graph on the workers of this Dask scheduler, such as tls://host:8786."
    ),
    click.option(
        "--standby",
        is_flag=True,
        help="Wait while another process coordinates the run on --cluster, and take over when it fails. Give this to "
        "all coordinators; the first one starts the run.",
    ),
    click.option(
        "--advertise",
        metavar="URL",
        help="Where attached consoles find this process after a takeover; default: --serve, with this host's name.",
    ),
    click.option(
        "--shards",
        type=click.IntRange(min=1),
        metavar="N",
        help="Among how many shards to divide the graph on workers; default: as in the state to resume, or 16.",
    ),
    click.option(
        "--to-end",
        is_flag=True,
        help="Exit with 75 instead of 0 if the run ends before its sources do. For jobs that must be repeated then.",
    ),
)
"""Adds all options of `run`."""


def check_options(options: dict[str, Any]) -> None:
    """Check that the options fit together, and apply --log to the environment. Raises: UsageError."""
    dependent_options = {
        "checkpoint": ("checkpoint_every", "keep", "record", "go_back", "fresh", "resume", "allow_changed", "standby"),
        "resume": ("again",),
        "cluster": ("standby", "advertise"),
        "serve": ("token_file", "allow_host", "tls_cert", "advertise"),
    }
    for required, dependents in dependent_options.items():
        for dependent in dependents:
            if options[dependent] and not options[required]:
                raise click.UsageError(f"--{dependent.replace('_', '-')} needs --{required}")
    for name in ("on_term", "at_end"):
        if options[name] == "suspend" and not options["checkpoint"]:
            raise click.UsageError(f"--{name.replace('_', '-')} suspend needs --checkpoint, to save the state there")
    if options["reprocess"] and (options["workers"] or options["cluster"] or not options["checkpoint"]):
        raise click.UsageError("--reprocess needs --checkpoint, and no workers; one process can resume their state")
    _check_workers(options)
    record_argument(options)  # only to check it
    go_back_argument(options)
    if options["fresh"] and options["resume"]:
        raise click.UsageError("--fresh starts from the beginning and --resume from a checkpoint; use only one of them")
    if bool(options["tls_cert"]) != bool(options["tls_key"]):
        raise click.UsageError("--tls-cert and --tls-key need each other")
    if options["log"] is not None:
        _set_log(options["log"])
    if options["collector"] not in (None, "env"):
        from streamweave_lab.ops.metrics.otel import target

        try:
            target(options["collector"])  # parses the collector's URL
        except ValueError as error:
            raise click.UsageError(f"--export: {error}") from error


def _check_workers(options: dict[str, Any]) -> None:
    if options["workers"] is None and options["cluster"] is None:
        if options["shards"] is not None:
            raise click.UsageError("--shards needs --workers or --cluster")
        return
    if options["workers"] is not None and options["cluster"] is not None:
        raise click.UsageError("--workers starts workers and --cluster uses others; use only one of them")
    if options["standby"] and (options["fresh"] or options["resume"]):
        raise click.UsageError(
            "--standby continues a run, and --fresh or --resume would discard its state at each takeover; "
            "start one process without --standby first"
        )
    if options["advertise"] and not re.fullmatch(
        r"https?://([\w.-]+|\[[\da-fA-F:]+\])(:\d+)?(/\S*)?", options["advertise"]
    ):
        raise click.UsageError("--advertise needs a URL without a password, such as http://host:8080")
    if options["at_end"] == "suspend":
        raise click.UsageError("--at-end suspend cannot be used with --workers and --cluster")


def record_argument(options: dict[str, Any]) -> bool | str:
    """Convert --record to the argument `record` of `Graph.start`: True by default, False for off, or a size."""
    return _size_or_off("--record", options["record"])


def go_back_argument(options: dict[str, Any]) -> bool | str:
    """Convert --go-back to the argument `go_back` of `Graph.start`, in the same way."""
    return _size_or_off("--go-back", options["go_back"])


def _size_or_off(option: str, given: str | None) -> bool | str:
    if given is None:
        return True
    if given == "off":
        return False
    from streamweave_lab.engine.events.recording import record_bytes

    try:
        record_bytes(given, needs=f"{option} needs off")  # only to check the size
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    return given


def _set_log(log: str) -> None:
    """Check --log, and put it into STREAMWEAVE_LOG, so that a reload can see that it overrides the configuration."""
    from streamweave_lab.ops.logs.settings import VARIABLE, parse_settings

    try:
        parse_settings(log)
    except ConfigError as error:
        raise click.UsageError(f"--log {error.problems[0]}") from None
    os.environ[VARIABLE] = log


def resume_from(options: dict[str, Any]) -> bool | int | str:
    """Return the id of the checkpoint or the name of the savepoint to resume from, True for the newest, or False."""
    chosen: int | str | None = options["resume"]
    if chosen:
        return chosen
    return options["checkpoint"] is not None and not options["fresh"]
