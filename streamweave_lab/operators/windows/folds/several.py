"""Several folds as one, whose accumulator is a tuple of theirs."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from copy import copy, deepcopy
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.code.generated import generated_function
from streamweave_lab.graph.fields.picking import names_of
from streamweave_lab.operators.values.copies import TooLargeError, copy_to_send
from streamweave_lab.operators.windows.folds.folds import FOLDS, AtOnce, Fold
from streamweave_lab.operators.windows.folds.quantiles import quantiles
from streamweave_lab.showing import show

Aggregates = Mapping[str, Fold[Any, Any]]
"""Folds by the names of their columns."""


def refuse_uncalled(owner: object, how: object) -> None:
    """Raise GraphError if `how` is Python's own `sum`, `min` or `max`, or a function that makes a fold."""
    if any(how is each for each in (sum, min, max)):
        name = getattr(how, "__name__", "")
        raise GraphError(f"{owner}: {name} is Python's own; write sw.{name}(…)")
    for each in (*FOLDS, quantiles):
        if how is each:
            name = each.__name__
            raise GraphError(f"{owner}: sw.{name} is a function that makes a fold; call it, as in sw.{name}(…)")


def combined(owner: object, aggregates: Aggregates) -> Fold[Any, dict[str, Any]]:
    """Return one fold that does all of these. An item that one of them refuses is in none.

    Raises: GraphError unless `aggregates` has one or more folds, under names that are text.
    """
    parts = _checked(owner, aggregates)
    folds = list(parts.values())

    def result(seen: tuple[Any, ...]) -> dict[str, Any]:
        pairs = zip(parts.items(), seen, strict=True)
        return {name: each if part.result is None else part.result(each) for (name, part), each in pairs}

    return Fold(
        tuple(deepcopy(part.initial) for part in folds),  # one by one, because two parts may have the same
        _step(folds),
        result,
        merge=_merge(folds),
        save=_for_each([part.save for part in folds]),
        load=_for_each([part.load or part.save for part in folds]),
        plain=all(part.plain for part in folds),
        at_once=_at_once(folds),
        parts=parts,
    )


def compiled(parameters: str, lines: list[str], names: Mapping[str, Any]) -> Callable[..., Any]:
    """Return a function with these lines, in which `names` are known. The lines must contain no text of the user's.

    A loop over the parts for each item or result takes twice as long as a line for each part.
    """
    source = "\n    ".join([f"def aggregates({parameters}):", *lines])
    return generated_function("aggregates", source, names)


def listed(prefix: str, n: int) -> str:
    """Return the source of a tuple of `n` numbered variables."""
    return "".join(f"{prefix}{number}, " for number in range(n))


def _checked(owner: object, aggregates: Aggregates) -> dict[str, Fold[Any, Any]]:
    if not aggregates:
        raise GraphError(f'{owner} needs at least one aggregate, such as {{"n": sw.count()}}')
    for name, part in aggregates.items():
        if not isinstance(name, str) or not name:
            raise GraphError(f"{owner}: the name of an aggregate must be text, not {show(name, 80)}")
        refuse_uncalled(owner, part)
        if not isinstance(part, Fold) or part.parts is not None:
            raise GraphError(
                f'{owner}: the aggregate {show(name, 80)} must be one fold, such as sw.mean("temp"), '
                f"not {show(part, 80)}"
            )
    return dict(aggregates)


def _step(folds: list[Fold[Any, Any]]) -> Callable[[Any, Any], Any]:
    """Return a step that does all that may fail before it changes an accumulator in place."""
    names: dict[str, Any] = {"spare": _spare}
    safe, own, last = [], [], []
    for n, part in enumerate(folds):
        names[f"step{n}"] = part.step
        if part.plain:
            safe.append(f"a{n} = step{n}(a{n}, item)")
        elif part.check is not None and part.at_once is not None:
            names |= {f"value{n}": part.at_once.value, f"check{n}": part.check, f"take{n}": part.at_once.take}
            safe.append(f"check{n}(v{n} := [value{n}(item)])")
            last.append(f"a{n} = take{n}(a{n}, v{n})")
        else:
            own.append(n)
    # A user's function may change its value and cannot be asked first, so all but the last of them work on a copy.
    risky = [f"a{n} = step{n}({f'a{n}' if n == own[-1] else f'spare(a{n})'}, item)" for n in own]
    every = listed("a", len(folds))
    return compiled("seen, item", [f"{every} = seen", *safe, *risky, *last, f"return {every}"], names)


def _spare(value: Any) -> Any:
    try:
        made = copy_to_send(value)
    except TooLargeError:
        made = value
    return copy(value) if made is value else made


def _at_once(folds: list[Fold[Any, Any]]) -> AtOnce | None:
    """Return how all parts take many items at once, if they can. Parts with the same function share its values."""
    names: dict[str, Any] = {}
    columns: dict[object, int] = {}
    safe: list[str] = []
    last: list[str] = []
    for n, part in enumerate(folds):
        if part.at_once is None or not (part.plain or part.check):
            return None
        if part.name == "count" and part.of is None:
            safe.append(f"a{n} += len(values)")
            continue
        column = columns.setdefault(_identity(part.at_once.value), len(columns))
        names |= {f"value{column}": part.at_once.value, f"check{n}": part.check, f"take{n}": part.at_once.take}
        (safe if part.plain else last).append(f"a{n} = take{n}(a{n}, v{column})")
        if not part.plain:
            safe.append(f"check{n}(v{column})")
    if len(columns) > 1:
        value = compiled("item", ["return " + "".join(f"value{n}(item), " for n in columns.values())], names)
        split = f"{listed('v', len(columns))} = map(list, zip(*values))"
    else:
        value, split = names.get("value0", type), "v0 = values"
    every = listed("a", len(folds))
    return AtOnce(value, compiled("seen, values", [f"{every} = seen", split, *safe, *last, f"return {every}"], names))


def _identity(f: Callable[[Any], Any]) -> object:
    """Return something that is equal for functions that are sure to give the same values."""
    return (f.__name__, names) if (names := names_of(f)) else id(f)


def _merge(folds: list[Fold[Any, Any]]) -> Callable[[Any, Any], Any] | None:
    merges = [part.merge for part in folds if part.merge is not None]
    if len(merges) < len(folds):
        return None
    order = sorted(range(len(folds)), key=lambda n: not folds[n].plain)  # those that may change in place come last

    def merge(one: tuple[Any, ...], other: tuple[Any, ...]) -> tuple[Any, ...]:
        merged = list(one)
        for n in order:
            merged[n] = merges[n](one[n], other[n])
        return tuple(merged)

    return merge


def _for_each(functions: list[Callable[[Any], Any] | None]) -> Callable[[Any], Any] | None:
    if all(f is None for f in functions):
        return None
    return lambda seen: tuple([each if f is None else f(each) for f, each in zip(functions, seen, strict=True)])
