"""`top` and the other commands show the cause when a run is slow, and warn before a drain drops items."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner
from rich.console import Console

import streamweave_lab as sw
from streamweave_lab.cli.commands.top.controls import KeyControls
from streamweave_lab.cli.commands.top.rates import RatedStatus
from streamweave_lab.cli.commands.top.view import frame
from streamweave_lab.cli.main import main
from tests.cli.conftest import Start
from tests.jupyter.slow import shop, silent, slow
from tests.waiting import wait_until

pytestmark = pytest.mark.systems

STOCKED = """
import asyncio, os, signal
import streamweave_lab as sw

async def call(item):
    if item == 4:
        os.kill(os.getpid(), signal.SIGTERM)
    await asyncio.sleep(0.4)

graph = sw.Graph("shop", (sw.Replay("orders", range(5000)) >> sw.ForEach("api", call)).capacity(500))
"""


def drawn(status: sw.Status, *, colour: bool = False, height: int = 40) -> str:
    console = Console(width=120, color_system="standard" if colour else None, force_terminal=colour, no_color=False)
    with console.capture() as caught:
        console.print(frame(RatedStatus.first(status), 120, height), highlight=False)
    return caught.get()


@pytest.fixture
def stocked() -> Iterator[sw.LocalRun]:
    """A run that needs 50 s for the items in flight."""
    run = shop(500).start(host="thread")
    wait_until(lambda: run.status().to_drain, lambda ahead: ahead and ahead.seconds >= 35, every=0.05)
    yield run
    run.ask("stop").result(60)


def test_top_names_a_bottleneck_but_does_not_colour_one_that_is_no_incident() -> None:
    status = slow()[-1]
    coloured = [line for line in drawn(status, colour=True).splitlines() if re.search(r"\x1b\[[\d;]*3[13]m *\w", line)]
    assert (coloured, status.incidents) == ([], ())
    assert re.search(r"^bottleneck api", drawn(status), re.MULTILINE)
    assert re.search(r"^api .*bottleneck · 4 of 4 slots", drawn(status), re.MULTILINE)


def test_a_screen_with_room_for_one_node_shows_the_bottleneck() -> None:
    assert re.findall(r"^(orders|clean|api|priced) ", drawn(slow()[-1], height=8), re.MULTILINE) == ["api"]


def test_top_has_a_line_for_a_standstill() -> None:
    assert "standstill orders has not sent an item yet" in drawn(silent(slow()[-1]))


@pytest.mark.parametrize(("timeout", "drops"), [(30, True), (100, False)])
def test_top_says_where_a_drain_waits_and_whether_it_will_drop_items(timeout: float, drops: bool) -> None:
    shown = drawn(slow(500, drain=timeout)[-1])
    assert re.search(r"^waiting +the drain waits at api", shown, re.MULTILINE)
    assert bool(re.search(r"^warning .*drop items", shown, re.MULTILINE)) is drops


def test_top_warns_before_a_drain_that_would_drop_items_and_offers_enough_time(stocked: sw.LocalRun) -> None:
    controls = KeyControls(stocked, drain_timeout=5)
    controls.press("d")
    offered = re.search(r"w: allow (\d+) s .* items will be dropped after 5 s", controls.footer().plain)
    assert offered is not None
    controls.press("w")
    drain = wait_until(lambda: stocked.status().drain)
    assert drain.timeout == int(offered[1]) > 50


def test_status_names_the_bottleneck_and_drain_says_first_that_it_will_drop_items(
    stocked: sw.LocalRun, tmp_path: Path
) -> None:
    token = tmp_path / "token"
    token.write_text("a-token-that-nobody-guesses")
    with stocked.serve(token_file=token) as server:
        environ = {"STREAMWEAVE_URL": server.url, "STREAMWEAVE_TOKEN_FILE": str(token), "STREAMWEAVE_TOKEN": None}
        assert "api is the bottleneck" in CliRunner().invoke(main, ["status"], env=environ).stdout
        drained = CliRunner().invoke(main, ["drain", "--timeout", "4"], env=environ)
    first, *later = drained.stderr.splitlines()
    assert first.startswith("shop: items will be dropped after 4 s: api needs")
    assert sum("the drain waits at api" in line for line in later) == 1
    assert drained.exit_code == 3


def test_run_warns_before_the_drain_of_a_signal_drops_items(start: Start, tmp_path: Path) -> None:
    (tmp_path / "here" / "shop.py").write_text(STOCKED)
    process = start("run", "shop.py:graph", "--drain-timeout", "1")
    _, said = process.communicate(timeout=100)
    assert "the drain waits at api" in said
    assert process.returncode == 3
