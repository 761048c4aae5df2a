"""What a resumed run says of its code, its configuration and its list of items, and what a notebook prints."""

import io
import sys
from dataclasses import replace

import numpy as np
import pytest

import streamweave_lab as sw
from streamweave_lab.config.model import NoSettings
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.resuming.edits import describe_changes
from streamweave_lab.engine.resuming.edits.changed_config import config_differs
from streamweave_lab.engine.resuming.edits.changed_list import other_items
from streamweave_lab.engine.resuming.edits.describe_changes import (
    OLD_RESULTS,
    say_under_the_cell,
    warn_under_the_cell,
    what_changed,
    what_is_new,
)
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.code.instructions import PYTHON
from streamweave_lab.status.document import EventStatus
from tests.engine.resuming.saved import checkpoint, snapshot
from tests.messages import wording


def drawn(items=(1,)):
    return sw.Graph("g", sw.Replay("n", items) >> sw.Call("m", abs, concurrency=2) >> sw.Count("o"))


def unchanged(**others):
    code = Definitions(drawn()).fingerprints()
    kept = {name: snapshot(kind="any", code=code[name]) for name in code} | others
    return {name: each for name, each in kept.items() if each}


EDITED = snapshot(kind="any", code=f"{PYTHON}:old")
FAILED = snapshot(kind="any", failed={}, unread={"n.out -> m.in": [[[1, 2], None]]})


@pytest.mark.parametrize(
    ("nodes", "fields", "line"),
    [
        ({}, {}, "continues"),
        ({"n": snapshot({}, position=1500, kind="any")}, {}, "continues at item 1,500 of n"),
        ({"o": snapshot(5, kind="any")}, {"gone": ("x",)}, "continues; removed: x; state kept: o"),
        ({"m": None, "o": snapshot()}, {}, "continues; new nodes: m, o"),
        ({"m": EDITED}, {}, f"continues; new code: m; {OLD_RESULTS}"),
        ({"m": FAILED}, {}, "continues at the item that failed in m, with 2 waiting items"),
        ({}, {"why_back": "of b"}, "goes back, because of b; continues"),
        (dict.fromkeys("nmo"), {"why_back": "of b"}, "begins anew, because of b"),
        (dict.fromkeys("nmo"), {}, "continues; new nodes: n, m, o"),
    ],
)
def test_one_line_says_where_a_run_continues_and_what_has_changed(nodes, fields, line):
    assert what_changed(drawn(), Resume(1, unchanged(**nodes), "", **fields)) == line


def test_a_shorter_line_comes_only_for_new_code():
    assert what_is_new(drawn(), unchanged(m=EDITED)) == f"new code: m; {OLD_RESULTS}"
    assert what_is_new(drawn(), unchanged()) == ""


def test_a_line_is_printed_at_once_and_only_in_a_kernel(monkeypatch):
    for name in ("stdout", "stderr"):
        monkeypatch.setattr(sys, name, io.TextIOWrapper(io.BytesIO()))
    say_under_the_cell("g", "unseen")
    monkeypatch.setattr(describe_changes, "in_kernel", lambda: True)
    say_under_the_cell("g", "fine")
    say_under_the_cell("g", "odd", is_warning=True)
    assert (sys.stdout.buffer.getvalue(), sys.stderr.buffer.getvalue()) == (b"run 'g': fine\n", b"run 'g': odd\n")


@pytest.mark.parametrize(
    ("event", "level", "with_console", "without"),
    [
        ("call.results_kept", "info", True, True),
        ("run.windows_closed", "info", True, False),
        ("data.items_left", "info", False, False),
        ("data.items_left", "warning", True, True),
        ("node.state_lost", "warning", True, True),
        ("sink.files_differ", "warning", True, True),
        ("sink.rows_lost", "warning", True, True),
        ("config.differs", "warning", True, False),
        ("source.split_removed", "warning", False, True),
        ("node.retrying", "warning", False, False),
    ],
)
def test_which_events_are_printed_depends_on_whether_the_run_has_a_console(
    event, level, with_console, without, monkeypatch, capsys
):
    monkeypatch.setattr(describe_changes, "in_kernel", lambda: True)
    for is_live, is_printed in ((True, with_console), (False, without)):
        warn_under_the_cell("g", EventStatus(at=0, event=event, level=level, message="look"), is_live=is_live)
        assert capsys.readouterr() == ("", "run 'g': look\n" * is_printed)


# --- The configuration ---


class Limits(sw.Config):
    most: int = 1


def tuned(**arguments):
    return {"tune": {"m": arguments}}


def differs(old, new, **options):
    saved = checkpoint({}, id=3, config=old, config_sha256="of the old one")
    before = repr(old)
    sentence = config_differs(saved, drawn(), new, **options)
    assert repr(saved.config) == before
    return sentence


@pytest.mark.parametrize(
    ("old", "new", "differences"),
    [
        ({}, {}, ""),
        ({}, {"most": 2}, "most: 1 → 2"),
        (tuned(concurrency=4), tuned(concurrency=4), ""),
        (tuned(concurrency=4), tuned(concurrency=8), "tune.m.concurrency: 4 → 8"),
        (tuned(concurrency=4), {}, "tune.m.concurrency: 4 → 2, as in the code"),
        (tuned(concurrency=2), {}, ""),
        ({}, tuned(concurrency=8), "tune.m.concurrency: new, 8"),
    ],
)
def test_each_setting_and_tuned_argument_with_another_value_is_named(old, new, differences):
    sentence = differs({"most": 1} | old, Limits().changed(**new))
    assert sentence == (differences and f"the configuration differs from that of checkpoint 3: {differences}")


def test_a_run_without_settings_is_told_that_there_were_some_but_tuning_is_none():
    for none in (None, NoSettings()):
        assert differs({"most": 1}, none, label="it", made="made") == wording("a configuration is gone")
    assert differs(tuned(concurrency=4), None).endswith("4 → 2, as in the code")


def test_a_shard_also_names_the_tuning_of_nodes_that_run_elsewhere():
    part = sw.Graph("g", sw.Replay("n", [1]) >> sw.Count("o"))
    part._whole = drawn()
    assert "tune.m.concurrency" in config_differs(checkpoint({}, config=tuned(concurrency=4)), part, None)


def test_nothing_is_said_without_a_saved_configuration_or_for_the_same_fingerprint():
    assert differs(None, Limits()) == ""
    same = replace(checkpoint({}), config={"older name": 1}, config_sha256=Limits().fingerprint())
    assert config_differs(same, drawn(), Limits()) == ""


# --- The list of a Replay ---


def warned(old, new, position):
    saved = {"n": snapshot(position=position), "o": snapshot(position=position)}
    return [text for name, text in other_items(drawn(old), drawn(new), saved) if name == "n"]


def test_one_warning_names_the_first_skipped_item_that_differs():
    assert warned([1, 2, 3, 4], [1, 0, 0, 4], 3) == [wording("a list has other items")]
    assert "item 0" in warned(range(10**9), range(1, 10**9), 10**8)[0]
    assert "item 1" in warned(np.array([1, 2]), (1, 3), 2)[0]


@pytest.mark.parametrize(
    ("old", "new", "position"),
    [
        ([1, 2], [1, 3], 1),
        ([1], [2], 0),
        ([1], [2], None),
        ([1, 2, 3], [1, 2], 3),
        ([1], [1, 2, 3], 3),
        (range(10**9), range(10**9), 10**8),
        ([float("nan")], [float("nan")], 1),
        (np.array([1, 2]), [1, 2], 2),
        ([object()], [object()], 1),
        (iter([1]), [2], 1),
        ([1], iter([2]), 1),
        ({1}, {2}, 1),
    ],
    ids=lambda value: type(value).__name__,
)
def test_no_warning_comes_unless_a_skipped_item_certainly_differs(old, new, position):
    assert warned(old, new, position) == []


def test_a_source_that_the_earlier_graph_lacks_is_not_compared():
    earlier = sw.Graph("g", sw.Replay("other", [1]) >> sw.Count("o"))
    assert [*other_items(earlier, drawn([2]), {"n": snapshot(position=1)})] == []
