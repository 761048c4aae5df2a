"""Settings come from files, the environment and secrets: which overrides which, and which are refused."""

from collections.abc import Mapping
from pathlib import Path
from typing import ClassVar

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import BaseModel, Field, SecretStr

from streamweave_lab import Config, live
from streamweave_lab.config.sources import only_in_files
from streamweave_lab.errors import ConfigError
from tests.messages import mentions, wording


class SinkConfig(BaseModel):
    path: str = "out"
    rows: int = 1
    token: SecretStr | None = None


class FlightsConfig(Config):
    speed: float = live(3600.0, gt=0)
    month: int = Field(1, ge=1, le=12)
    carriers: list[str] = Field([])
    until: float | None = 5.0
    sink: SinkConfig = SinkConfig(path="board")
    spare: SinkConfig | None = None


def written(tmp_path: Path, text: str, name: str = "flights.toml") -> Path:
    path = tmp_path / name
    path.write_text(text, encoding="utf-8")
    return path


def load(tmp_path: Path, text: str, environ: Mapping[str, str] | None = None) -> FlightsConfig:
    return FlightsConfig.load(written(tmp_path, "schema_version = 1\n" + text), environ=environ or {})


def problems(path: Path | None, environ: Mapping[str, str] | None = None) -> tuple[str, ...]:
    with pytest.raises(ConfigError) as caught:
        FlightsConfig.load(path, environ=environ or {})
    return caught.value.problems


def test_without_file_and_environment_the_defaults_are_used():
    assert FlightsConfig.load(environ={}) == FlightsConfig()


def test_the_environment_overrides_the_file_and_the_file_overrides_the_defaults(tmp_path):
    config = load(tmp_path, "speed = 60\nmonth = 2", {"STREAMWEAVE_MONTH": "3"})
    assert (config.speed, config.month, config.carriers) == (60.0, 3, [])
    assert config.provenance() == {
        "speed": "file flights.toml",
        "month": "environment STREAMWEAVE_MONTH",
        "carriers": "default",
        "until": "default",
        "sink.path": "default",
        "sink.rows": "default",
        "sink.token": "default",
        "spare": "default",
    }


def test_a_json_file_gives_the_same_config_as_a_toml_file(tmp_path):
    path = written(tmp_path, '{"schema_version": 1, "speed": 60, "sink": {"rows": 7}}', "flights.json")
    assert FlightsConfig.load(path, environ={}) == load(tmp_path, "speed = 60\n[sink]\nrows = 7")


def test_a_partly_set_section_keeps_the_rest_of_its_default(tmp_path):
    config = load(tmp_path, "[sink]\nrows = 7", {"STREAMWEAVE_SPARE__PATH": "b"})
    assert (config.sink.path, config.sink.rows) == ("board", 7)
    assert config.spare == SinkConfig(path="b")
    assert config.provenance()["spare.path"] == "environment STREAMWEAVE_SPARE__PATH"


def test_a_nested_field_is_set_from_the_environment():
    config = FlightsConfig.load(environ={"STREAMWEAVE_SINK__ROWS": "9"})
    assert config.sink == SinkConfig(path="board", rows=9)


def test_variables_hold_lists_tables_and_null_as_json_but_texts_unquoted():
    config = FlightsConfig.load(
        environ={
            "STREAMWEAVE_CARRIERS": '["AA", "UA"]',
            "STREAMWEAVE_UNTIL": "null",
            "STREAMWEAVE_SINK__PATH": "[not json]",
        }
    )
    assert (config.carriers, config.until, config.sink.path) == (["AA", "UA"], None, "[not json]")


def test_an_unknown_key_names_the_nearest_one_and_the_file(tmp_path):
    path = written(tmp_path, "schema_version = 1\nspede = 3\n[sink]\npaht = 'b'")
    assert problems(path) == (
        wording("spede is not a setting"),
        wording("sink.paht is not a setting"),
    )


def test_a_bad_value_names_the_field_the_value_the_limit_and_the_place(tmp_path):
    path = written(tmp_path, "schema_version = 1\nspeed = -3")
    assert problems(path) == (wording("speed -3 in a file"),)
    assert problems(None, {"STREAMWEAVE_MONTH": "13"}) == (wording("month in STREAMWEAVE_MONTH"),)


def test_the_problems_of_all_sources_are_reported_together(tmp_path):
    path = written(tmp_path, "schema_version = 1\nspeed = -3\nspede = 3")
    assert problems(path, {"STREAMWEAVE_MONTH": "13"}) == (
        wording("spede is not a setting"),
        wording("speed -3 in a file"),
        wording("month in STREAMWEAVE_MONTH"),
    )


def test_a_misspelt_variable_is_refused_but_one_of_another_program_is_not():
    assert problems(None, {"STREAMWEAVE_SINK__ROW": "9", "STREAMWEAVE_SPEEED": "2"}) == (
        wording("STREAMWEAVE_SINK__ROW is not a setting"),
        wording("STREAMWEAVE_SPEEED is not a setting"),
    )
    assert FlightsConfig.load(environ={"STREAMWEAVE_LOG": "debug", "STREAMWEAVE_PORT": "tcp://10.0.0.1"})


def test_fields_do_not_read_the_variables_of_the_process_itself(tmp_path):
    class Named(Config):
        token: SecretStr | None = None
        log: str = "here"
        tokens: int = 3

    written(tmp_path, "of-the-server", "token")
    environ = {"STREAMWEAVE_TOKEN_FILE": str(tmp_path / "token"), "STREAMWEAVE_LOG": "debug"}
    remedy = ", which the process itself uses; set it in a file, or give the field another name, such as my_"
    with pytest.raises(ConfigError) as refused:  # instead of silently using a default
        Named.load(environ=environ)
    assert refused.value.problems == (
        wording("a field named log", remedy=remedy),
        wording("a field named token", remedy=remedy),
    )
    path = written(tmp_path, 'schema_version = 1\ntoken = "mine"\nlog = "there"')
    read = Named.load(path, environ={"STREAMWEAVE_TOKEN": "of-the-server", "STREAMWEAVE_LOG": "x"})
    assert read == Named(token=SecretStr("mine"), log="there")
    assert Named.load(environ={"STREAMWEAVE_TOKENS": "4"}) == Named(tokens=4)
    assert [note.partition(":")[0] for note in only_in_files(Named)] == ["token", "log"]


@pytest.mark.parametrize(
    ("name", "text", "problem"),
    [
        ("a.toml", "speed = ", wording("a TOML document ends too early")),
        (
            "a.yaml",
            "speed: 1",
            wording("a .yaml configuration"),
        ),
        ("a.json", "[1]", wording("JSON must hold an object")),
        ("a.json", '{"speed": 1, "speed": 2}', wording("speed appears twice in JSON")),
        ("a.toml", "schema_version = true", wording("schema_version True")),
    ],
)
def test_an_invalid_file_is_refused(tmp_path, name, text, problem):
    path = written(tmp_path, text, name)
    assert problems(path) == (problem,)


def test_a_file_needs_a_schema_version_only_once_its_class_has_a_second(tmp_path):
    class Second(FlightsConfig):
        schema_version: ClassVar[int] = 2

    path = written(tmp_path, "speed = 1", "a.toml")
    assert FlightsConfig.load(path, environ={}).speed == 1
    with pytest.raises(ConfigError) as caught:
        Second.load(path, environ={})
    assert caught.value.problems == (wording("a.toml needs schema_version"),)


def test_a_missing_file_is_refused(tmp_path):
    with pytest.raises(ConfigError) as caught:
        FlightsConfig.load(tmp_path / "none.toml", environ={})
    assert caught.value.source == str(tmp_path / "none.toml")
    assert mentions(caught.value.problems[0], "none.toml is missing")


def test_a_reload_reads_the_file_and_environment_again_and_keeps_changes_made_at_run_time(tmp_path):
    environ = {"STREAMWEAVE_MONTH": "2"}
    path = written(tmp_path, "schema_version = 1\nspeed = 60\nuntil = 1")
    config = FlightsConfig.load(path, environ=environ).changed(until=7)
    path.write_text("schema_version = 1\nspeed = 30\nuntil = 2")
    environ["STREAMWEAVE_MONTH"] = "4"
    again = config.reread()
    assert (again.speed, again.month, again.until) == (30.0, 4, 7.0)
    assert again.provenance()["until"] == "runtime"
    assert config.speed == 60.0


def test_a_reload_of_an_invalid_file_is_refused_and_the_old_value_stays(tmp_path):
    config = load(tmp_path, "speed = 60")
    written(tmp_path, "schema_version = 1\nspeed = 0")
    with pytest.raises(ConfigError, match=wording("speed 0 in a file")):
        config.reread()
    assert config.speed == 60.0


def test_a_secret_is_read_from_the_file_that_the_configuration_names(tmp_path):
    written(tmp_path, "hush\n", "token")
    config = load(tmp_path, "[sink]\ntoken_file = 'token'")
    assert config.sink.token == SecretStr("hush")
    assert config.provenance()["sink.token"] == wording("secret file named in flights.toml")


def test_a_secret_is_read_from_the_file_that_a_variable_names(tmp_path):
    secret = written(tmp_path, "hush", "token")
    config = FlightsConfig.load(environ={"STREAMWEAVE_SINK__TOKEN_FILE": str(secret)})
    assert config.sink.token == SecretStr("hush")
    assert config.provenance()["sink.token"] == wording("a secret file named by a variable")


def test_a_secret_is_read_from_the_credentials_of_systemd(tmp_path):
    written(tmp_path, "hush", "sink.token")
    environ = {"CREDENTIALS_DIRECTORY": str(tmp_path)}
    assert FlightsConfig.load(environ=environ).sink.token == SecretStr("hush")
    environ["STREAMWEAVE_SINK__TOKEN"] = "nearer"
    assert FlightsConfig.load(environ=environ).sink.token == SecretStr("nearer")


def test_a_secret_and_its_file_together_are_refused(tmp_path):
    path = written(tmp_path, "schema_version = 1\n[sink]\ntoken = 'a'\ntoken_file = 'b'")
    assert problems(path) == (wording("a token and its file"),)
    assert problems(None, {"STREAMWEAVE_SINK__TOKEN": "a", "STREAMWEAVE_SINK__TOKEN_FILE": "b"}) == (
        wording("a token and a variable for its file"),
    )


def test_a_secret_file_that_cannot_be_read_is_named(tmp_path):
    path = written(tmp_path, "schema_version = 1\n[sink]\ntoken_file = './none'")
    (problem,) = problems(path)
    reason = "No such file or directory, named in flights.toml"
    assert mentions(problem, "the token's secret file cannot be read", path=tmp_path / "none", reason=reason)


def test_a_required_secret_that_cannot_be_read_is_one_problem(tmp_path):
    class Plant(Config):
        key: SecretStr

    with pytest.raises(ConfigError) as refused:
        Plant.load(environ={"STREAMWEAVE_KEY_FILE": str(tmp_path / "none")})
    reason = "No such file or directory, named by STREAMWEAVE_KEY_FILE"
    (problem,) = refused.value.problems
    assert problem == wording("the secret file of key cannot be read", path=tmp_path / "none", reason=reason)


def test_a_secret_written_instead_of_the_path_of_its_file_is_not_shown(tmp_path):
    path = written(tmp_path, "schema_version = 1\n[sink]\ntoken_file = 'hush'")
    (problem,) = problems(path)
    assert mentions(problem, "the token's secret file is missing")


def test_a_list_instead_of_a_section_with_secrets_is_not_shown(tmp_path):
    path = written(tmp_path, "schema_version = 1\n[[sink]]\ntoken = 'hush'")
    assert problems(path) == (wording("sink is a secret section"),)


def test_control_characters_in_a_key_are_shown_as_escapes(tmp_path):
    path = written(tmp_path, 'schema_version = 1\n"\\u001b[2Jspeed" = 1')
    assert mentions(problems(path)[0], "\\x1b[2Jspeed: is not a known setting, in flights.toml")


def test_only_a_secret_can_be_read_from_a_file_of_its_own(tmp_path):
    path = written(tmp_path, "schema_version = 1\n[sink]\npath_file = 'a'")
    assert problems(path) == (wording("sink.path_file is not a setting"),)


NUMBERS = st.none() | st.integers(1, 12)


@given(NUMBERS, NUMBERS, NUMBERS)
def test_the_last_source_that_has_a_value_wins(tmp_path_factory, in_file, in_environment, at_run_time):
    path = written(
        tmp_path_factory.mktemp("config"), "schema_version = 1\n" + (f"month = {in_file}" if in_file else "")
    )
    environ = {"STREAMWEAVE_MONTH": str(in_environment)} if in_environment else {}
    config = FlightsConfig.load(path, environ=environ)
    config = config.changed(month=at_run_time) if at_run_time else config
    expected = [
        (at_run_time, "runtime"),
        (in_environment, "environment STREAMWEAVE_MONTH"),
        (in_file, "file flights.toml"),
        (1, "default"),
    ]
    assert (config.month, config.provenance()["month"]) == next(pair for pair in expected if pair[0])
