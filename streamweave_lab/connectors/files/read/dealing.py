"""Divide the saved places in a source's files among another number of parts. Each place goes with its file."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from heapq import merge
from typing import Any

from streamweave_lab.connectors.files.read.list_reader import saved_files

State = dict[str, Any]


def dealt_places(states: Sequence[State], parts: int, part_of: Callable[[str], int]) -> list[State]:
    """Return the state of a source of files for each part. The first part counts the items that all have sent."""
    if any("tracks" in state for state in states):
        dealt = _of_followed(states, parts, part_of)
    elif any("files" in state and "file" not in state for state in states):
        dealt = _of_records(states, parts, part_of)
    else:
        dealt = _of_texts(states, parts, part_of)
    findings = {name: value for state in reversed(states) for name, value in state.get("findings", {}).items()}
    position = sum(state["position"] for state in states)
    common = {"skip": 0} | ({"findings": findings} if findings else {})
    if all(state.get("partitions") is not None for state in states):
        common["partitions"] = {name: kind for state in states for name, kind in state["partitions"].items()}
    return [each | common | {"position": 0 if part else position} for part, each in enumerate(dealt)]


def _of_followed(states: Sequence[State], parts: int, part_of: Callable[[str], int]) -> list[State]:
    is_first = all(state["is_first"] for state in states)
    dealt: list[State] = [{"tracks": [], "is_first": is_first} for _ in range(parts)]
    for track in (track for state in states for track in state["tracks"]):
        dealt[part_of(track["entry"][1])]["tracks"].append(track)  # by the name of its log
    return dealt


def _of_records(states: Sequence[State], parts: int, part_of: Callable[[str], int]) -> list[State]:
    dealt: list[State] = [{"files": [], "marks": {}} for _ in range(parts)]
    for file in merge(*(state["files"] for state in states), key=lambda file: file[0].split("/")):
        dealt[part_of(file[0])]["files"].append(file)
    for name, marks in (each for state in states for each in state.get("marks", {}).items()):
        dealt[part_of(name)]["marks"][name] = marks
    return dealt


def _of_texts(states: Sequence[State], parts: int, part_of: Callable[[str], int]) -> list[State]:
    dealt: list[State] = [{"names": [], "sent": [], "done": [], "places": {}} for _ in range(parts)]
    files = (saved_files(state, [], are_several=True).items() for state in states)
    for name, (marks, place, is_done) in merge(*files, key=lambda file: file[0].split("/")):
        state = dealt[part_of(name)]
        state["names"].append(name)
        state["sent"].append(marks[0])
        state["done"].append(is_done)
        if place is not None:
            state["places"][name] = [marks, place]
    return dealt
