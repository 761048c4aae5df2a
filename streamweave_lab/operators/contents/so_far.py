"""Show the current result of an aggregate that is still collecting items, for users who inspect a node's state.

An aggregate such as `sw.mean("temp")` is a `Fold`. It keeps an accumulator for each key, here `(count, sum)`, and its
function `result` turns that into the final value. A fold with `parts` combines several named folds, and its accumulator
has one entry for each. Nothing here changes an accumulator, or lets an error of a user's function escape.
"""

from __future__ import annotations

from copy import deepcopy
from types import CoroutineType
from typing import Any

from streamweave_lab.graph.items.redaction import Remark
from streamweave_lab.helpers.showing import show_text
from streamweave_lab.operators.contents.facts import Held
from streamweave_lab.operators.contents.sizes import size_of
from streamweave_lab.operators.windows.folds.folds import Fold

_MAX_COPY_BYTES = 100_000
"""The largest accumulator that is copied for a user's `result` function. That takes a few milliseconds."""


def so_far(fold: Fold[Any, Any], accumulator: Any, bounds: tuple[float, float] | None = None) -> Held:
    """Return a fold's current result, with its item count and calculation if known.

    `bounds` are the start and the end of the accumulator's window, if it has one.
    """
    if not fold.parts:
        return Held(_result(fold, accumulator), bounds, _item_count(fold, accumulator), _calculation(fold, accumulator))
    results = {}
    counts = []
    calculations = []
    for (name, part), part_accumulator in zip(fold.parts.items(), accumulator, strict=True):
        results[name] = _result(part, part_accumulator)
        if (count := _item_count(part, part_accumulator)) is not None:
            counts.append(count)
        if calculation := _calculation(part, part_accumulator):
            calculations.append(f"{name} = {calculation}")
    return Held(results, bounds, max(counts, default=None), ", ".join(calculations))


def _result(fold: Fold[Any, Any], accumulator: Any) -> Any:
    """Return the fold's result. If that cannot be calculated, return the accumulator and a remark that says why."""
    if (result := fold.result) is None:
        return accumulator
    try:
        is_built_in = result is len or str(getattr(result, "__module__", "")).startswith("streamweave_lab.")
        if is_built_in:  # these change nothing
            return result(accumulator)
        if size_of(accumulator) > _MAX_COPY_BYTES:
            return {
                "accumulator": accumulator,
                "result": Remark("<not calculated: the accumulator is too large to copy>"),
            }
        value = result(deepcopy(accumulator))  # a user's function may change what it gets
    except KeyboardInterrupt:
        raise
    except BaseException as error:  # also SystemExit: inspecting the state must not end a run
        return {"accumulator": accumulator, "result": Remark(f"<the fold raised {type(error).__name__}>")}
    if type(value) is CoroutineType:
        value.close()  # or Python would warn that it was never awaited
    return value


def _item_count(fold: Fold[Any, Any], accumulator: Any) -> int | None:
    """Return how many items the accumulator has counted; None if this kind of fold keeps no count."""
    if fold.name == "count":
        count = accumulator
    elif _has_sums(fold, accumulator, ("mean", "std")):
        count = accumulator[0]
    else:
        return None
    return count if type(count) is int else None


def _calculation(fold: Fold[Any, Any], accumulator: Any) -> str:
    """Return "sum / count" for a mean that has items, and "" for anything else."""
    if not _has_sums(fold, accumulator, ("mean",)):
        return ""
    count, total = accumulator[:2]
    if not count:
        return ""
    if type(total) is float:
        total = float(f"{total:.12g}")  # without the rounding errors of many additions
    return f"{show_text(total, 40)} / {count}"


def _has_sums(fold: Fold[Any, Any], accumulator: Any, names: tuple[str, ...]) -> bool:
    """Return whether the fold has one of these names, and an accumulator of the form `(count, sum, …)`."""
    return fold.name in names and type(accumulator) is tuple and len(accumulator) > 1
