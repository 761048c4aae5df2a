"""Config: the settings of a graph as one frozen, validated value. Users subclass it as `sw.Config`.

It is a pydantic model that also remembers, in `_origin`, the file and environment that it was read from, the source of
each value, and the changes made at run time. So `reread` can load it again, and these changes still win. Nothing is
changed in place: `reread` and `changed` return a new Config.

The functions after the class let the engine and the commands read `_origin`. They are not methods, because each
method takes a name away from users' fields.
"""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from math import isfinite
from pathlib import Path
from typing import Any, ClassVar, Self

from pydantic import BaseModel, ConfigDict, Field, PrivateAttr, model_validator
from pydantic_core import InitErrorDetails, ValidationError, to_jsonable_python

from streamweave_lab.config.aliases import KeyPath
from streamweave_lab.config.fields import (
    flatten,
    leaves,
    live_fields,
    refuse_shadows,
    values_of,
    without_effect,
)
from streamweave_lab.config.layers import Layers, Origin, place_of, read_config
from streamweave_lab.config.messages import printable
from streamweave_lab.config.migrations import Migration
from streamweave_lab.config.secrets import mask_secrets
from streamweave_lab.config.sources import Layer, parse_file
from streamweave_lab.config.tuning import is_tuning, node_and_argument, set_tuned_values, tuned_values, tuning_table
from streamweave_lab.errors import ConfigError, user_failure
from streamweave_lab.helpers.showing import show


def live(
    default: Any,
    *,
    ge: float | None = None,
    le: float | None = None,
    gt: float | None = None,
    lt: float | None = None,
    description: str | None = None,
    alias: str | None = None,
) -> Any:
    """Declare a field of a Config that can change while a graph runs. Other fields cannot.

    `ge`, `le`, `gt` and `lt` limit its value. Pass `...` as `default` for a field that must be set. `alias` is another
    name by which it can be set.

    Only nodes that take the configuration see a change. If no node takes a changed field, the report and the event of
    the change name it, as far as the code shows that.

    The console shows `description` below the field. There a number with two limits gets a slider, a `Literal` or `Enum`
    a list of choices, and a `bool` a checkbox. Lists take one item a line, and dicts and unions take JSON.
    """
    extra: dict[str, Any] = {"live": True}
    return Field(default, ge=ge, le=le, gt=gt, lt=lt, description=description, alias=alias, json_schema_extra=extra)


class Config(BaseModel):
    """The settings of a graph. Subclass this, and give every field a type, and a default unless it must be set.

        class FlightsConfig(sw.Config):
            speed: float = sw.live(3600.0, gt=0)
            month: int = Field(1, ge=1, le=12)

    Values come from the defaults, a file, the environment and changes at run time; later sources override earlier
    ones. A field may be a model itself; the names of its fields are dotted, as in "sink.path". A field of type
    `pydantic.SecretStr` is a secret: it is never shown, and can be read from the file that `<key>_file` names.

    In events, errors and logs, a secret is masked if it has at least 4 characters, also where it is quoted, escaped for
    a URL or HTML, or in base64.

    A function node names its class with `config=`. Your own node names it in an annotation, as in
    `configure(self, config: FlightsConfig)`. `graph.start("flights.toml")` and `streamweave-lab run` find the class
    there. In an expression, `sw.setting("speed")` refers to a live field. A graph that uses only `sw.setting` needs no
    class of yours: `graph.config_class(speed=60)` creates its configuration.

    A section of type `LogSettings` configures the log, unless `--log` or STREAMWEAVE_LOG overrides it. The log omits
    items, and also the text of errors, which may quote items. Set `STREAMWEAVE_LOG=info,items` to include both.

    When you change the shape of the class, increase its `schema_version`, and add a function that migrates older files.
    From then on, every file must state its `schema_version`. The function does not receive the `tune` tables.

        def pace_became_speed(old: dict) -> dict:
            rest = {name: value for name, value in old.items() if name != "pace"}
            return {**rest, "speed": 60 / old["pace"]}

        class Paced(sw.Config):
            schema_version: ClassVar[int] = 2
            migrations: ClassVar[dict] = {1: pace_became_speed}
            speed: float = 1.0
    """

    model_config = ConfigDict(
        frozen=True,
        extra="forbid",
        hide_input_in_errors=True,
        validate_default=True,
        allow_inf_nan=False,
        populate_by_name=True,
        defer_build=True,  # taken back below
    )

    schema_version: ClassVar[int] = 1
    """The version of these fields. Every file says for which one it was written."""

    migrations: ClassVar[dict[int, Migration]] = {}
    """For each older schema version n, a pure function from a file's content to that of version n + 1."""

    _origin: Origin | None = PrivateAttr(default=None)
    """Where the values came from; None if they were passed to the class in code."""

    _tuned_values: dict[str, float | None] | None = PrivateAttr(default=None)
    """The arguments of nodes that it sets, by dotted name; see `tuning.py`."""

    _lasting_values: dict[str, Any] | None = PrivateAttr(default=None)
    """Notes on the values that a run was given while it ran, which a resume takes over. The engine makes them."""

    @model_validator(mode="after")
    def _finite(self) -> Self:
        """Check the numbers in the nested models ("sections"). A plain pydantic model accepts nan and infinity.

        Raises: ValidationError naming each number that is not finite.
        """
        errors = []
        for name, value in self:
            for path, number in _non_finite_numbers(value, (name,)):
                if len(path) > 1:  # pydantic has checked the model's own numbers
                    errors.append(InitErrorDetails(type="finite_number", loc=path, input=number))
        if errors:
            raise ValidationError.from_exception_data(type(self).__name__, errors)
        return self

    def __init_subclass__(cls, **more: Any) -> None:
        super().__init_subclass__(**more)
        refuse_shadows(cls, Config)  # no field may have the name of a method or attribute of Config

    @classmethod
    def load(cls, path: str | os.PathLike[str] | None = None, *, environ: Mapping[str, str] = os.environ) -> Self:
        """Read the settings from a TOML or JSON file, if one is named, and from the environment.

        A file needs a `schema_version` once that of the class is above 1, so that none is read in the wrong shape. A
        file that is newer than the class is refused.

        In the environment the field `sink.path` is STREAMWEAVE_SINK__PATH, and lists and tables are JSON. The process
        itself uses STREAMWEAVE_TOKEN, _TOKEN_FILE, _URL, _LOG and _METRICS_PORTS, so no field reads them: set a field
        called `token` or `url` in a file.

        A secret called `key` may also be in a file of its own: the one that `key_file` names in the configuration file
        (relative to that), the one that STREAMWEAVE_KEY_FILE names, or `key` in $CREDENTIALS_DIRECTORY.

        A table such as `[tune.tax]` sets arguments of that node, as `run.tune` does. So does a variable such as
        STREAMWEAVE_TUNE__TAX__CONCURRENCY. If the class has a field `tune`, the tables are called `tune_`.
        In a variable, write `_` for a dash in the node's name, and `__` for a dot.

        The commands always read the environment. In Python, `start()` reads it only if it is given a file, or if the
        graph has a `sw.setting`. Calling a Config class directly does not read it, but `load` does.
        `provenance()` says where each value came from.

        Raises: ConfigError naming everything that is wrong.
        """
        custom_environ = None if environ is os.environ else environ  # os.environ itself cannot be pickled
        return cls._read(Origin(Path(path) if path is not None else None, custom_environ))

    def reread(self) -> Self:
        """Read the same file and environment again. Changes made at run time still override them.

        Raises: ConfigError if this was not loaded from a file, or naming everything that is wrong now.
        """
        if self._origin is None or self._origin.path is None:
            name = type(self).__name__
            remedy = f"start the graph with a path, or with {name}.load(path), to reload it"
            raise ConfigError(name, (f"the configuration was not loaded from a file; {remedy}",))
        return self._read(self._origin)

    def changed(self, **changes: Any) -> Self:
        """Return these settings with changes: `changed(speed=60)`, `changed(**{"sink.path": "b"})`.

        Raises: ConfigError naming everything that is wrong with the changes.
        """
        flat_changes = flatten(type(self), changes)  # by dotted name
        # A later layer overrides an earlier one. `places` are the sources of the values, and `where` is for errors.
        layers = Layers(type(self))
        layers.add(Layer(values_of(self), places=self.provenance()), where="given earlier")
        layers.add(Layer(flat_changes, places=dict.fromkeys(flat_changes, "runtime")), where="given at run time")
        built: Self = layers.build(title="change at run time")
        origin = self._origin or Origin()
        runtime_changes = {**origin.runtime, **flat_changes}
        # Warnings about changes that an environment variable overrides.
        override_notes = without_effect(type(self), flat_changes, _environ(origin))
        built._origin = Origin(
            path=origin.path,
            environ=origin.environ,
            runtime=runtime_changes,
            places=layers.merged.places,
            files=origin.files,
            hidden=override_notes,
            tuning_read=origin.tuning_read,
        )
        return built

    def provenance(self) -> dict[str, str]:
        """Return the source of each value, by dotted name.

        A source is "default", "file flights.toml", "environment STREAMWEAVE_SPEED", "runtime", or "code" for a value
        that was passed to the class.
        """
        places = dict(self._origin.places) if self._origin else dict.fromkeys(self.model_fields_set, "code")
        return {name: place_of(name, places) for name in values_of(self)}

    def public(self) -> dict[str, Any]:
        """Return all values, ready for JSON, with "**********" instead of each secret."""
        shown: dict[str, Any] = as_json(self)
        return shown | tuning_table(self)

    def fingerprint(self) -> str:
        """Return the sha256 of the values without secrets, in hexadecimal. Equal settings have equal fingerprints."""
        secret_fields = {leaf.name for leaf in leaves(type(self)) if leaf.secret}
        values = {name: mask_secrets(value) for name, value in values_of(self).items() if name not in secret_fields}
        content = {"schema_version": self.schema_version, "values": values}
        text = json.dumps(to_jsonable_python(content, fallback=_as_text), sort_keys=True, separators=(",", ":"))
        return hashlib.sha256(text.encode()).hexdigest()

    def __eq__(self, other: object) -> bool:
        """Compare class and values. The sources of the values do not matter."""
        return isinstance(other, Config) and has_same_fields(self, other) and tuned_values(self) == tuned_values(other)

    def __repr_args__(self) -> Iterable[tuple[str | None, Any]]:
        return (*super().__repr_args__(), *tuning_table(self).items())

    __hash__ = BaseModel.__hash__  # defining __eq__ would otherwise set it to None

    @classmethod
    def _read(cls, origin: Origin, nodes: Collection[str] = ()) -> Self:
        built, full_origin = read_config(cls, origin, cls.schema_version, cls.migrations, nodes)
        built._origin = full_origin
        return built


class NoSettings(Config):
    """The configuration of a graph that has no settings. It carries only tuning, and no node's `configure` gets it."""

    @classmethod
    def _read(cls, origin: Origin, nodes: Collection[str] = ()) -> Self:
        """Read as any class does, but first refuse a file that has settings: it must be meant for another class."""
        content = parse_file(origin.path) if origin.path else {}
        if content.get("schema_version") == cls.schema_version:
            del content["schema_version"]
        settings = [name for name in content if not is_tuning(cls, name)]
        if origin.path and settings:
            problem = (
                f"{printable(', '.join(settings))}: the graph has no settings, so {origin.path.name} can have only "
                f"tables such as [tune.NODE]; if it is for a Config class, name that, as in Settings.load(path)"
            )
            raise ConfigError(str(origin.path), (problem,))
        return super()._read(origin, nodes)


# Building these two would take an eighth of the import, and most programs use neither. A user's class is built at once,
# so that a mistake in it shows where it is written.
del Config.model_config["defer_build"], NoSettings.model_config["defer_build"]


def respelt(config: Config, nodes: Collection[str]) -> Config:
    """Return `config` with the names of `nodes` in the tuning that it has from the environment.

    The name of a variable has neither lower case, dots nor dashes, and `load` does not know the graph.
    """
    origin = config._origin
    unknown = [name for name in tuned_values(config) if node_and_argument(name)[0] not in nodes]
    if origin is None or not any(origin.places.get(name, "").startswith("environment ") for name in unknown):
        return config
    read_again = config._read(origin, nodes)
    copy = config.model_copy()
    copy._origin = read_again._origin
    set_tuned_values(copy, tuned_values(read_again))
    return copy


def untuned(config: Config, names: Collection[str]) -> Config:
    """Return `config` with these arguments of nodes as file and environment gave them when they were last read.

    One that they did not give is as in the code again. Raises: ConfigError if such a value is wrong.
    """
    origin = config._origin or Origin()
    kept = Layer({name: value for name, value in values_of(config).items() if name not in names}, config.provenance())
    for name, value, place in origin.tuning_read:
        if name in names:
            kept.put(name, value, place)
    layers = Layers(type(config))
    layers.add(kept, where="given earlier")
    built: Config = layers.build(title="change at run time")
    runtime = {name: value for name, value in origin.runtime.items() if name not in names}
    built._origin = replace(origin, runtime=runtime, places=layers.merged.places, hidden=())
    return built


def given_at_run_time(config: Config) -> Config:
    """Return `config` with the values that were passed to its class counted as changes at run time."""
    if config._origin is not None:
        return config
    places = config.provenance()
    runtime = {name: value for name, value in values_of(config).items() if places[name] == "code"}
    copy = config.model_copy()
    copy._origin = Origin(runtime=runtime, places=places, read=0)  # 0: it was never read
    return copy


def changed_at_run_time(config: Config) -> Collection[str]:
    """Return the dotted names of the values that override file and environment."""
    return config._origin.runtime.keys() if config._origin else ()


def lasting_values(config: Config | None) -> Mapping[str, Any]:
    """Return the notes on the values that a resume takes over, by dotted name."""
    private = getattr(config, "__pydantic_private__", None) or {}  # one from an older pickle lacks the attribute
    return private.get("_lasting_values") or {}


def as_json(value: Any) -> Any:
    """Return a value ready for JSON, with "**********" instead of each secret."""
    return to_jsonable_python(mask_secrets(value), fallback=_as_text)


def has_same_fields(one: Config, other: Config) -> bool:
    """Return whether two configurations differ at most in their tuning."""
    return type(one) is type(other) and one.__dict__ == other.__dict__


def has_file(config: Config) -> bool:
    """Return whether `config` was loaded from a file, so that it can be read again."""
    return config._origin is not None and config._origin.path is not None


def files_of(config: Config) -> tuple[Path, ...]:
    """Return the files that `config` was read from: its own, and those of secrets."""
    return config._origin.files if config._origin else ()


def overridden_in(config: Config) -> tuple[str, ...]:
    """Return a sentence for each value without effect, because something overrides it."""
    return config._origin.hidden if config._origin else ()


def removed_settings(old: Config, new: Config) -> dict[str, str]:
    """Return the fields that were removed from their file or the environment, each with that former source.

    These are the fields that `old` got from there, and for which `new`, which was read later, has the default.
    """
    if old._origin is None or new._origin is None or new._origin.read < old._origin.read:
        return {}  # one was made in code, or `new` was read first (`read` is a serial number)
    old_places = {
        name: place for name, place in old.provenance().items() if place not in ("default", "code", "runtime")
    }
    # An argument that is not tuned has no place.
    new_places = dict.fromkeys(tuned_values(old), "default") | new.provenance()
    return {name: place for name, place in old_places.items() if new_places.get(name) == "default"}


def live_fields_of(config: Config) -> tuple[str, ...]:
    """Return the dotted names of the fields whose change has an effect while a graph runs."""
    return (*live_fields(type(config), _environ(config._origin)), *tuned_values(config))


def _as_text(value: object) -> str:
    """Return a value that JSON cannot hold as its complete `repr`. Do not shorten it: fingerprints depend on it."""
    try:
        return repr(value)
    except user_failure():
        return show(value)


def _environ(origin: Origin | None) -> Mapping[str, str]:
    """Return the environment that a configuration was read from; by default that of this process."""
    return os.environ if origin is None or origin.environ is None else origin.environ


# --- Numbers that are not finite ---


def _non_finite_numbers(value: Any, path: KeyPath) -> Iterator[tuple[KeyPath, float]]:
    """Yield the path and value of each nan or infinity in `value`, except where a model allows it explicitly."""
    match value:
        case float():
            if not isfinite(value):
                yield path, value
        case BaseModel():
            if value.model_config.get("allow_inf_nan") is None:  # else pydantic does what the class says
                for name, inner in value:
                    if not _allows_infinite(type(value), name):
                        yield from _non_finite_numbers(inner, (*path, name))
        case Mapping():
            for key, inner in value.items():
                yield from _non_finite_numbers(inner, (*path, str(key)))
        case list() | tuple():
            for index, inner in enumerate(value):
                yield from _non_finite_numbers(inner, (*path, index))


def _allows_infinite(model: type[BaseModel], name: str) -> bool:
    """Return whether the field has `Field(allow_inf_nan=True)`."""
    info = model.model_fields.get(name)
    return info is not None and any(getattr(each, "allow_inf_nan", False) for each in info.metadata)
