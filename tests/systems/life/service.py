"""Installs and operates the service with the commands of the manual, while sales keep coming."""

from __future__ import annotations

import json
import re
import shutil
import signal
import sys
from collections.abc import Callable, Sequence
from contextlib import chdir
from pathlib import Path
from time import monotonic, sleep
from typing import NamedTuple

import httpx
from click.testing import CliRunner
from ephemeral_port_reserve import reserve

from streamweave_lab.cli.main import main
from tests.systems.life.sales import Sales
from tests.systems.life.systemd import Systemd
from tests.waiting import wait_until

PATIENCE = 120.0
TOKEN = "of-the-life-of-a-service-1234567890"
GRAPH = "shop:graph"
_CODE = Path(__file__).with_name("shop.py").read_text()


class Size(NamedTuple):
    workers: int = 0
    shards: int = 0
    """0 leaves the number to the service."""

    def __str__(self) -> str:
        if not self.workers:
            return "one loop"
        return f"--workers {self.workers}" + (f" --shards {self.shards}" if self.shards else "")


class Service:
    """The service on a machine whose `/` is `root`. `options` are further options of `deploy systemd`."""

    def __init__(self, root: Path, seed: int, options: Sequence[str] = ()) -> None:
        self.root, self._options = root, options
        self.data = root / "var/lib/streamweave/shop"
        self._code, self._etc = root / "opt/shop", root / "etc/streamweave/shop"
        for folder in (self.data, self._code, self._etc, root / "tmp"):
            folder.mkdir(parents=True)
        (self._code / "streamweave-lab").symlink_to(Path(sys.executable).with_name("streamweave-lab"))
        (self._etc / "token").touch(0o600)
        (self._etc / "token").write_text(TOKEN)
        self._port = str(reserve())
        self._url = f"http://127.0.0.1:{self._port}"
        bearer = {"Authorization": f"Bearer {TOKEN}"}
        self.http = httpx.Client(base_url=self._url, headers=bearer, trust_env=False, timeout=PATIENCE)
        self.sales = Sales(self.data / "sales.jsonl", seed)
        self.systemd = Systemd(root)
        self._has_had_workers, self._sold_at = False, 0.0
        self.configure()

    def close(self) -> None:
        self.systemd.close()
        self.http.close()

    # --- Files ---

    def configure(self, rises: object = None) -> None:
        """Write the configuration file, by default with the true rises of the price."""
        values = {"folder": str(self.data), "rises": rises or self.sales.rises}
        (self._etc / "shop.toml").write_text("".join(f"{name} = {json.dumps(v)}\n" for name, v in values.items()))

    def install(self, version: int, size: Size) -> None:
        """Install a version of the code, and the unit that `deploy` writes for it."""
        (self._code / "shop.py").write_text(_CODE.replace("VERSION = 1\n", f"VERSION = {version}\n"))
        shutil.rmtree(self._code / "__pycache__", ignore_errors=True)  # it notices no second change within a second
        options = [*self._options]
        if size.workers:
            options += str(size).split()
            self._has_had_workers = True
        elif self._has_had_workers:
            options += ["--sqlite"]
        places = ["--working-directory", "/opt/shop", "--executable", "/opt/shop/streamweave-lab", "--port", self._port]
        self.type("deploy", "systemd", GRAPH, "--config", self._etc / "shop.toml", *places, *options, "--to", "unit")
        self.systemd.load((self._code / "unit/shop.service").read_text())

    def deploy_prometheus(self) -> Path:
        self.type("deploy", "prometheus", GRAPH, "--port", self._port, "--to", self.root / "prometheus")
        return self.root / "prometheus"

    # --- Commands ---

    def type(self, *words: object) -> None:
        """Run a command of `streamweave-lab` in the service's folder. It runs in this process, to save a second."""
        path = [*sys.path]
        try:
            with chdir(self._code):
                done = CliRunner().invoke(main, [*map(str, words)], catch_exceptions=False)
        finally:
            sys.path[:] = path
            sys.modules.pop("shop", None)
        assert done.exit_code == 0, f"{words[:2]} ended with {done.exit_code}: {done.output}"

    def ask(self, *words: str) -> None:
        self.type(*words, "--url", self._url, "--token-file", self._etc / "token")

    def on_store(self, command: str, *words: object) -> None:
        unit = self.systemd.command
        self.type("checkpoints", command, unit[unit.index("--checkpoint") + 1], *words)

    def rehearse(self, *options: str) -> None:
        self.on_store("rehearse", GRAPH, "--config", self._etc / "shop.toml", *options)

    def workers(self) -> list[int]:
        """Return the ids of the processes that have shards."""
        shards = self.http.get("/status").raise_for_status().json()["shards"]
        return sorted({int(shard["worker"].rpartition(":")[2]) for shard in shards if shard["worker"]})

    def lost_workers(self) -> float:
        metrics = self.http.get("/metrics").raise_for_status().text
        return float(re.search(r"^streamweave_cluster_workers_lost_total.* (\S+)$", metrics, re.MULTILINE)[1])

    def complaints(self) -> list[str]:
        """Return the lines of the log that no event of a life explains: errors, and warnings about nodes or data."""
        found = []
        for line in self.systemd.journal.read_text().splitlines():
            is_about_data = re.search(r'"level": "warning".*"event": "(data|node|source)\.', line)
            if is_about_data or '"level": "error"' in line or line.startswith("Traceback"):
                found.append(line)
        return found

    # --- Waiting ---

    def sell_for(self, seconds: float) -> None:
        end = monotonic() + seconds
        while (left := end - monotonic()) > 0:  # not a wait: it sells
            self.sales.sell()
            sleep(min(left, 0.03))

    def _selling_pause(self) -> Callable[[float], None]:
        """Return a pause that sells less and less often, so that a slow machine does not get more work."""
        since = monotonic()

        def pause(seconds: float) -> None:
            if monotonic() - self._sold_at > max(0.05, (monotonic() - since) / 10):
                self._sold_at = monotonic()
                self.sales.sell()
            sleep(seconds)

        return pause

    def check_alive(self, before: str) -> None:
        code = self.systemd.exit_code()
        assert code is None, f"the service ended with {code} before {before}"
        self.systemd.is_ready()  # the process can send only a few notices that nobody reads

    def until(self, what: str, condition: Callable[[], object]) -> None:
        """Wait for something while the process lives."""
        pause = self._selling_pause()
        wait_until(lambda: condition() or self.check_alive(what), what=what, seconds=PATIENCE, every=0.02, pause=pause)

    def until_ready(self) -> None:
        self.until("it was ready", self.systemd.is_ready)

    def until_ended(self, *codes: int) -> None:
        """Wait for the end of the process, which must come within the unit's time and with one of these exit codes."""
        code = wait_until(
            self.systemd.exit_code,
            lambda code: code is not None,
            what="it ends within TimeoutStopSec",
            seconds=self.systemd.stop_seconds,
            every=0.02,
            pause=self._selling_pause(),
        )
        assert code in codes, f"the service ended with {code}"

    def stop(self) -> None:
        self.systemd.stop()
        self.until_ended(0)

    def kill(self, *other_codes: int) -> None:
        self.systemd.kill()
        self.until_ended(-signal.SIGKILL, *other_codes)
