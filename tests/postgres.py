"""A PostgreSQL server for the tests: started once a session, when a test first needs it, and stopped at its end.

A test takes the fixture `postgres` for a place of its own there, and `postgres_server` to stop and start the server.
The fixtures `pgbouncer` and `pgbouncer_in_session_mode` lead to the same place through a pooler.
"""

import hashlib
import hmac
import os
import shutil
import signal
import subprocess
import tempfile
from base64 import b64encode
from collections.abc import Iterator
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any, Self
from urllib.parse import quote, urlsplit

import psycopg
import pytest
from ephemeral_port_reserve import reserve

from tests.waiting import wait_until

PASSWORD = "pa/ss@word"
_NAMES = count(1)


class Server:
    """Listens on a free port of `host` and on a Unix socket, and keeps everything in a temporary folder."""

    def __init__(self, host: str = "127.0.0.1") -> None:
        self.host = host
        self.folder = Path(tempfile.mkdtemp(prefix="streamweave-postgres-"))
        self._programs = _programs()
        self._user = _owner_of(self.folder)
        password = self.folder / "password"
        password.write_text(_quickly_checked(PASSWORD))
        self.port: int = reserve(host)
        how = ["--username=me", "--auth-local=trust", "--auth-host=scram-sha-256", f"--pwfile={password}"]
        subprocess.run(
            [self._programs / "initdb", "-D", self.folder / "data", "--encoding=UTF8", "--no-sync", *how],
            check=True, capture_output=True, cwd=self.folder, **self._user,
        )  # fmt: skip
        with (self.folder / "data/pg_hba.conf").open("a") as allowed:
            allowed.write(f"host all all {host}/24 scram-sha-256\n")
        self.start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop(signal.SIGQUIT)  # at once
        shutil.rmtree(self.folder)

    @property
    def url(self) -> str:
        """The URL of the server's database, with the password."""
        return f"postgresql://me:{quote(PASSWORD, safe='')}@{self.host}:{self.port}/postgres"

    @property
    def pid(self) -> int:
        """The process that accepts connections."""
        return self._process.pid

    def start(self) -> None:
        """Start the server, and return when it answers."""
        # Nothing here has to survive a power cut.
        settings = {"fsync": "off", "listen_addresses": self.host, "unix_socket_directories": self.folder}
        options = [part for name, value in settings.items() for part in ("-c", f"{name}={value}")]
        with (self.folder / "log").open("ab") as log:
            self._process = subprocess.Popen(
                [self._programs / "postgres", "-D", self.folder / "data", "-p", str(self.port), *options],
                stdout=log, stderr=log, cwd=self.folder, **self._user,
            )  # fmt: skip
        _wait_for(self.url, self._process, self.folder / "log")

    def stop(self, how: signal.Signals = signal.SIGINT) -> None:
        """Stop the server, and break all connections. SIGKILL is a crash."""
        self._process.send_signal(how)
        self._process.wait(60)

    def new_schema(self) -> str:
        """Create an empty schema, and return a URL with which all tables are made there."""
        name = f"test_{next(_NAMES)}"
        with psycopg.connect(self.url, autocommit=True) as db:
            db.execute(f"CREATE SCHEMA {name}")
        return f"{self.url}?options=-csearch_path%3D{name}"


class Pooler:
    """PgBouncer in front of the schema of `direct`, a URL from `Server.new_schema`. `url` leads there through it."""

    def __init__(self, direct: str, mode: str = "transaction", size: int = 20) -> None:
        program = shutil.which("pgbouncer") or shutil.which("pgbouncer", path="/usr/sbin")
        assert program, "the tests need PgBouncer; `bash tests/run systems` installs it"
        self.folder = Path(tempfile.mkdtemp(prefix="streamweave-pgbouncer-"))
        port = reserve()
        self.url = f"postgresql://me:{quote(PASSWORD, safe='')}@127.0.0.1:{port}/pooled"
        # PgBouncer refuses options in a URL and resets settings, so only a role can have the search path.
        server, schema = urlsplit(direct), direct.rpartition("%3D")[2]
        role = f"pooled_{next(_NAMES)}"
        with psycopg.connect(direct, autocommit=True) as db:
            db.execute(f"CREATE ROLE {role} SUPERUSER LOGIN PASSWORD '{PASSWORD}'".encode())
            db.execute(f"ALTER ROLE {role} SET search_path = {schema}".encode())
        (self.folder / "users").write_text(f'"me" "{PASSWORD}"\n"{role}" "{PASSWORD}"\n')
        (self.folder / "pool.ini").write_text(
            f"[databases]\npooled = host={server.hostname} port={server.port} dbname=postgres user={role}\n"
            f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n"
            f"auth_type = scram-sha-256\nauth_file = users\npool_mode = {mode}\ndefault_pool_size = {size}\n"
            "server_login_retry = 0.1\n"
        )
        with (self.folder / "log").open("ab") as log:
            self._process = subprocess.Popen(
                [program, "pool.ini"], stdout=log, stderr=log, cwd=self.folder, **_owner_of(self.folder)
            )
        _wait_for(self.url, self._process, self.folder / "log")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.wait(60)
        shutil.rmtree(self.folder)


def _quickly_checked(password: str) -> str:
    """Return the password as PostgreSQL stores it, but with one round of SCRAM. Each login would compute 4,096."""
    salt = os.urandom(16)
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, 1)
    client, server = (hmac.digest(salted, name, "sha256") for name in (b"Client Key", b"Server Key"))
    parts = (b64encode(each).decode() for each in (salt, hashlib.sha256(client).digest(), server))
    return "SCRAM-SHA-256$1:{}${}:{}".format(*parts)


def _owner_of(folder: Path) -> dict[str, Any]:
    """Give a folder to the user who runs a server, and return the options of Popen for that. Servers refuse root."""
    if os.geteuid() != 0:
        return {}
    user = "postgres" if _exists("postgres") else "nobody"
    shutil.chown(folder, user)
    return {"user": user, "extra_groups": []}


def _wait_for(url: str, process: subprocess.Popen[bytes], log: Path) -> None:
    def answers() -> bool:
        with suppress(psycopg.OperationalError):
            psycopg.connect(url).close()
            return True
        return False

    wait_until(answers, during=process, story=log.read_text)


def _programs() -> Path:
    """Return the folder with the server's programs. Debian does not add it to the PATH."""
    found = shutil.which("initdb")
    folders = [Path(found).resolve().parent] if found else sorted(Path("/usr/lib/postgresql").glob("*/bin"))
    assert folders, "the tests need PostgreSQL; `bash tests/run systems` installs it"
    return folders[-1]


def _exists(user: str) -> bool:
    import pwd

    return any(each.pw_name == user for each in pwd.getpwall())


@pytest.fixture(scope="session")
def postgres_server() -> Iterator[Server]:
    """A running server, which the next test expects to run too."""
    with Server() as server:
        yield server


@pytest.fixture
def postgres(postgres_server: Server) -> str:
    """A URL for a test that wants no tables but its own. It costs much less than a database."""
    return postgres_server.new_schema()


@pytest.fixture
def pgbouncer(postgres: str) -> Iterator[str]:
    """A URL for the tables of `postgres`, through PgBouncer in transaction mode."""
    with Pooler(postgres) as pooler:
        yield pooler.url


@pytest.fixture
def pgbouncer_in_session_mode(postgres: str) -> Iterator[str]:
    """A URL for the tables of `postgres`, through PgBouncer in session mode."""
    with Pooler(postgres, "session") as pooler:
        yield pooler.url
