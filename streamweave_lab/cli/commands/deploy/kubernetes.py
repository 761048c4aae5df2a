"""The command `deploy kubernetes`: its options, and the steps that it prints.

`ops/deploy/kubernetes/` makes the manifests, and the script that installs them.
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
    "--image",
    required=True,
    help="The image, which must contain streamweave-lab and the graph. That of a bundle is built under this name; "
    "leave the tag out to get one that is made from the code.",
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
@click.option(
    "--mount",
    "mounts",
    multiple=True,
    metavar="FOLDER=KIND/NAME",
    help="Show a secret, configmap or pvc as a folder, as in /certs=secret/kafka-tls. Can be repeated.",
)
@click.option(
    "--job/--no-job",
    default=None,
    help="Write a Job, for a graph whose sources end. SIGTERM then suspends it. "
    "This is the default for a bundle that is known to end.",
)
@click.option("--pod-monitor", is_flag=True, help="Also write a PodMonitor for the Prometheus operator.")
@cluster_options
def kubernetes(target: str, folder: Path, image: str, pre_stop: int, mounts: tuple[str, ...], **options: Any) -> None:
    """Write a StatefulSet or a Job, and what it needs, for Kubernetes 1.30 or newer.

    GRAPH is the folder of a bundle, or module:graph or file.py:graph as in the image. The script install.sh installs
    the files, or upgrades to them. The grace period is just over the sum of the times for preStop, drain, checkpoint
    and margin; a shorter --grace is refused. Secrets are only named, never written. A StatefulSet starts a graph again
    when it has ended; a Job does not.
    """
    from streamweave_lab.ops.deploy.kubernetes.install import code_id, install_script
    from streamweave_lab.ops.deploy.kubernetes.manifests import Kubernetes, manifests

    cluster = take_cluster(options)  # removes the cluster's options from `options`; None without --cluster
    deployment, options = load_deployment(target, options, pre_stop=pre_stop)
    if cluster and cluster.standby:
        deployment = replace(deployment, on_term=chosen_on_term() or "suspend")
    if deployment.bundle and deployment.bundle.resolve() == folder.resolve():
        raise click.UsageError("--to: the files would become a part of the bundle's code; leave --to out")
    if deployment.bundle and ":" not in image.rpartition("/")[2]:
        image += f":{code_id(deployment.bundle)}"
    if options["job"] is None and deployment.bundle and deployment.ends and not cluster:
        options["job"] = True
        advise("note: the graph's sources end, so it runs once, as a Job; --no-job writes a StatefulSet")
    elif options["job"] is None and deployment.ends:
        advise("note: the graph's sources end, and a StatefulSet then starts it again; --job runs it once, in one pod")
    sources = {path.rstrip("/"): source for path, _, source in (each.partition("=") for each in mounts)}
    setup = Kubernetes(deployment, image, cluster=cluster, mounts=sources, **options)
    write(folder, manifests(setup) | {"install.sh": install_script(setup, folder)})
    # The notes warn of settings that may be wrong for this graph. A Job runs until its input ends.
    advise(*(f"note: {note}" for note in (*setup.notes(), *deployment.notes(to_end=setup.job))))
    if can_change(image):  # its tag may name another image later, as "latest" does
        advise(f"note: {image} can change; use a tag that never does, to be able to go back")
    advise(
        *(f"it needs {name}" + (f" with {', '.join(keys)}" if keys else "") for name, keys in setup.needs.items()),
        f"install or upgrade with: sh {shlex.quote(str(folder / 'install.sh'))}",
    )
