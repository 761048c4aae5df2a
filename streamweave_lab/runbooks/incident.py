"""Incident: a runbook notebook's access to the deployed service that is in trouble.

A runbook reads the service with `status`, `console` and `look`. It changes the service in two cells, so that the person
on call sees each command before it runs:

    change = incident.propose("The run is paused.", "streamweave-lab resume")  # prints the command
    await change.apply()  # asks for "yes", and then runs it once

Its last cell calls `over_when`, which says whether the repair has worked. Printed commands and their output have their
passwords masked.
"""

from __future__ import annotations

import asyncio
import os
import re
import subprocess
import sys
import sysconfig
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryFile

from streamweave_lab.config.secrets import MASK
from streamweave_lab.errors import StreamweaveError, UnreachableError
from streamweave_lab.helpers.masking.undeclared_secrets import NAME
from streamweave_lab.http.client import client
from streamweave_lab.http.client.remote_run import RemoteRun, attach, read_status
from streamweave_lab.runbooks.waiting import WAIT_SECONDS, wait_until
from streamweave_lab.status.document import Status

_PASSWORD = re.compile(rf"(://[^\s/:@]*:)\S*(?=@)|((?x:{NAME})=)[^\s&]+", re.IGNORECASE)
"""Matches the secret in `://user:secret@` or `password=secret`. Group 1 or 2 is the text before it."""


@dataclass(frozen=True)
class Output:
    """The exit code and the text of a command. A cell shows the text."""

    code: int
    text: str

    def __repr__(self) -> str:
        return masked(self.text.rstrip()) + (f"\n(exit code {self.code})" if self.code else "")


class Incident:
    """The service at `url`, which need not answer. `ca_file` has the certificates to trust for https.

    Its checkpoint `store`, and the log that `log_command` prints, say how it has ended. With a store, `url` may be
    empty.

    With `approve`, proposed changes are applied without a question. Commands run in `folder`, by default the kernel's.
    """

    def __init__(
        self,
        url: str,
        token_file: str = "",
        *,
        ca_file: str = "",
        approve: bool = False,
        folder: str | Path = "",
        store: str = "",
        graph_name: str = "",
        log_command: str = "",
    ) -> None:
        check_shell()
        if not isinstance(approve, bool):  # papermill passes "false" and "no" as text, which would count as true
            raise TypeError(f"approve must be True or False, not {approve!r}")
        self.url = client.address(url) if url or not store else ""
        self.approve = approve
        self.folder = Path(folder)
        self.store = store
        self.graph_name = graph_name
        self.log_command = log_command
        self.token_file = _absolute(token_file)
        self.ca_file = _absolute(ca_file)
        self.has_open_changes = False
        """Whether a repair is still to be made, so that `over_when` need not wait for its effect."""
        self._trusted_certificates = client.trusted(self.ca_file or True)  # True: the default ones
        self._console_run: RemoteRun | None = None

    async def status(self) -> Status | None:
        """Return the present Status, or None if no run answers. Raises: NotAllowedError without the right token."""
        if not self.url:
            return None
        try:
            # `bearer` takes the token from the file, or else from the environment.
            return await read_status(self.url, client.bearer(None, self.token_file or None), self._trusted_certificates)
        except UnreachableError:
            return None

    async def until(self, what: str, condition: Callable[[Status], object], seconds: float = WAIT_SECONDS) -> Status:
        """Return the first Status for which `condition` is true. Raises: TimeoutError, which quotes `what`."""

        async def matching_status() -> Status | None:
            status = await self.status()
            return status if status and condition(status) else None

        found: Status = await wait_until(what, matching_status, seconds)
        return found

    async def answering(self) -> Status:
        """Return the present Status. Raises: UnreachableError, which names the runbooks for that case."""
        try:
            return await self.until("the run answers", lambda _status: True, seconds=15)
        except TimeoutError:
            remedy = "follow the runbook the_service_is_down or commands_cannot_reach_the_run"
            raise UnreachableError(f"no run answers at {self.url}; {remedy}") from None

    async def over_when(self, what: str, condition: Callable[[Status], object]) -> None:
        """Wait up to three minutes until `condition` is true, and print whether it is.

        If a proposed change was not applied, this looks only briefly.
        """
        if not self.url:
            print(f"Fill in `url` to see whether it is over. It is when {what}.")
            return
        seconds = 3 if self.has_open_changes else WAIT_SECONDS
        print(f"Watching for up to {seconds:g} s.")
        try:
            await self.until(what, condition, seconds)
        except TimeoutError:
            print(f"It is NOT over. It will be when {what}.")
        else:
            print(f"It is over: {what}.")

    async def console(self) -> RemoteRun | None:
        """Return the run, which a cell shows as its live console; None if it does not answer."""
        self.close()
        if not self.url:
            return None
        try:
            self._console_run = await asyncio.to_thread(
                attach, self.url, token_file=self.token_file or None, verify=self.ca_file or True, timeout=30
            )
        except UnreachableError:
            print("The run does not answer, so there is no console.")
        return self._console_run

    def close(self) -> None:
        """Stop following the run. The console keeps its last view."""
        if self._console_run is not None:
            self._console_run.detach()
            self._console_run = None

    def propose(self, why: str, *commands: str) -> ProposedCommands:
        """Print the shell commands that would be run, and why. Without commands, `why` is advice to the reader."""
        change = ProposedCommands(self, tuple(filter(None, commands)))
        print(masked(why))
        if change.commands:
            self.has_open_changes = True
            print("The next cell will run:", *map(masked, change.commands), sep="\n  ")
        return change

    async def look(self, command: str) -> Output:
        """Run a shell command. `streamweave-lab` finds this run without options, from its environment.

        A notebook uses this only for commands that change nothing. It passes the others to `propose`.
        """
        service_variables = {
            "STREAMWEAVE_URL": self.url,
            "STREAMWEAVE_TOKEN_FILE": self.token_file,
            "WEAVE_CA_FILE": self.ca_file,
        }
        environment = (
            os.environ
            | {name: value for name, value in service_variables.items() if value}
            | {"NO_COLOR": "1", "COLUMNS": "120"}
        )
        # The command must find the `streamweave-lab` of this Python first.
        environment["PATH"] = os.pathsep.join([sysconfig.get_path("scripts"), *os.get_exec_path()])
        for name in ("FORCE_COLOR", "CLICOLOR_FORCE"):  # Jupyter kernels set them, but the output must be plain text
            environment.pop(name, None)
        if not self.url:  # an inherited value may name another service
            environment.pop("STREAMWEAVE_URL", None)
        with TemporaryFile() as file:  # a pipe would stay open if the command starts a service
            process = await asyncio.create_subprocess_shell(
                command, stdin=subprocess.DEVNULL, stdout=file, stderr=file, env=environment, cwd=self.folder
            )
            code = await process.wait()
            file.seek(0)
            return Output(code, file.read().decode(errors="replace"))


class ProposedCommands:
    """Shell commands that `Incident.propose` has printed. `apply` runs them at most once."""

    def __init__(self, incident: Incident, commands: tuple[str, ...]) -> None:
        self.commands = commands
        self._incident = incident
        self.applied = False
        """Whether all commands have succeeded."""
        self.may_be_rolled_back = False
        """Set this if a rollback by `--verify` is an outcome to review, and no failure."""
        self.rolled_back = False
        """Whether that has happened."""
        self._has_begun = False

    async def apply(self) -> None:
        """Ask for approval, unless the incident has it, and run the commands. Raises: RuntimeError if one fails."""
        if not self.commands:
            print("This cell has nothing to run.")
        elif self._has_begun:
            print("These commands were already run. Look again, and run the cell above for a new proposal.")
        elif not (self._incident.approve or self._ask_approval()):
            print("Nothing was changed. Run this cell again and answer yes, or set approve=True.")
        else:
            self._has_begun = True
            rollbacks_before = await self._rollbacks()
            for command in self.commands:
                output = await self._incident.look(command)
                print(f"$ {masked(command)}\n{output!r}".rstrip())
                if output.code and await self._rollbacks() > rollbacks_before:
                    self.rolled_back = True
                    break
                if output.code:
                    raise RuntimeError(f"`{masked(command)}` failed, so no further command was run: {output!r}")
            self.applied = not self.rolled_back
            self._incident.has_open_changes = False

    async def _rollbacks(self) -> int:
        """Return how many changes the run has rolled back; 0 unless this one `may_be_rolled_back`."""
        status = await self._incident.status() if self.may_be_rolled_back else None
        return status.config.reloads["rolled_back"] if status and status.config else 0

    def _ask_approval(self) -> bool:
        """Ask the user for approval, and return whether it was given."""
        question = f"For {self._incident.url}, run `{masked('; '.join(self.commands))}`? Type yes: "
        try:
            return input(question).strip().lower() == "yes"
        except (EOFError, NotImplementedError):  # nobody can answer, as under papermill
            return False


def check_shell() -> None:
    """Raise StreamweaveError on Windows: runbooks' commands need a POSIX shell, and their drills need signals."""
    if sys.platform == "win32":
        raise StreamweaveError(
            "the runbooks and their drills run commands in a POSIX shell, which Windows does not have; "
            "open them on Linux, macOS or in WSL"
        )


def _absolute(path: str) -> str:
    """Return an absolute path, because commands may run in another folder. An empty path stays empty."""
    return path and str(Path(path).expanduser().absolute())


def masked(text: str) -> str:
    """Return the text without the passwords and tokens of its URLs."""
    return _PASSWORD.sub(lambda match: f"{match[1] or match[2]}{MASK}", text)
