"""Write the systemd unit that runs a graph as a service, for the command `deploy systemd`.

A Deployment says what to run, and `Systemd` adds the options of this command. `unit` assembles the text, from one
function for each group of settings. The service reports when it is ready, reloads on SIGHUP, has a watchdog, and gets
enough time to save its state at the end. Strings that begin with "#" become comments in the unit.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from streamweave_lab.config.sources import variable_of
from streamweave_lab.ops.deploy.access import access_problems, needed_files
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

NOTIFY_RELOAD = 253
"""The first version of systemd that knows Type=notify-reload. Older ones treat it as Type=simple."""
_FIRST_WITH_CREDENTIALS = 250
"""The first that knows %d, the folder of credentials."""
_FIRST_WITH_RESTART_STEPS = 254
"""The first that can wait longer before each restart."""

_CONFIG_FOLDER = "/etc/streamweave"

_HARDENING = """\
DynamicUser=yes
UMask=0077
NoNewPrivileges=yes
CapabilityBoundingSet=
AmbientCapabilities=
ProtectSystem=strict
ProtectHome={home}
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
    version: int = NOTIFY_RELOAD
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
        if self.version < _FIRST_WITH_CREDENTIALS:
            yield f"systemd {self.version}: must be {_FIRST_WITH_CREDENTIALS} or newer, for credentials"
        if self.watchdog < 0:
            yield f"watchdog {self.watchdog}: must be 0 seconds or more"
        if self.shards and not self.workers:
            yield "--shards: needs --workers; add it, or leave this option out"

    @property
    def needed_files(self) -> tuple[Path, ...]:
        """The files and folders that the run needs."""
        return needed_files(self.executable, self.working_directory, self.deployment.target)

    def notes(self) -> Iterator[str]:
        """Yield a sentence with the remedy for everything that may keep the unit from starting on this machine."""
        yield from access_problems(self.needed_files)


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
            *_command_lines(options),
            *_timeout_lines(options),
            *_restart_lines(options),
            *_environment_lines(options),
        ],
        ["# The run can only read its files, keep its state, and use the network.", *_hardening_lines(options)],
        ["[Install]", "WantedBy=multi-user.target"],
    ]
    return "\n\n".join("\n".join(lines) for lines in sections) + "\n"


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
    if options.version >= NOTIFY_RELOAD:
        why = f"Systemd before {NOTIFY_RELOAD} treats it as Type=simple; --systemd-version writes a unit for that one."
        service_type = "notify-reload"
        reload_lines = []
    else:
        why = f"With --systemd-version {NOTIFY_RELOAD} or newer, `systemctl reload` waits for the result."
        service_type = "notify"
        reload_lines = ["ExecReload=/bin/kill -HUP $MAINPID"]
    return [
        f"# {why}",
        f"Type={service_type}",
        "NotifyAccess=main",
        f"ExecStart={command(options.executable, arguments)}",
        *reload_lines,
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
    """Return the settings for state, secrets, variables and the working directory."""
    deployment = options.deployment
    credentials = ("token", *deployment.secrets)  # the token authorizes requests that control the run
    lines = [f"StateDirectory=streamweave/{deployment.name}", "StateDirectoryMode=0700"]
    lines += [f"LoadCredential={name}:{_CONFIG_FOLDER}/{deployment.name}/{name}" for name in credentials]
    lines.append("Environment=STREAMWEAVE_TOKEN_FILE=%d/token PYTHONUNBUFFERED=1")
    lines += [f"Environment={variable(name, value)}" for name, value in deployment.log_variable.items()]
    lines += [f"Environment={variable_of(name)}_FILE=%d/{name}" for name in deployment.secrets]
    if folder := options.working_directory:
        lines.append(f"WorkingDirectory={escape_specifiers(folder)}")
        lines.append(f"Environment={variable('PYTHONPATH', folder)}")
    return lines


def _hardening_lines(options: Systemd) -> list[str]:
    """Return the settings that restrict the run. Home directories are hidden unless the run needs a file in one."""
    in_home = any(path.parts[:2] in (("/", "home"), ("/", "root")) for path in options.needed_files)
    lines = _HARDENING.format(home="read-only" if in_home else "yes").splitlines()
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
