"""Load the graph that a command line names, and find the Config class that it takes."""

from __future__ import annotations

import contextlib
import importlib
import importlib.util
import inspect
import os
import pkgutil
import sys
import traceback
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType
from typing import Any

from streamweave_lab.cli.errors import LoadError, suggest
from streamweave_lab.cli.service.early_signals import EndedBySignal
from streamweave_lab.config.fields import leaves
from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.checks import skipping_file_checks
from streamweave_lab.errors import StreamweaveError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.typehints import hints_of, signature_of


@dataclass(frozen=True)
class Spec:
    """Where a graph is: `module:graph`, `file.py:graph` or `notebook.ipynb:graph`."""

    place: str
    """The dotted name of a module, or the path of a file."""
    name: str
    """The graph's name there; "" for the only one."""

    @classmethod
    def of(cls, text: str) -> Spec:
        """Parse an argument of the command line. Raises: LoadError."""
        place, colon, name = text.rpartition(":")
        is_drive = sys.platform == "win32" and len(place) == 1 and name.startswith(("\\", "/"))
        if not colon or is_drive:
            place, name = text, ""
        not_module = ":" in place and not Path(place).suffix and "/" not in place
        if not place or not_module or (name and not name.isidentifier()):
            raise LoadError(
                f"{text!r} does not name a graph; write module:graph, file.py:graph or notebook.ipynb:graph"
            )
        return cls(place, name)

    @property
    def path(self) -> Path | None:
        """The path of the file; None for a module."""
        is_file = self.place.endswith((".py", ".ipynb")) or "/" in self.place or os.sep in self.place
        return Path(self.place) if is_file else None

    def __str__(self) -> str:
        return f"{self.place}:{self.name}" if self.name else self.place


@dataclass(frozen=True)
class Target:
    """A Graph that the command line names, or a function that returns one."""

    spec: Spec
    module: ModuleType
    value: Any

    def graph(self, config: Config | None = None) -> Graph:
        """Return the graph. A function is called, with `config` if it takes one. Raises: LoadError."""
        if isinstance(self.value, Graph):
            return self.value
        with blame_user_code(self.spec):
            graph = self.value(config) if self.takes_config else self.value()
        if inspect.iscoroutine(graph):
            graph.close()  # otherwise Python warns that it was never awaited
        if not isinstance(graph, Graph):
            raise LoadError(f"{self.spec} returned {_kind(graph)}, not a Graph")
        graph._built_by = self.value if self.takes_config else None
        return graph

    @property
    def takes_config(self) -> bool:
        """Whether it is a function that takes the configuration."""
        return not isinstance(self.value, Graph) and _config_parameter(self.value) is not None

    def config_class(self, named: str | None = None, *, file: Path | None = None) -> type[Config] | None:
        """Return the class called `named`, or the one that the function or the graph's nodes ask for.

        If none asks for one, return the only Config class of the module, provided that there is a `file` to read or
        that all its settings have defaults. Returns None if there is no such class.

        Raises: LoadError if there are several, or none called `named`.
        """
        if named is not None:
            return _named_class(self.module, named)
        parameter = None if isinstance(self.value, Graph) else _config_parameter(self.value)
        if parameter is not None:
            return _annotated_class(self.value, parameter.name) or _required_class(self.module, self.spec)
        return _class_of_nodes(self.graph()) or _class_of_module(self.module, file)


def load(text: str, config_class: str | None = None) -> Target:
    """Find the graph that `text` names. Pass the `config_class` that will be asked for, too. Raises: LoadError."""
    spec = Spec.of(text)
    also = [config_class] if config_class and config_class.isidentifier() else []
    module = _module_of(spec, *also)
    return Target(spec, module, _found(spec, module))


def _found(spec: Spec, module: ModuleType) -> Any:
    graphs = {name: value for name, value in vars(module).items() if isinstance(value, Graph)}
    if not spec.name:
        if len(graphs) == 1:
            return next(iter(graphs.values()))
        raise LoadError(f"say which graph: {spec.place}:NAME; {suggest('', graphs or _functions(module))}")
    if not hasattr(module, spec.name):
        raise LoadError(f"{spec.place} has no {spec.name!r}; {suggest(spec.name, [*graphs, *_functions(module)])}")
    value = getattr(module, spec.name)
    if isinstance(value, Graph) or (callable(value) and not isinstance(value, type)):
        return value
    raise LoadError(
        f"{spec} is {_kind(value)}, not a Graph or a function that returns one; "
        f"{suggest(spec.name, [*graphs, *_functions(module)])}"
    )


def _functions(module: ModuleType) -> list[str]:
    own = {name: value for name, value in vars(module).items() if inspect.isfunction(value)}
    return [name for name, value in own.items() if value.__module__ == module.__name__]


def _config_parameter(function: Callable[..., Any]) -> inspect.Parameter | None:
    """Return the first parameter if it takes the configuration: it is required, called config or annotated so."""
    positional = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)
    for parameter in signature_of(function).parameters.values():
        if parameter.kind in positional:
            required = parameter.default is inspect.Parameter.empty
            takes = required or parameter.name == "config" or _annotated_class(function, parameter.name)
            return parameter if takes else None
    return None


def _kind(value: Any) -> str:
    if isinstance(value, type):
        return f"the class {value.__name__}"
    if value is None:
        return "None"
    name = type(value).__name__
    return f"{'an' if name[0] in 'aeiouAEIOU' else 'a'} {name}"


# --- Importing a module, a file or a notebook ---


@contextlib.contextmanager
def blame_user_code(spec: Spec) -> Iterator[None]:
    """Turn an exception of the user's code into a LoadError that names its line.

    Inside the block, files that nodes read or write may be missing. They are checked before a run starts, and a
    deployment is written for another machine.
    """
    try:
        with skipping_file_checks():
            yield
    except (LoadError, EndedBySignal):
        raise
    except (Exception, SystemExit) as error:
        raise LoadError(f"{spec}: {_where(error)}{_what(error)}") from error


def _where(error: BaseException) -> str:
    if isinstance(error, SyntaxError) and error.filename and error.lineno:
        return f"{error.filename}, line {error.lineno}: "
    own = str(Path(__file__).parents[1])
    for frame in reversed(traceback.extract_tb(error.__traceback__)):
        if not frame.filename.startswith((own, "<")) and "importlib" not in frame.filename:
            return f"{frame.filename}, line {frame.lineno}: "
    return ""


def _what(error: BaseException) -> str:
    text = error.msg if isinstance(error, SyntaxError) else str(error)
    return text if isinstance(error, StreamweaveError) else f"{type(error).__name__}: {text}"


def _module_of(spec: Spec, *also: str) -> ModuleType:
    """Import the module of `spec`. Of a notebook, run only the statements that its name and those in `also` need.

    The code prints to stderr meanwhile, so that stdout has only the result of the command. Raises: LoadError.
    """
    if str(Path.cwd()) not in sys.path:
        sys.path.insert(0, str(Path.cwd()))
    with blame_user_code(spec), contextlib.redirect_stdout(sys.stderr):
        if spec.path is None:
            return _import(spec)
        if spec.path.is_dir():
            raise LoadError(f"{spec.place} is a folder, not a file; {_similar_files(spec.path / 'graph.py')}")
        if not spec.path.is_file():
            raise LoadError(f"there is no file {spec.place}; {_similar_files(spec.path)}")
        if spec.path.suffix != ".ipynb":
            return _import_file(spec.path)
        if not spec.name:
            raise LoadError(f"say which graph of the notebook: {spec.place}:NAME")
        from streamweave_lab.cli.load_notebook import run_statements_for

        return run_statements_for(spec.path, spec.name, *also)


def _import(spec: Spec) -> ModuleType:
    try:
        return importlib.import_module(spec.place)
    except ModuleNotFoundError as error:
        if error.name is None or not f"{spec.place}.".startswith(f"{error.name}."):
            raise  # the module exists, but imports another one that does not
        raise LoadError(f"there is no module {error.name!r}{_similar_modules(error.name)}") from None


def _import_file(path: Path) -> ModuleType:
    """Import a file under its own name, so that another process can read state that contains its classes."""
    folder = str(path.resolve().parent)
    if folder not in sys.path:
        sys.path.insert(0, folder)
    name = path.stem if path.stem.isidentifier() and path.stem not in sys.modules else f"file_{path.stem}"
    found = importlib.util.spec_from_file_location(name, path)
    if found is None or found.loader is None:
        raise LoadError(f"{path} is not a Python file")
    module = importlib.util.module_from_spec(found)
    sys.modules[name] = module
    found.loader.exec_module(module)
    return module


def _similar_modules(name: str) -> str:
    package, _, last = name.rpartition(".")
    if package and not hasattr(sys.modules[package], "__path__"):
        return f"; {package} is a module, not a package; did you mean {package}:{last}?"
    if package:
        names = [each.name for each in pkgutil.iter_modules(sys.modules[package].__path__)]
        return f"; in {package} {suggest(last, names)}"
    here = sorted(path.stem if path.suffix else path.name for path in Path.cwd().iterdir() if _is_code(path))
    return f", neither installed nor in this folder; {suggest(name, here)}"


def _is_code(path: Path) -> bool:
    return path.suffix == ".py" or (path / "__init__.py").is_file()


def _similar_files(path: Path) -> str:
    folder = path.parent if path.parent.is_dir() else Path.cwd()
    files = (each.name for each in folder.iterdir() if each.suffix in (".py", ".ipynb") and each.is_file())
    return suggest(path.name, sorted(files))


# --- Finding the Config class ---


def _named_class(module: ModuleType, named: str) -> type[Config]:
    """Return the class `named`, either of `module` or written as "module:Class". Raises: LoadError."""
    if ":" in named:
        spec = Spec.of(named)
        module, named = _module_of(spec), spec.name
    found = getattr(module, named, None)
    if not isinstance(found, type) or not issubclass(found, Config):
        raise LoadError(f"{module.__name__} has no Config class {named!r}; {suggest(named, _classes_in(module))}")
    return found


def _class_of_nodes(graph: Graph) -> type[Config] | None:
    """Return the class that the nodes ask for, or None. Raises: LoadError if they ask for different ones."""
    asked = dict[type[Config], str]()
    for node in graph:
        for each in _classes_of_node(node):
            asked.setdefault(each, node.name)
    narrow = [each for each in asked if not any(other is not each and issubclass(other, each) for other in asked)]
    if len(narrow) > 1:
        said = ", ".join(f"{asked[each]} a {each.__name__}" for each in narrow)
        raise LoadError(f"the nodes of {graph.name!r} take different configurations: {said}; say --config-class NAME")
    return narrow[0] if narrow else None


def _classes_of_node(node: Node) -> Iterator[type[Config]]:
    drawn = getattr(node, "config_type", None)
    if isinstance(drawn, type) and issubclass(drawn, Config):
        yield drawn
    if (own := _annotated_class(type(node).configure, "config")) is not None:
        yield own


def _annotated_class(function: Callable[..., Any], parameter: str) -> type[Config] | None:
    hint = hints_of(function).get(parameter)
    own = isinstance(hint, type) and issubclass(hint, Config) and hint is not Config
    return hint if own else None


def _class_of_module(module: ModuleType, file: Path | None) -> type[Config] | None:
    """Return the only Config class of `module`, because sources may use one without saying so."""
    classes = _classes_in(module)
    if len(classes) != 1:
        return None
    (found,) = classes.values()
    has_defaults = not any(leaf.info.is_required() for leaf in leaves(found))
    return found if file is not None or has_defaults else None


def _required_class(module: ModuleType, spec: Spec) -> type[Config]:
    """Return the only Config class of `module`, for a function that takes one. Raises: LoadError."""
    classes = _classes_in(module)
    if len(classes) != 1:
        raise LoadError(
            f"{spec} takes a configuration, but nothing says of which class; say --config-class NAME "
            f"({suggest('', classes)})"
        )
    return next(iter(classes.values()))


def _classes_in(module: ModuleType) -> dict[str, type[Config]]:
    """Return the Config classes that `module` defines; if there are none, those that it imports."""
    classes = {
        name: value
        for name, value in vars(module).items()
        if isinstance(value, type) and issubclass(value, Config) and value is not Config
    }
    return {name: value for name, value in classes.items() if value.__module__ == module.__name__} or classes


__all__ = ["Spec", "Target", "blame_user_code", "load"]
