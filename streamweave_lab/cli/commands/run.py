"""The command `streamweave-lab run`: run a graph in this terminal, or as a service."""

from __future__ import annotations

import asyncio
import atexit
import os
import signal
import sys
from contextlib import ExitStack, suppress
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from streamweave_lab.cli.find_store import KEEP, PLACES, store_at
from streamweave_lab.cli.options import (
    SPEC,
    F,
    IdOrName,
    Seconds,
    address_option,
    chosen_on_term,
    config_options,
    graph_argument,
    on_term_option,
    verify_option,
)
from streamweave_lab.cli.output import say
from streamweave_lab.errors import ConfigError

if TYPE_CHECKING:
    from rich.console import Console

    from streamweave_lab.cli.load_graph import Target
    from streamweave_lab.cli.service.service import Serving
    from streamweave_lab.config.model import Config
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.ops.logs.logs import Log
    from streamweave_lab.ops.preflight import Validation
    from streamweave_lab.state.store import Store


# --- Options, which `validate` has too ---

_OPTIONS = (
    click.option(
        "--checkpoint", metavar="PATH", help=f"Save state here, and resume from the newest checkpoint: {PLACES}."
    ),
    click.option(
        "--checkpoint-every", type=Seconds(min=0, min_open=True), metavar="SECONDS",
        help="Time between two checkpoints; default: 30, and 0.5 on workers.",
    ),
    click.option(
        "--keep", type=click.IntRange(min=1), metavar="N", help=f"How many checkpoints to keep; default: {KEEP}."
    ),
    click.option(
        "--record", metavar="SIZE|off",
        help="How much room the record of figures, events and failures may take in the store; default: 20MB.",
    ),
    click.option(
        "--resume", type=IdOrName(), metavar="ID|NAME",
        help="Resume from this checkpoint, or go back to this savepoint. A restart with the same NAME does not go back "
        "again.",
    ),
    click.option(
        "--fresh", is_flag=True,
        help="Start from the beginning. Old checkpoints stay until --keep newer ones replace them.",
    ),
    click.option(
        "--allow-changed", is_flag=True, help="Resume even if the graph has other nodes than the checkpoint."
    ),
    address_option("Serve probes, metrics and controls over HTTP here; port 0: any free port."),
    click.option(
        "--token-file", type=click.Path(path_type=Path), metavar="FILE",
        help="File with the token that lets others read items and control the run. If the file is missing, it is made "
        "with a new token, readable only by you.",
    ),
    click.option(
        "--allow-host", multiple=True, metavar="NAME",
        help="Another host name under which clients reach --serve, such as that of a proxy. Can be repeated.",
    ),
    click.option(
        "--tls-cert", type=click.Path(path_type=Path), metavar="FILE", help="Serve with this certificate (PEM)."
    ),
    click.option("--tls-key", type=click.Path(path_type=Path), metavar="FILE", help="The certificate's key (PEM)."),
    click.option(
        "--export", "collector", metavar="URL",
        help="Push metrics to this OpenTelemetry collector, by OTLP over HTTP. With `env`, the OTEL_* variables say "
        "where.",
    ),
    click.option("--watch-config", is_flag=True, help="Reload when the configuration file or a secret's file changes."),
    verify_option,
    click.option(
        "--history", type=click.Path(path_type=Path), metavar="FILE",
        help="Save all configuration versions here, for `config history` and `config rollback`.",
    ),
    click.option(
        "--log", metavar="LEVEL[,PROFILE][:PATH]",
        help="Write events as JSON lines to stderr or a file, such as info,ecs:run.jsonl. Default: STREAMWEAVE_LOG, "
        "then the configuration's LogSettings (in a terminal only with a path).",
    ),
    click.option(
        "--drain-timeout", type=Seconds(min=0), default=30.0, show_default=True, metavar="SECONDS",
        help="How long a drain or suspend may take after a signal.",
    ),
    on_term_option(),
    click.option(
        "--at-end", type=click.Choice(["close", "suspend"]), default="close", show_default=True,
        help="What to do with open windows when all sources have ended: close them, or save them in the last "
        "checkpoint, for a later run when there is more input.",
    ),
    click.option(
        "--workers", type=click.IntRange(min=1), metavar="N",
        help="Run the graph on N worker processes of this machine; `plan` shows how it is divided.",
    ),
    click.option(
        "--cluster", metavar="URL", help="Run the graph on the workers of this Dask scheduler, such as tls://host:8786."
    ),
    click.option(
        "--shards", type=click.IntRange(min=1), metavar="N",
        help="Among how many shards to divide the graph on workers; default: as in the state to resume, or 16.",
    ),
    click.option(
        "--to-end", is_flag=True,
        help="Exit with 75 instead of 0 if the run ends before its sources do. For jobs that must be repeated then.",
    ),
)  # fmt: skip


def run_options(command: F) -> F:
    """Add all options of `run`."""
    for option in reversed(_OPTIONS):
        command = option(command)
    return command


def check_options(options: dict[str, Any]) -> None:
    """Check that the options fit together. Raises: UsageError."""
    needs = {
        "checkpoint": ("checkpoint_every", "keep", "record", "fresh", "resume", "allow_changed"),
        "serve": ("token_file", "allow_host", "tls_cert"),
    }
    for base, others in needs.items():
        for other in others:
            if options[other] and not options[base]:
                raise click.UsageError(f"--{other.replace('_', '-')} needs --{base}")
    for name in ("on_term", "at_end"):
        if options[name] == "suspend" and not options["checkpoint"]:
            raise click.UsageError(f"--{name.replace('_', '-')} suspend needs --checkpoint, to save the state there")
    _check_workers(options)
    _record(options)
    if options["fresh"] and options["resume"]:
        raise click.UsageError("--fresh starts from the beginning and --resume from a checkpoint; use only one of them")
    if bool(options["tls_cert"]) != bool(options["tls_key"]):
        raise click.UsageError("--tls-cert and --tls-key need each other")
    if options["log"] is not None:
        _set_log(options["log"])
    if options["collector"] not in (None, "env"):
        from streamweave_lab.ops.metrics.otel import target

        try:
            target(options["collector"])
        except ValueError as error:
            raise click.UsageError(f"--export: {error}") from error


def _check_workers(options: dict[str, Any]) -> None:
    if options["workers"] is None and options["cluster"] is None:
        if options["shards"] is not None:
            raise click.UsageError("--shards needs --workers or --cluster")
        return
    if options["workers"] is not None and options["cluster"] is not None:
        raise click.UsageError("--workers starts workers and --cluster uses others; use only one of them")
    if options["at_end"] == "suspend":
        raise click.UsageError("--at-end suspend cannot be used with --workers and --cluster")


def _record(options: dict[str, Any]) -> bool | str:
    """Return `record=` for the value of --record. Raises: UsageError."""
    given: str | None = options["record"]
    if given is None or given == "off":
        return given is None
    from streamweave_lab.engine.events.recording import record_bytes

    try:
        record_bytes(given)
    except ValueError as error:
        raise click.UsageError(str(error).replace("record= needs False", "--record needs off")) from None
    return given


def _set_log(log: str) -> None:
    """Set STREAMWEAVE_LOG, so that a reload knows too that it overrides the configuration."""
    from streamweave_lab.ops.logs.settings import VARIABLE, parse_settings

    try:
        parse_settings(log)
    except ConfigError as error:
        raise click.UsageError(f"--log {error.problems[0]}") from None
    os.environ[VARIABLE] = log


def resume_from(options: dict[str, Any]) -> bool | int | str:
    """Return the id of the checkpoint or the name of the savepoint to resume from, True for the newest, or False."""
    chosen: int | str | None = options["resume"]
    return chosen or (options["checkpoint"] is not None and not options["fresh"])


# --- Loading and checking the graph ---


def config_class_of(target: Target, named: str | None, file: Path | None) -> type[Config] | None:
    """Return the Config class of a graph, if it has one.

    Raises: LoadError; ConfigError if there is a `file` but no class to read it with.
    """
    found = target.config_class(named, file=file)
    if found is None and file is not None:
        raise ConfigError(
            str(file), (f"nothing in {target.spec} says which Config class it is for; say --config-class NAME",)
        )
    return found


def load_and_validate(
    target: Target,
    file: Path | None,
    config_class: str | None,
    store: Store | None = None,
    resume: bool | int | str = False,
    listen: tuple[str, int] | None = None,
) -> tuple[Graph | None, Validation]:
    """Return the graph and what is wrong with it, its configuration and its surroundings.

    The graph is None if a wrong configuration keeps its function from being called. Raises: as `config_class_of`.
    """
    from streamweave_lab.ops.preflight import Validation, validate

    found = config_class_of(target, config_class, file)
    if not target.takes_config:
        graph = target.graph()
        return graph, validate(graph, found, file, store=store, resume=resume, listen=listen)
    try:
        config = found.load(file) if found else None
    except ConfigError as error:
        return None, Validation(correct=error.problems)
    graph = target.graph(config)
    return graph, validate(graph, config, store=store, resume=resume, listen=listen)


# --- The command ---

EPILOG = """Exit codes: 0 finished, drained or suspended; 3 the end dropped items; 70 failed; 75 could not start now,
try again (with --to-end also: ended before its sources); 78 bad configuration."""


@click.command(
    epilog=EPILOG,
    help=f"""Run a graph until its sources end or a signal ends it.

{SPEC} Of a notebook, only the statements that make the graph are run.

Everything is checked first. Ctrl-C or SIGTERM drains the run: it finishes the items it has and closes windows. With
--on-term suspend, SIGTERM saves them in a checkpoint instead, and the next run with the same --checkpoint continues
from there. A second signal stops the run at once. SIGHUP reloads the configuration.
""",
)
@graph_argument
@config_options
@run_options
def run(spec: str, file: Path | None, config_class: str | None, **options: Any) -> None:
    """Run a graph."""  # `--help` shows the text above, because click would reflow this one
    check_options(options)
    from streamweave_lab.cli.exit_codes import exit_code, sentence
    from streamweave_lab.cli.load_graph import load
    from streamweave_lab.cli.service.service import Headless
    from streamweave_lab.cli.service.signals import ENDING
    from streamweave_lab.cli.service.start_notes import StartNotes
    from streamweave_lab.ops.logs.logs import service_log
    from streamweave_lab.ops.logs.settings import VARIABLE
    from streamweave_lab.ops.preflight import BusyStoreProblem
    from streamweave_lab.ops.service_store import continue_in
    from streamweave_lab.ops.systemd import starting

    with ExitStack() as undo, ExitStack() as loading:
        loading.enter_context(starting())
        notes = undo.enter_context(StartNotes(options["checkpoint"], records=bool(_record(options))))
        target = load(spec, config_class)
        store = None
        if options["checkpoint"] is not None:
            if resume_from(options):
                continue_in(options["checkpoint"])
            store = store_at(options["checkpoint"], options["keep"] or KEEP)
            undo.callback(store.close)
        graph, found = load_and_validate(target, file, config_class, store, resume_from(options))
        notes.loaded("" if graph is None else graph.name, found.config)
        problems = tuple(problem for problem in found.problems if not isinstance(problem, BusyStoreProblem))
        if graph is None or problems:
            raise ConfigError(str(file if file and found.config is None else target.spec), problems)
        # A service logs as its configuration says, but in a terminal JSON must be asked for.
        in_terminal = sys.stderr.isatty() and VARIABLE not in os.environ
        log_source = "--log" if options["log"] else f"environment {VARIABLE}"
        log = service_log(found.config, None if in_terminal else sys.stderr, source=log_source)
        if log is not None:
            undo.callback(log.close)
        on_workers = options["workers"] is not None or options["cluster"] is not None
        if on_workers and target.module.__name__.startswith("file_"):  # no worker could import it by that name
            with suppress(ImportError):  # the start names the missing extra
                import_module("cloudpickle").register_pickle_by_value(target.module)
        headless = Headless(
            graph,
            found.config,
            store,
            checkpoint_every=options["checkpoint_every"],
            resume=resume_from(options),
            allow_changed=options["allow_changed"],
            serving=_serving(options),
            drain_timeout=options["drain_timeout"],
            history=options["history"],
            watch_config=options["watch_config"],
            verify=options["verify"] or 0.0,
            on_term=options["on_term"],
            collector=options["collector"],
            at_end=options["at_end"],
            workers=options["workers"],
            cluster=options["cluster"],
            shards=options["shards"],
            record=_record(options),
            drain_warning=_drain_warning(graph, options),
        )
        console = _console(log)
        loading.close()
        ended = asyncio.run(headless.run(console))
    for number in ENDING:  # another signal must not change the exit code, which says how the run ended
        atexit.register(signal.signal, number, signal.SIG_IGN)
    if not console.quiet:
        say(sentence(ended.status()), err=True)
    sys.exit(exit_code(ended.status(), to_end=options["to_end"]))


def _drain_warning(graph: Graph, options: dict[str, Any]) -> str:
    """Return a sentence if a restart would change results, and nobody has chosen that; otherwise ""."""
    from streamweave_lab.graph.cut_short import cut_short_by_drain, is_known_to_end

    nodes = cut_short_by_drain(graph)
    if chosen_on_term() or not nodes or options["checkpoint"] is None or is_known_to_end(graph):
        return ""
    return (
        f"warning: SIGTERM drains this run, so at each restart {', '.join(nodes)} will send unfinished results; "
        f"add --on-term suspend to keep windows and timers open, or --on-term drain if you want that"
    )


def _serving(options: dict[str, Any]) -> Serving | None:
    if options["serve"] is None:
        return None
    from streamweave_lab.cli.service.service import Serving, create_token_file

    (host, port), token_file = options["serve"], options["token_file"]
    created = token_file is not None and create_token_file(token_file)
    return Serving(host, port, token_file, options["tls_cert"], options["tls_key"], created, options["allow_host"])


def _console(log: Log | None) -> Console:
    """Return a console on stderr. It prints nothing if JSON lines go there."""
    from rich.console import Console

    return Console(stderr=True, quiet=log is not None and log.sink is sys.stderr and log.level != "off")


__all__ = ["check_options", "config_class_of", "load_and_validate", "resume_from", "run", "run_options"]
