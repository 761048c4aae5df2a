"""Convert the dicts from JSON, Parquet and Arrow files to the class that the user gave as `types=`.

msgspec or pydantic does the conversion. `convert` is always right: it first runs the row through `Adapters`, which
mend the values that these libraries would refuse or misread. The faster methods skip that step. They may be used only
for input that `is_plain`: input that the library either converts rightly or refuses.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from datetime import date, datetime
from difflib import get_close_matches
from functools import lru_cache, partial
from types import GenericAlias
from typing import Any, NamedTuple

import msgspec
from pydantic import BaseModel, PydanticUserError, TypeAdapter
from pydantic_core import to_jsonable_python
from typing_extensions import is_typeddict

from streamweave_lab.connectors.formats.adapters import Adapters, members_of, takes_none
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.formats.record_types import Field, fields_of, is_model

Convert = Callable[[Any], Any]

_DAY = re.compile(r"(?:1[6-9]|2\d)\d\d-?[01]\d-?[0-3]\d")
"""A date such as 20240305 or 2024-03-05."""
_LEADING_ZEROS = re.compile(r"^0+(?=\d)")
_VALIDATE_METHODS = ("model_validate", "model_validate_json")
_MAX_UNUSED_COLUMNS = 50
"""How many of the columns that the class does not use are compared, to find one that was renamed."""


class _Plan(NamedTuple):
    """The converters for one class. They are slow to make, so all files share them."""

    fields: list[Field]
    adapters: Adapters
    """Shared unless the class has Decimal fields. Then each file makes its own, which know the texts of its numbers."""
    convert: Convert
    """From a dict to an item."""
    convert_all: Convert
    """From a list of dicts to a list of items."""
    decode: Convert | None
    """From JSON text to an item, if the library can do that."""
    is_ever_plain: bool
    """False if each row needs the adapters, because the library would misread a field of bytes."""


class TypedRows:
    """Converts the rows of one file. `types` is a class with fields, or `list`.

    A `Field` of the class has the `column` with its name in files, and its annotation as `kind`.
    `added` has the columns that each row gets from the file's path, as from a folder `year=2024`.
    For JSON, `spelling` returns the original text of a number, so that a Decimal gets all digits. It is None for
    Parquet and Arrow, whose values are converted less strictly, because pandas saves ints with gaps as floats.
    """

    def __init__(self, types: Any, added: Mapping[str, Any], spelling: Convert | None = None) -> None:
        self._plan = plan = _plan_for(types, is_json=spelling is not None)
        self._adapters = Adapters(types, spelling) if plan.adapters.has_decimals else plan.adapters
        self._convert = plan.convert
        self.fields = plan.fields
        self._added = {f.column: _added_value(added[f.column], f.kind) for f in self.fields if f.column in added}
        self.has_decimals = plan.adapters.has_decimals
        self.decode = None if self._added else plan.decode
        """Makes an item straight from JSON text that `is_plain`, the fastest way; None if that is not possible."""

    def is_plain(self, text: str | bytes) -> bool:
        """Return whether the rows in `text` may skip the adapters. `text` has their keys in double quotes."""
        # `own_names` are the attributes of fields that have a default, and another name in files. The library would
        # ignore a key with the attribute's name, and silently use the default.
        keys = [f'"{name}"' for name in self._adapters.own_names]
        return self._plan.is_ever_plain and not any(
            key in text if isinstance(text, str) else key.encode() in text for key in keys
        )

    def convert(self, row: Any) -> Any:
        """Return the item for a row. Raises: ValueError if it does not fit."""
        try:
            if self._added and type(row) is dict:
                row = self._added | row
            return self._convert(self._adapters.adapt(row))
        except msgspec.ValidationError as error:
            raise ValueError(str(error)) from None

    def convert_plain(self, row: Any) -> Any:
        """Do what `convert` does, but faster, for a row that `is_plain` and whose numbers need no `spelling`."""
        try:
            return self._convert(self._added | row if self._added and type(row) is dict else row)
        except (msgspec.ValidationError, ValueError):
            return self.convert(row)

    def convert_all(self, rows: list[Any]) -> list[Any] | None:
        """Return the items for dicts that `is_plain`, all at once; None if one of them needs `convert`."""
        try:
            items: list[Any] = self._plan.convert_all([self._added | row for row in rows] if self._added else rows)
        except (msgspec.ValidationError, ValueError, TypeError, RecursionError):
            return None
        return items

    def optional(self) -> list[Field]:
        """Return the fields that have no default, but may be None."""
        return [field for field in self.fields if field.required and takes_none(field.kind)]

    def note_defaults(self, findings: Findings, path: str, names: Collection[str]) -> None:
        """Warn if a field gets its default in a file with the columns `names`, and its column seems to be renamed.

        For each field with a default, `findings.known` keeps one of the source's files that has the column and one that
        lacks it, each with its unused columns. An unused column that only the second has is probably the new name.
        """
        used = {field.column for field in self.fields} | self._adapters.own_names
        unused = [name for name in names if name not in used][:_MAX_UNUSED_COLUMNS]
        for field in self.fields:
            if field.required or (column := field.column) in self._added:
                continue
            if column in names or field.name in names:
                findings.known.setdefault(f"with {column}", [path, unused])
            elif unused:
                findings.known[f"without {column}"] = [path, unused]
            if not (file_without := findings.known.get(f"without {column}")):
                continue
            path_without, unused_without = file_without
            if file_with := findings.known.get(f"with {column}"):
                _, unused_with = file_with
                new_names = [name for name in unused_without if name not in unused_with]
            else:  # there is no file to compare with, so look for a similar name
                by_lower = {name.lower(): name for name in unused_without if name not in self._adapters.own_names}
                new_names = [by_lower[name] for name in get_close_matches(column.lower(), by_lower, n=1, cutoff=0.85)]
            if new_names:
                text = f"{path_without} seems to have no column {column!r}, so its rows get that field's default"
                remedy = f"if the column is called {new_names[0]!r} there, give the class a field of that name"
                findings.warn("source.columns_changed", f"{text}; {remedy}", about=(column, new_names[0]))


def has_defaults(types: Any) -> bool:
    """Return whether `types` is a class with a default for some field, which could hide a missing column."""
    return types not in (None, "guess", list) and not all(field.required for field in fields_of(types))


@lru_cache(maxsize=64)
def _plan_for(types: Any, *, is_json: bool) -> _Plan:
    """Choose the library for a class: pydantic for its models and for classes that msgspec refuses, else msgspec."""
    adapters = Adapters(types, spelling=str if is_json else None)
    fields = [] if types is list else fields_of(types)
    has_text_bytes = adapters.has_bytes and is_typeddict(types)  # written as text, where msgspec expects base64
    if is_model(types):
        # Calling the validator directly is faster, and the same unless the model overrides these methods.
        has_standard_methods = all(
            getattr(types, name).__func__ is getattr(BaseModel, name).__func__ for name in _VALIDATE_METHODS
        )
        validator = types.__pydantic_validator__
        decode = validator.validate_json if has_standard_methods else types.model_validate_json
        validate = validator.validate_python if has_standard_methods else types.model_validate
        if has_standard_methods and not is_json:
            validate = partial(validate, strict=False)
        # A strict model takes a text for a date only from JSON.
        convert = partial(_through_json, decode) if is_json else validate
        return _Plan(fields, adapters, convert, lambda rows: list(map(validate, rows)), decode, is_ever_plain=True)
    try:
        decode = msgspec.json.Decoder(types, dec_hook=_convert_unknown_type).decode
    except TypeError as error:  # msgspec refuses some classes, such as one with an Enum of floats
        try:
            convert_one, convert_many = (
                _pydantic_adapter(kind).validate_python for kind in (types, GenericAlias(list, types))
            )
        except PydanticUserError:
            raise error from None
        return _Plan(fields, adapters, convert_one, convert_many, None, is_ever_plain=not adapters.has_bytes)
    convert_to = partial(msgspec.convert, strict=is_json, str_keys=is_json, dec_hook=_convert_unknown_type)
    convert_one, convert_many = partial(convert_to, type=types), partial(convert_to, type=GenericAlias(list, types))
    return _Plan(fields, adapters, convert_one, convert_many, decode, is_ever_plain=not has_text_bytes)


def _through_json(decode: Convert, row: Any) -> Any:
    """Convert a row by writing it as JSON and decoding that."""
    return decode(json.dumps(row, default=to_jsonable_python))


@lru_cache(maxsize=64)
def _pydantic_adapter(kind: Any) -> TypeAdapter[Any]:
    return TypeAdapter(kind)


def _convert_unknown_type(kind: Any, value: Any) -> Any:
    """Make a value that msgspec does not know, such as a Path or a pydantic model."""
    try:
        return _pydantic_adapter(kind).validate_python(value)
    except PydanticUserError:
        return value


def _added_value(text: Any, kind: Any) -> Any:
    """Return the value of an added column for a field. A text that does not fit stays, so each row is refused."""
    if type(text) is not str:
        return text
    with suppress(msgspec.ValidationError, TypeError):
        return msgspec.convert(text, kind)
    with suppress(msgspec.ValidationError, TypeError, ValueError):
        for member in members_of(kind):
            if member in (date, datetime) and _DAY.fullmatch(text):  # msgspec would take 20240305 for a Unix time
                return member.fromisoformat(text)
        return msgspec.convert(_LEADING_ZEROS.sub("", text), kind, strict=False)  # such as 3 for `month=03`
    return text
