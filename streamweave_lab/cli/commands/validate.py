"""The commands `streamweave-lab validate` and `draw`."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from streamweave_lab.cli.commands.run import check_options, resume_from, run_options
from streamweave_lab.cli.errors import as_cli_options, code_of
from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.options import SPEC, config_options, graph_argument, json_option
from streamweave_lab.cli.output import put_json, say
from streamweave_lab.errors import ConfigError, StateError, StreamweaveError
from streamweave_lab.extras import needing

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.ops.preflight import Validation
    from streamweave_lab.state.store import Store

FORMS = ("text", "mermaid", "svg")
SUFFIXES = {".svg": "svg", ".mmd": "mermaid", ".mermaid": "mermaid", ".txt": "text"}


@click.command(help=f"""Draw a graph to stdout, or to a file. {SPEC}""")
@graph_argument
@config_options
@click.option("--as", "form", type=click.Choice(FORMS), help="Default: as the file's name ends, or text.")
@click.option(
    "-o", "--output", type=click.Path(path_type=Path), metavar="FILE", help="Write to this file: .svg, .mmd or .txt."
)
def draw(spec: str, file: Path | None, config_class: str | None, form: str | None, output: Path | None) -> None:
    """Draw a graph."""  # `--help` shows the text above
    from streamweave_lab.cli.load_graph import load
    from streamweave_lab.config.sources import parse_file

    if form is None and output is not None and output.suffix and output.suffix.lower() not in SUFFIXES:
        raise click.UsageError(
            f"-o {output}: {output.suffix} is not a known format; use .svg, .mmd or .txt, or say --as"
        )
    target = load(spec, config_class)
    known = target.config_class(config_class) if target.takes_config else None
    if known is None and file is not None:
        parse_file(file)  # this graph needs no configuration, but the user should hear if the file is wrong
    graph = target.graph(known.load(file) if known else None)
    drawn = _drawn(graph, form or SUFFIXES.get(output.suffix.lower() if output else "", "text"))
    if output is None:
        say(drawn)
    else:
        output.write_text(drawn.rstrip("\n") + "\n", encoding="utf-8")


def _drawn(graph: Graph, form: str) -> str:
    return {"text": graph.__str__, "mermaid": graph.mermaid, "svg": graph.svg}[form]()


# --- validate ---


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
    name, found = _validation(spec, file, config_class, options)
    outside = tuple(_problems_of_options(spec, name, found, file, options))
    found = replace(found, environment=(*found.environment, *outside))
    if as_json:
        layers = ("correct", "topology", "environment", "notes", "unchecked")
        put_json({"ok": found.ok, **{layer: list(getattr(found, layer)) for layer in layers}})
    else:
        say(str(found))
    sys.exit(Exit(found.exit_code))


def _validation(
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
        graph, found = load_and_validate(
            load(spec, config_class), file, config_class, store, resume_from(options), options["serve"]
        )
        if graph is not None and found.ok:
            found = replace(found, environment=tuple(_problems_of_state(graph, found, store, options)))
        return None if graph is None else graph.name, found
    except ConfigError as error:
        return None, Validation(correct=error.problems, unchecked=("topology", "environment"))
    except StreamweaveError as error:
        correct = _syntax_problems(file)
        outside = isinstance(error, StateError) or isinstance(error.__cause__, OSError)
        layer = "environment" if outside else "topology"
        others = tuple(each for each in ("correct", "topology", "environment") if each != layer)
        said = as_cli_options(str(error))
        problem: dict[str, Any] = {layer: (TransientProblem(said) if code_of(error) is Exit.TRY_AGAIN else said,)}
        return None, Validation(**{"correct": correct, **problem}, unchecked=others)


def _problems_of_state(graph: Graph, found: Validation, store: Store | None, options: dict[str, Any]) -> Iterator[str]:
    """Yield why `run` would refuse the stored state, or the graph on workers. This reads all state."""
    from streamweave_lab.cluster.start import planned_shards
    from streamweave_lab.launch.resume import rehearse
    from streamweave_lab.ops.preflight import begins_anew
    from streamweave_lab.state.savepoint_returns import has_gone_back

    resume = resume_from(options)
    if store is None or begins_anew(graph.name, store, resume):
        resume = False
    elif isinstance(resume, str) and has_gone_back(store, graph.name, resume):
        resume = True
    on_workers = options["workers"] is not None or options["cluster"] is not None
    try:
        shards = planned_shards(graph, store, resume, options["shards"]) if on_workers else 0
        if store is None or not resume:
            return
        chosen = None if resume is True else resume if isinstance(resume, str) else store.read(graph.name, resume)
        report = rehearse(
            graph, chosen, config=found.config, allow_changed=options["allow_changed"], store=store, shards=shards
        )
    except StateError as error:
        yield f"store: {as_cli_options(str(error))}"
        return
    outcomes = set(report.outcomes.values())
    if not report.ready and ("differs" not in outcomes or "failed" in outcomes):  # a run does not compare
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
    spec: str, name: str | None, found: Validation, file: Path | None, options: dict[str, Any]
) -> Iterator[str]:
    """Yield a sentence for each option that `run` would refuse. The store and the port are checked elsewhere."""
    checks = (_token(name or spec, options), _certificate(options), _history(name, found, options), _log(found))
    for check in checks:
        try:
            yield from check
        except StreamweaveError as error:
            yield as_cli_options(str(error))
    if options["watch_config"]:
        try:
            with needing("watching configuration files", "ops"):
                import watchfiles  # noqa: F401 - `run` will need it
        except StreamweaveError as error:
            yield as_cli_options(str(error))
    if options["watch_config"] and file is None:
        yield "--watch-config: there is no file to watch; give one with --config FILE"


def _token(name: str, options: dict[str, Any]) -> Iterator[str]:
    if options["serve"] is None:
        return
    from streamweave_lab.http.server.server import token_for
    from streamweave_lab.ops.preflight import writable

    (host, _port), file = options["serve"], options["token_file"]
    if file is not None and not file.exists():  # `run` creates it
        yield from (f"--token-file {file}: {problem}" for problem in writable(file))
    else:
        token_for(name, host, None, file)


def _certificate(options: dict[str, Any]) -> Iterator[str]:
    if options["tls_cert"] is not None:
        from streamweave_lab.http.server.connections import certificate_of

        certificate_of(options["tls_cert"], options["tls_key"])
    yield from ()


def _history(name: str | None, found: Validation, options: dict[str, Any]) -> Iterator[str]:
    path: Path | None = options["history"]
    if path is None:
        return
    from streamweave_lab.ops.config.journal import Journal
    from streamweave_lab.ops.preflight import writable

    yield from (f"--history {path}: {problem}" for problem in writable(path, made=True))
    if found.ok and found.config is None:
        yield "--history: the run would have no configuration to save; give one with --config FILE"
    if path.is_file():
        Journal(path, name).check()


def _log(found: Validation) -> Iterator[str]:
    from streamweave_lab.ops.logs.settings import VARIABLE, find_settings, parse_settings
    from streamweave_lab.ops.preflight import writable

    said = os.environ.get(VARIABLE)  # `--log` sets it too
    settings = parse_settings(said) if said else find_settings(found.config)
    if settings is not None and settings.path is not None and settings.level != "off":
        yield from (f"log: {problem}" for problem in writable(settings.path))


__all__ = ["draw", "validate"]
