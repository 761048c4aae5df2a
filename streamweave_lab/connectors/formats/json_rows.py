"""Turn JSON texts into items, for the sources of JSON files and of messages.

There are three ways, the fastest first. `fast_decoder` picks the first that gives the right result for a text:

1. msgspec or pydantic makes the item straight from the text.
2. msgspec makes a dict, which gets the added columns (such as the file's name) and is then converted.
3. `_decode_carefully` has Python's `json` make a dict. Only this way reads NaN, rewrites dates and keeps all digits
   for a Decimal.

`item` falls back to the third way after any error, so that way also decides what is refused, and with what message.
"""

from __future__ import annotations

import json
import re
import sys
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import islice, tee
from math import isinf
from typing import TYPE_CHECKING, Any

import msgspec

from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.formats.json_dates import JSONDates
from streamweave_lab.connectors.formats.record_types import is_model, with_added
from streamweave_lab.connectors.formats.typed_rows import TypedRows

if TYPE_CHECKING:
    from streamweave_lab.connectors.formats.json_texts import JSONTexts

ERRORS = (msgspec.DecodeError, ValueError, RecursionError)
"""The exceptions that a decoder raises for a bad text."""

_LINES_INSPECTED = 5
_VALUES_SAMPLED = 1000
_MAX_INSPECTED_LENGTH = 64 * 1024
_DIGITS_TO_ZEROS = bytes.maketrans(b"123456789E", b"000000000e")
_HUGE_EXPONENT = re.compile(rb"e000++(?![^\s,\]}])")
"""An exponent of three digits or more at the end of a number, in a text whose digits are all zeros."""


class JSONRows:
    """Converts JSON to the class `types`, or to plain values if that is None. Each row gets the `added` columns."""

    def __init__(
        self, types: Any, added: Mapping[str, Any], dates: JSONDates | None = None, texts: JSONTexts | None = None
    ) -> None:
        self._texts = texts
        """Reads numbers in quotes; None for messages."""
        self._dates = dates or JSONDates()
        """Rewrites dates to ISO 8601. It `has_fields` if a field may be a date, and `is_needed` if all rows need it."""
        self._added = added
        self._is_model = is_model(types)  # of pydantic
        self._float_texts: dict[int, tuple[float, str]] = {}
        """The floats of the current value with their texts, by id. Holding the float keeps its id from being reused."""
        typed = TypedRows(types, added, self._text_of_float) if isinstance(types, type) else None
        self._typed = typed
        """Converts dicts to the class; None without one. Its `is_plain` says whether a text may take a fast way."""
        self._has_decimals = typed is not None and typed.has_decimals
        self._decode_with_json = json.JSONDecoder(parse_float=self._parse_float).decode
        self._decode_untyped = msgspec.json.Decoder().decode
        self._decode_directly: Callable[[Any], Any] | None = None
        """The first way, if the class and the added columns allow it."""
        if typed is not None:
            self._decode_directly = typed.decode
        elif not added:
            self._decode_directly = self._decode_untyped

    def fast_decoder(self, text: str | bytes) -> Callable[[Any], Any]:
        """Return a decoder for the JSON texts in `text`. Give its results to `finish`; on errors, call `item`."""
        if self._dates.is_needed or (self._typed is not None and not self._typed.is_plain(text)):
            return self._decode_carefully
        if self._decode_directly is None:
            return self._decode_carefully if self._has_decimals else self._decode_then_convert
        # pydantic reads each number as a float first: a huge one becomes infinity, and 16 digits or more are rounded.
        if self._is_model:
            if _may_overflow(text):
                return self._decode_carefully
            if self._has_decimals and b"0" * 16 in _with_zeros_for_digits(text, without=b"."):
                return self._decode_carefully
        return self._decode_directly

    def finish(self, values: list[Any]) -> list[Any]:
        """Return the items for the results of `fast_decoder` or `from_values`. Raises: ValueError."""
        return self._texts.convert_all(values) if self._texts else values

    def from_values(self, values: list[Any], text: str) -> list[Any] | None:
        """Return the items for the values that `json` has found in `text`; None if they must be made from the text."""
        if self._has_decimals or self._dates.is_needed or _may_overflow(text):
            return None
        if self._typed is None:
            return None if self._added else values
        return self._typed.convert_all(values) if self._typed.is_plain(text) else None

    def _decode_then_convert(self, text: str | bytes) -> Any:
        value = self._require_object(self._decode_untyped(text))
        return with_added(value, self._added) if self._typed is None else self._typed.convert_plain(value)

    def item(self, text: str) -> Any:
        """Return the item for any JSON text, also with NaN. Raises: ValueError."""
        if (decode := self.fast_decoder(text)) != self._decode_carefully:
            with suppress(*ERRORS):
                return self.finish([decode(text)])[0]
        return self.finish([self._decode_carefully(text)])[0]

    def _decode_carefully(self, text: str | bytes) -> Any:
        self._float_texts = {}
        try:
            value = self._require_object(self._decode_with_json(text if isinstance(text, str) else text.decode()))
            if self._dates.is_needed:
                value = self._dates.in_iso(value)
            return (
                with_added(self._dates.as_cells(value), self._added)
                if self._typed is None
                else self._convert_or_retry_dates(self._typed, value)
            )
        except RecursionError:
            limit = sys.getrecursionlimit()
            raise ValueError(f"this is nested too deeply; Python's limit is about {limit:,} levels") from None

    def _convert_or_retry_dates(self, typed: TypedRows, value: Any) -> Any:
        """Convert a value to the class. If that fails, try again with numbers for texts, and dates in ISO 8601."""
        try:
            return typed.convert(value)
        except ValueError as refusal:
            if not (self._texts or self._dates.has_fields):
                raise
            try:
                value = self._texts.as_declared(value) if self._texts else value
            except ValueError as error:
                raise ValueError(f"{refusal}; {error}") from None
        if not self._dates.is_needed:  # or else they are rewritten already
            value = self._dates.in_iso(value)
        try:
            return typed.convert(value)
        except ValueError as refusal:
            # This comes last, because a validator of the class may want such texts as they are.
            try:
                value = self._dates.as_cells(value)
            except ValueError as error:
                raise ValueError(f"{refusal}; {error}") from None
        return typed.convert(value)

    def learn(self, texts: Iterable[str], findings: Findings, path: str) -> None:
        """Find how the first values of a file write their dates and numbers."""
        for_dates, for_numbers = tee(self._objects(islice(texts, _VALUES_SAMPLED)))
        if self._dates.has_fields:
            self._dates.learn(for_dates, findings, path)
        if self._texts:
            self._texts.learn(for_numbers, findings)

    def _objects(self, texts: Iterable[str]) -> Iterator[dict[str, Any]]:
        for text in texts:
            with suppress(*ERRORS):
                if type(value := self._decode_untyped(text)) is dict:
                    yield value

    def _parse_float(self, text: str) -> float:
        number = float(text)
        if isinf(number):
            raise ValueError(f"the number {text[:20]} is too large; the limit of a float is about 1.8e308")
        if self._has_decimals:
            self._float_texts[id(number)] = number, text
        return number

    def _text_of_float(self, value: Any) -> Any:
        """Return a float of the current value as the file has written it, and any other value unchanged."""
        return self._float_texts.get(id(value), (None, value))[1]

    def _require_object(self, value: Any) -> Any:
        """Return the value. Raises: ValueError if it must get added columns, and is no dict."""
        if self._added and type(value) is not dict:
            raise ValueError(f"this is not a JSON object, so it cannot get the column {next(iter(self._added))!r}")
        return value

    def inspect(self, sample: str, findings: Findings, path: str) -> None:
        """Warn if the first values of a file, one in each line, repeat a key or seem to have renamed one."""

        def warn_of_repeats(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
            if len(by_key := dict(pairs)) < len(pairs):
                [(key, _)] = Counter(key for key, _ in pairs).most_common(1)
                text = f"{path} has an object with the key {key[:80]!r} more than once; only its last value is read"
                findings.warn("source.repeated_key", text, about="any")  # once for all files and keys
            return by_key

        names: dict[str, Any] = {}
        parse = json.JSONDecoder(object_pairs_hook=warn_of_repeats).decode
        for text in sample.split("\n", _LINES_INSPECTED)[:_LINES_INSPECTED]:
            with suppress(*ERRORS):
                if len(text) <= _MAX_INSPECTED_LENGTH and type(value := parse(text)) is dict:
                    names |= value
        if self._typed is not None and names:  # warn if a field gets its default because its key seems to be renamed
            columns = [field.column for field in self._typed.fields]
            in_later_lines = [column for column in columns if column not in names and f'"{column}"' in sample]
            self._typed.note_defaults(findings, path, [*names, *in_later_lines])


def _may_overflow(text: str | bytes) -> bool:
    """Return whether JSON may have a number that is too large for a float. `json` turns it into infinity."""
    shapes = _with_zeros_for_digits(text, without=b"+")
    # A float ends near 1e308. A larger number has an exponent of three digits, or else more than 200 digits.
    return bool(_HUGE_EXPONENT.search(shapes)) or b"0" * 200 in shapes


def _with_zeros_for_digits(text: str | bytes, without: bytes) -> bytes:
    """Return the text with 0 for each digit and e for E, and with the bytes in `without` removed.

    Long numbers can then be found by searching for a fixed text, which is faster than a pattern.
    """
    return (text.encode(errors="replace") if isinstance(text, str) else text).translate(_DIGITS_TO_ZEROS, without)
