"""The options of `streamweave-lab deploy kubernetes --cluster`, which runs one graph on several pods.

The graph is then divided into "shards": copies that each handle a part of the keys, and that move between the worker
pods. `cluster_options` adds the options to the command, and `take_cluster` collects their values in a `ClusterSize`,
whose fields have the same names.
"""

from __future__ import annotations

from dataclasses import fields
from typing import Any

import click
from click.core import ParameterSource

from streamweave_lab.cli.options import WholeSeconds, stacked
from streamweave_lab.errors import ConfigError
from streamweave_lab.ops.deploy.kubernetes.cluster import ClusterSize

_DEFAULT = ClusterSize()
cluster_options = stacked(
    click.option(
        "--cluster",
        is_flag=True,
        help="Run the graph on several pods, with its state in PostgreSQL: write a coordinator, a Dask scheduler and "
        "workers. --cpu is for each worker.",
    ),
    click.option(
        "--standby",
        is_flag=True,
        help="With --cluster: write two coordinators, of which one waits to take over. SIGTERM then suspends.",
    ),
    click.option(
        "--workers",
        type=click.IntRange(1),
        default=_DEFAULT.workers,
        show_default=True,
        metavar="N",
        help="With --cluster: the least number of workers.",
    ),
    click.option(
        "--max-workers",
        type=click.IntRange(1),
        default=_DEFAULT.max_workers,
        show_default=True,
        metavar="N",
        help="With --cluster: the greatest number of workers. An autoscaler adds them when the graph is behind.",
    ),
    click.option(
        "--shards",
        type=click.IntRange(1),
        metavar="N",
        help="With --cluster: among how many shards to divide the graph; default: 16, or as before.",
    ),
    click.option(
        "--target-backlog",
        type=click.IntRange(0),
        default=_DEFAULT.target_backlog,
        show_default=True,
        metavar="ITEMS",
        help="With --cluster: add workers if more items wait outside for each of them; 0: ignore the backlog.",
    ),
    click.option(
        "--target-lag",
        type=WholeSeconds(0),
        default=_DEFAULT.target_lag,
        show_default=True,
        metavar="SECONDS",
        help="With --cluster: add workers if the graph is further behind in event time; 0: ignore the lag.",
    ),
)
"""Adds --cluster, and the options that need it."""

_NO_VOLUME = "the state is in PostgreSQL, not on a volume; leave this option out"
_ONLY_ONE_POD = {
    "job": "the workers would stay after the graph has finished; leave out --job, or leave out --cluster",
    "volume": _NO_VOLUME,
    "storage_class": _NO_VOLUME,
}
"""The command's other options that make no sense with --cluster, each with its error message."""


def take_cluster(options: dict[str, Any]) -> ClusterSize | None:
    """Remove the options of `cluster_options` from `options`, and return them as a ClusterSize; None without --cluster.

    Raises: ConfigError if an option was given that needs --cluster, or that makes no sense with it.
    """
    context = click.get_current_context()
    typed_by_user = [
        name
        for name, value in options.items()
        if context.get_parameter_source(name) is ParameterSource.COMMANDLINE
        if value is not False  # --no-job fits everything
    ]
    is_cluster = options.pop("cluster")
    cluster_values = {field.name: options.pop(field.name) for field in fields(ClusterSize)}
    needing_cluster = dict.fromkeys(cluster_values, "needs --cluster; add it, or leave this option out")
    problem_by_option = _ONLY_ONE_POD if is_cluster else needing_cluster
    if problems := tuple(
        f"--{name.replace('_', '-')}: {problem_by_option[name]}" for name in typed_by_user if name in problem_by_option
    ):
        raise ConfigError("the options", problems)
    return ClusterSize(**cluster_values) if is_cluster else None
