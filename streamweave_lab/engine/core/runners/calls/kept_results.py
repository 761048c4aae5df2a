"""KeptResults: the results of one Call that a resume would otherwise pay for again.

The items of a node are numbered in the order of their arrival, through all resumes. A result is found by a digest of
its item, so it serves only an unchanged item, and it serves once. Its number says whether that item is still to come:
a resume uses only the results from the number on that its state has reached.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from hashlib import blake2b
from typing import Any, NamedTuple

from streamweave_lab.errors import StateError
from streamweave_lab.operators.deep_copies.originals import imprint_of_items
from streamweave_lab.state.codec.codec import decode, encode, encode_to_compare

_MOST_BYTES = 64_000_000
"""Finished calls are noted until their items and results have this size. That bounds both the memory and the work."""
_BYTES_OF_AN_ENTRY = 1000
_SPARE_ITEMS = 10_000
"""An unused result is forgotten after so many items in a row that had none, because its item is not coming."""


class Result(NamedTuple):
    """One result. It is stored as a plain tuple, so its fields must not change."""

    number: int
    key: bytes
    version: str
    """Tells apart the functions and settings that have made results."""
    value: bytes | list[Any] | None
    """Encoded; or only in memory, as the first entry of a list; or None if it could not be stored."""


class Key(NamedTuple):
    """The digest of an item."""

    digest: bytes
    size: int
    handles: list[Any] | None = None
    """Set if the item is not plain data: the objects whose ids are in the digest, which must stay alive with it."""


def key_of(item: Any) -> Key:
    """Return a key that is equal for equal plain data in any process, and for copies of other objects in this one."""
    data, handles = encode_to_compare(item), None
    if data is None:
        imprint = imprint_of_items(item)
        data = imprint.as_bytes() or b"%d" % id(item)
        handles = [item, *imprint.handles.values()]
    return Key(blake2b(data, digest_size=16).digest(), len(data), handles)


def result_of(number: int, key: Key, version: str, value: Any, *, in_memory: bool) -> Result:
    """Return a result in the form in which it is kept. `in_memory` also allows what a store cannot hold."""
    if key.handles is None:
        with suppress(StateError):
            return Result(number, key.digest, version, encode(value))
    return Result(number, key.digest, version, [value, key.handles] if in_memory else None)


def value_of(result: Result) -> Any:
    """Return what the function had returned. Raises: StateError if that was not stored, or cannot be read."""
    if result.value is None:
        raise StateError("it is not plain data")
    return decode(result.value) if isinstance(result.value, bytes) else result.value[0]


class KeptResults:
    """The results that one running node has taken over and not used yet, and those of its own items."""

    def __init__(self, saved: Iterable[Result] = (), first_number: int = 0) -> None:
        self.unused: dict[bytes, list[Result]] = {}
        """By key, the first one last."""
        self.noted: dict[int, Result] = {}
        """By number: the results of the items that have arrived."""
        self._sizes: dict[int, int] = {}
        self._bytes = 0
        self._misses = 0
        self._first_number = first_number
        self._forgotten = 0
        for result in sorted(saved, key=lambda each: -each.number):
            if result.number >= first_number:
                self.unused.setdefault(result.key, []).append(result)
            else:  # needed if the run fails at the same item, and then goes back
                self.note(result, 0)

    def has_room(self) -> bool:
        """Return whether further results may be noted. Those of earlier runs make way for them."""
        if self._bytes >= _MOST_BYTES:
            self.forget_before(self._first_number)
        return self._bytes < _MOST_BYTES

    def note(self, result: Result, item_bytes: int) -> None:
        """Keep the result of an item that has arrived."""
        self.noted[result.number] = result
        self._sizes[result.number] = size = _BYTES_OF_AN_ENTRY + item_bytes + len(result.value or ())
        self._bytes += size

    def forget_before(self, number: int) -> None:
        """Forget the results of the items before this one, because no resume goes back so far."""
        if number > self._forgotten:
            self._forgotten = number
            self.noted = {each: result for each, result in self.noted.items() if each >= number}
            self._sizes = {each: self._sizes[each] for each in self.noted}
            self._bytes = sum(self._sizes.values())

    def take(self, key: Key) -> Result | None:
        """Remove and return an unused result for this item; None if there is none."""
        results = self.unused.get(key.digest)
        self._misses = 0 if results else self._misses + 1
        if self._misses > _SPARE_ITEMS:
            self.unused.clear()
        if results and len(results) == 1:
            del self.unused[key.digest]
        return results.pop() if results else None

    def all_unused(self, next_number: int) -> list[Result]:
        """Return the unused results, numbered as if their items came next."""
        results = sorted((each for same in self.unused.values() for each in same), key=lambda each: each.number)
        return [result._replace(number=number) for number, result in enumerate(results, next_number)]
