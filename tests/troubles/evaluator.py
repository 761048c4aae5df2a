"""Let Prometheus's own evaluator say which alerts fire in a trial, by the rules that `deploy prometheus` writes."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from collections import defaultdict
from collections.abc import Sequence
from functools import cache
from itertools import groupby
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.troubles.trials import Trial

PROMTOOL = os.environ.get("PROMTOOL", "promtool")
_COMMAND = Path(sys.executable).with_name("streamweave-lab")
_JOB = "plant"
_GRAPH = f'import streamweave_lab as sw\ngraph = sw.Graph("{_JOB}", sw.Queue("items") >> sw.Count("all"))'
_FIRING = 'count by (instance, alertname) (ALERTS{alertstate="firing"})'

Firing = dict[str, list[int]]
"""By alert, without "Streamweave": the minutes in which it fires."""


@cache
def deployed_rules() -> str:
    with TemporaryDirectory() as folder:
        Path(folder, "plant.py").write_text(_GRAPH)
        command = [_COMMAND, "deploy", "prometheus", "plant.py:graph", "--to", "."]
        subprocess.run(command, cwd=folder, check=True, capture_output=True)
        return Path(folder, "streamweave.rules.yml").read_text()


def firing_in(trials: Sequence[Trial]) -> list[Firing]:
    """Return what fires in each trial. Those of the same length are targets of one Prometheus."""
    groups: dict[tuple[float, float], dict[str, Trial]] = defaultdict(dict)
    for number, trial in enumerate(trials):
        groups[trial.scrapes[-1].at, trial.case.interval][str(number)] = trial
    found: list[Firing] = [{} for _ in trials]
    for (seconds, interval), targets in groups.items():
        for minute, instance, alert in _evaluate(targets, seconds, interval):
            found[int(instance)].setdefault(alert, []).append(minute)
    return found


def _evaluate(targets: dict[str, Trial], seconds: float, interval: float) -> list[tuple[int, str, str]]:
    """promtool can only compare. So this expects no alert in any minute, and reads from the complaints what fires."""
    test = {
        "interval": f"{interval:g}s",
        "input_series": [series for instance, trial in targets.items() for series in _series(trial, instance)],
        "promql_expr_test": [{"expr": _FIRING, "eval_time": f"{minute}m"} for minute in range(int(seconds // 60) + 1)],
    }
    with TemporaryDirectory() as folder:
        Path(folder, "rules.yml").write_text(deployed_rules())
        tests = {"rule_files": ["rules.yml"], "evaluation_interval": f"{interval:g}s", "tests": [test]}
        Path(folder, "test.yml").write_text(json.dumps(tests))
        command = [PROMTOOL, "test", "rules", "test.yml"]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    said = done.stdout + done.stderr
    complaints = re.findall(r"time: (\w+),\s+exp: *nil\s+got: (.*)", said)
    assert len(complaints) == said.count("time: "), said[:2000]
    assert bool(complaints) == bool(done.returncode), said[:2000]
    return [
        (_minutes(time), instance, alert)
        for time, got in complaints
        for alert, instance in re.findall(r'alertname="Streamweave(\w+)", instance="(\d+)"', got)
    ]


def _minutes(duration: str) -> int:
    units = {"d": 1440, "h": 60, "m": 1, "s": 0}
    return sum(int(number) * units[unit] for number, unit in re.findall(r"(\d+)([dhms])", duration))


def _series(trial: Trial, instance: str) -> list[dict[str, str]]:
    """Return what Prometheus stores of the scrapes. Metrics that no rule reads are left out, to save time."""
    target, read = f'job="{_JOB}",instance="{instance}"', set(re.findall(r"streamweave_\w+", deployed_rules()))
    samples: dict[str, dict[int, str]] = defaultdict(dict)
    for number, scrape in enumerate(trial.scrapes):
        samples[f"up{{{target}}}"][number] = "0" if scrape.metrics is None else "1"
        for name, labels, value in re.findall(r"(?m)^(\w+)(?:\{(.*)\})? (\S+)$", scrape.metrics or ""):
            if name in read:
                samples[f"{name}{{{target},{labels}}}"][number] = value
    return [{"series": name, "values": _values(each, len(trial.scrapes))} for name, each in samples.items()]


def _values(samples: dict[int, str], scrapes: int) -> str:
    """Prometheus marks a series as stale at the first scrape that fails or lacks it."""
    values = [samples.get(number, "stale" if number - 1 in samples else "_") for number in range(scrapes)]
    runs = [(value, len(list(same))) for value, same in groupby(values)]
    return " ".join(f"_x{count}" if value == "_" else " ".join([value] * count) for value, count in runs)
