"""A checkpoint knows the code that its run began with."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import streamweave_lab as sw
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.capture import capture
from streamweave_lab.engine.core.snapshots.marks.code_marks import CODE, nodes_with_new_code


def shop(rate: int, names: dict[str, Any]) -> sw.Graph:
    steps = (
        sw.Replay("net", [1, 2])
        >> sw.Map("gross", lambda n: n * rate)
        >> sw.Map("shown", eval("lambda n: label(n)", names))
    )
    return sw.Graph("shop", steps >> sw.Collect("out"))


def kept_by(run: sw.LocalRun) -> dict[str, NodeSnapshot]:
    return {state.node.name: capture(state) for state in run.core.runners}


def test_nodes_with_other_code_than_at_the_start_are_named_in_the_order_of_the_graph() -> None:
    names = {"label": lambda n: f"{n}"}
    run = shop(2, names).run_to_end()
    original, names["label"] = names["label"], lambda n: f"{n} euros"
    kept = kept_by(run)
    assert nodes_with_new_code(shop(3, names), dict(reversed(kept.items()))) == ["gross", "shown"]
    assert nodes_with_new_code(shop(2, names), kept) == ["shown"]
    assert nodes_with_new_code(shop(2, {"label": original}), kept) == []


def test_nothing_is_said_of_code_that_an_older_release_or_another_python_ran() -> None:
    names = {"label": str}
    kept = kept_by(shop(2, names).run_to_end())
    for marks in ({}, {CODE: "3.1:0123456789abcdef"}):
        unknown = {name: replace(each, marks=marks) for name, each in kept.items()}
        assert nodes_with_new_code(shop(3, names), unknown) == []
    assert nodes_with_new_code(shop(3, names), {}) == []
