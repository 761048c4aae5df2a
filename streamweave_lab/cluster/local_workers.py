"""Start the Dask scheduler and the worker processes of `graph.start(workers=n)`.

`LocalWorkers`, in the user's process, runs this very module as a child process. There `main` starts a Dask cluster,
prints its address, and waits. The cluster ends when the child's standard input is closed, which also happens if the
user's process dies. The child has a session of its own, so that interrupting a notebook does not end the workers.
"""

from __future__ import annotations

import json
import logging
import os
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path

from streamweave_lab.errors import StreamweaveError
from streamweave_lab.installation import PACKAGE_FOLDER
from streamweave_lab.operators.map_process import own_modules_first

_PACKAGE_PARENT = str(PACKAGE_FOLDER.parent)
"""The folder that has this package. It leads the child's PYTHONPATH, so that the child imports the same code."""
_SETTINGS = {
    # Otherwise a worker that is still down 15 s after its death is never replaced.
    "distributed.deploy.lost-worker-timeout": "36500d",
    # Nobody looks at Dask's own measurements, which cost processor time.
    "distributed.worker.profile.enabled": False,
    "distributed.admin.tick.interval": "500ms",
    "distributed.admin.system-monitor.interval": "5s",
    # With this variable, glibc returns each large array to the system, and the next one pays for its page faults.
    "distributed.nanny.pre-spawn-environ.MALLOC_TRIM_THRESHOLD_": None,
    # Other users of the machine can reach HTTP, and Dask's other routes show logs and tasks.
    "distributed.scheduler.http.routes": ["distributed.http.health"],
    "distributed.worker.http.routes": ["distributed.http.health"],
}


class LocalWorkers:
    """A scheduler with `number` workers, in a process of their own."""

    def __init__(self, number: int) -> None:
        self._process = subprocess.Popen(  # noqa: S603 - this very module
            [
                sys.executable,
                "-P",  # keeps the working directory out of sys.path
                "-m",
                __name__,
                str(number),
                json.dumps([path or str(Path.cwd()) for path in sys.path]),  # "" is the working directory
            ],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            # Ctrl-C in the terminal must not reach the workers, which are needed to finish the items in flight.
            start_new_session=True,
            creationflags=getattr(subprocess, "CREATE_NEW_PROCESS_GROUP", 0),
            env=os.environ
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
        threading.Thread(target=self._process.wait, name="end of the workers", daemon=True).start()


def main() -> None:
    """Run the workers until the standard input is closed."""
    # Keep the pipe for the address, and send all other output to standard error. Nobody reads the pipe after the
    # address, so a node that prints would block on it.
    address_pipe = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)
    import dask
    from distributed import LocalCluster

    from streamweave_lab.cluster import owner_only
    from streamweave_lab.cluster.dask import configure

    sys.path[:] = own_modules_first(json.loads(sys.argv[2]))  # the workers take it over from this process
    configure()
    dask.config.set(_SETTINGS)
    # What happens to workers is an event of the run. Here it would be printed among the outputs of a notebook.
    logging.getLogger("distributed").setLevel(logging.CRITICAL)
    with LocalCluster(
        n_workers=int(sys.argv[1]),
        threads_per_worker=1,
        host="127.0.0.1",
        protocol=owner_only.SCHEME if owner_only.IS_AVAILABLE else None,
        dashboard_address="127.0.0.1:0",
        scheduler_kwargs={"dashboard": False},
        memory_limit=0,  # no limit
        silence_logs=logging.CRITICAL,
        preload=["streamweave_lab.cluster.worker", owner_only.__name__],
    ) as cluster:
        with suppress(BrokenPipeError), address_pipe:
            address_pipe.write(f"{cluster.scheduler_address}\n")
        sys.stdin.read()


if __name__ == "__main__":
    main()
