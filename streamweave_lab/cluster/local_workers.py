"""Start the Dask scheduler and the worker processes of `graph.start(workers=n)`.

`LocalWorkers`, in the user's process, runs `local_cluster.py` as a child process. The child has a session of its own,
so that interrupting a notebook does not end the workers.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import threading
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from streamweave_lab.errors import StreamweaveError
from streamweave_lab.graph.code.origins import is_package_module
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.on_columns import GivesColumns
from streamweave_lab.helpers.installation import PACKAGE_FOLDER

_PACKAGE_PARENT = str(PACKAGE_FOLDER.parent)
"""The folder that has this package. It leads the child's PYTHONPATH, so that the child imports the same code."""
_DEFAULT_VARIABLES = {
    # Libraries start no threads of their own: the other cores have workers too, and threads make a fork unsafe.
    "OMP_NUM_THREADS": "1",
    "MKL_NUM_THREADS": "1",
    "OPENBLAS_NUM_THREADS": "1",
    "JE_ARROW_MALLOC_CONF": "background_thread:false",
    "PYTHONHASHSEED": "6640",  # as on all workers of Dask, so that a user's `hash` is the same after a resume
}
_FOR_COLUMNS = ("streamweave_lab.engine.core.columns.runners", "streamweave_lab.cluster.exchange.on_columns")


def modules_for(graph: Graph) -> list[str]:
    """Return modules of this package that each worker will need for a graph. The user's are left to the workers."""
    modules = sorted(filter(is_package_module, {type(node).__module__ for node in graph}))
    has_tables = any(isinstance(node, GivesColumns) and node._is_table() for node in graph)
    return [*modules, *_FOR_COLUMNS] if has_tables else modules


class LocalWorkers:
    """A scheduler with `number` workers, in a process of their own."""

    def __init__(self, number: int, modules: Sequence[str] = ()) -> None:
        """`modules` are those that every worker will need. They are imported only once, and must start no threads."""
        self._process = subprocess.Popen(  # noqa: S603 - a module of this package
            [
                sys.executable,
                "-P",  # keeps the working directory out of sys.path
                "-m",
                "streamweave_lab.cluster.local_cluster",
                str(number),
                json.dumps([path or str(Path.cwd()) for path in sys.path]),  # "" is the working directory
                json.dumps(modules),
            ],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            # Ctrl-C in the terminal must not reach the workers, which are needed to finish the items in flight.
            start_new_session=True,
            creationflags=getattr(subprocess, "CREATE_NEW_PROCESS_GROUP", 0),
            env=_DEFAULT_VARIABLES
            | os.environ
            | {"PYTHONPATH": os.pathsep.join(filter(None, (_PACKAGE_PARENT, os.environ.get("PYTHONPATH"))))},
        )
        self._address = ""

    def address(self) -> str:
        """Wait until the workers are there, and return the address of their scheduler. Raises: StreamweaveError."""
        assert self._process.stdout is not None  # noqa: S101 - it is a pipe
        if not self._process.stdout.closed:
            with self._process.stdout as lines:
                self._address = lines.readline().strip()
        if not self._address:
            raise StreamweaveError("the worker processes could not be started; standard error says why")
        return self._address

    def kill(self, process: int) -> bool:
        """Kill the worker with the id `process`. Return False if that process is not one of these workers."""
        import psutil  # comes with Dask

        with suppress(psutil.NoSuchProcess):
            if self._process.pid in [parent.pid for parent in psutil.Process(process).parents()]:
                psutil.Process(process).kill()
                return True
        return False

    @property
    def is_alive(self) -> bool:
        """Whether the scheduler's process is there."""
        return self._process.poll() is None

    def close(self) -> None:
        """End the workers, without waiting for them. Safe to call twice."""
        assert self._process.stdin is not None  # noqa: S101 - it is a pipe
        with suppress(OSError):
            self._process.stdin.close()
        threading.Thread(target=self._wait_for_end, name="end of the workers", daemon=True).start()

    def _wait_for_end(self) -> None:
        assert self._process.stdout is not None  # noqa: S101 - it is a pipe
        self._process.wait()
        self._process.stdout.close()  # in case nobody has asked for the address
