"""Notes about the starts of a service, which tell of a process that ended before its run could keep a record.

Each process has a page of its own with pulses, so it needs no lease. A run that has begun deletes the notes.
"""

from __future__ import annotations

import os
import re
import socket
from dataclasses import replace
from typing import Any

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.recording import vitals
from streamweave_lab.recording.entries import PULSE, VERSION, Entry, last_pulse, packed, pages_in, unpacked
from streamweave_lab.state.record_storage import Shelf
from streamweave_lab.status.run_end import RunEnd

MOST_STARTS = 20
_PAGE = re.compile(rf"start-\d{{20}}-\d+\.v{VERSION}")


class StartNote:
    """The note of this process. It is written only where there is a record. All methods raise what the shelf raises."""

    def __init__(self, shelf: Shelf) -> None:
        self._shelf, now = shelf, SYSTEM_CLOCK.wall()
        self._page = f"start-{int(now * 1e6):020}-{os.getpid()}.v{VERSION}"
        self._pulse = RunEnd(
            "running", process=f"{socket.gethostname()}:{os.getpid()}", started_at=now, state="starting"
        )

    def begin(self) -> None:
        """Note that the process starts, and delete the oldest notes if there are too many."""
        sizes = self._shelf.sizes()
        if pages_in(sizes):
            self._write(memory_limit_bytes=vitals.memory_limit_bytes())
            for page in sorted(filter(_PAGE.fullmatch, sizes))[: 1 - MOST_STARTS]:
                self._shelf.delete(page)

    def update(self, **changes: Any) -> None:
        """Change fields of the note, unless a run has deleted it."""
        if self._shelf.read(self._page) is not None:
            self._write(**changes)

    def withdraw(self) -> None:
        """Delete the note."""
        self._shelf.delete(self._page)

    def close(self) -> None:
        """Close what is open. The next call opens it again."""
        self._shelf.close()

    def _write(self, **changes: Any) -> None:
        now = SYSTEM_CLOCK.wall()
        self._pulse = replace(self._pulse, heard_at=now, **changes)
        self._shelf.append(self._page, packed([Entry.of(PULSE, now, self._pulse)]))


def starts_in(shelf: Shelf, graph: str) -> dict[str, RunEnd]:
    """Return the notes of a graph by their pages, oldest first.

    A process that ends while it imports its code does not know its graph. It counts if the record has no other graph.
    """
    sizes = shelf.sizes()
    names = (graph, "") if len({page.key for page in pages_in(sizes)}) == 1 else (graph,)
    pages = sorted(filter(_PAGE.fullmatch, sizes))
    notes = {page: last_pulse(unpacked(shelf.read(page) or b"")[0]) for page in pages}
    return {page: note for page, note in notes.items() if note is not None and note.graph in names}
