"""Scrapes the service, and lets promtool judge the scrapes by the deployed rules.

A life of seconds is too short for rules that wait for minutes. So each scrape counts as one interval of the deployed
Prometheus, however soon it follows the last, and the verdict does not depend on the speed of the machine. A checkpoint
is old only after a real minute. Shares of time become too small in this way, so no alert of backpressure can fire.
"""

from __future__ import annotations

import subprocess
from collections import defaultdict
from pathlib import Path
from time import time

import httpx
import yaml

FEW_RESTARTS, MANY_RESTARTS, RESTARTS_WITHIN = 2, 5, 30 * 60
"""More than a few restarts may raise an alert, depending on how the runs ended. More than many must."""
_STARTED = "streamweave_run_started_timestamp_seconds"
_COMMITTED = "streamweave_checkpoint_last_committed_timestamp_seconds"


class Prometheus:
    """Keeps the samples, and at which scrapes an alert must or may fire. Otherwise each must be silent."""

    def __init__(self, folder: Path, http: httpx.Client) -> None:
        self._folder, self._http = folder, http
        self._config = yaml.safe_load((folder / "prometheus.yml").read_text())
        self._interval = int(self._config["global"]["scrape_interval"].removesuffix("s"))
        (self._job,) = self._config["scrape_configs"]
        self._samples: dict[str, dict[int, float]] = defaultdict(dict)
        self._first_scrapes: dict[float, int] = {}
        """The first scrape that has shown a start or an event, by its real time."""
        self._last_scrapes: dict[float, int] = {}
        """The last scrape of each run, by the real time of its start."""
        self.due: dict[str, set[int]] = defaultdict(set)
        self._excused: dict[str, set[int]] = defaultdict(set)
        self.scrapes = 0

    def scrape(self) -> None:
        try:
            text = self._http.get(self._job["metrics_path"]).raise_for_status().text
        except httpx.TransportError:
            text = ""
        self._add("up", bool(text))
        if not text and self.scrapes in self._excused["StreamweaveUnreachable"]:
            self.may_fire("StreamweaveUnreachable", 315)  # while it fires, each failed scrape renews keep_firing_for
        values = dict(line.rsplit(" ", 1) for line in text.splitlines() if not line.startswith("#"))
        for series in [each for each in values if each.startswith(_STARTED)]:
            # Before the first checkpoint, the rule takes the age of the run, which must be the real one too.
            values.setdefault(series.replace(_STARTED, _COMMITTED), values[series])
        for series, value in values.items():
            self._add(series, self._on_this_clock(series, float(value)))
        self.scrapes += 1
        self._expect_restarting()

    def scrape_for(self, seconds: int) -> None:
        for _ in range(seconds // self._interval + 1):
            self.scrape()

    def must_fire(self, alert: str) -> None:
        """Say that an alert must fire at the last scrape."""
        self.due[alert].add(self.scrapes - 1)
        self._excused[alert].add(self.scrapes - 1)

    def may_fire(self, alert: str, seconds: int) -> None:
        """Say that an alert may fire from the next scrape on, for so long."""
        self._excused[alert].update(range(self.scrapes, self.scrapes + seconds // self._interval + 1))

    def _expect_restarting(self) -> None:
        """Count the runs that the scrapes of the last 30 minutes have seen. The oldest scrape may count or not."""
        oldest = self.scrapes - 1 - RESTARTS_WITHIN // self._interval
        if sum(last > oldest for last in self._last_scrapes.values()) - 1 > MANY_RESTARTS:
            self.must_fire("StreamweaveRestarting")
        elif sum(last >= oldest for last in self._last_scrapes.values()) - 1 > FEW_RESTARTS:
            self._excused["StreamweaveRestarting"].add(self.scrapes - 1)

    def _on_this_clock(self, series: str, value: float) -> float:
        if series.startswith(_STARTED):
            self._last_scrapes[value] = self.scrapes
        if series.startswith(_COMMITTED):
            age = time() - value  # the seconds after a kill of a worker must not be stretched to the rule's minute
            return round(self.scrapes * self._interval - (age if age > 60 else 0), 3)
        if "_timestamp_seconds" in series:
            return self._first_scrapes.setdefault(value, self.scrapes) * self._interval
        return value

    def _add(self, series: str, value: float) -> None:
        name, _, labels = series.removesuffix("}").partition("{")
        (target,) = self._job["static_configs"][0]["targets"]
        self._samples[f'{name}{{job="{self._job["job_name"]}",instance="{target}",{labels}}}'][self.scrapes] = value

    # --- The verdict ---

    def judge(self) -> str:
        """Return what promtool says is wrong, with the first second at which it was; "" if all is right."""
        samples = dict(self._samples)
        for name, alerts in (("due", self.due), ("excused", self._excused)):
            samples |= {f'{name}{{alertname="{alert}"}}': dict.fromkeys(at, 1) for alert, at in alerts.items()}
        firing = 'ALERTS{alertstate="firing"}'
        mistakes = [f"{firing} unless on (alertname) excused", f"due unless on (alertname) {firing}"]
        end, step = (self.scrapes - 1) * self._interval, f"{self._interval}s"
        test = {
            "interval": step,
            "input_series": [{"series": series, "values": self._values(at)} for series, at in samples.items()],
            "promql_expr_test": [
                {"expr": f"min_over_time((({each}) * time())[{end + 1}s:{step}])", "eval_time": f"{end}s"}
                for each in mistakes
            ],
        }
        whole = {"rule_files": self._config["rule_files"], "evaluation_interval": step, "tests": [test]}
        (self._folder / "life.yml").write_text(yaml.safe_dump(whole, width=10**9))
        done = subprocess.run(
            ["promtool", "test", "rules", "life.yml"], cwd=self._folder, capture_output=True, text=True, check=False
        )
        return done.stdout + done.stderr if done.returncode else ""

    def _values(self, at: dict[int, float]) -> str:
        """Return a series in promtool's notation. Prometheus marks a series that a scrape lacks as stale."""
        words = []
        for scrape in range(self.scrapes):
            if scrape in at:
                words.append(repr(float(at[scrape])).replace("+", ""))
            else:
                words.append("stale" if scrape - 1 in at else "_")
        return " ".join(words)
