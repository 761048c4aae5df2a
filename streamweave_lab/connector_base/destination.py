"""Destination: the interface that a sink implements to write each row exactly once, also after a crash.

A `DestinationSink` calls `row` to turn each item into a *row* of plain data, and numbers the rows. It saves them in a
checkpoint, and then passes them to `write` as a `Pending`. After a crash the same rows may be passed again, so the
destination must skip those that it has stored already. The numbers make that easy.

An item that cannot be written leaves the sink by its output port `error`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from inspect import iscoroutinefunction
from types import MappingProxyType
from typing import Any, NamedTuple, Protocol

from streamweave_lab.errors import StateError


class Pending(NamedTuple):
    """The numbered rows for one `write`. Some or all of them may have been written before."""

    writer: str
    """A name for the run. A resumed run keeps the name; any other run is a new writer, with its own row numbers."""
    begun: bool
    """Whether an earlier `write` of this writer is known to have succeeded."""
    first: int
    """The number of the first row. The rows of a writer count from 0."""
    rows: list[Any]
    """None stands for a row that was refused before, and whose item has left by the port `error`."""
    layout: Any
    """The result of the destination's `layout` for these rows; None if it has none."""

    @property
    def end(self) -> int:
        """The number after that of the last row."""
        return self.first + len(self.rows)

    def since(self, number: int) -> list[tuple[int, Any]]:
        """Return the rows from `number` on, each with its number, without those that have left by `error`."""
        start = max(number, self.first)
        return [(n, row) for n, row in enumerate(self.rows[start - self.first :], start) if row is not None]


class Written(NamedTuple):
    """The result of a `write`."""

    refused: Mapping[int, Exception] = MappingProxyType({})
    """The errors of rows that were not written, by their numbers. Their items leave by the port `error`."""
    warnings: Sequence[str] = ()
    """Sentences for the event `sink.file_changed`."""


class Gone(NamedTuple):
    """Says that an output lacks rows which were written to it before a checkpoint."""

    why: str
    """A clause, such as "table 'prices' was dropped"."""
    rows: int | None = None
    """How many are gone; None for all."""


class Destination(Protocol):
    """A table, file or service that can store numbered rows so that a repeated `write` adds nothing.

    The usual way is to keep a count for each writer, and to change it in the same transaction as the rows.
    `sw.testing.check_destination` finds out whether that works.

    `write`, `check` and `close` are called in one thread that belongs to the sink, and may wait. The others are called
    on the event loop, and must not wait. A class may also define:

    - `check()`: raise an exception if a run that is not resumed must not write here. It must change nothing.
    - `rows(items)`: return the rows of a whole batch, or None to have `row` called for each item.
    - `item(row)`: return what stands for a refused row in its `Failure`, if the item itself was lost in a crash.
    - `layout(pending)`: return plain data that `write` needs for these rows. It is saved with them.
    - `restore(pending)`: continue with the layout of a checkpoint.
    - `is_ahead_of(pending)`: return whether the writer's count exceeds `pending.end`. A resume asks this in the sink's
      thread, to notice that its store has lost checkpoints.
    - `rows_gone(pending)`: return `Gone(why)` if the rows before `pending.first` are no longer there, or else None. A
      resume asks this in the sink's thread. It is then refused, or with `allow_changed=True` counts them as lost.
    - `end()`: note that no more rows will come. `write` is then also called for commits without rows.
    - `is_commit_due()`: return True to get a commit although no row has come. An idle shard makes none otherwise.
    - `can_refuse = False`: `write` refuses no rows, so the sink need not keep their items.
    """

    def row(self, item: Any) -> Any:
        """Return an item as plain data that never changes, and is not None.

        If this raises an exception, the item leaves by the port `error`.
        """

    def write(self, pending: Pending) -> Written | None:
        """Store the rows that are not there yet, durably.

        The same rows may come again, also from a process that was thought dead, and after later ones. Then nothing
        must change, and rows that were refused must be reported again.

        Return None, or `Written({number: error})` if the database refuses some rows.

        After a temporary error the run waits, shows why, and calls this again. Temporary are a ConnectionError or
        TimeoutError, an error that one of these has caused, an error of SQLite or PostgreSQL being locked or
        unreachable, and an HTTP client's error for the status 408, 425, 429 or most 5xx. Any other error fails the run.
        """

    def close(self) -> None:
        """Release the connection, if there is one. A later `write` opens another."""


def optional_method(destination: Destination, name: str) -> Callable[..., Any] | None:
    """Return one of a destination's optional methods; None if its class has none. A plain attribute does not count."""
    return getattr(destination, name) if callable(getattr(type(destination), name, None)) else None


def is_ahead(destination: Destination, pending: Pending) -> bool:
    """Return whether a destination is known to have later rows of this writer. This may wait."""
    is_ahead_of = optional_method(destination, "is_ahead_of")
    return is_ahead_of is not None and bool(is_ahead_of(pending))


def check_methods(sink: object, destination: Destination) -> None:
    """Raise TypeError unless a destination has the three methods that all need, as plain functions."""
    kind = type(destination)
    for name in ("row", "write", "close"):
        method = getattr(destination, name, None)
        # A subclass of Destination inherits empty methods. That is enough only for `close`.
        is_stub = name != "close" and getattr(method, "__func__", None) is getattr(Destination, name)
        if not callable(method) or is_stub:
            raise TypeError(f"{sink!r}: its destination, a {kind.__name__}, must define {name}()")
        if iscoroutinefunction(method):
            raise TypeError(
                f"{sink!r}: {kind.__name__}.{name} must not be async; write() runs in a thread, and may wait"
            )


def checked_answer(destination: Destination, pending: Pending, answer: object) -> Written:
    """Return the `answer` of a `write` as a Written. Raises: TypeError or ValueError if it makes no sense."""
    if answer is None:
        return Written()
    write = f"{type(destination).__name__}.write"
    if not isinstance(answer, Written):
        raise TypeError(f"{write} must return None or sw.Written({{number: error}}), not a {type(answer).__name__}")
    for number, error in answer.refused.items():
        if not isinstance(error, Exception):
            raise TypeError(f"{write} must refuse a row with an exception, not with a {type(error).__name__}")
        if number not in range(pending.first, pending.end):
            raise ValueError(
                f"{write} has refused a row that it was not given: the numbers of these rows are {pending.first} to "
                f"{pending.end - 1}, as pending.since() returns them"
            )
    return answer


def begun_anew(sink: object, where: object) -> StateError:
    """Return the error for a run that cannot continue to write, because a newer run has taken over its destination."""
    return StateError(
        f"{sink!r}: another run has begun to write to {where}, so this one cannot continue there; stop one of them, "
        f"or let it write elsewhere"
    )
