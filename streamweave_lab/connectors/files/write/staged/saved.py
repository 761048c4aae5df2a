"""The saved state of a sink that stages its files, and the names of those files.

A *writer* is the sink in one run, or on one shard; see `connector_base/lineage.py`. It numbers its files from 1.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple

from streamweave_lab.connectors.files.write.file_names import suffix_of
from streamweave_lab.errors import StateError

FORMAT = "staged"
"""The key of the format's version in the `layout` of a sink's state."""
VERSION = 1
_MARK = re.compile(r"-\d{8}T\d{6}-([0-9a-f]{12})-(\d+)-(\d+)(?=(?:\.\w+)?(?:\.(?:gz|bz2|xz|zst))?$)", re.IGNORECASE)


class StagedFile(NamedTuple):
    """The rows of a future file."""

    key: str
    """Names its partition; "" without partitions."""
    number: int
    size: int
    """The bytes of its spool."""
    rows: int
    since: float
    """The real time of its first row."""

    def name(self, plain: str, writer: str) -> str:
        """Return a name that no other file has, such as "rows-20240301T120000-3fa9c2d1e0ab-000007-1200.csv"."""
        suffix = suffix_of(Path(plain))
        began = datetime.fromtimestamp(self.since, UTC)
        return (
            f"{plain.removesuffix(suffix)}-{began:%Y%m%dT%H%M%S}-{tag_of(writer)}-{self.number:06}-{self.rows}{suffix}"
        )


class PublishedFile(NamedTuple):
    """A file that a writer has published."""

    name: str
    tag: str
    """The random beginning of the writer's name."""
    number: int
    rows: int


class Release(NamedTuple):
    """Files that are published together. Its writer has published `start` rows before, and `end` rows afterwards."""

    start: int
    end: int
    files: list[StagedFile]


class Claim(NamedTuple):
    """Says that a run has yet to replace old output."""

    mode: str
    old: list[str]
    """The writers of other runs, when this one began."""


class Saved(NamedTuple):
    """The state of a writer."""

    writer: str
    run: str
    """A name that all writers of a run share, on all shards and through all resumes."""
    schema: Any
    ready: list[Release]
    """The releases that may not be published yet."""
    released: int
    """How many rows all releases so far have."""
    open: list[StagedFile]
    next_number: int
    stage: dict[str, Any]
    claim: Claim | None
    layout: dict[str, Any]

    @classmethod
    def of(cls, state: Mapping[str, Any]) -> Saved:
        """Read the snapshot of a sink. Raises: StateError."""
        layout = state.get("layout")
        if not isinstance(layout, dict) or layout.get(FORMAT) != VERSION:
            raise StateError("a newer release or another kind of sink has saved this state; resume it with that one")
        return cls(
            state["writer"],
            layout["run"],
            layout["schema"],
            [Release(start, end, [*map(StagedFile._make, files)]) for start, end, files in layout["ready"]],
            layout["released"],
            [*map(StagedFile._make, layout["open"])],
            layout["next"],
            layout["stage"],
            layout["claim"] and Claim(*layout["claim"]),
            layout,
        )

    @property
    def published(self) -> int:
        """How many rows are known to be published."""
        return self.ready[0].start if self.ready else self.released

    @property
    def rows(self) -> int:
        """How many rows the writer has taken."""
        return self.released + sum(file.rows for file in self.open)

    def of_unsaved(self, writer: str) -> Saved:
        """Return the state of a later writer before its first row."""
        return self._replace(writer=writer, ready=[], released=0, open=[], next_number=1, claim=None)


def tag_of(writer: str) -> str:
    """Return the part of a writer's name that its files have in theirs."""
    return writer[:12]


def published_as(name: str) -> PublishedFile | None:
    """Return what a result of `StagedFile.name` says; None for other names."""
    found = _MARK.search(name)
    return found and PublishedFile(name, found[1], int(found[2]), int(found[3]))


def without_mark(name: str) -> str:
    """Return the plain name from which `StagedFile.name` has made a name."""
    return _MARK.sub("", name)
