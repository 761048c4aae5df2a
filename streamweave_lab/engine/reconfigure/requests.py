"""The changes of a configuration that a run can be asked for: configure, tune, reload and roll back.

Requests wait for their turn in `changes.py`. So a request does not hold a new configuration, but a function that makes
it from the one that is in force by then.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from streamweave_lab.config.aliases import by_name
from streamweave_lab.config.history import History, Version, restore_version
from streamweave_lab.config.model import Config, NoSettings, given_at_run_time, untuned
from streamweave_lab.config.tuning import DEFAULT, dotted, is_tuning, tuned_values


@dataclass(frozen=True)
class ConfigRequest:
    """A requested change. The new configuration is made from the present one when the request has its turn."""

    make: Callable[[Config], Config]
    restores: int | None = None
    """The number of the earlier version whose values it brings back, if it does."""
    notes: tuple[str, ...] = ()
    undoes_harm: bool = False
    """Whether it undoes a change that did harm."""
    is_reload: bool = False
    """Whether it reads the files again. A paused run postpones this: the sender of SIGHUP would not see a refusal."""
    only_tunes: bool = False
    """Whether it changes only arguments of nodes, which a run without a configuration can do too."""


RELOAD = ConfigRequest(lambda present: present.reread(), is_reload=True)
"""Requests what the file and the environment say now."""


def request_change(config: Config | Mapping[str, Any] | None, changes: Mapping[str, Any]) -> ConfigRequest:
    """Request a new configuration, or changes of the present one by field or dotted name. `changes` take precedence."""

    def changed(present: Config) -> Config:
        base = _with_tuning_of(present, given_at_run_time(config)) if isinstance(config, Config) else present
        return base.changed(**values) if values else base

    values = {**config, **changes} if isinstance(config, Mapping) else changes
    only_tunes = bool(values) and all(is_tuning(NoSettings, str(name)) for name in values)
    return ConfigRequest(changed, only_tunes=only_tunes and not isinstance(config, Config))


def request_tuning(
    arguments_by_node: Mapping[str, Mapping[str, Any]], tunable: Mapping[str, Mapping[str, Any]]
) -> ConfigRequest:
    """Request other values for arguments of nodes. `tunable` has the arguments that the graph can change."""

    def tuned(present: Config) -> Config:
        values, known = dotted(type(present), arguments_by_node), dotted(type(present), tunable)
        given_back = [name for name, value in values.items() if isinstance(value, str) and value == DEFAULT]
        for name in given_back:
            if name in known:
                del values[name]
            else:
                values[name] = 1  # every argument takes this value, so it is the wrong name that is refused
        return (untuned(present, given_back) if given_back else present).changed(**values)

    return ConfigRequest(tuned, only_tunes=True)


def has_field(config: Config | None, name: str) -> bool:
    """Return whether `name` is a field of the configuration, or the alias of one."""
    if config is None:
        return False
    return name in type(config).model_fields or name not in by_name(type(config), {name: None})


def _with_tuning_of(present: Config, new: Config) -> Config:
    """Return `new` with what was tuned during the run, so that a change of settings does not undo that in passing."""
    if not tuned_values(present) or not isinstance(new, type(present)):
        return new
    sources, tuned_anew = present.provenance(), tuned_values(new)
    kept = {
        name: value
        for name, value in tuned_values(present).items()
        if name not in tuned_anew and not sources[name].startswith(("file ", "environment "))
    }
    return new.changed(**kept) if kept else new


def request_rollback(history: History, target: Version, present: Config) -> ConfigRequest:
    """Request the values of an earlier version. Raises: ConfigError if they are not valid now."""
    target_config = history.config_of(target)

    def restored(config_at_turn: Config) -> Config:
        config, _ = restore_version(config_at_turn, target, target_config)
        return config

    _, notes = restore_version(present, target, target_config)
    return ConfigRequest(restored, restores=target.version, notes=notes, only_tunes=isinstance(present, NoSettings))
