"""Turn state into bytes and back, without pickle: values keep their types, and reading runs no code from the data.

Plain values are written as MessagePack, and other types as its extension types. An object is written as its fields and
the name of its class, and can be read only if that class is imported already. A list that is referred to twice becomes
two lists. The stored bytes are the array [format version, table of classes, value]; objects refer to the table.

A node may ask for pickle instead. A pickle names each class by its module, which may change between releases. So this
package's own classes are pickled under lasting names, which every release can resolve.
"""

from __future__ import annotations

import pickle
from collections.abc import Iterable
from functools import partial
from io import BytesIO
from pkgutil import resolve_name
from types import FunctionType
from typing import Any

import msgspec

from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.helpers.installation import VERSION, upgrade_advice
from streamweave_lab.helpers.showing import show_error, show_text
from streamweave_lab.state.class_names import lasting_name, today_name
from streamweave_lab.state.codec.objects import KINDS_OF_FORMAT_2, ExtensionType, NotStorableError, path_to
from streamweave_lab.state.codec.values import ValueReader, ValueWriter, encoder

FORMAT = 3
"""The newest version of the encoding. Data begins with the oldest version that can hold it, so downgrades work."""


_PICKLE_MARK = b"\x80"  # the PROTO opcode, which opens every pickle since protocol 2; our data begins with \x93


def encode(value: Any, *, any_class: bool = False, since: int = 1) -> bytes:
    """Return plain data as bytes.

    Plain data is None, bool, int, float, complex, str, bytes, list, tuple, dict, set, frozenset, deque, array, dates,
    times, Decimal, Fraction, UUID, Enum members, dataclasses, named tuples, pydantic models, msgspec Structs,
    exceptions, and the scalars, arrays and tables of NumPy and pandas, nested in any way. An exception keeps its type
    and text. It loses its traceback and causes, and each attribute that is not plain data, is huge or may be secret.
    `any_class` also accepts classes that `decode` could not find by their names. Releases from before the format
    `since` refuse the data, which is for values that they would misunderstand.

    Raises: StateError for anything else, naming its type, its place in `value` and a remedy.
    """
    writer = ValueWriter(any_class=any_class)
    try:
        body = encoder.encode(writer.packable(value))
    except NotStorableError as error:
        raise StateError(f"{path_to(error.value, value)}: {error.why}") from None
    except RecursionError:
        raise StateError("state contains itself, or is nested too deeply to be stored") from None
    except RuntimeError as error:  # "changed size during iteration": the run continues while a thread encodes
        raise StateError(f"state: {error}; snapshot() must return copies of everything that changes") from error
    kinds_of_classes = (entry[0] for entry in writer.table)  # such as "dataclass" or "numpy"
    version = 1 if KINDS_OF_FORMAT_2.isdisjoint(kinds_of_classes) else 2
    return encoder.encode([max(version, since), writer.table, msgspec.Raw(body)])


def encode_to_compare(value: Any) -> bytes | None:
    """Return bytes that are the same for the same plain data in any process; None for any other value."""
    writer = _SortingWriter(any_class=True)
    try:
        return encoder.encode([writer.packable(value), writer.table])
    except (NotStorableError, RuntimeError):
        return None


class _SortingWriter(ValueWriter):
    """Sorts the members of sets, whose order differs between processes."""

    def ext(self, code: int, *parts: Any) -> msgspec.msgpack.Ext:
        return super().ext(
            code, *(sorted(parts, key=repr) if code in (ExtensionType.SET, ExtensionType.FROZENSET) else parts)
        )


def decode(data: bytes, *, classes: Iterable[type] = ()) -> Any:
    """Return the value that was encoded. `classes` are used instead of those that their modules have by their names.

    Raises: StateError if the data is damaged, pickled or in a newer format, or if a class in it is not imported or has
    changed.
    """
    if data[:1] == _PICKLE_MARK:
        raise StateError("this state was pickled; only a node with pickled_state = True can read it")
    try:
        version, table, body = msgspec.msgpack.decode(data, type=tuple[int, list[Any], msgspec.Raw])
        if version > FORMAT:
            raise StateError(
                f"this state has format {version}, but streamweave_lab {VERSION} reads up to format {FORMAT}; "
                f"{upgrade_advice()}"
            )
        return ValueReader(table, classes).value(body)
    except StateError:
        raise
    except user_failure() as error:  # whatever a user's code may raise: damaged data can fail in any constructor
        raise StateError(f"this state is damaged: {show_error(error)}", code="damaged") from error


def encode_pickled(value: Any) -> bytes:
    """Pickle a value, for a node with `pickled_state = True`. Raises: StateError."""
    file = BytesIO()
    try:
        _Pickler(file, protocol=5).dump(value)
        return file.getvalue()
    except user_failure() as error:  # a user's __reduce__ may raise anything
        raise StateError(f"state of type {type(value).__name__} cannot be pickled: {show_text(error)}") from error


def decode_pickled(data: bytes) -> Any:
    """Return the value that was pickled. Only for trusted data: a pickle can run any code. Raises: StateError."""
    if data[:1] != _PICKLE_MARK:
        raise StateError("this state was not pickled; read it with decode")
    try:
        return _Unpickler(BytesIO(data)).load()
    except user_failure() as error:
        raise StateError(f"this pickled state cannot be read: {show_error(error)}") from error


def reduced_error(error: BaseException) -> tuple[Any, ...]:
    """Return how cloudpickle shall send an exception to another process. Many cannot be pickled, or not unpickled."""
    return partial(decode, classes=[type(error)]), (encode(error),)


class _Pickler(pickle.Pickler):
    """Pickles each class or function of this package as the call `resolve_name(lasting name)`.

    Exceptions are encoded as in any other state, because many cannot be unpickled or hold secrets.
    """

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, BaseException):
            return decode, (encode(value),)
        name = lasting_name(value) if isinstance(value, type | FunctionType) else ""
        return (resolve_name, (name,)) if name else NotImplemented


class _Unpickler(pickle.Unpickler):
    """Finds this package's classes where they are today, whichever release has pickled them."""

    def find_class(self, module: str, name: str) -> Any:
        if (module, name) == (resolve_name.__module__, resolve_name.__name__):
            return _resolve_lasting_name
        return super().find_class(*today_name(module, name))


def _resolve_lasting_name(name: str) -> Any:
    module, _, name = name.partition(":")
    return resolve_name(":".join(today_name(module, name)))
