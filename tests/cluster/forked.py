"""Real Dask processes that start with their modules imported, for tests that are not about that start.

A scheduler and each of its workers would spend seconds on importing Dask, pandas and this package. Here one process,
the template, does that once a session, and they are forks of it. Each cluster is still new, and has the environment,
folder and outputs of its test. Its processes can be killed, and are replaced. Tests of what a new process imports or
inherits must do without this.

    @forked_workers()
    def test_something():
        graph.start(workers=2)
"""

import atexit
import gc
import json
import os
import select
import signal
import socket
import subprocess
import sys
import traceback
from contextlib import contextmanager, suppress
from functools import cache, partial
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

IMPORTED = ("numpy", "pandas", "pyarrow", "streamweave_lab.cluster.dask", "distributed.http.health")
# `LocalWorkers` gives these to its processes, and the libraries read them when they are imported.
ONE_THREAD = {"OMP_NUM_THREADS": "1", "MKL_NUM_THREADS": "1", "OPENBLAS_NUM_THREADS": "1"}


@contextmanager
def forked_workers():
    """Have `workers=` and `LocalWorkers` fork their processes on Linux. It is also a decorator."""
    from streamweave_lab.cluster import local_workers

    forking = SimpleNamespace(Popen=_Forked, PIPE=subprocess.PIPE)
    with patch.object(local_workers, "subprocess", forking if sys.platform == "linux" else subprocess):
        yield


class _Forked:
    """Has the members of a Popen that `LocalWorkers` uses."""

    def __init__(self, command, *, env, **_):
        (its_input, to_it), (from_it, its_output), (self._end, its_life) = os.pipe(), os.pipe(), socket.socketpair()
        order = {"arguments": command[command.index("-m") + 1 :], "environment": env, "folder": str(Path.cwd())}
        socket.send_fds(
            _template(env["PYTHONPATH"].split(os.pathsep)[0]),
            [json.dumps(order).encode()],
            [its_input, its_output, 2, its_life.fileno()],
        )
        os.close(its_input)
        os.close(its_output)
        its_life.close()
        self.stdin, self.stdout = os.fdopen(to_it, "w"), os.fdopen(from_it)
        self.pid = int(self._end.recv(100))

    def poll(self):
        is_gone = self._end.fileno() < 0 or select.select([self._end], [], [], 0)[0]
        return 0 if is_gone else None

    def wait(self):
        with suppress(OSError), self._end:  # several threads may wait
            self._end.recv(1)


@cache
def _template(folder_of_package):
    """Start the template, and return the socket for its orders. It ends when that is closed."""
    ours, its = socket.socketpair(type=socket.SOCK_SEQPACKET)
    atexit.register(ours.close)
    with its:
        command = [sys.executable, "-P", __file__, str(its.fileno()), folder_of_package]
        subprocess.run(
            command, pass_fds=[its.fileno()], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
            env=os.environ | ONE_THREAD, start_new_session=True, check=True,
        )  # fmt: skip
    return ours


# --- In the template and its forks ---


def _serve(orders):
    if os.fork():  # other tests count the children of their process
        return
    gc.disable()
    for name in IMPORTED:
        import_module(name)
    gc.freeze()
    gc.enable()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # no zombies
    while True:
        order, files, *_ = socket.recv_fds(orders, 1 << 20, 4)
        if not order:
            os._exit(0)
        _fork(partial(_be_scheduler, orders, files, **json.loads(order)))
        for file in files:
            os.close(file)


def _fork(work):
    """Do the work in a child that ends as a program does, and return its id."""
    if child := os.fork():
        return child
    try:
        work()
    except Exception:
        traceback.print_exc()
    finally:
        atexit._run_exitfuncs()
        os._exit(0)


def _be_scheduler(orders, files, arguments, environment, folder):
    import dask

    orders.close()
    os.setsid()
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    *standard, life = files
    os.write(life, str(os.getpid()).encode())
    for number, file in enumerate(standard):
        os.dup2(file, number)
        os.close(file)
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment | ONE_THREAD)
    sys.argv[:] = arguments
    dask.config.refresh()
    import_module(arguments[0]).main()


if __name__ == "__main__":
    sys.path.insert(0, sys.argv[2])
    _serve(socket.socket(fileno=int(sys.argv[1])))
