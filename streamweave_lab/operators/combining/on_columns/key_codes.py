"""KeyCodes: gives the keys of a join whole numbers, which are equal on both inputs where the keys match."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import count
from typing import Any, NamedTuple

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import by_code_and_key
from streamweave_lab.columns.vector import Array, null_mask, numbers_of
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.combining.matching.keys import JoinKeys

_LARGEST_DICTIONARY = 32_768
"""Of a column of texts with a larger one, only the texts of each batch get codes."""
_SPARE_KEYS = 4 * _LARGEST_DICTIONARY
"""Codes of keys without a row are forgotten when they are so many, and more than the rows."""
_MOST_CODES = 2**36
"""A code is multiplied by the length of a run, and that must fit into 63 bits."""


class Keys(NamedTuple):
    """The code of each row, and its key in the form in which keys match."""

    codes: Array
    objects: Array

    def at(self, rows: Array) -> Keys:
        """Return those of some rows."""
        return Keys(self.codes.take(rows), self.objects.take(rows))


class KeyCodes:
    """The codes of one join."""

    def __init__(self, join_keys: JoinKeys) -> None:
        self._join_keys = join_keys
        self._codes: dict[Any, int] = {}
        self._next_code = 0
        self._dictionaries: dict[str, tuple[Any, Keys]] = {}
        """By input: the last Arrow dictionary of its key, and the Keys of its texts followed by the missing key."""

    def of_keys(self, keys: Sequence[Any]) -> Keys:
        """Return the codes of keys that have the form in which they match. Raises: NeedsRows."""
        if self._next_code > _MOST_CODES:
            raise NeedsRows("it has had very many keys")
        unused = count(self._next_code)
        self._next_code += len(keys)
        try:
            codes = np.fromiter(map(self._codes.setdefault, keys, unused), int, len(keys))
        except TypeError:
            raise NeedsRows("a key cannot be hashed") from None
        return Keys(codes, np.fromiter(keys, object, len(keys)))

    def of_rows(self, port: str, items: Iterable[Any]) -> Keys:
        """Return the keys of Python rows. Raises: NeedsRows."""
        try:
            keys = [self._join_keys.of(port, item) for item in items]
        except user_failure():
            raise NeedsRows("the key of an item cannot be read") from None
        return self.of_keys(keys)

    def of_columns(self, port: str, key: Expression, columns: Columns) -> Keys:
        """Return the keys of a batch. Raises: NeedsRows."""
        block = columns.block
        if key._is_field and block.has_texts(name := key.operands[0]):
            texts, indexes = block.coded_texts(name, columns.places)
            if indexes is not None and len(texts) <= min(_LARGEST_DICTIONARY, 4 * block.length):
                rows = np.where(null_mask(indexes), len(texts), numbers_of(indexes, np.int64))
                return self._of_dictionary(port, texts).at(rows)
        groups, keys = by_code_and_key(np.zeros(len(columns), int), 1, key, columns)
        return self._of_values(port, keys).at(groups.of_row)

    def _of_dictionary(self, port: str, texts: Any) -> Keys:
        """The batches of a Parquet file share a dictionary, so its texts become Python's only once."""
        if port not in self._dictionaries or not self._dictionaries[port][0].equals(texts):
            try:
                self._dictionaries[port] = texts, self._of_values(port, [*texts.to_pylist(), None])
            except ValueError:
                raise NeedsRows("a key has a value that Python cannot hold") from None
        return self._dictionaries[port][1]

    def _of_values(self, port: str, keys: list[Any]) -> Keys:
        plain_types = self._join_keys.plain[port]
        if not plain_types.issuperset(map(type, keys)):
            keys = [key if type(key) in plain_types else self._join_keys.settled(port, key) for key in keys]
        return self.of_keys(keys)

    def has_many_spare(self, rows: int) -> bool:
        """Return whether most keys must be without a row, if the join holds so many."""
        return len(self._codes) > 2 * rows + _SPARE_KEYS

    def keep_only(self, kept: Iterable[Keys]) -> None:
        """Forget all other keys."""
        self._codes = {}
        self._dictionaries = {}
        for codes, objects in kept:
            self._codes.update(zip(objects.tolist(), codes.tolist(), strict=True))
