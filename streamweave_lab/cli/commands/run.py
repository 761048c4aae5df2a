"""The command `streamweave-lab run`: run a graph in this terminal, or as a service.

The command loads the user's graph and its configuration, opens the checkpoint store, and checks all of them before
anything starts. It then hands over to `Headless`, which runs the graph with signals, progress and an HTTP server. The
exit code says how the run ended. The options are in `run_options.py`. The command `validate` uses the same checks.

Most imports are inside functions, so that `--help` and wrong options get a quick answer.
"""

from __future__ import annotations

import asyncio
import atexit
import os
import signal
import sys
from contextlib import ExitStack, suppress
from dataclasses import replace
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from streamweave_lab.cli.commands.run_options import (
    check_options,
    go_back_argument,
    record_argument,
    resume_from,
    run_options,
)
from streamweave_lab.cli.find_store import KEEP, store_at
from streamweave_lab.cli.options import (
    SPEC,
    chosen_on_term,
    config_options,
    graph_argument,
)
from streamweave_lab.cli.output import say
from streamweave_lab.config.strict import verify_seconds
from streamweave_lab.errors import ConfigError
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.ops.logs.journal import for_journal

if TYPE_CHECKING:
    from rich.console import Console

    from streamweave_lab.cli.load_graph import NamedGraph
    from streamweave_lab.cli.service.serving import Serving
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.ops.logs.logs import Log
    from streamweave_lab.ops.preflight import Validation
    from streamweave_lab.state.store import Store
    from streamweave_lab.status.document import Status


# --- Loading and checking the graph ---


def load_and_validate(
    target: NamedGraph,
    file: Path | None,
    config_class: str | None,
    store: Store | None = None,
    resume: bool | int | str = False,
    listen: tuple[str, int] | None = None,
    standby: bool = False,
) -> tuple[Graph | None, Validation]:
    """Return the graph and what is wrong with it, its configuration and its surroundings.

    `target` is the user's graph, or a function that builds it. The returned graph is None if that function takes the
    configuration, and the configuration is wrong. A `standby` expects its store to be held. Raises: LoadError.
    """
    from streamweave_lab.ops.preflight import Validation, code_among, validate

    config_type = target.config_class(config_class, file=file)
    try:
        config = config_type.load(file) if target.takes_config else None
    except ConfigError as error:
        return None, Validation(correct=error.problems)  # the field `correct` lists the configuration's problems
    graph = target.graph(config)
    found = validate(graph, config or config_type, None if config else file, store=store, resume=resume, listen=listen)
    if standby:
        found = replace(
            found, environment=tuple(each for each in found.environment if code_among([each]) != "store_held")
        )
    return graph, found


# --- The command ---

EPILOG = """Exit codes: 0 finished, drained or suspended; 3 the end dropped items; 70 failed; 75 could not start now,
try again (with --to-end also: ended before its sources); 78 bad configuration."""


@click.command(
    epilog=EPILOG,
    help=f"""Run a graph until its sources end or a signal ends it.

{SPEC} Of a notebook, only the statements that make the graph are run, and a warning names the others.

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
    from streamweave_lab.cli.bundle.folder import working_in
    from streamweave_lab.cli.exit_codes import exit_code, sentence
    from streamweave_lab.cli.load_graph import load
    from streamweave_lab.cli.service.service import Headless
    from streamweave_lab.cli.service.signals import ENDING
    from streamweave_lab.cli.service.start_notes import StartNotes
    from streamweave_lab.engine.repair.choice import why_no_dead_letters
    from streamweave_lab.ops.logs.logs import service_log
    from streamweave_lab.ops.logs.settings import VARIABLE as LOG_VARIABLE
    from streamweave_lab.ops.preflight import BusyStoreProblem, code_among
    from streamweave_lab.ops.service_store import continue_in
    from streamweave_lab.ops.systemd import starting

    command = _own_words(), Path.cwd()  # before --work-in changes the folder
    with ExitStack() as cleanup, ExitStack() as loading:
        loading.enter_context(starting())  # asks systemd for more time, until `loading` is closed
        kept: list[str] = []
        if options["work_in"]:
            file = file and file.absolute()
            kept = cleanup.enter_context(working_in(options["work_in"], Path.cwd()))
        # Leaves a trace in the log and the store, in case this process ends before its run begins.
        records = bool(record_argument(options)) and not options["standby"]  # the record describes the leader
        notes = cleanup.enter_context(StartNotes(options["checkpoint"], records=records))
        for warning in kept:
            notes.warn(warning)
        target = load(spec, config_class, notes.warn)
        store = None
        if options["checkpoint"] is not None:
            if resume_from(options):
                continue_in(options["checkpoint"])  # a new SQLite store takes over from an earlier folder
            store = store_at(options["checkpoint"], options["keep"] or KEEP)
            cleanup.callback(store.close)
        graph, validation = load_and_validate(
            target, file, config_class, store, resume_from(options), standby=options["standby"]
        )
        notes.loaded("" if graph is None else graph.name, validation.config)
        # The run waits for a store that is locked or unreachable, so the command does not refuse it.
        problems = tuple(problem for problem in validation.problems if not isinstance(problem, BusyStoreProblem))
        if graph is None or problems:
            is_file_wrong = file is not None and validation.config is None
            raise ConfigError(str(file if is_file_wrong else target.spec), problems, code=code_among(problems))
        if options["reprocess"] and (problem := why_no_dead_letters(graph, options["reprocess"])):
            raise click.UsageError(f"--reprocess: {problem}")
        # The log is JSON lines. It goes to stderr by default, except in a terminal where the user has not asked for it.
        in_terminal = sys.stderr.isatty() and LOG_VARIABLE not in os.environ
        log_source = "--log" if options["log"] else f"environment {LOG_VARIABLE}"
        log = service_log(validation.config, None if in_terminal else sys.stderr, source=log_source)
        if log is not None:
            cleanup.callback(log.close)
        on_workers = options["workers"] is not None or options["cluster"] is not None
        # `load` names a module "file_…" if the file's own name is taken or invalid. No worker could import it by that
        # name, so send its code along.
        if on_workers and target.module.__name__.startswith("file_"):
            with suppress(ImportError):  # starting the run will report that cloudpickle is not installed
                import_module("cloudpickle").register_pickle_by_value(target.module)
        headless = Headless(
            graph,
            validation.config,
            store,
            checkpoint_every=options["checkpoint_every"],
            resume=resume_from(options),
            allow_changed=options["allow_changed"],
            serving=_serving(options),
            drain_timeout=options["drain_timeout"],
            history=options["history"],
            watch_config=options["watch_config"],
            verify=verify_seconds(options["verify"], is_strict=options["strict"]),
            on_term=options["on_term"],
            collector=options["collector"],
            at_end=options["at_end"],
            workers=options["workers"],
            cluster=options["cluster"],
            shards=options["shards"],
            record=record_argument(options),
            go_back=go_back_argument(options),
            again=options["again"] or 0,
            reprocess=options["reprocess"],
            command=command,
            standby=options["standby"],
            drain_warning=_drain_warning(graph, options),
        )
        console = _console(log)
        loading.close()
        ended_run = asyncio.run(headless.run(console))
    # Another SIGINT or SIGTERM must not change the exit code, which says how the run ended.
    for number in ENDING:
        atexit.register(signal.signal, number, signal.SIG_IGN)
    status = ended_run.status()
    code = exit_code(status, to_end=options["to_end"])
    if not console.quiet:
        _say_letters(status, has_store=store is not None)
        say(for_journal(sentence(status), "error" if code else "info"), err=True)
    sys.exit(code)


def _say_letters(status: Status, *, has_store: bool) -> None:
    """Say which dead letters an ended run has left."""
    from streamweave_lab.engine.repair.choice import letter_counts

    for name, count in letter_counts(status).items():
        fate = (
            f"a start with --reprocess {name} tries them again" if has_store else "without --checkpoint they are lost"
        )
        if count:
            say(for_journal(f"{name} has {how_many(count, 'dead letter')}; {fate}", "warning"), err=True)


def _own_words() -> list[str]:
    """Return the command line of this process, as one would type it."""
    is_module = sys.argv[0].endswith(".py")  # as after `python -m`
    return list(sys.orig_argv if is_module else sys.argv)


def _drain_warning(graph: Graph, options: dict[str, Any]) -> str:
    """Return a warning if each restart of this service would send unfinished results; otherwise "".

    By default SIGTERM "drains" a run, which closes windows that are still open. That is harmful for a graph with
    endless input that resumes from a checkpoint, unless the user has chosen it with --on-term.
    """
    from streamweave_lab.graph.cut_short import cut_short_by_drain, is_known_to_end

    affected_nodes = cut_short_by_drain(graph)
    if chosen_on_term() or not affected_nodes or options["checkpoint"] is None or is_known_to_end(graph):
        return ""
    names = ", ".join(affected_nodes)
    return (
        f"warning: SIGTERM drains this run, so at each restart {names} will send unfinished results; "
        f"add --on-term suspend to keep windows and timers open, or --on-term drain if you want that"
    )


def _serving(options: dict[str, Any]) -> Serving | None:
    """Return how to serve the run over HTTP, or None without --serve. This creates a missing token file."""
    if options["serve"] is None:
        return None
    from streamweave_lab.cli.service.serving import Serving, create_token_file

    host, port = options["serve"]
    token_file = options["token_file"]
    created = token_file is not None and create_token_file(token_file)
    return Serving(
        host,
        port,
        token_file,
        cert=options["tls_cert"],
        key=options["tls_key"],
        token_created=created,
        hosts=options["allow_host"],
        advertised=options["advertise"],
    )


def _console(log: Log | None) -> Console:
    """Return a console on stderr. It prints nothing if the log goes there too, so that stderr has only JSON lines."""
    from rich.console import Console

    logs_to_stderr = log is not None and log.sink is sys.stderr and log.level != "off"
    return Console(stderr=True, quiet=logs_to_stderr)
