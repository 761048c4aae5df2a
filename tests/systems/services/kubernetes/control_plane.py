"""A real control plane of Kubernetes on loopback, and the shell of a user whose kubectl knows only that."""

import json
import os
import secrets
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

from ephemeral_port_reserve import reserve

from tests.systems.services.kubernetes import programs
from tests.systems.services.kubernetes.programs import run
from tests.waiting import wait_until

PATIENCE = 900.0


wait_for_kubernetes = partial(wait_until, seconds=PATIENCE, every=1)


@contextmanager
def running(*command: object, log: Path, **options) -> Iterator[subprocess.Popen]:
    """Start a command, and kill it with its children at the end."""
    with log.open("w") as file:
        process = subprocess.Popen([*map(str, command)], stdout=file, stderr=file, process_group=0, **options)
    try:
        yield process
    finally:
        if process.poll() is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def make_certificate(folder: Path) -> None:
    """Write tls.key, and tls.crt, which signs itself."""
    names = ["-subj", "/CN=tests", "-addext", "subjectAltName=IP:127.0.0.1"]
    run(
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "rsa:2048",
        "-nodes",
        *names,
        "-keyout",
        "tls.key",
        "-out",
        "tls.crt",
        cwd=folder,
    )


class ControlPlane:
    """etcd, the API server, the controllers and the scheduler, with their logs in `folder`. `undo` ends them."""

    def __init__(self, folder: Path, undo: ExitStack) -> None:
        self.folder, self.port, self._token = folder, reserve(), secrets.token_hex()
        make_certificate(folder)
        (folder / "tokens").write_text(f"{self._token},tests,tests,system:masters\n")
        self.admin = Shell(self, folder, "default")

        def start(program: str, options: str) -> None:
            log = folder / f"{program}.log"
            undo.enter_context(running(programs.kubernetes() / program, *options.split(), log=log, cwd=folder))

        etcd, peers = (f"http://127.0.0.1:{reserve()}" for _ in range(2))
        start(
            "etcd",
            f"""--listen-client-urls={etcd} --advertise-client-urls={etcd} --listen-peer-urls={peers}
            --initial-advertise-peer-urls={peers} --initial-cluster=default={peers}""",
        )
        start(
            "kube-apiserver",
            f"""--etcd-servers={etcd} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port={self.port}
            --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/24
            --token-auth-file=tokens --authorization-mode=RBAC --tls-cert-file=tls.crt --tls-private-key-file=tls.key
            --service-account-issuer=tests --service-account-key-file=tls.crt --service-account-signing-key-file=tls.key
            --kubelet-preferred-address-types=Hostname --kubelet-client-certificate=tls.crt --kubelet-client-key=tls.key
            """,
        )
        wait_for_kubernetes(lambda: self.admin.attempt("kubectl get --raw /readyz").returncode == 0)
        alone = "--kubeconfig=kubeconfig --secure-port=0 --leader-elect=false"
        # An emulated node may report late, and must not be taken for dead.
        start("kube-controller-manager", f"{alone} --controllers=*,-nodelifecycle --flex-volume-plugin-dir=plugins")
        start("kube-scheduler", alone)

    def kubeconfig(self, namespace: str) -> str:
        cluster = {"server": f"https://127.0.0.1:{self.port}", "certificate-authority": str(self.folder / "tls.crt")}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "tests", "cluster": cluster}],
            "users": [{"name": "tests", "user": {"token": self._token}}],
            "contexts": [{"name": "tests", "context": {"cluster": "tests", "user": "tests", "namespace": namespace}}],
            "current-context": "tests",
        }
        return json.dumps(config)

    def new_user(self, folder: Path) -> "Shell":
        """A shell in a new namespace, which admits only pods of the strictest security standard."""
        shell = Shell(self, folder, f"test-{secrets.token_hex(4)}")
        shell.run(f"kubectl create namespace {shell.namespace}")
        shell.run(f"kubectl label namespace {shell.namespace} pod-security.kubernetes.io/enforce=restricted")
        return shell


class Shell:
    """Runs what a user types, in `folder`, which is also their home."""

    def __init__(self, plane: ControlPlane, folder: Path, namespace: str) -> None:
        self.folder, self.namespace = folder, namespace
        (folder / "kubeconfig").write_text(plane.kubeconfig(namespace))
        path = f"{Path(sys.executable).parent}:{programs.kubernetes()}:{os.environ['PATH']}"
        # Without BUILDER, a script could call the Docker of this machine.
        self.environ = {"PATH": path, "HOME": str(folder), "KUBECONFIG": str(folder / "kubeconfig"), "BUILDER": "false"}

    def attempt(self, script: str) -> subprocess.CompletedProcess[str]:
        command = ["sh", "-ec", script]
        return subprocess.run(command, cwd=self.folder, env=self.environ, capture_output=True, text=True, check=False)

    def run(self, script: str, stdin: str = "") -> str:
        return run("sh", "-ec", script, cwd=self.folder, env=self.environ, input=stdin)

    def in_background(self, script: str):
        return running("sh", "-ec", script, log=self.folder / "background.log", cwd=self.folder, env=self.environ)

    def get(self, what: str) -> dict:
        return json.loads(self.run(f"kubectl get {what} -o json"))

    def pods(self) -> dict[str, dict]:
        return {pod["metadata"]["name"]: pod for pod in self.get("pods")["items"]}

    def deploy(self, arguments: str) -> str:
        """Write the files, and return the command that `deploy` prints for them."""
        return self.run(f"streamweave-lab deploy kubernetes {arguments} 2>&1").splitlines()[-1].partition(": ")[2]

    def deploy_as_earlier(self, arguments: str) -> None:
        program = f"PYTHONPATH='{programs.earlier_release()}' python -m streamweave_lab.cli.main"
        self.run(f"{program} deploy kubernetes {arguments}")


def is_ready(pod: dict) -> bool:
    return any((each["type"], each["status"]) == ("Ready", "True") for each in pod["status"].get("conditions", []))
