"""Describe a service that runs one graph, independently of whether systemd or Kubernetes will start it.

`deployment_of` inspects the graph and its configuration class, and returns a Deployment. The writers of units and
manifests take the service's command line, secrets and time limits from it.

SIGTERM ends a run in one of two ways. A *drain* finishes all items and closes the time windows, even unfinished ones.
A *suspend* saves open windows in a checkpoint, so that the next start continues them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from pydantic import BaseModel

from streamweave_lab.config.aliases import fields_of
from streamweave_lab.config.fields import Leaf, leaves, section
from streamweave_lab.config.model import Config
from streamweave_lab.config.sources import variable_of
from streamweave_lab.connector_base.server import ServerSettings
from streamweave_lab.errors import ConfigError
from streamweave_lab.graph.cut_short import cut_short_by_drain, is_known_to_end
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.walks import sources_before
from streamweave_lab.ops.deploy.config_file import ConfigFile
from streamweave_lab.ops.deploy.shutdown import ShutdownTimes
from streamweave_lab.ops.logs.settings import VARIABLE, LogSettings
from streamweave_lab.ops.service_store import FOLDER_STORE

PORT = 9464
"""OpenTelemetry's default port for Prometheus metrics."""


@dataclass(frozen=True)
class Deployment:
    """One process that runs one graph."""

    graph: str
    """The graph's own name, which is the `graph_id` of its metrics."""
    name: str
    """The name of the StatefulSet or unit."""
    target: str
    """Where to find the graph: `module:graph` or `file.py:graph`."""
    shutdown: ShutdownTimes = field(default_factory=ShutdownTimes)
    config: ConfigFile | None = None
    class_name: str | None = None
    """The value of --config-class, if `run` needs it to find the configuration's class."""
    secrets: tuple[str, ...] = ()
    """The secret fields of the configuration that are passed in files, by dotted name."""
    left_out: tuple[str, ...] = ()
    """The optional secrets of each server that is passed no secret at all. They are only mentioned in a note."""
    cut_by_drain: tuple[str, ...] = ()
    """The nodes that send unfinished results at a drain."""
    ends: bool = False
    """Whether all sources are known to end."""
    workers: int = 0
    """The number of worker processes that the graph's nodes start."""
    port: int = PORT
    on_term: str = "drain"
    """What SIGTERM does: "drain", or "suspend", which keeps windows open."""
    has_log_section: bool = False
    """Whether the configuration has a LogSettings section, which then decides about the log."""
    sink_files: Mapping[str, Path] = field(default_factory=dict)
    """The files that sinks write, by the sink's name."""
    inputs: Mapping[Path, str] = field(default_factory=dict)
    """Who reads each file, folder or pattern that no bundle brings along. A path may be relative."""
    variables: Mapping[str, bool] = field(default_factory=dict)
    """The environment variables that the user's code reads, and whether the service must have each."""
    bundle: Path | None = None
    """The folder that `bundle` has written, if the graph is in one. The service must start in a copy of it."""
    extras: tuple[str, ...] = ()
    """The extras of this package that the bundle installs."""
    python: str = ""
    """The version of Python for which the bundle's requirements are pinned, such as "3.11"."""

    def notes(self, *, to_end: bool = False) -> Iterator[str]:
        """Yield a sentence for each default that may be wrong for this graph. `to_end` is as in `arguments`."""
        if self.left_out:
            yield f"if a server needs a login, add --secret with one of these names: {', '.join(self.left_out)}"
        if self.cut_by_drain and self.on_term == "drain" and not to_end:
            yield (
                f"a restart before the end of the input drains the run, so {', '.join(self.cut_by_drain)} will send "
                f"unfinished results; add --on-term suspend to keep windows and timers open"
            )

    def files_outside(self, folder: str) -> list[str]:
        """Return a sentence for each sink that writes outside `folder`, the only folder that it may write to."""
        return [
            f"{node} writes {path}, but the service can write only in {folder}; use a full path in that folder"
            for node, path in self.sink_files.items()
            if path.parent != Path(folder)
            if not self.bundle or path.is_absolute() or ".." in path.parts  # a bundle works inside `folder`
        ]

    @property
    def variable_names(self) -> str:
        """The variables that the user's code reads, for a note."""
        return ", ".join(name if is_required else f"{name} (optional)" for name, is_required in self.variables.items())

    @property
    def log_variable(self) -> dict[str, str]:
        """The variable that turns the log on. Empty if it would override the configuration's log section."""
        return {} if self.has_log_section else {VARIABLE: "info"}

    def arguments(
        self,
        *,
        host: str,
        state: str | None,
        config: str | None = None,
        watch: bool = False,
        to_end: bool = False,
        store: str = FOLDER_STORE,
    ) -> list[str]:
        """Return the arguments of `streamweave-lab`.

        `state` is the folder that outlives the process, or None if the run keeps its state elsewhere. `store` is the
        name of the checkpoint store in that folder. `config` is the path of the configuration file, and with `watch`,
        a change of that file reloads it. With `to_end`, it is a failure if the process ends before the graph has
        finished, and SIGTERM suspends the run.
        """
        address = f"[{host}]:{self.port}" if ":" in host else f"{host}:{self.port}"
        arguments = ["run", self.target, "--serve", address]
        if state:
            arguments += ["--checkpoint", f"{state}/{store}"]
        if state and self.bundle:
            arguments += ["--work-in", f"{state}/files"]
        arguments += ["--drain-timeout", f"{self.shutdown.drain:g}"]
        if to_end:
            arguments += ["--to-end", "--on-term", "suspend"]
        elif self.on_term != "drain" or self.cut_by_drain:
            # Draining is the default, but `run` warns if it cuts results short and was not chosen explicitly.
            arguments += ["--on-term", self.on_term]
        if self.class_name is not None:
            arguments += ["--config-class", self.class_name]
        if config is not None:
            arguments += ["--config", config]
            if state:
                arguments += ["--history", f"{state}/history.jsonl"]
            if watch:
                arguments += ["--watch-config"]
        return arguments


def deployment_of(
    graph: Graph,
    target: str,
    *,
    name: str | None = None,
    shutdown: ShutdownTimes | None = None,
    config: ConfigFile | None = None,
    config_class: type[Config] | None = None,
    class_name: str | None = None,
    port: int = PORT,
    on_term: str | None = None,
    logins: Collection[str] = (),
) -> Deployment:
    """Return the deployment of `graph`. The other arguments are explained at `Deployment`.

    By default SIGTERM suspends the run, unless all its sources are known to end.

    The configuration may have sections for servers, such as Kafka, with several optional secrets. Most users need one
    or none of them, so they are passed only if `logins` (the option --secret) names them. All other secrets are passed.

    Raises: ConfigError if a secret cannot be passed in a file.
    """
    field_by_name: dict[str, Leaf] = {}  # all fields, also nested ones, by dotted name
    server_secrets: list[str] = []
    if config_class is not None:
        field_by_name = {leaf.name: leaf for leaf in leaves(config_class)}
        server_secrets = list(_secrets_of_servers(config_class))
    all_secrets = [field_name for field_name, leaf in field_by_name.items() if leaf.secret]
    secrets = tuple(secret for secret in all_secrets if secret in logins or secret not in server_secrets)
    servers_with_secret = {_section_name(secret) for secret in secrets}
    if on_term is None:
        on_term = "drain" if is_known_to_end(graph) else "suspend"
    raise_problems(
        graph.name,
        [
            *(_unknown_secret_problem(login, field_by_name) for login in logins if login not in secrets),
            *(_ambiguous_file_problem(secret) for secret in secrets if f"{secret}_file" in field_by_name),
            *(_not_ascii_problem(secret) for secret in secrets if not secret.isascii()),
        ],
    )
    return Deployment(
        graph=graph.name,
        name=graph.name if name is None else name,
        target=target,
        shutdown=shutdown or ShutdownTimes(),
        config=config,
        class_name=class_name,
        secrets=secrets,
        left_out=tuple(secret for secret in server_secrets if _section_name(secret) not in servers_with_secret),
        cut_by_drain=cut_short_by_drain(graph),
        ends=is_known_to_end(graph),
        workers=sum(getattr(node, "workers", None) or 0 for node in graph),
        port=port,
        on_term=on_term,
        has_log_section=config_class is not None and _has_log_section(config_class),
        sink_files={node.name: file for node in graph if (file := facts_of(node).file)},
    )


def endless_collects(graph: Graph) -> Iterator[str]:
    """Yield a warning for each sink that keeps all items of a source that may never end."""
    for sink in (node.name for node in graph if facts_of(node).keeps == "all"):
        if endless := [source.name for source in sources_before(graph, sink) if not source._is_known_to_end()]:
            yield (
                f"{sink} is a Collect, and {', '.join(endless)} may never end, so the service's memory and checkpoints "
                f"grow without limit; use Latest, Count, or a sink that writes a file or table"
            )


def raise_problems(name: str, problems: Sequence[str | None]) -> None:
    """Raise a ConfigError about the deployment `name` if there are problems; each None stands for no problem."""
    if found := tuple(filter(None, problems)):
        raise ConfigError(f"the deployment of {name!r}", found)


def _section_name(dotted_name: str) -> str:
    """Return "kafka" for "kafka.password"."""
    return dotted_name.rpartition(".")[0]


def _secrets_of_servers(model: type[BaseModel], prefix: str = "") -> Iterator[str]:
    """Yield the dotted names of the optional secrets of all servers in a configuration."""
    if issubclass(model, ServerSettings):
        yield from (leaf.name for leaf in leaves(model, prefix) if leaf.secret and not leaf.info.is_required())
        return
    for name, info in fields_of(model).items():
        inner = section(info)  # the class of a nested model; None for a plain field
        if inner is not None:
            yield from _secrets_of_servers(inner, f"{prefix}{name}.")


def _unknown_secret_problem(name: str, field_by_name: Mapping[str, Leaf]) -> str:
    secrets = ", ".join(each for each, leaf in field_by_name.items() if leaf.secret) or "none"
    return f"--secret {name}: the configuration has no such secret; it has {secrets}"


def _ambiguous_file_problem(secret: str) -> str:
    variable = f"{variable_of(secret)}_FILE"
    return f"{secret}: {variable} must name the file of this secret, but it sets {secret}_file; rename one of the two"


def _not_ascii_problem(secret: str) -> str:
    return f"{secret}: is a secret, and its file and variable need a name in ASCII letters; rename the field"


def _has_log_section(config_class: type[Config]) -> bool:
    sections = filter(None, map(section, fields_of(config_class).values()))
    return any(issubclass(each, LogSettings) for each in sections)
