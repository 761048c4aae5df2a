"""A real service leaks under a real limit until it dies. `pytest -s` prints the times."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import time
from pathlib import Path

import pytest

from streamweave_lab.runbooks.diagnose import diagnose
from streamweave_lab.runbooks.endings import events_in_log

SHOP = """
import itertools, math, resource
import streamweave_lab as sw

def receipt(order):
    if order == 0:  # the run has its threads and libraries now
        mapped = int(open("/proc/self/statm").read().split()[0]) * resource.getpagesize()
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        resource.setrlimit(resource.RLIMIT_AS, (mapped + 150_000_000,) * 2)
    return {{"id": str(order).zfill({size}), "till": order % 9}}

def graph():
    unique = sw.Deduplicate("unique", "id", math.inf)
    tills = sw.Reduce("tills", {{"n": sw.count()}}, key="till")
    orders = sw.Replay("orders", itertools.count(), every=0.005)
    return sw.Graph("shop", orders >> sw.Map("receipt", receipt) >> unique >> tills >> sw.Count("out"))
"""


@pytest.mark.systems
@pytest.mark.skipif(sys.platform != "linux", reason="other systems do not enforce the limit")
@pytest.mark.parametrize("size", [30_000, pytest.param(6000, marks=pytest.mark.long)])
def test_a_leak_is_named_in_the_first_half_of_its_life_and_after_its_death(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, size: int
) -> None:
    monkeypatch.setenv("MALLOC_ARENA_MAX", "1")  # each further arena would reserve 64 MB of the limit
    (tmp_path / "shop.py").write_text(SHOP.format(size=size))
    store = f"{tmp_path}/store/"
    program = Path(sys.executable).with_name("streamweave-lab")
    command = [program, "run", "shop:graph", "--checkpoint", store, "--checkpoint-every", "10", "--log", "info"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=400, check=False)
    ended_at = time.time()
    log = done.stdout + done.stderr
    assert done.returncode != 0

    lines = list(events_in_log(log))
    started_at = next(each.at for each in lines if each.event == "run.started")
    died_at = next((each.at for each in lines if each.event == "run.failed"), ended_at)
    warning = next(each for each in lines if each.code == "growing state")
    found = asyncio.run(diagnose(store=store, log=log))
    print(f"after {warning.at - started_at:.1f} of {died_at - started_at:.1f} s: {warning.message}\n{found}")  # noqa: T201 - reports the measurement
    assert warning.node == "unique"
    assert warning.at - started_at < (died_at - started_at) / 2
    assert (found.cause, found.runbook) == ("out of memory", "memory_grows")
    assert "unique had the largest state" in str(found.findings[0])
    assert {each.node for each in (*found.findings, *found.hints)} == {"unique", None}
