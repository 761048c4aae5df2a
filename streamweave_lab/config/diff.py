"""Compare two configurations: which fields differ, and which of these changes a running graph cannot take."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from pydantic import BaseModel

from streamweave_lab.config.aliases import fields_of
from streamweave_lab.config.fields import Leaf, is_live
from streamweave_lab.config.layers import where_from
from streamweave_lab.config.messages import short
from streamweave_lab.config.model import Config, overridden_in, removed_settings
from streamweave_lab.config.secrets import MASK, mask_secrets, same_value
from streamweave_lab.errors import ConfigError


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
    """A sentence for each value that is gone from its file or the environment, and for each without effect, because a
    change at run time or a variable of the process overrides it."""

    def __str__(self) -> str:
        return "\n".join([*(map(str, self.changes) if self.changes else ["no change"]), *self.notes])


def plan(old: BaseModel, new: BaseModel) -> Plan:
    """Return what would change if `new` replaced `old` in a run."""
    if set(fields_of(type(old))) != set(fields_of(type(new))):
        have, want = type(new).__name__, type(old).__name__
        return Plan(refused=(f"a {have} cannot replace the {want} with which this run was started: pass a {want}",))
    changes = tuple(_differences(old, new, "", False))
    removed: dict[str, str] = {}
    notes: tuple[str, ...] = ()
    if isinstance(old, Config) and isinstance(new, Config):
        removed, notes = removed_settings(old, new), overridden_in(new)
    missing = tuple(
        f"{name} is no longer set {where_from(place)}, so its default is used" for name, place in removed.items()
    )
    refused = tuple(_refusal(change, removed) for change in changes if not change.live)
    return Plan(changes, refused, (*missing, *notes))


def plan_change(make: Callable[[Config], Config], present: Config) -> tuple[Config, Plan]:
    """Return the configuration that `make` returns for `present`, and the difference.

    If the change is refused, return `present` and the reasons.
    """
    try:
        new = make(present)
    except ConfigError as error:
        return present, Plan(refused=error.problems)
    if not isinstance(new, type(present)):
        have, want = type(new).__name__, type(present).__name__
        return present, Plan(
            refused=(f"the run was started with a {want}, not a {have}; start it again to change this",)
        )
    planned = plan(present, new)
    return (present if planned.refused else new), planned


def describe_differences(old: Mapping[str, Any], new: Mapping[str, Any], prefix: str = "") -> Iterator[str]:
    """Yield a sentence for each field in which two results of `Config.public` differ, even of different classes."""
    for name in dict.fromkeys((*old, *new)):
        before, after = old.get(name), new.get(name)
        if isinstance(before, dict) and isinstance(after, dict):
            yield from describe_differences(before, after, f"{prefix}{name}.")
        elif name not in new:
            yield f"{prefix}{name}: removed, was {short(before)}"
        elif name not in old:
            yield f"{prefix}{name}: new, {short(after)}"
        elif before != after:
            yield f"{prefix}{name}: {short(before)} → {short(after)}"


def _differences(old: BaseModel, new: BaseModel, prefix: str, live: bool) -> Iterator[Change]:
    for name, info in fields_of(type(new)).items():
        before, after = getattr(old, name), getattr(new, name)
        alive = live or is_live(info)
        if isinstance(before, BaseModel) and isinstance(after, BaseModel):
            yield from _differences(before, after, f"{prefix}{name}.", alive)
        elif not same_value(before, after):
            yield _change(Leaf(prefix + name, info, alive), before, after)


def _change(leaf: Leaf, before: Any, after: Any) -> Change:
    if leaf.secret:
        before, after = (None if value is None else MASK for value in (before, after))
    return Change(leaf.name, mask_secrets(before), mask_secrets(after), leaf.live)


def _refusal(change: Change, removed: Mapping[str, str]) -> str:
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
