"""The board: a table of the store in which the processes of a run on workers leave notes for each other.

Each process has a note under its own name, such as "host:123". It shows that it reaches the store by changing that
note, so no clocks are compared. The note under `HANDOVER` tells the next coordinator how the run stands.
"""

from __future__ import annotations

import json
from typing import Literal

from pydantic import BaseModel, Field

from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import show
from streamweave_lab.state.stores.database import Database

SCHEMA = """CREATE TABLE IF NOT EXISTS streamweave_board (
    graph TEXT NOT NULL, name TEXT NOT NULL, note TEXT NOT NULL, PRIMARY KEY (graph, name))"""
HANDOVER = "handover.v1"
NOTE_SECONDS = 2.0
"""The time between two notes of a process, and between two looks at those of the others."""


class ProcessNote(BaseModel):
    """The note of a process."""

    role: Literal["coordinator", "standby", "worker"]
    url: str | None = None
    term: int = 0
    """That of the lease which it believes to have."""
    reaches_scheduler: bool | None = None
    written_at: float = Field(default_factory=SYSTEM_CLOCK.wall)


def text_of(note: BaseModel) -> str:
    """Return a note as JSON. The history of a configuration may have any values; these are stored as they are shown."""
    return json.dumps(note.model_dump(), default=show, skipkeys=True)


def read_notes(db: Database, graph: str) -> dict[str, str]:
    """Return the notes about a graph by name, as JSON."""
    return dict(db.execute("SELECT name, note FROM streamweave_board WHERE graph = ?", (graph,)).fetchall())


def write_note(db: Database, graph: str, name: str, note: BaseModel | None) -> None:
    """Replace a note. None removes it."""
    if note is None:
        db.execute("DELETE FROM streamweave_board WHERE graph = ? AND name = ?", (graph, name))
    else:
        db.execute(
            "INSERT INTO streamweave_board VALUES (?, ?, ?) "
            "ON CONFLICT (graph, name) DO UPDATE SET note = excluded.note",
            (graph, name, text_of(note)),
        )
