"""Print the results of commands: lines, tables and JSON.

Names and messages may come from a run's data or from another machine. So every function here escapes characters that
would control the terminal, and commands print through them instead of `print`.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import click
from rich.console import Console, OverflowMethod
from rich.text import Text

from streamweave_lab.helpers.showing import byte_size, printable, printable_json, printable_line
from streamweave_lab.status.text.graph_lines import aligned_lines

if TYPE_CHECKING:
    from rich.table import Table

Row = Sequence[Any]


def on_terminal() -> bool:
    """Return whether standard output is a terminal."""
    return sys.stdout.isatty()


def say(text: object, *, err: bool = False) -> None:
    """Print a line. Use this for all text, because it escapes characters that would control the terminal."""
    click.echo(printable(str(text)), err=err)


def put_json(value: Any) -> None:
    """Print a value as JSON, also dataclasses, models and paths."""
    from pydantic_core import to_jsonable_python

    put_document(json.dumps(to_jsonable_python(value, fallback=str, inf_nan_mode="null"), indent=2, ensure_ascii=False))


def put_document(text: str) -> None:
    """Print a text that is JSON already."""
    click.echo(printable_json(text))


def put_table(heads: Sequence[str], rows: Iterable[Row], *, right: Iterable[str] = ()) -> None:
    """Print a table. If standard output is not a terminal, print plain columns without a frame.

    In a terminal, the columns whose headings are in `right` are aligned to the right.
    """
    cells = [[_cell_text(cell) for cell in row] for row in rows]
    if on_terminal():
        Console().print(framed_table(heads, cells, set(right), overflow="fold"))
    else:
        say("\n".join(aligned_lines([heads, *cells])))


def put_facts(facts: dict[str, Any]) -> None:
    """Print names and values, one per line, without those that are None."""
    width = max(map(len, facts))
    for name, value in facts.items():
        if value is not None:
            say(f"{name.ljust(width)}  {_cell_text(value)}")


def settings(values: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yield the dotted name of each value in nested dicts, such as "sink.path", and the value as JSON."""
    for name, value in values.items():
        if isinstance(value, Mapping) and value:
            yield from settings(value, f"{prefix}{name}.")
        else:
            yield prefix + name, json.dumps(value, ensure_ascii=False, default=str)


def when(seconds: float | None) -> str:
    """Return seconds since 1970 as a date and time in UTC, or "-" if the time is not known."""
    if not seconds:
        return "-"
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M:%SZ}"


size = byte_size
"""Returns a number of bytes as a short text with a unit."""


def _cell_text(value: Any) -> str:
    """Return a value as one safe line of text."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    return f"{value:,}" if isinstance(value, int) else printable_line(str(value))


def framed_table(
    heads: Sequence[str], rows: Iterable[Sequence[str]], right: Container[str], *, overflow: OverflowMethod
) -> Table:
    """Return a table for a terminal. Its cells must be printable. `overflow` says what becomes of too long a word."""
    from rich.table import Table

    table = Table()
    for head in heads:
        table.add_column(head, justify="right" if head in right else "left", overflow=overflow)
    for row in rows:
        table.add_row(*map(Text, row))  # as Text, so that Rich does not read brackets as markup
    return table
