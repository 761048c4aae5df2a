"""The files and variables that a graph uses reach its pods, or are named."""

from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from streamweave_lab.errors import ConfigError
from streamweave_lab.ops.deploy.kubernetes.cluster import ClusterSize
from streamweave_lab.ops.deploy.kubernetes.manifests import Kubernetes, manifests
from tests.ops.deploy.deployed import deployed

IMAGE = "registry.example/plant:1"
MOUNTS = {"/certs": "secret/kafka-tls", "/data": "pvc/sales"}


@pytest.mark.parametrize(
    ("file", "how"),
    [
        ("statefulset", {}),
        ("job", {"job": True}),
        ("statefulset", {"cluster": ClusterSize()}),
        ("worker-deployment", {"cluster": ClusterSize()}),
    ],
)
def test_each_pod_that_runs_the_graph_gets_its_variables_and_volumes(tmp_path, file, how):
    deployment = replace(deployed(tmp_path), variables={"DATABASE_URL": True, "REGION": False})
    options = Kubernetes(deployment, IMAGE, mounts=MOUNTS, **how)
    pod = yaml.safe_load(manifests(options)[f"{file}.yaml"])["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    assert container["envFrom"] == [{"secretRef": {"name": "plant-variables", "optional": True}}]
    assert "DATABASE_URL" not in [each["name"] for each in container["env"]]  # it would override the Secret
    assert options.needs["secret/plant-variables"] == ["DATABASE_URL"]
    assert "REGION" in " ".join(options.notes())
    volumes = {each["name"]: each for each in pod["volumes"]}
    folders = {each["mountPath"]: volumes.get(each["name"]) for each in container["volumeMounts"]}
    assert folders["/certs"]["secret"]["secretName"] == "kafka-tls"
    assert folders["/data"]["persistentVolumeClaim"] == {"claimName": "sales"}


def test_each_file_has_a_note_until_a_volume_brings_it(tmp_path):
    inputs = {Path("/certs/ca.pem"): "kafka", Path("/data/2026/*.csv"): "sales", Path("rates.csv"): "rates"}
    sink_files = {"rows": Path("/data/rows.jsonl"), "log": Path("/certs/log.jsonl")}
    deployment = replace(deployed(tmp_path), inputs=inputs, sink_files=sink_files)

    def named(mounts):
        return [note.split()[0] for note in Kubernetes(deployment, IMAGE, mounts=mounts).notes()]

    assert named({}) == ["kafka", "sales", "rates", "rows", "log"]
    assert named(MOUNTS) == ["rates", "log"]


@pytest.mark.parametrize("mount", ["data=pvc/a", "/data=", "/data=disk/a", "/data=pvc/A b", "/etc=secret/a"])
def test_a_mount_that_cannot_work_is_refused(tmp_path, mount):
    with pytest.raises(ConfigError, match="--mount"):
        Kubernetes(deployed(tmp_path), IMAGE, mounts=dict([mount.split("=")]))


def test_a_cluster_needs_a_bundle_with_its_extras(tmp_path):
    deployment = replace(deployed(tmp_path), bundle=tmp_path, extras=("cluster",))
    with pytest.raises(ConfigError, match="--extra cluster --extra postgres"):
        Kubernetes(deployment, IMAGE, cluster=ClusterSize())
    assert Kubernetes(replace(deployment, extras=("cluster", "postgres")), IMAGE, cluster=ClusterSize())
