"""KeyCodes: gives the keys of a join whole numbers, which are equal on both inputs where the keys match."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import count
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.arrays import plain_array
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import by_code_and_key
from streamweave_lab.columns.vector import Array, null_mask, numbers_of
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.combining.matching.keys import JoinKeys

_MOST_KNOWN = 32_768
_KNOWN_FOR_A_TEXT = 8
"""Arrow hashes so many texts in the time in which Python makes and finds one."""
_SPARE_KEYS = 4 * _MOST_KNOWN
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

    def followed_by(self, other: Keys) -> Keys:
        """Return these and the others."""
        return Keys(np.concatenate((self.codes, other.codes)), np.concatenate((self.objects, other.objects)))


class _Texts(NamedTuple):
    """An Arrow array of texts, and their keys."""

    texts: Any
    keys: Keys


class KeyCodes:
    """The codes of one join."""

    def __init__(self, join_keys: JoinKeys) -> None:
        self._join_keys = join_keys
        self._codes: dict[Any, int] = {}
        self._next_code = 0
        self._known_texts: _Texts | None = None
        self._last_texts: dict[str, _Texts] = {}
        """By input: the dictionary of its last batch. The missing key follows its keys."""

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
        if key._is_field and columns.block.has_texts(name := key.operands[0]):
            try:
                return self._of_texts(port, name, columns)
            except ValueError:
                raise NeedsRows(f"{name!r} has a value that Python cannot hold") from None
        groups, keys = by_code_and_key(np.zeros(len(columns), int), 1, key, columns)
        return self._of_values(port, keys).at(groups.of_row)

    def _of_texts(self, port: str, name: str, columns: Columns) -> Keys:
        texts, indexes = columns.block.coded_texts(name, columns.places)
        if indexes is None or len(texts) > min(_MOST_KNOWN, _KNOWN_FOR_A_TEXT * columns.block.length):
            coded = (texts if indexes is None else columns.array(name)).dictionary_encode()
            texts, indexes = coded.dictionary, plain_array(coded.indices)
        last = self._last_texts.get(port)
        if last is None or not last.texts.equals(texts):  # the batches of a Parquet file may share a dictionary
            keys = self._of_dictionary(port, texts).followed_by(self._of_values(port, [None]))
            last = self._last_texts[port] = _Texts(texts, keys)
        return last.keys.at(np.where(null_mask(indexes), len(texts), numbers_of(indexes, np.int64)))

    def _of_dictionary(self, port: str, texts: Any) -> Keys:
        """Return the keys of some texts. Arrow finds those that came before, if they are not too many."""
        known = self._known_texts
        if known is None or len(known.texts) > _MOST_KNOWN or str not in self._join_keys.plain[port]:
            self._known_texts = _Texts(texts, self._of_values(port, texts.to_pylist()))
            return self._known_texts.keys
        if len(known.texts) > _KNOWN_FOR_A_TEXT * len(texts) or known.texts.type != texts.type:
            return self._of_values(port, texts.to_pylist())
        found = pa.compute.index_in(texts, known.texts)
        places = numbers_of(found, np.int32).astype(int)
        if found.null_count:
            (new,) = null_mask(found).nonzero()
            places[new] = len(known.texts) + np.arange(len(new))
            new_texts = plain_array(texts, new)
            keys = known.keys.followed_by(self._of_values(port, new_texts.to_pylist()))
            known = self._known_texts = _Texts(pa.concat_arrays([known.texts, new_texts]), keys)
        return known.keys.at(places)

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
        self._known_texts = None
        self._last_texts = {}
        for codes, objects in kept:
            self._codes.update(zip(objects.tolist(), codes.tolist(), strict=True))
