"""Load the graph that a command line names, as `module:graph`, `file.py:graph` or `notebook.ipynb:graph`.

The name may be that of a Graph, or of a function that returns one and may take the configuration. So commands go in
three steps:

    target = load("plant.py:graph")        # imports the user's code
    config_class = target.config_class()   # the class with which to read the settings
    graph = target.graph(config)

Whatever goes wrong, also in the user's code, becomes a LoadError with a one-line message and, if possible, a hint.
"""

from __future__ import annotations

import contextlib
import importlib
import importlib.util
import inspect
import os
import pkgutil
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from types import ModuleType
from typing import Any

from streamweave_lab.cli.errors import LoadError, suggest
from streamweave_lab.cli.find_config_class import (
    class_of_graph,
    classes_in,
    required_class,
)
from streamweave_lab.cli.notebook.excerpt import Excerpt
from streamweave_lab.cli.notebook.texts import module_text, warnings_about
from streamweave_lab.cli.output import say
from streamweave_lab.cli.service.early_signals import EndedBySignal
from streamweave_lab.config.asked_class import annotated_class
from streamweave_lab.config.model import Config
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.connector_base.checks import skipping_file_checks
from streamweave_lab.errors import StreamweaveError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.tracebacks.own_line import CodeOwner, own_place, owner_of
from streamweave_lab.helpers.typehints import signature_of


@dataclass(frozen=True)
class Spec:
    """Where a graph is: `module:graph`, `file.py:graph` or `notebook.ipynb:graph`."""

    place: str
    """The dotted name of a module, or the path of a file."""
    name: str
    """The graph's name there; "" for the only one."""

    @classmethod
    def parse(cls, text: str) -> Spec:
        """Parse an argument of the command line. Raises: LoadError."""
        place, colon, name = text.rpartition(":")
        # In "C:\plant.py" the colon belongs to the path.
        is_drive = sys.platform == "win32" and len(place) == 1 and name.startswith(("\\", "/"))
        if not colon or is_drive:
            place, name = text, ""
        # A second colon is only allowed inside the path of a file.
        has_stray_colon = ":" in place and not Path(place).suffix and "/" not in place
        if not place or has_stray_colon or (name and not name.isidentifier()):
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
class NamedGraph:
    """A Graph that the command line names, or a function that returns one."""

    spec: Spec
    module: ModuleType
    value: Any
    """The Graph, or the function."""
    excerpt: Excerpt | None = None
    """The statements that have run, if the module is a notebook."""

    @property
    def source(self) -> str:
        """The text of the module."""
        return module_text(self.excerpt, Secrets()) if self.excerpt else inspect.getsource(self.module)

    def graph(self, config: Config | None = None) -> Graph:
        """Return the graph. A function is called, with `config` if it takes one. Raises: LoadError."""
        if isinstance(self.value, Graph):
            return self.value
        with blame_user_code(self.spec):
            graph = self.value(config) if self.takes_config else self.value()
        if inspect.iscoroutine(graph):
            graph.close()  # otherwise Python warns that it was never awaited
        if not isinstance(graph, Graph):
            raise LoadError(f"{self.spec} returned {_describe_value(graph)}, not a Graph")
        # A reload does not call the function again. The engine inspects it, to warn of settings that only it has read.
        graph._built_by = self.value if self.takes_config else None
        return graph

    @property
    def takes_config(self) -> bool:
        """Whether it is a function that takes the configuration."""
        return not isinstance(self.value, Graph) and _config_parameter(self.value) is not None

    def config_class(self, named: str | None = None, *, file: Path | None = None) -> type[Config]:
        """Return the Config class with which to read the settings.

        That is the class called `named`, or else the one that the function or the graph's nodes ask for. Failing that,
        the module's only Config class is taken. It needs a `file` to read or defaults for all its settings, unless the
        function takes the configuration. The last resort is the class that the graph builds itself.

        Raises: LoadError if there are several, or none called `named`.
        """
        if named is not None:
            return _named_class(self.module, named)
        parameter = None if isinstance(self.value, Graph) else _config_parameter(self.value)
        if parameter is not None:
            return annotated_class(self.value, parameter.name) or required_class(self.module, str(self.spec))
        return class_of_graph(self.graph(), self.module, file)


def print_warning(text: str) -> None:
    """Print a warning on stderr."""
    say(f"warning: {text}", err=True)


def load(text: str, config_class: str | None = None, warn: Callable[[str], object] = print_warning) -> NamedGraph:
    """Import the code that `text` names, and find the graph in it.

    `config_class` is the value of --config-class. Only the needed statements of a notebook run, and these must
    include the ones that define this class. `warn` gets the warnings about the other statements. Raises: LoadError.
    """
    spec = Spec.parse(text)
    extra_names = [config_class] if config_class and config_class.isidentifier() else []
    module, excerpt = _module_of(spec, warn, *extra_names)
    if excerpt:
        spec = replace(spec, name=excerpt.name)
    return NamedGraph(spec, module, _find_graph(spec, module), excerpt)


def _find_graph(spec: Spec, module: ModuleType) -> Any:
    """Return the Graph or function that `spec` names in `module`. Raises: LoadError."""
    graphs = {name: value for name, value in vars(module).items() if isinstance(value, Graph)}
    if not spec.name:
        if len(graphs) == 1:
            return next(iter(graphs.values()))
        candidates = list(graphs) if graphs else _function_names(module)
        raise LoadError(f"say which graph: {spec.place}:NAME; {suggest('', candidates)}")
    if not hasattr(module, spec.name):
        raise LoadError(f"{spec.place} has no {spec.name!r}; {suggest(spec.name, [*graphs, *_function_names(module)])}")
    value = getattr(module, spec.name)
    if isinstance(value, Graph) or (callable(value) and not isinstance(value, type)):
        return value
    raise LoadError(
        f"{spec} is {_describe_value(value)}, not a Graph or a function that returns one; "
        f"{suggest(spec.name, [*graphs, *_function_names(module)])}"
    )


def _function_names(module: ModuleType) -> list[str]:
    """Return the names of the functions that `module` itself defines."""
    functions = {name: value for name, value in vars(module).items() if inspect.isfunction(value)}
    return [name for name, value in functions.items() if value.__module__ == module.__name__]


def _config_parameter(function: Callable[..., Any]) -> inspect.Parameter | None:
    """Return the first parameter if it takes the configuration: it is required, called config or annotated so."""
    positional = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)
    for parameter in signature_of(function).parameters.values():
        if parameter.kind in positional:
            required = parameter.default is inspect.Parameter.empty
            takes_config = required or parameter.name == "config" or annotated_class(function, parameter.name)
            return parameter if takes_config else None
    return None


def _describe_value(value: Any) -> str:
    """Describe a value for a message, such as "an int" or "the class Plant"."""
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
    deployment may be written for another machine.
    """
    try:
        with skipping_file_checks():
            yield
    except (LoadError, EndedBySignal):  # the latter is a SystemExit, but not one of the user's code
        raise
    except (Exception, SystemExit) as error:
        raise LoadError(f"{spec}: {_error_location(error)}{_error_text(error)}") from error


def _error_location(error: BaseException) -> str:
    """Return the user's line that led to an error, as "a.py, line 3: "; "" if there is none."""
    if isinstance(error, SyntaxError) and error.filename and error.lineno:
        return f"{error.filename}, line {error.lineno}: "
    file, line = own_place(error)
    return f"{file}, line {line}: " if owner_of(file) in (CodeOwner.USER, CodeOwner.THIRD_PARTY) else ""


def _error_text(error: BaseException) -> str:
    """Return the message of an error, with its type unless it is one of this package."""
    text = error.msg if isinstance(error, SyntaxError) else str(error)
    return text if isinstance(error, StreamweaveError) else f"{type(error).__name__}: {text}"


def _module_of(spec: Spec, warn: Callable[[str], object], *extra_names: str) -> tuple[ModuleType, Excerpt | None]:
    """Import the module of `spec`. Of a notebook, run only the statements that the graph and `extra_names` need.

    The code prints to stderr meanwhile, so that stdout has only the result of the command. Raises: LoadError.
    """
    if str(Path.cwd()) not in sys.path:
        sys.path.insert(0, str(Path.cwd()))
    with blame_user_code(spec), contextlib.redirect_stdout(sys.stderr):
        if spec.path is None:
            return _import_module(spec), None
        if spec.path.is_dir():  # the hint looks for a likely file inside it
            raise LoadError(f"{spec.place} is a folder, not a file; {_similar_files(spec.path / 'graph.py')}")
        if not spec.path.is_file():
            raise LoadError(f"there is no file {spec.place}; {_similar_files(spec.path)}")
        if (folder := str(spec.path.resolve().parent)) not in sys.path:
            sys.path.insert(0, folder)
        if spec.path.suffix != ".ipynb":
            return _import_file(spec.path), None
        excerpt = Excerpt(spec.path, spec.name, *extra_names)
        for warning in warnings_about(excerpt):
            warn(warning)
        return excerpt.run(), excerpt


def _import_module(spec: Spec) -> ModuleType:
    try:
        return importlib.import_module(spec.place)
    except ModuleNotFoundError as error:
        is_self_or_parent = f"{spec.place}.".startswith(f"{error.name}.")
        if error.name is None or not is_self_or_parent:
            raise  # the module exists, but imports another one that does not
        raise LoadError(f"there is no module {error.name!r}{_similar_modules(error.name)}") from None


def _import_file(path: Path) -> ModuleType:
    """Import a file under its own name, so that another process can read state that contains its classes."""
    can_use_own_name = path.stem.isidentifier() and path.stem not in sys.modules
    name = path.stem if can_use_own_name else f"file_{path.stem}"
    import_spec = importlib.util.spec_from_file_location(name, path)
    if import_spec is None or import_spec.loader is None:
        raise LoadError(f"{path} is not a Python file")
    module = importlib.util.module_from_spec(import_spec)
    sys.modules[name] = module
    import_spec.loader.exec_module(module)
    return module


def _similar_modules(name: str) -> str:
    """Return the end of the message about a missing module, with the names that may be meant."""
    package, _, last = name.rpartition(".")
    if package and not hasattr(sys.modules[package], "__path__"):
        return f"; {package} is a module, not a package; did you mean {package}:{last}?"
    if package:
        names = [each.name for each in pkgutil.iter_modules(sys.modules[package].__path__)]
        return f"; in {package} {suggest(last, names)}"
    local_modules = sorted(
        path.stem if path.suffix else path.name for path in Path.cwd().iterdir() if _is_importable(path)
    )
    return f", neither installed nor in this folder; {suggest(name, local_modules)}"


def _is_importable(path: Path) -> bool:
    return path.suffix == ".py" or (path / "__init__.py").is_file()


def _similar_files(path: Path) -> str:
    """Return a hint with the files next to `path` that may be meant."""
    folder = path.parent if path.parent.is_dir() else Path.cwd()
    files = (each.name for each in folder.iterdir() if each.suffix in (".py", ".ipynb") and each.is_file())
    return suggest(path.name, sorted(files))


def _named_class(module: ModuleType, named: str) -> type[Config]:
    """Return the class `named`, either of `module` or written as "module:Class". Raises: LoadError."""
    if ":" in named:
        spec = Spec.parse(named)
        module, named = _module_of(spec, print_warning)[0], spec.name
    found = getattr(module, named, None)
    if not isinstance(found, type) or not issubclass(found, Config):
        raise LoadError(f"{module.__name__} has no Config class {named!r}; {suggest(named, classes_in(module))}")
    return found
