"""Findings: what the files of one source have shown so far, so that no file is judged alone."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

_NAMES_SHOWN = 5


class Findings:
    """Shared by the readers of all files of a source, and saved in its checkpoints. Works from any thread."""

    def __init__(self, known: Mapping[str, Any] | None = None) -> None:
        self.known: dict[str, Any] = dict(known or {})
        """Small values that JSON can hold. Replace a value; do not change it."""
        self._warnings: deque[tuple[str, str]] = deque()
        self._told: set[tuple[str, object]] = set()

    def warn(self, event: str, message: str, about: object = None) -> None:
        """Have the source report a warning, once in a run for each `about`; by default, for each message."""
        if (key := (event, message if about is None else about)) not in self._told:
            self._told.add(key)
            self._warnings.append((event, message))

    def take_warnings(self) -> Iterator[tuple[str, str]]:
        """Yield the events and messages that have not been reported."""
        while self._warnings:
            yield self._warnings.popleft()

    def follows_uses(self) -> bool:
        """Return whether the uses of a column may decide its type. Ask before `note_columns`.

        They may not in a run that an earlier release began, because the state of its other nodes has texts.
        """
        return bool(self.known.setdefault("follows uses", "columns" not in self.known))

    def note_earlier_release(self) -> None:
        """Note that the run was begun by a release in which uses decided nothing."""
        self.known["follows uses"] = False

    def note_columns(self, path: str, names: Sequence[str]) -> None:
        """Warn if a file has other columns than the first one had. Their order does not matter."""
        first, before = self.known.setdefault("columns", [path, list(names)])
        old, new = set(before), set(names)
        if old == new:
            return
        changes = {"lacks": [each for each in before if each not in new], "adds": [n for n in names if n not in old]}
        said = " and ".join(f"{verb} {_listed(columns)}" for verb, columns in changes.items() if columns)
        self.warn("source.columns_changed", f"{path} has other columns than {first}: it {said}", frozenset(new))


def _listed(names: list[str]) -> str:
    more = f" and {len(names) - _NAMES_SHOWN:,} more" if len(names) > _NAMES_SHOWN else ""
    return ", ".join(map(repr, names[:_NAMES_SHOWN])) + more
