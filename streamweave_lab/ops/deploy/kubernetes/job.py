"""Write a Job, for a graph that finishes. A StatefulSet would start it again and again."""

from __future__ import annotations

from typing import Any

from streamweave_lab.ops.deploy.kubernetes.pod import CONTAINER, PodOptions, pod_spec

JOB_COMMENT = [
    "The Job is done when the graph has finished. A pod that ends before that is replaced, and the next one resumes",
    "from the checkpoint, up to 6 times after a failure. Pods that Kubernetes removes do not count. A wrong option",
    "(exit code 2) or configuration (78) ends the Job at once, because the next pod would fail in the same way.",
]


def job(options: PodOptions, metadata: dict[str, Any], pod_metadata: dict[str, Any]) -> dict[str, Any]:
    """Return the Job."""
    wrong_setting = {"containerName": CONTAINER, "operator": "In", "values": [2, 78]}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": metadata,
        "spec": {
            "completions": 1,
            "parallelism": 1,
            "backoffLimit": 6,
            "podReplacementPolicy": "Failed",  # two pods must never share a store
            "podFailurePolicy": {
                "rules": [
                    {"action": "FailJob", "onExitCodes": wrong_setting},
                    {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]},
                ]
            },
            "template": {"metadata": pod_metadata, "spec": {**pod_spec(options), "restartPolicy": "Never"}},
        },
    }


__all__ = ["JOB_COMMENT", "job"]
