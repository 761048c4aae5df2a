"""The configuration of a run and its last change as plain data, so that another process can continue with both.

Secrets and the paths of files are left out. The other process has its own.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from streamweave_lab.config.diff import plan
from streamweave_lab.config.history import Version, restore_version
from streamweave_lab.config.model import Config, changed_at_run_time, lasting_values
from streamweave_lab.engine.reconfigure.verify import HealthReading
from streamweave_lab.errors import ConfigError

SAVED_VERSIONS = 20


@dataclass(frozen=True)
class SavedConfig:
    """One configuration. `lasting` has the notes on the values that a resume takes over."""

    entry: Version
    lasting: Mapping[str, Any]

    @classmethod
    def of(cls, config: Config, number: int) -> SavedConfig:
        """Describe the configuration that has this version number."""
        facts = facts_about(config)
        facts["sources"] |= dict.fromkeys(changed_at_run_time(config), "runtime")  # also after a rollback
        return cls(Version(id=0, version=number, outcome="applied", at=0.0, **facts), lasting_values(config))

    def restored(self, own: Config) -> Config:
        """Return it with the secrets and files of `own`. Raises: ConfigError if a run could not change to it."""
        if own.fingerprint() == self.entry.fingerprint and not self.lasting:
            return own  # JSON may not be able to hold its values
        config, _ = restore_version(own, self.entry, old_config=None)
        if refused := plan(config, own).refused:
            raise ConfigError("its configuration", refused)
        config._lasting_values = dict(self.lasting)
        return config


@dataclass(frozen=True)
class SavedChanges:
    """The configuration in force, and what is needed to judge and undo it."""

    present: SavedConfig
    has_changed: bool
    """Whether it is another one than the shards were started with."""
    versions: tuple[Version, ...]
    """The newest entries of the history."""
    before: SavedConfig | None
    """The configuration to return to if the present one does harm."""
    usual: HealthReading
    """How the run did before the change."""
    verify: float
    """For how many seconds the change is to be watched; 0 once that is over."""
    is_strict: bool = False


def facts_about(config: Config) -> dict[str, Any]:
    """Return the fields of a Version that describe its configuration."""
    return {
        "schema_version": type(config).schema_version,
        "fingerprint": config.fingerprint(),
        "values": config.public(),
        "sources": config.provenance(),
    }
