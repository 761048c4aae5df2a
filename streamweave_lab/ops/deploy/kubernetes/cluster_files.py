"""Write the additional manifests for a graph that runs on several pods: a Dask scheduler, workers, and their policies.

The graph is divided into *shards*, which run on the Dask workers. The *coordinator* is the pod that starts and watches
them; its manifests are the same as for a graph in one pod. The lists of sentences become comments in the files.
"""

from __future__ import annotations

from typing import Any

from streamweave_lab.ops.deploy.kubernetes.cluster import ClusterSize
from streamweave_lab.ops.deploy.kubernetes.dask_pods import SCHEDULER_PORT, scheduler_name, scheduler_pod, worker_pod
from streamweave_lab.ops.deploy.kubernetes.pod import PodOptions
from streamweave_lab.ops.deploy.yaml_text import to_yaml

Manifest = dict[str, Any]


def cluster_files(options: PodOptions, cluster: ClusterSize) -> dict[str, str]:
    """Return the manifests that only a cluster needs, as text by file name."""
    scheduler = scheduler_name(options)
    workers = f"{options.deployment.name}-worker"
    worker_comment = ["When a worker ends, others continue its shards from their last commits."]
    worker_replicas: int | None = cluster.workers
    if cluster.scales:
        worker_comment.append("The autoscaler sets the number of replicas.")
        worker_replicas = None
    files = {
        "scheduler-deployment.yaml": to_yaml(
            _deployment(options, scheduler, "scheduler", scheduler_pod(options), replicas=1),
            ["The Dask scheduler. It keeps nothing: after a restart, the coordinator starts all shards again."],
        ),
        "scheduler-service.yaml": to_yaml(_scheduler_service(options, scheduler)),
        "worker-deployment.yaml": to_yaml(
            _deployment(options, workers, "worker", worker_pod(options), replicas=worker_replicas), worker_comment
        ),
        "worker-poddisruptionbudget.yaml": to_yaml(
            _disruption_budget(options, workers, cluster),
            ["Most workers stay when machines are drained, but one may always go."],
        ),
        "networkpolicy.yaml": to_yaml(
            _network_policy(options),
            [
                "Whoever reaches the scheduler with a certificate of its CA can run any code on the workers. So only",
                "pods of this graph may reach them. The network plugin of Kubernetes must enforce policies.",
            ],
        ),
    }
    if cluster.scales:
        files["worker-horizontalpodautoscaler.yaml"] = to_yaml(
            _autoscaler(options, workers, cluster),
            [
                "An adapter must provide these metrics: prometheus-adapter.",
                "Its rules are in docs/operate/kubernetes.md.",
                "While one of them is missing, workers may be added, but none is removed.",
            ],
        )
    return files


def _deployment(options: PodOptions, name: str, component: str, pod: Manifest, replicas: int | None) -> Manifest:
    """Return a Deployment. With `replicas=None` the autoscaler sets their number.

    An update ends all old pods first, because pods of two versions could not work together.
    """
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": options.metadata(name, component),
        "spec": {
            **({} if replicas is None else {"replicas": replicas}),
            "strategy": {"type": "Recreate"},
            "selector": {"matchLabels": options.labels(component)},
            "template": {"metadata": {"labels": options.labels(component)}, "spec": pod},
        },
    }


def _scheduler_service(options: PodOptions, name: str) -> Manifest:
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": options.metadata(name, "scheduler"),
        "spec": {
            "selector": options.labels("scheduler"),
            "ports": [{"name": "dask", "port": SCHEDULER_PORT, "targetPort": SCHEDULER_PORT}],
        },
    }


def _disruption_budget(options: PodOptions, name: str, cluster: ClusterSize) -> Manifest:
    """Return a budget that keeps a majority of the workers, but always lets one be evicted."""
    quorum = cluster.workers // 2 + 1
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": options.metadata(name, "worker"),
        "spec": {
            "maxUnavailable": max(1, cluster.workers - quorum),
            "unhealthyPodEvictionPolicy": "AlwaysAllow",
            "selector": {"matchLabels": options.labels("worker")},
        },
    }


def _autoscaler(options: PodOptions, name: str, cluster: ClusterSize) -> Manifest:
    """Return an autoscaler that removes one worker at a time, so that the others can take over its shards."""
    metrics = []
    if cluster.target_backlog:
        per_worker = {"type": "AverageValue", "averageValue": str(cluster.target_backlog)}
        metrics.append(_external_metric(options, "streamweave_backlog_size", per_worker))
    if cluster.target_lag:
        overall = {"type": "Value", "value": str(cluster.target_lag)}
        metrics.append(_external_metric(options, "streamweave_progress_lag_seconds", overall))
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": options.metadata(name, "worker"),
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name},
            "minReplicas": cluster.workers,
            "maxReplicas": cluster.max_workers,
            "metrics": metrics,
            "behavior": {
                "scaleDown": {
                    "stabilizationWindowSeconds": 600,
                    "policies": [{"type": "Pods", "value": 1, "periodSeconds": 60}],
                }
            },
        },
    }


def _external_metric(options: PodOptions, name: str, target: Manifest) -> Manifest:
    selector = {"matchLabels": {"graph_id": options.deployment.graph}}
    return {"type": "External", "external": {"metric": {"name": name, "selector": selector}, "target": target}}


def _network_policy(options: PodOptions) -> Manifest:
    """Return a policy by which only the pods of this graph can reach the scheduler and the workers."""
    graph_labels = {"app.kubernetes.io/name": options.deployment.name}
    is_dask_pod = {"key": "app.kubernetes.io/component", "operator": "In", "values": ["scheduler", "worker"]}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": options.metadata(f"{options.deployment.name}-dask", "scheduler"),
        "spec": {
            "podSelector": {"matchLabels": graph_labels, "matchExpressions": [is_dask_pod]},
            "policyTypes": ["Ingress"],
            "ingress": [{"from": [{"podSelector": {"matchLabels": graph_labels}}]}],
        },
    }
