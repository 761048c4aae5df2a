"""In a worker: import the user's modules from the text that the coordinator has sent, whatever the files say.

A worker outlives its jobs (a job is one start of a graph), so it may have imported an older version of a module. For
each new job, worker.py first calls `make_way`, which removes outdated modules from `sys.modules`, and then `serve`.
"""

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


class _ModuleLoader(Loader):
    """Runs the text of one module."""

    def __init__(self, text: bytes | None) -> None:
        self.text = text
        """None for a package without `__init__.py`."""

    def exec_module(self, module: ModuleType) -> None:
        """Run the text, and let tracebacks quote it."""
        if self.text is not None and (file := module.__file__) is not None:
            code = compile(self.text, file, "exec", dont_inherit=True)
            # Size, time of change, lines, name. Without a time, linecache never reads the file again.
            linecache.cache[file] = len(self.text), None, decode_source(self.text).splitlines(keepends=True), file
            exec(code, vars(module))  # noqa: S102 - the modules of the graph that this worker was asked to run

    def get_resource_reader(self, name: str) -> object:
        """Let `importlib.resources` find the files next to the module."""
        return SourceFileLoader(name, sys.modules[name].__file__ or "").get_resource_reader(name)

    def get_data(self, path: str) -> bytes:
        """Let `pkgutil.get_data` read a file."""
        return Path(path).read_bytes()


class SentModules:
    """An import finder, first in `sys.meta_path`, for the modules of all jobs in this process."""

    def __init__(self) -> None:
        self._code_by_job: dict[str, UserCode] = {}
        """Oldest first."""
        self._ever_sent: set[str] = set()
        """All modules that a job has needed."""
        self._has_unloaded = False
        """Whether `make_way` has ever removed modules."""

    def serve(self, job: str, code: UserCode) -> None:
        """Import the modules of a job from their texts from now on."""
        self._code_by_job[job] = code
        if self not in sys.meta_path:
            sys.meta_path.insert(0, self)

    def withdraw(self, job: str) -> None:
        """Forget the texts of a job. What was imported stays, for a next run with the same code."""
        self._code_by_job.pop(job, None)

    def make_way(self, code: UserCode, others: Iterable[UserCode]) -> None:
        """Unload the user's modules if one of them is not the version in `code`.

        `others` is the code of the other jobs here. Their modules stay; the caller has checked that they match `code`.
        """
        in_use = {name for other in others for name in other.modules}
        wanted = {name: sent for name, sent in code.modules.items() if sent.text is not None and name not in in_use}
        self._ever_sent |= wanted.keys()
        invalidate_caches()
        if all(self._is_current(sys.modules[name], sent) for name, sent in wanted.items() if name in sys.modules):
            return
        self._has_unloaded = True
        # Unchanged modules go too, because they may hold functions of a changed one.
        for name in self._ever_sent - in_use:
            module = sys.modules.pop(name, None)
            parent, _, last = name.rpartition(".")
            parent_attributes = getattr(sys.modules.get(parent), "__dict__", {})
            if module is not None and parent_attributes.get(last) is module:
                delattr(sys.modules[parent], last)  # else `from parent import last` would find it

    def find_spec(self, name: str, path: Sequence[str] | None, _target: ModuleType | None = None) -> ModuleSpec | None:
        """Return how to import a module that was sent; None for any other."""
        newest_first = reversed(self._code_by_job.copy().values())
        sent = next((code.modules[name] for code in newest_first if name in code.modules), None)
        if sent is None:
            return None
        # If this machine has the module too, the files next to it are found there.
        local_specs = (finder.find_spec(name, path) for finder in sys.meta_path if finder is not self)
        local_spec = next(filter(None, local_specs), None)
        if local_spec is not None:
            is_local_package = local_spec.submodule_search_locations is not None
            is_sent_package = sent.folders is not None  # `folders` is its `__path__`
            if is_local_package != is_sent_package:  # it only has the same name
                local_spec = None
        if sent.text is None and local_spec is not None:  # a package without `__init__.py` has no code to replace
            return local_spec
        local_file = None if local_spec is None else local_spec.origin
        spec = ModuleSpec(name, _ModuleLoader(sent.text), origin=local_file or sent.file)
        spec.has_location = sent.text is not None  # makes `origin` the module's `__file__`
        if sent.folders is not None:
            local_folders = None if local_spec is None else local_spec.submodule_search_locations
            spec.submodule_search_locations = list(local_folders or sent.folders)
        return spec

    def _is_current(self, module: ModuleType, sent: SentModule) -> bool:
        """Return whether an imported module is known to have been made from the text that was sent."""
        if isinstance(loader := getattr(module, "__loader__", None), _ModuleLoader):
            return loader.text == sent.text
        import psutil  # comes with Dask

        # The worker has imported it from a file. Keep it if possible, because Dask's `--preload` may have set it up for
        # the graph. The file shows what was imported only if it has not changed since this process began.
        with suppress(OSError):
            file = Path(getattr(module, "__file__", None) or "")
            is_older_than_process = file.stat().st_ctime < psutil.Process().create_time()
            return is_older_than_process and not self._has_unloaded and file.read_bytes() == sent.text
        return False


def other_installation(code: UserCode) -> str | None:
    """Return why the packages that are installed here do not fit, or None."""
    for package, digest in code.installed.items():
        if digest_of(package) not in (None, digest):  # None: it is not installed, or cannot be compared
            return (
                f"it has another version of the package {package} than the process that started the graph; install "
                f"the same version everywhere, and restart the processes that have imported the old one"
            )
    return None
