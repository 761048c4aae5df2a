"""Leaves out of the page of commands what only repeats a command's usage line or its options."""

import re

import click
from sphinx.application import Sphinx


def drop_arguments(_: Sphinx, __: click.Context, lines: list[str]) -> None:
    """Drop the list that says no more than "Required argument" of each."""
    lines.clear()


def drop_known_variables(_: Sphinx, context: click.Context, lines: list[str]) -> None:
    """Drop the list of environment variables if the help of the options names them all."""
    if all(str(each.envvar) in str(getattr(each, "help", "")) for each in context.command.params if each.envvar):
        lines.clear()


def keep_columns(_: Sphinx, __: click.Context, lines: list[str]) -> None:
    """Show as a block of text the lines that `--help` does not wrap, such as examples and tables."""

    def as_block(match: re.Match[str]) -> str:
        return "\n.. code-block:: text\n\n" + re.sub(r"(?m)^\|", "  ", match[0])

    lines[:] = re.sub(r"(?m)(^\| .*\n)+", as_block, "\n".join(lines)).split("\n")


def setup(app: Sphinx) -> dict[str, bool]:
    """Called by Sphinx."""
    app.connect("sphinx-click-process-arguments", drop_arguments)
    app.connect("sphinx-click-process-envvars", drop_known_variables)
    app.add_event("sphinx-click-process-envars")  # sphinx-click 6.2 emits the event under this misspelt name
    app.connect("sphinx-click-process-envars", drop_known_variables)
    app.connect("sphinx-click-process-description", keep_columns)
    return {"parallel_read_safe": True}
