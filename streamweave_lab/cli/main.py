"""The entry point of the command `streamweave-lab`, and the table of its subcommands.

A subcommand is imported only when it is used, so that `--help` and short commands start quickly. To add one, write a
click command in `commands/`, and add a line to `COMMANDS`.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from importlib import import_module
from typing import Any, NamedTuple

from streamweave_lab.errors import MissingExtraError
from streamweave_lab.helpers.extras import needing

try:
    with needing("streamweave-lab", "cli", "click", "rich"):
        import click
        import rich  # noqa: F401 - only checked here, because just some commands use it
except MissingExtraError as error:
    sys.exit(str(error))

import streamweave_lab
from streamweave_lab.cli.errors import exit_on_errors
from streamweave_lab.cli.streams import whole_process
from streamweave_lab.helpers.showing import did_you_mean


class CommandEntry(NamedTuple):
    """Where a command is, and its line in the list of commands."""

    import_path: str
    """The click command, as "module:name"."""
    summary: str
    """Its line in `--help`. It is repeated here so that the list of commands imports none of them."""


class LazyGroup(click.Group):
    """A group that imports only the command that is used, and turns its errors into a message and an exit code."""

    def __init__(self, *args: Any, table: Mapping[str, CommandEntry] | None = None, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.table = dict(table or {})

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the names in the order of the table."""
        return [*self.table, *super().list_commands(ctx)]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import and return a command, or return None if there is none with this name."""
        entry = self.table.get(cmd_name)
        if entry is None:
            return super().get_command(ctx, cmd_name)
        module, name = entry.import_path.split(":")
        command: click.Command = getattr(import_module(module), name)
        return command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Return the command that `args` name. Raises: UsageError with the most similar name."""
        name = args[0]
        # Parsing is "resilient" during shell completion, where nothing may fail.
        if not ctx.resilient_parsing and not name.startswith("-") and name not in self.list_commands(ctx):
            hint = did_you_mean(name, self.list_commands(ctx), f"there are {', '.join(self.list_commands(ctx))}", repr)
            raise click.UsageError(f"there is no command {name!r}; {hint}", ctx)
        return super().resolve_command(ctx, args)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the list of commands for `--help`, without importing those of the table."""
        lazy = [(name, entry.summary) for name, entry in self.table.items()]
        added_directly = [(name, self.commands[name].get_short_help_str()) for name in self.commands]
        with formatter.section("Commands"):
            formatter.write_dl([*lazy, *added_directly])

    def main(self, *args: Any, **kwargs: Any) -> Any:
        """Run the command.

        The installed script calls this without arguments. Then the command owns the process, and also sets up its
        signals and standard streams. A caller that passes arguments, such as a test, keeps its own.
        """
        if args or kwargs:
            return super().main(*args, **kwargs)
        with whole_process():
            return super().main()

    def invoke(self, ctx: click.Context) -> Any:
        """Run the chosen command, and end the process if it fails."""
        with exit_on_errors():
            return super().invoke(ctx)


PACKAGE = "streamweave_lab.cli.commands"

COMMANDS = {
    "quickstart": CommandEntry(f"{PACKAGE}.quickstart:quickstart", "Open JupyterLab on the quickstart notebook."),
    "course": CommandEntry(f"{PACKAGE}.course:course", "Hand out the lessons, and check the students' solutions."),
    "run": CommandEntry(f"{PACKAGE}.run:run", "Run a graph in this terminal, or as a service."),
    "validate": CommandEntry(f"{PACKAGE}.validate:validate", "Check a graph, its configuration and its surroundings."),
    "draw": CommandEntry(f"{PACKAGE}.draw:draw", "Draw a graph as text, Mermaid or SVG."),
    "status": CommandEntry(f"{PACKAGE}.status:status", "Show the status of a run in another process."),
    "explain": CommandEntry(f"{PACKAGE}.status:explain", "Explain why a run is slow, stuck or not ready."),
    "incidents": CommandEntry(f"{PACKAGE}.incidents:incidents", "List what has gone wrong, in a run or in a store."),
    "mute": CommandEntry(f"{PACKAGE}.incidents:mute", "Mute an incident for a while, or declare it normal."),
    "dead-letters": CommandEntry(
        f"{PACKAGE}.repair:dead_letters", "List the dead letters of a run, by node and error."
    ),
    "reprocess": CommandEntry(f"{PACKAGE}.repair:reprocess", "Give dead letters to the nodes that refused them."),
    "discard": CommandEntry(f"{PACKAGE}.repair:discard", "Give up dead letters, and count them as dropped."),
    "set-aside": CommandEntry(f"{PACKAGE}.repair:set_aside", "End the calls of a node that hang."),
    "diagnose": CommandEntry(f"{PACKAGE}.diagnose:diagnose", "Name the cause of a trouble, and the next runbook."),
    "top": CommandEntry(f"{PACKAGE}.top.command:top", "Watch a run live in the terminal."),
    "drain": CommandEntry(f"{PACKAGE}.remote:drain", "Finish the items in a run, then end it."),
    "suspend": CommandEntry(f"{PACKAGE}.remote:suspend", "Save a run's state and end it, to resume later."),
    "stop": CommandEntry(f"{PACKAGE}.remote:stop", "End a run now; items in flight are lost."),
    "pause": CommandEntry(f"{PACKAGE}.remote:pause", "Pause a run."),
    "resume": CommandEntry(f"{PACKAGE}.remote:resume", "Resume a paused run."),
    "reload": CommandEntry(f"{PACKAGE}.remote:reload", "Reload the configuration of a run."),
    "preview": CommandEntry(f"{PACKAGE}.config:preview", "Show what other settings would do to the next items."),
    "tune": CommandEntry(f"{PACKAGE}.tune:tune", "Change a concurrency, a lag or a pace while a graph runs."),
    "checkpoint": CommandEntry(f"{PACKAGE}.remote:checkpoint", "Save a checkpoint of a run now."),
    "savepoint": CommandEntry(f"{PACKAGE}.remote:savepoint", "Save the state of a run under a name, to go back to."),
    "checkpoints": CommandEntry(
        f"{PACKAGE}.checkpoints:checkpoints", "List and rehearse the checkpoints and savepoints in a store."
    ),
    "report": CommandEntry(f"{PACKAGE}.report:report", "Say how the runs in a store ended, and write their report."),
    "cluster": CommandEntry(
        f"{PACKAGE}.cluster:cluster", "Look at a graph on several workers while none of them answers."
    ),
    "config": CommandEntry(f"{PACKAGE}.config:config", "Show, set, compare and roll back configurations."),
    "runbook": CommandEntry(f"{PACKAGE}.runbook:runbook", "List the runbooks, or open the one for an alert."),
    "bundle": CommandEntry(f"{PACKAGE}.bundle:bundle", "Write a folder that runs a graph on another machine."),
    "deploy": CommandEntry(f"{PACKAGE}.deploy.command:deploy", "Write files for Kubernetes, systemd or Prometheus."),
}
"""Where each command is, in the order in which `--help` lists them."""


@click.group(cls=LazyGroup, table=COMMANDS, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(streamweave_lab.__version__, prog_name="streamweave-lab")
def main() -> None:
    """See a streaming dataflow graph run, learn from it, and operate it."""


if __name__ == "__main__":
    main()
