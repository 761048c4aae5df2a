"""From a notebook to real pods, by the commands that are printed. Plain Python says what their output must be."""

import base64
import json
import os
import platform
import random
import re
from collections import Counter
from contextlib import ExitStack, contextmanager
from zlib import crc32

import httpx
import nbformat
import pytest
from ephemeral_port_reserve import reserve

import streamweave_lab as sw
from tests.postgres import PASSWORD
from tests.systems.services.kubernetes import programs
from tests.systems.services.kubernetes.control_plane import PATIENCE, is_ready, make_certificate, wait_for_kubernetes
from tests.systems.services.kubernetes.images import Images
from tests.systems.services.kubernetes.node import ADDRESS, Node

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(os.geteuid() != 0 or platform.machine() != "x86_64", reason="the guest needs root and x86_64"),
]

SHOP = """
import os
from zlib import crc32

from pydantic import SecretStr

import streamweave_lab as sw

FEE = {fee}
REGION = os.environ["REGION"]

class Shop(sw.Config):
    rate: int = sw.live(1)
    key: SecretStr = sw.live(SecretStr(""))

def add(last, sale, config):
    total = last["total"] + sale["amount"] * config.rate + FEE
    return dict(sale, total=total, region=REGION, signed=crc32(config.key.get_secret_value().encode()))

sales = sw.connectors.JSONLines("sales", "/sales/sales.jsonl", follow=True)
totals = sw.Reduce("totals", add, initial=dict(total=0), key="till", config=Shop)
graph = sw.Graph("shop", sales >> totals >> sw.connectors.JSONLinesFile("rows", "{rows}"))
"""
REPORT = """
from pathlib import Path

import streamweave_lab as sw

def squared(n):
    (Path.home() / ".cache").mkdir(exist_ok=True)  # as a library does for a model
    return n * n

numbers = sw.connectors.JSONLines("numbers", "numbers.jsonl")
square = sw.Map("square", squared)
graph = sw.Graph("shop", numbers >> square >> sw.connectors.JSONLinesFile("rows", "rows.jsonl"))
"""
# Emulated, Dask's watching of itself would take most of the guest's time.
QUIET_DASK = """
DASK_DISTRIBUTED__ADMIN__TICK__INTERVAL=2s
DASK_DISTRIBUTED__ADMIN__TICK__CYCLE=60s
DASK_DISTRIBUTED__ADMIN__SYSTEM_MONITOR__INTERVAL=60s
DASK_DISTRIBUTED__WORKER__PROFILE__ENABLED=False
DASK_DISTRIBUTED__COMM__TIMEOUTS__CONNECT=300s
"""
OPTIONS = "--mount /sales=pvc/sales --startup 900"
CHANGE_SECRET = """kubectl create secret generic {0} --from-env-file=FILE --dry-run=client -o yaml |
  kubectl patch secret {0} --patch-file /dev/stdin"""


@pytest.fixture(scope="module")
def images():
    with Images() as images:
        images.build_bases()
        yield images


@pytest.fixture(scope="module")
def node(plane, images):
    with ExitStack() as undo:
        yield Node(plane, images, undo)


@pytest.fixture
def user(plane, node, images, tmp_path):
    user = plane.new_user(tmp_path)
    user.environ |= {"BUILDER": str(images.builder), "REGION": "of the notebook"}
    yield user
    logs = "kubectl get pods,events; kubectl logs -l app.kubernetes.io/name=shop --prefix --tail=40"
    print(user.attempt(logs).stdout)  # noqa: T201 - pytest shows it after a failure
    user.run("kubectl delete statefulsets,deployments,jobs --all; kubectl delete pods --all --now")


class Shop:
    """The user's steps, and a model of what the service computes."""

    def __init__(self, user, node, images):
        self.user, self.guest, self.images, self.port = user, node.guest, images, reserve()
        self.state, self.sales = node.add_volume(user, "checkpoints-shop-0"), node.add_claim(user, "sales")
        self.image = f"{images.address}/{user.namespace}"
        self.fee, self.rate, self.key, self.region = 0, 1, "first key", "north"
        self.expected, self.totals, self.random = [], Counter(), random.Random(1)
        self.guest.run(f"touch {self.sales}/sales.jsonl")
        user.run(f"kubectl create secret generic shop-secrets --from-literal='key={self.key}'")
        user.run(f"kubectl create secret generic shop-variables --from-literal=REGION={self.region}")

    def bundle(self, code):
        cells = [nbformat.v4.new_code_cell(each) for each in (*code.split("\n\n"), "run = graph.start()\nrun")]
        nbformat.write(nbformat.v4.new_notebook(cells=cells), self.user.folder / "shop.ipynb")
        # With the same extras, all images share their largest layer.
        self.user.run("streamweave-lab bundle shop.ipynb --to shop --extra cluster --extra postgres")
        self.images.provide_wheels(self.user.folder / "shop")

    def deploy(self, options=""):
        return self.user.deploy(f"shop --image {self.image} --port {self.port} {OPTIONS} {options}")

    def change_secret(self, name, line):
        self.user.run(f"cat > FILE; {CHANGE_SECRET.format(name)}", stdin=line)

    def sell(self):
        numbers = range(len(self.expected), len(self.expected) + 50)
        sales = [{"n": n, "till": self.random.randrange(7), "amount": self.random.randrange(100)} for n in numbers]
        self.guest.run(f"cat >> {self.sales}/sales.jsonl", stdin="".join(f"{json.dumps(sale)}\n" for sale in sales))
        for sale in sales:
            self.totals[sale["till"]] += sale["amount"] * self.rate + self.fee
            signed = crc32(self.key.encode())
            self.expected.append(sale | {"total": self.totals[sale["till"]], "region": self.region, "signed": signed})

    def sell_and_check(self):
        self.sell()
        read = f"find {self.state} {self.sales} -name 'rows*.jsonl' -exec cat {{}} +"
        wait_for_kubernetes(lambda: self.guest.run(read).count("\n") >= len(self.expected))
        assert sorted(map(json.loads, self.guest.run(read).splitlines()), key=lambda row: row["n"]) == self.expected

    @contextmanager
    def attached(self, said):
        """Do what install.sh has printed last."""
        *_, fetch_token, forward, _, attach = said.splitlines()
        self.user.run(fetch_token)
        with self.user.in_background(forward):
            wait_for_kubernetes(lambda: "Forwarding" in (self.user.folder / "background.log").read_text())
            run = eval(attach.replace(")", f", timeout={PATIENCE})"), {"sw": sw})
            try:
                yield run
            finally:
                run.detach()

    def accepts(self, token):
        bearer = {"Authorization": f"Bearer {token}"}
        return httpx.get(
            f"http://127.0.0.1:{self.port}/status", headers=bearer, trust_env=False, timeout=PATIENCE
        ).is_success


@pytest.fixture
def shop(user, node, images):
    return Shop(user, node, images)


def test_a_notebook_is_installed_reloaded_corrected_upgraded_and_taken_back(shop, user):
    shop.bundle(SHOP.format(fee=0, rows="rows.jsonl"))
    said = user.run(shop.deploy())
    shop.sell_and_check()

    # Settings, secrets and the token change in the running pod.
    pod = user.pods()["shop-0"]["metadata"]["uid"]
    with shop.attached(said) as run:
        config = user.folder / "shop/config.toml"
        config.write_text("rate = 3\n" + re.sub(r"(?m)^rate = .*", "", config.read_text()))
        shop.deploy()
        user.run("kubectl apply -f shop/kubernetes/configmap.yaml")
        wait_for_kubernetes(lambda: run.status().config.version == 2)
        shop.rate = 3
        shop.sell_and_check()

        shop.key = "second key"
        shop.change_secret("shop-secrets", f"key={shop.key}")
        wait_for_kubernetes(lambda: run.status().config.version == 3)
        shop.sell_and_check()

        first_token = base64.b64decode(user.get("secret shop-token")["data"]["token"]).decode()
        shop.change_secret("shop-token", "token=the-second-token-of-the-shop")
        wait_for_kubernetes(lambda: shop.accepts("the-second-token-of-the-shop"))
        assert not shop.accepts(first_token)
    assert user.pods()["shop-0"]["metadata"]["uid"] == pod
    assert shop.key not in user.run("kubectl get configmaps,statefulsets -o yaml; kubectl logs shop-0")

    # A pod without an image is never ready. The correction also brings a new value of a variable.
    with user.in_background(user.deploy(f"shop --image {shop.image}:misspelt") + " --no-build"):
        wait_for_kubernetes(lambda: "ImagePull" in user.run("kubectl get pods"))
    shop.region = "south"
    shop.change_secret("shop-variables", "REGION=south")
    shop.sell()
    user.run(shop.deploy() + " --no-build")
    shop.sell_and_check()

    first_image = user.pods()["shop-0"]["spec"]["containers"][0]["image"]
    shop.bundle(SHOP.format(fee=5, rows="rows.jsonl"))
    assert "with a new tag" in user.attempt(shop.deploy(f"--image {first_image}")).stderr
    user.run(shop.deploy())
    shop.fee = 5
    shop.sell_and_check()

    user.run("kubectl rollout undo statefulset shop; kubectl rollout status statefulset shop")
    shop.fee = 0
    shop.sell_and_check()
    rehearse = "checkpoints rehearse ../checkpoints /app/app.py:graph --config /etc/streamweave/config/config.toml"
    user.run(f"kubectl exec shop-0 -- sh -c 'cd /var/lib/streamweave/files && streamweave-lab {rehearse}'")


def test_the_new_files_go_over_those_of_an_earlier_release_and_back(shop, user, images):
    shop.bundle(SHOP.format(fee=0, rows="/var/lib/streamweave/rows.jsonl"))
    new, old = f"{shop.image}:new", f"{shop.image}:old"
    user.run(f"$BUILDER build -t {new} shop; $BUILDER push {new}")
    package = "USER 0\nCOPY streamweave_lab /app/streamweave_lab\nRUN python -m compileall -q /app"
    images.build(old, f"FROM {new}\n{package}\nENV REGION=north", programs.earlier_release())
    images.push(old)
    user.run("cp shop/app.py .; kubectl create secret generic shop-token --from-literal=token=the-token-of-the-shop")
    graph = "app:graph --config shop/config.toml"
    user.deploy_as_earlier(f"{graph} --image {old} --to old --startup 900")
    # That release had no --mount.
    mount = {"name": "run", "volumeMounts": [{"name": "mount-0", "mountPath": "/sales"}]}
    pod = {"containers": [mount], "volumes": [{"name": "mount-0", "persistentVolumeClaim": {"claimName": "sales"}}]}
    patch = json.dumps({"spec": {"template": {"spec": pod}}})
    user.run(f"kubectl patch --local -f old/statefulset.yaml -p '{patch}' -o yaml > set; mv set old/statefulset.yaml")

    def check(image, version):
        wait_for_kubernetes(lambda: any(is_ready(pod) and image in str(pod["spec"]) for pod in user.pods().values()))
        assert version in user.run(
            "kubectl exec shop-0 -- python -c 'import streamweave_lab as s; print(s.__version__)'"
        )
        shop.sell_and_check()

    user.run("kubectl apply -f old")
    check(old, "0.3.0")
    user.run(user.deploy(f"{graph} --image {new} --to new {OPTIONS}"))
    check(new, sw.__version__)
    user.run("kubectl delete statefulset shop --cascade=orphan; kubectl apply -f old")
    check(old, "0.3.0")


def test_a_notebook_that_ends_runs_once_as_a_job_with_its_own_data(shop, user, node):
    folder = node.add_volume(user, "shop-checkpoints")
    (user.folder / "numbers.jsonl").write_text("".join(f"{n}\n" for n in range(100)))
    shop.bundle(REPORT)
    command = user.deploy(f"shop --image {shop.image}")
    for options in ("", "--no-build"):
        user.run(f"{command} {options}; kubectl wait --for=condition=Complete job/shop --timeout={PATIENCE}s")
        assert node.guest.run(f"cat {folder}/files/rows.jsonl").split() == [str(n * n) for n in range(100)]


def test_the_pods_of_a_cluster_continue_after_that_of_the_coordinator_is_deleted(shop, user, node, postgres_server):
    shop.change_secret("shop-variables", QUIET_DASK)
    node.let_pods_reach(postgres_server.port)
    make_certificate(user.folder)
    user.run(
        "kubectl create secret generic shop-tls --from-file=ca.crt=tls.crt --from-file=tls.crt --from-file=tls.key"
    )
    login = f"url=postgresql://me@{ADDRESS}:{postgres_server.port}/postgres\npassword={PASSWORD}\n"
    user.run("cat > FILE; kubectl create secret generic shop-database --from-env-file=FILE", stdin=login)
    shop.bundle(SHOP.format(fee=0, rows="/sales/rows.jsonl"))
    command = shop.deploy("--cluster --workers 1 --max-workers 1 --shards 2 --cpu 250m")
    user.run("kubectl apply -f shop/kubernetes/scheduler-service.yaml")  # the name server needs its address
    node.resolve(user, "shop-scheduler")
    user.run(command)
    shop.sell_and_check()

    shop.sell()
    user.run("kubectl delete pod shop-0")
    shop.sell_and_check()
    user.run("kubectl rollout status statefulset shop")
    shop.sell_and_check()
