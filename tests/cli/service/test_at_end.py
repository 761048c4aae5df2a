"""The option `--at-end`, for an input that grows between two runs."""

from __future__ import annotations

import json
from pathlib import Path

from tests.cli.conftest import Start
from tests.messages import mentions

GRAPH = """
from pathlib import Path
import streamweave_lab as sw

numbers = sw.connectors.Lines("numbers", Path("numbers.txt"), time=float)
totals = sw.Window("totals", sw.count(), sw.Tumbling(seconds=10))
graph = sw.Graph("totals", numbers >> totals >> sw.ForEach("print", lambda each: print(each.value, flush=True)))
"""


def test_the_last_checkpoint_keeps_what_is_open_when_the_input_has_ended(start: Start, tmp_path: Path) -> None:
    here = tmp_path / "here"
    (here / "flow.py").write_text(GRAPH)
    (here / "numbers.txt").write_text("1\n2\n")
    run = start("run", "flow.py:graph", "--checkpoint", "state.db", "--at-end", "suspend", "--log", "info")
    _, said = run.communicate(timeout=120)
    assert run.returncode == 0
    assert mentions(json.loads(said.splitlines()[-1])["message"], "keeps what is still open")


def test_keeping_windows_needs_a_place_to_keep_them(start: Start) -> None:
    refused = start("run", "flow.py:graph", "--at-end", "suspend")
    _, said = refused.communicate(timeout=120)
    assert refused.returncode == 2
    assert mentions(said, "at-end suspend goes with --checkpoint")
