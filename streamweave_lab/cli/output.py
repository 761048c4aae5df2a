"""Print lines, tables and JSON."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

import click
from rich.console import Console
from rich.text import Text

from streamweave_lab.showing import byte_size, printable, printable_json, printable_line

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
    """Print a JSON document."""
    click.echo(printable_json(text))


def put_table(heads: Sequence[str], rows: Iterable[Row], *, title: str = "", right: Iterable[str] = ()) -> None:
    """Print a table. If standard output is not a terminal, print plain columns without a frame."""
    drawn = [[_cell(cell) for cell in row] for row in rows]
    if on_terminal():
        _put_framed(heads, drawn, title, set(right))
        return
    widths = [max(map(len, column)) for column in zip(heads, *drawn, strict=True)]
    for row in [list(heads), *drawn]:
        say("  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip())


def put_facts(facts: dict[str, Any]) -> None:
    """Print names and values, one per line, without those that are None."""
    width = max(map(len, facts))
    for name, value in facts.items():
        if value is not None:
            say(f"{name.ljust(width)}  {_cell(value)}")


def settings(values: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yield the dotted name of each setting, and its value as JSON."""
    for name, value in values.items():
        if isinstance(value, Mapping) and value:
            yield from settings(value, f"{prefix}{name}.")
        else:
            yield prefix + name, json.dumps(value, ensure_ascii=False, default=str)


def when(seconds: float | None) -> str:
    """Return a wall time as date and time in UTC."""
    if not seconds:
        return "-"
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M:%SZ}"


size = byte_size


def _cell(value: Any) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    return f"{value:,}" if isinstance(value, int) else printable_line(str(value))


def _put_framed(heads: Sequence[str], rows: list[list[str]], title: str, right: set[str]) -> None:
    from rich.table import Table

    table = Table(title=title or None, title_justify="left")
    for head in heads:
        table.add_column(head, justify="right" if head in right else "left", overflow="fold")
    for row in rows:
        table.add_row(*map(Text, row))  # `_cell` has already escaped them
    Console().print(table)
