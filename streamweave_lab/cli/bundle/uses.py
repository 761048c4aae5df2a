"""See which files, environment variables, modules and extras a graph uses, for the commands `bundle` and `deploy`.

`watching` observes the user's code while it builds the graph. No item flows then, so `Uses.add_graph` adds what the
nodes and settings declare, and the files and variables that the code spells out.
"""

from __future__ import annotations

import ast
import os
import re
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path
from traceback import walk_stack
from typing import Any

from streamweave_lab.cli.errors import LoadError
from streamweave_lab.cluster.user_code.gather import SentModule, imports_of_file, read_user_modules
from streamweave_lab.config.fields import values_of
from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.server import Served
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers import extras
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.installation import PACKAGE_FOLDER
from streamweave_lab.helpers.masking.hiding import is_secret_variable
from streamweave_lab.helpers.tracebacks.own_line import CodeOwner, owner_of

_OF_EACH_MACHINE = frozenset(("HOME", "HOSTNAME", "LANG", "PATH", "PWD", "PYTHONPATH", "TMPDIR", "USER"))
_SYSTEM_FOLDERS = ("/dev", "/proc", "/sys", "/usr/lib", "/usr/share", "/etc/localtime", str(PACKAGE_FOLDER))
_OWN_READERS = ("linecache", "tempfile", "streamweave_lab.cli.load_graph")
"""Modules that open files for themselves, and not for the code that has called them."""
_OF_POSTGRES = re.compile(r"PG(HOST|PORT|DATABASE|USER|PASSWORD|PASSFILE|SERVICE|SSL\w+)")
_OF_ICEBERG = re.compile(r"PYICEBERG_(?!HOME$)")
_VARIABLE = re.compile(r"(?:\w+\.)?(?:environ\[|environ\.get\(|getenv\()'(\w+)'")


@dataclass
class Uses:
    """The files, variables and modules of a graph. Each path maps to its user, such as "the source orders"."""

    read: dict[Path, str] = field(default_factory=dict)
    """Files, folders and patterns."""
    followed: set[Path] = field(default_factory=set)
    """Those of them in which a source waits for more."""
    folders: set[Path] = field(default_factory=set)
    """The texts in code and settings that may name a folder. Which of its files are needed is not known."""
    unpickled: set[str] = field(default_factory=set)
    """The classes of the notebook that a pickle names."""
    began: float = field(default_factory=SYSTEM_CLOCK.wall)
    """The wall time before the code ran. A file that is newer counts as changed by it."""
    changed: dict[Path, str] = field(default_factory=dict)
    """The files that the code writes or removes while it builds the graph."""
    variables: dict[str, bool] = field(default_factory=dict)
    """Whether the service must have each: it is set here, or the code has no default for it."""
    logins: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """Those of them from which a node can get its credentials, by the node's name."""
    own_variables: set[str] = field(default_factory=set)
    """The variables that the code sets itself."""
    settings: list[tuple[str, object]] = field(default_factory=list)
    """The names and values of the configuration, and of each server that the code has given to a node."""
    options: list[object] = field(default_factory=list)
    """What other nodes were given that has secrets in it, such as `storage_options`."""
    imports: set[str] = field(default_factory=set)
    modules: dict[str, SentModule] = field(default_factory=dict)
    """The user's modules, which no installer has written."""
    extras: set[str] = field(default_factory=set)
    hints: list[str] = field(default_factory=list)
    """A sentence for each secret variable or file that the graph may need, though nothing was seen to read it."""

    def add_graph(self, graph: Graph, config: Config | None, code: str) -> None:
        """Add what a graph and its settings name. `code` is the text of the module or notebook that has made it."""
        imported = {*imports_of_file(code.encode(), ""), type(config).__module__}
        self.modules = read_user_modules(self.imports | imported)
        self._add_code(code, Path("app.py"))
        for name, module in self.modules.items():
            if module.text and module.file:
                imported.update(imports_of_file(module.text, name if module.folders else name.rpartition(".")[0]))
                self._add_code(module.text, Path(module.file))
        loaded = self.imports | imported
        self.imports = {name.partition(".")[0] for name in imported} - self.modules.keys() - sys.stdlib_module_names
        if "postgres" in self.extras:  # its client library reads these in C
            self.variables |= dict.fromkeys(filter(_OF_POSTGRES.fullmatch, os.environ), True)
        if "iceberg" in self.extras:
            self._add_catalogs()
        self._add_logins(graph)
        self._add_hints(code, loaded)
        self.settings += values_of(config).items() if config else ()
        for node in graph:
            places = facts_of(node).inputs()
            self.read |= dict.fromkeys(places, f"the source {node.name}")
            if isinstance(node, Source) and not node._is_known_to_end():
                self.followed.update(places)
            if isinstance(node, Served) and node._server_now:
                self.settings += [(f"{node.name}.{name}", value) for name, value in values_of(node.server).items()]
            else:
                self.options.append(getattr(node, "_drawn_secrets", None))
        for name, value in self.settings:
            self._add_setting(name, value)
        for path, who in self.read.items():  # compiled libraries, such as SQLite, write without an audit event
            if path not in self.followed and path.is_file() and path.stat().st_mtime > self.began:
                self.changed.setdefault(path, who)
        outputs = {file.absolute() for node in graph if (file := facts_of(node).file)}
        self.read = {path: who for path, who in self.read.items() if path.absolute() not in outputs}

    def add_variable(self, name: str, *, is_required: bool) -> None:
        """Note that the user's code reads a variable."""
        if name not in _OF_EACH_MACHINE and name not in self.own_variables:
            self.variables[name] = is_required or self.variables.get(name, False)

    def _add_logins(self, graph: Graph) -> None:
        """Add the variables that nodes declare. The service needs those that are set here, but for one that expires."""
        self.logins = {node.name: names for node in graph if (names := facts_of(node).variables)}
        for name in chain(*self.logins.values()):
            self.add_variable(name, is_required=name in os.environ and name != "AWS_SESSION_TOKEN")

    def _add_catalogs(self) -> None:
        """Add the places in which pyiceberg finds its catalogs. It looks there when it is imported, which is unseen."""
        for name in filter(_OF_ICEBERG.match, os.environ):
            self.add_variable(name, is_required=True)
        folders = (Path(os.environ.get("PYICEBERG_HOME") or Path.home()), Path.home(), Path.cwd())
        files = (folder / ".pyiceberg.yaml" for folder in folders)
        if file := next((file for file in files if file.is_file()), None):
            self.hints.append(
                f"pyiceberg finds catalogs in {file}, which the service does not get; if the graph uses one, "
                f"give the service its properties in variables such as PYICEBERG_CATALOG__DEFAULT__URI"
            )

    def _add_hints(self, code: str, modules: set[str]) -> None:
        """Name the secret variables that the code or its libraries mention. A client may read its key at each call."""
        seen = {*self.variables, *self.own_variables, *_OF_EACH_MACHINE}
        secret = (name for name, value in os.environ.items() if is_secret_variable(name, value))
        names = [name for name in secret if name not in seen and not name.startswith("STREAMWEAVE_")]
        files = (str(getattr(sys.modules.get(name), "__file__", "")) for name in modules if names)
        texts = [code.upper().encode(), *((each.text or b"").upper() for each in self.modules.values())]
        texts += (Path(file).read_bytes() for file in files if _is_source_of_library(file))
        self.hints += [
            f"the code or a library mentions the variable {name}, but has not read it yet; if the graph needs it, "
            f'write os.environ["{name}"] in the code, so that install.sh asks for it'
            for name in sorted(names)
            if any(os.fsencode(name) in text for text in texts)
        ]

    def _add_setting(self, name: str, value: Any) -> None:
        if isinstance(value, Mapping):
            value = list(value.values())
        if isinstance(value, list | tuple):
            for each in value:
                self._add_setting(name, each)
        elif (isinstance(value, Path) and not value.is_dir()) or _names_a_file(value):
            self.read.setdefault(Path(value), f"the setting {name}")
        elif isinstance(value, str | Path):
            self.folders.add(Path(value))

    def _add_code(self, code: str | bytes, file: Path) -> None:
        """Add the variables and existing files that code names. A function may use them only when items flow."""
        for node in ast.walk(ast.parse(code, file)):
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                for path in filter(_names_a_file, (Path(node.value), file.parent / node.value)):
                    if path not in self.changed:
                        self.read.setdefault(path, "the code")
                if not _names_a_file(node.value):
                    self.folders.add(Path(node.value.rpartition("/")[0] or node.value))
            elif isinstance(node, ast.Call | ast.Subscript) and (found := _VARIABLE.match(ast.unparse(node))):
                is_read = isinstance(node, ast.Call) or isinstance(node.ctx, ast.Load)
                if is_read:
                    self.add_variable(found[1], is_required=found[1] in os.environ or "[" in found[0])


@contextmanager
def watching(uses: Uses) -> Iterator[None]:
    """Observe the user's code that runs inside this block, and add to `uses`."""
    plain: Any = type(os.environ)
    copiers: set[object] = set()

    class Watched(plain):  # type: ignore[misc]  # the base class has no public name
        def keys(self) -> Any:
            copiers.add(_instruction_of_caller())  # dict(os.environ) then gets each variable, but uses none
            return super().keys()

        def __getitem__(self, name: str) -> Any:
            is_set = name in list(self)  # `name in self` would call this method
            owner = None if _instruction_of_caller() in copiers else _owner_of_caller()
            is_secret = is_set and is_secret_variable(name, super().__getitem__(name))
            if owner is CodeOwner.USER or (owner is CodeOwner.THIRD_PARTY and is_secret):
                uses.add_variable(name, is_required=is_set)
            return super().__getitem__(name)

        def __setitem__(self, name: str, value: str) -> None:
            if _owner_of_caller() is CodeOwner.USER:
                uses.own_variables.add(name)
            super().__setitem__(name, value)

    def audit(event: str, arguments: tuple[Any, ...]) -> None:
        if event in ("open", "sqlite3.connect", "os.remove", "shutil.rmtree") and isinstance(os.environ, Watched):
            _add_file(uses, event, arguments)
        elif event == "pickle.find_class" and arguments[0] == "__main__":
            uses.unpickled.add(arguments[1])

    before = set(sys.modules)
    extras.ASKED_FOR.clear()
    sys.addaudithook(audit)  # it cannot be removed, so it looks whether the block has ended
    os.environ.__class__ = Watched
    try:
        yield
    except LoadError as error:
        for name in uses.variables.keys() - os.environ.keys():
            if isinstance(error.__cause__, KeyError) and error.__cause__.args == (name,):
                raise LoadError(f"{error}; set the variable {name} for this command too") from None
        raise
    finally:
        os.environ.__class__ = plain
    uses.imports |= sys.modules.keys() - before
    uses.extras |= extras.ASKED_FOR


def _add_file(uses: Uses, event: str, arguments: tuple[Any, ...]) -> None:
    """Note the file of an audit event that the user's code has caused. The flags of "open" are its third argument."""
    is_in_removed_folder = event == "os.remove" and arguments[1] != -1
    if isinstance(arguments[0], int) or is_in_removed_folder or not (who := _users_line()):
        return
    path = Path(os.fsdecode(arguments[0]))
    if event in ("os.remove", "shutil.rmtree") or (event == "open" and arguments[2] & os.O_WRONLY):
        uses.changed.setdefault(path, who)
    elif path not in uses.changed and _names_a_file(path):
        uses.read.setdefault(path, who)


def _users_line() -> str:
    """Return the line of the user's that is running; "" if that only imports a module, or if there is none."""
    for frame, line in walk_stack(sys._getframe()):
        file = frame.f_code.co_filename
        if file.startswith("<frozen importlib") or frame.f_globals.get("__name__") in _OWN_READERS:
            return ""
        if owner_of(file) is CodeOwner.USER:
            return f"{Path(file).name}, line {line}"
    return ""


def _instruction_of_caller() -> object:
    """Return what identifies the place that has called a method of `os.environ`."""
    frame = sys._getframe(2)
    return frame.f_code, frame.f_lasti


def _is_source_of_library(file: str) -> bool:
    return file.endswith(".py") and owner_of(file) is CodeOwner.THIRD_PARTY and Path(file).is_file()


def _owner_of_caller() -> CodeOwner:
    """Return whose code uses `os.environ`, directly or through a function such as `os.getenv`."""
    codes = (frame.f_code for frame, _ in walk_stack(sys._getframe(2)))
    forwarding = (
        "getenv",
        "expandvars",
        "Mapping.get",
        "Mapping.__contains__",
        "_Environ.setdefault",
        "MutableMapping.update",
    )
    return owner_of(next(code.co_filename for code in codes if code.co_qualname not in forwarding))


def _names_a_file(value: object) -> bool:
    """Return whether a value is the path of an existing file that belongs neither to the system nor to a package."""
    if not isinstance(value, str | Path) or not os.path.isfile(value):  # noqa: PTH113 - that of Path raises for long texts
        return False
    is_of_system = any(map(Path(value).is_relative_to, _SYSTEM_FOLDERS))
    return not is_of_system and owner_of(str(Path(value).absolute())) is CodeOwner.USER
