"""A graph on two worker processes, in the console of a notebook: who runs what, a worker that dies, a drain."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.browser.cells import live, open_tab

if TYPE_CHECKING:
    from tests.browser.lab import Lab

pytestmark = pytest.mark.browser

CELL = """
import streamweave_lab as sw

class Steady(sw.Source):
    def opened(self):
        self.next_at = 0.0

    def poll(self, limit):
        if self.clock.now() < self.next_at:
            return sw.Wait(0.01)
        self.next_at = self.clock.now() + 0.02
        items = list(range(self.position, self.position + 20))
        self.position += 20
        return items

    def seek(self, position):
        self.position = position

total = sw.Reduce("total", lambda total, n: total + n, initial=0, key=lambda n: n % 10)
run = sw.Graph("spread", Steady("numbers") >> total >> sw.Count("count")).start(workers=2, shards=4)
run
"""
KILL = """
import os, signal
os.kill(int(run.status().shards[0].worker.rpartition(":")[2]), signal.SIGKILL)
"""


def test_a_graph_of_a_notebook_runs_on_workers_and_survives_one(lab: Lab) -> None:
    book = lab.open([CELL, KILL], height=1700)
    book.run(0)
    console = live(book)
    shards = open_tab(console, "Shards").locator("tbody tr")
    assert shards.count() == 4
    book.run(1)
    open_tab(console, "All events").get_by_text("continues on").first.wait_for(timeout=60_000)
    open_tab(console, "Shards")
    live(book)
    book.screenshot("cluster", of=console)
    console.locator("button[data-do='drain']").click()
    console.locator("button[data-do='drain-now']").click()
    console.get_by_text("Drained").first.wait_for(timeout=60_000)
    assert book.problems == []
    book.shut_down()
