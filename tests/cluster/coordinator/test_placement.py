"""At the start, workers get equally many shards and about equal input."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import streamweave_lab as sw
from streamweave_lab.cluster.coordinator.placement import first_places, input_bytes
from streamweave_lab.cluster.plan.spread import SpreadPlan, plan_spread
from streamweave_lab.connector_base.splits.in_splits import part_of
from streamweave_lab.connectors import Lines


def plan_for(path: Path | list[Path]) -> SpreadPlan:
    return plan_spread(sw.Graph("files", Lines("lines", path) >> sw.Count("end")), 16)


def test_two_workers_get_four_of_eight_equal_files_each(tmp_path: Path) -> None:
    names = [f"{number}.csv" for number in range(8)]  # by turns, one worker would get six
    for name in names:
        (tmp_path / name).write_text("a line\n")
    places = first_places(["a", "b"], range(16), input_bytes(plan_for(tmp_path / "*.csv")))
    assert Counter(places[part_of(name, 16)] for name in names) == {"a": 4, "b": 4}
    assert Counter(places.values()) == {"a": 8, "b": 8}


def test_shards_are_dealt_by_turns_if_the_files_cannot_be_seen(tmp_path: Path) -> None:
    (file := tmp_path / "gone.txt").write_text("a line\n")
    plan = plan_for([file])
    file.unlink()
    sizes = input_bytes(plan)
    assert first_places(["a", "b"], range(3), sizes) == {0: "a", 1: "b", 2: "a"}


def test_without_workers_no_shard_has_a_place() -> None:
    assert first_places([], range(3), Counter()) == {}
