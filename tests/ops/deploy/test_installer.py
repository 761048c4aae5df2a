"""The decisions of `install.sh`, in a temporary folder and with stand-ins for systemd.

tests/systems/services/ runs it under a real one.
"""

import subprocess
import sys
from dataclasses import replace

import pytest

from streamweave_lab.ops.deploy.folder import write_files
from streamweave_lab.ops.deploy.installer import with_installer
from streamweave_lab.ops.deploy.unit import Systemd
from tests.ops.deploy.deployed import FILE, deployed

pytestmark = [pytest.mark.systems, pytest.mark.skipif(sys.platform != "linux", reason="only Linux has systemd")]

STAND_INS = {
    "systemctl": 'case $* in *LoadState*) echo not-found;; *Result*) echo "$RESULT";; esac',
    "journalctl": "echo the reason",
    "id": "echo 0",
    **dict.fromkeys(("systemd-run", "systemd-sysusers", "sleep", "chown"), ""),
}


@pytest.fixture
def etc(tmp_path):
    folder = tmp_path / "etc/streamweave/plant"
    write_files(folder, {"sink.password": "hush", "environment": "REGION=north\n"})
    (tmp_path / "etc/systemd/system").mkdir(parents=True)
    return folder


@pytest.fixture
def install(tmp_path, etc):
    programs = tmp_path / "bin"
    scripts = {name: f"#!/bin/sh\n{code}\n" for name, code in (STAND_INS | {"lab": "", "python": ""}).items()}
    for program in write_files(programs, scripts):
        program.chmod(0o755)

    def install(*options, config=FILE, result="success"):
        deployment = replace(deployed(tmp_path, config), variables={"REGION": True, "DEBUG": False})
        files = with_installer(Systemd(deployment, "/opt/bin/lab"), tmp_path / "the unit")
        script = files["install.sh"].replace("/opt/bin/", "@PROGRAMS@/")
        for place in ("/etc/", "/opt/", "/run/", "/var/lib/"):
            script = script.replace(place, f"@ROOT@{place}")
        script = script.replace("@ROOT@", str(tmp_path)).replace("@PROGRAMS@", str(programs))
        write_files(tmp_path / "the unit", files | {"install.sh": script})
        environ = {"PATH": f"{programs}:/usr/bin:/bin", "RESULT": result}
        command = ["sh", "the unit/install.sh", *options]
        return subprocess.run(command, cwd=tmp_path, env=environ, capture_output=True, text=True, check=False)

    return install


def test_the_token_is_made_once_and_the_last_line_attaches_with_it(install, etc):
    assert install().stdout.endswith(f'sw.attach("http://127.0.0.1:9464", token_file="{etc}/token")\n')
    token = (etc / "token").read_text()
    assert install().returncode == 0
    assert ((etc / "token").read_text(), len(token)) == (token, 64)
    assert [(etc / name).stat().st_mode & 0o007 for name in ("token", "sink.password", "environment")] == [0, 0, 0]


def test_all_that_is_missing_is_named_before_anything_changes(install, etc, tmp_path):
    for file in etc.iterdir():
        file.unlink()
    done = install()
    assert done.returncode == 1
    assert [name in done.stderr for name in ("sink.password", "REGION", "DEBUG")] == [True, True, False]
    assert not any(path.is_file() for path in (tmp_path / "etc").rglob("*"))


EDITED, NEWER = FILE.replace("60", "61"), FILE.replace("60", "62")


@pytest.mark.parametrize(
    ("in_etc", "shipped", "options", "code", "expected"),
    [
        (FILE, NEWER, [], 0, NEWER),
        (EDITED, FILE, [], 0, EDITED),
        (EDITED, NEWER, [], 1, EDITED),
        (EDITED, NEWER, ["--keep-config"], 0, EDITED),
        (EDITED, NEWER, ["--replace-config"], 0, NEWER),
    ],
)
def test_an_edited_configuration_is_replaced_only_on_request(install, etc, in_etc, shipped, options, code, expected):
    install()
    (etc / "plant.toml").write_text(in_etc)
    assert install(*options, config=shipped).returncode == code
    assert (etc / "plant.toml").read_text() == expected


def test_a_failed_start_shows_the_log(install):
    done = install(result="exit-code")
    assert (done.returncode, "the reason" in done.stderr, "sw.attach" in done.stdout) == (1, True, False)
