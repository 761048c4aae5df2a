"""Manifests for a graph on several pods, checked with the schemas of the Kubernetes API and with Dask itself."""

import json
import os
import re
import subprocess
import sys
import warnings
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from streamweave_lab.cluster.coordinator.coordinator import MARGIN_SECONDS
from streamweave_lab.cluster.dask import _SETTINGS
from streamweave_lab.cluster.plan.spread import DEFAULT_SHARDS
from streamweave_lab.errors import ConfigError
from streamweave_lab.ops.deploy.kubernetes.cluster import _ANSWER_SECONDS, ClusterSize
from streamweave_lab.ops.deploy.kubernetes.manifests import Kubernetes, manifests
from streamweave_lab.status.metrics import FAMILIES
from tests.messages import wording
from tests.ops.deploy.deployed import deployed

with warnings.catch_warnings():
    warnings.simplefilter("ignore")
    import kubernetes_validate

IMAGE = "registry.example/plant:1.4.0"
PAGE = Path(__file__).parents[4] / "docs/operate/kubernetes.md"


def written(folder, cluster: ClusterSize | None = None, **times: float):
    """Return the manifests by the name of their file."""
    deployment = deployed(folder, **times)
    if cluster and cluster.standby:
        deployment = replace(deployment, on_term="suspend")
    asked = Kubernetes(deployment, IMAGE, namespace="plants", cluster=cluster or ClusterSize())
    return {name.removesuffix(".yaml"): yaml.safe_load(text) for name, text in manifests(asked).items()}


def pod_of(manifest):
    return manifest["spec"]["template"]["spec"]


def environment_of(manifest):
    (container,) = pod_of(manifest)["containers"]
    return {each["name"]: each.get("value", each.get("valueFrom")) for each in container["env"]}


@pytest.mark.parametrize("cluster", [ClusterSize(), ClusterSize(workers=2, max_workers=2, shards=4, standby=True)])
@pytest.mark.parametrize("version", ["1.32", "1.37"])
def test_every_manifest_is_valid(tmp_path, version, cluster):
    for name, manifest in written(tmp_path, cluster, pre_stop=3).items():
        assert kubernetes_validate.validate(manifest, version, strict=True) == version, name


@pytest.mark.parametrize("mounts", [{}, {"/home/streamweave": "pvc/models"}])
def test_every_container_can_write_in_its_home(tmp_path, mounts):
    files = manifests(Kubernetes(deployed(tmp_path), IMAGE, cluster=ClusterSize(), mounts=mounts))
    pods = [pod_of(yaml.safe_load(text)) for text in files.values() if "containers:" in text]
    assert len(pods) == 3
    for pod in pods:
        for container in (*pod["containers"], *pod.get("initContainers", ())):
            [home] = [each["value"] for each in container["env"] if each["name"] == "HOME"]
            [mount] = [each for each in container["volumeMounts"] if each["mountPath"] == home]
            assert not mount.get("readOnly")
            assert mount["name"] in [each["name"] for each in pod["volumes"]]


def test_a_standby_changes_only_what_kubernetes_lets_change(tmp_path):
    one, two = written(tmp_path), written(tmp_path, ClusterSize(standby=True))
    before, after = one.pop("statefulset")["spec"], two.pop("statefulset")["spec"]
    assert one == two
    changed = {name for name in before | after if before.get(name) != after.get(name)}
    assert changed == {"replicas", "template"}
    probe = after["template"]["spec"]["containers"][0]["readinessProbe"]
    assert probe["periodSeconds"] * (probe["successThreshold"] - 1) == 10  # for the leader to learn of a new standby
    assert (after["replicas"], two["poddisruptionbudget"]["spec"]["maxUnavailable"]) == (2, 1)


def test_a_standby_is_refused_if_sigterm_would_drain_the_run(tmp_path):
    with pytest.raises(ConfigError, match="--on-term"):
        Kubernetes(replace(deployed(tmp_path), on_term="drain"), IMAGE, cluster=ClusterSize(standby=True))


def test_there_are_a_coordinator_a_scheduler_and_workers_and_no_volume(tmp_path):
    found = written(tmp_path)
    assert sorted(found) == [
        "configmap", "networkpolicy", "poddisruptionbudget", "scheduler-deployment", "scheduler-service", "service",
        "serviceaccount", "statefulset", "worker-deployment", "worker-horizontalpodautoscaler",
        "worker-poddisruptionbudget",
    ]  # fmt: skip
    assert "volumeClaimTemplates" not in found["statefulset"]["spec"]


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("name", ["statefulset", "scheduler-deployment", "worker-deployment"])
def test_dask_reads_the_certificates_and_settings_from_the_environment_of_each_pod(tmp_path, name):
    manifest = written(tmp_path)[name]
    given = {key: value for key, value in environment_of(manifest).items() if key.startswith("DASK_")}
    code = f"""
import dask, distributed, json
security = distributed.Security()
roles = {{role: security.get_tls_config_for_role(role) for role in ("scheduler", "worker", "client")}}
settings = {{name: dask.config.get(name) for name in {list(_SETTINGS)}}}
print(json.dumps([security.require_encryption, roles, settings]))
"""
    said = subprocess.run([sys.executable, "-c", code], env=os.environ | given, capture_output=True, check=True).stdout
    tls = "/etc/streamweave/tls"
    files = {"ca_file": f"{tls}/ca.crt", "cert": f"{tls}/tls.crt", "key": f"{tls}/tls.key", "ciphers": None}
    assert json.loads(said) == [True, dict.fromkeys(("scheduler", "worker", "client"), files), _SETTINGS]
    (volume,) = [each["secret"] for each in pod_of(manifest)["volumes"] if each["name"] == "tls"]
    assert volume["secretName"] == "plant-tls"
    assert {f"{tls}/{each['path']}" for each in volume["items"]} == {files["ca_file"], files["cert"], files["key"]}


def test_the_database_is_named_by_a_secret_alone(tmp_path):
    found = written(tmp_path)
    url, password = ({"secretKeyRef": {"name": "plant-database", "key": key}} for key in ("url", "password"))
    assert environment_of(found["statefulset"])["DATABASE_URL"] == url
    assert environment_of(found["statefulset"])["PGPASSWORD"] == password
    assert environment_of(found["worker-deployment"])["PGPASSWORD"] == password
    assert "PGPASSWORD" not in environment_of(found["scheduler-deployment"])
    (coordinator,) = pod_of(found["statefulset"])["containers"]
    assert " --cluster tls://plant-scheduler:8786 --checkpoint $(DATABASE_URL)" in " ".join(coordinator["args"])


def test_every_selector_finds_the_pods_of_one_component(tmp_path):
    found = written(tmp_path)
    labels = {name: found[name]["spec"]["template"]["metadata"]["labels"] for name in found if "template" in
              found[name].get("spec", {})}  # fmt: skip
    assert len({tuple(each.items()) for each in labels.values()}) == 3
    assert found["service"]["spec"]["selector"] == labels["statefulset"]
    assert found["poddisruptionbudget"]["spec"]["selector"]["matchLabels"] == labels["statefulset"]
    assert found["scheduler-service"]["spec"]["selector"] == labels["scheduler-deployment"]
    assert found["worker-poddisruptionbudget"]["spec"]["selector"]["matchLabels"] == labels["worker-deployment"]


def test_only_pods_of_the_graph_may_reach_the_scheduler_and_the_workers(tmp_path):
    found = written(tmp_path)
    policy = found["networkpolicy"]["spec"]
    (component,) = policy["podSelector"]["matchExpressions"]
    for name in ("scheduler", "worker"):
        labels = found[f"{name}-deployment"]["spec"]["template"]["metadata"]["labels"]
        assert policy["podSelector"]["matchLabels"].items() <= labels.items()
        assert labels[component["key"]] in component["values"]
    ((sender,),) = (rule["from"] for rule in policy["ingress"])
    assert sender == {"podSelector": {"matchLabels": {"app.kubernetes.io/name": "plant"}}}


def test_every_pod_has_time_to_end(tmp_path):
    found = written(tmp_path, drain=40, checkpoint=20, pre_stop=3, margin=5)
    grace = {name: pod_of(found[name])["terminationGracePeriodSeconds"] for name in found if "deploy" in name}
    assert pod_of(found["statefulset"])["terminationGracePeriodSeconds"] == 69
    assert grace == {"scheduler-deployment": 16, "worker-deployment": 16}


def test_the_autoscaler_asks_for_metrics_of_the_graph_that_exist_and_that_the_adapter_is_given(tmp_path):
    found = written(tmp_path, ClusterSize(workers=2, max_workers=12, target_backlog=500, target_lag=30))
    scaler = found["worker-horizontalpodautoscaler"]["spec"]
    assert scaler["scaleTargetRef"]["name"] == found["worker-deployment"]["metadata"]["name"]
    assert "replicas" not in found["worker-deployment"]["spec"]
    assert (scaler["minReplicas"], scaler["maxReplicas"]) == (2, 12)
    metrics = {each["external"]["metric"]["name"]: each["external"] for each in scaler["metrics"]}
    assert {name: each["target"] for name, each in metrics.items()} == {
        "streamweave_backlog_size": {"type": "AverageValue", "averageValue": "500"},
        "streamweave_progress_lag_seconds": {"type": "Value", "value": "30"},
    }
    assert all(each["metric"]["selector"] == {"matchLabels": {"graph_id": "plant"}} for each in metrics.values())
    assert metrics.keys() <= {f"streamweave_{family.name}" for family in FAMILIES}
    (rules,) = (yaml.safe_load(block) for block in re.findall("^```yaml\n(externalRules.*?)^```", PAGE.read_text(), 24))
    assert {rule["seriesQuery"].partition("{")[0] for rule in rules["externalRules"]} == metrics.keys()


def test_a_target_of_0_leaves_its_metric_out_and_a_fixed_number_needs_no_autoscaler(tmp_path):
    (metric,) = written(tmp_path, ClusterSize(target_backlog=0))["worker-horizontalpodautoscaler"]["spec"]["metrics"]
    assert metric["external"]["metric"]["name"] == "streamweave_progress_lag_seconds"
    fixed = written(tmp_path, ClusterSize(workers=4, max_workers=4))
    assert "worker-horizontalpodautoscaler" not in fixed
    assert fixed["worker-deployment"]["spec"]["replicas"] == 4


@pytest.mark.parametrize(("workers", "may_go"), [(1, 1), (2, 1), (3, 1), (5, 2), (9, 4)])
def test_most_workers_stay_when_machines_are_drained(tmp_path, workers, may_go):
    found = written(tmp_path, ClusterSize(workers=workers))
    assert found["worker-poddisruptionbudget"]["spec"]["maxUnavailable"] == may_go


@pytest.mark.parametrize(
    ("cluster", "said"),
    [
        (ClusterSize(workers=5, max_workers=4), wording("fewer workers at most than at least")),
        (ClusterSize(max_workers=DEFAULT_SHARDS + 1), wording("more workers than shards")),
        (ClusterSize(target_backlog=0, target_lag=0), wording("nothing says when to add workers")),
    ],
)
def test_numbers_that_do_not_fit_together_are_refused(tmp_path, cluster, said):
    with pytest.raises(ConfigError, match=said):
        Kubernetes(deployed(tmp_path), IMAGE, cluster=cluster)


def test_every_shard_may_have_a_worker_of_its_own(tmp_path):
    assert Kubernetes(deployed(tmp_path), IMAGE, cluster=ClusterSize(max_workers=DEFAULT_SHARDS))
    assert Kubernetes(deployed(tmp_path), IMAGE, cluster=ClusterSize(max_workers=40, shards=40))


def test_the_coordinator_has_time_to_hear_from_all_workers(tmp_path):
    assert _ANSWER_SECONDS > MARGIN_SECONDS
    assert Kubernetes(deployed(tmp_path, checkpoint=_ANSWER_SECONDS), IMAGE, cluster=ClusterSize())
    with pytest.raises(ConfigError, match=wording("a checkpoint timeout that is too short for workers")):
        Kubernetes(deployed(tmp_path, checkpoint=_ANSWER_SECONDS - 1), IMAGE, cluster=ClusterSize())


@pytest.mark.parametrize(
    ("target", "write"),
    [("svc/plant.py:graph", "svc.plant:graph"), ("/app/plant.py:graph", "module:graph"), ("a.ipynb:g", "module:graph")],
)
def test_a_file_is_refused_because_workers_could_not_import_it(tmp_path, target, write):
    with pytest.raises(ConfigError, match=f"write {write}$"):
        Kubernetes(replace(deployed(tmp_path), target=target), IMAGE, cluster=ClusterSize())


def test_a_sink_that_writes_a_file_has_a_note(tmp_path):
    own = replace(deployed(tmp_path), sink_files={"rows": Path("/var/lib/streamweave/rows.jsonl")})
    assert list(Kubernetes(own, IMAGE).notes()) == []
    assert list(Kubernetes(own, IMAGE, cluster=ClusterSize()).notes()) == [wording("a file in a worker's pod")]
