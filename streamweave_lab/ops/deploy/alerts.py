"""Write the configuration of Prometheus: where to scrape, and the package's alert rules."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from importlib import resources
from typing import Any

from streamweave_lab.ops.deploy.deployment import Deployment, raise_problems
from streamweave_lab.ops.deploy.yaml_text import to_yaml

_RULES = "streamweave.rules.yml"
_JOB = "streamweave"
"""The one job that the file names."""

_TARGET = re.compile(r"(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+):(\d{1,5})")

PROCEDURES = {
    "StreamweaveUnreachable": "the-process-was-killed",
    "StreamweaveRestarting": "it-starts-again-and-again",
    "StreamweaveEndedBadly": "the-process-was-killed",
    "StreamweaveFailed": "a-poison-item",
    "StreamweaveNotReady": "not-ready",
    "StreamweaveCallHangs": "a-call-hangs",
    "StreamweaveLoopBlocked": "not-ready",
    "StreamweaveBrokerAway": "the-broker-is-away",
    "StreamweaveWorkerLost": "a-worker-has-died",
    "StreamweaveShardMissing": "a-shard-is-missing",
    "StreamweaveQuorumLost": "the-quorum-is-lost",
    "StreamweaveSourceSilent": "a-source-is-silent",
    "StreamweaveFrontierStuck": "the-frontier-stands-still",
    "StreamweaveTimeInFuture": "the-frontier-stands-still",
    "StreamweaveBackpressure": "backpressure",
    "StreamweaveLagGrows": "the-lag-grows",
    "StreamweaveErrors": "items-are-refused",
    "StreamweaveNodeRestarting": "items-are-lost",
    "StreamweaveItemsLate": "items-are-lost",
    "StreamweaveItemsLost": "items-are-lost",
    "StreamweaveHeavyLoss": "items-are-lost",
    "StreamweaveResultsCut": "items-are-lost",
    "StreamweaveDataWarning": "items-are-lost",
    "StreamweaveCheckpointTooOld": "the-checkpoint-is-too-old-or-fails",
    "StreamweaveCheckpointDamaged": "a-damaged-checkpoint",
    "StreamweaveReloadFailed": "a-reload-was-refused",
    "StreamweaveConfigSkew": "shards-have-different-configurations",
    "StreamweaveMetricsFolded": "metrics-are-folded",
}
"""For each alert, the heading of its procedure in docs/failures.md."""


def rules(runbooks: str | None = None, job: str = _JOB) -> str:
    """Return the alert rules. Each links to its procedure if `runbooks` is the URL of docs/failures.md.

    The targets of `job` must answer even if they never have.
    """
    text = (resources.files("streamweave_lab.ops") / "alerts" / _RULES).read_text(encoding="utf-8")
    text = text.replace(f'job=~"{_JOB}"', f'job=~"{job}"')
    return text if runbooks is None else "".join(_add_links(text.splitlines(keepends=True), runbooks))


def _add_links(lines: list[str], runbooks: str) -> Iterator[str]:
    """Yield the lines with the links. This does not parse the YAML, because that would lose the comments."""
    alert = ""
    for line in lines:
        yield line
        if found := re.match(r"\s*- alert: (\w+)", line):
            alert = found[1]
        elif alert in PROCEDURES and line.strip() == "annotations:":
            indent = line[: len(line) - len(line.lstrip())]
            yield f'{indent}  runbook_url: "{runbooks}#{PROCEDURES[alert]}"\n'


def scrape_files(
    deployment: Deployment, targets: Sequence[str] = (), interval: int = 15, runbooks: str | None = None
) -> dict[str, str]:
    """Return the configuration of a Prometheus that scrapes `targets`, and the alert rules, by file name.

    Each target is `host:port`; by default there is one, the deployment's port on this machine.

    Raises: ConfigError if a target, the interval or the URL of the runbooks is wrong.
    """
    raise_problems(
        deployment.name,
        [
            *map(_target_problem, targets),
            None if interval > 0 else f"interval {interval}: must be 1 second or more",
            None if runbooks is None else _url_problem(runbooks),
        ],
    )
    config = to_yaml(_config(deployment, targets, interval), _COMMENT)
    return {_RULES: rules(runbooks, deployment.name), "prometheus.yml": config}


_COMMENT = [
    "Start a new Prometheus with `--config.file=prometheus.yml`. For an existing one, copy the entry of scrape_configs",
    "and the file with the rules. On Kubernetes, Prometheus finds pods by their annotations or a PodMonitor.",
]


def _config(deployment: Deployment, targets: Sequence[str], interval: int) -> dict[str, Any]:
    job = {
        "job_name": deployment.name,
        "metrics_path": "/metrics",
        "static_configs": [{"targets": list(targets) or [f"localhost:{deployment.port}"]}],
    }
    times = {"scrape_interval": f"{interval}s", "evaluation_interval": f"{interval}s"}
    return {"global": times, "rule_files": [_RULES], "scrape_configs": [job]}


def _target_problem(target: str) -> str | None:
    found = _TARGET.fullmatch(target)
    if found and 0 < int(found[2]) < 65536:
        return None
    return f"target {target!r}: must be a host and a port, such as flights.example:9464"


def _url_problem(url: str) -> str | None:
    if re.fullmatch(r"https?://[^\s\"\\#]+", url):
        return None
    return f"runbooks {url!r}: must be the URL of a page, such as https://docs.example/failures.html, without #"


__all__ = ["PROCEDURES", "rules", "scrape_files"]
