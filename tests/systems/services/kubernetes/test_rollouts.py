"""install.sh and the manifests on a real control plane. There is no node, so the tests say when a pod is ready."""

import json

import pytest

from tests.systems.services.kubernetes.control_plane import is_ready, wait_for_kubernetes

pytestmark = pytest.mark.long

APP = """
from pydantic import SecretStr
import streamweave_lab as sw

class Plain(sw.Config):
    limit: int = 1

class Locked(sw.Config):
    password: SecretStr
    key: SecretStr

def graph(config: Plain):
    return sw.Graph("shop", sw.Replay("numbers", [1]) >> sw.Count("count"))

def locked(config: Locked):
    return graph(Plain())
"""
SHOP = "app:graph --to k8s --image registry.example/shop"
CLUSTER_SECRETS = """
kubectl create secret generic shop-tls --from-literal=ca.crt=x --from-literal=tls.crt=x --from-literal=tls.key=x
kubectl create secret generic shop-database --from-literal=url=x --from-literal=password=x
"""
READY = json.dumps({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})


@pytest.fixture
def user(plane, tmp_path):
    (tmp_path / "app.py").write_text(APP)
    return plane.new_user(tmp_path)


def uids(user):
    return {name: pod["metadata"]["uid"] for name, pod in user.pods().items()}


def make_ready(user, name):
    user.attempt(f"kubectl patch pod {name} --subresource=status -p '{READY}'")  # it may be gone by now


def install(user, command):
    """Run the command to its end, while each new pod becomes ready. Return what it has printed."""
    earlier = uids(user).values()

    def has_ended():
        for name, pod in user.pods().items():
            if pod["metadata"]["uid"] not in earlier and not is_ready(pod):
                make_ready(user, name)
        return script.poll() is not None

    with user.in_background(command) as script:
        wait_for_kubernetes(has_ended)
    said = (user.folder / "background.log").read_text()
    assert script.returncode == 0, said
    return said


def wait_until_replaced(user, name, earlier):
    wait_for_kubernetes(lambda: uids(user).get(name) not in (None, earlier.get(name)))


def wait_for_the_controller(user):
    generation = user.get("statefulset shop")["metadata"]["generation"]
    wait_for_kubernetes(lambda: user.get("statefulset shop")["status"].get("observedGeneration") == generation)


def test_apply_and_restart_replace_a_pod_that_is_not_ready(user):
    user.deploy(f"{SHOP}:1 --to first")
    user.deploy(f"{SHOP}:2")
    for command in ("apply -f first", "apply -f k8s", "rollout restart statefulset shop"):
        earlier = uids(user)
        user.run(f"kubectl {command}")
        wait_until_replaced(user, "shop-0", earlier)


def test_the_script_replaces_the_stuck_set_of_an_earlier_release_and_keeps_its_volume(user):
    user.deploy_as_earlier(f"{SHOP}:1")
    user.run("kubectl apply -f k8s")
    wait_for_kubernetes(user.pods)
    stuck, claim = uids(user), user.get("pvc checkpoints-shop-0")["metadata"]["uid"]
    user.run("kubectl rollout restart statefulset shop")
    wait_for_the_controller(user)
    assert uids(user) == stuck

    refused = user.attempt(user.deploy(f"{SHOP}:2 --volume 2Gi"))
    assert (refused.returncode, "the earlier --volume" in refused.stderr) == (1, True)
    assert user.get("statefulset shop")["spec"]["podManagementPolicy"] == "OrderedReady"

    install(user, user.deploy(f"{SHOP}:2"))
    assert user.pods()["shop-0"]["spec"]["containers"][0]["image"].endswith(":2")
    assert user.get("pvc checkpoints-shop-0")["metadata"]["uid"] == claim


def test_the_printed_remedies_supply_what_is_missing_and_nothing_changes_until_then(user):
    user.run("kubectl create secret generic shop-secrets --from-literal=key=kept; printf hush > FILE; mkdir FOLDER")
    command = user.deploy("app:locked --to 'my files' --image registry.example/shop:1 --mount /rates=configmap/rates")
    refused = user.attempt(command)
    assert (refused.returncode, refused.stdout) == (1, "")
    assert user.run("kubectl get all,secrets -o name").split() == ["secret/shop-secrets"]
    user.run("\n".join(line for line in refused.stderr.splitlines() if line.startswith("  kubectl")))
    install(user, command)
    assert user.get("secret shop-secrets")["data"] == {"key": "a2VwdA==", "password": "aHVzaA=="}


@pytest.mark.parametrize("size", [0, 300_000])
def test_a_second_installation_restarts_the_pod_and_keeps_the_token(user, plane, size):
    (user.folder / "shop.toml").write_text("schema_version = 1\n#" + "x" * size)
    command = user.deploy(f"{SHOP}:1 --config shop.toml --namespace {user.namespace}")
    command = f"KUBECONFIG={plane.folder}/kubeconfig {command}"  # whose current namespace is another
    install(user, command)
    first, token = uids(user), user.get("secret shop-token")["data"]
    install(user, command)
    assert uids(user)["shop-0"] != first["shop-0"]
    user.run("kubectl scale statefulset shop --replicas=0")
    install(user, command)
    assert is_ready(user.pods()["shop-0"])
    assert user.get("secret shop-token")["data"] == token


def test_a_job_is_replaced_and_no_stateful_set_is_put_beside_it(user):
    install(user, user.deploy(f"{SHOP}:1 --job"))
    install(user, user.deploy(f"{SHOP}:2 --job"))
    assert [pod["spec"]["containers"][0]["image"] for pod in user.pods().values()] == ["registry.example/shop:2"]
    assert "kubectl delete job/shop" in user.attempt(user.deploy(f"{SHOP}:2")).stderr
    assert user.get("statefulsets")["items"] == []


def test_two_coordinators_go_one_at_a_time_and_workers_restart_only_for_a_reason(user):
    user.run(CLUSTER_SECRETS)
    command = user.deploy(f"{SHOP}:1 --cluster --standby --workers 1 --max-workers 1")
    user.run("cp -r k8s earlier; sed -i /podManagementPolicy/d earlier/statefulset.yaml")
    install(user, "kubectl apply -f earlier; kubectl rollout status statefulset shop")

    def check_rollout(command):
        earlier = uids(user)
        with user.in_background(command) as script:
            wait_until_replaced(user, "shop-1", earlier)
            wait_for_the_controller(user)
            assert uids(user)["shop-0"] == earlier["shop-0"]
            make_ready(user, "shop-1")
            wait_until_replaced(user, "shop-0", earlier)
            make_ready(user, "shop-0")
            assert script.wait() == 0
        assert uids(user).keys() == earlier.keys()  # a new worker would have a new name

    install(user, command)
    assert user.get("statefulset shop")["spec"]["podManagementPolicy"] == "Parallel"
    check_rollout(command)
    check_rollout("kubectl rollout restart statefulset shop")
    for folder, memory in (("earlier", "600Mi"), ("k8s", "700Mi")):  # the way without the script, back and forth
        user.run(f"sed -i s/512Mi/{memory}/ {folder}/statefulset.yaml")
        check_rollout(f"kubectl delete statefulset shop --cascade=orphan; kubectl apply -f {folder}")

    earlier = {*uids(user).values()}
    user.run("kubectl create secret generic shop-variables --from-literal=REGION=north")
    said = install(user, command)
    assert said.index("shop scaled") < said.index("shop-worker restarted")
    wait_for_kubernetes(lambda: earlier.isdisjoint(uids(user).values()))
