"""The commands and the pod in the pages on systemd and Kubernetes, applied to the files that `deploy` writes."""

import re
import subprocess
import sys
import warnings
from pathlib import Path

import pytest
import yaml

from streamweave_lab.ops.deploy.kubernetes.manifests import Kubernetes, manifests
from streamweave_lab.ops.deploy.unit import Systemd, unit
from tests.ops.deploy.deployed import deployed

with warnings.catch_warnings():
    warnings.simplefilter("ignore")
    import kubernetes_validate

PAGE = "".join(
    (Path(__file__).parents[3] / f"docs/{name}.md").read_text()
    for name in ("operate/systemd", "operate/kubernetes", "reference/services")
)


def blocks(kind):
    return re.findall(rf"^```{kind}\n(.*?)^```", PAGE, re.DOTALL | re.MULTILINE)


@pytest.fixture
def own(tmp_path):
    """Return the deployment with the name that the page uses."""
    return deployed(tmp_path, name="flights")


@pytest.mark.systems
def test_the_commands_for_one_start_with_another_option_add_it_to_the_unit(own, tmp_path):
    (block,) = [block for block in blocks("sh") if "once.conf" in block]
    text = unit(Systemd(own, "/usr/bin/true", 252))
    (call,) = re.findall("^ExecStart=(.*)$", text, re.MULTILINE)
    folder = tmp_path / "system"
    folder.mkdir()
    (folder / "flights.service").write_text(text)
    typed = "\n".join(line for line in block.splitlines() if not line.startswith(("systemctl", "rm")))
    typed = typed.replace("/run/systemd/system", str(folder)).replace("/etc/systemd/system", str(folder))
    subprocess.run(["/bin/sh", "-e", "-c", typed], check=True, timeout=120)
    addition = folder / "flights.service.d" / "once.conf"
    assert addition.read_text() == f"[Service]\nExecStart=\nExecStart={call} --allow-changed\n"
    if sys.platform == "linux":
        command = ["systemd-analyze", "verify", str(folder / "flights.service")]
        said = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)
        assert (said.returncode, said.stderr) == (0, "")


def test_the_patch_for_one_start_with_another_option_adds_an_argument_to_the_pod(own):
    (block,) = [block for block in blocks("sh") if "kubectl patch statefulset" in block]
    ((operation,),) = (yaml.safe_load(text) for text in re.findall("-p '(.*)'", block))
    written = yaml.safe_load(manifests(Kubernetes(own, "registry.example/flights:1.4.0"))["statefulset.yaml"])
    place = written
    for key in operation["path"].strip("/").split("/")[:-1]:
        place = place[int(key) if isinstance(place, list) else key]
    assert place[0] == "run"
    assert (operation["op"], operation["value"]) == ("add", "--allow-changed")


def test_the_pod_for_reading_the_store_has_the_same_user_and_volume(own):
    (pod,) = [yaml.safe_load(block) for block in blocks("yaml") if "kind: Pod" in block]
    assert kubernetes_validate.validate(pod, "1.32", strict=True) == "1.32"
    written = yaml.safe_load(manifests(Kubernetes(own, "registry.example/flights:1.4.0"))["statefulset.yaml"])["spec"]
    template = written["template"]["spec"]
    assert pod["spec"]["securityContext"] == {
        key: value for key, value in template["securityContext"].items() if key != "fsGroupChangePolicy"
    }
    (claim,) = written["volumeClaimTemplates"]
    volumes = {each["name"]: each for each in pod["spec"]["volumes"]}
    assert volumes["checkpoints"]["persistentVolumeClaim"]["claimName"] == f"{claim['metadata']['name']}-flights-0"
    mounts = template["containers"][0]["volumeMounts"]
    assert all(mount in mounts for mount in pod["spec"]["containers"][0]["volumeMounts"])
    assert volumes["config"] in template["volumes"]
