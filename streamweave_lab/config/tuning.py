"""Tuning: arguments of nodes, such as `concurrency`, that a configuration sets in the place of those in the code.

Every configuration can carry them, besides the fields of its class. Their dotted names are "tune.<node>.<argument>":

    [tune.tax]
    concurrency = 16

So they have a source, a history and a way to the nodes, as any setting has. This module knows only which values each
argument takes. Whether a graph has that node, and the node that argument, is checked when a run takes them.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from math import inf
from numbers import Integral, Real
from typing import Any

from pydantic import BaseModel

from streamweave_lab.config.aliases import fields_of, spellings
from streamweave_lab.helpers.durations import as_seconds, parse_rate

Arguments = dict[str, float | None]
"""The values of some arguments of one node. Durations are in seconds."""

AS_IN_THE_CODE = "as in the code"
"""Stands for the value of an argument that a configuration does not tune."""

DEFAULT = "default"
"""As a value for `run.tune`, it removes what was set at run time: the file, the environment or the code holds again."""

MAX_CONCURRENCY = 100_000
"""Each call that may be under way needs a task and room for its item."""

_ATTRIBUTE = "_tuned_values"
"""The private attribute of a Config that has its tuning, by dotted name."""


def section_of(model: type[BaseModel]) -> str:
    """Return the first part of the names: "tune", or "tune_" if the class has a field that is called so."""
    taken = {spelling for name, info in fields_of(model).items() for spelling in spellings(name, info)}
    section = "tune"
    while section in taken:
        section += "_"
    return section


def section_among(names: Collection[str], tunable: Mapping[str, Arguments]) -> str:
    """Return what `section_of` does, from a Status: the dotted `names` in its configuration, and its `tunable`."""
    section = "tune"
    while True:
        tuned = {f"{section}.{node}.{argument}" for node, arguments in tunable.items() for argument in arguments}
        if all(name in tuned or name.partition(".")[0] != section for name in names):
            return section
        section += "_"


def is_tuning(model: type[BaseModel], name: str) -> bool:
    """Return whether a dotted name is in the section for tuning."""
    return name.startswith("tune") and name.partition(".")[0] == section_of(model)


def node_and_argument(name: str) -> tuple[str, str]:
    """Split "tune.tax.concurrency" into "tax" and "concurrency". The name of a node may have dots."""
    node, _, argument = name.partition(".")[2].rpartition(".")
    return node, argument


def arguments_by_node(
    node: str | Mapping[str, Mapping[str, Any]], arguments: Mapping[str, Any]
) -> dict[str, dict[str, Any]]:
    """Return what a call of `run.tune` asks for, in either of its forms. Raises: TypeError for any other form."""
    by_node: Any = {node: arguments} if isinstance(node, str) else node
    is_mixed = bool(arguments) and not isinstance(node, str)
    if is_mixed or not _is_filled_mapping(by_node) or not all(map(_is_filled_mapping, by_node.values())):
        raise TypeError(
            'tune needs the name of a node and its new arguments, as in tune("tax", concurrency=16); '
            "run.status().tunable lists them"
        )
    return {str(name): dict(each) for name, each in by_node.items()}


def _is_filled_mapping(value: object) -> bool:
    return isinstance(value, Mapping) and bool(value)


def dotted(model: type[BaseModel], by_node: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
    """Return arguments of nodes by their dotted names in a configuration of this class."""
    section = section_of(model)
    return {
        f"{section}.{node}.{argument}": value
        for node, arguments in by_node.items()
        for argument, value in arguments.items()
    }


def tuned_values(config: BaseModel | None) -> Mapping[str, float | None]:
    """Return the tuning of a configuration by dotted name."""
    private = getattr(config, "__pydantic_private__", None) or {}  # one from an older pickle lacks the attribute
    return private.get(_ATTRIBUTE) or {}


def set_tuned_values(config: BaseModel, values: Mapping[str, float | None]) -> None:
    """Give checked tuning to a configuration that has just been made."""
    setattr(config, _ATTRIBUTE, dict(values))


def tuning_of(config: BaseModel | None) -> dict[str, Arguments]:
    """Return the tuning of a configuration by node, such as `{"tax": {"concurrency": 16}}`."""
    by_node: dict[str, Arguments] = {}
    for name, value in tuned_values(config).items():
        node, argument = node_and_argument(name)
        by_node.setdefault(node, {})[argument] = value
    return by_node


def tuning_table(config: BaseModel) -> dict[str, dict[str, Arguments]]:
    """Return the tuning as a file has it, such as `{"tune": {"tax": {"concurrency": 16}}}`; `{}` if there is none."""
    return {section_of(type(config)): tuning_of(config)} if tuned_values(config) else {}


def is_argument(name: str) -> bool:
    """Return whether some kind of node can change an argument of this name."""
    return name in _CHECKS


def take_table(model: type[BaseModel], content: dict[str, Any]) -> dict[str, Any]:
    """Remove the tuning from the content of a file, and return it. A user's migration must not get or lose it."""
    section = section_of(model)
    table = content.get(section)
    is_table_of_nodes = isinstance(table, dict) and all(isinstance(each, dict) for each in table.values())
    return {section: content.pop(section)} if is_table_of_nodes else {}


def checked_value(argument: str, value: Any) -> float | None:
    """Return the value of an argument as a plain number or None. Raises: ValueError, whose message is the rule.

    An unknown argument gets None, because its value may be anything. The run refuses it, and names those that it has.
    """
    check = _CHECKS.get(argument)
    return None if check is None else check(_from_text(value))


def _from_text(value: Any) -> Any:
    """Return the number or None that a text stands for, as forms and variables give them; else the value itself."""
    if not isinstance(value, str):
        return value
    if value.strip().lower() in ("none", "null"):  # TOML has no way to write None
        return None
    return number_or_text(value)


def number_or_text(text: str) -> int | float | str:
    """Return the number that a text stands for, or else the text itself."""
    for parse in (int, float):
        with suppress(ValueError):
            return parse(text)
    return text


def _count(value: Any) -> int:
    if isinstance(value, float) and value.is_integer():  # JSON from a browser does not tell 16.0 from 16
        value = int(value)
    if isinstance(value, bool) or not isinstance(value, Integral) or int(value) < 1:
        raise ValueError("must be a whole number, 1 or more")
    return int(value)


def _concurrency(value: Any) -> int:
    if _count(value) > MAX_CONCURRENCY:
        raise ValueError(f"must be at most {MAX_CONCURRENCY:,}")
    return _count(value)


def _speed(value: Any) -> float:
    if isinstance(value, bool) or not isinstance(value, Real) or not 0 < _plain(value) < inf:
        raise ValueError("must be a finite number above 0")
    return _plain(value)


def checked_share(value: Any) -> float:
    """Return a share as a plain number. Raises: ValueError, whose message is the rule."""
    if isinstance(value, bool) or not isinstance(value, Real) or not 0 <= _plain(value) <= 1:
        raise ValueError("must be a share from 0 to 1, such as 0.99")
    return _plain(value)


def _seconds(value: Any) -> float:
    try:
        return _plain(as_seconds("", "", value))
    except ValueError:
        raise ValueError('must be a number of seconds, or a duration such as "500ms", "5min" or "2 days"') from None


def _seconds_from_zero(value: Any) -> float:
    if not 0 <= _seconds(value) < inf:
        raise ValueError("must be 0 seconds or more, and finite")
    return _seconds(value)


def _seconds_above_zero(value: Any) -> float:
    if not 0 < _seconds(value) < inf:
        raise ValueError("must be more than 0 seconds, and finite")
    return _seconds(value)


def _or_none(check: Callable[[Any], float]) -> Callable[[Any], float | None]:
    return lambda value: None if value is None else check(value)


def _plain(number: Any) -> float:
    """Return a number as Python's own, and a whole one as an int, so that 70.0 and "70s" are the same setting."""
    try:
        value = float(number)
    except OverflowError:
        return inf
    return int(value) if value.is_integer() and abs(value) < 2**53 else value


_CHECKS: dict[str, Callable[[Any], float | None]] = {
    "concurrency": _concurrency,
    "timeout": _or_none(_seconds_above_zero),
    "rate": _or_none(lambda value: _plain(parse_rate(value))),
    "batch": _count,
    "lag": _seconds_from_zero,
    "idle_after": _or_none(_seconds_from_zero),
    "speed": _speed,
    "every": _seconds_above_zero,
    "items": _count,
    "seconds": _seconds_above_zero,
    "at_least": checked_share,
}
