"""The group `streamweave-lab deploy`, and its command `prometheus`.

The commands that deploy a process have their own files.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click

from streamweave_lab.cli.commands.deploy.common import (
    advise,
    opened,
    target_options,
    with_placeholders,
    write,
)
from streamweave_lab.cli.commands.deploy.kubernetes import kubernetes
from streamweave_lab.cli.commands.deploy.systemd import systemd
from streamweave_lab.cli.load_graph import load
from streamweave_lab.cli.options import WholeSeconds
from streamweave_lab.ops.deploy.deployment import deployment_of


@click.group(commands=[kubernetes, systemd])
def deploy() -> None:
    """Write files for Kubernetes, systemd or Prometheus.

    They are made from the graph and its configuration, which are checked first. If the graph could not start, nothing
    is written. Nothing is applied. Exit codes: 0 written, 78 the graph or an option is wrong.
    """


@deploy.command()
@target_options
@click.option(
    "--target", "targets", multiple=True, metavar="HOST:PORT", help="Where the run is served. Can be repeated."
)
@click.option(
    "--interval",
    type=WholeSeconds(1),
    default=15,
    show_default=True,
    metavar="SECONDS",
    help="Time between two scrapes.",
)
@click.option(
    "--config",
    "settings",
    type=click.Path(path_type=Path, dir_okay=False),
    help="The configuration file, if the graph is made from one.",
)
@click.option(
    "--runbooks", metavar="URL", help="The address of docs/failures.md, so that each alert links to its procedure."
)
def prometheus(target: str, folder: Path, targets: tuple[str, ...], **options: Any) -> None:
    """Write a scrape configuration and alert rules."""
    from streamweave_lab.ops.deploy.alerts import scrape_files

    with opened(target, options["settings"], options["config_class"]) as (spec, path, manifest):
        loaded = load(spec, manifest.config_class)
        config_type = loaded.config_class(manifest.config_class) if loaded.takes_config else None
        graph = loaded.graph(with_placeholders(config_type, path))
    deployment = deployment_of(graph, target, name=options["name"], port=options["port"])
    write(folder, scrape_files(deployment, targets, options["interval"], options["runbooks"]))
    advise(f"check with: promtool check config {folder / 'prometheus.yml'}")
