"""The methods of `.str` and `.list`. Arrow does the work wherever it is sure to give Python's values.

It has other rules for the case of letters beyond ASCII, and another dialect of regular expressions. Then Python is
called for each distinct text. In a chain of methods the texts stay in Arrow, and only the last result becomes a Vector.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import count
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from streamweave_lab.columns.arrays import array_of, bytes_of, from_numpy
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import values_of, work_of
from streamweave_lab.columns.operations.distinct import (
    method,
    method_of_vectors,
)
from streamweave_lab.columns.vector import (
    Vector,
    null_mask,
    numbers_of,
    vector_of,
)
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows
from streamweave_lab.graph.operations.methods import constant_arguments
from streamweave_lab.graph.values.texts import SPACES

_END = 2**31 - 1
_SPECIAL = frozenset(r".^$*+?{}[]\|()")
_ESCAPE = r"\\[dDwWsS!-/:-@\[-`{-~]"
_SHARED_TOKEN = re.compile(
    rf"""{_ESCAPE} | \[\^?+(?:{_ESCAPE}|[^][\\])+\] | \{{(?:0|[1-9]\d?)(?:,(?:[1-9]\d?)?)?\}}
    | ^\(\?i\) | \(\?: | \((?!\?) | \)(?![*+?{{]) | [^][\\(){{}}]""",
    re.VERBOSE,
)
"""A piece of a pattern that means the same to Python and to Arrow's RE2, for printable ASCII. No group is repeated."""


class _ByArrow:
    """The work of a method. `function` takes an Arrow array and the arguments, and gives None if Python must do it."""

    def __init__(self, function: Callable[..., Any], takes: Any = None) -> None:
        self._function = function
        self._takes = pa.string() if takes is None else takes

    def __call__(self, expression: Expression, columns: Columns) -> Vector:
        if expression._gives == "list":
            raise AllNeedRows(f"{expression} gives lists; .list.get(…) behind it would stay on columns")
        result = self.calculate(expression, columns)
        return result if isinstance(result, Vector) else vector_of("the result", result)

    def calculate(self, expression: Expression, columns: Columns) -> Any:
        """Return the result as an Arrow array or as a Vector."""
        arguments = constant_arguments(expression)
        if arguments is None:
            return method(expression, columns)
        array = arrow_of(expression.operands[0], columns)
        with suppress(pa.ArrowException, OverflowError):  # it does not take these arguments
            if array.type == self._takes and (result := self._function(array, *arguments)) is not None:
                return result
        return by_python(expression, array)


def by_python(expression: Expression, array: Any) -> Vector:
    """Return the result of a method with constant arguments for an Arrow array, by one call for each distinct value."""
    return method_of_vectors(expression, vector_of(repr(expression.operands[0]), array))


def arrow_of(expression: Expression, columns: Columns) -> Any:
    """Return the values of an expression as an Arrow array; if possible, without making Python texts."""
    if expression._is_field and expression._meaning is None:
        with suppress(NeedsRows):  # a batch from another shard has only Vectors
            return columns.array(expression.operands[0])
    work = work_of(expression._operation.on_columns)
    result = work.calculate(expression, columns) if isinstance(work, _ByArrow) else values_of(expression, columns)
    return array_of(repr(expression), result) if isinstance(result, Vector) else result


def _if_ascii(function: Callable[[Any], Any]) -> _ByArrow:
    return _ByArrow(lambda texts: function(texts) if bytes_of(texts).max(initial=0) < 128 else None)


def _stripping(function: Callable[[Any, str], Any]) -> _ByArrow:
    return _ByArrow(lambda texts, characters: texts if characters == "" else function(texts, characters or SPACES))


to_lowercase, to_uppercase, to_titlecase = map(_if_ascii, (pc.ascii_lower, pc.ascii_upper, pc.ascii_title))
strip_chars, strip_chars_start, strip_chars_end = map(_stripping, (pc.utf8_trim, pc.utf8_ltrim, pc.utf8_rtrim))
starts_with, ends_with, len_chars = map(_ByArrow, (pc.starts_with, pc.ends_with, pc.utf8_length))
split = _ByArrow(pc.split_pattern)
list_length = _ByArrow(pc.list_value_length, pa.list_(pa.string()))


@_ByArrow
def sliced(texts: Any, offset: int, length: int | None) -> Any:
    """Return a part of each text."""
    end = _END if length is None or offset < 0 <= offset + length else offset + length
    return pc.utf8_slice_codeunits(texts, offset, end) if max(abs(offset), end) <= _END else None


@partial(_ByArrow, takes=pa.list_(pa.string()))
def element(lists: Any, index: int, null_on_oob: bool) -> Any:
    """Return one element of each list."""
    offsets = numbers_of(lists.offsets, np.int32).astype(np.int64)
    starts, ends = offsets[:-1], offsets[1:]
    places = (ends if index < 0 else starts) + index
    missing = (places < starts) | (places >= ends) | null_mask(lists)
    if not null_on_oob and np.count_nonzero(missing) > lists.null_count:
        raise ValueError
    return lists.values.take(from_numpy(places, missing))


@_ByArrow
def contains(texts: Any, pattern: str, literal: bool) -> Any:
    """Return whether a pattern matches."""
    if literal or _SPECIAL.isdisjoint(pattern):
        return pc.match_substring(texts, pattern) if pattern else None
    return _by_pattern(texts, pattern, lambda distinct: pc.match_substring_regex(distinct, pattern))


@_ByArrow
def replace(texts: Any, pattern: str, value: str, literal: bool, most: int = -1) -> Any:
    """Replace some matches, or all."""
    if not pattern or (not literal and ("$" in value or "\\" in value)):
        return None
    if literal or _SPECIAL.isdisjoint(pattern):
        return pc.replace_substring(texts, pattern, value, max_replacements=max(most, -1))
    if most >= 0 or re.search(pattern, ""):  # the two differ after an empty match
        return None
    return _by_pattern(texts, pattern, lambda distinct: pc.replace_substring_regex(distinct, pattern, value))


@_ByArrow
def extract(texts: Any, pattern: str, group: int) -> Any:
    """Return a group of the first match."""
    if "|" in pattern:  # Arrow gives "" for a group that takes no part
        return None
    numbers = count(1)
    tokens = (f"(?P<g{next(numbers)}>" if each == "(" else each for each in _SHARED_TOKEN.findall(pattern))
    named = f"(?P<g0>{''.join(tokens)})"
    return _by_pattern(texts, pattern, lambda distinct: pc.extract_regex(distinct, named).flatten()[group])


def _by_pattern(texts: Any, pattern: str, function: Callable[[Any], Any]) -> Any:
    """Apply a function of RE2 to the distinct texts; return None if Python's `re` might give other results."""
    if not pattern.isascii() or _SHARED_TOKEN.sub("", pattern):
        return None
    data = bytes_of(texts)
    if not len(data) or data.min() < ord(" ") or data.max() > ord("~"):
        return None
    coded = texts.dictionary_encode()
    return function(coded.dictionary).take(coded.indices)
