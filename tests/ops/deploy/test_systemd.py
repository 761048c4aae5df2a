"""Units, checked with systemd-analyze."""

import configparser
import os
import re
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from click import UsageError

from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.errors import ConfigError
from streamweave_lab.ops.deploy.unit import Systemd, unit, units
from tests.messages import wording
from tests.ops.deploy.deployed import deployed

ANALYZE = "systemd-analyze"
needs_systemd = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has systemd")


@pytest.fixture
def asked(tmp_path):
    return Systemd(deployed(tmp_path, drain=40, checkpoint=20, margin=5), "/usr/bin/true", 252)


def service(text):
    """Return the section [Service], with the values of each key."""
    found: dict[str, list[str]] = {}
    for line in text.partition("[Service]")[2].partition("[Install]")[0].splitlines():
        if line and not line.startswith("#"):
            key, _, value = line.partition("=")
            found.setdefault(key, []).append(value)
    return found


def verified(path, **environ):
    """Return the exit code, output and complaints of `systemd-analyze verify`."""
    said = subprocess.run(
        [ANALYZE, "verify", str(path)], capture_output=True, text=True, check=False, timeout=120,
        env={**os.environ, **environ},
    )  # fmt: skip
    return said.returncode, said.stdout, said.stderr


@pytest.mark.systems
@needs_systemd
def test_systemd_accepts_the_unit(asked, tmp_path):
    path = tmp_path / "plant.service"
    path.write_text(unit(asked))
    assert verified(path) == (0, "", "")


@pytest.mark.systems
@needs_systemd
def test_systemd_rates_the_unit_as_secure(asked, tmp_path):
    path = tmp_path / "plant.service"
    path.write_text(unit(asked))
    command = [ANALYZE, "security", "--offline=true", "--no-pager", "--threshold=20", str(path)]
    said = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)
    assert said.returncode == 0, said.stdout  # 2.0 of 10 is the most that is let pass
    assert re.search(r"Overall exposure level for plant.service: 1\.\d OK", said.stdout)


def test_a_unit_can_suspend_on_sigterm(asked):
    (command,) = service(unit(asked))["ExecStart"]
    assert "--on-term" not in command
    suspending = replace(asked, deployment=replace(asked.deployment, on_term="suspend"))
    (command,) = service(unit(suspending))["ExecStart"]
    assert "--drain-timeout 40 --on-term suspend" in command


@pytest.mark.parametrize("version", [252, 257])
def test_a_reload_copies_the_secrets_before_it_sends_its_one_signal(asked, version):
    found = service(unit(replace(asked, version=version)))
    assert found["Type"] == ["notify"]
    copy, signal = found["ExecReload"]
    assert copy in found["ExecStartPre"]
    assert "kill -HUP $$MAINPID" in signal


def test_a_systemd_that_cannot_restrict_the_service_is_refused(asked):
    with pytest.raises(ConfigError, match=wording("systemd is too old")):
        replace(asked, version=246)


def test_the_timeout_for_stopping_is_the_grace_period(asked):
    assert service(unit(asked))["TimeoutStopSec"] == ["66"]
    with pytest.raises(ConfigError, match=wording("a grace period of 65 s is too short")):
        replace(asked, grace=65)


def test_the_exit_code_decides_about_a_restart(asked):
    found = service(unit(asked))
    assert found["Restart"] == ["on-failure"]  # not after 0: drained, suspended, come to its end
    assert found["RestartPreventExitStatus"] == [f"{UsageError.exit_code} {Exit.DROPPED:d} {Exit.BAD_CONFIG:d}"]
    assert found["RestartForceExitStatus"] == [f"{Exit.TRY_AGAIN:d}"]
    assert found["WatchdogSec"] == ["60"]
    assert "WatchdogSec" not in service(unit(replace(asked, watchdog=0)))


def test_secrets_are_copied_and_state_has_a_folder(asked):
    found = service(unit(asked))
    assert found["ExecStartPre"][0].endswith(" /etc/streamweave/plant/token /etc/streamweave/plant/sink.password")
    assert "STREAMWEAVE_SINK__PASSWORD_FILE=%t/streamweave/plant/secrets/sink.password" in found["Environment"]
    assert found["StateDirectory"] == ["streamweave/plant"]
    assert "--checkpoint %S/streamweave/plant/checkpoints" in found["ExecStart"][0]


def test_the_configuration_file_is_written_next_to_the_unit(asked):
    assert sorted(units(asked)) == ["plant.service", "plant.toml"]
    assert "--config /etc/streamweave/plant/plant.toml" in unit(asked)


def test_homes_are_hidden_unless_the_program_is_in_one(asked):
    assert service(unit(asked))["ProtectHome"] == ["yes"]
    at_home = replace(asked, executable="/home/anna/.venv/bin/streamweave-lab")
    assert service(unit(at_home))["ProtectHome"] == ["read-only"]


def test_variables_and_specifiers_are_escaped(asked):
    """systemd replaces variables only in arguments, so `$` is not escaped in the program's path."""
    deployed = replace(asked.deployment, target="/srv/$x/100%S.py:graph")
    odd = replace(asked, deployment=deployed, executable="/opt/100% $HOME/bin/x", working_directory="/opt/50%")
    found = service(unit(odd))
    assert found["ExecStart"][0].startswith("'/opt/100%% $HOME/bin/x' run /srv/$$x/100%%S.py:graph --serve ")
    assert found["WorkingDirectory"] == ["/opt/50%%"]
    assert "PYTHONPATH=/opt/50%%" in found["Environment"]


ODD = ["it's", 'say "x"', "a\\b\\", "100%n", "$HOME", "two\nlines\tand a tab", "with ; semicolons ;", "ü €", "\x1b[31m"]


def as_systemd_shows(text):
    """Return the text as `systemd-analyze` quotes it in a command line."""
    for letter, shown in {"\\": "\\\\", "$": "\\$\\$", '"': '\\"', "\n": "\\n", "\t": "\\t", "\x1b": "\\033"}.items():
        text = text.replace(letter, shown)
    return text


@pytest.mark.one_case_in(3)
@pytest.mark.systems
@needs_systemd
@pytest.mark.parametrize("odd", ODD)
def test_systemd_reads_unusual_text_unchanged(asked, tmp_path, odd):
    folder = f"/srv/{odd}/x" if odd.isprintable() else None
    deployed = replace(asked.deployment, graph=odd, target=f"/srv/{odd}.py:graph")
    path = tmp_path / "plant.service"
    path.write_text(unit(replace(asked, deployment=deployed, working_directory=folder)))
    assert verified(path) == (0, "", "")
    _, said, _ = verified(path, SYSTEMD_LOG_LEVEL="debug")
    (command,) = (line for line in said.splitlines() if "Command Line: /usr/bin/true" in line)
    assert f"/srv/{as_systemd_shows(odd)}.py:graph" in command
    assert " --serve 127.0.0.1:9464 --checkpoint /var/lib/streamweave/plant/checkpoints " in command
    if folder:
        assert f"\tWorkingDirectory: {folder}\n" in said
        assert f"\tEnvironment: PYTHONPATH={folder}\n" in said


@pytest.mark.systems
@needs_systemd
def test_a_program_with_quotes_in_its_path_is_started_by_env(asked, tmp_path):
    path = tmp_path / "plant.service"
    path.write_text(unit(replace(asked, executable='/opt/it\'s "here"/bin/x')))
    assert """ExecStart=/usr/bin/env "/opt/it's \\"here\\"/bin/x" run plant.app:graph""" in path.read_text()
    assert verified(path) == (0, "", "")


@pytest.mark.parametrize("folder", ["/srv/ends with a space ", "/srv/ends\\", "/srv/a\nb", "srv", "/srv/\udcff", ""])
def test_a_folder_that_a_unit_cannot_name_is_refused(asked, folder):
    with pytest.raises(ConfigError, match="working directory"):
        replace(asked, working_directory=folder)


def test_an_ipv6_address_is_in_brackets(asked):
    assert "--serve '[::1]:9464' " in unit(replace(asked, host="::1"))


def test_a_file_name_with_a_line_break_is_refused(asked):
    config = replace(asked.deployment.config, name="a\nExecStartPre=evil.toml")
    with pytest.raises(ConfigError, match=wording("the configuration file needs an absolute path")):
        replace(asked, deployment=replace(asked.deployment, config=config))


@pytest.mark.parametrize("executable", ["bin/streamweave-lab", "/bin/x\nExecStartPre=/bin/evil", ""])
def test_an_invalid_path_of_the_program_is_refused(asked, executable):
    with pytest.raises(ConfigError, match=wording("must be an absolute path")):
        replace(asked, executable=executable)


@pytest.mark.parametrize("name", ["a b", "../up", ".hidden", "-dash", "x" * 201, "a\nb", "a%n"])
def test_an_invalid_name_of_a_unit_is_refused(asked, name):
    with pytest.raises(ConfigError, match=wording("give one with --name")):
        replace(asked, deployment=replace(asked.deployment, name=name))


def test_a_relative_path_without_a_working_directory_is_refused(asked):
    with pytest.raises(ConfigError, match=wording("a unit needs a path from the root")):
        replace(asked, deployment=replace(asked.deployment, target="plant.py:graph"))


def test_the_unit_is_valid_ini(asked):
    reader = configparser.ConfigParser(strict=False, interpolation=None)
    reader.read_string(unit(asked))
    assert reader["Install"]["wantedby"] == "multi-user.target"


@pytest.mark.parametrize("place", ["/tmp/x", "/var/tmp"])
def test_a_temporary_folder_is_refused(asked, place):
    with pytest.raises(ConfigError, match=wording("PrivateTmp=yes does not see; move it to /opt")):
        replace(asked, working_directory=place)


def test_restarts_never_end_and_their_pauses_grow(asked):
    text = unit(replace(asked, version=254))
    assert "\nStartLimitIntervalSec=0\n" in text
    assert "\nRestartSteps=6\nRestartMaxDelaySec=120\n" in text
    assert "RestartSteps" not in unit(asked)


@pytest.mark.parametrize("name", ["users", "root", "1", "a.b", "x" * 200])
def test_the_user_has_a_valid_name_that_the_system_does_not_use(asked, name):
    (user,) = service(unit(replace(asked, deployment=replace(asked.deployment, name=name))))["User"]
    assert re.fullmatch(r"sw-[\w-]{1,28}", user)


def test_workers_need_a_bundle_with_their_libraries(asked, tmp_path):
    bundled = replace(asked.deployment, bundle=tmp_path)
    with pytest.raises(ConfigError, match="--extra cluster"):
        replace(asked, deployment=bundled, workers=2)
    assert "--workers 2" in unit(replace(asked, deployment=replace(bundled, extras=("cluster",)), workers=2))


def reading(asked, path):
    return replace(asked, deployment=replace(asked.deployment, inputs={Path(path): "the source log"}))


@pytest.mark.parametrize(
    ("path", "mount"),
    [
        ("/home/ada/data/*/*.log", "/home/ada/data"),
        ("/home/ada/data/app.log", "/home/ada/data"),
        ("/home/ada/app.log", "/home/ada/app.log"),
        ("/var/tmp/inbox/app.log", "/var/tmp/inbox"),
    ],
)
def test_an_input_in_a_hidden_folder_is_mounted_and_named(asked, path, mount):
    found = service(unit(reading(asked, path)))
    assert (found["ProtectHome"], found["BindReadOnlyPaths"]) == (["tmpfs"], [f"-{mount}"])
    assert any(mount in note for note in reading(asked, path).notes())


def test_code_that_finds_its_input_by_the_home_folder_gets_the_same_one(asked, monkeypatch):
    monkeypatch.setenv("HOME", "/home/ada")
    found = service(unit(reading(asked, "~/data/*.log")))
    assert {"HOME=/home/ada", "XDG_CACHE_HOME=/var/cache/streamweave/plant"} <= {*found["Environment"]}
    assert found["BindPaths"] == ["/var/cache/streamweave/plant:/home/ada/.cache"]
    assert "BindPaths" not in service(unit(reading(asked, "~/.cache/data/*.log")))  # it would hide the input


def test_the_home_folder_is_one_that_systemd_makes_writable(asked):
    found = service(unit(asked))
    assert f"HOME=/var/cache/{found['CacheDirectory'][0]}" in found["Environment"]


@pytest.mark.parametrize("path", ["app.log", "/tmp/*.log", "/home/ada", "/home/*/app.log", "/home/ada/a\nb"])
def test_an_input_that_the_service_could_not_see_is_refused(asked, path):
    with pytest.raises(ConfigError, match="the source log"):
        reading(asked, path)


@pytest.mark.systems
@needs_systemd
def test_systemd_reads_an_unusual_mount_unchanged(asked, tmp_path):
    folder = """/home/ada/it's "50%" a:b\\c"""
    path = tmp_path / "plant.service"
    path.write_text(unit(reading(asked, f"{folder}/*.log")))
    assert f"BindReadOnlyPaths: -{folder}:{folder}:rbind" in verified(path, SYSTEMD_LOG_LEVEL="debug")[1]
