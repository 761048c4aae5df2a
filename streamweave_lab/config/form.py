"""Describe a configuration as a form, and read what was entered in one.

The console's tab Settings draws an input for each `Setting` of a `Form`. `form_of` makes the form from a configuration,
and `read_entries` turns the entered texts into changes for `run.configure`. Only "live" fields, those declared with
`sw.live`, can be edited. Names are dotted, as in "sink.path", where `sink` is a "section": a nested model.

Every value of a form is a text, because a browser would round large whole numbers. A form shows neither secrets nor
the default values of fields.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import zip_longest
from math import isfinite
from typing import Annotated, Any, Literal

from pydantic import BaseModel, TypeAdapter
from pydantic.fields import FieldInfo
from pydantic.json_schema import GenerateJsonSchema

from streamweave_lab.config.aliases import fields_of
from streamweave_lab.config.fields import Leaf, is_live, leaves, section
from streamweave_lab.config.messages import FieldProblem, field_of, short, unknown_key
from streamweave_lab.config.model import Config, live_fields_of
from streamweave_lab.config.secrets import MASK
from streamweave_lab.config.tuning import number_or_text, tuned_values
from streamweave_lab.errors import ConfigError, user_failure
from streamweave_lab.helpers.masking.hiding import hide_in_values
from streamweave_lab.helpers.showing import json_literal

Kind = Literal["integer", "number", "duration", "boolean", "choice", "text", "texts", "numbers", "json"]

_NOT_LIVE = "Cannot change during a run. Start the run again to change it, or declare it with sw.live()."
_SECRET = "A secret is never shown or edited here. Change it at its source, or with run.configure()."  # noqa: S105 - a hint
_OVERRIDDEN = "A variable or an option of the process overrides it. Remove that, and start the run again."
_NOT_WRITABLE = "Its type cannot be written as text. Change it with run.configure()."

_KIND_BY_TYPE: dict[str, Kind] = {"integer": "integer", "number": "number", "boolean": "boolean", "string": "text"}
"""The kind of a field, by its type in JSON Schema."""
_KIND_BY_ITEM_TYPE: dict[str, Kind] = {"string": "texts", "integer": "numbers", "number": "numbers"}
"""The kind of a list, by the type of its items in JSON Schema."""
_LIMITS = {"minimum": "ge", "exclusiveMinimum": "gt", "maximum": "le", "exclusiveMaximum": "lt", "multipleOf": "step"}
"""Our name of each limit, by its keyword in JSON Schema."""
_MAX_EXACT_NUMBER = 2**53
"""From here on, a browser rounds whole numbers. Such limits are left out."""


@dataclass(frozen=True)
class Setting:
    """One field of a form."""

    name: str
    kind: Kind = "json"
    """"texts" and "numbers" are lists with one item in each line. A "duration" is seconds, or text such as "2min".
    All other kinds except "text" are written as JSON."""
    value: str | None = None
    source: str = ""
    """Where the value came from, such as "default" or "file plant.toml"."""
    description: str = ""
    optional: bool = False
    """Whether the value may be None."""
    limits: Mapping[str, float] = field(default_factory=dict)
    """Of a number: "ge", "gt", "le" and "lt", and the "step" of which it is a multiple."""
    choices: tuple[str, ...] = ()
    """The allowed values of a "choice", each as JSON."""
    fixed: str = ""
    """Why the form cannot change it; "" if it can."""
    node: str = ""
    """The node of which it is an argument; "" for a field of the Config. See `tuning_form.py`."""
    unit: str = ""
    """Shown after the value, such as "at once"."""


@dataclass(frozen=True)
class Form:
    """The fields of a configuration in the order of their declaration, with their values."""

    settings: tuple[Setting, ...] = ()
    sections: Mapping[str, str] = field(default_factory=dict)
    """The description of each section, by dotted name."""


def form_of(config: Config) -> Form:
    """Return the form of a configuration, without its tuning. A section that is None is one field of JSON."""
    declared = _declared_settings(type(config))
    values = hide_in_values(config.public())  # nested dicts, with `MASK` in the place of each secret
    live = live_fields_of(config)  # without those that an environment variable overrides
    overridden = {leaf.name for leaf in leaves(type(config)) if leaf.live and leaf.name not in live}
    settings = []
    for name, source in config.provenance().items():  # each field's dotted name, and where its value came from
        if name in tuned_values(config):
            continue
        unfilled = declared.get(name, Setting(name, fixed=_NOT_WRITABLE))
        if name in overridden:
            unfilled = replace(unfilled, fixed=_OVERRIDDEN)
        settings.append(_with_value(unfilled, values, source))
    sections = (setting.name.rpartition(".")[0] for setting in settings)
    return Form(tuple(settings), {name: declared[name].description for name in sections if name in declared})


def guess_form(values: Mapping[str, Any], sources: Mapping[str, str], live: Iterable[str]) -> Form:
    """Return a form for a configuration whose class is not known. It has no limits, choices or descriptions.

    `values` has its secrets masked, `sources` says where each value came from, and `live` names the editable fields.
    """
    kinds: dict[type, Kind] = {bool: "boolean", int: "number", float: "number", str: "text"}
    changeable = set(live)
    settings = []
    for name, source in sources.items():
        value = value_at(values, name)
        fixed = "" if name in changeable else _NOT_LIVE
        unfilled = Setting(name, kinds.get(type(value), "json"), optional=value is None, fixed=fixed)
        settings.append(_with_value(unfilled, values, source))
    return Form(tuple(settings))


def read_entries(form: Form, entered: Mapping[str, Any]) -> dict[str, Any]:
    """Return the changes for `configure` that the entered texts mean. The run checks their limits.

    Raises: ConfigError naming each field that the form cannot change, or whose text cannot be read.
    """
    setting_by_name = {setting.name: setting for setting in form.settings}
    changes, problems = {}, []
    for name, text in entered.items():
        if name not in setting_by_name:
            problems.append(unknown_key(name, list(setting_by_name), "given in the form"))
        elif setting_by_name[name].fixed:
            problems.append(FieldProblem(f"{name}: {setting_by_name[name].fixed}", name))
        else:
            try:
                changes[name] = None if text is None else _parse_value(setting_by_name[name].kind, str(text))
            except (ValueError, RecursionError) as error:
                problems.append(
                    FieldProblem(f'{name} = {short(text)}: must be JSON, such as 5, "a" or {{"a": [1]}}; {error}', name)
                )
    if problems:
        raise ConfigError("the form", tuple(problems))
    return changes


def problems_by_field(form: Form, problems: Iterable[str], fields: Iterable[str] = ()) -> dict[str, list[str]]:
    """Group the problems of a refused change by their fields in the form. The others get the key "".

    A `FieldProblem` carries its field. A report lists the fields apart, in the same order: pass `fields`.
    """
    by_field: dict[str, list[str]] = {}
    for problem, listed in zip_longest(problems, fields, fillvalue=""):
        path = f"{listed or field_of(problem)}."
        names = (setting.name for setting in form.settings)
        subjects = (name for name in names if path.startswith(f"{name}."))
        # A problem says where the value came from, which is needless next to the input that it was typed in.
        by_field.setdefault(next(subjects, ""), []).append(problem.replace(", given at run time", ""))
    return by_field


# --- Types ---


@lru_cache(maxsize=32)
def _declared_settings(model: type[BaseModel], prefix: str = "", live: bool = False) -> dict[str, Setting]:
    """Return all fields and sections of a class, without values. `prefix` and `live` come from the section above."""
    settings: dict[str, Setting] = {}
    for name, info in fields_of(model).items():
        leaf = Leaf(prefix + name, info, live or is_live(info))
        section_model = section(info)  # the nested model; None for an ordinary field
        unfilled = Setting(leaf.name, optional=True) if section_model else _setting_for_type(leaf.name, info)
        if not leaf.live:
            fixed = _NOT_LIVE
        elif leaf.holds_secret:
            fixed = _SECRET
        else:
            fixed = unfilled.fixed
        settings[leaf.name] = replace(unfilled, description=info.description or "", fixed=fixed)
        if section_model:
            settings |= _declared_settings(section_model, f"{leaf.name}.", leaf.live)
    return settings


class _WithoutDefaults(GenerateJsonSchema):
    """Generates a JSON schema that leaves out default values."""

    def default_schema(self, schema: Any) -> dict[str, Any]:
        return self.generate_inner(schema["schema"])


def _setting_for_type(name: str, info: FieldInfo) -> Setting:
    """Return the kind, limits and choices of a field. Its JSON schema has them in one place, however it is declared."""
    annotation: Any = Annotated[(info.annotation, *info.metadata)] if info.metadata else info.annotation
    try:
        field_schema = TypeAdapter(annotation).json_schema(schema_generator=_WithoutDefaults)
    except user_failure():  # whatever a user's own type may raise
        return Setting(name, fixed=_NOT_WRITABLE)

    def resolved(schema: dict[str, Any]) -> dict[str, Any]:
        """Return `schema` together with the definition that its "$ref" points to, if it has one."""
        definition_name = schema.get("$ref", "").rpartition("/")[2]
        definition = field_schema.get("$defs", {}).get(definition_name, {})
        return {**definition, **schema}

    alternatives = [resolved(each) for each in field_schema.get("anyOf", [field_schema])]
    not_null = [each for each in alternatives if each.get("type") != "null"]
    unfilled = Setting(name, optional=len(not_null) < len(alternatives))
    if not_null and all("enum" in each or "const" in each for each in not_null):
        choices = [choice for each in not_null for choice in each.get("enum", [each.get("const")])]
        texts = tuple(json_literal(choice) for choice in choices if choice is not None)
        return replace(unfilled, kind="choice", choices=texts, optional=unfilled.optional or None in choices)
    if len(not_null) != 1:
        return unfilled
    schema = field_schema | not_null[0]
    if isinstance(schema.get("items"), dict):
        return replace(unfilled, kind=_KIND_BY_ITEM_TYPE.get(str(resolved(schema["items"]).get("type")), "json"))
    # For a limit that is declared after a validator, pydantic writes "ge" instead of "minimum", and so on.
    raw_limits = {limit_name: schema.get(keyword, schema.get(limit_name)) for keyword, limit_name in _LIMITS.items()}
    limits = {
        limit_name: limit
        for limit_name, limit in raw_limits.items()
        if isinstance(limit, int | float) and abs(limit) < _MAX_EXACT_NUMBER
    }
    return replace(unfilled, kind=_KIND_BY_TYPE.get(str(schema.get("type")), "json"), limits=limits)


# --- Values ---


def value_at(values: Any, name: str) -> Any:
    """Return the value with a dotted name in nested dicts, or None."""
    for part in name.split("."):
        values = values.get(part) if isinstance(values, Mapping) else None
    return values


def _with_value(unfilled: Setting, values: Mapping[str, Any], source: str) -> Setting:
    """Return the setting `unfilled` with its source, and with its value from `values` as text."""
    value = value_at(values, unfilled.name)
    if value is None:
        return replace(unfilled, source=source, optional=True)
    kind = unfilled.kind
    text = _format_value(kind, value)
    # An input box would change some values, such as a text with a line break or a list with an empty text. Use JSON.
    if kind in ("text", "texts", "numbers") and (_parse_value(kind, text) != value or _breaks_box(kind, text)):
        kind, text = "json", json_literal(value)
    # A text with a masked secret must not be edited: sending it back would overwrite the secret with the mask.
    fixed = unfilled.fixed or (_SECRET if MASK in text else "")
    valid_text = text.encode(errors="backslashreplace").decode()  # escapes lone surrogates
    return replace(unfilled, kind=kind, value=valid_text, source=source, fixed=fixed)


def _breaks_box(kind: Kind, text: str) -> bool:
    """Return whether `text` has line ends that a browser's input box would drop or change."""
    return "\r" in text or (kind == "text" and "\n" in text)


def _format_value(kind: Kind, value: Any) -> str:
    """Return a value as the text in its input. This is the reverse of `_parse_value`."""
    if kind in ("texts", "numbers") and isinstance(value, list):
        return "\n".join(_format_value("text" if kind == "texts" else "number", item) for item in value)
    if kind == "number":
        return json_literal(value).removesuffix(".0")
    return str(value) if kind == "text" else json_literal(value)


def _parse_value(kind: Kind, text: str) -> Any:
    """Return the value that an entered text means. Raises: ValueError for wrong JSON."""
    if kind in ("texts", "numbers"):
        return [line if kind == "texts" else _parse_number(line) for line in text.split("\n") if line.strip()]
    if kind in ("integer", "number"):
        return _parse_number(text)
    return text if kind in ("text", "duration") else json.loads(text)


def _parse_number(text: str) -> int | float | str:
    """Return the finite number in `text`, or else `text` itself, which the run then refuses with its own message."""
    number = number_or_text(text)
    return text if isinstance(number, float) and not isfinite(number) else number
