"""Write the pods of a Dask cluster, and the pod of the coordinator, which runs a graph on it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from streamweave_lab.ops.deploy.kubernetes.pod import (
    HOST,
    PodOptions,
    config_path,
    container,
    escape,
    pod,
    probe,
    run_pod,
    secret_folder,
)
from streamweave_lab.ops.deploy.shutdown import ShutdownTimes

SCHEDULER_PORT = 8786
_HEALTH_PORT = 8787
_CLOSE_SECONDS = 10.0
"""After this time, `dask worker` kills a process that has not ended."""
_LITTLE_CPU = "500m"
"""For pods that only watch the workers."""

_TLS_FOLDER = "/etc/streamweave/tls"
TLS_FILES = ("ca.crt", "tls.crt", "tls.key")
"""The keys of the Secret, as cert-manager writes them."""
_CERTIFICATES = {
    f"COMM__TLS__{role}__{part}": f"{_TLS_FOLDER}/{file}"
    for role in ("SCHEDULER", "WORKER", "CLIENT")
    for part, file in (("CERT", "tls.crt"), ("KEY", "tls.key"))
}
_ONLY_HEALTH = "['distributed.http.health']"
"""Other pages show tasks, or lead to other servers, and need no certificate."""
_SETTINGS = {
    "COMM__REQUIRE_ENCRYPTION": "True",
    "COMM__TLS__CA_FILE": f"{_TLS_FOLDER}/ca.crt",
    **_CERTIFICATES,
    # A shard is a task that runs as long as the graph, and starts again as often as its worker dies.
    "SCHEDULER__ALLOWED_FAILURES": "1000000",
    "SCHEDULER__WORK_STEALING": "False",
    "SCHEDULER__WORKER_TTL": "60s",
    "WORKER__MEMORY__TERMINATE": "False",
    "SCHEDULER__HTTP__ROUTES": _ONLY_HEALTH,
    "WORKER__HTTP__ROUTES": _ONLY_HEALTH,
}
DASK_ENVIRONMENT = [{"name": f"DASK_DISTRIBUTED__{name}", "value": value} for name, value in _SETTINGS.items()]


def scheduler_name(options: PodOptions) -> str:
    """Return the name of the scheduler's Deployment and Service."""
    return f"{options.deployment.name}-scheduler"


def coordinator_pod(options: PodOptions, shards: int | None) -> dict[str, Any]:
    """Return the specification of the pod that runs the graph on the cluster. Its state is in PostgreSQL."""
    scheduler = f"tls://{scheduler_name(options)}:{SCHEDULER_PORT}"
    arguments = options.deployment.arguments(host=HOST, state=None, config=config_path(options))
    arguments = [*map(escape, arguments), "--cluster", scheduler, "--checkpoint", "$(DATABASE_URL)"]
    arguments += [] if shards is None else ["--shards", str(shards)]
    little = replace(options, cpu=_LITTLE_CPU)
    tls = _tls(options)
    environment = [*DASK_ENVIRONMENT, _from_database(options, "DATABASE_URL", "url"), _password(options)]
    code = f"from distributed import Client; Client('{scheduler}', timeout='5m').wait_for_workers(1)"
    wait = container(little, "wait-for-a-worker", ["python"], ["-c", code], DASK_ENVIRONMENT, [tls])
    return {**run_pod(little, arguments, [tls], environment), "initContainers": [wait]}


def scheduler_pod(options: PodOptions) -> dict[str, Any]:
    """Return the specification of the scheduler's pod."""
    arguments = ["scheduler", "--protocol", "tls", "--port", str(SCHEDULER_PORT)]
    arguments += [
        "--preload",
        "streamweave_lab.cluster.dask",
    ]  # else it would import this at the first shard, and stall
    return _dask_pod(replace(options, cpu=_LITTLE_CPU), arguments, DASK_ENVIRONMENT)


def worker_pod(options: PodOptions) -> dict[str, Any]:
    """Return the specification of a worker's pod."""
    # Kubernetes limits the memory. One thread is enough, because shards have a thread of their own.
    arguments = ["worker", f"tls://{scheduler_name(options)}:{SCHEDULER_PORT}", "--nthreads", "1"]
    arguments += ["--memory-limit", "0", "--local-directory", "/tmp"]  # noqa: S108 - of the pod alone
    # Otherwise the first question would take as long as importing the package, and the worker would count as lost.
    arguments += ["--preload", "streamweave_lab.cluster.worker"]
    return _dask_pod(options, arguments, [*DASK_ENVIRONMENT, _password(options)])


def _dask_pod(options: PodOptions, arguments: list[str], environment: list[dict[str, Any]]) -> dict[str, Any]:
    """Return a pod that calls `dask`. With `python -m`, it finds the same modules as `streamweave-lab` does."""
    folders = [_tls(options)]
    arguments = ["-m", "dask", *arguments, "--no-dashboard", "--dashboard-address", f":{_HEALTH_PORT}"]
    only = container(options, "dask", ["python"], arguments, environment, folders)
    only |= {
        "ports": [{"name": "http", "containerPort": _HEALTH_PORT}],
        "livenessProbe": probe("/health", 10, 6, timeout=5),  # Dask answers on the loop on which it works
        "readinessProbe": probe("/health", 5, 3, timeout=5),
    }
    ending = ShutdownTimes(drain=_CLOSE_SECONDS, checkpoint=0, margin=options.deployment.shutdown.margin)
    return pod(options, ending.grace_period(), only, folders)


def _tls(options: PodOptions) -> Any:
    return secret_folder("tls", _TLS_FOLDER, f"{options.deployment.name}-tls", TLS_FILES)


def _password(options: PodOptions) -> dict[str, Any]:
    """Pass the password in a variable, because PostgreSQL's client refuses a file that a group can read."""
    return _from_database(options, "PGPASSWORD", "password")


def _from_database(options: PodOptions, variable: str, key: str) -> dict[str, Any]:
    secret = {"name": f"{options.deployment.name}-database", "key": key}
    return {"name": variable, "valueFrom": {"secretKeyRef": secret}}


__all__ = [
    "DASK_ENVIRONMENT",
    "SCHEDULER_PORT",
    "TLS_FILES",
    "coordinator_pod",
    "scheduler_name",
    "scheduler_pod",
    "worker_pod",
]
