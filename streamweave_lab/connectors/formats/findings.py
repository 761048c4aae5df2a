"""Findings: the facts and warnings that the readers of all files of one source share.

One file may be ambiguous where another is clear, as about the decimal mark. So each reader notes what its file shows in
`known`, and looks there for what the others have shown. Readers also leave warnings here, which the source logs.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from streamweave_lab.helpers.showing import some_of

NAME_THE_TYPES = "give the source types= to decide it, such as types={{{name!r}: float}} or types={{{name!r}: str}}"
"""The end of a warning, with the place `{name}` for a column."""
EARLIER_RELEASE = "rules convert"
"""The key under which a checkpoint has `Findings.is_from_earlier_release`. Earlier releases did not write it."""
_NAMES_SHOWN = 5
_WORD_BY_KIND = dict.fromkeys(("int", "float"), "numbers") | {
    "str": "texts",
    "bool": "truth values",
    "date": "dates",
    "datetime": "times",
}


class Findings:
    """Shared by the readers of all files of a source, and saved in its checkpoints. Works from any thread."""

    is_from_earlier_release = False
    """Whether such a release began the run, whose state then has values for rules, and the texts of JSON."""
    is_of_one_shard = False
    """Whether other shards read other files of the source, and do not learn what is noted from now on."""

    def __init__(self, known: Mapping[str, Any] | None = None) -> None:
        self.known: dict[str, Any] = dict(known or {})
        """Small values that JSON can hold, by topic. Replace a value instead of changing it: threads share it."""
        self.fractions: dict[str, dict[str, str]] = {}
        """By column: the numbers that `merges_texts` has seen. Checkpoints do not save them."""
        self.shared_columns: set[str] = set()
        """The columns of which this run has said that one node decides their type for another."""
        self._pending_warnings: deque[tuple[str, str]] = deque()
        self._warned: set[tuple[str, object]] = set()
        """The event and the `about` of each warning so far."""

    def warn(self, event: str, message: str, about: object = None) -> None:
        """Have the source report a warning, unless this run had one with the same `event` and `about`.

        `about` says what counts as the same warning. By default it is the message.
        """
        if (key := (event, message if about is None else about)) not in self._warned:
            self._warned.add(key)
            self._pending_warnings.append((event, message))

    def take_warnings(self) -> Iterator[tuple[str, str]]:
        """Yield the events and messages that have not been reported."""
        while self._pending_warnings:
            yield self._pending_warnings.popleft()

    def note_cell(self, name: str, kind: str, remedy: str) -> None:
        """Note the kind of a cell, such as "int", in a column without one type. Warn if the column has had another."""
        word = _WORD_BY_KIND[kind]
        if name not in (firsts := self.known.get("first cells", {})):
            guessed = self.known.get("kinds", {}).get(name)  # from the first rows of another file
            self.known["first cells"] = firsts = firsts | {name: _WORD_BY_KIND[guessed or kind]}
        if firsts[name] != word:
            text = f"the column {name!r} has both {firsts[name]} and {word}, which never equal each other; {remedy}"
            self.warn("data.types_mixed", text, about=name)

    def note_texts(self, name: str, cells: Iterable[str], absent: Iterable[str]) -> None:
        """Warn if a column is text only for the sake of codes such as 01067, and the other shards cannot know that."""
        if not self.is_of_one_shard or name in self.known.get("kinds", ()):
            return
        codes = set(map(str.strip, cells)).difference(absent)
        if all(map(str.isdigit, codes)) and any(code.startswith("0") and code != "0" for code in codes):
            text = f"the column {name!r} stays text here to keep its leading zeros, but other shards may read numbers"
            self.warn("data.types_mixed", f"{text}; {NAME_THE_TYPES.format(name=name)}", about=name)

    def follows_uses(self) -> bool:
        """Return whether a column's type may depend on how the graph uses it, as when it calculates with the column.

        The answer is False for a run that an older release began, because the saved state of its nodes has texts. Its
        `known` has the key "columns" but not "follows uses". So call this before `note_columns`, which sets "columns".
        """
        return bool(self.known.setdefault("follows uses", "columns" not in self.known))

    def keeps_spaces(self) -> bool:
        """Return whether the spaces after delimiters stay in files that earlier releases read with them.

        That is so for a run that such a release began, because the saved state of its nodes has them; and once a file
        has shown that the graph relies on them. Call this before `note_columns`, as for `follows_uses`.
        """
        return bool(self.known.setdefault("keeps spaces", "columns" in self.known))

    def keep_spaces(self) -> None:
        """Note that the spaces after delimiters stay for the rest of this run."""
        self.known["keeps spaces"] = True

    def note_earlier_release(self) -> None:
        """Note that the run was begun by a release in which types did not depend on uses."""
        self.known["follows uses"] = False

    def note_columns(self, path: str, names: Sequence[str]) -> None:
        """Warn if a file has other columns than the first one had. Their order does not matter."""
        first_path, first_names = self.known.setdefault("columns", [path, list(names)])
        old, new = set(first_names), set(names)
        if old == new:
            return
        changes = {
            "lacks": [name for name in first_names if name not in new],
            "adds": [name for name in names if name not in old],
        }
        description = " and ".join(f"{verb} {listed(columns)}" for verb, columns in changes.items() if columns)
        message = f"{path} has other columns than {first_path}: it {description}"
        self.warn("source.columns_changed", message, about=frozenset(new))


def listed(names: list[str], most: int = _NAMES_SHOWN) -> str:
    """Return the first names of columns, for a message."""
    return some_of([repr(name) for name in names], most)
