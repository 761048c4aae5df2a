"""The commands `streamweave-lab config`: show, set, diff, history and rollback. And `streamweave-lab preview`.

Most work in two ways. Given a GRAPH or a FILE, they read files on this machine. Otherwise they ask the run at --url
over HTTP. Settings have dotted names, such as "sink.path", and only "live" ones can change during a run. `Exit.DRAINED`
is 0, the code for success.
"""

from __future__ import annotations

import asyncio
import json
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.main import LazyGroup
from streamweave_lab.cli.options import (
    Seconds,
    assignment,
    change_options,
    config_options,
    get_json,
    json_option,
    process_options,
    remote_run,
)
from streamweave_lab.cli.output import put_json, put_table, say, settings, when
from streamweave_lab.config.layers import place_of
from streamweave_lab.engine.previewing.arguments import MOST_ITEMS, MOST_SECONDS, USUAL_ITEMS, USUAL_SECONDS
from streamweave_lab.errors import ConfigError
from streamweave_lab.helpers.masking.hiding import hide_in_values

if TYPE_CHECKING:
    from streamweave_lab.config.diff import Plan
    from streamweave_lab.config.model import Config
    from streamweave_lab.engine.previewing.answer import Preview
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.http.client.remote_run import RemoteRun

_optional_graph = click.argument("spec", metavar="[GRAPH]", required=False)


@click.group(cls=LazyGroup)
def config() -> None:
    """Show, set, compare and roll back configurations.

    `show` and `diff` take a GRAPH (module:name, file.py:name or notebook.ipynb:name) with --config, or the --url of a
    run.
    """


@config.command()
@_optional_graph
@config_options
@process_options
@json_option
def show(
    spec: str | None,
    file: Path | None,
    config_class: str | None,
    url: str | None,
    token_file: Path | None,
    ca: Path | None,
    as_json: bool,
) -> None:
    """Show each setting with its value and source. Settings marked "live" can change during a run.

    With GRAPH: the settings that a run of it would get from --config and the environment. Otherwise: those of the run
    at --url.
    """
    notes = list[str]()  # about settings that only a file can set, or that something overrides
    if spec is None:
        document = asyncio.run(get_json(url, token_file, ca, "/config"))
    else:
        from streamweave_lab.config.model import live_fields_of, overridden_in
        from streamweave_lab.config.sources import only_in_files

        _, loaded = _load(spec, file, config_class)
        notes = [*only_in_files(type(loaded)), *overridden_in(loaded)]
        document = {
            "schema_version": loaded.schema_version,
            "sha256": loaded.fingerprint(),
            "values": hide_in_values(loaded.public()),
            "sources": loaded.provenance(),  # where each value came from
            "live": sorted(set(live_fields_of(loaded))),
        }
    if as_json:
        put_json(document)
        return
    rows = [
        (name, value, place_of(name, document["sources"]), "live" if name in document.get("live", ()) else "")
        for name, value in settings(document["values"])  # pairs of a dotted name and a value
    ]
    if not rows:
        say("there are no settings, and nothing is tuned")
        return
    put_table(("setting", "value", "from", ""), rows)
    for note in notes:
        say(f"note: {note}")


@config.command("set")
@click.argument("words", metavar="NAME=VALUE...", nargs=-1, required=True)
@change_options
def set_values(
    words: tuple[str, ...],
    url: str | None,
    token_file: Path | None,
    ca: Path | None,
    why: str,
    verify: float | None,
    strict: bool,
    as_json: bool,
) -> None:
    """Change live settings of a run, as in `config set least=0`. It applies all changes or none.

    Lists and tables are JSON. No file is written, so the values last until a run begins anew, or its start states
    others. Exit codes: 0 applied, 78 refused.
    """
    from streamweave_lab.cli.commands.remote import reload_result, request

    texts = _texts_of(words)
    run = remote_run(url, token_file, ca)
    changes = _values_for(run, texts)
    request(run, "configure", as_json, reload_result, changes=changes, why=why, verify=verify, strict=strict)


@click.command()
@click.argument("words", metavar="NAME=VALUE...", nargs=-1, required=True)
@click.option(
    "--items", type=click.IntRange(1, MOST_ITEMS), default=USUAL_ITEMS, show_default=True, help="How many to try."
)
@click.option(
    "--timeout",
    type=Seconds(min=0, min_open=True, max=MOST_SECONDS),
    default=USUAL_SECONDS,
    show_default=True,
    metavar="SECONDS",
    help="Half of it is for waiting for items.",
)
@click.option("--calls", is_flag=True, help="Really make the calls of async nodes, instead of stopping before them.")
@process_options
@json_option
def preview(
    words: tuple[str, ...], url: str | None, token_file: Path | None, ca: Path | None, as_json: bool, **limits: Any
) -> None:
    """Show what other settings would do to the next items of a run, as in `preview least=0 rows.lag=70s`.

    Nothing is written, and the run goes on as it is. Exit codes: 0 shown, 70 the rows are incomplete or nothing could
    be tried, 78 the settings would be refused.
    """
    from streamweave_lab.cli.commands.remote import request

    texts = _texts_of(words)
    run = remote_run(url, token_file, ca)
    request(run, "preview", as_json, _preview_result, change=_values_for(run, texts), **limits)


def _preview_result(answer: Preview) -> tuple[str, Exit]:
    return repr(answer), Exit.DRAINED if answer.complete else Exit.FAILED


def _texts_of(words: tuple[str, ...]) -> dict[str, str]:
    texts: dict[str, str] = {}
    for word in words:
        name, text = assignment(word, "least=0", given=texts)
        texts[name] = text
    return texts


def _values_for(run: RemoteRun, texts: dict[str, str]) -> dict[str, Any]:
    in_force = run.status().config
    present = {name: json.loads(value) for name, value in settings(in_force.values if in_force else {})}
    return {name: _value_of(name, text, present.get(name)) for name, text in texts.items()}


@config.command()
@_optional_graph
@config_options
@click.option(
    "--against",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="Compare with this file; default: with the defaults.",
)
@process_options
@json_option
def diff(
    spec: str | None,
    file: Path | None,
    config_class: str | None,
    against: Path | None,
    url: str | None,
    token_file: Path | None,
    ca: Path | None,
    as_json: bool,
) -> None:
    """Show which settings would change, and which changes need a restart.

    With GRAPH: compare --against with --config. Otherwise: what a reload would change in the run at --url.

    Exit codes: 0 a run can apply the changes, 78 it would refuse them.
    """
    if spec is None:
        run = remote_run(url, token_file, ca)
        plan: Plan = run.ask("plan").result()  # what a reload would change
    else:
        from streamweave_lab.config.diff import plan as compare
        from streamweave_lab.engine.reconfigure.fitting import plan_for_graph, with_node_names

        graph, new = _load(spec, file, config_class)
        # Without a file and with an empty environment, `load` returns the defaults.
        old = type(new).load(against) if against else type(new).load(environ={})
        if graph is None:
            plan = compare(old, new)
        else:
            plan = plan_for_graph(graph, old, new, compare(with_node_names(graph, old), new))
    if as_json:
        put_json({"changes": plan.changes, "refused": plan.refused, "notes": plan.notes})
    else:
        say(str(plan))
    sys.exit(Exit.BAD_CONFIG if plan.refused else Exit.DRAINED)


@config.command()
@click.argument("journal", metavar="[FILE]", type=click.Path(path_type=Path), required=False)
@process_options
@json_option
def history(journal: Path | None, url: str | None, token_file: Path | None, ca: Path | None, as_json: bool) -> None:
    """List the configuration versions of a run, newest first: when, by whom, why, and with what outcome.

    With FILE: read them from the file of `run --history FILE`. The run need not exist any more.
    """
    if journal is not None:
        versions = _saved_versions(journal)
    else:
        versions = asyncio.run(get_json(url, token_file, ca, "/config/history"))["versions"]
    if as_json:
        put_json(versions)
        return
    if not versions:
        say(
            "no versions: the run has no configuration, and has not been tuned"
            if journal is None
            else "no versions yet"
        )
        return
    rows = [
        (each["version"] or "-", when(each["at"]), each["outcome"].replace("_", " "), each["who"], _summary(each))
        for each in versions
    ]
    put_table(("version", "when", "outcome", "who", "what"), rows, right=("version",))


@config.command()
@click.argument("version", type=click.IntRange(min=1), required=False)
@change_options
def rollback(
    version: int | None,
    url: str | None,
    token_file: Path | None,
    ca: Path | None,
    why: str,
    verify: float | None,
    strict: bool,
    as_json: bool,
) -> None:
    """Return to the settings of an earlier VERSION, or of the previous one. This makes a new version.

    Each call without VERSION goes one step further back. Exit codes: 0 applied, 78 refused.
    """
    from streamweave_lab.cli.commands.remote import reload_result, request

    # `request` waits for the answer, prints it as `reload_result` words it, and exits.
    request(
        remote_run(url, token_file, ca),
        "rollback",
        as_json,
        reload_result,
        version=version,
        why=why,
        verify=verify,
        strict=strict,
    )


def _load(spec: str, file: Path | None, config_class: str | None) -> tuple[Graph | None, Config]:
    """Return the graph `spec`, and the configuration that a run of it would get from `file` and the environment.

    The graph is None if it is not needed to check tuning: a function that builds it may work only where it is deployed.
    """
    from streamweave_lab.cli.load_graph import load
    from streamweave_lab.config.tuning import tuned_values
    from streamweave_lab.engine.reconfigure.fitting import misfits, with_node_names

    target = load(spec, config_class)
    # Without a `file`, this would overlook a class that has required settings. It never reads the file, so any will do.
    loaded = target.config_class(config_class, file=file or Path()).load(file)
    if target.takes_config and not tuned_values(loaded):
        return None, loaded
    graph = target.graph(loaded)
    loaded = with_node_names(graph, loaded)
    if problems := misfits(graph, loaded):
        raise ConfigError(str(file or spec), problems)
    return graph, loaded


def _value_of(name: str, text: str, present: object) -> Any:
    """Return what `text` means for a setting whose value is `present`. Raises: UsageError for a secret."""
    from streamweave_lab.config.secrets import MASK

    if present == MASK:
        raise click.UsageError(
            f"{name} is a secret, and other users can read a command line; change its file and reload"
        )
    if isinstance(present, str) or (present is None and not text.startswith(("[", "{", '"'))):
        return None if present is None and text == "null" else text  # the run converts it if it must be a number
    with suppress(ValueError, RecursionError):
        return json.loads(text, parse_constant=str)  # JSON cannot carry NaN; as a text it gets the run's refusal
    return text


def _saved_versions(path: Path) -> list[dict[str, Any]]:
    """Return the versions in a file of `run --history`, in the form in which a run sends them."""
    from streamweave_lab.ops.config.journal import Journal

    if not path.exists():
        raise ConfigError(str(path), ("there is no such file; name the one that was given to `run --history`",))
    return [hide_in_values(each.public()) for each in Journal(path, graph=None).versions()]  # of whichever graph


def _summary(version: dict[str, Any]) -> str:
    """Return the last column of `history`: what a version changed, remarks, and the reason that was given."""
    changes = [f"{each['field']}: {each['old']!r} → {each['new']!r}" for each in version["changes"]]
    restored = [f"as version {version['restores']}"] if version.get("restores") else []
    why = f"({version['why']})" if version["why"] else ""
    details = "; ".join([*restored, *changes, *version["notes"]])
    return " ".join(part for part in (details, why) if part)
