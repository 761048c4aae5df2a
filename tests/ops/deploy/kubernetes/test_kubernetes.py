"""Kubernetes manifests, checked with the schemas of the Kubernetes API."""

import re
import warnings
from dataclasses import replace

import pytest
import yaml
from click import UsageError
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.errors import ConfigError
from streamweave_lab.ops.deploy.config_file import ConfigFile, read_config_file
from streamweave_lab.ops.deploy.deployment import deployment_of
from streamweave_lab.ops.deploy.kubernetes.install import install_script
from streamweave_lab.ops.deploy.kubernetes.manifests import Kubernetes, manifests, needs_server_side
from streamweave_lab.ops.deploy.unit import Systemd, unit
from tests.messages import mentions, wording
from tests.ops.deploy.deployed import DeployedConfig, deployed, deployed_graph

with warnings.catch_warnings():
    warnings.simplefilter("ignore")
    import kubernetes_validate

IMAGE = "registry.example/plant:1.4.0"


@pytest.fixture
def written(tmp_path):
    """Return the manifests by kind."""
    asked = Kubernetes(deployed(tmp_path, drain=40, checkpoint=20, pre_stop=3, margin=5), IMAGE, pod_monitor=True)
    found = map(yaml.safe_load, manifests(asked).values())
    return {each["kind"]: each for each in found}


def pod_of(written):
    return written["StatefulSet"]["spec"]["template"]["spec"]


def container_of(written):
    return pod_of(written)["containers"][0]


@pytest.mark.parametrize("job", [False, True])
@pytest.mark.parametrize("version", ["1.32", "1.37"])
def test_every_manifest_is_valid(tmp_path, version, job):
    asked = Kubernetes(deployed(tmp_path, pre_stop=3), IMAGE, namespace="plants", storage_class="fast", job=job)
    for name, text in manifests(asked).items():
        assert kubernetes_validate.validate(yaml.safe_load(text), version, strict=True) == version, name


def test_there_is_one_of_each_kind(written):
    assert sorted(written) == [
        "ConfigMap", "PodDisruptionBudget", "PodMonitor", "Service", "ServiceAccount", "StatefulSet",
    ]  # fmt: skip


def test_a_job_ends_with_the_graph_and_its_next_pod_resumes_from_the_checkpoint(tmp_path):
    asked = Kubernetes(deployed(tmp_path), IMAGE, job=True)
    found = {name: yaml.safe_load(text) for name, text in manifests(asked).items()}
    assert sorted(found) == [
        "configmap.yaml", "job.yaml", "persistentvolumeclaim.yaml", "service.yaml", "serviceaccount.yaml",
    ]  # fmt: skip
    spec = found["job.yaml"]["spec"]
    pod = spec["template"]["spec"]
    assert (pod["restartPolicy"], spec["podReplacementPolicy"]) == ("Never", "Failed")
    (container,) = pod["containers"]
    assert " --to-end --on-term suspend " in " ".join(container["args"])
    (volume,) = [each for each in pod["volumes"] if each["name"] == "checkpoints"]
    claim = found["persistentvolumeclaim.yaml"]["metadata"]["name"]
    assert volume["persistentVolumeClaim"]["claimName"] == claim == "plant-checkpoints"
    assert found["service.yaml"]["spec"]["selector"].items() <= spec["template"]["metadata"]["labels"].items()
    wrong, moved = spec["podFailurePolicy"]["rules"]
    assert (wrong["action"], wrong["onExitCodes"]["containerName"]) == ("FailJob", container["name"])
    assert wrong["onExitCodes"]["values"] == [UsageError.exit_code, Exit.BAD_CONFIG]
    assert (moved["action"], moved["onPodConditions"][0]["type"]) == ("Ignore", "DisruptionTarget")


def test_the_grace_period_is_longer_than_the_sum_of_its_parts(written):
    hook = container_of(written)["lifecycle"]["preStop"]
    assert hook == {"sleep": {"seconds": 3}}
    assert pod_of(written)["terminationGracePeriodSeconds"] == 69
    arguments = container_of(written)["args"]
    assert arguments[arguments.index("--drain-timeout") + 1] == "40"


def test_each_probe_has_its_own_path_and_a_timeout_of_a_second(written):
    probes = {name: container_of(written)[f"{name}Probe"] for name in ("startup", "liveness", "readiness")}
    assert [probe["httpGet"]["path"] for probe in probes.values()] == ["/startup", "/live", "/ready"]
    assert {probe["timeoutSeconds"] for probe in probes.values()} == {1}
    assert probes["startup"]["periodSeconds"] * probes["startup"]["failureThreshold"] == 300


def test_the_configuration_is_mounted_as_a_folder_and_passed_to_the_run(written):
    (mount,) = [each for each in container_of(written)["volumeMounts"] if each["name"] == "config"]
    assert mount == {"name": "config", "mountPath": "/etc/streamweave/config", "readOnly": True}
    (volume,) = [each for each in pod_of(written)["volumes"] if each["name"] == "config"]
    assert volume["configMap"]["name"] == written["ConfigMap"]["metadata"]["name"]
    assert volume["configMap"]["name"].startswith("plant-config-")
    arguments = container_of(written)["args"]
    assert arguments[arguments.index("--config") + 1] == "/etc/streamweave/config/plant.toml"
    assert written["ConfigMap"]["data"] == {"plant.toml": "schema_version = 1\nspeed = 60\n"}


def test_token_and_secrets_are_mounted_as_files(written):
    environment = {each["name"]: each["value"] for each in container_of(written)["env"]}
    assert environment == {
        "HOME": "/home/streamweave",
        "STREAMWEAVE_TOKEN_FILE": "/etc/streamweave/token/token",
        "STREAMWEAVE_LOG": "info",
        "STREAMWEAVE_SINK__PASSWORD_FILE": "/etc/streamweave/secrets/sink.password",
    }
    secrets = [each["secret"] for each in pod_of(written)["volumes"] if "secret" in each]
    assert [(each["secretName"], each["items"][0]["path"]) for each in secrets] == [
        ("plant-token", "token"),
        ("plant-secrets", "sink.password"),
    ]
    assert {oct(each["defaultMode"]) for each in secrets} == {"0o440"}


def test_the_container_has_few_permissions(written):
    assert container_of(written)["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }
    pod = pod_of(written)
    assert pod["securityContext"]["runAsNonRoot"] is True
    assert pod["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    assert pod["automountServiceAccountToken"] is False
    writable = {each["mountPath"] for each in container_of(written)["volumeMounts"] if not each.get("readOnly")}
    assert writable == {"/tmp", "/var/lib/streamweave", "/home/streamweave"}


def test_checkpoints_are_on_a_volume_that_outlives_the_pod(written):
    spec = written["StatefulSet"]["spec"]
    assert spec["volumeClaimTemplates"][0]["metadata"]["name"] == "checkpoints"
    assert spec["persistentVolumeClaimRetentionPolicy"] == {"whenDeleted": "Retain", "whenScaled": "Retain"}
    arguments = container_of(written)["args"]
    assert arguments[arguments.index("--checkpoint") + 1].startswith("/var/lib/streamweave/")


def test_the_cpu_request_counts_the_run_and_its_workers_and_there_is_no_cpu_limit(written):
    assert container_of(written)["resources"] == {
        "requests": {"cpu": "3", "memory": "512Mi"},
        "limits": {"memory": "512Mi"},
    }


def test_the_pod_may_be_moved_and_can_be_reached_before_it_is_ready(written):
    assert written["PodDisruptionBudget"]["spec"]["maxUnavailable"] == 1
    assert written["PodDisruptionBudget"]["spec"]["unhealthyPodEvictionPolicy"] == "AlwaysAllow"
    assert written["Service"]["spec"]["publishNotReadyAddresses"] is True
    labels = written["StatefulSet"]["spec"]["template"]["metadata"]["labels"]
    for selector in (
        written["Service"]["spec"]["selector"],
        written["StatefulSet"]["spec"]["selector"]["matchLabels"],
        written["PodDisruptionBudget"]["spec"]["selector"]["matchLabels"],
        written["PodMonitor"]["spec"]["selector"]["matchLabels"],
    ):
        assert selector == labels


def test_prometheus_finds_the_pod_by_annotations(tmp_path):
    plain = yaml.safe_load(manifests(Kubernetes(deployed(tmp_path), IMAGE))["statefulset.yaml"])["spec"]["template"]
    assert plain["metadata"]["annotations"] == {
        "prometheus.io/scrape": "true",
        "prometheus.io/port": str(plain["spec"]["containers"][0]["ports"][0]["containerPort"]),
        "prometheus.io/path": "/metrics",
    }


def test_a_pod_with_a_monitor_has_no_annotations_for_prometheus(written):
    port = container_of(written)["ports"][0]
    assert written["PodMonitor"]["spec"]["podMetricsEndpoints"][0]["port"] == port["name"]
    assert "annotations" not in written["StatefulSet"]["spec"]["template"]["metadata"]


def test_manifests_are_the_same_every_time(tmp_path):
    asked = Kubernetes(deployed(tmp_path), IMAGE)
    assert manifests(asked) == manifests(asked)


def test_all_problems_are_reported_at_once(tmp_path):
    with pytest.raises(ConfigError) as refused:
        Kubernetes(deployed(tmp_path, name="Plant_EU"), "not an image", "no space", cpu="many", memory="0")
    assert refused.value.problems == (
        wording("a name for Kubernetes"),
        wording("not an image"),
        wording("a namespace with a space"),
        wording("an impossible number of CPUs"),
        wording("memory of 0"),
    )


@pytest.mark.parametrize("name", ["-plant", "plant-", "9plants", "p" * 53, "plant.eu", "plänt", "plant\n", ""])
def test_an_invalid_name_is_refused(tmp_path, name):
    with pytest.raises(ConfigError, match="DNS-1123"):
        Kubernetes(deployed(tmp_path, name=name), IMAGE)


def test_a_name_of_52_characters_is_accepted(tmp_path):
    Kubernetes(deployed(tmp_path, name="p" * 52), IMAGE)


def test_a_grace_period_that_is_shorter_than_the_drain_is_refused(tmp_path):
    with pytest.raises(ConfigError, match=wording("a grace period of 30 s is too short")):
        Kubernetes(deployed(tmp_path), IMAGE, grace=30)


AMOUNTS = [
    ("memory", "512m", "is only 0.512 bytes, but must be at least 32 MiB; write 512Mi"),
    ("memory", "512", "is only 512 bytes, .* write 512Mi"),
    ("memory", "512K", "is 512Ki in Kubernetes, which is too little; write 512Mi"),
    ("memory", "512ki", "is 512Ki in Kubernetes, which is too little; write 512Mi"),
    ("memory", "512MB", "write 512Mi"),
    ("memory", "1g", "write 1Gi"),
    ("memory", "1,5 GiB", "write 1.5Gi"),
    ("volume", "10gb", "write 10Gi"),
    ("volume", "100m", "write 100Mi"),
    ("cpu", "1g", "write 1$"),
    ("cpu", "500M", "write 500m"),
    ("cpu", "50%", "write 500m"),
    ("cpu", "1,5", "write 1.5"),
    ("cpu", "0.0001", "write 1m"),
]


@pytest.mark.parametrize(("option", "amount", "said"), AMOUNTS, ids=[f"{each[0]} {each[1]}" for each in AMOUNTS])
def test_an_amount_that_kubernetes_would_misread_is_refused_with_a_proposal(tmp_path, option, amount, said):
    with pytest.raises(ConfigError, match=said) as refused:
        Kubernetes(deployed(tmp_path), IMAGE, **{option: amount})
    meant = refused.value.problems[0].rpartition("write ")[2]
    assert Kubernetes(deployed(tmp_path), IMAGE, **{option: meant})


@pytest.mark.parametrize("amount", ["512Mi", "1G", "1.5Gi", "1e9", "536870912"])
def test_every_valid_size_is_accepted(tmp_path, amount):
    assert Kubernetes(deployed(tmp_path), IMAGE, memory=amount, volume=amount)


def test_a_request_for_very_many_cpus_has_a_note(tmp_path):
    (note,) = Kubernetes(deployed(tmp_path), IMAGE, cpu="500").notes()
    assert mentions(note, "write --cpu 500m")
    assert list(Kubernetes(deployed(tmp_path), IMAGE, cpu="500m").notes()) == []


def test_capitals_in_the_name_of_an_image_or_a_storage_class_are_refused(tmp_path):
    with pytest.raises(ConfigError) as refused:
        Kubernetes(deployed(tmp_path), "registry.example:5000/Team/Plant:V1", storage_class="Fast SSD")
    assert mentions(refused.value.problems[0], "an image with capital letters")
    assert mentions(refused.value.problems[1], "a storage class with a space")


def test_dollar_signs_in_a_path_are_escaped(tmp_path):
    asked = Kubernetes(replace(deployed(tmp_path), target="/app/$(HOSTNAME)/$x.py:graph"), IMAGE)
    (container,) = yaml.safe_load(manifests(asked)["statefulset.yaml"])["spec"]["template"]["spec"]["containers"]
    assert container["args"][1] == "/app/$$(HOSTNAME)/$$x.py:graph"


def with_large_file(folder, text):
    """The file is not read as `deploy` reads it, because the search for secrets takes seconds for each megabyte."""
    return replace(deployed(folder), config=ConfigFile("plant.toml", text))


@pytest.mark.parametrize(("size", "server_side"), [(250_000, False), (262_000, True), (1_048_576, True)])
def test_a_large_configuration_is_applied_with_server_side(tmp_path, size, server_side):
    text = "schema_version = 1\n#".ljust(size, "x")
    asked = Kubernetes(with_large_file(tmp_path, text), IMAGE)
    assert ("server_side=True" in install_script(asked, tmp_path)) == server_side
    assert ["--server-side" in note for note in asked.notes()] == [True] * server_side
    assert ("--server-side" in manifests(asked)["configmap.yaml"]) == server_side


def test_letters_that_go_escapes_count_for_the_size_of_the_annotation(tmp_path):
    assert needs_server_side(Kubernetes(deployed(tmp_path, "schema_version = 1\n#" + "<" * 50_000), IMAGE))


def test_a_configuration_larger_than_a_configmap_is_refused(tmp_path):
    text = "schema_version = 1\n#" + "é" * 600_000
    with pytest.raises(ConfigError, match="a ConfigMap holds 1,048,576"):
        Kubernetes(with_large_file(tmp_path, text), IMAGE)


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ('sink = {password = "hunter2"}', "sink.password: is a secret, and other users can read this file; remove it"),
        (
            'sink = {password_file = "pw"}',
            "sink.password_file: names a file of this machine for the secret sink.password; remove it",
        ),
    ],
)
def test_a_secret_or_its_path_in_the_configuration_file_is_refused_and_not_shown(tmp_path, line, said):
    path = tmp_path / "plant.toml"
    path.write_text(f"schema_version = 1\n{line}\n")
    with pytest.raises(ConfigError, match=re.escape(said)) as refused:
        read_config_file(path, DeployedConfig)
    assert "hunter2" not in str(refused.value)


def test_a_setting_with_the_name_of_a_secret_s_file_is_refused(tmp_path):
    class Keyed(sw.Config):
        key: SecretStr = SecretStr("")
        key_file: str = "none"

    path = tmp_path / "plant.toml"
    path.write_text('schema_version = 1\nkey_file = "certificate.pem"\n')
    config = read_config_file(path, Keyed)
    with pytest.raises(ConfigError, match=wording("key_file is a setting")):
        deployment_of(deployed_graph(), "plant.app:graph", config=config, config_class=Keyed)


def test_a_secret_without_an_ascii_name_is_refused():
    class Keyed(sw.Config):
        clé: SecretStr = SecretStr("")

    with pytest.raises(ConfigError, match=wording("a secret needs an ASCII name")):
        deployment_of(deployed_graph(), "plant.app:graph", config_class=Keyed)


@pytest.mark.parametrize("target", ["../svc/plant.py:graph", "svc/../../plant.py"])
def test_a_path_out_of_the_image_s_working_directory_is_refused(tmp_path, target):
    with pytest.raises(ConfigError, match=wording("a relative path in an image")):
        Kubernetes(replace(deployed(tmp_path), target=target), IMAGE)


@pytest.mark.parametrize("target", ["plant.py:graph", "/app/plant.py:graph", "plant.app:graph"])
def test_a_file_of_the_image_is_accepted(tmp_path, target):
    written = manifests(Kubernetes(replace(deployed(tmp_path), target=target), IMAGE))
    assert f"- {target}" in written["statefulset.yaml"]


def test_the_log_section_of_a_configuration_is_not_overridden(tmp_path):
    class Logged(sw.Config):
        log: sw.LogSettings = sw.LogSettings()

    own = deployment_of(deployed_graph(), "plant.app:graph", config_class=Logged)
    assert "STREAMWEAVE_LOG" not in manifests(Kubernetes(own, IMAGE))["statefulset.yaml"]
    assert "STREAMWEAVE_LOG" not in unit(Systemd(own, "/usr/bin/true"))
    assert "STREAMWEAVE_LOG=info" in unit(Systemd(deployed(tmp_path), "/usr/bin/true"))


def test_an_invalid_configuration_is_not_deployed(tmp_path):
    path = tmp_path / "plant.toml"
    path.write_text("schema_version = 1\nspede = 3\n")
    with pytest.raises(ConfigError, match=wording("did you mean speed")):
        read_config_file(path, DeployedConfig)
