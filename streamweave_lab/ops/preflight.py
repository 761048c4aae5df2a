"""Find what would keep a graph from running, before a run is started: `validate` returns all problems at once.

The commands `validate` and `run` call it. It checks the configuration, then whether the graph's nodes accept that, and
then the environment: files, folders, the port, and the store, which is the file, folder or database with checkpoints.

A problem is a sentence. Subclasses of `str` classify some of them: an ExternalProblem is about something outside the
configuration, such as the file of a secret, and a TransientProblem may go away by itself, such as a port in use. A
StoreProblem has the code of its error.
"""

from __future__ import annotations

import copy
import errno
import os
import socket
import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from os import PathLike
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any, Self, cast

from streamweave_lab.config.asked_class import class_of_nodes
from streamweave_lab.config.messages import ExternalProblem, TransientProblem, all_transient
from streamweave_lab.config.model import Config, NoSettings, overridden_in
from streamweave_lab.config.sources import only_in_files
from streamweave_lab.connectors.files.read.file_source import FileSource
from streamweave_lab.connectors.files.read.records.source import RecordSource
from streamweave_lab.engine.reconfigure.fitting import config_class_of, misfits, with_node_names
from streamweave_lab.engine.resuming.resume import ResumeChoice, resume_choice
from streamweave_lab.engine.starting.given_store import given_store
from streamweave_lab.errors import ConfigError, NotRunningError, StateError, user_failure
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, configure_node
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.helpers.showing import show_error
from streamweave_lab.state.find_store import StoreOrPlace
from streamweave_lab.state.outages import impatiently, is_locked_or_away, problem_code
from streamweave_lab.state.savepoint_returns import has_gone_back
from streamweave_lab.state.savepoints import read_savepoint
from streamweave_lab.state.store import Checkpoint, Store
from streamweave_lab.state.stores.database import TransactionalStore
from streamweave_lab.state.stores.folder import FolderStore
from streamweave_lab.state.stores.sqlite import SqliteStore

# Exit codes, as in sysexits.h.
OK = 0
TRY_AGAIN = 75  # EX_TEMPFAIL
BAD_CONFIG = 78  # EX_CONFIG


class StoreProblem(str):
    """A sentence about the store. `code` is the `ProblemCode` of the error behind it."""

    code = "other"

    @classmethod
    def of(cls, error: StateError) -> Self:
        """Return the sentence for an error."""
        problem = cls(f"store: {error}")
        problem.code = problem_code(error)
        return problem


class TransientStoreProblem(StoreProblem, TransientProblem):
    """The store cannot be used now, as when another run has it."""


class BusyStoreProblem(TransientStoreProblem):
    """The store is locked or unreachable. A run may start all the same, because it waits for its store."""


def code_among(problems: Iterable[str]) -> str | None:
    """Return the code of the first problem with the store; None if there is none."""
    return next((problem.code for problem in problems if isinstance(problem, StoreProblem)), None)


@dataclass(frozen=True)
class Validation:
    """The problems that were found, a sentence each, in three layers. `str()` returns them for people.

    A layer is checked as far as possible even if an earlier one has problems.
    """

    correct: tuple[str, ...] = ()
    """The problems of correctness: the configuration cannot be parsed, or has unknown keys or invalid values."""
    topology: tuple[str, ...] = ()
    """Graph and configuration do not fit: a node refuses it, needs another class, or cannot be tuned so."""
    environment: tuple[str, ...] = ()
    """Files, folders, secrets or ports are missing, or cannot be read, written or taken."""
    notes: tuple[str, ...] = ()
    """What could not be checked, and why. Not a problem in itself."""
    unchecked: tuple[str, ...] = ()
    """The names of the layers that could not be checked because of a problem in another."""
    config: Config | None = field(default=None, repr=False)
    """The configuration, if there is one and it is correct."""

    @property
    def problems(self) -> tuple[str, ...]:
        """Return the problems of all layers."""
        return self.correct + self.topology + self.environment

    @property
    def ok(self) -> bool:
        """Return whether nothing was found that would keep the graph from running."""
        return not self.problems

    @property
    def exit_code(self) -> int:
        """Return 0; 75 if all problems are temporary, such as a port that is in use now; else 78."""
        if self.ok:
            return OK
        return TRY_AGAIN if all_transient(self.problems) else BAD_CONFIG

    def __str__(self) -> str:
        layers = {"correct": self.correct, "topology": self.topology, "environment": self.environment}
        lines = [line for name, problems in layers.items() for line in self._layer_lines(name, problems)]
        return "\n".join([*lines, *(f"note: {note}" for note in self.notes)])

    def _layer_lines(self, name: str, problems: tuple[str, ...]) -> Iterator[str]:
        """Yield a heading such as "environment: 1 wrong, 2 may pass", and then the layer's problems.

        "May pass" counts the problems that may go away by themselves.
        """
        if problems:
            transient = sum(isinstance(problem, TransientProblem) for problem in problems)
            counts = {"wrong": len(problems) - transient, "may pass": transient}
            verdict = ", ".join(f"{count} {label}" for label, count in counts.items() if count)
        else:
            verdict = "not checked" if name in self.unchecked else "ok"
        yield f"{name}: {verdict}"
        yield from (f"  {problem}" for problem in problems)


def validate(
    graph: Graph,
    config: Config | type[Config] | None = None,
    path: str | PathLike[str] | None = None,
    *,
    environ: Mapping[str, str] | None = None,
    store: StoreOrPlace | None = None,
    resume: bool | int | str = False,
    listen: tuple[str, int] | None = None,
) -> Validation:
    """Return everything that would keep `graph` from running, without starting or changing anything.

    `config` is a configuration, or its class, to be read from the file `path` and the environment (`environ`, by
    default that of the process). Without it, the class is the one that the nodes ask for, or the graph's own. `store`
    is the run's store, and `listen` is the host and port that the run would be served at. `resume` says where the run
    would begin: False at the beginning, True at the newest checkpoint, an int at that checkpoint, a str at that
    savepoint (a checkpoint with a name).

    A node of your own can define `check_outside()`, which returns a sentence for everything that the node would miss
    outside the graph. It must not open or change anything.
    """
    store = given_store(store)
    load_problems: tuple[str, ...] = ()
    loaded = None
    try:
        loaded = _load_config(graph, config, path, environ)
    except ConfigError as error:
        load_problems = tuple(error.problems)

    topology: list[str] = []
    notes: list[str] = []
    if loaded is not None:
        topology, notes = _check_topology(graph, loaded)
        notes += only_in_files(type(loaded))  # settings that no environment variable can set
        notes += overridden_in(loaded)  # values that have no effect

    try:
        choice, stored_state_problems = resume_choice(resume), []
    except StateError as error:
        choice, stored_state_problems = True, [str(error)]
    with impatiently():  # wait only a second for a locked store
        anew = begins_anew(graph.name, store, choice)
        stored_state_problems += store_problems(store, graph.name)
        if not any(isinstance(problem, BusyStoreProblem) for problem in stored_state_problems):
            stored_state_problems += checkpoint_problems(graph.name, store, choice)

    environment: list[str] = [problem for problem in load_problems if isinstance(problem, ExternalProblem)]
    environment += graph_problems(graph, anew=anew)
    environment += stored_state_problems
    if listen:
        environment += port_problems(*listen)
    return Validation(
        correct=tuple(problem for problem in load_problems if not isinstance(problem, ExternalProblem)),
        topology=tuple(topology),
        environment=tuple(environment),
        notes=tuple(notes),
        unchecked=("topology",) if load_problems else (),
        config=loaded,
    )


def _load_config(
    graph: Graph,
    config: Config | type[Config] | None,
    path: str | PathLike[str] | None,
    environ: Mapping[str, str] | None,
) -> Config | None:
    """Return the given configuration, or else load it; None without settings, tuning and file. Raises: ConfigError."""
    if isinstance(config, Config):
        return with_node_names(graph, config)
    loaded = (config or config_class_of(graph)).load(path, environ=os.environ if environ is None else environ)
    is_empty = path is None and loaded == NoSettings()
    return None if is_empty else with_node_names(graph, loaded)


def _check_topology(graph: Graph, config: Config) -> tuple[list[str], list[str]]:
    """Offer the configuration to every node. Return the problems, and notes on what could not be checked."""
    problems = list(misfits(graph, config))
    notes: list[str] = []
    for node in graph:
        node_problems, node_notes = _try_to_configure(node, config)
        problems += node_problems
        notes += node_notes
    return problems, notes


def _try_to_configure(original: Node, config: Config) -> tuple[Iterable[str], Iterable[str]]:
    """Give the configuration to a copy of the node, without opening it. Return the problems and the notes."""
    node = copy.copy(original)
    node.clock = VirtualClock()
    try:
        configure_node(node, config)
    except NotRunningError:
        return (), (f"{node.name}: configure() needs a run, so it was not checked",)
    except AttributeError as error:
        if error.obj is node:  # the node itself lacks the attribute
            return (), (f"{node.name}: configure() needs {error.name}, which opened() sets, so it was not checked",)
        return (f"{node.name}: {show_error(error)}",), ()
    except ConfigError as error:
        return tuple(f"{node.name}: {problem}" for problem in error.problems), ()
    except user_failure() as error:
        return (f"{node.name}: refuses the configuration: {show_error(error)}",), ()
    return (), ()


# --- The environment: files, folders, stores and ports. These checks change nothing. ---


def graph_problems(graph: Graph, *, anew: bool = False) -> Iterator[str]:
    """Yield the problems of nodes with their files and servers.

    `anew` says that the run begins without a checkpoint. Then the output of an earlier run may be a problem too.
    """
    for node in graph:
        yield from (f"{node.name}: {problem}" for problem in _node_problems(node, anew=anew))


def store_problems(store: Store | None, graph: str) -> Iterator[str]:
    """Yield what keeps a run of `graph` from saving its state in `store`."""
    if not isinstance(store, TransactionalStore | FolderStore):  # only databases and folders can be checked
        return
    if isinstance(store, SqliteStore):
        yield from (f"store: {problem}" for problem in writable(store.path, made=True))
    elif isinstance(store, FolderStore) and "://" not in store.base:
        yield from (f"store: {problem}" for problem in _folder_write_problems(Path(store.base), will_be_created=True))
    try:
        held_error = store.held(graph)  # an error if another run uses the store
    except StateError as error:
        problem_type = BusyStoreProblem if is_locked_or_away(error) else TransientStoreProblem
        yield problem_type.of(error)
        return
    except OSError:
        return  # already reported above, or only noticed when the run writes
    if held_error is not None:
        yield TransientStoreProblem.of(held_error)


def checkpoint_problems(graph: str, store: Store | None, resume: ResumeChoice) -> Iterator[str]:
    """Yield what is wrong with the checkpoint or savepoint that `resume` names, if it names one."""
    if store is None or isinstance(resume, bool | Checkpoint):
        return
    if not _may_exist(store):
        what = f"savepoint {resume!r}" if isinstance(resume, str) else f"checkpoint {resume}"
        yield f"store: there is no store yet, so there is no {what} of graph {graph!r}"
        return
    try:  # read it only to see whether that raises
        if isinstance(resume, int):
            store.read(graph, resume)
        # If an earlier start has gone back to this savepoint already, the next one does not need it.
        elif not has_gone_back(store, graph, resume):
            read_savepoint(store, graph, resume)
    except StateError as error:
        yield StoreProblem.of(error)


def begins_anew(graph: str, store: Store | None, resume: ResumeChoice) -> bool:
    """Return whether a run of `graph` would begin without a checkpoint. Does not create the store."""
    if store is None or resume is False:
        return True
    if resume is not True:  # it names a checkpoint or savepoint
        return False
    if not _may_exist(store):
        return True
    try:
        if isinstance(store, TransactionalStore | FolderStore):
            stored = store.graphs()  # listing checkpoints would verify each one
            # A run on workers stores each of its parts (shards) under a name of its own.
            return not any(name == graph or name.startswith(f"{graph}.shard-") for name in stored)
        return not store.list(graph)
    except StateError:
        return False  # the run itself reports the damage


def _may_exist(store: Store) -> bool:
    """Return False if the store is a local file or folder that is missing. Remote stores are assumed to exist."""
    if isinstance(store, SqliteStore):
        return store.path.is_file()
    if isinstance(store, FolderStore) and "://" not in store.base:
        return Path(store.base).is_dir()
    return True


def port_problems(host: str, port: int) -> Iterator[str]:
    """Yield a sentence if no server can use `port` of `host` now. Port 0 means any free port."""
    try:
        family, kind, proto, _, address = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)[0]
        with socket.socket(family, kind, proto) as trial:
            # Servers set this too; without it, a port that was just closed would count as in use.
            if sys.platform != "win32":  # there it allows a port that is in use
                trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            trial.bind(address)
    except (OSError, OverflowError, UnicodeError) as error:
        problem = f"port {port} of {host} cannot be used: {_reason(error)}"
        if getattr(error, "errno", None) == errno.EADDRINUSE:
            problem += "; end the program that uses it, or take a free port"
        # An error that is no OSError means an invalid port number or host name.
        is_lasting = isinstance(error, PermissionError) or not isinstance(error, OSError)
        yield problem if is_lasting else TransientProblem(problem)


def _node_problems(node: Node, *, anew: bool) -> Iterator[str]:
    """Yield the problems with the files that a node reads or writes, and those that its `check_outside` finds."""
    if isinstance(node, FileSource | RecordSource):
        for file in node.files:
            yield from _read_problems(file)
    elif written := facts_of(node).file:
        is_folder = getattr(node, "_writes_folder", False)
        unusable = tuple(_folder_write_problems(written.parent) if is_folder else writable(written))
        yield from unusable
        if anew and not unusable:
            existing_output_problem = cast(Any, node).in_the_way()
            if existing_output_problem:
                yield existing_output_problem
    try:
        yield from map(str, node.check_outside())
    except user_failure() as error:
        yield f"check_outside() failed: {show_error(error)}"


def _read_problems(path: Path) -> Iterator[str]:
    if not path.exists():
        yield f"there is no file {path.absolute()}"
    elif not path.is_file():
        yield f"{path.absolute()} is not a regular file"
    elif not os.access(path, os.R_OK):
        yield f"{path.absolute()} is not readable for this user"


def writable(path: Path, *, made: bool = False) -> Iterator[str]:
    """Yield why the file cannot be written or created. With `made`, its folder will be created too if it is missing."""
    if path.is_dir():
        yield f"{path.absolute()} is a folder, not a file"
    elif path.exists():
        if not os.access(path, os.W_OK):
            yield f"{path.absolute()} is not writable for this user"
    else:
        yield from _folder_write_problems(path.parent, will_be_created=made)


def _folder_write_problems(folder: Path, *, will_be_created: bool = False) -> Iterator[str]:
    """Yield why no file can be made in a folder. If that `will_be_created`, check its nearest existing ancestor."""
    nearest = folder.absolute()
    while will_be_created and not nearest.exists() and nearest != nearest.parent:
        nearest = nearest.parent
    if not nearest.exists():
        yield f"there is no folder {nearest}"
    elif not nearest.is_dir():
        yield f"{nearest} is not a folder"
    elif not os.access(nearest, os.W_OK | os.X_OK):
        yield f"this user may not write in the folder {nearest}"
    else:
        try:
            # access() says that root may write anywhere, even in places such as /proc that take no files.
            TemporaryFile(dir=nearest).close()
        except OSError as error:
            yield f"no file can be created in the folder {nearest}: {_reason(error)}"


def _reason(error: Exception) -> str:
    return getattr(error, "strerror", None) or str(error)


config_class = class_of_nodes
"""Its former name, which programs may use."""
