"""Make one fold of a dict of folds, such as `{"n": sw.count(), "kinds": sw.count_distinct("kind")}`.

A fold is an aggregate: `accumulator = step(accumulator, item)`. The combined accumulator is a tuple with one member for
each part. An item that one part refuses must be in none, so a step does all that may fail before it changes anything in
place. Its source is generated, because a loop over the parts is twice as slow. For the example:

    def aggregates(seen, item):
        a0, a1, = seen                  # the accumulators
        a0 += 1                         # a `plain` part gives a new value, and changes nothing
        check1(v1 := [value1(item)])    # a part that changes in place is first only asked
        a1 = take1(a1, v1)              # and changed at the end
        return a0, a1,

A fold's `at_once` is a faster way for many items: `value(item)` reads what the fold needs, and `take(accumulator,
values)` adds a list of such values. Its `check(values)` raises if `take` would, but changes nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from copy import copy, deepcopy
from operator import itemgetter
from types import MappingProxyType
from typing import Any, ClassVar

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.code.generated import generated_function
from streamweave_lab.graph.copying.value_shapes import can_change
from streamweave_lab.graph.fields.no_values import AGGREGATE_MAKERS
from streamweave_lab.graph.fields.picking import names_of
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.deep_copies.copies import copy_data
from streamweave_lab.operators.windows.folds.folds import AtOnce, Fold

Aggregates = Mapping[str, Fold[Any, Any]]
"""Folds by the names of their columns."""


class HasAggregates(Node):
    """A node whose saved state can be converted when named aggregates are added, removed or reordered.

    In the methods, `old` has the names of the saved aggregates in their order, and `made_with` the saved descriptions
    of the node's arguments.
    """

    _aggregates_argument: ClassVar[str]
    """The name of the aggregates in `made_with()`."""
    _added_aggregates: Mapping[str, tuple[Any, ...]] = MappingProxyType({})
    """By name, what the engine has noted of the aggregates that lack items from before a resume."""

    def _can_convert(self, state: Any, old: Collection[str], made_with: Mapping[str, Any]) -> bool:
        """Return whether the other arguments of the node allow to convert a snapshot."""
        return True

    def _with_aggregates(self, state: Any, old: Sequence[str], made_with: Mapping[str, Any]) -> Any:
        """Return a snapshot for the node's present aggregates. The given one stays as it is."""
        raise NotImplementedError  # Window and Reduce define it

    def _open_starts(self, state: Any) -> tuple[float, float] | None:
        """Return the earliest start of a saved window, and the first start after all; None without such times."""
        return None

    def _completeness(self, resume: str, complete_from: float | None) -> str:
        """Return a clause that says which items an aggregate has that was added at this `resume`."""
        raise NotImplementedError  # Window and Reduce define it


def rearranging(old: Sequence[str], parts: Aggregates) -> Callable[[Any], tuple[Any, ...]]:
    """Return a function that converts a saved accumulator of the aggregates named `old` into one of `parts`."""

    def member(name: str, part: Fold[Any, Any]) -> Callable[[Any], Any]:
        if name in old:
            return itemgetter(old.index(name))
        empty = part.initial if part.save is None else part.save(deepcopy(part.initial))
        return (lambda _: deepcopy(empty)) if can_change(empty) else (lambda _: empty)

    members = [member(name, part) for name, part in parts.items()]
    return lambda saved: tuple([each(saved) for each in members])


def refuse_uncalled(owner: object, how: object) -> None:
    """Raise GraphError if `how` is Python's own `sum`, `min` or `max`, or a function that makes a fold."""
    if any(how is each for each in (sum, min, max)):
        name = getattr(how, "__name__", "")
        raise GraphError(f"{owner}: {name} is Python's own; write sw.{name}(…)")
    for each in list(AGGREGATE_MAKERS):
        if how is each:
            name = each.__name__
            raise GraphError(f"{owner}: sw.{name} is a function that makes a fold; call it, as in sw.{name}(…)")


def refuse_previous(owner: object, *folds: object) -> None:
    """Raise GraphError if one of these is `sw.previous`, which belongs to a row and not to a group of rows."""
    if any(isinstance(each, Fold) and each.name == "previous" for each in folds):
        raise GraphError(
            f"{owner}: sw.previous works only in sw.Rolling; draw one before or after this node, as in "
            f'sw.Rolling("earlier", {{"before": sw.previous("temp")}}), or use sw.last for the newest value'
        )


def combined(owner: object, aggregates: Aggregates) -> Fold[Any, dict[str, Any]]:
    """Return one fold that does all of these. An item that one of them refuses is in none.

    Raises: GraphError unless `aggregates` has one or more folds, under names that are text.
    """
    parts = checked_aggregates(owner, aggregates)
    folds = list(parts.values())
    refuse_previous(owner, *folds)

    def result(accumulator: tuple[Any, ...]) -> dict[str, Any]:
        pairs = zip(parts.items(), accumulator, strict=True)
        return {name: each if part.result is None else part.result(each) for (name, part), each in pairs}

    return Fold(
        tuple(deepcopy(part.initial) for part in folds),  # one by one, because two parts may share one object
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
    """Return the source of a tuple of `n` numbered variables, such as "a0, a1, "."""
    return "".join(f"{prefix}{number}, " for number in range(n))


def checked_aggregates(owner: object, aggregates: Aggregates) -> dict[str, Fold[Any, Any]]:
    """Return the aggregates as a dict. Raises: GraphError unless they are single folds with names."""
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
    names: dict[str, Any] = {"spare": _spare_copy}
    safe_lines: list[str] = []  # lines that change nothing in place
    last_lines: list[str] = []  # lines that do, but cannot fail any more
    unchecked: list[int] = []  # the numbers of the parts that may change in place, and may also fail
    readers: dict[object, int] = {}  # for each distinct value, the first part that reads it
    for n, part in enumerate(folds):
        names[f"step{n}"] = part.step
        if part.name == "count" and part.of is None:
            safe_lines.append(f"a{n} += 1")
        elif part.plain and part.at_once is not None and part.at_once.add is not None:
            names |= {f"value{n}": part.at_once.value, f"add{n}": part.at_once.add}
            if (reader := readers.setdefault(identity(part.at_once.value), n)) == n:
                safe_lines.append(f"v{n} = value{n}(item)")
            safe_lines.append(f"if v{reader} is not None: a{n} = add{n}(a{n}, v{reader})")
        elif part.plain:
            safe_lines.append(f"a{n} = step{n}(a{n}, item)")
        elif part.check is not None and part.at_once is not None:
            names |= {f"value{n}": part.at_once.value, f"check{n}": part.check, f"take{n}": part.at_once.take}
            safe_lines.append(f"check{n}(v{n} := [value{n}(item)])")
            last_lines.append(f"a{n} = take{n}(a{n}, v{n})")
        else:
            unchecked.append(n)
    # The unchecked parts work on a copy, because a later one may still fail. Nothing can fail after the last of them.
    risky_lines: list[str] = []
    for n in unchecked:
        argument = f"a{n}" if n == unchecked[-1] else f"spare(a{n})"
        risky_lines.append(f"a{n} = step{n}({argument}, item)")
    variables = listed("a", len(folds))
    return compiled(
        "seen, item", [f"{variables} = seen", *safe_lines, *risky_lines, *last_lines, f"return {variables}"], names
    )


def _spare_copy(value: Any) -> Any:
    """Return a copy that a step may change: a deep one of plain data, or a shallow one if that is not possible."""
    copied = copy_data(value)
    return copy(value) if copied is value else copied


def _at_once(folds: list[Fold[Any, Any]]) -> AtOnce | None:
    """Return how all parts take many items in one call; None if one of them cannot.

    `value(item)` gives a tuple with the result of each distinct function that the parts read, or the bare result if
    there is only one. `take` splits a list of these into the lists `v0`, `v1`, … and gives each part its own.
    """
    names: dict[str, Any] = {}
    columns: dict[object, int] = {}  # a number for each distinct function that reads a value
    safe_lines: list[str] = []
    last_lines: list[str] = []
    for n, part in enumerate(folds):
        if part.at_once is None or not (part.plain or part.check):
            return None
        if part.name == "count" and part.of is None:  # `sw.count()` without a field or function
            safe_lines.append(f"a{n} += len(values)")
            continue
        column = columns.setdefault(identity(part.at_once.value), len(columns))
        names |= {f"value{column}": part.at_once.value, f"check{n}": part.check, f"take{n}": part.at_once.take}
        take_line = f"a{n} = take{n}(a{n}, v{column})"
        if part.plain:
            safe_lines.append(take_line)
        else:
            safe_lines.append(f"check{n}(v{column})")
            last_lines.append(take_line)
    if len(columns) > 1:
        value = compiled("item", ["return " + "".join(f"value{n}(item), " for n in columns.values())], names)
        split = f"{listed('v', len(columns))} = map(list, zip(*values))"
    else:
        value = names.get("value0", type)  # if all parts only count, any fast function will do
        split = "v0 = values"
    variables = listed("a", len(folds))
    return AtOnce(
        value,
        compiled(
            "seen, values", [f"{variables} = seen", split, *safe_lines, *last_lines, f"return {variables}"], names
        ),
    )


def identity(f: Any) -> object:
    """Return something that is equal for functions that are sure to give the same values."""
    field_names = names_of(f)  # None unless it only picks fields
    return (f.__name__, field_names) if field_names else id(f)


def _merge(folds: list[Fold[Any, Any]]) -> Callable[[Any, Any], Any] | None:
    """Return a function that merges two accumulators part by part; None if a part cannot merge."""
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
    """Return a function that applies function n, if any, to member n of an accumulator; None if there are none."""
    if all(f is None for f in functions):
        return None
    return lambda accumulator: tuple(
        [each if f is None else f(each) for f, each in zip(functions, accumulator, strict=True)]
    )
