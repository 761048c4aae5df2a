"""Install streamweave_lab into .venv, and open JupyterLab on the first lesson.

    python3 quickstart.py             JupyterLab, on the first lesson
    python3 quickstart.py --headless  a year of flights, in the terminal

On Windows, type `py` for `python3`. Only the first call installs, and the first after an update that needs it.
All options go to `streamweave-lab quickstart`, such as --no-browser, --port NUMBER and --folder FOLDER.
"""

# This file uses only the standard library. Python 3.6 must be able to load it, so that it can say that it is too old.

import hashlib
import os
import signal
import subprocess
import sys
import sysconfig
from pathlib import Path

OLDEST_PYTHON = (3, 11)
ROOT = Path(__file__).resolve().parent
DECLARATIONS = (ROOT / "pyproject.toml", ROOT / "streamweave_lab" / "helpers" / "installation.py")
INTERRUPTED = 130


def say(text: str) -> None:
    """Write to standard error, because standard output is for the result."""
    sys.stderr.write(f"{text}\n")
    sys.stderr.flush()


def succeeds(*command: str, shown: bool = False) -> bool:
    """Run a command in the project's folder, and return whether it has worked."""
    output = sys.stderr if shown else subprocess.DEVNULL
    try:
        return subprocess.call(command, cwd=ROOT, stdout=output, stderr=output) == 0  # noqa: S603 - only our own commands
    except OSError:
        return False


def is_new_enough(python: str) -> bool:
    """Return whether that Python starts, and can run the package."""
    return succeeds(python, "-c", f"import sys; sys.exit(sys.version_info < {OLDEST_PYTHON})")


def check_python() -> None:
    """Exit if this Python is too old. The message names a newer one if the PATH has it."""
    if sys.version_info[:2] >= OLDEST_PYTHON:
        return
    needed, found = (f"{version[0]}.{version[1]}" for version in (OLDEST_PYTHON, sys.version_info))
    problem = f"streamweave_lab needs Python {needed} or newer, and {sys.executable} is {found}."
    for minor in range(OLDEST_PYTHON[1], 20):
        if is_new_enough(f"python3.{minor}"):
            sys.exit(f"{problem}\nUse python3.{minor}, which is installed.")
    sys.exit(f"{problem}\nInstall a newer one with your package manager, or from https://www.python.org/downloads/.")


def program(environment: Path, name: str) -> str:
    """Return the path of a program in a virtual environment, on any system."""
    folder = sysconfig.get_path("scripts", "venv", {"base": str(environment)})
    return str(Path(folder, name + (sysconfig.get_config_var("EXE") or "")))


def make_environment(environment: Path) -> None:
    """Make a virtual environment with pip, unless it is there. Never delete one. `tests/run` calls this too."""
    check_python()
    python = program(environment, "python")
    if not (environment / "pyvenv.cfg").exists() and not Path(python).exists():
        say(f"Making the virtual environment {environment}.")
        if not succeeds(sys.executable, "-m", "venv", "--without-pip", str(environment), shown=True):
            sys.exit(f"Python could not make {environment}. Check that you may write to its folder.")
    if not is_new_enough(python):
        sys.exit(f"The Python of {environment} is missing or too old. Delete or rename that folder, and try again.")
    # Debian and Ubuntu ship ensurepip and pip as two packages, and either is enough.
    has_pip = (
        succeeds(python, "-c", "import pip")
        or succeeds(python, "-m", "ensurepip", "--default-pip")
        or (
            succeeds(sys.executable, "-c", "import pip")
            and succeeds(sys.executable, "-m", "pip", "--python", python, "install", "--no-user", "pip", shown=True)
        )
    )
    if not has_pip:
        sys.exit(
            f"{sys.executable} cannot put pip into {environment}, because it lacks ensurepip and a working pip.\n"
            "On Debian and Ubuntu, run: sudo apt install python3-venv\n"
            "For other systems, see https://pip.pypa.io/en/stable/installation/. Then try again."
        )


def fingerprint() -> str:
    """Return a text that changes with the package's libraries, its version and its folder."""
    return hashlib.sha256(b"".join(file.read_bytes() for file in DECLARATIONS) + os.fsencode(ROOT)).hexdigest()


def install(environment: Path) -> None:
    """Install the package with JupyterLab, unless an earlier call has completed that."""
    note, python = environment / "quickstart-installed.txt", program(environment, "python")
    is_intact = all(Path(program(environment, name)).exists() for name in ("python", "streamweave-lab"))
    if is_intact and note.exists() and note.read_text(encoding="ascii") == fingerprint():
        return
    make_environment(environment)
    say(f"Installing streamweave_lab and JupyterLab into {environment}. This takes a few minutes, and only once.")
    pip = (python, "-m", "pip", "--disable-pip-version-check", "install", "--no-user")
    succeeds(*pip, "--quiet", "pip>=25.1", shown=True)  # older ones work too, but unpack for a minute without a bar
    if not succeeds(*pip, "--editable", ".[lab]", shown=True):
        sys.exit("The installation has failed, and pip says why above. Correct that, and run this command again.")
    note.write_text(fingerprint(), encoding="ascii")


def start(environment: Path, *options: str) -> None:
    """Hand over to `streamweave-lab quickstart`, which gets the signals and decides the exit code."""
    command = [program(environment, "streamweave-lab"), "quickstart", *options]
    # So `!pip` and `!streamweave-lab` in a notebook mean those of the environment.
    os.environ["PATH"] = os.pathsep.join([str(Path(command[0]).parent), *os.get_exec_path()])
    if sys.platform == "win32":
        # Windows cannot replace a process. Its Ctrl-C reaches both, and this one must wait until the other has drained.
        signal.signal(signal.SIGINT, lambda *_: None)
        sys.exit(subprocess.call(command))  # noqa: S603 - our own command
    os.execv(command[0], command)  # noqa: S606 - our own command


def main(*options: str) -> None:
    """Install what is missing, and run the quickstart."""
    check_python()
    if {"-h", "--help"} & {*options}:
        sys.stdout.write(__doc__)
        return
    for file in DECLARATIONS:
        if not file.exists():
            sys.exit(f"{file} is missing. Get the whole project, and run the quickstart.py in its folder.")
    try:
        install(ROOT / ".venv")
    except KeyboardInterrupt:
        say("The installation was interrupted. Run this command again to complete it.")
        sys.exit(INTERRUPTED)
    start(ROOT / ".venv", *options)


if __name__ == "__main__":
    main(*sys.argv[1:])
