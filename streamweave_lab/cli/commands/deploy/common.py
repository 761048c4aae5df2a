"""The options and steps that the commands of `deploy` share.

`load_deployment` loads and checks the graph. `write` and `advise` give out the files and the notes.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import click

from streamweave_lab.cli.bundle.data import files_at
from streamweave_lab.cli.bundle.folder import CONFIG, MANIFEST, TARGET, Manifest, read_manifest, working_in
from streamweave_lab.cli.bundle.uses import Uses, watching
from streamweave_lab.cli.load_graph import blame_user_code, load
from streamweave_lab.cli.options import Seconds, WholeSeconds, chosen_on_term, on_term_option, stacked
from streamweave_lab.cli.output import say
from streamweave_lab.config.fields import leaves
from streamweave_lab.config.model import Config
from streamweave_lab.engine.reconfigure.fitting import misfits
from streamweave_lab.errors import ConfigError
from streamweave_lab.ops.deploy.config_file import placeholder_secrets, read_config_file
from streamweave_lab.ops.deploy.deployment import PORT, Deployment, deployment_of, endless_collects
from streamweave_lab.ops.deploy.folder import other_files, write_files
from streamweave_lab.ops.deploy.shutdown import ShutdownTimes

_DEFAULT_TIMES = ShutdownTimes()


def bundle_at(target: str) -> Path | None:
    """Return the folder that the argument GRAPH names; None if it names a module, which may be a folder too."""
    folder = Path(target)
    return folder if folder.is_dir() and (not target.isidentifier() or (folder / MANIFEST).exists()) else None


def _folder_for_files(context: click.Context, option: click.Parameter, given: Path | None) -> Path:
    """Return the value of --to, or its default. Without the option, click has read GRAPH before."""
    if given:
        return given
    if bundle := bundle_at(context.params.get("target") or os.devnull):
        return bundle / str(context.command.name)
    raise click.MissingParameter(ctx=context, param=option)


target_options = stacked(
    click.argument("target", metavar="GRAPH"),
    click.option(
        "--to",
        "folder",
        type=click.Path(path_type=Path, file_okay=False),
        callback=_folder_for_files,
        help="Write into this folder; default: one inside the bundle. Files of an earlier call are replaced.",
    ),
    click.option("--config-class", metavar="NAME", help="The Config class, if the graph does not say which."),
    click.option("--name", help="The name of the deployment; default: the graph's name."),
    click.option(
        "--port",
        type=click.IntRange(1, 65535),
        default=PORT,
        show_default=True,
        help="The port for probes, metrics and controls.",
    ),
)
"""Adds the options of all three commands."""


service_options = stacked(
    click.option(
        "--config",
        "settings",
        type=click.Path(path_type=Path, dir_okay=False),
        help="The configuration file to deploy. It must not contain secrets.",
    ),
    click.option(
        "--drain-timeout",
        type=Seconds(),
        default=_DEFAULT_TIMES.drain,
        show_default=True,
        metavar="SECONDS",
        help="How long a drain may take before the remaining items are dropped.",
    ),
    on_term_option("suspend, or drain if all sources are known to end and GRAPH is not a bundle"),
    click.option(
        "--secret",
        "logins",
        multiple=True,
        metavar="NAME",
        help="Also pass this secret of a server, such as kafka.password. Can be repeated.",
    ),
    click.option(
        "--checkpoint-timeout",
        type=Seconds(),
        default=_DEFAULT_TIMES.checkpoint,
        show_default=True,
        metavar="SECONDS",
        help="How long the last checkpoint may take.",
    ),
    click.option(
        "--margin",
        type=Seconds(),
        default=_DEFAULT_TIMES.margin,
        show_default=True,
        metavar="SECONDS",
        help="How long the process itself needs to exit.",
    ),
    click.option(
        "--grace",
        type=WholeSeconds(1),
        metavar="SECONDS",
        help="Time from the signal to the kill; default, and least: just over the sum of the times above.",
    ),
    click.option(
        "--startup",
        type=WholeSeconds(1),
        default=300,
        show_default=True,
        metavar="SECONDS",
        help="How long it may take to restore the last checkpoint and start.",
    ),
)
"""Adds the options of commands that deploy a process."""


def load_deployment(target: str, options: Mapping[str, Any], *, pre_stop: int) -> tuple[Deployment, dict[str, Any]]:
    """Load the graph, and return its Deployment and the options that this has not used up.

    `pre_stop` is the number of seconds that Kubernetes waits before it sends SIGTERM.
    """
    remaining = dict(options)
    del remaining["on_term"]  # `chosen_on_term` reads it below, and gives None if the user left it out
    shutdown = ShutdownTimes(
        drain=remaining.pop("drain_timeout"),
        checkpoint=remaining.pop("checkpoint_timeout"),
        pre_stop=pre_stop,
        margin=remaining.pop("margin"),
    )
    bundle, uses = bundle_at(target), Uses()
    absolute = bundle and bundle.resolve()
    with opened(target, remaining.pop("settings"), remaining.pop("config_class")) as (spec, path, manifest):
        with watching(uses):
            loaded = load(spec, manifest.config_class)
        config_type = loaded.config_class(manifest.config_class, file=path)
        config_file = None if path is None else read_config_file(path, config_type)
        config = with_placeholders(config_type, path) if path or loaded.takes_config else _defaults(config_type)
        with watching(uses):
            graph = loaded.graph(config)
        if config and (problems := misfits(graph, config)):
            raise ConfigError(str(path or target), problems)
        with blame_user_code(loaded.spec):
            uses.add_graph(graph, config, loaded.source)
        inputs = {place: who for place, who in uses.read.items() if not absolute or not _is_in(absolute, place, uses)}
    deployment = deployment_of(
        graph,
        spec,
        name=remaining.pop("name"),
        shutdown=shutdown,
        config=config_file,
        config_class=config_type,
        class_name=manifest.config_class,
        port=remaining.pop("port"),
        on_term=chosen_on_term() or ("suspend" if bundle else None),
        logins=(*remaining.pop("logins"), *manifest.secrets),  # the option --secret
    )
    advise(*(f"warning: {warning}" for warning in (*endless_collects(graph), *uses.hints)))
    required = [name for name, is_required in manifest.variables.items() if is_required]
    variables = manifest.variables | uses.variables | dict.fromkeys(required, True)
    return replace(
        deployment, inputs=inputs, variables=variables, bundle=bundle, extras=manifest.extras, python=manifest.python
    ), remaining


@contextmanager
def opened(target: str, path: Path | None, class_name: str | None) -> Iterator[tuple[str, Path | None, Manifest]]:
    """Yield where the graph and its configuration file are, and a manifest that has the name of its Config class.

    The graph of a bundle is loaded among a copy of its data, as in the service. So it leaves no files in the bundle.
    """
    if (bundle := bundle_at(target)) is None:
        yield target, path, Manifest(config_class=class_name)
        return
    manifest, path = read_manifest(bundle), (path or bundle / CONFIG).absolute()
    manifest.config_class = class_name or manifest.config_class
    with TemporaryDirectory(ignore_cleanup_errors=True) as folder, working_in(Path(folder), bundle):
        yield TARGET, path, manifest


def _is_in(bundle: Path, place: Path, uses: Uses) -> bool:
    """Return whether a bundle, or the copy of its data in the current folder, has all that is read at a place."""
    is_inside = any(map(place.resolve().is_relative_to, (bundle, Path.cwd())))
    return is_inside and place not in uses.followed and bool(files_at(place))


def _defaults(config_type: type[Config]) -> Config | None:
    """Return the settings of a service without a file. Raises: ConfigError if it could not start with them."""
    try:
        return with_placeholders(config_type)
    except ConfigError as error:
        if not any(leaf.info.is_required() and not leaf.secret for leaf in leaves(config_type)):
            return None  # the class has refused the placeholder of a secret
        raise ConfigError(error.source, tuple(f"{each}; give --config FILE" for each in error.problems)) from None


def with_placeholders(config_type: type[Config] | None, path: Path | None = None) -> Config | None:
    """Return the configuration with placeholders for secrets, which are not known here."""
    return None if config_type is None else config_type.load(path, environ=placeholder_secrets(config_type))


def write(folder: Path, files: Mapping[str, str]) -> None:
    """Write the files, given as text by name, print their paths, and warn of other files in the folder."""
    for path in write_files(folder, files):
        say(path)
    if others := other_files(folder, files):
        names = ", ".join(path.name for path in others)
        advise(f"note: {folder} also has {names}, which this call did not write; remove them if an earlier one did")


def advise(*lines: str) -> None:
    """Print notes and next steps on stderr, because stdout has the list of files."""
    for line in lines:
        say(line, err=True)
