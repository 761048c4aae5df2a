"""Write the manifests of the command `deploy kubernetes`. `manifests(Kubernetes(…))` returns the text of each file.

The graph runs in one of three ways: in a StatefulSet of one pod with a volume for its checkpoints (the default), in a
Job, or on a cluster of workers, with the StatefulSet as their coordinator. `options.deployment` is the package's own
description of the service, not a Kubernetes Deployment. The sentences given to `to_yaml` become comments in the files.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path, PurePosixPath
from typing import Any

from streamweave_lab.ops.deploy import names
from streamweave_lab.ops.deploy.deployment import Deployment, raise_problems
from streamweave_lab.ops.deploy.kubernetes import quantities
from streamweave_lab.ops.deploy.kubernetes.cluster import ClusterSize, worker_files
from streamweave_lab.ops.deploy.kubernetes.cluster_files import cluster_files
from streamweave_lab.ops.deploy.kubernetes.dask_pods import TLS_FILES, coordinator_pod, with_standby
from streamweave_lab.ops.deploy.kubernetes.job import JOB_COMMENT, job
from streamweave_lab.ops.deploy.kubernetes.pod import STATE_FOLDER, PodOptions, pod_spec
from streamweave_lab.ops.deploy.yaml_text import to_yaml

Manifest = dict[str, Any]

_CONFIG_MAP_LIMIT = 1024 * 1024
"""Bytes that a ConfigMap can hold."""
_ANNOTATIONS_LIMIT = 256 * 1024
"""Bytes that all annotations of an object can have."""
_LAST_APPLIED_ANNOTATION = "kubectl.kubernetes.io/last-applied-configuration"
"""The annotation into which `kubectl apply` copies an object, unless it is called with --server-side."""
_MOUNT = re.compile(r"(/[^/=:]+)+=(secret|configmap|pvc)/[a-z0-9]([a-z0-9.-]*[a-z0-9])?")
_NEEDED_FOLDERS = (STATE_FOLDER, "/app", "/etc/streamweave", "/tmp", "/usr/local")  # noqa: S108 - those of a pod
"""The folders that no volume of the user may hide."""
_SERVER_SIDE_COMMENT = [
    "The configuration is too large for the annotation (256 KiB) into which a plain `kubectl apply` copies it:",
    "always use `kubectl apply --server-side`.",
]


@dataclass(frozen=True)
class Kubernetes(PodOptions):
    """All options of the manifests. The deployment, the image and the pod's resources are inherited.

    Raises: ConfigError with everything that the API server would refuse, or that would keep the pod from working.
    """

    volume: str = "1Gi"
    """The size of the volume for checkpoints."""
    storage_class: str | None = None
    pod_monitor: bool = False
    """Write a PodMonitor for the Prometheus operator, instead of annotations for a Prometheus without it."""
    cluster: ClusterSize | None = None
    """Run the graph on the workers of a Dask cluster, with its state in PostgreSQL instead of on a volume."""

    def __post_init__(self) -> None:
        raise_problems(self.deployment.name, list(self._problems()))
        self.deployment.shutdown.grace_period(self.grace)  # raises if `grace` leaves too little time to shut down

    def _problems(self) -> Iterator[str | None]:
        """Yield the result of each check: a sentence, or None if nothing is wrong."""
        deployment = self.deployment
        yield names.name_problem(deployment.name)
        yield names.image_problem(self.image)
        if self.namespace:
            yield names.namespace_problem(self.namespace)
        if self.cpu is not None:
            yield quantities.cpu_problem(self.cpu)
        yield quantities.size_problem("memory", self.memory, quantities.LEAST_MEMORY)
        yield quantities.size_problem("volume", self.volume, quantities.LEAST_VOLUME)
        if self.storage_class:
            yield names.storage_class_problem(self.storage_class)
        if deployment.config:
            yield names.file_problem(deployment.config.name)
        yield _config_size_problem(deployment)
        yield _target_problem(deployment.target)
        yield from map(_mount_problem, self.mounts, self.mounts.values())
        if self.cluster:
            yield from self.cluster.problems(deployment)

    @property
    def needs(self) -> dict[str, list[str]]:
        """The objects that the user must create, as KIND/NAME, with the keys that each must have."""
        deployment = self.deployment
        secrets = {
            "secrets": [*deployment.secrets],
            "variables": [name for name, is_required in deployment.variables.items() if is_required],
            **({"tls": [*TLS_FILES], "database": ["url", "password"]} if self.cluster else {}),
        }
        return {
            **{source: [] for source in self.mounts.values()},
            **{f"secret/{deployment.name}-{suffix}": keys for suffix, keys in secrets.items() if keys},
        }

    def notes(self) -> Iterator[str]:
        """Yield a sentence with the remedy for everything that may be a mistake."""
        if note := quantities.cpu_note(self.cpu):
            yield note
        if needs_server_side(self):
            yield " ".join(_SERVER_SIDE_COMMENT)
        deployment = self.deployment
        if deployment.variables:
            yield f"variables come from secret/{deployment.name}-variables: {deployment.variable_names}"
        volumes = [*self.mounts] if self.cluster else [*self.mounts, STATE_FOLDER]
        for path, reader in deployment.inputs.items():
            if not any(map(path.is_relative_to, volumes)):
                yield _input_note(path, reader)
        # Output files that would be lost or cannot be written.
        claims = [folder for folder, source in self.mounts.items() if source.startswith("pvc/")]
        sink_files = {
            node: path for node, path in deployment.sink_files.items() if not any(map(path.is_relative_to, claims))
        }
        deployment = replace(deployment, sink_files=sink_files)
        yield from worker_files(deployment) if self.cluster else deployment.files_outside(STATE_FOLDER)


def manifests(options: Kubernetes) -> dict[str, str]:
    """Return the manifests as text, by file name. Each file holds one object."""
    files = {
        "serviceaccount.yaml": to_yaml(_service_account(options), ["Without a token for the API server."]),
        "service.yaml": to_yaml(
            _service(options),
            [
                "It includes pods that are not ready, so that you can watch a run that drains or restores its state.",
            ],
        ),
    }
    files |= _job_files(options) if options.job else _stateful_set_files(options)
    if options.cluster:
        files |= cluster_files(options, options.cluster)
    if options.deployment.config is not None:
        comment = ["Mounted as a folder: after a change, the kubelet swaps a symlink, and the run reloads it."]
        if options.cluster:
            comment = ["Mounted as a folder. After a change, `streamweave-lab reload` sends it to all workers."]
        comment.append("Each image has a ConfigMap of its own name. Keep the earlier ones for `kubectl rollout undo`.")
        if needs_server_side(options):
            comment += _SERVER_SIDE_COMMENT
        files["configmap.yaml"] = to_yaml(_config_map(options), comment)
    if options.pod_monitor:
        files["podmonitor.yaml"] = to_yaml(
            _pod_monitor(options), ["For the Prometheus operator (monitoring.coreos.com)."]
        )
    return files


def _stateful_set_files(options: Kubernetes) -> dict[str, str]:
    return {
        "poddisruptionbudget.yaml": to_yaml(
            _disruption_budget(options),
            [
                "Kubernetes may move one pod at a time: it saves a checkpoint, and the run resumes elsewhere. With",
                "maxUnavailable 0, no machine that runs it could be drained.",
            ],
        ),
        "statefulset.yaml": to_yaml(
            _stateful_set(options),
            [
                _grace_comment(options),
                "`kubectl apply` cannot change podManagementPolicy. install.sh replaces a set that has another.",
            ],
        ),
    }


def _job_files(options: Kubernetes) -> dict[str, str]:
    """Return the Job and its volume claim. With a Job, a PodDisruptionBudget could only forbid to move its pod."""
    text = to_yaml(job(options, options.metadata(), _pod_metadata(options)), [_grace_comment(options), *JOB_COMMENT])
    claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": options.metadata(options.claim),  # `claim` is the object's name
        "spec": _claim_spec(options),
    }
    comment = ["For the checkpoints, which outlive the Job and its pods."]
    return {"job.yaml": text, "persistentvolumeclaim.yaml": to_yaml(claim, comment)}


def _grace_comment(options: Kubernetes) -> str:
    """Return a sentence that adds up the seconds of each step of a shutdown."""
    times = options.deployment.shutdown
    terms = " + ".join(f"{name} {seconds:g}" for name, seconds in times.parts.items())
    return f"terminationGracePeriodSeconds must be more than {terms} = {times.total:g}."


def _service_account(options: Kubernetes) -> Manifest:
    return {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": options.metadata(),
        "automountServiceAccountToken": False,
    }


def _config_map(options: Kubernetes) -> Manifest:
    config = options.deployment.config
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": options.metadata(options.config_map),
        "data": {config.name: config.text} if config else {},
    }


def _service(options: Kubernetes) -> Manifest:
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": options.metadata(),
        "spec": {
            "clusterIP": "None",
            "publishNotReadyAddresses": True,
            "selector": options.labels(),
            "ports": [{"name": "http", "port": options.deployment.port, "targetPort": "http"}],
        },
    }


def _disruption_budget(options: Kubernetes) -> Manifest:
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": options.metadata(),
        "spec": {
            "maxUnavailable": 1,
            "unhealthyPodEvictionPolicy": "AlwaysAllow",
            "selector": {"matchLabels": options.labels()},
        },
    }


def _stateful_set(options: Kubernetes) -> Manifest:
    pod = coordinator_pod(options, options.cluster.shards) if options.cluster else pod_spec(options)
    has_standby = options.cluster is not None and options.cluster.standby
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": options.metadata(),
        "spec": {
            "serviceName": options.deployment.name,
            "replicas": 2 if has_standby else 1,
            # By default, no update replaces a pod that is not ready. Updates still go one pod at a time.
            "podManagementPolicy": "Parallel",
            "revisionHistoryLimit": 10,
            "updateStrategy": {"type": "RollingUpdate"},
            "selector": {"matchLabels": options.labels()},
            "template": {
                "metadata": _pod_metadata(options),
                "spec": with_standby(options, pod) if has_standby else pod,
            },
            **({} if options.cluster else _volume_template(options)),
        },
    }


def _volume_template(options: Kubernetes) -> Manifest:
    return {
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
        "volumeClaimTemplates": [{"metadata": {"name": "checkpoints"}, "spec": _claim_spec(options)}],
    }


def _claim_spec(options: Kubernetes) -> Manifest:
    storage_class = {"storageClassName": options.storage_class} if options.storage_class else {}
    size = {"requests": {"storage": options.volume}}
    return {"accessModes": ["ReadWriteOnce"], "resources": size, **storage_class}


def _pod_metadata(options: Kubernetes) -> Manifest:
    if options.pod_monitor:  # with annotations too, Prometheus could scrape the pod twice
        return {"labels": options.labels()}
    scrape = {
        "prometheus.io/scrape": "true",
        "prometheus.io/port": str(options.deployment.port),
        "prometheus.io/path": "/metrics",
    }
    return {"labels": options.labels(), "annotations": scrape}


def _pod_monitor(options: Kubernetes) -> Manifest:
    return {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "PodMonitor",
        "metadata": options.metadata(),
        "spec": {
            "selector": {"matchLabels": options.labels()},
            "podMetricsEndpoints": [{"port": "http", "path": "/metrics", "interval": "15s"}],
        },
    }


def _target_problem(target: str) -> str | None:
    """Refuse a path with `..`, because it would lead out of the image's working directory.

    `target` says where the graph is: a file or a module, perhaps followed by ":name".
    """
    if ".." not in PurePosixPath(target.rpartition(":")[0] or target).parts:
        return None
    return f"graph {target!r}: the image may not have this folder; write the full path in the image, or a module"


def _mount_problem(folder: str, source: str) -> str | None:
    if not _MOUNT.fullmatch(f"{folder}={source}"):
        return f"--mount {folder}={source}: write a full path, '=', and secret/NAME, configmap/NAME or pvc/NAME"
    if hidden := [each for each in _NEEDED_FOLDERS if PurePosixPath(each).is_relative_to(folder)]:
        return f"--mount {folder}: would hide {hidden[0]}, which the pod needs; use another folder, such as /data"
    return None


def _input_note(path: Path, reader: str) -> str:
    first = "" if path.root else "give it a full path, and "
    return (
        f"{reader} reads {path}, which the pod lacks unless you put it into the image; {first}add "
        "--mount FOLDER=pvc/NAME for its folder, or --mount FOLDER=secret/NAME for small files such as certificates"
    )


def _config_size_problem(deployment: Deployment) -> str | None:
    size = len(deployment.config.text.encode()) if deployment.config else 0
    if size <= _CONFIG_MAP_LIMIT:
        return None
    return (
        f"the configuration file has {size:,} bytes, but a ConfigMap holds {_CONFIG_MAP_LIMIT:,}; "
        f"move long parts, such as tables, to files in the image or on a volume"
    )


def needs_server_side(options: Kubernetes) -> bool:
    """Return whether the ConfigMap is too large for an annotation, as the JSON that kubectl (in Go) writes."""
    text = json.dumps(_config_map(options), ensure_ascii=False, separators=(",", ":"))
    # Go writes each of these characters as six, such as \u003c.
    escape_bytes = sum(5 * text.count(character) for character in "<>&")
    safety_margin = 100
    return len(text.encode()) + escape_bytes + len(_LAST_APPLIED_ANNOTATION) + safety_margin > _ANNOTATIONS_LIMIT
