"""Keep the values from `configure`, `tune` and the console when a run resumes.

Each change of a run's configuration passes `with_lasting_values`, which notes these values on the new Config, together
with those that the code has. A checkpoint stores the notes. `carry` reads them for the run that resumes from it: each
value continues, unless the new start states that value itself, or its code has another one than before.

A note is JSON, under the dotted name of its value:

    {"value": 16, "in_code": 4, "schema_version": 1}     the ordinary one
    {"not_stored": "secrets are never stored"}           the reason why there is no value
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from pydantic import BaseModel

from streamweave_lab.config.aliases import fields_of
from streamweave_lab.config.fields import Leaf, leaves, section, values_of
from streamweave_lab.config.messages import field_of, short
from streamweave_lab.config.model import Config, NoSettings, as_json, changed_at_run_time, lasting_values
from streamweave_lab.config.tuning import is_tuning, node_and_argument
from streamweave_lab.engine.reconfigure.fitting import misfits
from streamweave_lab.engine.reconfigure.settings import conversion_problems
from streamweave_lab.errors import ConfigError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.showing import printable, some_of
from streamweave_lab.state.store import Checkpoint

_MAX_NAMES = 8


@dataclass(frozen=True)
class CarriedConfig:
    """The configuration with which a run resumes, and what has become of the values of the earlier run."""

    config: Config | None
    kept: tuple[str, ...] = ()
    """The values that continue, such as "least=0"."""
    not_kept: tuple[str, ...] = ()
    """The values that cannot, each with the reason. One that the new start overrides is in neither list."""

    def events(self) -> Iterator[tuple[str, str, str]]:
        """Yield the name, message and level of each event about these values."""
        if self.kept:
            yield "config.kept", f"settings kept: {', '.join(self.kept)}", "info"
        if self.not_kept:
            yield "config.not_kept", f"settings not kept: {', '.join(self.not_kept)}", "warning"

    def added_to(self, line: str) -> str:
        """Return the line under a cell with a clause about these values, if there are any."""
        lists = {"settings kept": self.kept, "settings not kept": self.not_kept}
        clauses = [f"{title}: {some_of(list(each), _MAX_NAMES)}" for title, each in lists.items() if each]
        return "; ".join(filter(None, [line, *clauses]))


# --- During a run ---


def with_lasting_values(graph: Graph, present: Config, new: Config) -> Config:
    """Return `new`, which follows `present` in a run of `graph`, with a note on each value that the run was given."""
    old_values, values = values_of(present), values_of(new)
    secrets = {leaf.name for leaf in leaves(type(new)) if leaf.holds_secret}
    # A start's own argument may be made with `changed` too. So a value must also have changed during a run.
    notes = {
        name: {"not_stored": "secrets are never stored"} if name in secrets else _note(graph, new, name, values[name])
        for name in changed_at_run_time(new)
        if name in values
        and (name in lasting_values(present) or name not in old_values or values[name] != old_values[name])
    }
    if notes == lasting_values(new):
        return new
    noted = new.model_copy()  # `new` may be the user's own object
    noted._lasting_values = notes
    return noted


def _note(graph: Graph, config: Config, name: str, value: Any) -> dict[str, Any]:
    model = type(config)
    with suppress(ConfigError):  # a strict field refuses a list for a tuple, for example
        stored = as_json(value)
        if type(value) in (bool, int, float, str) or config.changed(**{name: stored}) == config:
            in_code = _value_in_code(graph, model, name)
            return {"value": stored, "in_code": in_code, "schema_version": model.schema_version}
    return {"not_stored": "JSON cannot hold its value"}


def _value_in_code(graph: Graph, model: type[Config], name: str) -> Any:
    """Return the argument of a node or the default of a field, as JSON; None if there is none."""
    if is_tuning(model, name):
        node, argument = node_and_argument(name)
        return as_json(graph[node]._tunable_arguments()[argument])
    inner: Any = model
    value: Any = None
    for part in name.split("."):
        info = fields_of(inner)[part]
        of_section = dict(iter(value)) if isinstance(value, BaseModel) else value or {}
        if part in of_section:  # the default of a section comes before those of its class
            value = of_section[part]
        else:
            is_plain = not info.is_required() and not info.default_factory_takes_validated_data
            value = info.get_default(call_default_factory=True) if is_plain else None
        inner = section(info)
    return as_json(value)


# --- At a resume ---


def carry(checkpoint: Checkpoint | None, graph: Graph, config: Config | None) -> CarriedConfig:
    """Return how `graph`, which was started with `config`, takes the lasting values of a checkpoint.

    No value fails the start: one that does not fit any more is left out, and named.
    """
    notes = {} if checkpoint is None else checkpoint.lasting_values
    if not notes:
        return CarriedConfig(config)
    start = NoSettings() if config is None else config
    model = type(start)
    stated, all_fields = _stated_in(start), list(leaves(model))
    values, reasons = {}, {}
    for name, note in notes.items():
        if any(_is_in(name, other) or _is_in(other, name) for other in stated):
            continue
        if reason := _why_gone(graph, model, all_fields, name, note):
            reasons[name] = reason
        elif note["in_code"] == _value_in_code(graph, model, name):  # else the code was edited, and wins
            values[name] = note["value"]
    while values and (refused := _refusals(graph, start, values)):
        reasons |= refused
        values = {name: value for name, value in values.items() if name not in refused}
    kept = {name: notes[name] for name in values}
    if kept:
        config = start.changed(**values)
        config._lasting_values = {**lasting_values(start), **kept}
    return CarriedConfig(
        config,
        tuple(_shown(model, name, note) for name, note in kept.items()),
        tuple(
            str(reason) if field_of(reason) == name else f"{_shown(model, name, notes[name])} ({reason})"
            for name, reason in reasons.items()
        ),
    )


def _stated_in(config: Config) -> list[str]:
    """Return the names of the values that an argument, a file or the environment has given."""
    return [
        name
        for name, source in config.provenance().items()
        if (_was_passed(config, name) if source == "code" else source != "default")
    ]


def _is_in(name: str, outer: str) -> bool:
    """Return whether a dotted name is `outer`, or in that section. A whole section has a value if it is set to None."""
    return name == outer or name.startswith(f"{outer}.")


def _was_passed(model: BaseModel, name: str) -> bool:
    """Return whether a field was passed itself. `Plant(sink=Sink(path="b"))` states no other field of the sink."""
    first, _, rest = name.partition(".")
    return first in model.model_fields_set and (not rest or _was_passed(getattr(model, first), rest))


def _why_gone(graph: Graph, model: type[Config], all_fields: list[Leaf], name: str, note: Mapping[str, Any]) -> str:
    """Return why a value has no place in the new run, whatever it is; "" if it has one."""
    if "value" not in note:
        return str(note["not_stored"])
    if is_tuning(model, name):
        node, argument = node_and_argument(name)
        if node not in graph.nodes:
            return f"there is no node {node} any more"
        return "" if argument in graph[node]._tunable_arguments() else f"{node} cannot tune it any more"
    fields = [leaf for leaf in all_fields if _is_in(leaf.name, name)]
    if not fields:
        return "there is no such setting any more"
    if note["schema_version"] != model.schema_version:
        return f"it is of schema version {note['schema_version']}"
    return "" if all(leaf.live for leaf in fields) else "it is not live any more"


def _refusals(graph: Graph, start: Config, values: Mapping[str, Any]) -> dict[str, str]:
    """Return some of the `values` that `start` or the graph refuses, each with the reason; none if all fit together."""
    if not (problems := _problems(graph, start, values)):
        return {}
    if named := {name: problem for problem in problems for name in values if _is_in(field_of(problem), name)}:
        return named
    # A validator that compares fields names none of them. So look for one value without which the others fit.
    suspects = [name for name in values if not is_tuning(type(start), name)] or list(values)
    for suspect in suspects:
        if not _problems(graph, start, {name: value for name, value in values.items() if name != suspect}):
            return {suspect: problems[0]}
    return dict.fromkeys(suspects, problems[0])


def _problems(graph: Graph, start: Config, values: Mapping[str, Any]) -> tuple[str, ...]:
    try:
        changed = start.changed(**values)
    except ConfigError as error:
        return error._with_fields
    return misfits(graph, changed) or tuple(conversion_problems(graph, start, changed))


def _shown(model: type[Config], name: str, note: Mapping[str, Any]) -> str:
    """Return a value as in "least=0" or "tax.concurrency=16"."""
    label = printable(name.partition(".")[2] if is_tuning(model, name) else name)
    return f"{label}={short(note['value'])}" if "value" in note else label
