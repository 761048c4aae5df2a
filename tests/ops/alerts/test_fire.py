"""A real Prometheus scrapes real runs that are in trouble, with the rules of the package, only more impatient ones."""

from __future__ import annotations

import asyncio
import json
import os
import re
import subprocess
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import ExitStack, closing, suppress
from importlib.resources import files
from itertools import count
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import urlopen

import pytest
from ephemeral_port_reserve import reserve

import streamweave_lab as sw
from tests.cluster.orders import Shop
from tests.cluster.stage import Stage
from tests.waiting import wait_until

pytestmark = pytest.mark.systems

PROMETHEUS = os.environ.get("PROMETHEUS", "prometheus")
RULES = (files("streamweave_lab.ops") / "alerts" / "streamweave.rules.yml").read_text()
EVERY = "1s"
"""The interval and the timeout of a scrape. Up to ten servers share this process, and a scrape takes each 15 ms.

If the scrapes come faster than a busy machine answers them, they queue up, and from then on every answer is too late.
"""


class Settings(sw.Config):
    fixed: int = 1


async def trickle() -> AsyncIterator[int]:
    for number in count():
        yield number
        await asyncio.sleep(0.01)


async def one_and_no_more() -> AsyncIterator[int]:
    yield 1
    await asyncio.Event().wait()


def refuse_some(number: int) -> int:
    if number % 20 == 0:
        raise ValueError(number)
    return number


def fail(number: int) -> int:
    raise ValueError(number)


async def hang(number: int) -> None:
    if number > 5000:
        await asyncio.Event().wait()


async def hang_at_once(_: int) -> None:
    await asyncio.Event().wait()


def source(**options: Any) -> sw.Replay[int]:
    return sw.Replay("numbers", trickle(), **options)


def start(graph: sw.Graph, **options: Any) -> sw.LocalRun:
    return graph.start(host="thread", **options)


def well(_: Path) -> sw.LocalRun:
    return start(sw.Graph("well", source(time=float) >> sw.Map("same", int) >> sw.Count("kept")), config=Settings())


def paused(_: Path) -> sw.LocalRun:
    run = start(sw.Graph("paused", source() >> sw.Count("kept")))
    run.ask("pause").result(60)
    return run


def failing(_: Path) -> sw.LocalRun:
    return start(sw.Graph("failing", source() >> sw.Map("bad", fail) >> sw.Count("kept")))


def refusing(_: Path) -> sw.LocalRun:
    picky, spill = sw.Map("picky", refuse_some), sw.Count("spill")
    return start(sw.Graph("refusing", source() >> picky >> sw.Count("kept"), picky.error >> spill))


def hanging(_: Path) -> sw.LocalRun:
    numbers = sw.Replay("numbers", range(100_000), time=float)
    return start(sw.Graph("hanging", numbers >> sw.ForEach("stuck", hang)))


def hanging_since_the_start(_: Path) -> sw.LocalRun:
    numbers = sw.Replay("numbers", range(100_000), time=float)
    return start(sw.Graph("hanging_since_the_start", numbers >> sw.ForEach("stuck", hang_at_once)))


def waiting_for_a_silent_source(_: Path) -> sw.LocalRun:
    both = sw.Count("both")
    silent = sw.Replay("silent", one_and_no_more(), time=float)
    return start(sw.Graph("waiting_for_a_silent_source", source(time=float) >> both, silent >> both))


def unconfigurable(_: Path) -> sw.LocalRun:
    run = start(sw.Graph("unconfigurable", source() >> sw.Count("kept")), config=Settings())
    assert not run.ask("configure", fixed=2).result(60).applied
    return run


def forgetful(folder: Path) -> sw.LocalRun:
    store = Disk(folder / "checkpoints")
    run = start(sw.Graph("forgetful", source() >> sw.Count("kept")), store=store, checkpoint_every=0.2)
    wait_until(lambda: run.status().checkpoint.committed)
    store.full = True
    return run


class Disk(sw.FolderStore):
    """A store on a disk that gets full."""

    full = False

    def write(self, checkpoint: Any) -> Any:
        if self.full:
            raise OSError(28, "No space left on device")
        return super().write(checkpoint)


TROUBLES = (
    well,
    paused,
    failing,
    refusing,
    hanging,
    hanging_since_the_start,
    waiting_for_a_silent_source,
    unconfigurable,
    forgetful,
)


def impatient(rules: str) -> str:
    """The same rules, with windows and waits of seconds."""
    rules = rules.replace("lost_total[10m]", "lost_total[20s]")  # it rises only once, and scrapes may fail just then
    rules = re.sub(r"keep_firing_for: \w+", "keep_firing_for: 1s", rules).replace("offset 10m", "offset 3s")
    return re.sub(r"\bfor: \w+", "for: 1s", re.sub(r"\[(5|10)m\]", "[3s]", rules))


class Prometheus:
    """A Prometheus that scrapes `targets` very often. It does not store the metrics that match `without`."""

    def __init__(self, folder: Path, targets: list[str], without: str = "nothing") -> None:
        dropped = [{"source_labels": ["__name__"], "regex": without, "action": "drop"}]
        (folder / "rules.yml").write_text(impatient(RULES))
        (folder / "prometheus.yml").write_text(json.dumps({
            "global": {"scrape_interval": EVERY, "scrape_timeout": EVERY, "evaluation_interval": EVERY},
            "rule_files": ["rules.yml"],
            "scrape_configs": [
                {"job_name": "weave", "static_configs": [{"targets": targets}], "metric_relabel_configs": dropped}
            ],
        }))  # fmt: skip
        self.address = f"127.0.0.1:{reserve()}"
        self._log = (folder / "log").open("w")
        options = {
            "config.file": folder / "prometheus.yml",
            "storage.tsdb.path": folder / "data",
            "web.listen-address": self.address,
            "log.level": "warn",
        }
        command = [PROMETHEUS, *(f"--{name}={value}" for name, value in options.items())]
        self._process = subprocess.Popen(command, stderr=self._log, stdout=self._log)

    def close(self) -> None:
        self._process.terminate()
        self._process.wait(60)
        self._log.close()

    def get(self, path: str) -> Any:
        try:
            with urlopen(f"http://{self.address}/api/v1/{path}", timeout=60) as answer:
                return json.load(answer)["data"]
        except HTTPError as error:
            error.close()  # it is also a file
            raise

    def query(self, expression: str) -> dict[str, float]:
        """graph_id -> number"""
        found = self.get(f"query?query={quote(expression)}")["result"]
        return {each["metric"].get("graph_id", ""): float(each["value"][1]) for each in found}

    def firing(self) -> set[tuple[str, str]]:
        """(alert, graph)"""
        alerts = self.get("alerts")["alerts"]
        return {
            (each["labels"]["alertname"], each["labels"].get("graph_id", ""))
            for each in alerts
            if each["state"] == "firing"
        }


def patiently(ask: Callable[[], Any], wanted: Callable[[Any], bool]) -> Any:
    """Return the first answer of `ask` that `wanted` accepts."""

    def answer() -> Any:
        with suppress(OSError):  # it is still starting
            return ask()
        return None

    return wait_until(answer, lambda seen: seen is not None and wanted(seen), every=0.1)


@pytest.fixture(scope="module")
def scraping(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Prometheus]:
    """Scrapes the troubles without their incidents, as those of an older release, so that the rules alone judge."""
    folder = tmp_path_factory.mktemp("prometheus")
    with ExitStack() as opened:
        runs = [trouble(folder) for trouble in TROUBLES]
        servers = [opened.enter_context(run.serve()) for run in runs]
        for run in runs:
            opened.callback(lambda run=run: run.ask("stop").result(60))
        gone = opened.enter_context(runs[0].serve())
        targets = [server.url.removeprefix("http://") for server in (*servers, gone)]
        prometheus = Prometheus(folder, targets, without="streamweave_(incident_info|alarming_incidents)")
        opened.callback(prometheus.close)
        patiently(lambda: prometheus.query("count(streamweave_ready)"), lambda seen: seen.get("") == len(targets))
        gone.close()
        patiently(lambda: prometheus.query("count(up == 0)"), lambda seen: seen.get("") == 1)
        yield prometheus


def test_prometheus_reads_every_target_without_a_complaint(scraping: Prometheus) -> None:
    def complaints() -> list[str]:
        return sorted(each["lastError"] for each in scraping.get("targets")["activeTargets"])

    # A scrape that was under way when its target closed has another error, until the next one.
    *others, gone = patiently(complaints, lambda seen: not any(seen[:-1]) and "connection refused" in seen[-1])
    assert others == [""] * len(TROUBLES)
    assert "connection refused" in gone
    assert not [each for each in scraping.get("rules")["groups"][0]["rules"] if each["health"] == "err"]


def test_prometheus_knows_the_type_of_what_it_reads(scraping: Prometheus) -> None:
    types = {each["metric"]: each["type"] for each in scraping.get("targets/metadata?metric=")}
    assert types["streamweave_items_in"] == "counter"
    assert types["streamweave_progress_frontier"] == "gauge"
    assert types["streamweave_run_state"] == "stateset"


@pytest.mark.parametrize(
    ("alert", "graph"),
    [
        ("StreamweaveUnreachable", ""),
        ("StreamweaveFailed", "failing"),
        ("StreamweaveNotReady", "paused"),
        ("StreamweaveErrors", "refusing"),
        ("StreamweaveBackpressure", "hanging"),
        ("StreamweaveFrontierStuck", "hanging"),
        ("StreamweaveFrontierStuck", "hanging_since_the_start"),
        ("StreamweaveFrontierStuck", "waiting_for_a_silent_source"),
        ("StreamweaveReloadFailed", "unconfigurable"),
        ("StreamweaveCheckpointTooOld", "forgetful"),
    ],
)
def test_a_run_in_trouble_fires_its_alert(scraping: Prometheus, alert: str, graph: str) -> None:
    firing = patiently(scraping.firing, lambda seen: (alert, graph) in seen)
    assert (alert, graph) in firing


def test_a_run_that_is_well_fires_none(scraping: Prometheus) -> None:
    moving = 'rate(streamweave_items_in_total{node_id="kept", graph_id="well"}[3s])'
    assert patiently(lambda: scraping.query(moving), lambda seen: seen.get("well", 0.0) > 10)["well"] > 10
    assert "well" not in {graph for _, graph in scraping.firing()}


@pytest.mark.long
def test_a_cluster_in_trouble_fires_its_alerts_until_it_is_well_again(tmp_path: Path, postgres: str) -> None:
    (tmp_path / "prometheus").mkdir()
    settings = tmp_path / "shop.toml"
    settings.write_text('schema_version = 1\nnote = "first"')
    with (
        Stage(Shop(tmp_path), postgres) as stage,
        closing(Prometheus(tmp_path / "prometheus", [f"127.0.0.1:{stage.port}"])) as prometheus,
    ):

        def until_firing(*alerts: str) -> None:
            wanted = {(alert, "shop") for alert in alerts}
            stage.wait(f"{alerts} fire", lambda: wanted <= prometheus.firing())

        def until_none_fires() -> None:
            stage.until_well()
            stage.wait("no alert fires", lambda: prometheus.query("streamweave_ready == 1") and not prometheus.firing())

        stage.start_scheduler()
        worker = stage.start_worker()
        stage.start_service("--cluster", stage.scheduler, "--config", str(settings))
        assert patiently(lambda: prometheus.query("streamweave_ready"), bool), stage.story()
        until_none_fires()

        worker.kill()
        until_firing("StreamweaveShardMissing", "StreamweaveQuorumLost")
        assert prometheus.query('last_over_time(ALERTS{alertname="StreamweaveWorkerLost"}[1h])') == {"shop": 1}
        stage.start_worker()
        until_none_fires()

        (tmp_path / "hold").touch()
        stage.wait("a shard holds an item", (tmp_path / "held").exists)
        settings.write_text('schema_version = 1\nnote = "second"')
        # A busy machine can take 30 s to start the command, and by then the held call hangs and the change is refused.
        assert stage.http.post("/reload").status_code == 202
        until_firing("StreamweaveConfigSkew")
        (tmp_path / "hold").unlink()
        stage.until("all shards have the same version", lambda status: not status.cluster.config_skew)
        until_none_fires()
