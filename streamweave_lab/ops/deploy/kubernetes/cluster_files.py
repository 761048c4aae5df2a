"""Write what a graph needs to run on several pods: a Dask scheduler, its workers, and who may reach them."""

from __future__ import annotations

from typing import Any

from streamweave_lab.ops.deploy.kubernetes.cluster import Cluster
from streamweave_lab.ops.deploy.kubernetes.dask_pods import SCHEDULER_PORT, scheduler_name, scheduler_pod, worker_pod
from streamweave_lab.ops.deploy.kubernetes.pod import PodOptions
from streamweave_lab.ops.deploy.yaml_text import to_yaml

Manifest = dict[str, Any]


def cluster_files(options: PodOptions, cluster: Cluster) -> dict[str, str]:
    """Return the manifests that only a cluster needs, as text by file name."""
    scheduler = scheduler_name(options)
    workers = f"{options.deployment.name}-worker"
    files = {
        "scheduler-deployment.yaml": to_yaml(
            _deployment(options, scheduler, "scheduler", scheduler_pod(options), 1),
            ["The Dask scheduler. It keeps nothing: after a restart, the coordinator starts all shards again."],
        ),
        "scheduler-service.yaml": to_yaml(_scheduler_service(options, scheduler)),
        "worker-deployment.yaml": to_yaml(
            _deployment(options, workers, "worker", worker_pod(options), None if cluster.scales else cluster.workers),
            [
                "When a worker ends, others continue its shards from their last commits.",
                *(["The autoscaler sets the number of replicas."] if cluster.scales else []),
            ],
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
                "Its rules are in docs/operate/deployment.md.",
                "While one of them is missing, workers may be added, but none is removed.",
            ],
        )
    return files


def _deployment(options: PodOptions, name: str, component: str, pod: Manifest, replicas: int | None) -> Manifest:
    """Return a Deployment that ends old pods first, because workers with another version could not work with them."""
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


def _disruption_budget(options: PodOptions, name: str, cluster: Cluster) -> Manifest:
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


def _autoscaler(options: PodOptions, name: str, cluster: Cluster) -> Manifest:
    """Return an autoscaler that removes one worker at a time, so that the others can take over its shards."""
    targets = {
        "streamweave_backlog_size": ("averageValue", cluster.target_backlog),
        "streamweave_progress_lag_seconds": ("value", cluster.target_lag),
    }
    selector = {"matchLabels": {"graph_id": options.deployment.graph}}
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": options.metadata(name, "worker"),
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name},
            "minReplicas": cluster.workers,
            "maxReplicas": cluster.max_workers,
            "metrics": [
                {
                    "type": "External",
                    "external": {
                        "metric": {"name": metric, "selector": selector},
                        "target": {"type": kind[0].upper() + kind[1:], kind: str(target)},
                    },
                }
                for metric, (kind, target) in targets.items()
                if target
            ],
            "behavior": {
                "scaleDown": {
                    "stabilizationWindowSeconds": 600,
                    "policies": [{"type": "Pods", "value": 1, "periodSeconds": 60}],
                }
            },
        },
    }


def _network_policy(options: PodOptions) -> Manifest:
    of_graph = {"app.kubernetes.io/name": options.deployment.name}
    dask = {"key": "app.kubernetes.io/component", "operator": "In", "values": ["scheduler", "worker"]}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": options.metadata(f"{options.deployment.name}-dask", "scheduler"),
        "spec": {
            "podSelector": {"matchLabels": of_graph, "matchExpressions": [dask]},
            "policyTypes": ["Ingress"],
            "ingress": [{"from": [{"podSelector": {"matchLabels": of_graph}}]}],
        },
    }


__all__ = ["cluster_files"]
