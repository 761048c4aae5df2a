"""The configuration versions of one run, and how to return to an earlier one.

The engine adds a `Version` to the run's `History` at the start and for each requested change, also a refused one. Users
see it as `run.history`. With `--history FILE`, versions are also written to that file, the "journal", so that they
outlive the process. Secrets are never written there.

A rollback picks its target with `History.before` or `History.of`, and builds the configuration with `restore_version`.
Field names are dotted, as in "sink.path". A "leaf" is a field that is not itself a nested model.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any, Literal, get_args

from streamweave_lab.config.diff import Change
from streamweave_lab.config.fields import flatten, leaves, unflatten, values_of
from streamweave_lab.config.layers import Layers, Origin
from streamweave_lab.config.migrations import migrate
from streamweave_lab.config.model import Config
from streamweave_lab.config.secrets import same_value
from streamweave_lab.config.sources import Layer
from streamweave_lab.config.tuning import is_tuning, take_table
from streamweave_lab.errors import ConfigError

Outcome = Literal["started", "proposed", "applied", "refused", "rolled_back", "failed"]
OUTCOMES: tuple[Outcome, ...] = get_args(Outcome)
KEPT = 100
"""The number of versions in memory. A journal keeps all."""

_WAS_IN_FORCE = ("started", "applied", "rolled_back", "failed")
"""The outcomes of a configuration that the run has really used."""


@dataclass(frozen=True)
class Version:
    """One configuration that a run was started with or asked to use. Secrets are masked everywhere in it."""

    id: int
    """Its number in the history, from 1. Refused configurations are counted too."""
    version: int | None
    """Its number among the configurations that were in force; None for a refused one."""
    outcome: Outcome
    """How the request ended: "proposed" while that is not decided, then "applied" or "refused". An applied one becomes
    "rolled_back" if the run did worse with it, or "failed" if the run failed. The run's first one is "started"."""
    at: float
    """When it was requested, in seconds since 1970-01-01 UTC."""
    who: str = "code"
    why: str = ""
    request_id: str | None = None
    changes: tuple[Change, ...] = ()
    schema_version: int | None = None
    fingerprint: str | None = None
    values: Mapping[str, Any] = field(default_factory=dict)
    sources: Mapping[str, str] = field(default_factory=dict)
    """Where each value came from, by dotted name."""
    epoch: int | None = None
    """The first epoch in which it was in force. An epoch is the time between two barriers (markers in the stream)."""
    restores: int | None = None
    """For a rollback, the number of the version whose values it restored."""
    notes: tuple[str, ...] = ()
    """Why it was refused or rolled back, and other remarks."""

    @property
    def was_in_force(self) -> bool:
        """Whether a rollback can return to it."""
        return self.version is not None and self.outcome in _WAS_IN_FORCE

    def public(self) -> dict[str, Any]:
        """Return the version as plain data, ready for JSON."""
        shown = asdict(replace(self, changes=()))
        return shown | {"changes": [asdict(change) for change in self.changes], "notes": list(self.notes)}

    def __str__(self) -> str:
        number = "refused" if self.version is None else f"version {self.version} {self.outcome.replace('_', ' ')}"
        back = f", as version {self.restores}" if self.restores else ""
        why = f" ({self.why})" if self.why else ""
        details = "; ".join([*map(str, self.changes), *self.notes])
        return f"{number}{back}, by {self.who}{why}" + (f": {details}" if details else "")


class History:
    """The last 100 versions of one run, the newest first. Any thread may read it.

    `str()` returns a line for each version, without times.
    """

    def __init__(self, versions: tuple[Version, ...] = ()) -> None:
        self.versions: tuple[Version, ...] = versions
        """The newest first. It is always replaced as a whole, so readers need no lock."""
        self.keeper: Callable[[Version], None] | None = None
        """Writes a version to the journal, when it is proposed and when its outcome is known. It may block."""
        self.place: str | None = None
        """The path of the journal; None without one."""
        self._configs: dict[int, Config] = {}
        """The real configurations, with their secrets, by `Version.id`. Only this process's versions have one."""

    async def __call__(self) -> History:
        """Return the versions so far. So `await run.history()` works on every run, as it must on an attached one."""
        return History(self.versions)

    def __iter__(self) -> Iterator[Version]:
        return iter(self.versions)

    def __len__(self) -> int:
        return len(self.versions)

    def __str__(self) -> str:
        return "\n".join(map(str, self.versions)) or "no configuration"

    __repr__ = __str__

    def next_id(self) -> int:
        """Return the id of the next version."""
        return self.versions[0].id + 1 if self.versions else 1

    def put(self, version: Version, config: Config | None = None) -> None:
        """Add `version`, or replace the one with its id. `config` is the configuration itself."""
        others = tuple(other for other in self.versions if other.id != version.id)
        self.versions = tuple(sorted((version, *others), key=lambda each: -each.id))[:KEPT]
        if config is not None:
            self._configs[version.id] = config
        ids_to_keep = {each.id for each in self.versions if each.outcome != "refused"}
        self._configs = {id_: config_of_id for id_, config_of_id in self._configs.items() if id_ in ids_to_keep}

    def _clear(self) -> None:
        """Forget all versions. The journal keeps them."""
        self.versions, self._configs = (), {}

    def goes_on(self, earlier: tuple[Version, ...], started: Version) -> None:
        """Continue the history of earlier processes, whose versions `earlier` come from the journal.

        `started` is the only version of this process so far, numbered to follow them.
        """
        started_config = next(reversed(self._configs.values()), None)
        self._configs.clear()  # `started` may have another id now
        self.versions = tuple(sorted(earlier, key=lambda each: -each.id))[: KEPT - 1]
        self.put(started, started_config)

    def of(self, number: int) -> Version:
        """Return the version with that number. Raises: ConfigError naming those to which a rollback can return."""
        for version in self.versions:
            if version.version == number and version.was_in_force:
                return version
        numbers = sorted({version.version or 0 for version in self.versions if version.was_in_force})
        listed = ", ".join(map(str, numbers))
        raise ConfigError("rollback", (f"version {number} is not in the history; there are {listed or 'none'}",))

    def config_of(self, version: Version) -> Config | None:
        """Return the configuration itself, with its secrets, if this process has had it."""
        return self._configs.get(version.id)

    def before(self, number: int) -> int:
        """Return the version to which a rollback from version `number` returns: the one before it.

        If version `number` restored an earlier one, return the one before that. So each rollback goes one step further
        back, and a version that was rolled back does not return.

        Raises: ConfigError if there is none.
        """
        restored_by_version = {
            each.version: each.restores for each in self.versions if each.was_in_force and each.restores
        }
        original = number
        while original in restored_by_version:
            original = restored_by_version[original]
        # Leave out those that were rolled back, or with which the run failed.
        good = [each.version for each in self.versions if each.outcome in ("started", "applied")]
        candidates = [version for version in good if version and version < original]
        if not candidates:
            raise ConfigError("rollback", (f"there is no version before version {original} to return to",))
        return max(candidates)


def restore_version(present: Config, version: Version, old_config: Config | None) -> tuple[Config, tuple[str, ...]]:
    """Return a configuration with the values of `version`, and a sentence for each secret that was not restored.

    Secrets stay as they are in `present`, because an old one may have been revoked. `old_config` is the configuration
    of that version, if this process has had it; else the values come from the journal.

    Raises: ConfigError if the values are not valid now, or have another schema version and cannot be migrated.
    """
    model = type(present)
    number = version.version
    present_values = values_of(present)
    old_values = values_of(old_config) if old_config is not None else _values_from_journal(model, version)
    secret_fields = [leaf.name for leaf in leaves(model) if leaf.holds_secret]
    values = {name: value for name, value in old_values.items() if name not in secret_fields}
    # Secrets keep their present values, unless the old version sets their whole section, as to None.
    values |= {
        name: present_values[name]
        for name in secret_fields
        if name in present_values and not _is_inside_set_section(name, values)
    }
    sources = present.provenance()
    places = {}  # where each value comes from: one that does not change keeps its source
    for name, value in values.items():
        is_unchanged = name in present_values and present_values[name] == value
        places[name] = sources.get(name, "runtime") if is_unchanged else f"version {number}"
    layers = Layers(model)  # validates the values, with the same messages as for a file
    layers.add(Layer(values, places), f"in version {number}")
    built: Config = layers.build(f"version {number}")
    run_time = _set_at_run_time(version, old_config)
    # Tuning from a file or the environment keeps that source, so that it can be told from tuning that overrides them.
    read = {name: place for name, place in version.sources.items() if is_tuning(model, name) and name not in run_time}
    built._origin = _restored_origin(present, run_time, values, layers.merged.places | read)
    return built, tuple(_notes_on_secrets(present, old_config, number))


def changed_secrets(old: Config, new: Config) -> list[str]:
    """Return the names of the fields that contain secrets and differ."""
    before, after = values_of(old), values_of(new)
    names = [leaf.name for leaf in leaves(type(new)) if leaf.holds_secret]
    return [name for name in names if not same_value(before.get(name), after.get(name))]


def _values_from_journal(model: type[Config], version: Version) -> dict[str, Any]:
    """Return the values of a version of an earlier process by dotted name: without secrets, and migrated."""
    secret_fields = {leaf.name for leaf in leaves(model) if leaf.holds_secret}
    written = dict(version.values)
    tuning = take_table(model, written)
    values = {name: value for name, value in flatten(model, written).items() if name not in secret_fields}
    # Give the values the shape of a configuration file, which is what `migrate` takes.
    content = {**unflatten(values), "schema_version": version.schema_version}
    try:
        migrated = migrate(content, model, model.schema_version, model.migrations, Path("the history"))
    except ConfigError as error:
        raise ConfigError(f"version {version.version}", error.problems) from None
    return flatten(model, migrated | tuning)


def _is_inside_set_section(name: str, values: dict[str, Any]) -> bool:
    """Return whether `values` has one value, perhaps None, for a whole nested model that contains the field `name`."""
    return any(name.startswith(f"{other}.") for other in values)


def _set_at_run_time(version: Version, old_config: Config | None) -> set[str]:
    """Return the names of the values that overrode file and environment in a version."""
    names = {name for name, source in version.sources.items() if source == "runtime"}
    if old_config is not None and old_config._origin is not None:
        names.update(old_config._origin.runtime)  # after a rollback, their source is the version that was restored
    return names


def _restored_origin(present: Config, run_time: set[str], values: dict[str, Any], places: dict[str, str]) -> Origin:
    """Return the record of where a restored configuration comes from, which a later reload uses.

    The record names the same file and environment as `present`. It also has the values that were set at run time, which
    override both: those named in `run_time`, and for secrets those of `present`.
    """
    present_origin = present._origin or Origin()
    runtime_changes = {name: value for name, value in values.items() if name in run_time}
    secret_fields = {leaf.name for leaf in leaves(type(present)) if leaf.holds_secret}
    runtime_changes |= {name: value for name, value in present_origin.runtime.items() if name in secret_fields}
    path, environ, files = present_origin.path, present_origin.environ, present_origin.files
    return Origin(path, environ, runtime_changes, places, files, tuning_read=present_origin.tuning_read)


def _notes_on_secrets(present: Config, old_config: Config | None, number: int | None) -> list[str]:
    """Return a sentence for each secret that a rollback does not restore. `old_config` is None if it is not known."""
    present_values = values_of(present)
    if old_config is None:
        return [
            f"{leaf.name} stays as it is now, because secrets are not written to the journal"
            for leaf in leaves(type(present))
            if leaf.holds_secret and present_values.get(leaf.name) is not None
        ]
    return [
        f"{name} has changed since version {number}, but secrets stay as they are now"
        for name in changed_secrets(old_config, present)
        if name in present_values
    ]
