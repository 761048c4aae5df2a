"""Write a Kubernetes Job, for a graph whose input ends. A StatefulSet would start such a graph again and again.

JOB_COMMENT is written above the manifest, and explains its failure policy.
"""

from __future__ import annotations

from typing import Any

from streamweave_lab.ops.deploy.kubernetes.pod import CONTAINER, PodOptions, pod_spec

JOB_COMMENT = [
    "The Job is done when the graph has finished. A pod that ends before that is replaced, and the next one resumes",
    "from the checkpoint, up to 6 times after a failure. Pods that Kubernetes removes do not count. A wrong option",
    "(exit code 2) or configuration (78) ends the Job at once, because the next pod would fail in the same way.",
]


def job(options: PodOptions, metadata: dict[str, Any], pod_metadata: dict[str, Any]) -> dict[str, Any]:
    """Return the manifest of the Job, with the given metadata for itself and for its pods."""
    wrong_setting = {"containerName": CONTAINER, "operator": "In", "values": [2, 78]}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": metadata,
        "spec": {
            "completions": 1,
            "parallelism": 1,
            "backoffLimit": 6,
            "podReplacementPolicy": "Failed",  # two pods must never use the same checkpoints at once
            "podFailurePolicy": {
                "rules": [
                    {"action": "FailJob", "onExitCodes": wrong_setting},
                    {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]},
                ]
            },
            "template": {"metadata": pod_metadata, "spec": {**pod_spec(options), "restartPolicy": "Never"}},
        },
    }
