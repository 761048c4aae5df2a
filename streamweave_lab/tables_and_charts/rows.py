"""Read one page of table rows from a node of a run. The live table in Jupyter and GET /table both call `read_page`.

These nodes have rows: `Collect` (a list of items), `Latest` (the last item of each key), `TopK` (the best items of each
key), `Count` (one number), and any node that keeps state by key (`shows_state_views`). The run goes on in another
thread, so nothing here changes a node or locks it. The sinks are read through the `contents` of their facts,
which may still be None while the run starts.

A node's `NodeOrigin` has the rules for showing its items: `redact`, the user's function that hides private data
(`show_item` if there is none), and `secrets.hide`, which masks configured secrets in a text. If `origin.remote` is set,
the node is in another process, which is asked over HTTP.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import asdict, dataclass
from heapq import nlargest, nsmallest
from itertools import islice
from operator import itemgetter
from secrets import token_hex
from typing import Any, NamedTuple, TypedDict

from msgspec import convert

from streamweave_lab.graph.changes.edges import changes_into
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.items.redaction import redact_error, redact_item, show_item
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.contents.dataframes import shows_state_views
from streamweave_lab.operators.contents.facts import Shown
from streamweave_lab.operators.contents.slices import slices_of
from streamweave_lab.operators.contents.state_views import StateView, count_rows, rows_of
from streamweave_lab.operators.contents.tabular import ROWS, NodeOrigin
from streamweave_lab.tables_and_charts.cells import (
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

_CHECKED_ROWS = 500
"""How many rows at each end of a node the arguments of a query are checked against."""


@dataclass(frozen=True)
class Query:
    """Which rows to show, and how. Without `sort` the rows are in the node's own order."""

    sort: str | None = None
    descending: bool = False
    bars: str | None = None
    """The column whose numbers are also drawn as bars."""
    rows: int = ROWS
    start: int = 0
    """How many rows are skipped before the page."""


class Column(TypedDict):
    """A column, and whether all its values on this page are numbers."""

    name: str
    numbers: bool


class TableRow(TypedDict):
    """One row. Its `id` stays the same when its values or its place change."""

    id: str
    place: int
    """The row number that is shown, from 1."""
    cells: list[str]
    exact: list[str | None]
    """For each cell that shows a rounded number, the exact one; None for the others."""
    bar: tuple[float, float] | None
    """Where the bar begins and how long it is, in percent."""


class Page(TypedDict):
    """The rows that are shown at one time, ready for JSON."""

    columns: list[Column]
    rows: list[TableRow]
    total: int
    note: str


Entry = tuple[Any, Any, Any, int | None]
"""A row before it is split into columns: (identity, key, item, rank in a TopK). Key and rank may be None.

It is a plain tuple, because a named one would take longer to make than to sort.
"""
_ITEM = 2
"""The index of the item in an Entry."""


def read_page(node: Any, origin: NodeOrigin, query: Query) -> Page:
    """Return the rows that `query` asks for. Only sorting looks at all items, and it keeps only the best of them."""
    if origin.remote is not None:
        page = convert(origin.remote.ask("/table", asdict(query)), Page)
        page["note"] = origin.remote.noted(page["note"])  # adds that the run has ended or restarted, if so
        return page
    read_values, hide = reader_of(node, origin), origin.secrets.hide
    total = row_count(node)
    if query.sort is None:
        chosen = list(islice(entries_of(node, backwards=query.descending, start=query.start), query.rows))
    else:
        chosen = _sorted_entries(node, origin, query, query.sort)
    if _has_key_among_fields(node) and "key" not in (query.sort, query.bars):
        chosen = [(identity, None, item, rank) for identity, _, item, rank in chosen]
    records = [read_values(entry) for entry in chosen]
    names = _shown_column_names(records, query)
    columns = {name: [record.get(name) for record in records] for name in names[:MOST_COLUMNS]}
    cell_columns = [_format_cells(column, hide) for column in columns.values()]
    bars = _bars([None if query.bars is None else record.get(query.bars) for record in records])
    backwards = query.sort is None and query.descending
    rows = [
        TableRow(
            id=identity,
            place=total - query.start - index if backwards else query.start + index + 1,
            cells=[column[index].text for column in cell_columns],
            exact=[column[index].exact for column in cell_columns],
            bar=bars[index],
        )
        for index, identity in enumerate(_ids(chosen))
    ]
    heads = [Column(name=text_of(name, hide), numbers=_are_numbers(column)) for name, column in columns.items()]
    note = f"Only the first {MOST_COLUMNS} columns are shown." if len(names) > MOST_COLUMNS else ""
    if not total and shows_state_views(node):
        note = "The table has what the node holds now. Results that it has sent are in the nodes after it."
    if problem := hide(_misfit(records, query)):
        note = problem
    return Page(columns=heads, rows=rows, total=total, note=note)


def _has_key_among_fields(node: Any) -> bool:
    """Return whether a node keeps changing rows, and no function of its own makes their keys."""
    facts = facts_of(node)
    return facts.keeps == "latest" and bool(facts.changes or changes_into(node)) and not facts.functions


def _sorted_entries(node: Any, origin: NodeOrigin, query: Query, column: str) -> list[Entry]:
    """Return the entries of the page when all rows are sorted by `column`."""
    entries, end = entries_of(node), query.start + query.rows
    first_n = nlargest if query.descending else nsmallest
    # `order_of` gives pairs that begin with 0 or 1, or None. So rows without a value come last in both directions.
    missing = (-1, 0) if query.descending else (2, 0)
    if origin.redact is show_item and column not in ("key", "rank"):  # the item need not be split, which is faster
        best = first_n(end, entries, key=lambda entry: order_of(value_of(entry[_ITEM], column)) or missing)
    else:
        read_values = reader_of(node, origin)
        best = first_n(end, entries, key=lambda entry: order_of(read_values(entry).get(column)) or missing)
    return best[query.start :]


def misfit(node: Any, origin: NodeOrigin, query: Query) -> str:
    """Return why `sort` or `bars` names no suitable column in the first and last rows, or "" if both are fine."""
    if query.sort is None and query.bars is None:
        return ""
    if origin.remote is not None:
        return origin.remote.misfit({"table": asdict(query)})
    sample = [*islice(entries_of(node), _CHECKED_ROWS), *islice(entries_of(node, backwards=True), _CHECKED_ROWS)]
    return origin.secrets.hide(_misfit(list(map(reader_of(node, origin), sample)), query))


def _misfit(records: list[Values], query: Query) -> str:
    """Return why `sort` or `bars` names no suitable column of these rows, or "" if both are fine."""
    names = list(dict.fromkeys(name for record in records for name in record))
    for option, name in (("sort", query.sort), ("bars", query.bars)):
        if names and name is not None and name not in names:
            return f"{option}={name!r} is not a column of these rows; choose one of {show(names, 600)}"
    drawn = [] if query.bars is None else [each[query.bars] for each in records if each.get(query.bars) is not None]
    if drawn and not any(map(is_number, drawn)):
        return f"bars={query.bars!r} has no numbers; choose a column of numbers"
    return ""


def row_count(node: Any) -> int:
    """Return how many rows a node has. A node that is still opening has none."""
    facts = facts_of(node)
    if facts.keeps in ("all", "latest", "failures"):
        return len(facts.contents() or ())
    if facts.keeps == "best":
        return sum(len(items) for _key, (_scores, items) in _pairs(facts.contents() or {}, backwards=False))
    if shows_state_views(node):
        return count_rows(node)
    return 1  # a Count


def entries_of(node: Any, *, backwards: bool = False, start: int = 0) -> Iterator[Entry]:
    """Return the rows from `start` on. They are read a few at a time, so that the run's thread never waits long."""
    if shows_state_views(node):
        shown = Shown(node.name, node._table_origin.redact)  # redacts keys and values
        return (_keyed_entry(shown, *row) for row in islice(rows_of(node, backwards=backwards), start, None))
    in_order: Any = reversed if backwards else iter
    entries: Iterable[Entry]
    facts = facts_of(node)
    if facts.keeps == "all":
        items = facts.contents() or []
        indexes = range(len(items))[:: -1 if backwards else 1][start:]  # so that the rows before are not made
        return ((index, None, items[index], None) for index in indexes)
    if facts.keeps == "latest":
        entries = ((key, key, item, None) for key, item in _pairs(facts.contents() or {}, backwards))
    elif facts.keeps == "failures":
        entries = ((number, None, item, None) for number, item in _pairs(facts.contents() or {}, backwards))
    elif facts.keeps == "best":
        rankings = _pairs(facts.contents() or {}, backwards)
        entries = (entry for key, best in rankings for entry in in_order(_ranked_entries(key, *best)))
    else:
        entries = [(None, None, facts.contents() or 0, None)]
    return islice(entries, start, None)


def _pairs(by_key: dict[Any, Any], backwards: bool) -> Iterator[tuple[Any, Any]]:
    """Return the keys and values of a dict that the run may change meanwhile."""
    return (pair for pairs in slices_of(by_key, backwards=backwards) for pair in pairs)


def _keyed_entry(shown: Shown, view: StateView, key: Any, stored: Any) -> Entry:
    """Return a row of a keyed node. Its item has all its columns, already redacted."""
    held = view.describe(stored)
    row: Values = {"key": shown.key(key)}
    if held.window:
        row["start"], row["end"] = map(EventTime, held.window)
    identity = key, row.get("start")
    for name, value in values_of(shown.value(held.value)).items():
        is_hidden = isinstance(value, BaseException) and not shown.is_open  # open: the graph has no `redact`
        column = f"{name}_" if name in row else name  # a field may itself be called key, start or end
        row[column] = redact_error(shown.redact, value) if is_hidden else value
    return identity, None, row, None


def _ranked_entries(key: Any, scores: tuple[Any, ...], items: tuple[Any, ...]) -> list[Entry]:
    """Return the rows of one key of a TopK, the best first. Without keys, the row number is the rank."""
    pairs = enumerate(zip(scores[::-1], items[::-1], strict=True), 1)
    return [((key, score), key, item, None if key is None else rank) for rank, (score, item) in pairs]


def reader_of(node: Any, origin: NodeOrigin) -> Callable[[Entry], Values]:
    """Return the function that gives the values of a row, as far as the graph's `redact` allows."""
    if facts_of(node).keeps == "count":
        return lambda entry: {"count": entry[_ITEM]}
    if shows_state_views(node):
        return itemgetter(_ITEM)
    redact, port = origin.redact, f"{node.name}.in"

    def read(entry: Entry) -> Values:
        _, key, item, rank = entry
        if redact is show_item:
            values = values_of(item)
        else:
            key = None  # it was computed from the unredacted item, so it is not shown
            values = values_of(redact_item(redact, port, item))
        if rank is not None:
            values = {"rank": rank, **values}
        return values if key is None else {"key": key, **values}

    return read


def _shown_column_names(records: list[Values], query: Query) -> list[str]:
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


class _TableCell(NamedTuple):
    text: str
    exact: str | None = None
    """The number with all its digits, if `text` has it rounded."""


def _format_cells(column: list[Any], hide: Callable[[str], str]) -> list[_TableCell]:
    cells: list[_TableCell] = []
    for value, short in zip(column, rounded(column), strict=True):
        text = text_of(value, hide)
        # The last test finds a number that is a secret: it was masked, and must not be shown rounded either.
        if short is None or short == text or text != text_of(value, hide=str):
            cells.append(_TableCell(text))
        else:
            cells.append(_TableCell(short, exact=text))
    return cells


def _bars(column: list[Any]) -> list[tuple[float, float] | None]:
    """Return the left edge and length of each bar, in percent. Bars grow from zero, negative ones to the left."""
    amounts = [amount(value) for value in column]
    known = [0.0, *(each for each in amounts if each is not None)]
    one_percent = max(known) / 100 - min(known) / 100  # divided first, so that huge numbers do not overflow
    if not one_percent:
        one_percent = 1.0
    zero = abs(min(known)) / one_percent
    return [
        None if each is None else (round(zero + min(each, 0) / one_percent, 1), round(abs(each) / one_percent, 1))
        for each in amounts
    ]


def _ids(entries: list[Entry]) -> Iterator[str]:
    """Yield a hash of the identity of each row, with a counter that tells equal hashes apart."""
    seen: Counter[int] = Counter()
    for identity, *_ in entries:
        number = hash(_SALT + show(identity)) & 0xFFFFFFFF
        seen[number] += 1
        yield f"{number:x}.{seen[number]}"
