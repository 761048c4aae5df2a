"""Imitates Windows with Python 3.11 on Linux, in every process that has this folder in its PYTHONPATH.

The package, the program and its notebook cells see `sys.platform == "win32"`, lack the modules and names that Windows
lacks, and get cp1252 if they name no encoding. Other libraries still see Linux, because they could not work otherwise.
For the whole process, the clocks tick every 15.6 ms, and a file that the process has open cannot be moved or deleted.

Paths, line ends, consoles, and files that other processes have open are not imitated.
"""

import builtins
import ctypes
import errno
import fcntl
import io
import os
import select
import signal
import socket
import sys
import time
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from types import ModuleType, SimpleNamespace

TICK = 0.015625
MISSING_MODULES = {"fcntl", "grp", "pty", "pwd", "readline", "resource", "syslog", "termios", "tty"}
MISSING_IN_OS = """
    O_CLOEXEC O_DIRECTORY O_NOFOLLOW O_NONBLOCK ST_RDONLY WNOHANG chown fchmod fchown fdatasync fork get_blocking
    getegid geteuid getgid getloadavg getpgid getuid killpg mkfifo nice pread pwrite register_at_fork sched_getaffinity
    sched_setaffinity set_blocking setgid setsid setuid statvfs sysconf uname writev
"""
SIGNALS = {"SIGABRT", "SIGFPE", "SIGILL", "SIGINT", "SIGSEGV", "SIGTERM", "SIG_DFL", "SIG_IGN"}
MISSING_IN_SIGNAL = "ITIMER_REAL alarm getitimer pause pthread_kill pthread_sigmask setitimer siginterrupt sigwait"


def is_imitated(variables):
    """Return whether the code with these global variables is to see Windows."""
    return variables.get("__name__", "").partition(".")[0] in ("streamweave_lab", "__main__")


def refusal(code, path):
    error = PermissionError(errno.EACCES, "Access is denied" if code == 5 else "It is used by another process", path)
    error.winerror = code
    return error


# --- Files that are open ---

shared_handles = {}
"""The inode behind each descriptor whose opener allows others to move the file."""


def open_paths(*, even_shared):
    for name in os.listdir("/proc/self/fd"):  # noqa: PTH208
        with suppress(OSError):
            if even_shared or shared_handles.get(int(name)) != os.fstat(int(name)).st_ino:
                yield os.readlink(f"/proc/self/fd/{name}")  # noqa: PTH115


def refuse_if_open(path, folder, *, is_target=False):
    inside = "" if folder in (None, -1) else f"/proc/self/fd/{folder}"
    real = os.path.realpath(Path(inside, os.fsdecode(path)))
    for each in open_paths(even_shared=is_target):
        if each == real and not Path(real).is_dir():
            raise refusal(5 if is_target else 32, os.fspath(path))
        if each.startswith(f"{real}/"):
            raise refusal(5, os.fspath(path))


def audit(event, arguments):
    if event == "os.remove" and not is_nameless(sys._getframe(1)):
        refuse_if_open(*arguments)
    elif event == "os.rename":
        refuse_if_open(arguments[0], arguments[2])
        refuse_if_open(arguments[1], arguments[3], is_target=True)


def is_nameless(frame):
    """Return whether `tempfile` deletes a file that it has open, which it does in another way on Windows."""
    return frame.f_globals.get("__name__") == "tempfile"


def create_file(path, access, share, *_):
    try:
        descriptor = os.open(path, os.O_RDONLY)
    except OSError as error:
        ctypes.set_errno(error.errno)
        return ctypes.c_void_p(-1).value
    if share & 4:
        shared_handles[descriptor] = os.fstat(descriptor).st_ino
    return descriptor


def open_descriptor(path, *more, **named):
    if Path(path).is_dir():
        raise refusal(5, os.fspath(path))
    return os.open(path, *more, **named)


def fsync(descriptor):
    if fcntl.fcntl(descriptor, fcntl.F_GETFL) & os.O_ACCMODE == os.O_RDONLY:
        raise OSError(errno.EBADF, os.strerror(errno.EBADF))
    os.fsync(descriptor)


def locking(descriptor, mode, size):
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        raise PermissionError(errno.EACCES, "Permission denied") from None


def open_in_cp1252(file, mode="r", buffering=-1, encoding=None, *more, **named):
    frame = sys._getframe(1)
    while frame.f_globals.get("__name__", "").startswith(("pathlib", "os")):
        frame = frame.f_back
    if "b" not in mode and encoding in (None, "locale") and is_imitated(frame.f_globals):
        encoding = "cp1252"
    return usual_open(file, mode, buffering, encoding, *more, **named)


# --- Modules ---


def kill(process, number):
    os.kill(process, signal.SIGKILL)  # whatever the number


def select_sockets(*lists):
    waited_for = [each for some in lists[:3] for each in some]
    if not waited_for or not all(isinstance(each, socket.socket) for each in waited_for):
        raise OSError(errno.ENOTSOCK, os.strerror(errno.ENOTSOCK))
    return select.select(*lists)


def changed(module, without=(), **others):
    """Return a view of a module that lacks some names, and has other values for some."""

    class Changed(ModuleType):
        def __getattr__(self, name):
            if name in without:
                raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")
            return others[name] if name in others else getattr(module, name)

        def __setattr__(self, name, value):
            setattr(module, name, value)

        def __reduce__(self):
            return import_module, (module.__name__,)

    return Changed(module.__name__)


MODULES = {
    "sys": changed(sys, platform="win32"),
    "os": changed(os, MISSING_IN_OS.split(), name="nt", O_NOINHERIT=0, open=open_descriptor, fsync=fsync, kill=kill),
    "signal": changed(signal, {n for n in dir(signal) if n[:3] == "SIG"} - SIGNALS | {*MISSING_IN_SIGNAL.split()}),
    "socket": changed(socket, ["AF_UNIX", "MSG_DONTWAIT", "SO_REUSEPORT"]),
    "select": changed(select, ["poll", "epoll"], select=select_sockets),
    "msvcrt": SimpleNamespace(LK_NBLCK=2, locking=locking, open_osfhandle=lambda handle, flags: handle),
    "ctypes": changed(
        ctypes,
        WinDLL=lambda *_, **__: SimpleNamespace(CreateFileW=create_file),
        WinError=lambda number: OSError(number, os.strerror(number)),
        get_last_error=ctypes.get_errno,
    ),
}


def import_on_windows(name, globals=None, locals=None, fromlist=(), level=0):  # noqa: A002 - the names of __import__
    if level or not is_imitated(globals or {}):
        return usual_import(name, globals, locals, fromlist, level)
    if name in MISSING_MODULES:
        raise ModuleNotFoundError(f"No module named {name!r}", name=name)
    if name == "ctypes":
        import_module("ctypes.wintypes")
    return MODULES.get(name) or usual_import(name, globals, locals, fromlist, level)


# --- Clocks ---


def in_ticks(clock):
    class Ticking:  # not a function, which a class would take for a method
        def __call__(self):
            return clock() // TICK * TICK

    return Ticking()


def clock_info(name):
    info = usual_clock_info(name)
    if name != "perf_counter":
        info.resolution = TICK
    return info


usual_import, builtins.__import__ = builtins.__import__, import_on_windows
usual_open, builtins.open, io.open = io.open, open_in_cp1252, open_in_cp1252
usual_clock_info, time.get_clock_info = time.get_clock_info, clock_info
for clock_name in ("monotonic", "time", "process_time", "thread_time"):
    setattr(time, clock_name, in_ticks(getattr(time, clock_name)))
for stream in (sys.stdout, sys.stderr):
    if stream is not None and not stream.isatty():
        stream.reconfigure(encoding="cp1252", errors=stream.errors)
sys.addaudithook(audit)
