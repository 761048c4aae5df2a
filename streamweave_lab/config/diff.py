"""Compare two configurations: which fields differ, and which of these changes a running graph cannot take.

Only "live" fields, those declared with `sw.live`, can change during a run. The result of a comparison is a `Plan`. A
run makes one before each change of its configuration, and applies all of it or, if anything is refused, nothing.
`streamweave-lab config diff` prints one. Values of secrets never appear in a plan.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from pydantic import BaseModel

from streamweave_lab.config.aliases import fields_of
from streamweave_lab.config.fields import Leaf, is_live
from streamweave_lab.config.layers import where_from
from streamweave_lab.config.messages import FieldProblem, short
from streamweave_lab.config.model import Config, NoSettings, overridden_in, removed_settings
from streamweave_lab.config.secrets import MASK, mask_secrets, same_value
from streamweave_lab.config.tuning import AS_IN_THE_CODE, is_tuning, tuned_values
from streamweave_lab.errors import ConfigError
from streamweave_lab.helpers.masking.hiding import hide_in_values


@dataclass(frozen=True)
class Change:
    """One field whose value differs. Secrets are masked."""

    field: str
    """The dotted name, such as "speed" or "sink.path"."""
    old: Any
    new: Any
    live: bool
    """Whether the field can change while the graph runs."""

    def __str__(self) -> str:
        return f"{self.field}: {self.old!r} → {self.new!r}" + ("" if self.live else " (not during a run)")


@dataclass(frozen=True)
class Plan:
    """The difference between two configurations, and why a running graph cannot take it."""

    changes: tuple[Change, ...] = ()
    refused: tuple[str, ...] = ()
    """A sentence for each change that a running graph cannot take. If there is one, nothing is applied."""
    notes: tuple[str, ...] = ()
    """Remarks that do not prevent the change. They name values that were removed from their file or the environment,
    and values that have no effect because a change at run time or an environment variable overrides them."""

    def __str__(self) -> str:
        lines = [str(change) for change in self.changes] if self.changes else ["no change"]
        return "\n".join([*lines, *self.notes])


def plan(old: Config, new: Config) -> Plan:
    """Return what would change if `new` replaced `old` in a run."""
    if set(fields_of(type(old))) != set(fields_of(type(new))):
        new_class, old_class = type(new).__name__, type(old).__name__
        return Plan(
            refused=(
                f"a {new_class} cannot replace the {old_class} with which this run was started: pass a {old_class}",
            )
        )
    changes = (*_differences(old, new, prefix="", in_live_section=False), *_tuning_differences(old, new))
    removed = removed_settings(old, new)  # the former source of each field that has fallen back to its default
    override_notes = overridden_in(new)  # a sentence for each value that has no effect
    removal_notes = tuple(
        f"{name} is no longer set {where_from(source)}, so {_fallback(new, name)} is used"
        for name, source in removed.items()
    )
    refused = tuple(FieldProblem(_refusal(change, removed), change.field) for change in changes if not change.live)
    return Plan(changes, refused, (*removal_notes, *override_notes))


def plan_change(make: Callable[[Config], Config], present: Config) -> tuple[Config, Plan]:
    """Derive a new configuration by calling `make(present)`. Return that configuration, and the plan.

    If `make` raises ConfigError, or the run cannot take the result, the plan has the reasons. The configuration to use
    is then still `present`, whichever is returned.
    """
    try:
        new = make(present)
    except ConfigError as error:
        return present, Plan(refused=error._with_fields)
    if not isinstance(new, type(present)):
        new_class, old_class = type(new).__name__, type(present).__name__
        had = "without settings, not with" if isinstance(present, NoSettings) else f"with a {old_class}, not"
        return present, Plan(refused=(f"the run was started {had} a {new_class}; start it again to change this",))
    return new, plan(present, new)


def describe_differences(old: Mapping[str, Any], new: Mapping[str, Any], prefix: str = "") -> Iterator[str]:
    """Yield a sentence for each field in which two configurations differ.

    Both are plain nested dicts, as `Config.public` returns them. So they may be of different classes, such as that in a
    checkpoint and today's.
    """
    for name in dict.fromkeys((*old, *new)):
        before, after = old.get(name), new.get(name)
        if isinstance(old.get(name, {}), dict) and isinstance(new.get(name, {}), dict) and (before or after):
            yield from describe_differences(before or {}, after or {}, f"{prefix}{name}.")
        elif name not in new:
            yield f"{prefix}{name}: removed, was {short(before)}"
        elif name not in old:
            yield f"{prefix}{name}: new, {short(after)}"
        elif before != after:
            yield f"{prefix}{name}: {short(before)} → {short(after)}"


def _differences(old: BaseModel, new: BaseModel, prefix: str, in_live_section: bool) -> Iterator[Change]:
    """Yield a Change for each field that differs, also in nested models. `prefix` begins their dotted names.

    `in_live_section` says that these models are the value of a live field, which makes all their fields live.
    """
    for name, info in fields_of(type(new)).items():
        before, after = getattr(old, name), getattr(new, name)
        can_change = in_live_section or is_live(info)
        if isinstance(before, BaseModel) and isinstance(after, BaseModel):
            yield from _differences(before, after, f"{prefix}{name}.", can_change)
        elif not same_value(before, after):
            yield _masked_change(Leaf(prefix + name, info, can_change), before, after)


def _fallback(config: BaseModel, name: str) -> str:
    return "the value in the code" if is_tuning(type(config), name) else "its default"


def _tuning_differences(old: BaseModel, new: BaseModel) -> Iterator[Change]:
    """Yield a Change for each argument of a node that the two tune differently."""
    before, after = tuned_values(old), tuned_values(new)
    for name in {**before, **after}:
        change = Change(name, before.get(name, AS_IN_THE_CODE), after.get(name, AS_IN_THE_CODE), live=True)
        if change.old != change.new:
            yield change


def _masked_change(leaf: Leaf, before: Any, after: Any) -> Change:
    """Return the Change of the field that `leaf` describes. Secrets are masked, also inside a value."""
    if leaf.secret:
        before = None if before is None else MASK
        after = None if after is None else MASK
    return Change(leaf.name, hide_in_values(mask_secrets(before)), hide_in_values(mask_secrets(after)), leaf.live)


def _refusal(change: Change, removed: Mapping[str, str]) -> str:
    """Return the sentence that refuses the change of a field that is not live."""
    if change.field in removed:
        return (
            f"{change.field}: is no longer set {where_from(removed[change.field])}, and cannot change to its default "
            f"{change.new!r} during a run, so it stays {change.old!r}; "
            f"set it there again, or suspend or drain the run and start it again"
        )
    return (
        f"{change.field} = {change.new!r}: cannot change during a run, so it stays {change.old!r}; "
        f"suspend or drain the run and start it again to change it"
    )
