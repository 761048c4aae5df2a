"""The options of `deploy kubernetes --cluster`, which runs a graph on several worker pods, and their checks.

The graph is divided into a fixed number of *shards*: copies that each handle a part of the keys. The shards are spread
over the workers, so more workers than shards are of no use. A Deployment here is the package's description of the
service, not the Kubernetes object.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import PurePosixPath

from streamweave_lab.ops.deploy.deployment import Deployment

_DEFAULT_SHARDS = 16
"""Among how many shards a graph is divided by default."""
_ANSWER_SECONDS = 20.0
"""At a shutdown, workers first finish their items (the drain). If one dies meanwhile, they may answer so much later."""


@dataclass(frozen=True)
class ClusterSize:
    """How many workers run the graph."""

    workers: int = 3
    """The least number."""
    max_workers: int = 9
    """The greatest number. An autoscaler adds workers when the graph is behind."""
    shards: int | None = None
    """Among how many shards to divide the graph; None for as many as its saved state has, or else the default."""
    target_backlog: int = 10_000
    """Workers are added if more unread items than this wait at the sources for each worker; 0 to ignore these."""
    target_lag: int = 60
    """Seconds of event time by which the graph may be behind before workers are added; 0 to ignore this."""
    standby: bool = False
    """Whether a second coordinator waits to take over."""

    @property
    def scales(self) -> bool:
        """Whether the number of workers changes by itself."""
        return self.max_workers > self.workers

    def problems(self, deployment: Deployment) -> Iterator[str]:
        """Yield a sentence with the remedy for everything that would keep the cluster from working."""
        shards = self.shards or _DEFAULT_SHARDS
        if self.max_workers < self.workers:
            yield f"--max-workers {self.max_workers}: must be at least --workers, which is {self.workers}"
        elif self.max_workers > shards:
            yield (
                f"--max-workers {self.max_workers}: only {shards} workers can have a shard; "
                f"give at most {shards}, or more --shards for a graph that has no state yet"
            )
        if self.scales and not (self.target_backlog or self.target_lag):
            yield (
                "without --target-backlog and --target-lag nothing says when to add workers; "
                f"give one of them, or --max-workers {self.workers}"
            )
        # `shutdown.checkpoint` is the seconds for the last checkpoint, after the drain. They must cover late answers.
        if deployment.shutdown.checkpoint < _ANSWER_SECONDS:
            yield (
                f"checkpoint timeout {deployment.shutdown.checkpoint:g} s: workers may answer {_ANSWER_SECONDS:g} s "
                f"after the drain timeout; give at least {_ANSWER_SECONDS:g} s"
            )
        if self.standby and deployment.on_term != "suspend":
            yield "--on-term drain: with --standby, replacing one coordinator would end the run; leave --on-term out"
        if deployment.bundle and not {"cluster", "postgres"} <= {*deployment.extras}:
            yield (
                f"--cluster: the bundle {deployment.bundle} lacks the libraries for it; "
                "run `streamweave-lab bundle` again with --extra cluster --extra postgres"
            )
        if problem := _target_problem(deployment.target):
            yield problem


def worker_files(deployment: Deployment) -> Iterator[str]:
    """Yield a sentence for each sink that writes a file, because workers keep no files."""
    for node, path in deployment.sink_files.items():
        yield (
            f"{node} writes {path} in a worker's pod, where it cannot stay; "
            f"write to a database, or add --mount FOLDER=pvc/NAME with a volume that all workers share"
        )


def _target_problem(target: str) -> str | None:
    """Return a problem if `target` names the graph by a file, as in "app.py:graph"; None if by a module.

    Workers import the graph's functions by the name of their module.
    """
    file_or_module, _, name = target.rpartition(":")
    path = PurePosixPath(file_or_module or target)
    if path.suffix not in (".py", ".ipynb") and len(path.parts) == 1:
        return None
    suggestion = "module:graph"
    if file_or_module and path.suffix == ".py" and not path.is_absolute():
        module = ".".join(path.with_suffix("").parts).lstrip("/.")  # "app/flights.py" becomes "app.flights"
        if module:
            suggestion = f"{module}:{name}"
    return f"graph {target!r}: workers must import it by the name of its module, not from a file; write {suggestion}"
