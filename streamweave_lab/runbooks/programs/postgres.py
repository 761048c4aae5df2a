"""A throwaway PostgreSQL server, as the checkpoint store of a fire drill in which a runbook is practised.

The drill imports `find_postgres` and `url`, and runs this file as a script: `postgres.py PROGRAMS FOLDER`, where
PROGRAMS is the folder of `initdb`. The script creates the database unless it exists, and then becomes the server. It
listens only on a Unix socket in FOLDER, which is closed to other users.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path
from urllib.parse import quote


def find_postgres() -> Path:
    """Return the folder with the server's programs. Raises: FileNotFoundError."""
    # Debian does not add them to the PATH, so its own folder is the second place to look.
    if initdb := shutil.which("initdb") or max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=""):
        return Path(initdb).resolve().parent
    raise FileNotFoundError(
        "this fire drill needs the PostgreSQL server; install it, such as with `apt install postgresql` or "
        "`brew install postgresql`, or add the folder of its program initdb to the PATH"
    )


def url(folder: Path) -> str:
    """Return the URL of the server that runs in `folder`."""
    return f"postgresql://drill@/postgres?host={quote(str(folder))}"


def _serve(programs: Path, folder: Path) -> None:
    folder.mkdir(0o700, exist_ok=True)
    os.chdir(folder)
    if os.geteuid() == 0:  # PostgreSQL refuses to run as root
        import pwd  # only on Unix

        user = pwd.getpwnam("nobody")
        folder.parent.chmod(0o711)  # lets that user reach its folder
        os.chown(folder, user.pw_uid, user.pw_gid)
        os.setgroups([])
        os.setgid(user.pw_gid)
        os.setuid(user.pw_uid)
    if not Path("data").exists():
        options = "--username=drill", "--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync"
        subprocess.run([programs / "initdb", "-D", "data", *options], check=True)  # noqa: S603 - fixed arguments
    settings = "--listen_addresses=", "--fsync=off", "--dynamic_shared_memory_type=mmap"
    server = str(programs / "postgres")
    os.execv(server, [server, "-D", "data", "-k", str(folder), *settings])  # noqa: S606 - signals must reach the server


if __name__ == "__main__":
    _serve(Path(sys.argv[1]), Path(sys.argv[2]))
