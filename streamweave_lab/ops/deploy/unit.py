"""Write a systemd unit that reports when it is ready, reloads, has a watchdog, and has time to end."""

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
"""The first systemd that knows Type=notify-reload. Older ones treat it as Type=simple."""
_CREDENTIALS = 250
"""The first that knows %d, the folder of credentials."""
_GROWING_PAUSES = 254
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
    """What a unit needs in addition to the deployment.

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
    """Seconds for which the run's loop may be silent before the process is killed and restarted; 0 for any time."""
    working_directory: str | None = None
    """The folder with the module or file of the graph."""
    host: str = "127.0.0.1"
    workers: int | None = None
    """On how many worker processes the graph runs; None for one loop."""
    shards: int | None = None
    """Among how many shards the graph is divided on workers; None for the default."""
    sqlite: bool = False
    """Keep the state in a SQLite file even without workers."""

    def __post_init__(self) -> None:
        deployment, config, folder = self.deployment, self.deployment.config, self.working_directory
        raise_problems(
            deployment.name,
            [
                unit_problem(deployment.name),
                path_problem("executable", self.executable),
                None if folder is None else path_problem("working directory", folder),
                path_problem("configuration file", f"{_CONFIG_FOLDER}/{config.name}") if config else None,
                _relative_problem(deployment.target, folder),
                _temporary_problem("executable", self.executable),
                _temporary_problem("working directory", folder or "/"),
                _temporary_problem("graph", deployment.target),
                None
                if self.version >= _CREDENTIALS
                else f"systemd {self.version}: must be {_CREDENTIALS} or newer, for credentials",
                None if self.watchdog >= 0 else f"watchdog {self.watchdog}: must be 0 seconds or more",
                "--shards: needs --workers; add it, or leave this option out"
                if self.shards and not self.workers
                else None,
            ],
        )
        deployment.shutdown.grace_period(self.grace)

    @property
    def needed_files(self) -> tuple[Path, ...]:
        """The files and folders that the run needs."""
        return needed_files(self.executable, self.working_directory, self.deployment.target)

    def notes(self) -> Iterator[str]:
        """Yield a sentence with the remedy for everything that may keep the unit from starting on this machine."""
        yield from access_problems(self.needed_files)


def units(options: Systemd) -> dict[str, str]:
    """Return the unit and its configuration file as text, by file name."""
    name, config = options.deployment.name, options.deployment.config
    return {f"{name}.service": unit(options)} | ({config.name: config.text} if config else {})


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
        ["[Service]", *_command(options), *_times(options), *_restarts(options), *_folders(options)],
        ["# The run can only read its files, keep its state, and use the network.", *_hardening(options)],
        ["[Install]", "WantedBy=multi-user.target"],
    ]
    return "\n\n".join("\n".join(lines) for lines in sections) + "\n"


def _command(options: Systemd) -> list[str]:
    deployment = options.deployment
    config = f"{_CONFIG_FOLDER}/{deployment.name}/{deployment.config.name}" if deployment.config else None
    state = f"{STATE_FOLDER}/streamweave/{deployment.name}"  # StateDirectory= creates it
    store = SQLITE_STORE if options.sqlite or options.workers else FOLDER_STORE
    arguments = deployment.arguments(host=options.host, state=state, config=config, store=store)
    arguments += ["--workers", str(options.workers)] if options.workers else []
    arguments += ["--shards", str(options.shards)] if options.shards else []
    if options.version >= NOTIFY_RELOAD:
        why = f"Systemd before {NOTIFY_RELOAD} treats it as Type=simple; --systemd-version writes a unit for that one."
        kind, reload = "notify-reload", []
    else:
        why = f"With --systemd-version {NOTIFY_RELOAD} or newer, `systemctl reload` waits for the result."
        kind, reload = "notify", ["ExecReload=/bin/kill -HUP $MAINPID"]
    return [
        f"# {why}",
        f"Type={kind}",
        "NotifyAccess=main",
        f"ExecStart={command(options.executable, arguments)}",
        *reload,
        "KillSignal=SIGTERM",
        "KillMode=mixed",
    ]


def _times(options: Systemd) -> list[str]:
    times = options.deployment.shutdown
    sums = " + ".join(f"{name} {seconds:g}" for name, seconds in times.parts.items() if name != "preStop")
    return [
        f"# Seconds, more than {sums}.",
        "# A run that drains for longer extends it (EXTEND_TIMEOUT_USEC=).",
        f"TimeoutStopSec={times.grace_period(options.grace)}",
        f"TimeoutStartSec={options.startup}",
        *([f"WatchdogSec={options.watchdog}"] if options.watchdog else []),
    ]


def _restarts(options: Systemd) -> list[str]:
    return [
        "# No restart after a wrong option (2) or configuration (78), or if a user stopped the run and items were",
        "# dropped (3). 75: the next start may succeed.",
        "Restart=on-failure",
        "RestartSec=5",
        *(["RestartSteps=6", "RestartMaxDelaySec=120"] if options.version >= _GROWING_PAUSES else []),
        "RestartPreventExitStatus=2 3 78",
        "RestartForceExitStatus=75",
    ]


def _folders(options: Systemd) -> list[str]:
    """Return the settings for state, secrets, variables and the working directory."""
    deployment, folder = options.deployment, options.working_directory
    return [
        f"StateDirectory=streamweave/{deployment.name}",
        "StateDirectoryMode=0700",
        *(
            f"LoadCredential={name}:{_CONFIG_FOLDER}/{deployment.name}/{name}"
            for name in ("token", *deployment.secrets)
        ),
        "Environment=STREAMWEAVE_TOKEN_FILE=%d/token PYTHONUNBUFFERED=1",
        *(f"Environment={variable(name, value)}" for name, value in deployment.log_variable.items()),
        *(f"Environment={variable_of(name)}_FILE=%d/{name}" for name in deployment.secrets),
        *(
            [f"WorkingDirectory={escape_specifiers(folder)}", f"Environment={variable('PYTHONPATH', folder)}"]
            if folder
            else []
        ),
    ]


def _hardening(options: Systemd) -> list[str]:
    """Return the settings that restrict the run. Home directories are hidden unless the run needs a file in one."""
    in_home = any(path.parts[:2] in (("/", "home"), ("/", "root")) for path in options.needed_files)
    lines = _HARDENING.format(home="read-only" if in_home else "yes").splitlines()
    # Worker processes use semaphores, which RemoveIPC= could remove.
    has_workers = options.workers or options.deployment.workers
    return [line for line in lines if line != "RemoveIPC=yes"] if has_workers else lines


def _temporary_problem(what: str, path: str) -> str | None:
    if not path.startswith(("/tmp/", "/var/tmp/")) and path not in ("/tmp", "/var/tmp"):  # noqa: S108 - not used
        return None
    return (
        f"{what} {path!r}: is in a temporary folder, which a unit with PrivateTmp=yes cannot see; "
        f"move it to /opt, or give the path that it will have"
    )


def _relative_problem(target: str, working_directory: str | None) -> str | None:
    place = target.rpartition(":")[0] or target
    if not place.endswith((".py", ".ipynb")) or PurePosixPath(place).is_absolute() or working_directory:
        return None
    return f"graph {target!r}: a unit starts in /; write the full path of the file, or give --working-directory"


__all__ = ["NOTIFY_RELOAD", "Systemd", "unit", "units"]
