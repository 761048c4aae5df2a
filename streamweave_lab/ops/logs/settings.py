"""The settings of a service's log, which can be given in two ways.

They are a LogSettings section of the service's configuration, or one line of text in the environment variable
STREAMWEAVE_LOG (or the option --log), which overrides that section. A *profile* is a set of field names, and *items*
are the user's data that flows through a run. A setting declared with `live` can change while the run goes on.
"""

from __future__ import annotations

from pathlib import Path
from typing import ClassVar, Literal, get_args

from pydantic import BaseModel, ConfigDict, Field, ValidationError

from streamweave_lab.config.model import Config, live
from streamweave_lab.errors import ConfigError
from streamweave_lab.ops.logs.records import PROFILES

VARIABLE = "STREAMWEAVE_LOG"

Level = Literal["debug", "info", "warning", "error"]
Profile = Literal["default", "ecs", "otel"]
LEVELS: tuple[Level, ...] = get_args(Level)


class LogSettings(BaseModel):
    """The log of a service, as a section of its configuration: `log: sw.LogSettings = sw.LogSettings()`.

    Then `[log] level = "warning"` in the file, or STREAMWEAVE_LOG__LEVEL=warning, sets the level, and a reload changes
    it.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    goes_before: ClassVar[tuple[str, ...]] = (VARIABLE, "--log")
    """The variable that overrides this whole section, and the option that sets the variable."""

    level: Literal["off", "debug", "info", "warning", "error"] = live(
        "info", description="the lowest level that is written; off: nothing"
    )
    profile: Profile = Field(default="default", description="the names of fields: our own, of ECS, of OpenTelemetry")
    items: bool = Field(default=False, description="write items too, as far as the graph's redact allows")
    path: Path | None = Field(
        default=None, description="the file to append to; by default standard error, unless that is a terminal"
    )


def parse_settings(text: str, source: str = f"environment {VARIABLE}") -> LogSettings:
    """Return the settings in a text like STREAMWEAVE_LOG: LEVEL[,PROFILE][,items][:PATH].

    Such as "warning,ecs:/var/log/weave.jsonl", or "off". `source` tells errors where the text came from.

    Raises: ConfigError.
    """
    options, _, path = text.partition(":")
    level, *words = (word.strip() for word in options.split(","))
    profiles = [word for word in words if word in PROFILES]
    unknown = [word for word in words if word not in (*PROFILES, "items")]
    if level not in ("", "off", *LEVELS):
        raise _config_error(source, text, f"{level!r} is not a level; use one of off, {', '.join(LEVELS)}")
    if unknown or len(profiles) > 1:
        what = f"{unknown[0]!r} is unknown" if unknown else "there are two profiles"
        raise _config_error(source, text, f"{what}; after the level, use one of {', '.join(PROFILES)}, and items")
    try:
        return LogSettings.model_validate(
            {
                "level": level or "off",
                "profile": profiles[0] if profiles else "default",
                "items": "items" in words,
                "path": path or None,
            }
        )
    except ValidationError as error:
        raise _config_error(source, text, str(error.errors()[0]["msg"])) from None


def find_settings(config: Config | None) -> LogSettings | None:
    """Return the log section of a configuration; None if it has none."""
    if config is None:
        return None
    values = (getattr(config, name) for name in type(config).model_fields)
    return next((value for value in values if isinstance(value, LogSettings)), None)


def _config_error(source: str, text: str, problem: str) -> ConfigError:
    return ConfigError(source, (f"{text!r}: {problem}",))
