"""JSONRows: turns the JSON values of one file into items, for JSONLines and JSONArray alike."""

from __future__ import annotations

import json
import re
import sys
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import islice
from math import isinf
from typing import Any

import msgspec

from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.formats.json_dates import JSONDates
from streamweave_lab.connectors.formats.record_types import is_model, with_added
from streamweave_lab.connectors.formats.typed_rows import TypedRows

ERRORS = (msgspec.DecodeError, ValueError, RecursionError)

_SAMPLED = 5
_SAMPLED_FOR_DATES = 1000
_LONGEST_SAMPLED = 64 * 1024
_SHAPES = bytes.maketrans(b"123456789E", b"000000000e")
_HUGE_EXPONENT = re.compile(rb"e000++(?![^\s,\]}])")


class JSONRows:
    """Converts JSON to `types`, with the `added` columns."""

    def __init__(self, types: Any, added: Mapping[str, Any], dates: JSONDates | None = None) -> None:
        self._dates = dates or JSONDates()
        self._added, self._is_model = added, is_model(types)
        self._spellings: dict[int, tuple[float, str]] = {}
        """The texts of the floats of one value, by their id, because a Decimal can hold more digits."""
        self._typed = typed = TypedRows(types, added, self._spelling) if isinstance(types, type) else None
        self._has_decimals = typed is not None and typed.has_decimals
        self._parse = json.JSONDecoder(parse_float=self._float).decode
        self._untyped = msgspec.json.Decoder().decode
        self._direct = typed.decode if typed is not None else None if added else self._untyped

    def fast_decoder(self, text: str | bytes) -> Callable[[Any], Any]:
        """Return a function for the JSON texts in `text`. It is right if it succeeds; if not, ask `item`."""
        if self._dates.is_needed or (self._typed is not None and not self._typed.is_plain(text)):
            return self._exact
        if self._direct is None:
            return self._exact if self._has_decimals else self._from_value
        # pydantic reads each number as a float first, and one that is too large as infinity.
        if self._is_model and (_may_overflow(text) or (self._has_decimals and b"0" * 16 in _shapes(text, b"."))):
            return self._exact
        return self._direct

    def from_values(self, values: list[Any], text: str) -> list[Any] | None:
        """Return the items for the values that `json` has found in `text`; None if they must be made from the text."""
        if self._has_decimals or self._dates.is_needed or _may_overflow(text):
            return None
        if self._typed is None:
            return None if self._added else values
        return self._typed.convert_all(values) if self._typed.is_plain(text) else None

    def _from_value(self, text: str | bytes) -> Any:
        value = self._checked(self._untyped(text))
        return with_added(value, self._added) if self._typed is None else self._typed.convert_plain(value)

    def item(self, text: str) -> Any:
        """Return the item for any JSON text, also with NaN. Raises: ValueError."""
        if (decode := self.fast_decoder(text)) != self._exact:
            with suppress(*ERRORS):
                return decode(text)
        return self._exact(text)

    def _exact(self, text: str | bytes) -> Any:
        self._spellings = {}
        try:
            value = self._checked(self._parse(text if isinstance(text, str) else text.decode()))
            if self._dates.is_needed:
                value = self._dates.in_iso(value)
            return with_added(value, self._added) if self._typed is None else self._converted(self._typed, value)
        except RecursionError:
            limit = sys.getrecursionlimit()
            raise ValueError(f"this is nested too deeply; Python's limit is about {limit:,} levels") from None

    def _converted(self, typed: TypedRows, value: Any) -> Any:
        try:
            return typed.convert(value)
        except ValueError:
            if not self._dates.has_fields:
                raise
        return typed.convert(self._dates.in_iso(value))

    def learn_dates(self, texts: Iterable[str], findings: Findings, path: str) -> None:
        """Find how the first values of a file write their dates."""
        if self._dates.has_fields:
            self._dates.learn(self._objects(islice(texts, _SAMPLED_FOR_DATES)), findings, path)

    def _objects(self, texts: Iterable[str]) -> Iterator[dict[str, Any]]:
        for text in texts:
            with suppress(*ERRORS):
                if type(value := self._untyped(text)) is dict:
                    yield value

    def _float(self, text: str) -> float:
        number = float(text)
        if isinf(number):
            raise ValueError(f"the number {text[:20]} is too large; the limit of a float is about 1.8e308")
        if self._has_decimals:
            self._spellings[id(number)] = number, text
        return number

    def _spelling(self, value: Any) -> Any:
        return self._spellings.get(id(value), (None, value))[1]

    def _checked(self, value: Any) -> Any:
        if self._added and type(value) is not dict:
            raise ValueError(f"this is not a JSON object, so it cannot get the column {next(iter(self._added))!r}")
        return value

    def inspect(self, sample: str, findings: Findings, path: str) -> None:
        """Warn if the first values of a file, one in each line, repeat a key or seem to have renamed one."""

        def checked(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
            if len(found := dict(pairs)) < len(pairs):
                [(key, _)] = Counter(key for key, _ in pairs).most_common(1)
                text = f"{path} has an object with the key {key[:80]!r} more than once; only its last value is read"
                findings.warn("source.repeated_key", text, about="any")
            return found

        names: dict[str, Any] = {}
        parse = json.JSONDecoder(object_pairs_hook=checked).decode
        for text in sample.split("\n", _SAMPLED)[:_SAMPLED]:
            with suppress(*ERRORS):
                if len(text) <= _LONGEST_SAMPLED and type(value := parse(text)) is dict:
                    names |= value
        if self._typed is not None and names:
            later = [f.column for f in self._typed.fields if f.column not in names and f'"{f.column}"' in sample]
            self._typed.note_defaults(findings, path, [*names, *later])


def _may_overflow(text: str | bytes) -> bool:
    """Return whether JSON may have a number that is too large for a float. `json` turns it into infinity."""
    shapes = _shapes(text, b"+")
    return bool(_HUGE_EXPONENT.search(shapes)) or b"0" * 200 in shapes


def _shapes(text: str | bytes, without: bytes) -> bytes:
    """Return the text with 0 for each digit, because a fixed text is found much sooner than a pattern."""
    return (text.encode(errors="replace") if isinstance(text, str) else text).translate(_SHAPES, without)


__all__ = ["ERRORS", "JSONRows"]
