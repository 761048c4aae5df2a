"""What a store remembers of the times that a graph went back to a savepoint."""

from __future__ import annotations

from typing import Any, NamedTuple

from streamweave_lab.state.savepoints import read_note, write_note
from streamweave_lab.state.store import Checkpoint, Store

_RETURNS, _COMMAND = "returns", "command"


class Return(NamedTuple):
    """A graph went back to the savepoint `name`, which was taken at the wall time `to`. All since then was given up."""

    name: str
    to: float
    at: float


def returns_of(store: Store, graph: str) -> list[Return]:
    """Return the times that a graph went back, the oldest first. Raises: StateError."""
    return [Return(*each) for each in read_note(store, graph, _RETURNS).get("all", ())]


def note_return(store: Store, name: str, savepoint: Checkpoint, at: float) -> None:
    """Remember that a graph has the state of a savepoint again, since the wall time `at`. Raises: StateError."""
    returns = [*returns_of(store, savepoint.graph), Return(name, savepoint.taken_at, at)]
    write_note(store, savepoint.graph, _RETURNS, {"all": [list(each) for each in returns]})


def given_up_by(returns: list[Return], checkpoint: Checkpoint) -> Return | None:
    """Return the return that has given up the work in a checkpoint or savepoint; None if that work still counts."""
    return next((each for each in returns if each.to < checkpoint.taken_at < each.at), None)


# --- A supervisor starts a command again with the same `--resume NAME`, and must not go back again ---


def has_gone_back(store: Store, graph: str, name: str) -> bool:
    """Return whether the last starts of the command named this savepoint, and one of them went back to it."""
    asked = read_note(store, graph, _COMMAND)
    return asked.get("name") == name and any(each.name == name for each in returns_of(store, graph)[asked["after"] :])


def note_command(store: Store, graph: str, name: str | None) -> None:
    """Remember which savepoint this start of the command names, if that has changed. Raises: StateError."""
    if read_note(store, graph, _COMMAND).get("name") != name:
        asked: dict[str, Any] = {"name": name, "after": len(returns_of(store, graph))}
        write_note(store, graph, _COMMAND, asked)
