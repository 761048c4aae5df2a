"""End the command after an error, with a message for the terminal and an exit code instead of a traceback.

Every subcommand runs inside `exit_on_errors`. `code_of` chooses the exit code, which tells a supervisor such as systemd
whether a restart can help. The package's messages are written for Python users, so `as_cli_options` rewrites their
advice: "allow_changed=True" becomes "--allow-changed".
"""

from __future__ import annotations

import re
import sqlite3
import sys
import traceback
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import NoReturn

from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.output import say
from streamweave_lab.cli.service.early_signals import EndedBySignal
from streamweave_lab.cli.streams import OUTPUT, output_lost
from streamweave_lab.errors import (
    ConfigError,
    GraphError,
    MissingExtraError,
    NotAllowedError,
    RunFailedError,
    StateError,
    StoreHeldError,
    StreamweaveError,
)
from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.helpers.showing import did_you_mean, how_many, some_of
from streamweave_lab.helpers.tracebacks.own_line import CodeOwner, own_place, owner_of

CLI_OPTIONS = {
    r"start without resume=": "start with --fresh",
    r"\blate=True": "--late",
    r"s of timeout=": "s of --timeout",
    r'as in node="': 'as in --node "',
    r"token_file=": "--token-file FILE",
    r"as token=": "with --token-file FILE",
    r"allow_changed=True": "--allow-changed",
    r"pass store= to start": "start it with --checkpoint PATH",
    r"pass config= to start": "start it with --config FILE",
    r"start the graph with a path, or with \w+\.load\(path\), to reload it": "start it with --config FILE to reload it",
    r"start it with a configuration from Config\.load\(path\)": "start it with --config FILE",
    r"name that, as in Settings\.load\(path\)": "say --config-class NAME",
    r"call start\(resume=True\)": "restart it with the same --checkpoint",
    r" with graph=": " with --graph NAME",
    r"started with record=False": "started with --record off",
    r"with go_back=": "with --go-back SIZE",
    r"with verify=": "with --ca FILE",
    r"allow yours with hosts=": "start the run with --allow-host NAME",
    r"give port=0 to take a free one": "take a free one with --serve 0",
}
"""Regular expressions for advice in the package's messages, each with the same advice for the command line.

A test finds entries that no message matches any more.
"""

_PERMANENT_ERRORS = (FileExistsError, FileNotFoundError, IsADirectoryError, NotADirectoryError, PermissionError)
"""Errors of the system that waiting does not cure: somebody must change a file or a permission."""

_MAX_LISTED_NAMES = 20


class LoadError(StreamweaveError):
    """The graph that a command line names does not exist, or cannot be loaded."""


@contextmanager
def exit_on_errors() -> Iterator[None]:
    """End the process with a message and an exit code if the block fails."""
    try:
        yield
    except ConfigError as error:
        fail(list_problems(error.source, error.problems), code_of(error))
    except (StreamweaveError, OSError) as error:
        if isinstance(error, OSError) and error.filename == OUTPUT:  # standard output cannot be written
            sys.exit(output_lost(error))  # reports that, and returns the exit code
        fail(_message(error), code_of(error))
    except SystemExit as error:
        if place := _user_code_that_exits(error):
            fail(f"{place}: the code called sys.exit({error.code!r}), which ended the command", Exit.FAILED)
        raise


def fail(message: str, code: Exit) -> NoReturn:
    """Print why the command fails, and end the process."""
    from streamweave_lab.ops.logs.journal import for_journal  # --help must not import `ops`

    say(for_journal(f"streamweave-lab: {as_cli_options(hide_undeclared(message))}", "error"), err=True)
    sys.exit(code)


def code_of(error: Exception) -> Exit:
    """Return the exit code: BAD_CONFIG if something must be changed, TRY_AGAIN if waiting may help, else FAILED."""
    from streamweave_lab.state.outages import may_pass

    if isinstance(error, StateError | LoadError):
        is_io_problem = isinstance(error.__cause__, OSError | sqlite3.OperationalError) or may_pass(error)
        # A StoreHeldError is never permanent: another process holds the checkpoint store, and frees it when it ends.
        is_permanent = isinstance(error.__cause__, _PERMANENT_ERRORS) and not isinstance(error, StoreHeldError)
        return Exit.TRY_AGAIN if is_io_problem and not is_permanent else Exit.BAD_CONFIG
    if isinstance(error, ConfigError):
        from streamweave_lab.config.messages import all_transient

        return Exit.TRY_AGAIN if all_transient(error.problems) else Exit.BAD_CONFIG
    if isinstance(error, GraphError | MissingExtraError | NotAllowedError):
        return Exit.BAD_CONFIG
    # A RunFailedError gets here only if the run failed while it started. Its cause decides.
    cause = error.error if isinstance(error, RunFailedError) else error
    if isinstance(cause, _PERMANENT_ERRORS):
        return Exit.BAD_CONFIG
    return Exit.TRY_AGAIN if isinstance(cause, OSError) or may_pass(cause) else Exit.FAILED


def as_cli_options(message: str) -> str:
    """Replace arguments of Python functions in a message by the options of the command."""
    for python, option in CLI_OPTIONS.items():
        message = re.sub(python, option, message)
    return message


def list_problems(source: str, problems: tuple[str, ...]) -> str:
    """Return the problems as text: one on the same line as its source, several below it."""
    if len(problems) == 1:
        return str(ConfigError(source, problems))
    return "\n".join([f"{source}: {how_many(len(problems), 'problem')}", *(f"  - {problem}" for problem in problems)])


def suggest(name: str, known: Iterable[str]) -> str:
    """Return a hint for a message about an unknown `name`: the most similar known name, or all of them."""
    names = list(dict.fromkeys(each for each in known if not each.startswith("_")))
    listed = f"there are {some_of(names, _MAX_LISTED_NAMES)}" if names else "there is nothing"
    return did_you_mean(name, names, listed, repr)


def _message(error: Exception) -> str:
    """Return the error's message; for errors of the operating system without their number."""
    if isinstance(error, OSError) and not isinstance(error, StreamweaveError) and error.strerror:
        return f"{error.filename}: {error.strerror}" if error.filename else error.strerror
    return str(error)


def _user_code_that_exits(error: SystemExit) -> str:
    """Return the file and line of user code that called `sys.exit`, or "" if this package did.

    The exit code of such a call says nothing about a run: a library's `main()` exits with 0 after showing its help.
    """
    frames = traceback.extract_tb(error.__traceback__)
    if isinstance(error, EndedBySignal) or not frames or owner_of(frames[-1].filename) is CodeOwner.PACKAGE:
        return ""
    file, line = own_place(error)
    return f"{file}, line {line}"
