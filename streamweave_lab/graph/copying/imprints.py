"""Record a value of any class, to tell later whether it has changed, and to make copies of it as it was.

An imprint is a pickle that never leaves the process. Pickle knows more classes than `==` does, and is several times
quicker than `deepcopy`. What is not data, such as a function or a connection, is recorded by its identity, so a copy
has that same object.
"""

from __future__ import annotations

import pickle
from ast import literal_eval
from collections.abc import Callable, Container
from contextlib import suppress
from functools import lru_cache
from io import BytesIO, StringIO
from itertools import count, islice
from sys import getsizeof
from typing import Any
from zlib import crc32

from streamweave_lab.graph.code.origins import origin_of
from streamweave_lab.graph.copying.value_shapes import SCALARS
from streamweave_lab.helpers.installation import PACKAGE

MAX_WORK = 256_000_000
"""The work after which an imprint ends, and ignores the rest of its value. The unit is one byte of an array."""
MAX_COPIED_BYTES = 64_000_000
"""A longer pickle is not kept. Its checksum still shows changes."""
_MANY = 10_000
_WORK_PER_PICKLED_BYTE = 8
_WORK_PER_OBJECT = 1000

_HANDLE_MODULES = frozenset((PACKAGE, "asyncio", "logging", "multiprocessing", "queue", "threading"))
_HANDLE_METHODS = ("close", "flush", "__exit__", "__aexit__")


@lru_cache(maxsize=1024)
def is_handle(kind: Any) -> bool:
    """Return whether the objects of a class stand for something that a copy would not be, such as a connection."""
    if kind in (BytesIO, StringIO):
        return False
    if kind is object or issubclass(kind, type | BaseException) or hasattr(kind, "__del__"):
        return True
    modules = {str(base.__module__).partition(".")[0] for base in kind.__mro__}
    if modules & _HANDLE_MODULES:
        return True
    # The `close` of a user's own class may mean anything. If it has a connection, that is a handle inside it.
    return origin_of(kind.__module__) != "user" and any(hasattr(kind, name) for name in _HANDLE_METHODS)


def recipe_of(value: Any) -> Any:
    """Return how pickle can rebuild a value, as `__reduce_ex__` does."""
    if type(value) is count:  # Python 3.14 no longer pickles it, and only its `repr` tells where it stands
        with suppress(ValueError, SyntaxError):  # its numbers are not literals
            return count, literal_eval(repr(value).removeprefix("count(").removesuffix(")") + ",")
    return value.__reduce_ex__(5)


class Imprint:
    """A value as it is now, as far as `max_work` reaches. Parts whose ids are in `shared` are treated as handles.

    `is_opaque` says of which classes the objects are handles.
    """

    def __init__(
        self,
        value: Any,
        shared: Container[int] = (),
        *,
        max_work: int = MAX_WORK,
        for_copies: bool = False,
        is_opaque: Callable[[Any], bool] = is_handle,
    ) -> None:
        self._is_opaque = is_opaque
        self._shared = shared
        self._max_work = max_work
        self._room = MAX_COPIED_BYTES if for_copies else 0
        self._chunks: list[bytes] = []
        self.checksum = _outer_length(value, shared)  # so that growth shows also beyond `max_work`
        self.work = 0
        self.handles: dict[int, Any] = {}
        """The parts that are recorded by their identity, by id."""
        self.is_complete = False
        with suppress(Exception):  # the value is too large, or nested too deeply
            (_SharingPickler if shared else _ImprintPickler)(self).dump(value)
            self.is_complete = True
        if self._room < 0 or not self.is_complete:
            self._chunks.clear()

    def matches(self, value: Any) -> bool:
        """Return whether `value` is like the recorded one."""
        now = Imprint(value, self._shared, max_work=self._max_work, is_opaque=self._is_opaque)
        return now.checksum == self.checksum

    def copy(self, otherwise: Any) -> Any:
        """Return a new value like the recorded one; `otherwise` if none can be made."""
        unpickler = _ImprintUnpickler(BytesIO(self.as_bytes()))
        unpickler.handles = self.handles
        with suppress(Exception):  # the pickle was not kept, or a class cannot read its own
            return unpickler.load()
        return otherwise

    def as_bytes(self) -> bytes:
        """Return the record, which has the ids of `handles`; b"" if it was not kept."""
        return b"".join(self._chunks)

    def write(self, chunk: Any) -> None:
        """Take the next part of the pickle. Raises: OverflowError to end the pickler's work."""
        data = pickle.PickleBuffer(chunk).raw()
        self.checksum = crc32(data[: self._max_work], self.checksum)
        self.work += len(data) * (_WORK_PER_PICKLED_BYTE if type(chunk) is bytes else 1)
        if self.work > self._max_work:
            raise OverflowError
        self._room -= len(data)
        if self._room >= 0:
            self._chunks.append(bytes(data))


class FlatCopy:
    """A quicker Imprint for a dict of attributes that are large containers of scalars."""

    def __init__(self, attributes: dict[str, Any]) -> None:
        self._attributes = {name: value.copy() for name, value in attributes.items()}

    def matches(self, value: Any) -> bool:
        """Return whether these attributes equal the recorded ones."""
        with suppress(Exception):  # an array that has taken the place of a number cannot say whether it is equal
            return bool(self._attributes == value)
        return False

    def copy(self, otherwise: Any) -> Any:
        """Return new attributes like the recorded ones."""
        return FlatCopy(self._attributes)._attributes


def whole_imprint(attributes: dict[str, Any], shared: Container[int], *, for_copies: bool) -> Imprint | FlatCopy:
    """Record attributes in the quickest way that they allow."""
    if all(id(value) not in shared and _is_large_and_flat(value) for value in attributes.values()):
        return FlatCopy(attributes)
    return Imprint(attributes, shared, for_copies=for_copies)


def _is_large_and_flat(value: Any) -> bool:
    if type(value) not in (dict, list, set) or len(value) < _MANY or getsizeof(value) > MAX_COPIED_BYTES:
        return False
    return SCALARS.issuperset(map(type, value.values() if type(value) is dict else value))


def _outer_length(value: Any, shared: Container[int]) -> int:
    """Return the length of a container, and for a dict also that of its first few values."""
    inner = islice(value.values(), 16) if type(value) is dict and id(value) not in shared else ()
    return sum(len(each) for each in (value, *inner) if isinstance(each, dict | list | set) and id(each) not in shared)


def _handle(_id: int) -> None:
    """Stand in a pickle for the function that finds a handle by its id."""


class _ImprintPickler(pickle.Pickler):
    def __init__(self, imprint: Imprint) -> None:
        super().__init__(imprint, protocol=5)  # which passes an array on without copying it
        self.imprint = imprint

    def reducer_override(self, value: Any) -> Any:
        """Return how to rebuild an object. Pickle does not ask this for plain numbers, texts and containers."""
        if value is _handle:
            return NotImplemented
        self.imprint.work += _WORK_PER_OBJECT
        with suppress(Exception):  # what cannot be pickled is a handle too, and so is what is pickled by its name
            if not self.imprint._is_opaque(value.__class__) and not isinstance(recipe := recipe_of(value), str):
                return recipe
        self.imprint.handles[id(value)] = value
        return _handle, (id(value),)


class _SharingPickler(_ImprintPickler):
    """Also leaves out shared parts. That is slower, because pickle then asks about every value."""

    def persistent_id(self, value: Any) -> int | None:
        if id(value) not in self.imprint._shared:
            return None
        self.imprint.handles[id(value)] = value
        return id(value)


class _ImprintUnpickler(pickle.Unpickler):
    handles: dict[int, Any]

    def persistent_load(self, handle_id: int) -> Any:
        return self.handles[handle_id]

    def find_class(self, _module: str, _name: str) -> Any:
        return self.persistent_load  # `_handle` is the only name in these pickles
