"""Column: turns the text cells of one column of a CSV file or a sheet into the values of one field.

`read` converts one cell to the field's annotation, and defines the result. `read_all` gives the same for many cells,
by shortcuts for the usual ones. Both raise ValueError with a message that lacks its subject ("is not a number"); the
caller puts the column and the cell in front. A cell of the class `Exact` is written in the standard way whatever the
file's locale, as a workbook stores its numbers.
"""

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

from streamweave_lab.connectors.formats import cell_values
from streamweave_lab.connectors.formats.cell_values import Exact
from streamweave_lab.connectors.formats.json_rows import JSONRows
from streamweave_lab.connectors.formats.record_types import Field, is_model
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.values.time_parser import parse_clock

_ARRAY_DECODERS: dict[tuple[Any, bool], msgspec.json.Decoder[Any]] = {
    (int, False): msgspec.json.Decoder(list[int]),
    (int, True): msgspec.json.Decoder(list[int | None]),
    (float, False): msgspec.json.Decoder(list[float]),
    (float, True): msgspec.json.Decoder(list[float | None]),
}
"""By the type of number, and whether it may be None."""
_CACHE_SIZE = 512
"""How many converted cells a column caches."""
_MAX_CACHED_COLUMNS = 1000
"""How many columns of a table have a cache, so that a very wide one needs little memory."""
NUMBERS = (int, float, Decimal, int | float)
SIMPLE = (*NUMBERS, bool, date, datetime, time)
"""The immutable types that `cell_values` reads."""


class Spelling(NamedTuple):
    """How a file writes its values. None means that the first rows decide."""

    decimal: str | None = None
    date_format: str | None = None
    missing: Collection[str] | None = None
    """The words that stand for a missing value. None means the usual ones, such as "NA"."""
    prefer_point: bool = True
    """Whether 1.234 has a decimal point if nothing proves it."""
    day_first: bool | None = None
    """Whether 01/02/2024 is in February."""
    has_zone: bool = False
    """Whether `time=` is one column and has a `zone=`, so that it has dates rather than seconds."""

    @property
    def absent(self) -> frozenset[str]:
        """The texts that stand for a missing value."""
        return cell_values.MISSING if self.missing is None else frozenset({"", *self.missing})

    def problem(self, types: Any) -> str | None:
        """Return what is wrong with these options of a source, if anything. `types` is its option of that name."""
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
    """Reads the cells at `index` of each row as values of `field`.

    `types` is the source's option: a class, "guess" or None. `use` says what the graph does with the field.
    `on_comma` is called when a cell proves a decimal comma that `spelling` did not know of.
    """

    def __init__(
        self, index: int, field: Field, spelling: Spelling, types: Any, on_comma: Callable[[], Any], use: Use = Use.NONE
    ) -> None:
        self.index = index
        self.field = field
        self.spelling = spelling
        self._on_comma = on_comma
        self._use = use
        self.is_guessed = types == "guess"
        self._is_model = is_model(types)
        """Whether the items are pydantic models, which validate their fields themselves."""
        self._keeps_codes = self.is_guessed and Use.CALCULATED not in use
        """Whether a cell such as the postal code 01067 is refused, instead of losing its zero as a number."""
        # `field.kind` is the full annotation. "Constrained" means `Annotated`, as with a minimum.
        self.kind, self.is_optional, self._is_constrained = bare(field.kind)
        self._is_text = self.kind in (str, Any, bytes, bytearray)
        self._is_unchanged = self.kind in (str, Any) and not (self.is_optional or self._is_constrained)
        """Whether each cell is its own value."""
        self._choices = {} if self._is_text or self.kind in SIMPLE else _choices(self.kind)
        """The members of an Enum or a Literal, by their text."""
        # NA is also Namibia. So in a column of text, a cell is missing only if it is empty or the user says so.
        self._missing_texts = frozenset({""}) if self._is_text and spelling.missing is None else spelling.absent
        self.read: Callable[[str], Any] = self._read
        """Returns the value of one cell. It is an attribute so that a cached cell costs no Python call."""
        if self.kind in SIMPLE or self._choices:  # rows must not share a value that can change, such as a list
            self._enable_cache()
        # `_numbers_via_json` can replace empty cells and words such as NA by null. That takes time, so these flags
        # turn it on only when it is needed.
        self._expects_empty_cells = False
        self._expects_missing_words = spelling.missing is not None
        self._array_decoder = None
        if self.kind in (int, float) and not self._is_constrained:
            self._array_decoder = _ARRAY_DECODERS[self.kind, self.is_optional]

    def _enable_cache(self) -> None:
        if self.index < _MAX_CACHED_COLUMNS:
            self.read = lru_cache(_CACHE_SIZE, typed=True)(self._read)

    def read_all(self, cells: Sequence[str]) -> Sequence[Any]:
        """Return the same values as `read` for each cell, but faster."""
        if self._is_unchanged:
            return cells
        if self.kind is str and self.spelling.missing is None and not self._is_constrained:
            return [cell or None for cell in cells]
        has_options = self.spelling.date_format or self.spelling.missing or self._is_constrained
        if self.kind is datetime and not has_options and cell_values.is_iso(cells[0]):
            converted: list[Any] | None = cell_values.read_plain_moments(cells)
        else:
            converted = self._numbers_via_json(cells)
        return converted or list(map(self.read, cells))

    def _numbers_via_json(self, cells: Sequence[str]) -> list[Any] | None:
        """Join the cells to one JSON array, which msgspec reads fast. Return None unless all are plain numbers."""
        spelling = self.spelling
        if self._array_decoder is None:
            return None
        if "null" not in self._missing_texts and "null" in "".join(cells):  # JSON would take it for None
            return None
        texts = cells
        if self._expects_missing_words:
            null_by_word = dict.fromkeys(self._missing_texts, "null")
            texts = list(map(null_by_word.get, cells, cells))  # get(cell, cell), without a Python loop
        if spelling.decimal == ",":
            text = ";".join(texts)
            if "." in text:
                return None
            text = text.replace(",", ".").replace(";", ",")
        else:
            text = ",".join(texts)
            if not (spelling.decimal or spelling.prefer_point) and "." in text:  # 1.234 is ambiguous
                return None
        has_white_space = spelling.missing and len(f"[{text}]".split()) > 1
        if has_white_space:  # " -999" may stand for a missing value, and has not been replaced
            return None
        if self._expects_empty_cells and not self._expects_missing_words:
            # Replace twice, because neighbouring empty cells share a comma.
            text = f",{text},".replace(",,", ",null,").replace(",,", ",null,")[1:-1]
        try:
            numbers: list[Any] = self._array_decoder.decode(f"[{text}]")
        except msgspec.DecodeError:
            # The first failure turns on the search for empty cells, and the second that for words.
            if self._expects_empty_cells:
                self._expects_missing_words = True
            self._expects_empty_cells = True
            return None
        return numbers if len(numbers) == len(cells) else None  # a cell such as "1,2" gives two numbers

    def _read(self, cell: str) -> Any:
        if self._choices and cell in self._choices and cell not in (self.spelling.missing or ()):
            return self._choices[cell]
        text = cell if self._is_text else cell.strip()
        if text in self._missing_texts:
            if self.is_optional:
                return None
            if self.kind in SIMPLE:
                raise MissingError("is a missing value; allow None in the field's type, or give it a default")
        if self.kind in NUMBERS:
            value = self._number(text, "." if type(cell) is Exact else self.spelling.decimal)
        elif self.kind in (date, datetime):
            value = self._moment(text, is_exact=type(cell) is Exact)
        else:
            value = self._other_value(text)
        return self._validated(value) if self._is_constrained else value

    def _other_value(self, text: str) -> Any:
        """Read a cell that is neither a number nor a date: a text, a bool, a time of day, a choice, or JSON."""
        kind = self.kind
        if self._is_text:
            return kind(text, "utf-8") if kind in (bytes, bytearray) else str(text)
        if kind in (bool, time):
            return cell_values.read_truth(text) if kind is bool else parse_clock(text)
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
        return self._validated(text)

    def _validated(self, value: Any) -> Any:
        """Convert a value to the field's full annotation, and check its constraints."""
        if self._is_model:  # pydantic does this later
            return value
        try:
            return msgspec.convert(value, self.field.kind, strict=False)
        except (msgspec.ValidationError, TypeError) as error:
            if isinstance(value, str):  # such as a Path, or a duration with years
                return self._from_json(json.dumps(value))
            raise ValueError(f"does not fit: {error}") from None

    def _from_json(self, text: str, otherwise: Any = None) -> Any:
        """Read a value as the source JSONLines would.

        If that fails, the field of a pydantic model gets `otherwise`, because the model validates it later.
        """
        try:
            return self._json_rows.item(f'{{"cell":{text}}}')["cell"]
        except (ValueError, TypeError) as error:
            if self._is_model:
                return otherwise
            raise ValueError(f"does not fit: {str(error).replace('$.cell', '$').removesuffix(' - at `$`')}") from None

    @cached_property
    def _json_rows(self) -> JSONRows:
        """The decoder for `_from_json`. It reads a cell as the only field of a TypedDict."""
        # In a TypedDict, bytes are read from plain text, which is how the sink CSVFile writes them.
        make_typed_dict: Any = TypedDict
        return JSONRows(make_typed_dict("Cell", {"cell": self.field.kind}), added={})

    def _moment(self, text: str, *, is_exact: bool) -> date:
        """Read a date or a datetime. An `Exact` cell in ISO 8601 ignores the file's date format."""
        date_format = None if is_exact and cell_values.is_iso(text) else self.spelling.date_format
        moment = cell_values.read_moment(text, date_format, self.spelling.day_first)
        if self.kind is datetime:
            return moment
        if moment.time() != time():
            raise ValueError("has a time of day, but the field is a date")
        return moment.date()

    def _number(self, text: str, decimal: str | None) -> Any:
        """Read a number. `decimal` is its decimal mark, or None if that is not known."""
        kind = self.kind
        # `is_code` finds digits such as a postal code. The middle condition spares most cells its regular expression.
        if (
            self._keeps_codes
            and (text[0] in "0+" or (kind is int and not text.isdecimal()))
            and cell_values.is_code(text)
        ):
            raise ValueError("would lose characters as a number")
        if not self.is_guessed:  # only the user can say that the unit does not matter
            text = cell_values.without_unit(text)
        elif cell_values.is_amount(text):
            remedy = f"give types={{{self.field.name!r}: float}} to read the numbers without their units"
            raise cell_values.OptionError(f"has a unit, which may differ between rows; {remedy}")
        plain = cell_values.plain_number(text, decimal, prefer_point=self.spelling.prefer_point)  # as Python writes it
        if decimal is None and "," in text and "," in cell_values.decimal_marks([text]):
            self._on_comma()
        if kind is Decimal:
            return Decimal(plain)
        if kind is not float:
            with suppress(ValueError):
                return int(plain)
        if kind is not int or self.is_guessed:  # a column that was guessed to be int may have fractions later
            if math.isinf(number := float(plain)) and plain[-1] not in "fy":  # not "inf" or "Infinity"
                raise ValueError("is too large for a float")
            return 0.0 if plain == "-0" else number  # as in JSON, by which `read_all` reads it
        # A field that is declared as int also takes 3.0 and 1e3.
        exact = Decimal(cell_values.plain_number(text, decimal, prefer_point=False))
        if not exact.is_finite() or exact != int(exact):
            raise ValueError("is not a whole number")
        return int(exact)


class AddedColumn(Column):
    """Gives each row one value that is not in the file, such as 2024 for a folder `year=2024`. It ignores cells."""

    value: str | None = None
    """The text to convert. The creator sets it before the first row."""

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
    """Unwrap an annotation. Return the plain type, whether it allows None, and whether it is `Annotated`.

    `Annotated[int, Meta(gt=0)] | None` gives (int, True, True).
    """
    if type(kind) is type:
        return kind, False, False
    arguments = get_args(kind)
    named = getattr(kind, "__supertype__", getattr(kind, "__value__", None))  # of a NewType, or a type alias
    if named is not None and not arguments:
        return bare(named)
    if get_origin(kind) is Annotated:
        inner, is_optional, _ = bare(arguments[0])
        return inner, is_optional, True
    if get_origin(kind) in (Union, UnionType):
        others = [each for each in arguments if each is not NoneType]
        if len(others) == 1:
            inner, _, annotated = bare(others[0])
            return inner, True, annotated
        is_number = len(others) == 2 and int in others and float in others
        return (int | float if is_number else kind), NoneType in arguments, False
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
    """Return whether a class is a collection, a dataclass, a msgspec Struct or a pydantic model."""
    if issubclass(kind, str | bytes):
        return False
    attributes = ("__dataclass_fields__", "__struct_fields__", "model_fields")
    return issubclass(kind, Collection) or any(hasattr(kind, mark) for mark in attributes)


def _holds_json(kind: Any) -> bool:
    """Return whether the values of a type are written as JSON arrays or objects."""
    kind = bare(kind)[0]
    origin = get_origin(kind) or kind
    if origin in (Union, UnionType):
        return any(map(_holds_json, get_args(kind)))
    return isinstance(origin, type) and _is_structured(origin)
