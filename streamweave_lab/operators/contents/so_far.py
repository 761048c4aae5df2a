"""The value that an accumulator has so far. The accumulator stays as it is."""

from __future__ import annotations

from copy import deepcopy
from types import CoroutineType
from typing import Any

from streamweave_lab.operators.contents.facts import Held, Remark
from streamweave_lab.operators.contents.sizes import size_of
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.showing import show_text

_LARGEST_COPY = 100_000
"""Bytes. Copying them takes a few milliseconds."""


def so_far(fold: Fold[Any, Any], seen: Any, bounds: tuple[float, float] | None = None) -> Held:
    """Return what a fold would give now, with the count and the sums behind it as far as it keeps them."""
    if not fold.parts:
        return Held(_result(fold, seen), bounds, _count(fold, seen), _basis(fold, seen))
    parts = [(name, part, each) for (name, part), each in zip(fold.parts.items(), seen, strict=True)]
    counts = [count for _, part, each in parts if (count := _count(part, each)) is not None]
    basis = ", ".join([f"{name} = {text}" for name, part, each in parts if (text := _basis(part, each))])
    return Held({name: _result(part, each) for name, part, each in parts}, bounds, max(counts, default=None), basis)


def _result(fold: Fold[Any, Any], seen: Any) -> Any:
    if (result := fold.result) is None:
        return seen
    try:
        if result is len or str(getattr(result, "__module__", "")).startswith("streamweave_lab."):
            return result(seen)
        if size_of(seen) > _LARGEST_COPY:
            return {"accumulator": seen, "result": Remark("<not calculated: the accumulator is too large to copy>")}
        value = result(deepcopy(seen))  # a user's function may change what it gets
    except KeyboardInterrupt:
        raise
    except BaseException as error:  # also SystemExit: a look must not end a run
        return {"accumulator": seen, "result": Remark(f"<the fold raised {type(error).__name__}>")}
    if type(value) is CoroutineType:
        value.close()
    return value


def _count(fold: Fold[Any, Any], seen: Any) -> int | None:
    count = seen if fold.name == "count" else seen[0] if _has_sums(fold, seen, ("mean", "std")) else None
    return count if type(count) is int else None


def _basis(fold: Fold[Any, Any], seen: Any) -> str:
    if not (_has_sums(fold, seen, ("mean",)) and seen[0]):
        return ""
    total = float(f"{seen[1]:.12g}") if type(seen[1]) is float else seen[1]  # without the noise of many additions
    return f"{show_text(total, 40)} / {seen[0]}"


def _has_sums(fold: Fold[Any, Any], seen: Any, names: tuple[str, ...]) -> bool:
    return fold.name in names and type(seen) is tuple and len(seen) > 1
