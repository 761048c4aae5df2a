"""The life of a graph on several pods without Kubernetes: the commands of its manifests run here, with real TLS."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from collections import Counter
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from time import monotonic
from urllib.parse import quote

import httpx
import pytest
import yaml
from click.testing import CliRunner
from ephemeral_port_reserve import reserve

import streamweave_lab as sw
from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.main import main
from tests.postgres import PASSWORD
from tests.waiting import wait_until

ROOT = Path(__file__).parents[3]
PATIENCE = 120.0
TOKEN = "of-the-test-of-a-cluster-1234567890"

PLANT = """
import streamweave_lab as sw
from tests.journeys.upgraded_graph import Readings

totals = sw.Reduce("totals", lambda total, reading: total + reading, initial=0, key=lambda reading: reading % 7)
plant = sw.Graph("plant", Readings("readings") >> totals >> sw.Count("all"))
"""


class Pods:
    """Starts containers as processes: with files where the volumes would be, and this machine as the network."""

    def __init__(self, folder: Path, database: str) -> None:
        self.folder = folder
        self.secrets = {"url": database.replace(f":{quote(PASSWORD, safe='')}@", "@"), "password": PASSWORD}
        self.here = {"/etc/streamweave": str(folder), "plant-scheduler:8786": f"127.0.0.1:{reserve()}"}
        (folder / "tls").mkdir()
        (folder / "token").mkdir()
        (folder / "token/token").write_text(TOKEN)
        key, cert = folder / "tls/tls.key", folder / "tls/tls.crt"
        made = [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-days",
            "2",
        ]
        subprocess.run([*made, "-subj", "/CN=plant", "-keyout", key, "-out", cert], check=True, capture_output=True)
        (folder / "tls/ca.crt").write_text(cert.read_text())

    def spec(self, name: str) -> dict[str, object]:
        found: dict[str, object] = yaml.safe_load((self.folder / f"k8s/{name}.yaml").read_text())
        return found["spec"]["template"]["spec"]  # type: ignore[index]

    def start(self, container: dict[str, object], pod: str = "", **ports: str) -> subprocess.Popen[bytes]:
        """Start the container. `ports` replaces values of options, because all pods share the ports of this machine."""
        given = {each["name"]: each for each in container["env"]}  # type: ignore[attr-defined]
        environ = {name: value for name, value in os.environ.items() if not name.startswith(("STREAMWEAVE_", "DASK_"))}
        for name, each in given.items():
            match each:
                case {"valueFrom": {"secretKeyRef": {"key": key}}}:
                    environ[name] = self.secrets[key]
                case {"valueFrom": {"fieldRef": {"fieldPath": path}}}:
                    environ[name] = {"metadata.name": pod, "metadata.namespace": "plants"}[path]
                case _:
                    environ[name] = self.replaced(each["value"])
        environ["PYTHONPATH"] = str(ROOT)
        words = [re.sub(r"\$\((\w+)\)", lambda name: environ[name[1]], word) for word in container["args"]]
        words = [self.replaced(word) for word in words]
        for option, value in ports.items():
            words[words.index(f"--{option.replace('_', '-')}") + 1] = value
        if "scheduler" in words:
            words += ["--host", "tls://127.0.0.1"]
        program = {"python": [], "streamweave-lab": ["-m", "streamweave_lab.cli.main"]}
        call = [sys.executable, *program[container["command"][0]], *words]  # type: ignore[index]
        with (self.folder / "log").open("a") as log:
            return subprocess.Popen(call, cwd=self.folder, env=environ, stdout=log, stderr=log)

    def replaced(self, text: str) -> str:
        for there, here in self.here.items():
            text = text.replace(there, here)
        return text


def answers(url: str) -> bool:
    try:
        return httpx.get(url, timeout=5, trust_env=False).status_code == 200
    except httpx.HTTPError:
        return False


def states(port: int) -> Counter[str]:
    """Return how many shards are in each state."""
    bearer = {"Authorization": f"Bearer {TOKEN}"}
    asked = httpx.get(f"http://127.0.0.1:{port}/status", headers=bearer, trust_env=False, timeout=60)
    return Counter(shard["state"] for shard in asked.raise_for_status().json()["shards"])


wait_for = partial(wait_until, story=Path("log").read_text, every=0.05)


def deploy(*options):
    asked = ["plant:plant", "--image", "registry.example/plant:1", "--cluster", "--shards", "4", "--max-workers", "4"]
    done = CliRunner().invoke(main, ["deploy", "kubernetes", *asked, *options, "--to", "k8s"])
    assert done.exit_code == 0, done.output


@pytest.fixture
def pods(tmp_path, monkeypatch, postgres):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    (tmp_path / "plant.py").write_text(PLANT)
    deploy()
    return Pods(tmp_path, postgres)


@pytest.mark.long
def test_the_commands_of_the_manifests_run_the_graph_and_end_in_time(pods):
    scheduler, worker, coordinator = map(pods.spec, ("scheduler-deployment", "worker-deployment", "statefulset"))
    scheduler_port = pods.here["plant-scheduler:8786"].partition(":")[2]
    with ExitStack() as undo:

        def start(container, **ports):
            process = pods.start(container, **ports)
            undo.callback(process.wait)
            undo.callback(process.kill)
            return process

        def start_worker():
            health = reserve()
            process = start(worker["containers"][0], dashboard_address=f"127.0.0.1:{health}")
            wait_for(lambda: answers(f"http://127.0.0.1:{health}/health"), during=process)
            return process

        def end(process, pod, code):
            began = monotonic()
            process.send_signal(signal.SIGTERM)
            assert process.wait(PATIENCE) == code, Path("log").read_text()
            assert monotonic() - began < pod["terminationGracePeriodSeconds"]

        health = reserve()
        at = {"port": scheduler_port, "dashboard_address": f"127.0.0.1:{health}"}
        leading = start(scheduler["containers"][0], **at)
        wait_for(lambda: answers(f"http://127.0.0.1:{health}/health"), during=leading)
        assert not answers(f"http://127.0.0.1:{health}/json/counts.json")

        waiting = start(coordinator["initContainers"][0])
        working = start_worker()
        assert waiting.wait(PATIENCE) == 0, Path("log").read_text()

        port = reserve()
        running = start(coordinator["containers"][0], serve=f"127.0.0.1:{port}")
        wait_for(lambda: answers(f"http://127.0.0.1:{port}/ready"), during=running)
        assert states(port) == {"running": 4}

        other = start_worker()
        end(working, worker, 0)
        wait_for(lambda: answers(f"http://127.0.0.1:{port}/ready") and states(port) == {"running": 4}, during=running)

        end(running, coordinator, Exit.DRAINED)
        end(other, worker, 0)
        end(leading, scheduler, 0)
        assert PASSWORD not in Path("log").read_text()


class Coordinators:
    """Does for the pods of the StatefulSet what its controller does, next to a scheduler and a worker."""

    def __init__(self, pods, undo):
        self.pods, self.undo, self.processes = pods, undo, {}
        self.addresses = [f"127.0.0.1:{reserve()}" for _ in range(2)]
        pods.here |= {f"plant-{n}.plant.plants.svc:9464": each for n, each in enumerate(self.addresses)}
        port = pods.here["plant-scheduler:8786"].partition(":")[2]
        for name, more in (("scheduler", {"port": port}), ("worker", {})):
            self.start(pods.spec(f"{name}-deployment")["containers"][0], dashboard_address="127.0.0.1:0", **more)
        assert self.start(pods.spec("statefulset")["initContainers"][0]).wait(PATIENCE) == 0

    def start(self, container, **options):
        process = self.pods.start(container, **options)
        self.undo.callback(process.wait)
        self.undo.callback(process.kill)
        return process

    def create(self, number, *more):
        (container,) = self.pods.spec("statefulset")["containers"]
        container["args"] += more
        process = self.processes[number] = self.start(container, pod=f"plant-{number}", serve=self.addresses[number])
        paths = [container[f"{kind}Probe"]["httpGet"]["path"] for kind in ("startup", "liveness", "readiness")]
        wait_for(lambda: all(answers(f"http://{self.addresses[number]}{path}") for path in paths), during=process)

    def delete(self, number):
        if process := self.processes.pop(number, None):
            process.terminate()
            assert process.wait(PATIENCE) == 0, Path("log").read_text()

    def wait_until_known(self, run, number):
        """Stand in for the successThreshold of the readiness probe."""
        process = self.processes[number]
        pid = f":{process.pid}"
        wait_for(
            lambda: any(each.url and each.name.endswith(pid) for each in run.status().cluster.parts), during=process
        )
        wait_for(lambda: run.status().ready, during=process)


@pytest.mark.long
def test_rollouts_add_a_standby_and_replace_both_coordinators_under_an_attached_run(pods):
    with ExitStack() as undo:
        coordinators = Coordinators(pods, undo)
        coordinators.create(0)
        run = sw.attach(coordinators.addresses[0], TOKEN)
        undo.callback(run.detach)
        deploy("--standby")
        for number in (1, 0, 1, 0):
            coordinators.delete(number)
            coordinators.create(number)
            coordinators.wait_until_known(run, number)
        assert run.ask("drain").result(PATIENCE).complete
        assert run.status().losses == ()
        assert [each.wait(PATIENCE) for each in coordinators.processes.values()] == [0, 0]
