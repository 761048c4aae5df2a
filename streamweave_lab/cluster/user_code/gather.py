"""Find the user's modules that a graph needs, and read them once, so that all workers run the same code.

The coordinator calls `pack_with_code` at the start. It pickles the graph, notes which modules the pickle refers to, and
follows their imports without running them. A module outside installed packages is sent as text, which load.py imports
in each worker. An installed package that defines a node is not sent; workers only compare its digest with theirs.
"""

from __future__ import annotations

import dis
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache, lru_cache, partial
from hashlib import sha256
from importlib.machinery import EXTENSION_SUFFIXES, SourceFileLoader
from importlib.util import find_spec, resolve_name
from io import BytesIO
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any, NamedTuple
from warnings import catch_warnings

from streamweave_lab.engine.profiling.sources import SourceText, own_sources
from streamweave_lab.graph.code.instructions import instructions_of, with_inner
from streamweave_lab.graph.code.origins import is_installed
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.state.codec.codec import reduced_error

_NEVER_SENT = frozenset(
    {__name__.partition(".")[0], "__main__", "cloudpickle", "dask", "distributed", *sys.stdlib_module_names}
)
"""Packages that a worker runs itself."""


class SentModule(NamedTuple):
    """A module as the coordinator has read it."""

    text: bytes | None
    """None for a package without `__init__.py`."""
    file: str | None
    """None for a module without a file."""
    folders: tuple[str, ...] | None
    """The `__path__` of a package; None for a plain module."""


@dataclass(frozen=True)
class UserCode:
    """The user's code of one run."""

    modules: dict[str, SentModule] = field(default_factory=dict, repr=False)
    installed: dict[str, str] = field(default_factory=dict)
    """The digests of installed packages, by name."""
    sources: dict[str, SourceText] = field(default_factory=dict, repr=False)
    """The cells and scripts whose functions are sent without a module. A profiler shows their lines."""

    def differs_from(self, other: UserCode) -> list[str]:
        """Return the modules that both have, in different versions."""
        both = self.modules.keys() & other.modules.keys()
        return sorted(name for name in both if self.modules[name].text != other.modules[name].text)

    def edited(self) -> list[str]:
        """Return the modules whose files were edited after this process imported them, judged by their functions."""
        return sorted(name for name, sent in self.modules.items() if _was_edited(sys.modules.get(name), sent))


def pack_with_code(value: object, graph: Graph) -> tuple[bytes, UserCode]:
    """Return a value that contains `graph` as bytes, and the code that another process needs for it."""
    import cloudpickle

    module_names: set[str] = set()
    files: set[str] = set()

    class RecordingPickler(cloudpickle.Pickler):  # type: ignore[misc] # cloudpickle has no types
        def reducer_override(self, obj: Any) -> Any:
            if isinstance(obj, CodeType):  # newer versions of cloudpickle drop its file name, which profiles need
                files.add(obj.co_filename)
                make, fields = self.dispatch_table[CodeType](obj)  # how cloudpickle would rebuild it
                return make, tuple(obj.co_filename if _is_placeholder(each) else each for each in fields)
            reduced = reduced_error(obj) if isinstance(obj, BaseException) else super().reducer_override(obj)
            if isinstance(obj, ModuleType):
                module_names.add(obj.__name__)
            elif reduced is NotImplemented and callable(obj):  # only its name is sent
                module_names.add(_module_of(obj))
            elif isinstance(obj, FunctionType):  # its code is sent, so its imports are needed
                module_names.update(_imported_names(obj.__code__, obj.__globals__.get("__package__")))
            return reduced

    buffer = BytesIO()
    RecordingPickler(buffer).dump(value)
    installed = {name: digest for name in _packages_of_nodes(graph) if (digest := digest_of(name))}
    return buffer.getvalue(), UserCode(read_user_modules(module_names), installed, own_sources(files))


def _is_placeholder(field: object) -> bool:
    """Return whether a field of a code object is the text that cloudpickle puts in place of the file name."""
    return isinstance(field, str) and field == "<dynamic-code>"


@cache
def digest_of(package: str) -> str | None:
    """Return a digest of an installed package, as it was at the first call: a process keeps what it has imported.

    Return None for other packages, and for those with compiled parts, whose files differ between systems.
    """
    file, folders = _locate_module(package)
    if file is None or not is_installed(file, package):
        return None
    files = [Path(file)] if folders is None else sorted(Path(file).parent.rglob("*"))
    if any(each.name.endswith(tuple(EXTENSION_SUFFIXES)) for each in files):
        return None
    return sha256(b"".join(each.read_bytes() for each in files if each.suffix == ".py")).hexdigest()


def _module_of(obj: object) -> str:
    name = getattr(obj, "__module__", None)
    return name if isinstance(name, str) else "builtins"


def _packages_of_nodes(graph: Graph) -> set[str]:
    """Return the packages that define the classes of the nodes, and their functions."""
    callables = [each for node in graph for each in (type(node), *vars(node).values()) if callable(each)]
    modules = (_module_of(each.func if isinstance(each, partial) else each) for each in callables)
    return {name.partition(".")[0] for name in modules} - _NEVER_SENT


def read_user_modules(names: Iterable[str]) -> dict[str, SentModule]:
    """Return those of the modules that are the user's, with their packages and everything that they import."""
    modules: dict[str, SentModule] = {}
    waiting, seen = [*names], set[str]()
    while waiting:
        name = waiting.pop()
        if name in seen or not name or name.partition(".")[0] in _NEVER_SENT:
            continue
        seen.add(name)
        parent = name.rpartition(".")[0]
        waiting.append(parent)
        file, folders = _locate_module(name)
        if file is not None and file.endswith(".py") and not is_installed(file, name):
            with suppress(OSError):  # such as a file in an archive, which the worker must have itself
                text = Path(file).read_bytes()
                modules[name] = SentModule(text, file, folders)
                waiting += imports_of_file(text, parent if folders is None else name)
    for name in list(modules):  # add the parent packages that have no text to send
        parent = name.rpartition(".")[0]
        while parent and parent not in modules:
            _, folders = _locate_module(parent)
            modules[parent] = SentModule(text=None, file=None, folders=folders or ())
            parent = parent.rpartition(".")[0]
    return modules


def _locate_module(name: str) -> tuple[str | None, tuple[str, ...] | None]:
    """Return the file of a module and, of a package, its folders. Nothing is imported."""
    parent, _, last = name.rpartition(".")
    file = folders = None
    if isinstance(module := sys.modules.get(name), ModuleType):
        file, folders = vars(module).get("__file__"), vars(module).get("__path__")
    elif parent:  # `find_spec` would import the parent
        _, parent_folders = _locate_module(parent)
        places = [Path(folder, last) for folder in parent_folders or ()]
        for place in places:
            if (place / "__init__.py").is_file():
                return str(place / "__init__.py"), (str(place),)
            if place.with_suffix(".py").is_file():
                return str(place.with_suffix(".py")), None
        folders = [str(place) for place in places if place.is_dir()] or None
    elif name not in sys.modules and (spec := find_spec(name)) is not None:
        file, folders = spec.origin, spec.submodule_search_locations
    return file, None if folders is None else tuple(folders)


@lru_cache(1024)
def _compile(text: bytes) -> CodeType | None:
    try:
        with catch_warnings(action="ignore"):  # they are for the one who imports the module
            return compile(text, "", "exec", dont_inherit=True)
    except (SyntaxError, ValueError):  # a worker that needs the module reports this
        return None


@lru_cache(1024)
def imports_of_file(text: bytes, package: str) -> tuple[str, ...]:
    """Return every name that a module of `package` may import. Some are members, not modules."""
    code = _compile(text)
    return () if code is None else tuple(_imported_names(code, package))


def _imported_names(outer: CodeType, package: str | None) -> Iterator[str]:
    """Yield every name that code may import, also inside its functions. Some are members, not modules."""
    for code in with_inner(outer):
        if "import_module" in code.co_names:  # any constant that looks like a dotted name may be its argument
            texts = (each for each in code.co_consts if isinstance(each, str))
            yield from (text for text in texts if all(map(str.isidentifier, text.split("."))))
        if dis.opmap["IMPORT_NAME"] not in code.co_code[::2]:  # every second byte is an opcode
            continue
        steps = [step for step in dis.get_instructions(code) if step.opname != "EXTENDED_ARG"]
        # An import is three instructions: load the number of leading dots, load the members' names, and IMPORT_NAME.
        for level, members, step in zip(steps, steps[1:], steps[2:], strict=False):
            if step.opname == "IMPORT_NAME":
                with suppress(ImportError):  # a relative import outside a package
                    name = resolve_name("." * level.argval + step.argval, package)
                    yield name
                    yield from (f"{name}.{member}" for member in members.argval or () if member != "*")


def _was_edited(module: ModuleType | None, sent: SentModule) -> bool:
    """Return whether a function that this process has loaded differs from the one in its file."""
    is_plain = type(getattr(module, "__loader__", None)) is SourceFileLoader  # pytest, for one, changes the code
    if not is_plain or sent.text is None or (compiled := _compile(sent.text)) is None:
        return False
    # The digests of the bytecode, by qualified name. Several functions may have one name.
    digests_in_file = grouped((code.co_qualname, instructions_of(code).digest) for code in with_inner(compiled))
    # The globals of the module, and the members of its classes.
    members = [*vars(module).values()]
    members += [member for each in members if isinstance(each, type) for member in vars(each).values()]
    loaded = [
        each.__code__ for each in members if type(each) is FunctionType and each.__code__.co_filename == sent.file
    ]
    for code in loaded:
        digests = digests_in_file.get(code.co_qualname)
        if digests is not None and instructions_of(code).digest not in digests:
            return True
    return False
