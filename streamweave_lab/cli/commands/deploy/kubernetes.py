"""The command `deploy kubernetes`: its options, and the steps that it prints.

`ops/deploy/kubernetes/` makes the manifests.
"""

from __future__ import annotations

import shlex
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from streamweave_lab.cli.commands.deploy.cluster_options import cluster_options, take_cluster
from streamweave_lab.cli.commands.deploy.common import (
    advise,
    load_deployment,
    service_options,
    target_options,
    write,
)
from streamweave_lab.cli.options import WholeSeconds, chosen_on_term
from streamweave_lab.ops.deploy.names import can_change


@click.command()
@target_options
@service_options
@click.option(
    "--image", required=True, help="The image with its tag or digest. It must contain streamweave-lab and the graph."
)
@click.option("--namespace", help="The namespace; default: the current one of kubectl.")
@click.option("--cpu", help="The CPU request; default: 1, plus 1 for each worker process of the graph.")
@click.option("--memory", default="512Mi", show_default=True, help="The memory request and limit.")
@click.option("--volume", default="1Gi", show_default=True, help="The size of the volume for checkpoints.")
@click.option("--storage-class", help="The storage class of the volume; default: the cluster's default.")
@click.option(
    "--pre-stop",
    type=WholeSeconds(0),
    default=2,
    show_default=True,
    metavar="SECONDS",
    help="Time between the pod's removal from its Service and the signal.",
)
@click.option("--job", is_flag=True, help="Write a Job, for a graph whose sources end. SIGTERM then suspends it.")
@click.option("--pod-monitor", is_flag=True, help="Also write a PodMonitor for the Prometheus operator.")
@cluster_options
def kubernetes(target: str, folder: Path, image: str, pre_stop: int, **options: Any) -> None:
    """Write a StatefulSet or a Job, and what it needs, for Kubernetes 1.30 or newer.

    GRAPH is module:graph or file.py:graph, as in the image. The grace period is just over the sum of the times for
    preStop, drain, checkpoint and margin; a shorter --grace is refused. Secrets are only named, never written. A
    StatefulSet starts a graph again when it has ended; a Job does not.
    """
    from streamweave_lab.ops.deploy.kubernetes.manifests import Kubernetes, manifests

    cluster = take_cluster(options)  # removes the cluster's options from `options`; None without --cluster
    deployment, options = load_deployment(target, options, pre_stop=pre_stop)
    if cluster and cluster.standby:
        deployment = replace(deployment, on_term=chosen_on_term() or "suspend")
    setup = Kubernetes(deployment, image, cluster=cluster, **options)
    write(folder, manifests(setup))
    namespace = f" -n {setup.namespace}" if setup.namespace else ""
    # The notes warn of settings that may be wrong for this graph. A Job runs until its input ends.
    advise(*(f"note: {note}" for note in (*setup.notes(), *deployment.notes(to_end=setup.job))))
    if can_change(image):  # its tag may name another image later, as "latest" does
        advise(f"note: {image} can change; use a tag that never does, to be able to go back")
    create_secret = f"  kubectl create secret generic {deployment.name}"
    advise("first, once:", f"{create_secret}-token{namespace} --from-file=token=FILE")
    if deployment.secrets:
        from_files = " ".join(f"--from-file={name}=FILE" for name in deployment.secrets)
        advise(f"{create_secret}-secrets{namespace} {from_files}")
    if setup.cluster:
        advise(
            f"{create_secret}-tls{namespace} --from-file=ca.crt=FILE --from-file=tls.crt=FILE --from-file=tls.key=FILE",
            f"{create_secret}-database{namespace} --from-env-file=FILE",
            "  (with the lines url=postgresql://USER@HOST/DATABASE and password=PASSWORD)",
        )
    advise(f"then: {setup.apply} {shlex.quote(str(folder))}")
