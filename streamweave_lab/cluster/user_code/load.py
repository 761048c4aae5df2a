"""In a worker: import the user's modules from the text that the coordinator has sent, whatever the files say."""

from __future__ import annotations

import linecache
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from importlib import invalidate_caches
from importlib.abc import Loader
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import decode_source
from pathlib import Path
from types import ModuleType

from streamweave_lab.cluster.user_code.gather import SentModule, UserCode, digest_of


class _Loader(Loader):
    """Runs the text of one module."""

    def __init__(self, text: bytes | None) -> None:
        self.text = text

    def exec_module(self, module: ModuleType) -> None:
        """Run the text, and let tracebacks quote it."""
        if self.text is not None and (file := module.__file__) is not None:
            code = compile(self.text, file, "exec", dont_inherit=True)
            linecache.cache[file] = len(self.text), None, decode_source(self.text).splitlines(keepends=True), file
            exec(code, vars(module))  # noqa: S102 - the modules of the graph that this worker was asked to run

    def get_resource_reader(self, name: str) -> object:
        """Let `importlib.resources` find the files next to the module."""
        return SourceFileLoader(name, sys.modules[name].__file__ or "").get_resource_reader(name)

    def get_data(self, path: str) -> bytes:
        """Let `pkgutil.get_data` read a file."""
        return Path(path).read_bytes()


class SentModules:
    """The modules of all jobs in this process. Python asks it before it looks at files."""

    def __init__(self) -> None:
        self._served: dict[str, UserCode] = {}
        """By job, oldest first."""
        self._known: set[str] = set()
        """All modules that a job has needed."""
        self._has_replaced = False

    def serve(self, job: str, code: UserCode) -> None:
        """Import the modules of a job from their texts from now on."""
        self._served[job] = code
        if self not in sys.meta_path:
            sys.meta_path.insert(0, self)

    def withdraw(self, job: str) -> None:
        """Forget the texts of a job. What was imported stays, for a next run with the same code."""
        self._served.pop(job, None)

    def make_way(self, code: UserCode, others: Iterable[UserCode]) -> None:
        """Forget imported modules if one is not the version in `code`. Those that `others` need must agree with it."""
        in_use = {name for other in others for name in other.modules}
        wanted = {name: sent for name, sent in code.modules.items() if sent.text is not None and name not in in_use}
        self._known |= wanted.keys()
        invalidate_caches()
        if all(self._is_current(sys.modules[name], sent) for name, sent in wanted.items() if name in sys.modules):
            return
        self._has_replaced = True
        # Unchanged modules go too, because they may hold functions of a changed one.
        for name in self._known - in_use:
            module, (parent, _, last) = sys.modules.pop(name, None), name.rpartition(".")
            if module is not None and getattr(sys.modules.get(parent), "__dict__", {}).get(last) is module:
                delattr(sys.modules[parent], last)  # else `from parent import last` would find it

    def find_spec(self, name: str, path: Sequence[str] | None, _target: ModuleType | None = None) -> ModuleSpec | None:
        """Return how to import a module that was sent; None for any other."""
        newest_first = reversed(self._served.copy().values())
        if (sent := next((code.modules[name] for code in newest_first if name in code.modules), None)) is None:
            return None
        # If this machine has the module too, the files next to it are found there.
        others = (finder.find_spec(name, path) for finder in sys.meta_path if finder is not self)
        own = next(filter(None, others), None)
        if own is not None and (own.submodule_search_locations is None) != (sent.folders is None):
            own = None
        if sent.text is None and own is not None:
            return own
        spec = ModuleSpec(name, _Loader(sent.text), origin=(own and own.origin) or sent.file)
        spec.has_location = sent.text is not None
        if sent.folders is not None:
            spec.submodule_search_locations = [*((own and own.submodule_search_locations) or sent.folders)]
        return spec

    def _is_current(self, module: ModuleType, sent: SentModule) -> bool:
        if isinstance(loader := getattr(module, "__loader__", None), _Loader):
            return loader.text == sent.text
        import psutil  # comes with Dask

        # The worker has imported it from a file, perhaps in `--preload`, which may have prepared it for the graph.
        with suppress(OSError):
            file = Path(getattr(module, "__file__", None) or "")
            is_older = file.stat().st_ctime < psutil.Process().create_time()
            return is_older and not self._has_replaced and file.read_bytes() == sent.text
        return False


def other_installation(code: UserCode) -> str | None:
    """Return why the packages that are installed here do not fit, or None."""
    for package, digest in code.installed.items():
        if digest_of(package) not in (None, digest):
            return (
                f"it has another version of the package {package} than the process that started the graph; install "
                f"the same version everywhere, and restart the processes that have imported the old one"
            )
    return None
