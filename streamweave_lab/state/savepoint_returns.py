"""Remember in a store when a graph was rolled back to a savepoint, which is a named checkpoint.

Such a rollback is called a return. It discards all work done between the savepoint and the return, so a checkpoint from
that time must not be resumed unnoticed. The returns are kept in a note, a small JSON document in the store.

A second note serves `streamweave-lab run --resume NAME`. A supervisor such as systemd restarts that command with the
same arguments, and only the first of these starts may roll back.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from streamweave_lab.state.savepoints import read_note, write_note
from streamweave_lab.state.store import Checkpoint, Store

_RETURNS = "returns"
"""The topic of the note {"all": [[name, to, at], ...]}."""
_COMMAND = "command"
"""The topic of the note {"name": --resume, "again": --again, "after": the number of returns before these}."""


class Return(NamedTuple):
    """One rollback: at the wall time `at`, a graph went back to the savepoint `name`, taken at the wall time `to`."""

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
    """Return the rollback that has discarded the work in a checkpoint or savepoint; None if it still counts."""
    return next((each for each in returns if each.to < checkpoint.taken_at < each.at), None)


# --- Restarts with the same `--resume NAME` ---


def has_gone_back(store: Store, graph: str, name: str, again: int | None = None) -> bool:
    """Return whether the command named this savepoint at its last start, and has rolled back since first naming it."""
    command = read_note(store, graph, _COMMAND)
    if command.get("name") != name or again not in (None, command.get("again", 0)):
        return False
    returns_since_named = returns_of(store, graph)[command["after"] :]
    return any(each.name == name for each in returns_since_named)


def note_command(store: Store, graph: str, name: str | None, again: int = 0) -> None:
    """Remember which savepoint this start of the command names, if that has changed. Raises: StateError."""
    noted = read_note(store, graph, _COMMAND)
    if (noted.get("name"), noted.get("again", 0)) != (name, again):
        command: dict[str, Any] = {"name": name, "again": again, "after": len(returns_of(store, graph))}
        write_note(store, graph, _COMMAND, command)
