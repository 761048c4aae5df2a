"""Decide whether a subclass means ours or something of its own by a name that its base class got later.

Version 0.1.0 added the hooks and settings below, so a subclass may mean either. Every other later name is its own.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from types import FunctionType
from typing import Any

from streamweave_lab.graph.code.name_uses import NameUses
from streamweave_lab.typehints import signature_of

FORMER_HOOKS = {"enough": "stop_input", "refuse": "reject", "secure": "make_durable", "takes": "accepts"}
"""Former and present names of hooks. The engine calls only the present ones."""

LOOKED_FOR: dict[str, tuple[str, ...]] = {
    "after_commit": ("state",),
    "among_shards": ("shards",),
    "made_with": (),
    "on_epoch": ("shard", "epoch"),
    "prepare_snapshot": (),
    "reopen": (),
}
"""Hooks that `Node` lacks, and that the engine calls if a node has them, with their parameters."""

_HOOKS = LOOKED_FOR | {
    "accepts": ("port",),
    "gathered": ("parts",),
    "key_for": ("port",),
    "line_for": ("item",),
    "make_durable": (),
    "on_key_expired": (),
    "on_shard": ("shard",),
    "parts": ("number",),
    "reject": ("item", "error", "time"),
    "stop_input": (),
    "tell": ("event", "message", "level"),
}

_FLAGS = ("checks_ahead", "cut_short_at_end", "judges_rows", "keeps_times", "makes_lists")
_SETTINGS: dict[str, Callable[[Any], bool]] = {
    **dict.fromkeys(_FLAGS, lambda value: isinstance(value, bool)),
    "spread": lambda value: isinstance(value, str) and value in ("anywhere", "together"),
    "detected_format": lambda value: (
        isinstance(value, dict) and all(isinstance(each, str) for each in (*value, *value.values()))
    ),
}
"""Attributes that are ours if they have such a value."""

_OPTIONS: dict[str, tuple[type, ...]] = {
    **dict.fromkeys(("ahead", "max_bytes", "max_seconds"), (int, float)),
    **dict.fromkeys(("allow_nan", "one_value"), (bool,)),
}
"""Attributes that are ours if they have such a type, and the subclass sets them without ever reading them."""


def may_be_ours(name: str) -> bool:
    """Return whether `name` is a setting, for which the value decides."""
    return name in _SETTINGS or name in _OPTIONS


def is_our_value(name: str, value: Any, *, is_read: bool) -> bool:
    """Return whether the value of an attribute is meant for the package. `is_read`: the subclass reads it itself."""
    if name in _SETTINGS:
        return _SETTINGS[name](value)
    if is_read:
        return False
    if name in _HOOKS:
        return callable(value) and _can_take(value, len(_HOOKS[name]))
    return type(value) in _OPTIONS.get(name, ())


def is_our_member(name: str, member: Any, *, is_read: bool) -> bool:
    """Return whether what a class body defines overrides ours. `is_read`: the subclass reads or calls it itself."""
    if "reads of a base" in NameUses([member]).of(name):
        return True
    if isinstance(member, classmethod):
        member = member.__func__
    if not isinstance(member, FunctionType):
        return is_our_value(name, member, is_read=is_read)
    if name not in _HOOKS or not _can_take(member, 1 + len(_HOOKS[name])):
        return False
    if name == "prepare_snapshot":
        return inspect.isgeneratorfunction(member) and not is_read
    if not is_read:  # then only the engine can call it
        return True
    if name in ("make_durable", "on_key_expired"):  # a call too many does less harm than rows that are lost
        return not inspect.iscoroutinefunction(member)
    return bool(_HOOKS[name]) and tuple(signature_of(member).parameters)[1:] == _HOOKS[name]


def doubt_about(name: str, member: Any, hook: Any) -> str | None:
    """Return a warning if only the names of its parameters keep a method from overriding `hook`, which may be None.

    Programs rely on both meanings, so neither can be chosen for them.
    """
    wanted = _HOOKS.get(name)
    if not wanted or not isinstance(member, FunctionType) or not _can_take(member, 1 + len(wanted)):
        return None
    given = list(signature_of(member).parameters.values())[1:]
    if len(given) != len(wanted) or any(each.kind is each.VAR_POSITIONAL for each in given):
        return None
    if tuple(each.name for each in given) == wanted:
        return None
    ours = list(signature_of(hook).parameters.values())[1:] if isinstance(hook, FunctionType) else []
    for theirs, our in zip(given, ours, strict=False):
        is_same = type(theirs.default) is type(our.default) and theirs.default == our.default
        if theirs.default is not theirs.empty and not is_same:
            return None
    return (
        f"{member.__qualname__} does not override the hook {name}, because its class calls it and its parameters have "
        f"other names; to override the hook, write {name}(self, {', '.join(wanted)}); otherwise rename your method"
    )


def _can_take(function: Any, arguments: int) -> bool:
    try:
        signature_of(function).bind(*range(arguments))
    except (TypeError, ValueError):
        return False
    return True


__all__ = ["FORMER_HOOKS", "LOOKED_FOR", "doubt_about", "is_our_member", "is_our_value", "may_be_ours"]
