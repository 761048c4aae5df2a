"""Write the pod specifications for a graph that runs on a Dask cluster in Kubernetes. There are three kinds of pod.

- The *workers* run the graph, divided into shards: copies that each handle a part of the keys.
- The *scheduler* is Dask's own.
- The *coordinator* calls `streamweave-lab run --cluster`, which starts and watches the shards, and serves the metrics.

They talk by TLS, with certificates from the Secret `<name>-tls`. The Secret `<name>-database` has the login of the
PostgreSQL database that keeps the graph's state.
"""

from __future__ import annotations

from dataclasses import replace
from math import ceil
from typing import Any

from streamweave_lab.ops.deploy.kubernetes.pod import (
    HOST,
    Folder,
    PodOptions,
    config_path,
    container,
    escape,
    mounted_folders,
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
_SUPERVISOR_CPU = "500m"
"""The CPU request of the coordinator and the scheduler, which only supervise the workers."""

_TLS_FOLDER = "/etc/streamweave/tls"
TLS_FILES = ("ca.crt", "tls.crt", "tls.key")
"""The keys of the Secret, as cert-manager writes them."""
_CERTIFICATES = {
    f"COMM__TLS__{role}__{part}": f"{_TLS_FOLDER}/{file}"
    for role in ("SCHEDULER", "WORKER", "CLIENT")
    for part, file in (("CERT", "tls.crt"), ("KEY", "tls.key"))
}
_ONLY_HEALTH = "['distributed.http.health']"
"""Dask serves only /health by HTTP. Its other pages show tasks or proxy requests, without asking for a certificate."""
_DASK_SETTINGS = {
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
DASK_ENVIRONMENT = [{"name": f"DASK_DISTRIBUTED__{name}", "value": value} for name, value in _DASK_SETTINGS.items()]


def scheduler_name(options: PodOptions) -> str:
    """Return the name of the scheduler's Deployment and Service."""
    return f"{options.deployment.name}-scheduler"


def coordinator_pod(options: PodOptions, shards: int | None) -> dict[str, Any]:
    """Return the specification of the pod that runs the graph on the cluster. Its state is in PostgreSQL."""
    scheduler = f"tls://{scheduler_name(options)}:{SCHEDULER_PORT}"
    arguments = options.deployment.arguments(host=HOST, state=None, config=config_path(options))
    # The user's code may want DATABASE_URL for another database.
    url = "CHECKPOINT_DATABASE_URL" if "DATABASE_URL" in options.deployment.variables else "DATABASE_URL"
    # Kubernetes replaces $(NAME) by that variable, so only the other arguments are escaped.
    arguments = [*map(escape, arguments), "--cluster", scheduler, "--checkpoint", f"$({url})"]
    if shards is not None:
        arguments += ["--shards", str(shards)]
    coordinator_options = replace(options, cpu=_SUPERVISOR_CPU)
    tls = _tls_folder(options)
    environment = [*DASK_ENVIRONMENT, _database_variable(options, url, "url"), _password_variable(options)]
    code = f"from distributed import Client; Client('{scheduler}', timeout='5m').wait_for_workers(1)"
    wait = container(
        coordinator_options,
        "wait-for-a-worker",
        command=["python"],
        arguments=["-c", code],
        environment=DASK_ENVIRONMENT,
        folders=[tls],
    )
    return {**run_pod(coordinator_options, arguments, [tls], environment), "initContainers": [wait]}


def with_standby(options: PodOptions, coordinator: dict[str, Any]) -> dict[str, Any]:
    """Return the specification of a coordinator's pod as one of two, of which either may lead."""
    (run,) = coordinator["containers"]
    # The headless Service gives each pod this name, which outlives the pod's IP address.
    url = f"http://$(POD_NAME).{options.deployment.name}.$(POD_NAMESPACE).svc:{options.deployment.port}"
    identity = [
        {"name": f"POD_{field.upper()}", "valueFrom": {"fieldRef": {"fieldPath": f"metadata.{field}"}}}
        for field in ("name", "namespace")
    ]
    changes = {
        "args": [*run["args"], "--standby", "--advertise", url],
        "env": [*run["env"], *identity],
        # A rollout waits until each pod is ready, and plain /ready fails on a standby. Three successes give the
        # leader and its clients time to learn of a new standby, before the rollout ends the leader. With the policy
        # Parallel, some versions of Kubernetes would ignore minReadySeconds (kubernetes/kubernetes#119234).
        "readinessProbe": probe("/ready?rollout", period=5, failures=1) | {"successThreshold": 3},
    }
    same_node = {"labelSelector": {"matchLabels": options.labels()}, "topologyKey": "kubernetes.io/hostname"}
    apart = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": same_node}]}
    return coordinator | {"containers": [run | changes], "affinity": {"podAntiAffinity": apart}}


def scheduler_pod(options: PodOptions) -> dict[str, Any]:
    """Return the specification of the scheduler's pod."""
    arguments = ["scheduler", "--protocol", "tls", "--port", str(SCHEDULER_PORT)]
    # Otherwise the scheduler would import the package when the first shard starts, and stall meanwhile.
    arguments += ["--preload", "streamweave_lab.cluster.dask"]
    return _dask_pod(replace(options, cpu=_SUPERVISOR_CPU, mounts={}), arguments, DASK_ENVIRONMENT)


def worker_pod(options: PodOptions) -> dict[str, Any]:
    """Return the specification of a worker's pod."""
    # Kubernetes limits the memory. One thread is enough, because shards have a thread of their own.
    arguments = ["worker", f"tls://{scheduler_name(options)}:{SCHEDULER_PORT}", "--nthreads", "1"]
    arguments += ["--memory-limit", "0", "--local-directory", "/tmp"]  # noqa: S108 - private to the pod
    # Otherwise the coordinator's first request would wait for the import, and the worker would count as lost.
    arguments += ["--preload", "streamweave_lab.cluster.worker"]
    return _dask_pod(options, arguments, [*DASK_ENVIRONMENT, _password_variable(options)])


def _dask_pod(options: PodOptions, arguments: list[str], environment: list[dict[str, Any]]) -> dict[str, Any]:
    """Return a pod that calls `dask`. With `python -m`, it finds the same modules as `streamweave-lab` does."""
    folders = [_tls_folder(options), *mounted_folders(options)]
    arguments = ["-m", "dask", *arguments, "--no-dashboard", "--dashboard-address", f":{_HEALTH_PORT}"]
    dask_container = container(options, "dask", ["python"], arguments, environment, folders)
    dask_container |= {
        "ports": [{"name": "http", "containerPort": _HEALTH_PORT}],
        "startupProbe": probe("/health", period=5, failures=ceil(options.startup / 5), timeout=5),
        "livenessProbe": probe("/health", period=10, failures=6, timeout=5),  # a busy Dask answers late
        "readinessProbe": probe("/health", period=5, failures=3, timeout=5),
    }
    shutdown = ShutdownTimes(drain=_CLOSE_SECONDS, checkpoint=0, margin=options.deployment.shutdown.margin)
    return pod(options, shutdown.grace_period(), dask_container, folders)


def _tls_folder(options: PodOptions) -> Folder:
    return secret_folder("tls", _TLS_FOLDER, f"{options.deployment.name}-tls", TLS_FILES)


def _password_variable(options: PodOptions) -> dict[str, Any]:
    """Pass the password in a variable, because PostgreSQL's client refuses a file that a group can read."""
    return _database_variable(options, "PGPASSWORD", "password")


def _database_variable(options: PodOptions, variable: str, key: str) -> dict[str, Any]:
    """Return an environment variable whose value is this key of the database's Secret."""
    secret = {"name": f"{options.deployment.name}-database", "key": key}
    return {"name": variable, "valueFrom": {"secretKeyRef": secret}}
