"""install.sh with stand-ins for kubectl and docker. tests/systems/services/kubernetes/ has the real programs."""

import os
import shutil
import subprocess
from dataclasses import replace

import pytest

from streamweave_lab.ops.deploy.folder import write_files
from streamweave_lab.ops.deploy.kubernetes.install import code_id, install_script
from streamweave_lab.ops.deploy.kubernetes.manifests import Kubernetes, manifests
from tests.ops.deploy.deployed import deployed

IMAGE = "registry.example/plant:1"
KUBECTL = """#!/bin/sh
case $* in
    "get secret/plant-secrets"*) echo "${SECRETS-: sink.password }" ;;
    get*/code*) echo "$CODE" ;;
    get*podManagementPolicy*) echo "$POLICY" ;;
    get*updateRevision*) echo 1 1 1 plant-1 ;;
    get*.spec.template*) grep -c apply "$HOME/changes" ;;
    "get pods"*) echo "${POD-ready=True exit=}" ;;
    get*) exit "${OUTAGE-0}" ;;
    logs*) echo "the log of the pod" ;;
    *--dry-run*) cat >/dev/null ;;
    *) echo "$*" >>"$HOME/changes"; cat >"$HOME/input-of-$1" ;;
esac
"""
DOCKER = '#!/bin/sh\necho "$*" >>"$HOME/changes"\n[ "$1" != "$FAILING" ]\n'


@pytest.fixture
def bundle(tmp_path):
    write_files(tmp_path / "ada's plant", {"app.py": "first", "config.toml": "", "two words.csv": ""})
    return tmp_path / "ada's plant"


@pytest.fixture
def install(tmp_path, bundle):
    """Write the files. Return a function that runs the script, and gives its result and the verbs of its changes."""
    options = Kubernetes(replace(deployed(tmp_path), bundle=bundle), IMAGE)
    folder = bundle / "kubernetes"
    write_files(folder, manifests(options) | {"install.sh": install_script(options, folder)})
    for program in write_files(tmp_path / "bin", {"kubectl": KUBECTL, "docker": DOCKER}):
        program.chmod(0o700)

    def run(*arguments, shell="sh", **variables):
        (tmp_path / "changes").write_text("")
        variables |= {"PATH": f"{tmp_path / 'bin'}:{os.defpath}", "HOME": str(tmp_path)}
        command = [shutil.which(shell), folder / "install.sh", *arguments]
        done = subprocess.run(command, env=variables, input="", capture_output=True, text=True, check=False)
        return done, [line.split()[0] for line in (tmp_path / "changes").read_text().splitlines()]

    return run


@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_it_builds_pushes_makes_a_token_applies_and_says_how_to_attach(install, bundle, tmp_path, shell):
    done, changes = install(shell=shell)
    assert (done.returncode, done.stderr, changes) == (0, "", ["build", "push", "create", "apply", "annotate"])
    assert 'sw.attach("http://127.0.0.1:9464", token_file=' in done.stdout
    calls, token = (tmp_path / "changes").read_text(), (tmp_path / "input-of-create").read_text()
    assert f"build -t {IMAGE} {bundle}\n" in calls
    assert len(token) == 48
    assert token not in calls + done.stdout


@pytest.mark.parametrize(
    ("cluster", "remedy"),
    [
        ({"SECRETS": ""}, "kubectl create secret generic plant-secrets --from-file=sink.password=FILE\n"),
        ({"SECRETS": ": sink.password.old "}, "| kubectl patch secret/plant-secrets"),
        ({"CODE": "other"}, "with a new tag"),
        ({"OUTAGE": "1"}, ""),
    ],
)
def test_a_failed_check_changes_nothing_and_names_the_remedy(install, cluster, remedy):
    done, changes = install(**cluster)
    assert (done.returncode, changes) == (1, [])
    assert remedy in done.stderr


@pytest.mark.parametrize("file", ["app.py", "config.toml"])
def test_a_bundle_that_was_edited_after_deploy_is_not_built(install, bundle, file):
    (bundle / file).write_text("second")
    done, changes = install()
    assert (done.returncode, changes, file in done.stderr) == (1, [], True)
    assert install("--no-build")[1] == ["create", "apply", "annotate"]


def test_an_image_that_was_not_pushed_is_not_applied(install):
    done, changes = install(FAILING="push")
    assert (done.returncode, changes) == (1, ["build", "push"])


def test_the_set_of_an_earlier_release_is_replaced_without_its_pods(install, tmp_path):
    install(POLICY="OrderedReady")
    assert "delete statefulset/plant --cascade=orphan\napply" in (tmp_path / "changes").read_text()
    assert "podManagementPolicy: Parallel" in (tmp_path / "input-of-apply").read_text()
    assert "delete" not in install(POLICY="Parallel")[1]


@pytest.mark.parametrize(("code", "said"), [(78, "the log of the pod"), (0, "--job")])
def test_it_does_not_wait_for_a_pod_that_will_never_be_ready(install, code, said):
    done, _ = install(POD=f"ready=False exit={code}")
    assert (done.returncode, said in done.stderr) == (1, True)


def test_the_id_of_the_code_ignores_the_configuration_caches_and_the_files_of_deploy(bundle):
    first = code_id(bundle)
    write_files(bundle, {"config.toml": "speed = 2"})
    write_files(bundle / "__pycache__", {"app.pyc": ""})
    write_files(bundle / "k8s", {"install.sh": "", "service.yaml": ""})
    assert code_id(bundle) == first
    write_files(bundle / "wheels", {"own.whl": ""})
    assert code_id(bundle) != first
