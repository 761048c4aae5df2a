"""Read one page of rows from a sink or a keyed node, while its run goes on in another thread."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import asdict, dataclass
from heapq import nlargest, nsmallest
from itertools import islice
from operator import itemgetter
from secrets import token_hex
from typing import Any, TypedDict

from msgspec import convert

from streamweave_lab.graph.items.redaction import redact_error, redact_item, show_item
from streamweave_lab.operators.contents.facts import Shown
from streamweave_lab.operators.contents.slices import slices_of
from streamweave_lab.operators.contents.state_views import StateView, count_rows, rows_of
from streamweave_lab.operators.reduce import TopK
from streamweave_lab.operators.sinks import Collect, Count, Latest
from streamweave_lab.operators.values.dataframes import shows_state_views
from streamweave_lab.operators.values.tabular import ROWS, Origin
from streamweave_lab.showing import show
from streamweave_lab.tables.cells import (
    MOST_COLUMNS,
    EventTime,
    Values,
    amount,
    is_number,
    order_of,
    rounded,
    text_of,
    value_of,
    values_of,
)

MOST_ROWS = 200
"""The most rows that one page may have."""

_SALT = token_hex(16)
"""Goes into the id of each row, so that the id does not give away a redacted key."""


@dataclass(frozen=True)
class Query:
    """Which rows to show, and how. Without `sort` the rows are in the node's own order."""

    sort: str | None = None
    descending: bool = False
    bars: str | None = None
    rows: int = ROWS
    start: int = 0


class Column(TypedDict):
    """A column, and whether all its values on this page are numbers."""

    name: str
    numbers: bool


class Row(TypedDict):
    """One row. Its `id` stays the same when its values or its place change."""

    id: str
    place: int
    cells: list[str]
    exact: list[str | None]
    """The numbers that are rounded in `cells`."""
    bar: tuple[float, float] | None
    """Where the bar begins and how long it is, in percent."""


class Page(TypedDict):
    """The rows that are shown at one time, ready for JSON."""

    columns: list[Column]
    rows: list[Row]
    total: int
    note: str


Entry = tuple[Any, Any, Any, int | None]
"""What identifies a row, its key, its item and its rank. A named tuple would take longer to make than to sort."""


def read_page(node: Any, origin: Origin, query: Query) -> Page:
    """Return the rows that `query` asks for. Only sorting looks at all items, and it keeps only the best of them."""
    if origin.remote is not None:
        page = convert(origin.remote.ask("/table", asdict(query)), Page)
        page["note"] = origin.remote.noted(page["note"])
        return page
    values, hide, end = reader_of(node, origin), origin.secrets.hide, query.start + query.rows
    if query.sort is None:
        total, chosen = _count(node), list(islice(_entries(node, query.descending, query.start), query.rows))
    else:
        total, entries = entries_of(node, False, None)
        sort, missing = query.sort, (-1 if query.descending else 2, 0)  # rows without a value always come last
        best = nlargest if query.descending else nsmallest
        if origin.redact is show_item and sort not in ("key", "rank"):
            entries = best(end, entries, key=lambda entry: order_of(value_of(entry[2], sort)) or missing)
        else:
            entries = best(end, entries, key=lambda entry: order_of(values(entry).get(sort)) or missing)
        chosen = list(islice(entries, query.start, end))
    records = [values(entry) for entry in chosen]
    names = _names(records, query)
    columns = {name: [record.get(name) for record in records] for name in names[:MOST_COLUMNS]}
    written = [_written(column, hide) for column in columns.values()]
    bars = _bars([None if query.bars is None else record.get(query.bars) for record in records])
    backwards = query.sort is None and query.descending
    rows = [
        Row(
            id=identity,
            place=total - query.start - index if backwards else query.start + index + 1,
            cells=[column[index][0] for column in written],
            exact=[column[index][1] for column in written],
            bar=bars[index],
        )
        for index, identity in enumerate(_ids(chosen))
    ]
    heads = [Column(name=text_of(name, hide), numbers=_are_numbers(column)) for name, column in columns.items()]
    note = f"Only the first {MOST_COLUMNS} columns are shown." if len(names) > MOST_COLUMNS else ""
    if not total and shows_state_views(node):
        note = "The table has what the node holds now. Results that it has sent are in the nodes after it."
    return Page(columns=heads, rows=rows, total=total, note=hide(_misfit(records, query)) or note)


def misfit(node: Any, origin: Origin, query: Query) -> str:
    """Return why `sort` or `bars` fits none of the first and last 500 items, or "" if they fit."""
    if query.sort is None and query.bars is None:
        return ""
    if origin.remote is not None:
        return origin.remote.misfit({"table": asdict(query)})
    sample = [entry for backwards in (False, True) for entry in islice(_entries(node, backwards), 500)]
    return origin.secrets.hide(_misfit(list(map(reader_of(node, origin), sample)), query))


def _misfit(records: list[Values], query: Query) -> str:
    names = list(dict.fromkeys(name for record in records for name in record))
    for option, name in (("sort", query.sort), ("bars", query.bars)):
        if names and name is not None and name not in names:
            return f"{option}={name!r} is not a column of these rows; choose one of {show(names, 600)}"
    drawn = [] if query.bars is None else [each[query.bars] for each in records if each.get(query.bars) is not None]
    if drawn and not any(map(is_number, drawn)):
        return f"bars={query.bars!r} has no numbers; choose a column of numbers"
    return ""


def entries_of(node: Any, backwards: bool, most: int | None) -> tuple[int, Iterable[Entry]]:
    """Return how many rows a node has, and the first `most` of them. A node that is still opening has none."""
    return _count(node), islice(_entries(node, backwards), most)


def _count(node: Any) -> int:
    if isinstance(node, Collect | Latest):
        return len(node._items or ())
    if isinstance(node, TopK):
        return sum(len(items) for _, (_, items) in _pairs(vars(node).get("_best", {}), False))
    return count_rows(node) if shows_state_views(node) else 1


def _entries(node: Any, backwards: bool, start: int = 0) -> Iterator[Entry]:
    """Return the rows from `start` on. They are read a few at a time, so that the run's thread never waits long."""
    if shows_state_views(node):
        shown = Shown(node.name, node._table_origin.redact)
        return (_keyed_entry(shown, *row) for row in islice(rows_of(node, backwards=backwards), start, None))
    way: Any = reversed if backwards else iter
    entries: Iterable[Entry]
    if isinstance(node, Collect):
        items = node._items or []
        entries = ((place, None, items[place], None) for place in way(range(len(items))))
    elif isinstance(node, Latest):
        entries = ((key, key, item, None) for key, item in _pairs(node._items or {}, backwards))
    elif isinstance(node, TopK):
        rankings = _pairs(vars(node).get("_best", {}), backwards)
        entries = (entry for key, best in rankings for entry in way(_ranked(key, *best)))
    else:
        entries = [(None, None, node._count or 0, None)]
    return islice(entries, start, None)


def _pairs(held: dict[Any, Any], backwards: bool) -> Iterator[tuple[Any, Any]]:
    return (pair for pairs in slices_of(held, backwards=backwards) for pair in pairs)


def _keyed_entry(shown: Shown, view: StateView, key: Any, stored: Any) -> Entry:
    """Return a row of a keyed node. Its item has all its columns, already redacted."""
    held = view.describe(stored)
    row: Values = {"key": shown.key(key)}
    if held.window:
        row["start"], row["end"] = map(EventTime, held.window)
    identity = key, row.get("start")
    for name, value in values_of(shown.value(held.value)).items():
        is_hidden = isinstance(value, BaseException) and not shown.is_open
        row[f"{name}_" if name in row else name] = redact_error(shown.redact, value) if is_hidden else value
    return identity, None, row, None


def _ranked(key: Any, scores: tuple[Any, ...], items: tuple[Any, ...]) -> list[Entry]:
    pairs = enumerate(zip(scores[::-1], items[::-1], strict=True), 1)
    return [((key, score), key, item, None if key is None else rank) for rank, (score, item) in pairs]


def reader_of(node: Any, origin: Origin) -> Callable[[Entry], Values]:
    """Return the function that gives the values of a row, as far as the graph's `redact` allows."""
    if isinstance(node, Count):
        return lambda entry: {"count": entry[2]}
    if shows_state_views(node):
        return itemgetter(2)
    redact, port = origin.redact, f"{node.name}.in"

    def read(entry: Entry) -> Values:
        _, key, item, rank = entry
        if redact is show_item:
            values = values_of(item)
        else:
            key = None  # it was computed from the whole item
            values = {
                name: redact_error(redact, value) if isinstance(value, BaseException) else value
                for name, value in values_of(redact_item(redact, port, item)).items()
            }
        if rank is not None:
            values = {"rank": rank, **values}
        return values if key is None else {"key": key, **values}

    return read


def _names(records: list[Values], query: Query) -> list[str]:
    """Return the columns of these rows, without `key` if another column says the same."""
    names = list(dict.fromkeys(name for record in records for name in record))
    if names[:1] == ["key"] and "key" not in (query.sort, query.bars):
        for other in names[1:MOST_COLUMNS]:
            if all(type(key := each.get("key")) is str and show(each.get(other)) == show(key) for each in records):
                return names[1:]
    return names


def _are_numbers(column: list[Any]) -> bool:
    present = [value for value in column if value is not None]
    return bool(present) and all(map(is_number, present))


def _written(column: list[Any], hide: Callable[[str], str]) -> list[tuple[str, str | None]]:
    """Return the text of each cell, with the exact number where that differs."""
    cells: list[tuple[str, str | None]] = []
    for value, short in zip(column, rounded(column), strict=True):
        text = text_of(value, hide)
        if short is None or short == text or text != text_of(value, str):  # a secret may be a number
            cells.append((text, None))
        else:
            cells.append((short, text))
    return cells


def _bars(column: list[Any]) -> list[tuple[float, float] | None]:
    """Return bars that all begin at zero, those of negative numbers to the left."""
    amounts = [amount(value) for value in column]
    known = [0.0, *(each for each in amounts if each is not None)]
    percent = max(known) / 100 - min(known) / 100 or 1.0
    zero = abs(min(known)) / percent
    return [
        None if each is None else (round(zero + min(each, 0) / percent, 1), round(abs(each) / percent, 1))
        for each in amounts
    ]


def _ids(entries: list[Entry]) -> Iterator[str]:
    seen: Counter[int] = Counter()
    for identity, *_ in entries:
        number = hash(_SALT + show(identity)) & 0xFFFFFFFF
        seen[number] += 1
        yield f"{number:x}.{seen[number]}"
