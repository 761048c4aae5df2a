"""Check a graph, its configuration and its environment before a run is started."""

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
from typing import TYPE_CHECKING

from streamweave_lab.clock import VirtualClock
from streamweave_lab.config.messages import ExternalProblem, TransientProblem, all_transient
from streamweave_lab.config.model import Config, overridden_in
from streamweave_lab.config.sources import only_in_files
from streamweave_lab.connectors.files.read.file_source import FileSource
from streamweave_lab.connectors.files.read.records.source import RecordSource
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.sql.sqlite.table import SQLiteTable
from streamweave_lab.engine.starting.given_store import given_store
from streamweave_lab.errors import ConfigError, NotRunningError, StateError, user_failure
from streamweave_lab.showing import show_error
from streamweave_lab.state.find_store import StoreOrPlace
from streamweave_lab.state.outages import impatiently, is_locked_or_away
from streamweave_lab.state.savepoint_returns import has_gone_back
from streamweave_lab.state.savepoints import read_savepoint
from streamweave_lab.state.stores.database import TransactionalStore
from streamweave_lab.state.stores.folder import FolderStore
from streamweave_lab.state.stores.sqlite import SqliteStore

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.graph.node import Node
    from streamweave_lab.state.store import Store

OK, TRY_AGAIN, BAD_CONFIG = 0, 75, 78
"""Exit codes; 75 and 78 are EX_TEMPFAIL and EX_CONFIG of sysexits.h."""


class BusyStoreProblem(TransientProblem):
    """A store that is locked or away. A run need not be refused for that, because it waits."""

    __slots__ = ()


@dataclass(frozen=True)
class Validation:
    """The problems that were found, a sentence each, in three layers. `str()` returns them for people.

    A layer is checked as far as possible even if an earlier one has problems.
    """

    correct: tuple[str, ...] = ()
    """The configuration cannot be parsed, or has unknown keys, or values of a wrong type or out of bounds."""
    topology: tuple[str, ...] = ()
    """Graph and configuration do not fit: a node refuses the configuration, or needs another class."""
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
        return OK if self.ok else TRY_AGAIN if all_transient(self.problems) else BAD_CONFIG

    def __str__(self) -> str:
        layers = {"correct": self.correct, "topology": self.topology, "environment": self.environment}
        lines = [line for name, found in layers.items() for line in self._layer(name, found)]
        return "\n".join([*lines, *(f"note: {note}" for note in self.notes)])

    def _layer(self, name: str, problems: tuple[str, ...]) -> Iterator[str]:
        sound = "not checked" if name in self.unchecked else "ok"
        busy = sum(isinstance(problem, TransientProblem) for problem in problems)
        counts = {"wrong": len(problems) - busy, "may pass": busy}
        yield f"{name}: {', '.join(f'{count} {what}' for what, count in counts.items() if count) or sound}"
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
    default that of the process). Without it, the class is the one that the graph's nodes ask for. `store` is the store
    of the run, `resume` is as in `start`, and `listen` is the host and port that the run would be served at.

    A node of your own can define `check_outside()`, which returns a sentence for everything that the node would miss
    outside the graph. It must not open or change anything.
    """
    store = given_store(store)
    found: list[str] = []
    read = None
    try:
        read = _read(graph, config, path, environ)
    except ConfigError as error:
        found += error.problems
    misfits, notes = _topology(graph, read) if read is not None else ([], [])
    notes += [*only_in_files(type(read)), *overridden_in(read)] if read is not None else []
    outside: list[str] = [problem for problem in found if isinstance(problem, ExternalProblem)]
    with impatiently():
        anew, of_store = begins_anew(graph.name, store, resume), [*store_problems(store, graph.name)]
        if not any(isinstance(problem, BusyStoreProblem) for problem in of_store):
            of_store += checkpoint_problems(graph.name, store, resume)
    outside += [*graph_problems(graph, anew=anew), *of_store]
    outside += port_problems(*listen) if listen else ()
    correct = tuple(problem for problem in found if not isinstance(problem, ExternalProblem))
    unchecked = ("topology",) if found else ()
    return Validation(correct, tuple(misfits), tuple(outside), tuple(notes), unchecked, read)


def config_class(graph: Graph) -> type[Config] | None:
    """Return the class of configuration that the nodes of `graph` ask for; None if none does.

    Raises: ConfigError if they ask for several classes and none of these is derived from all others.
    """
    wanted = {name: asked for name, node in graph.nodes.items() if (asked := getattr(node, "config_type", None))}
    for asked in wanted.values():
        if all(issubclass(asked, other) for other in wanted.values()):
            found: type[Config] = asked
            return found
    if not wanted:
        return None
    takers = ", ".join(f"{name} takes a {asked.__name__}" for name, asked in wanted.items())
    raise ConfigError(f"graph {graph.name!r}", (f"its nodes need different classes of configuration: {takers}",))


def _read(
    graph: Graph,
    config: Config | type[Config] | None,
    path: str | PathLike[str] | None,
    environ: Mapping[str, str] | None,
) -> Config | None:
    if isinstance(config, Config):
        return config
    known = config or config_class(graph)
    if known is None and path is not None:
        problem = f"no node of graph {graph.name!r} takes a configuration; give the class to read the file with"
        raise ConfigError(str(path), (problem,))
    if known is None:
        return None
    return known.load(path) if environ is None else known.load(path, environ=environ)


def _topology(graph: Graph, config: Config) -> tuple[list[str], list[str]]:
    problems: list[str] = []
    notes: list[str] = []
    for node in graph:
        found, unchecked = _try_to_configure(node, config)
        problems += found
        notes += unchecked
    return problems, notes


def _try_to_configure(drawn: Node, config: Config) -> tuple[Iterable[str], Iterable[str]]:
    """Give the configuration to a copy of the node, without opening it. Return the problems and the notes."""
    node = copy.copy(drawn)
    node.clock = VirtualClock()
    try:
        node.configure(config)
    except NotRunningError:
        return (), (f"{node.name}: configure() needs a run, so it was not checked",)
    except AttributeError as error:
        if error.obj is node:
            return (), (f"{node.name}: configure() needs {error.name}, which opened() sets, so it was not checked",)
        return (f"{node.name}: {show_error(error)}",), ()
    except ConfigError as error:
        return tuple(f"{node.name}: {problem}" for problem in error.problems), ()
    except user_failure() as error:
        return (f"{node.name}: refuses the configuration: {show_error(error)}",), ()
    return (), ()


# --- The environment: files, folders, stores and ports. These checks change nothing. ---


def graph_problems(graph: Graph, *, anew: bool = False) -> Iterator[str]:
    """Yield what the sources and sinks of `graph` miss outside, and what is in their way if the run begins `anew`."""
    for node in graph:
        yield from (f"{node.name}: {problem}" for problem in _node_problems(node, anew=anew))


def store_problems(store: Store | None, graph: str) -> Iterator[str]:
    """Yield what keeps a run of `graph` from saving its state in `store`."""
    if not isinstance(store, TransactionalStore | FolderStore):
        return
    if isinstance(store, SqliteStore):
        yield from (f"store: {problem}" for problem in writable(store.path, made=True))
    elif isinstance(store, FolderStore) and "://" not in store.base:
        yield from (f"store: {problem}" for problem in _writable_folder(Path(store.base), made=True))
    try:
        held = store.held(graph)
    except StateError as error:
        yield (BusyStoreProblem if is_locked_or_away(error) else TransientProblem)(f"store: {error}")
        return
    except OSError:
        return  # already reported above, or only noticed when the run writes
    if held is not None:
        yield TransientProblem(f"store: {held}")


def checkpoint_problems(graph: str, store: Store | None, resume: bool | int | str) -> Iterator[str]:
    """Yield what is wrong with the checkpoint or savepoint that `resume` names, if it names one."""
    if store is None or isinstance(resume, bool):
        return
    if not _exists(store):
        what = f"savepoint {resume!r}" if isinstance(resume, str) else f"checkpoint {resume}"
        yield f"store: there is no store yet, so there is no {what} of graph {graph!r}"
        return
    try:
        if isinstance(resume, int):
            yield from (f"store: {problem}" for problem in store.verify(graph, resume))
        elif not has_gone_back(store, graph, resume):
            read_savepoint(store, graph, resume)
    except StateError as error:
        yield f"store: {error}"


def begins_anew(graph: str, store: Store | None, resume: bool | int | str) -> bool:
    """Return whether a run of `graph` would begin without a checkpoint. Does not create the store."""
    if store is None or resume is False:
        return True
    if resume is not True:
        return False
    if not _exists(store):
        return True
    try:
        if isinstance(store, TransactionalStore | FolderStore):
            stored = store.graphs()  # listing checkpoints would verify each one
            return not any(name == graph or name.startswith(f"{graph}.shard-") for name in stored)
        return not store.list(graph)
    except StateError:
        return False  # the run itself reports the damage


def _exists(store: Store) -> bool:
    if isinstance(store, SqliteStore):
        return store.path.is_file()
    return not isinstance(store, FolderStore) or "://" in store.base or Path(store.base).is_dir()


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
        problem = f"port {port} of {host} cannot be used: {_why(error)}"
        if getattr(error, "errno", None) == errno.EADDRINUSE:
            problem += "; end the program that uses it, or take a free port"
        is_lasting = isinstance(error, PermissionError) or not isinstance(error, OSError)
        yield problem if is_lasting else TransientProblem(problem)


def _node_problems(node: Node, *, anew: bool) -> Iterator[str]:
    if isinstance(node, FileSource | RecordSource):
        for file in node.files:
            yield from _readable(file)
    elif isinstance(node, FileSink | SQLiteTable):
        unusable = tuple(writable(node.path))
        yield from unusable
        if anew and not unusable and (problem := node.in_the_way()):
            yield problem
    try:
        yield from map(str, node.check_outside())
    except user_failure() as error:
        yield f"check_outside() failed: {show_error(error)}"


def _readable(path: Path) -> Iterator[str]:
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
        yield from _writable_folder(path.parent, made=made)


def _writable_folder(folder: Path, *, made: bool = False) -> Iterator[str]:
    nearest = folder.absolute()
    while made and not nearest.exists() and nearest != nearest.parent:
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
            yield f"no file can be created in the folder {nearest}: {_why(error)}"


def _why(error: Exception) -> str:
    return getattr(error, "strerror", None) or str(error)


__all__ = ["BAD_CONFIG", "OK", "Validation", "config_class", "validate"]
