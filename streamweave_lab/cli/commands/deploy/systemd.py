"""The command `deploy systemd`: its options, and the steps that it prints.

`ops/deploy/` makes the unit.
"""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import click

from streamweave_lab.cli.commands.deploy.common import (
    advise,
    load_deployment,
    service_options,
    target_options,
    write,
)
from streamweave_lab.cli.options import WholeSeconds


@click.command()
@target_options
@service_options
@click.option(
    "--executable",
    type=click.Path(path_type=Path),
    help="The path of streamweave-lab on the target machine; default: this one.",
)
@click.option("--working-directory", help="The folder with the module or file of the graph.")
@click.option("--host", default="127.0.0.1", show_default=True, help="The address to serve on.")
@click.option(
    "--watchdog",
    type=WholeSeconds(0),
    default=60,
    show_default=True,
    metavar="SECONDS",
    help="Restart if the event loop does not answer for this long; 0: never.",
)
@click.option(
    "--workers", type=click.IntRange(1), metavar="N", help="Run the graph on N worker processes. This implies --sqlite."
)
@click.option(
    "--shards",
    type=click.IntRange(1),
    metavar="N",
    help="With --workers: among how many shards to divide the graph; default: 16, or as before.",
)
@click.option("--sqlite", is_flag=True, help="Keep the state in a SQLite file instead of a folder, as workers do.")
@click.option("--systemd-version", type=int, help="The version on the target machine; default: this machine's, or 253.")
def systemd(target: str, folder: Path, executable: Path | None, systemd_version: int | None, **options: Any) -> None:
    """Write a systemd unit, and the script that installs it.

    GRAPH is a folder that `bundle` has written. It may also be module:graph or file.py:graph, if you install the code
    and its libraries yourself.
    """
    from streamweave_lab.ops.deploy.installer import with_installer
    from streamweave_lab.ops.deploy.unit import USUAL_VERSION, Systemd

    if sys.platform == "win32":
        raise click.UsageError("Windows has no systemd, and a unit needs the paths of Linux; write it there or in WSL")
    version = systemd_version or _local_systemd_version() or USUAL_VERSION
    deployment, options = load_deployment(target, options, pre_stop=0)
    if deployment.bundle:
        if executable or options["working_directory"]:
            raise click.UsageError("a bundle is installed in /opt; leave out --executable and --working-directory")
        options["working_directory"] = f"/opt/streamweave/{deployment.name}/app"
        executable = Path(options["working_directory"], ".venv/bin/streamweave-lab")
    executable = executable or Path(sys.executable).with_name("streamweave-lab")  # the PATH of a service may lack it
    unit = Systemd(deployment, str(executable), version, **options)
    write(folder, with_installer(unit, folder))
    advise(
        *(f"note: {note}" for note in (*unit.notes(), *deployment.notes())),
        # One note for each sink that writes outside the only folder in which the unit may write.
        *(f"note: {note}" for note in deployment.files_outside(str(unit.state))),
    )
    if options["working_directory"] is None and (import_note := _note_if_not_installed(target)):
        advise(import_note)
    advise(
        f"written for systemd {version}; install and start it with:",
        f"sudo sh {shlex.quote(str(folder / 'install.sh'))}",
    )


def _local_systemd_version() -> int | None:
    """Return the version of systemd on this machine; None if it has none."""
    program = shutil.which("systemctl")
    if program is None:
        return None
    output = subprocess.run(  # noqa: S603 - the arguments are fixed
        [program, "--version"], capture_output=True, text=True, check=False, timeout=10
    ).stdout
    match = re.match(r"systemd (\d+)", output)
    return int(match[1]) if match else None


def _note_if_not_installed(target: str) -> str | None:
    """Return a note if the graph's module lies in the current folder. The unit starts elsewhere, and would miss it."""
    module = sys.modules.get(target.partition(":")[0])
    here = Path.cwd()
    if module is None or not module.__file__ or "site-packages" in module.__file__:
        return None
    if not Path(module.__file__).is_relative_to(here):
        return None
    return f"note: the unit will not find {module.__name__} in {here}: install it, or add --working-directory"
