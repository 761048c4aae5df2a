"""Write the systemd unit that runs a graph as a service, for the command `deploy systemd`.

A Deployment says what to run, and `Systemd` adds the options of this command. `unit` assembles the text, from one
function for each group of settings. The service reports when it is ready, reloads on SIGHUP, has a watchdog, and gets
enough time to save its state at the end. Strings that begin with "#" become comments in the unit.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from streamweave_lab.config.sources import variable_of
from streamweave_lab.ops.deploy.access import (
    access_problems,
    is_hidden_folder,
    mounts_for,
    needed_files,
    without_pattern,
)
from streamweave_lab.ops.deploy.deployment import Deployment, raise_problems
from streamweave_lab.ops.deploy.names import unit_problem
from streamweave_lab.ops.deploy.unit_syntax import (
    STATE_FOLDER,
    command,
    description,
    escape_specifiers,
    path_problem,
    variable,
)
from streamweave_lab.ops.service_store import FOLDER_STORE, SQLITE_STORE
from streamweave_lab.ops.systemd import RELOAD_ANSWER

USUAL_VERSION = 253
"""The version of systemd that is assumed if none is known."""
_OLDEST_VERSION = 247
"""The first that knows all restrictions of the unit."""
_FIRST_WITH_RESTART_STEPS = 254
"""The first that can wait longer before each restart."""

_CONFIG_FOLDER = "/etc/streamweave"
_HOMES = (("/", "home"), ("/", "root"))
"""The first parts of the paths that ProtectHome= covers."""

_RELOAD = (
    f"rm -f ${RELOAD_ANSWER}; kill -HUP $MAINPID; "
    f"until [ -s ${RELOAD_ANSWER} ]; do kill -0 $MAINPID || exit; sleep 0.1; done; "
    f"exit $(cat ${RELOAD_ANSWER})"
)
"""Sends SIGHUP, and exits with the run's answer. With Type=notify-reload, a refused reload could not fail."""

_HARDENING = """\
NoNewPrivileges=yes
CapabilityBoundingSet=
AmbientCapabilities=
ProtectSystem=strict
ProtectProc=invisible
PrivateTmp=yes
PrivateDevices=yes
PrivateUsers=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
RemoveIPC=yes
KeyringMode=private
SystemCallArchitectures=native
SystemCallErrorNumber=EPERM
SystemCallFilter=@system-service
SystemCallFilter=~@privileged @resources
"""


@dataclass(frozen=True)
class Systemd:
    """The options of a unit, in addition to the deployment.

    Raises: ConfigError if a unit cannot have this name or path, or if the grace period is too short.
    """

    deployment: Deployment
    executable: str
    """The absolute path of `streamweave-lab`."""
    version: int = USUAL_VERSION
    """The version of systemd on the machine where the unit will run."""
    grace: int | None = None
    """Seconds from the signal to the kill; by default as long as the parts of an orderly end may take."""
    startup: int = 300
    """Seconds for restoring the last checkpoint and starting. The run asks for more if it needs more."""
    watchdog: int = 60
    """Seconds for which the run's loop may be blocked before the process is killed and restarted; 0 for no limit."""
    working_directory: str | None = None
    """The folder with the module or file of the graph."""
    host: str = "127.0.0.1"
    workers: int | None = None
    """On how many worker processes the graph runs; None to run it in the service's own process."""
    shards: int | None = None
    """Into how many shards (copies, each for a part of the keys) workers divide the graph; None for the default."""
    sqlite: bool = False
    """Keep the state in a SQLite file even without workers."""

    def __post_init__(self) -> None:
        raise_problems(self.deployment.name, list(self._problems()))
        self.deployment.shutdown.grace_period(self.grace)  # raises if it is too short

    def _problems(self) -> Iterator[str | None]:
        """Yield the result of each check: a sentence, or None if nothing is wrong."""
        deployment = self.deployment
        folder = self.working_directory
        yield unit_problem(deployment.name)
        yield path_problem("executable", self.executable)
        if folder is not None:
            yield path_problem("working directory", folder)
        if deployment.config:
            yield path_problem("configuration file", f"{_CONFIG_FOLDER}/{deployment.config.name}")
        yield _relative_path_problem(deployment.target, folder)
        yield _temporary_folder_problem("executable", self.executable)
        yield _temporary_folder_problem("working directory", folder or "/")
        yield _temporary_folder_problem("graph", deployment.target)
        yield from (self._input_problem(path, reader) for path, reader in self.deployment.inputs.items())
        if self.version < _OLDEST_VERSION:
            yield f"systemd {self.version}: must be {_OLDEST_VERSION} or newer, to restrict the service"
        if self.watchdog < 0:
            yield f"watchdog {self.watchdog}: must be 0 seconds or more"
        if self.workers and deployment.bundle and "cluster" not in deployment.extras:
            yield "--workers: the bundle lacks the libraries; run `streamweave-lab bundle` again with --extra cluster"
        if self.shards and not self.workers:
            yield "--shards: needs --workers; add it, or leave this option out"

    def _input_problem(self, path: Path, reader: str) -> str | None:
        if not path.expanduser().is_absolute() and not self.working_directory:
            return f"{reader} reads {path}, but a unit starts in /; write the full path, or give --working-directory"
        if is_hidden_folder(without_pattern(self.full_path(path))):
            return f"{reader} reads {path}, but a unit cannot see a whole home or temporary folder; use a folder in it"
        return path_problem(f"input of {reader}", str(self.full_path(path)))

    @property
    def user(self) -> str:
        """The service's user and group. Its prefix sets it apart from those of the system."""
        name = self.deployment.name
        is_valid = re.fullmatch(r"[\w-]{1,28}", name)  # systemd allows 31 characters, and no dot
        return f"sw-{name if is_valid else hashlib.sha256(name.encode()).hexdigest()[:12]}"

    @property
    def state(self) -> Path:
        """The folder in which the service keeps its state and results."""
        return Path("/var/lib/streamweave", self.deployment.name)

    def full_path(self, path: Path) -> Path:
        """Return where a path of the graph leads in the service."""
        start = self.state / "files" if self.deployment.bundle else Path(self.working_directory or "/")
        return start / path.expanduser()

    @property
    def needed_files(self) -> tuple[Path, ...]:
        """The program and code that must be on the machine. A bundle brings its own."""
        deployment = self.deployment
        return () if deployment.bundle else needed_files(self.executable, self.working_directory, deployment.target)

    @property
    def inputs(self) -> dict[Path, str]:
        """Who reads each file or folder, by its full path."""
        return {without_pattern(self.full_path(path)): reader for path, reader in self.deployment.inputs.items()}

    @property
    def mounts(self) -> list[Path]:
        """The parts of home and temporary folders that the service can see."""
        return sorted({mount for path in self.deployment.inputs for mount in mounts_for(self.full_path(path))})

    @property
    def view(self) -> list[str]:
        """The settings that hide home folders, but for the program and the inputs. Specifiers are not escaped."""
        homes = "tmpfs" if self.mounts else "yes"
        if any(path.parts[:2] in _HOMES for path in self.needed_files):
            homes = "read-only"
        return [f"ProtectHome={homes}", *(f"BindReadOnlyPaths=-{_mount_path(mount)}" for mount in self.mounts)]

    def notes(self) -> Iterator[str]:
        """Yield a sentence with the remedy for everything that the service needs of its machine."""
        etc = f"{_CONFIG_FOLDER}/{self.deployment.name}"
        yield from access_problems(self.needed_files)
        for path, reader in self.inputs.items():
            yield f"{reader} will read {path} as the user {self.user}; put it there, or write another full path"
            if path in self.mounts and path.suffix:
                yield f"if {path} is replaced or rotated, the service needs a restart; move it into a folder of its own"
        yield from (f"put the secret {name} into {etc}/{name}" for name in self.deployment.secrets)
        if variables := self.deployment.variable_names:
            yield f"the code reads {variables}; put a line NAME=value for each into {etc}/environment"


def units(options: Systemd) -> dict[str, str]:
    """Return the unit and its configuration file as text, by file name."""
    name = options.deployment.name
    config = options.deployment.config
    files = {f"{name}.service": unit(options)}
    if config:
        files[config.name] = config.text
    return files


def unit(options: Systemd) -> str:
    """Return the text of the unit."""
    sections = [
        [
            "[Unit]",
            f"Description=Run of the graph {description(options.deployment.graph)}",
            "Wants=network-online.target",
            "After=network-online.target",
            "# Never give up restarting: what the run waits for may take hours to return.",
            "StartLimitIntervalSec=0",
        ],
        [
            "[Service]",
            f"User={options.user}",
            "# install.sh adds this user and leaves out DynamicUser=, so that others can read the results.",
            "DynamicUser=yes",
            f"StateDirectory=streamweave/{options.deployment.name}",
            *_secret_lines(options),
            *_command_lines(options),
            *_timeout_lines(options),
            *_restart_lines(options),
            *_environment_lines(options),
            *_home_lines(options),
        ],
        ["# The run can only read its files, keep its state, and use the network.", *_hardening_lines(options)],
        ["[Install]", "WantedBy=multi-user.target"],
    ]
    return "\n\n".join("\n".join(lines) for lines in sections) + "\n"


def _secret_lines(options: Systemd) -> list[str]:
    """Return the settings that pass the secrets, and the token that authorizes requests to control the run."""
    deployment = options.deployment
    runtime = f"streamweave/{deployment.name}"  # in /run, which is %t
    copies = f"%t/{runtime}/secrets"
    originals = " ".join(f"{_CONFIG_FOLDER}/{deployment.name}/{name}" for name in ("token", *deployment.secrets))
    return [
        "# Root copies the secrets at each start and reload; LoadCredential= would not renew them.",
        f"RuntimeDirectory={runtime}/secrets {runtime}/reload",
        "RuntimeDirectoryMode=2700",  # the 2 gives the copies to the service's group
        f"ReadOnlyPaths={copies}",  # so the service cannot plant a link where root writes
        *(f"{when}=+/usr/bin/install -m 440 -t {copies} {originals}" for when in ("ExecStartPre", "ExecReload")),
        f"Environment=STREAMWEAVE_TOKEN_FILE={copies}/token {RELOAD_ANSWER}=%t/{runtime}/reload/answer",
        *(f"Environment={variable_of(name)}_FILE={copies}/{name}" for name in deployment.secrets),
    ]


def _command_lines(options: Systemd) -> list[str]:
    deployment = options.deployment
    config = f"{_CONFIG_FOLDER}/{deployment.name}/{deployment.config.name}" if deployment.config else None
    state = f"{STATE_FOLDER}/streamweave/{deployment.name}"  # in /var/lib; StateDirectory= creates it
    store = SQLITE_STORE if options.sqlite or options.workers else FOLDER_STORE
    arguments = deployment.arguments(host=options.host, state=state, config=config, store=store)
    if options.workers:
        arguments += ["--workers", str(options.workers)]
    if options.shards:
        arguments += ["--shards", str(options.shards)]
    # An empty SQLite file would count as damaged, so the run itself creates that one.
    create = f"mkdir -p {store}; " if store == FOLDER_STORE else ""
    close_state = f"cd {state}; {create}touch -a history.jsonl; chmod -f go= history.jsonl {store} || true"
    return [
        "Type=notify",
        "NotifyAccess=main",
        "# Other users can read the results, but not the state.",
        f"ExecStartPre={command('/bin/sh', ['-c', close_state])}",
        f"ExecStart={command(options.executable, arguments)}",
        f"ExecReload={command('/bin/sh', ['-c', _RELOAD])}",
        "KillSignal=SIGTERM",
        "KillMode=mixed",
    ]


def _timeout_lines(options: Systemd) -> list[str]:
    times = options.deployment.shutdown
    # `parts` has the seconds of each step of an orderly end. Only Kubernetes has the step preStop.
    terms = " + ".join(f"{name} {seconds:g}" for name, seconds in times.parts.items() if name != "preStop")
    lines = [
        f"# Seconds, more than {terms}.",
        "# A run that drains for longer extends it (EXTEND_TIMEOUT_USEC=).",
        f"TimeoutStopSec={times.grace_period(options.grace)}",
        f"TimeoutStartSec={options.startup}",
    ]
    if options.watchdog:
        lines.append(f"WatchdogSec={options.watchdog}")
    return lines


def _restart_lines(options: Systemd) -> list[str]:
    lines = [
        "# No restart after a wrong option (2) or configuration (78), or if a user stopped the run and items were",
        "# dropped (3). 75: the next start may succeed.",
        "Restart=on-failure",
        "RestartSec=5",
    ]
    if options.version >= _FIRST_WITH_RESTART_STEPS:
        lines += ["RestartSteps=6", "RestartMaxDelaySec=120"]
    return [*lines, "RestartPreventExitStatus=2 3 78", "RestartForceExitStatus=75"]


def _environment_lines(options: Systemd) -> list[str]:
    """Return the settings for variables and the working directory."""
    deployment = options.deployment
    lines = [f"EnvironmentFile=-{_CONFIG_FOLDER}/{deployment.name}/environment", "Environment=PYTHONUNBUFFERED=1"]
    lines += ["# For large state and unfinished files; /tmp may be in memory.", "Environment=TMPDIR=/var/tmp"]
    lines += [f"Environment={variable(name, value)}" for name, value in deployment.log_variable.items()]
    if folder := options.working_directory:
        lines.append(f"WorkingDirectory={escape_specifiers(folder)}")
        lines.append(f"Environment={variable('PYTHONPATH', folder)}")
    return lines


def _home_lines(options: Systemd) -> list[str]:
    """Return the settings for a home folder in which libraries can keep a cache, such as a downloaded model."""
    name = f"streamweave/{options.deployment.name}"
    own, users = f"/var/cache/{name}", Path.home()
    lines = [f"CacheDirectory={name}", "CacheDirectoryMode=0700"]
    if not any(users in path.parents for path in options.inputs):
        return [*lines, f"Environment={variable('HOME', own)}"]
    # The code may find its input by ~ or Path.home(), so the home folder must be the user's, which is read-only.
    lines.append(f"Environment={variable('HOME', str(users))}")
    lines.append(f"Environment={variable('XDG_CACHE_HOME', own)}")
    is_cache_empty = "ProtectHome=tmpfs" in options.view and not any(
        mount.is_relative_to(users / ".cache") for mount in options.mounts
    )
    if is_cache_empty and users.parts[:2] in _HOMES:  # only there can systemd make the folder to mount on
        lines.append(escape_specifiers(f"BindPaths={own}:{_mount_path(users / '.cache')}"))
    return lines


def _mount_path(path: Path) -> str:
    """Return a path as BindPaths= and BindReadOnlyPaths= need it."""
    return re.sub(r"""([\\"' :])""", r"\\\1", str(path))


def _hardening_lines(options: Systemd) -> list[str]:
    """Return the settings that restrict the run."""
    lines = [*map(escape_specifiers, options.view), *_HARDENING.splitlines()]
    # Worker processes use semaphores, which RemoveIPC= could remove.
    has_workers = options.workers or options.deployment.workers  # of the whole graph, or of single nodes
    return [line for line in lines if line != "RemoveIPC=yes"] if has_workers else lines


def _temporary_folder_problem(what: str, path: str) -> str | None:
    if not path.startswith(("/tmp/", "/var/tmp/")) and path not in ("/tmp", "/var/tmp"):  # noqa: S108 - only compared
        return None
    return (
        f"{what} {path!r}: is in a temporary folder, which a unit with PrivateTmp=yes cannot see; "
        f"move it to /opt, or give the path that it will have"
    )


def _relative_path_problem(target: str, working_directory: str | None) -> str | None:
    file_or_module = target.rpartition(":")[0] or target
    is_file = file_or_module.endswith((".py", ".ipynb"))
    if not is_file or PurePosixPath(file_or_module).is_absolute() or working_directory:
        return None
    return f"graph {target!r}: a unit starts in /; write the full path of the file, or give --working-directory"
