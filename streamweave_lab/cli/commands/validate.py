"""The command `streamweave-lab validate`: find everything that would keep `run` from starting, and change nothing.

It takes the options of `run`. The result is a `Validation`, which sorts the problems into three layers:

- `correct`: the configuration cannot be parsed, or has wrong values;
- `topology`: the graph cannot be loaded, or does not fit the configuration;
- `environment`: files, the checkpoint store and its state, ports or tokens.

`unchecked` names the layers that could not be checked, because of a problem in another. `as_cli_options` rewrites an
error message so that it names the command's options instead of Python arguments.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from streamweave_lab.cli.commands.run_options import check_options, resume_from, run_options
from streamweave_lab.cli.errors import as_cli_options, code_of
from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.options import SPEC, config_options, graph_argument, json_option
from streamweave_lab.cli.output import put_json, say
from streamweave_lab.errors import ConfigError, StateError, StreamweaveError
from streamweave_lab.helpers.extras import needing

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.ops.preflight import Validation
    from streamweave_lab.state.store import Checkpoint, Store


@click.command(
    help=f"""Find everything that would keep a graph from running, without starting or changing anything.

This checks the configuration, whether it fits the graph, and the surroundings: files, stores, ports and tokens. {SPEC}
The options are the same as for `run`.

Exit codes: 0 nothing is wrong; 78 something is wrong; 75 only something that may pass, such as a port or a store that
another run is using. So expect 75 while the same graph is running.
"""
)
@graph_argument
@config_options
@run_options
@json_option
def validate(spec: str, file: Path | None, config_class: str | None, as_json: bool, **options: Any) -> None:
    """Validate a graph."""  # `--help` shows the text above
    check_options(options)
    name, validation = _load_and_check(spec, file, config_class, options)
    option_problems = tuple(_problems_of_options(spec, name, validation, file, options))
    validation = replace(validation, environment=(*validation.environment, *option_problems))
    if as_json:
        layers = ("correct", "topology", "environment", "notes", "unchecked")
        put_json({"ok": validation.ok, **{layer: list(getattr(validation, layer)) for layer in layers}})
    else:
        say(as_cli_options(str(validation)))
    sys.exit(Exit(validation.exit_code))


def _load_and_check(
    spec: str, file: Path | None, config_class: str | None, options: dict[str, Any]
) -> tuple[str | None, Validation]:
    """Return the name of the graph, if it can be loaded, and what is wrong with it."""
    from streamweave_lab.cli.commands.run import load_and_validate
    from streamweave_lab.cli.find_store import store_at
    from streamweave_lab.cli.load_graph import load
    from streamweave_lab.config.messages import TransientProblem
    from streamweave_lab.ops.preflight import Validation

    try:
        store = None if options["checkpoint"] is None else store_at(options["checkpoint"])
        graph, validation = load_and_validate(
            load(spec, config_class),
            file,
            config_class,
            store,
            resume_from(options),
            options["serve"],
            options["standby"],
        )
        if graph is not None and validation.ok:
            validation = replace(validation, environment=tuple(_problems_of_state(graph, validation, store, options)))
        name = None if graph is None else graph.name
        return name, validation
    except ConfigError as error:
        return None, Validation(correct=error.problems, unchecked=("topology", "environment"))
    except StreamweaveError as error:
        syntax_problems = _syntax_problems(file)
        problem = as_cli_options(str(error))
        if code_of(error) is Exit.TRY_AGAIN:
            problem = TransientProblem(problem)  # marks it as one that may pass by itself
        if isinstance(error, StateError) or isinstance(error.__cause__, OSError):  # the store or a file is at fault
            return None, Validation(correct=syntax_problems, environment=(problem,), unchecked=("correct", "topology"))
        return None, Validation(correct=syntax_problems, topology=(problem,), unchecked=("correct", "environment"))


def _problems_of_state(
    graph: Graph, validation: Validation, store: Store | None, options: dict[str, Any]
) -> Iterator[str]:
    """Yield why `run` would refuse the stored state, or could not divide the graph among workers."""
    from streamweave_lab.cluster.start import planned_shards
    from streamweave_lab.launch.resume import rehearse
    from streamweave_lab.ops.preflight import begins_anew
    from streamweave_lab.state.savepoint_returns import has_gone_back

    # False: from the beginning. True: from the newest checkpoint. Else a checkpoint's id, or a savepoint's name.
    resume = resume_from(options)
    if store is None or begins_anew(graph.name, store, resume):
        resume = False
    elif isinstance(resume, str) and has_gone_back(store, graph.name, resume):
        # An earlier run has returned to this savepoint already. `run` would then continue from the newest checkpoint.
        resume = True
    on_workers = options["workers"] is not None or options["cluster"] is not None
    try:
        # Into how many parallel copies the graph would be divided. This raises if it cannot be divided.
        shards = planned_shards(graph, store, resume, options["shards"]) if on_workers else 0
        if store is None or not resume:
            return
        chosen: Checkpoint | str | None
        if resume is True:
            chosen = None  # `rehearse` then takes the newest
        elif isinstance(resume, str):
            chosen = resume
        else:
            chosen = store.read(graph.name, resume)
        # Restore the state into copies of the nodes, as a trial.
        report = rehearse(
            graph, chosen, config=validation.config, allow_changed=options["allow_changed"], store=store, shards=shards
        )
    except StateError as error:
        yield f"store: {as_cli_options(str(error))}"
        return
    outcomes = set(report.outcomes.values())  # a word for each node
    # The trial also saves each restored state again, and says "differs" if the result is not what it has read. A run
    # makes no such test, and would start regardless.
    only_differs = "differs" in outcomes and "failed" not in outcomes
    if not report.ready and not only_differs:
        yield from (f"state: {as_cli_options(problem)}" for problem in report.problems)


def _syntax_problems(file: Path | None) -> tuple[str, ...]:
    """Return what is wrong with the configuration file, as far as this can be said without its class."""
    from streamweave_lab.config.sources import parse_file

    try:
        if file is not None:
            parse_file(file)
    except ConfigError as error:
        return error.problems
    return ()


def _problems_of_options(
    spec: str, name: str | None, validation: Validation, file: Path | None, options: dict[str, Any]
) -> Iterator[str]:
    """Yield a sentence for each option that `run` would refuse. The store and the port are checked elsewhere."""
    # These are generators, so each does its work, and may raise, only inside the `try` below.
    checks = (
        _token_problems(name or spec, options),
        _certificate_problems(options),
        _history_problems(name, options),
        _log_problems(validation),
        _watch_problems(file, options),
    )
    for check in checks:
        try:
            yield from check
        except StreamweaveError as error:
            yield as_cli_options(str(error))


def _watch_problems(file: Path | None, options: dict[str, Any]) -> Iterator[str]:
    if options["watch_config"]:
        if file is None:
            yield "--watch-config: there is no file to watch; give one with --config FILE"
        with needing("watching configuration files", "ops", "watchfiles"):
            import watchfiles  # noqa: F401 - `run` will need it


def _token_problems(name: str, options: dict[str, Any]) -> Iterator[str]:
    if options["serve"] is None:
        return
    from streamweave_lab.http.server.server import token_for
    from streamweave_lab.ops.preflight import writable  # yields why a path cannot be written

    host, _port = options["serve"]
    file = options["token_file"]
    if file is not None and not file.exists():  # `run` creates it
        yield from (f"--token-file {file}: {problem}" for problem in writable(file))
    else:
        token_for(name, host, token=None, token_file=file)  # raises if the token is unreadable, or needed and missing


def _certificate_problems(options: dict[str, Any]) -> Iterator[str]:
    if options["tls_cert"] is not None:
        from streamweave_lab.http.server.certificate import certificate_of

        certificate_of(options["tls_cert"], options["tls_key"])
    yield from ()  # a generator like the other checks, although this one only raises


def _history_problems(name: str | None, options: dict[str, Any]) -> Iterator[str]:
    path: Path | None = options["history"]
    if path is None:
        return
    from streamweave_lab.ops.config.journal import Journal
    from streamweave_lab.ops.preflight import writable  # yields why a path cannot be written

    # `made`: the folder may be missing, because `run` creates it.
    yield from (f"--history {path}: {problem}" for problem in writable(path, made=True))
    if path.is_file():
        Journal(path, graph=name).check()  # raises if a run could not continue the file


def _log_problems(validation: Validation) -> Iterator[str]:
    from streamweave_lab.ops.logs.settings import VARIABLE, find_settings, parse_settings
    from streamweave_lab.ops.preflight import writable  # yields why a path cannot be written

    from_environment = os.environ.get(VARIABLE)  # `--log` sets it too
    settings = parse_settings(from_environment) if from_environment else find_settings(validation.config)
    if settings is not None and settings.path is not None and settings.level != "off":
        yield from (f"log: {problem}" for problem in writable(settings.path))
