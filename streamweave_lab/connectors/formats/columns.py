"""Column: turns the text cells of one column into the values of one field."""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from functools import cached_property, lru_cache
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, NamedTuple, Union, get_args, get_origin

import msgspec
from typing_extensions import TypedDict

from streamweave_lab.connectors.formats import cell_values as values
from streamweave_lab.connectors.formats.cell_values import Exact
from streamweave_lab.connectors.formats.json_rows import JSONRows
from streamweave_lab.connectors.formats.record_types import Field, is_model
from streamweave_lab.graph.fields.uses import Use

_ARRAYS: dict[tuple[Any, bool], msgspec.json.Decoder[Any]] = {
    (int, False): msgspec.json.Decoder(list[int]),
    (int, True): msgspec.json.Decoder(list[int | None]),
    (float, False): msgspec.json.Decoder(list[float]),
    (float, True): msgspec.json.Decoder(list[float | None]),
}
_REMEMBERED = 512
"""How many converted cells a column remembers."""
_MOST_REMEMBERING = 1000
"""How many columns do that, so that a very wide table needs little memory."""
NUMBERS = (int, float, Decimal, int | float)
SIMPLE = (*NUMBERS, bool, date, datetime, time)


class Spelling(NamedTuple):
    """How a file writes its values. None means that the first rows decide."""

    decimal: str | None = None
    date_format: str | None = None
    missing: Collection[str] | None = None
    prefer_point: bool = True
    """Whether 1.234 has a decimal point if nothing proves it."""
    day_first: bool | None = None

    @property
    def absent(self) -> frozenset[str]:
        """The texts that stand for a missing value."""
        return values.MISSING if self.missing is None else frozenset({"", *self.missing})

    def problem(self, types: Any) -> str | None:
        """Return what is wrong with these options of a source."""
        missing = () if self.missing is None else self.missing
        if isinstance(missing, str) or not all(isinstance(text, str) for text in missing):
            return f"missing must be a list of texts, not {missing!r}"
        if self.decimal not in (None, ".", ","):
            return f"decimal must be '.' or ',', not {self.decimal!r}"
        if types is None and self != Spelling():
            return "decimal, date_format and missing apply to typed columns; add types='guess' or a class"
        return None


class MissingError(ValueError):
    """A cell has no value, so its field gets the default if it has one."""


class Column:
    """Reads the cells of one field. `on_comma` is called for a decimal comma that `spelling` did not know of."""

    def __init__(
        self, index: int, field: Field, spelling: Spelling, types: Any, on_comma: Callable[[], Any], use: Use = Use.NONE
    ) -> None:
        self.index, self.field, self.spelling, self._on_comma = index, field, spelling, on_comma
        self.is_guessed, self._model = types == "guess", is_model(types)
        self._use, self._keeps_codes = use, self.is_guessed and Use.CALCULATED not in use
        self.kind, self.is_optional, self._constrained = bare(field.kind)
        self._is_text = self.kind in (str, Any, bytes, bytearray)
        self._is_unchanged = self.kind in (str, Any) and not (self.is_optional or self._constrained)
        self._choices = {} if self._is_text or self.kind in SIMPLE else _choices(self.kind)
        # NA is also Namibia, so text is only missing if it is empty or the user says so.
        self._absent = frozenset({""}) if self._is_text and spelling.missing is None else spelling.absent
        # Rows must not share a value that can change, such as a list.
        self.read: Callable[[str], Any] = self._read
        if self.kind in SIMPLE or self._choices:
            self._remember()
        self._has_gaps, self._has_words = False, spelling.missing is not None
        """Whether empty cells, and words for missing values, have been met. Looking for them takes time."""
        self._array = None
        if self.kind in (int, float) and not self._constrained:
            self._array = _ARRAYS[self.kind, self.is_optional]

    def _remember(self) -> None:
        if self.index < _MOST_REMEMBERING:
            self.read = lru_cache(_REMEMBERED, typed=True)(self._read)

    def read_all(self, cells: Sequence[str]) -> Sequence[Any]:
        """Return the same values as `read` for each cell, but faster."""
        if self._is_unchanged:
            return cells
        if self.kind is str and self.spelling.missing is None and not self._constrained:
            return [cell or None for cell in cells]
        has_options = self.spelling.date_format or self.spelling.missing or self._constrained
        is_iso = self.kind is datetime and not has_options and values.is_iso(cells[0])
        return (values.read_plain_moments(cells) if is_iso else self._as_json(cells)) or list(map(self.read, cells))

    def _as_json(self, cells: Sequence[str]) -> list[Any] | None:
        """Read plain numbers as one JSON array. Return None if some cell is anything else."""
        spelling = self.spelling
        if self._array is None or ("null" not in self._absent and "null" in "".join(cells)):
            return None
        texts = cells
        if self._has_words:
            texts = list(map(dict.fromkeys(self._absent, "null").get, cells, cells))
        if spelling.decimal == ",":
            text = ";".join(texts)
            if "." in text:
                return None
            text = text.replace(",", ".").replace(";", ",")
        else:
            text = ",".join(texts)
            if not (spelling.decimal or spelling.prefer_point) and "." in text:
                return None
        if spelling.missing and len(f"[{text}]".split()) > 1:  # " -999" may stand for a missing value
            return None
        if self._has_gaps and not self._has_words:  # twice, because neighbouring gaps share a comma
            text = f",{text},".replace(",,", ",null,").replace(",,", ",null,")[1:-1]
        try:
            numbers: list[Any] = self._array.decode(f"[{text}]")
        except msgspec.DecodeError:
            self._has_gaps, self._has_words = True, self._has_gaps or self._has_words
            return None
        return numbers if len(numbers) == len(cells) else None

    def _read(self, cell: str) -> Any:
        if self._choices and cell in self._choices and cell not in (self.spelling.missing or ()):
            return self._choices[cell]
        text = cell if self._is_text else cell.strip()
        if text in self._absent:
            if self.is_optional:
                return None
            if self.kind in SIMPLE:
                raise MissingError("is a missing value; allow None in the field's type, or give it a default")
        if self.kind in NUMBERS:
            value = self._number(text, "." if type(cell) is Exact else self.spelling.decimal)
        elif self.kind in (date, datetime):
            value = self._moment(text, is_exact=type(cell) is Exact)
        else:
            value = self._value(text)
        return self._checked(value) if self._constrained else value

    def _value(self, text: str) -> Any:
        kind = self.kind
        if self._is_text:
            return kind(text, "utf-8") if kind in (bytes, bytearray) else str(text)
        if kind in (bool, time):
            return values.read_truth(text) if kind is bool else values.read_time(text)
        if not text and not self.field.required:
            raise MissingError
        if text in self._choices:
            return self._choices[text]
        if text.startswith(("[", "{")) and _holds_json(kind):
            try:
                value = json.loads(text)
            except (ValueError, RecursionError) as error:
                if str not in get_args(kind):
                    raise ValueError(f"is not JSON: {error}") from None
            else:
                return self._from_json(text, otherwise=value)
        return self._checked(text)

    def _checked(self, value: Any) -> Any:
        if self._model:
            return value
        try:
            return msgspec.convert(value, self.field.kind, strict=False)
        except (msgspec.ValidationError, TypeError) as error:
            if isinstance(value, str):  # such as a Path, or a duration with years
                return self._from_json(json.dumps(value))
            raise ValueError(f"does not fit: {error}") from None

    def _from_json(self, text: str, otherwise: Any = None) -> Any:
        """Read a value as JSONLines would. A model gets `otherwise` if that fails, because it judges for itself."""
        try:
            return self._json_rows.item(f'{{"cell":{text}}}')["cell"]
        except (ValueError, TypeError) as error:
            if self._model:
                return otherwise
            raise ValueError(f"does not fit: {str(error).replace('$.cell', '$').removesuffix(' - at `$`')}") from None

    @cached_property
    def _json_rows(self) -> JSONRows:
        holder: Any = TypedDict  # in one of these, bytes are text, as CSVFile writes them
        return JSONRows(holder("Cell", {"cell": self.field.kind}), {})

    def _moment(self, text: str, *, is_exact: bool) -> date:
        date_format = None if is_exact and values.is_iso(text) else self.spelling.date_format
        moment = values.read_moment(text, date_format, self.spelling.day_first)
        if self.kind is datetime:
            return moment
        if moment.time() != time():
            raise ValueError("has a time of day, but the field is a date")
        return moment.date()

    def _number(self, text: str, decimal: str | None) -> Any:
        kind = self.kind
        if self._keeps_codes and (text[0] in "0+" or (kind is int and not text.isdecimal())) and values.is_code(text):
            raise ValueError("would lose characters as a number")
        plain = values.plain_number(text, decimal, prefer_point=self.spelling.prefer_point)
        if decimal is None and "," in text and "," in values.decimal_marks([text]):
            self._on_comma()
        if kind is Decimal:
            return Decimal(plain)
        if kind is not float:
            with suppress(ValueError):
                return int(plain)
        if kind is not int or self.is_guessed:
            if math.isinf(number := float(plain)) and plain[-1] not in "fy":
                raise ValueError("is too large for a float")
            return 0.0 if plain == "-0" else number  # as in JSON, by which `read_all` reads it
        exact = Decimal(values.plain_number(text, decimal, prefer_point=False))
        if not exact.is_finite() or exact != int(exact):
            raise ValueError("is not a whole number")
        return int(exact)


class AddedColumn(Column):
    """Gives each row the value of a column that is not in the file, such as the partition of its folder."""

    value: str | None = None

    def read_all(self, cells: Sequence[str]) -> Sequence[Any]:
        """Return the value once for each cell."""
        if self._is_unchanged or self.kind in SIMPLE:
            return [self.read("")] * len(cells)
        return list(map(self.read, cells))

    def _read(self, cell: str) -> Any:
        if self.value is not None:
            return super()._read(Exact(self.value))
        if self.is_optional or self.kind is Any:
            return None
        raise MissingError("is a missing value; allow None in the field's type, or give it a default")


def bare(kind: Any) -> tuple[Any, bool, bool]:
    """Return a type without None, Annotated and other names for it; whether it allows None; if it was annotated."""
    if type(kind) is type:
        return kind, False, False
    arguments = get_args(kind)
    if (named := getattr(kind, "__supertype__", getattr(kind, "__value__", None))) is not None and not arguments:
        return bare(named)
    if get_origin(kind) is Annotated:
        return *bare(arguments[0])[:2], True
    if get_origin(kind) in (Union, UnionType):
        others = [each for each in arguments if each is not NoneType]
        if len(others) == 1:
            inner, _, annotated = bare(others[0])
            return inner, True, annotated
        is_number = len(others) == 2 and int in others and float in others
        return int | float if is_number else kind, NoneType in arguments, False
    return kind, False, False


def _choices(kind: Any) -> dict[str, Any]:
    """Return the members of an Enum or a Literal by the text of their values."""
    if get_origin(kind) is Literal:
        members = get_args(kind)
    else:
        members = tuple(kind) if isinstance(kind, type) and issubclass(kind, Enum) else ()
    pairs = ((each.value if isinstance(each, Enum) else each, each) for each in members)
    return {"" if value is None else str(value): member for value, member in pairs}


@lru_cache(maxsize=256)
def _is_structured(kind: type) -> bool:
    if issubclass(kind, str | bytes):
        return False
    marks = ("__dataclass_fields__", "__struct_fields__", "model_fields")
    return issubclass(kind, Collection) or any(hasattr(kind, mark) for mark in marks)


def _holds_json(kind: Any) -> bool:
    """Return whether the values of a type are written as JSON arrays or objects."""
    kind = bare(kind)[0]
    origin = get_origin(kind) or kind
    if origin in (Union, UnionType):
        return any(map(_holds_json, get_args(kind)))
    return isinstance(origin, type) and _is_structured(origin)
