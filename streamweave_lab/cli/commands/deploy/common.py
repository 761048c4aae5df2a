"""The options and steps that the commands of `deploy` share.

`load_deployment` loads and checks the graph. `write` and `advise` give out the files and the notes.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click

from streamweave_lab.cli.load_graph import load
from streamweave_lab.cli.options import Seconds, WholeSeconds, chosen_on_term, on_term_option, stacked
from streamweave_lab.cli.output import say
from streamweave_lab.config.model import Config
from streamweave_lab.engine.reconfigure.fitting import misfits
from streamweave_lab.errors import ConfigError
from streamweave_lab.ops.deploy.config_file import placeholder_secrets, read_config_file
from streamweave_lab.ops.deploy.deployment import PORT, Deployment, deployment_of
from streamweave_lab.ops.deploy.folder import other_files, write_files
from streamweave_lab.ops.deploy.shutdown import ShutdownTimes

_DEFAULT_TIMES = ShutdownTimes()


target_options = stacked(
    click.argument("target", metavar="GRAPH"),
    click.option(
        "--to",
        "folder",
        type=click.Path(path_type=Path, file_okay=False),
        required=True,
        help="Write into this folder. Files of an earlier call are replaced.",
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
    on_term_option("suspend, or drain if all sources are known to end"),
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
    path = remaining.pop("settings")  # the option --config
    class_name = remaining.pop("config_class")
    loaded = load(target, class_name)
    config_type = loaded.config_class(class_name, file=path)
    config = None if path is None else read_config_file(path, config_type)
    graph = loaded.graph(with_placeholders(config_type, path)) if loaded.takes_config else loaded.graph()
    if path is not None and (
        problems := misfits(graph, config_type.load(path, environ=placeholder_secrets(config_type)))
    ):
        raise ConfigError(str(path), problems)
    deployment = deployment_of(
        graph,
        target,
        name=remaining.pop("name"),
        shutdown=shutdown,
        config=config,
        config_class=config_type,
        class_name=class_name,
        port=remaining.pop("port"),
        on_term=chosen_on_term(),
        logins=remaining.pop("logins"),  # the option --secret
    )
    return deployment, remaining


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
