"""Older files are migrated to the present schema, one version at a time; newer ones are refused."""

from typing import Any, ClassVar

import pytest

from streamweave_lab import Config, live
from streamweave_lab.config.migrations import Migration
from streamweave_lab.errors import ConfigError
from tests.messages import mentions, wording


def pace_became_speed(values: dict[str, Any]) -> dict[str, Any]:
    return {"speed" if key == "pace" else key: value for key, value in values.items()}


def hours_became_seconds(values: dict[str, Any]) -> dict[str, Any]:
    values["speed"] *= 3600
    return values


class FlightsConfig(Config):
    schema_version = 3
    migrations: ClassVar[dict[int, Migration]] = {1: pace_became_speed, 2: hours_became_seconds}

    speed: float = live(3600.0)


def loaded(tmp_path, text: str, kind: type[Config] = FlightsConfig) -> Any:
    path = tmp_path / "flights.toml"
    path.write_text(text)
    return kind.load(path, environ={})


def refused(tmp_path, text: str, kind: type[Config] = FlightsConfig) -> str:
    with pytest.raises(ConfigError) as caught:
        loaded(tmp_path, text, kind)
    return caught.value.problems[0]


def test_a_file_of_the_first_version_runs_through_all_migrations(tmp_path):
    assert loaded(tmp_path, "schema_version = 1\npace = 2").speed == 7200.0


def test_a_file_runs_only_through_the_migrations_it_needs(tmp_path):
    assert loaded(tmp_path, "schema_version = 2\nspeed = 2").speed == 7200.0
    assert loaded(tmp_path, "schema_version = 3\nspeed = 2").speed == 2.0


def test_a_newer_file_is_refused_with_the_package_to_install(tmp_path, monkeypatch):
    monkeypatch.setattr(FlightsConfig, "__module__", "pydantic.settings")
    assert refused(tmp_path, "schema_version = 4\nspeed = 2") == wording("a newer schema_version")


def test_no_package_is_suggested_for_a_config_in_the_users_own_module(tmp_path, monkeypatch):
    for own in ("s", "pydantic_"):
        monkeypatch.setattr(FlightsConfig, "__module__", own)
        assert mentions(refused(tmp_path, "schema_version = 4"), "a newer package of FlightsConfig is needed", own=own)


def test_a_newer_file_in_a_notebook_needs_a_newer_definition(tmp_path, monkeypatch):
    monkeypatch.setattr(FlightsConfig, "__module__", "__main__")
    assert mentions(refused(tmp_path, "schema_version = 4"), "a newer FlightsConfig is needed")


def test_a_missing_migration_is_named(tmp_path):
    class Gap(Config):
        schema_version = 3
        migrations: ClassVar[dict[int, Migration]] = {1: pace_became_speed}

    assert refused(tmp_path, "schema_version = 1", Gap) == wording("no migration from 2 to 3")


def test_a_failed_migration_is_named_with_its_error(tmp_path):
    assert refused(tmp_path, "schema_version = 2\nspede = 2") == wording("the migration from 2 to 3 failed")


def test_a_migration_that_returns_none_is_named(tmp_path):
    class Forgetful(Config):
        schema_version = 2
        migrations: ClassVar[dict[int, Any]] = {1: lambda values: None}

    assert mentions(refused(tmp_path, "schema_version = 1", Forgetful), "the migration from 1 to 2 returned None")


def test_a_failed_migration_shows_no_part_of_a_password_that_begins_with_another_value(tmp_path):
    def failing(values: dict[str, Any]) -> dict[str, Any]:
        raise ValueError(f"cannot use {values['password']}")

    class Login(Config):
        schema_version = 2
        migrations: ClassVar[dict[int, Migration]] = {1: failing}

    problem = refused(tmp_path, 'schema_version = 1\nuser = "admin"\npassword = "admin123"', Login)
    assert "cannot use" in problem
    assert "123" not in problem
