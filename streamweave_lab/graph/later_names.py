"""Decide what a user's subclass means by a name that its base class got only in a later release.

Suppose that a user's node has a method `reject`, and then `Node` gains a hook (a method that the engine calls) of that
name. The method is either *ours*, meant as an override for this package, or the user's own, which the engine must not
call. `own_names.py` asks the functions here, which judge by the signature or the value.

Only the hooks and settings listed below, which version 0.1.0 added, can be ours. Any other later name is the user's
own. Existing programs depend on each of these decisions, so they must not change.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from types import FunctionType
from typing import Any

from streamweave_lab.graph.code.name_uses import NameUses
from streamweave_lab.helpers.typehints import signature_of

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

_HOOK_PARAMETERS = LOOKED_FOR | {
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
"""All later hooks, with the names of their parameters after `self`."""

_FLAGS = ("checks_ahead", "cut_short_at_end", "judges_rows", "keeps_times", "makes_lists")
_SETTINGS: dict[str, Callable[[Any], bool]] = {
    **dict.fromkeys(_FLAGS, lambda value: isinstance(value, bool)),
    "spread": lambda value: isinstance(value, str) and value in ("anywhere", "together"),
    "detected_format": lambda value: (
        isinstance(value, dict) and all(isinstance(each, str) for each in (*value, *value.values()))
    ),
}
"""Attributes that are ours if their value passes this test."""

_OPTIONS: dict[str, tuple[type, ...]] = {
    **dict.fromkeys(("ahead", "max_bytes", "max_seconds"), (int, float)),
    **dict.fromkeys(("allow_nan", "one_value"), (bool,)),
}
"""Attributes that are ours if they have such a type, and the subclass sets them without ever reading them."""


def may_be_ours(name: str) -> bool:
    """Return whether `name` is a setting or an option, whose value decides whom it is meant for."""
    return name in _SETTINGS or name in _OPTIONS


def is_our_value(name: str, value: Any, *, is_read: bool) -> bool:
    """Return whether the value of an attribute is meant for the package.

    `is_read` says whether the code of the subclass reads that attribute, which suggests a meaning of its own.
    """
    if name in _SETTINGS:
        return _SETTINGS[name](value)
    if is_read:
        return False
    if name in _HOOK_PARAMETERS:
        return callable(value) and _accepts_arguments(value, len(_HOOK_PARAMETERS[name]))
    return type(value) in _OPTIONS.get(name, ())


def is_our_member(name: str, member: Any, *, is_read: bool) -> bool:
    """Return whether a member of a user's class body overrides the package's attribute of that name.

    `is_read` says whether the code of the subclass reads or calls it, which suggests a meaning of its own.
    """
    if "reads of a base" in NameUses([member]).of(name):  # it calls `super().<name>`
        return True
    if isinstance(member, classmethod):
        member = member.__func__
    if not isinstance(member, FunctionType):
        return is_our_value(name, member, is_read=is_read)
    if name not in _HOOK_PARAMETERS or not _accepts_arguments(member, 1 + len(_HOOK_PARAMETERS[name])):
        return False
    if name == "prepare_snapshot":  # this hook is a generator
        return inspect.isgeneratorfunction(member) and not is_read
    if not is_read:  # then only the engine can call it
        return True
    if name in ("make_durable", "on_key_expired"):  # if in doubt, ours: an extra call harms less than lost rows
        return not inspect.iscoroutinefunction(member)
    # The class calls the method itself. It is an override too only if its parameters have the hook's very names.
    hook_names = _HOOK_PARAMETERS[name]
    return bool(hook_names) and tuple(signature_of(member).parameters)[1:] == hook_names


def override_warning(name: str, member: Any, hook: Any) -> str | None:
    """Return a warning if a user's method looks like an override of a hook, except for the names of its parameters.

    `hook` is the package's method, or None if the base class has none. Some programs mean such a method as an override
    and others do not, so the user has to decide. Return None if there is nothing to warn of.
    """
    hook_names = _HOOK_PARAMETERS.get(name)
    if not hook_names or not isinstance(member, FunctionType) or not _accepts_arguments(member, 1 + len(hook_names)):
        return None
    user_parameters = list(signature_of(member).parameters.values())[1:]
    if len(user_parameters) != len(hook_names) or any(each.kind is each.VAR_POSITIONAL for each in user_parameters):
        return None
    if tuple(each.name for each in user_parameters) == hook_names:
        return None
    hook_parameters = list(signature_of(hook).parameters.values())[1:] if isinstance(hook, FunctionType) else []
    for user_parameter, hook_parameter in zip(user_parameters, hook_parameters, strict=False):
        has_same_default = (
            type(user_parameter.default) is type(hook_parameter.default)
            and user_parameter.default == hook_parameter.default
        )
        if user_parameter.default is not user_parameter.empty and not has_same_default:
            return None  # a default of its own shows that the method has another meaning
    return (
        f"{member.__qualname__} does not override the hook {name}, because its class calls it and its parameters have "
        f"other names; to override the hook, write {name}(self, {', '.join(hook_names)}); otherwise rename your method"
    )


def _accepts_arguments(function: Any, arguments: int) -> bool:
    """Return whether a function can be called with so many positional arguments."""
    try:
        signature_of(function).bind(*range(arguments))
    except (TypeError, ValueError):
        return False
    return True
