"""A cell shows the items that a run has left behind, although nobody looks at its console or its Status."""

import pytest

from tests.jupyter.conftest import Kernel

pytestmark = pytest.mark.systems

GRAPH = """
import streamweave_lab as sw

class Hoarding(sw.Step):
    def on_item(self, item):
        self.holds += 1

    def key_for(self, port):
        return int

graph = sw.Graph("g", sw.Replay("n", range(5)) >> Hoarding("node") >> sw.Count("out"))
"""


def test_the_warning_stands_once_under_the_cell_each_time(tmp_path):
    kernel = Kernel(tmp_path)
    try:
        kernel.cell(GRAPH)
        for cell in ("await graph.start().done()", "graph.run_to_end()", "await graph.start(workers=2).done()"):
            output = kernel.cell(f"_ = {cell}")
            assert output.complained.count("ended with 5 items dropped (5 left in node)") == 1, (cell, output)
    finally:
        kernel.close()
