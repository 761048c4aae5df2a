"""Keys: give each value of `partition_by=` one folder, also in output that was begun with other spellings.

`paths.py` has the *usual* text of each value. But earlier releases and other programs spell some differently, as in
`month=3.0`, `city=` or `sign=%E2%82%AC`, and one instant has a text in each zone. A value keeps the text that the
output has for it already. So its key, too, stays the same from run to run.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import UTC, datetime
from decimal import Decimal
from functools import cached_property, lru_cache, partial
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote

from streamweave_lab.connectors.files.partitions import EMPTY, MISSING, text_in_folder
from streamweave_lab.connectors.files.write.counts import Counts
from streamweave_lab.connectors.files.write.partitioned.notes import FOLDER, PartNote
from streamweave_lab.connectors.files.write.partitioned.paths import Partitioning, Time, plain_value, usual_text

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.write.file_sink import FileSink

_Meaning = tuple[str, str, object]
"""A field, a kind of value, and something that is equal for equal values of that kind."""

_NUMBER = re.compile(r"-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-][0-9]{1,3})?")
_INSTANT = re.compile(r"[0-9-]{10} [0-9:]{8}(?:\.[0-9]{6})?[+-][0-9:]+")
_MAX_INSTANTS = 100_000
"""Of the instants that a run has seen, it remembers the zones of so many."""


class Keys:
    """The keys of one copy of a sink in one run."""

    def __init__(self, sink: FileSink, partitioning: Partitioning) -> None:
        self._sink = sink
        self._partitioning = partitioning
        self.names = partitioning.names
        self._saved: list[str] | None = None
        """The keys in the checkpoint from which the run continues; None if it is new."""
        self._instants: dict[_Meaning, str] = {}
        self._told: set[tuple[str, str]] = set()
        self._key_of_plain = lru_cache(maxsize=16_384, typed=True)(partial(partitioning.key_of, spell=self._text_of))

    def continue_with(self, keys: Iterable[str]) -> None:
        """Note the keys of a checkpoint. Call this before `key_of`."""
        self._saved = list(keys)

    def key_of(self, *values: object) -> str:
        """Return the key for the values of the fields. Raises: ValueError if they make no path."""
        return self._key_of_plain(*map(plain_value, self.names, values))

    def coarsened(self, name: str, array: Any) -> Any:
        """Return a column as it is, because each value has a partition of its own."""
        return array

    def _text_of(self, name: str, value: object) -> str:
        text = usual_text(value)
        if (meaning := _meaning_of(name, value, text)) is None:
            return text
        if spellings := self._spellings.get(meaning):
            text = text if text in spellings else min(spellings)
        elif isinstance(value, Time):
            if len(self._instants) > _MAX_INSTANTS:
                self._instants.clear()
            text = self._instants.setdefault(meaning, text)
        if spellings and len(spellings) > 1:
            listed = " and ".join(map(repr, sorted(spellings)))
            problem = f"has the partitions {listed} for one value of {name!r}, and writes only to {text!r}"
            self._warn("sink.split_partition", name, f"{problem}; write that partition again, and delete the others")
        if text == EMPTY and name in self._partitioning.in_folders:
            problem = f"writes the empty text as {name}={EMPTY}, because Spark refuses a folder without a value"
            remedy = "DuckDB, Polars, pandas and Spark read that word, so replace it there, or fill in another text"
            self._warn("sink.empty_partition", name, f"{problem}; {remedy}")
        return text

    def _warn(self, event: str, name: str, text: str) -> None:
        if (event, name) not in self._told:
            self._told.add((event, name))
            self._sink.tell(event, f"{self._sink.name} {text}", "warning")

    @cached_property
    def _spellings(self) -> dict[_Meaning, set[str]]:
        """The texts that the output has for each value. A text such as "3.0" may stand for values of two kinds."""
        if self._sink.mode == "replace" and self._saved is None:  # all that is there will go
            return {}
        spellings = defaultdict(set)
        for name, text in {*self._texts_of_keys(), *self._texts_of_folders()}:
            for value in _values_for(text):
                if (meaning := _meaning_of(name, value, usual_text(value))) is not None:
                    spellings[meaning].add(text)
        return spellings

    def _texts_of_keys(self) -> Iterator[tuple[str, str]]:
        """Yield the fields and texts of the keys that folders do not show: those of open parts, or those in braces."""
        keys = [*(self._saved or ())]
        has_braces = len(self._partitioning.in_folders) < len(self.names)
        for sink in self._sink._known_copies():
            if has_braces or sink._shard != self._sink._shard:
                places = Counts(sink._full_path()).folder.glob(f"{FOLDER}/*.{'note' if has_braces else 'spool'}")
                notes = (PartNote(sink, place.with_suffix(".note")) for place in places)
                keys += [note.key for note in notes if note.key is not None]
        for key in keys:
            with suppress(ValueError):  # an earlier run had other fields
                yield from self._partitioning.texts_in(key).items()

    def _texts_of_folders(self) -> Iterator[tuple[str, str]]:
        """Yield the fields and texts in the names of Hive folders, whoever has made them."""
        pattern = PurePosixPath(self._partitioning.pattern()).parent
        folders = self._sink._full_path().parent.glob(str(pattern)) if self._partitioning.in_folders else ()
        for part in {part for folder in folders for part in folder.parts[-len(pattern.parts) :]}:
            name, has_value, text = part.partition("=")
            if has_value and name in self._partitioning.in_folders:
                yield name, text


def _values_for(text: str) -> Iterator[object]:
    """Yield each `plain_value` for which a text of a path may stand."""
    with suppress(ValueError):  # it is not UTF-8
        unquote(text, errors="strict").encode()
        if text != MISSING:
            yield (value := text_in_folder(text))
            if _NUMBER.fullmatch(str(value)):
                yield Decimal(str(value))
            yield Time(str(value))


def _meaning_of(name: str, value: object, text: str) -> _Meaning | None:
    """Return what equal values share. `text` is the usual one. None if the value has no other spelling."""
    if isinstance(value, Time):
        with suppress(ValueError, OverflowError):
            is_instant = _INSTANT.fullmatch(value.text)
            return (name, "instant", datetime.fromisoformat(value.text).astimezone(UTC)) if is_instant else None
        return None
    if isinstance(value, str):
        return name, "text", text
    return (name, "number", text) if isinstance(value, int | float | Decimal) else None
