"""Changes: apply rows to a keyed table by the sink's `newest` and `delete`. `operators/newest/rule.py` has the rule.

With either option, a row of the sink is a *change*: the list `[cells of the key, event time, cells of all columns]`.
The last is None for a deletion.

The user's table gets no extra column. A separate *times table* has the event time of each key, also of a deleted
one, and changes in the same transactions. It has the same types of keys, so the database decides which keys are equal.
Its column `seen` has the text of the row's own time columns, in a form that no session's settings change. If that is
missing or differs, another program has written the row, and its time is read from those columns.

Before that text, a run with a store puts a *stamp*; see `horizons.py`. When it goes back to a checkpoint, the times
with later stamps become minus infinity, so that the items that come again count, whatever their times are now.

With a version, a change has its exact text in the place of the time, and so has the further column `exact` of the times
table. Its column `time` then has the version's rank, by which old marks are forgotten. For the holders of
`feed_rows.py`, only `exact` counts. Each use has a table of its own name, so that their values are never compared.

In statements, `t` is the user's table, `times` the times table, and `given` some rows that begin with a key.
"""
# ruff: noqa: S608 - every name in a statement is a constant or quoted

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import compress, count
from math import inf, nextafter
from operator import itemgetter
from string import digits
from typing import TYPE_CHECKING, Any, Generic, TypeVar
from zlib import crc32

from streamweave_lab.connectors.sql.exact_texts import PARSERS, rank_of, value_in
from streamweave_lab.connectors.sql.feed_rows import plain_changes
from streamweave_lab.connectors.sql.horizons import HORIZONS, STAMP_LENGTH, Horizons, is_stamped_since
from streamweave_lab.connectors.sql.statements import listed, on_conflict, quote
from streamweave_lab.graph.fields.picking import names_of
from streamweave_lab.operators.newest.order_watch import ARRIVAL_ORDER, time_field_of
from streamweave_lab.operators.newest.rule import FUTURE_TIME, UNKNOWN_TIME, UNKNOWN_VERSION, future_warning
from streamweave_lab.state.stores.database import Database

if TYPE_CHECKING:
    from streamweave_lab.connectors.sql.destination import Insert, Row, TableDestination

D = TypeVar("D", bound=Database)

_TWO_SPELLINGS = "two rows have keys that only the database takes for equal"
"""After such an error, the destination writes the rows in smaller parts."""


def is_change(row: Row) -> bool:
    """Return whether a row is a change. No cell of a plain row is a list."""
    return type(row[0]) is list


class Changes(ABC, Generic[D]):
    """The keys and times of one table. All methods work in the open transaction of `db`."""

    def __init__(self, destination: TableDestination[D], name: str) -> None:
        self._destination = destination
        self._rule = destination.sink._newest_rule
        self._key = destination.key
        self.has_holders = bool(destination._feed_rows and destination._feed_rows.has_holders)
        self._has_exact_texts = self.has_holders or self._rule.version is not None
        self.has_times_table = self._has_exact_texts or self._rule.by_time
        self._numbered = [f"column{number}" for number in range(1, len(self._key) + 1)]
        """The names of the key's columns in `given` and in the times table."""
        use = [self._rule.version_name or "the holders"] if self._has_exact_texts else []
        checksum = crc32("\n".join((name, *self._key, *use)).encode())  # it comes first, as PostgreSQL cuts long names
        self.times_name = f"_streamweave_times_{checksum:08x}_{name}"
        self._name = name
        self._field = None if self._has_exact_texts else time_field_of(destination.sink)
        self._columns: Mapping[str, str] = {}
        """The SQL types of the user's table; empty if it does not exist."""
        self._exact_types: Sequence[Collection[type]] = [()] * len(self._key)
        """For each column of the key: the types whose different values are known to be different keys there."""
        self._horizons = Horizons(self.times_name, self._rule.keep_deletes)
        self.stamp = ""
        """The stamp for the next changes."""
        self._has_warned = False
        self._has_warned_of_future = False

    def prepare(self, db: D, types: Mapping[str, str] | None) -> Insert:
        """Create the tables, and return how to write changes. Without `types`, only deletions can be written."""
        self._lock(db)
        self._columns = self._columns_of(db, self._name)
        if self._was_emptied(db):
            self.forget(db)
        insert = self._destination.prepare_table(db, types) if types else None
        self._columns = self._columns or self._columns_of(db, self._name)
        if self.has_times_table:
            is_found = self._horizons.table and self._horizons.times == self._times
            if not (is_found and self._columns_of(db, HORIZONS)):  # finding them takes four statements
                self._find_horizons(db, make=True)
            self._prepare_times(db)
        return partial(self._apply, db, insert)

    def _was_emptied(self, db: D) -> bool:
        """Return whether the table has no row although it should, because it was dropped or truncated."""
        if self._columns and db.execute(f"SELECT 1 FROM {self._table} LIMIT 1").fetchall():
            return False
        if not self._columns_of(db, self.times_name):
            return False
        return bool(db.execute(f"SELECT 1 FROM {self._times} WHERE deleted = 0 LIMIT 1").fetchall())

    def forget(self, db: D) -> None:
        """Forget all times and deletions, because the table begins anew."""
        if self._find_horizons(db, rights="SELECT, DELETE"):
            self._horizons.forget(db)
            self._remove_times(db)

    def go_back(self, db: D, stamp: str) -> None:
        """Take back the times that were recorded with this stamp, and with later ones of its writer."""
        if not (self._rule.compares and self._columns_of(db, self.times_name) and self._find_horizons(db)):
            return
        self._lock(db)
        is_later = is_stamped_since(stamp, "seen")
        has_later_times = bool(db.execute(f"SELECT 1 FROM {self._times} WHERE {is_later} LIMIT 1").fetchall())
        if has_later_times:  # a mark gets the 2, so that it is not forgotten as the oldest
            reset = "time = ?, deleted = CASE deleted WHEN 0 THEN 0 ELSE 2 END"
            db.execute(f"UPDATE {self._times} SET {reset} WHERE {is_later}", (-inf,))
        self._horizons.go_back(db, stamp, has_later_times=has_later_times)

    def _find_horizons(self, db: D, **how: Any) -> bool:
        self._horizons.table = self._destination._bookkeeping(db, HORIZONS, **how)
        self._horizons.times = self._times
        return bool(self._horizons.table)

    def check_field(self, cells: Row, time: float) -> None:
        """Stop reading times from the table if a new row shows that its columns do not have them."""
        if self._field and self._field.of(self._destination.item(cells)) != time:
            self._field = None

    def has_later_rows(self, db: D, rows: list[Row]) -> bool:
        """Return whether the time columns show that one of these plain rows is older than the table's."""
        if (field := self._field) is None:
            return False
        self._columns = self._columns_of(db, self._name)
        given: list[Row] = [(*self._destination.key_cells(row), index) for index, row in enumerate(rows)]
        columns = ", ".join(f"t.{quote(name)}" for name in field.names)
        select = f"SELECT {self._after_key(1, 'BIGINT')}, {columns} FROM"
        for index, *values in self._query(
            db, select, given, f"JOIN {self._table} AS t ON {self._match('t', self._key)}"
        ):
            stored = field.of(dict(zip(field.names, values, strict=True)))
            new = field.of(self._destination.item(rows[index]))
            if stored is not None and new is not None and new + 0.5 < stored:  # a column may round to seconds
                return True
        return False

    def _apply(self, db: D, insert: Insert | None, first: int, changes: list[Row]) -> None:
        """Leave the table as if each change had come alone. Raises: ValueError if one is too old to judge."""
        given = len(changes)
        are_exact = not self._destination._feed_rows and self._are_keys_exact(changes)
        # Other keys are told apart by their texts, because 1 and 1.0 differ in a column of text.
        identify = tuple if are_exact else repr
        if self._destination._feed_rows:
            changes = plain_changes(self, db, changes)
        elif self._rule.compares:
            horizon = self._horizons.read(db, self.stamp)
            changes = self._counting(db, changes, horizon, identify)
        places = dict(zip(map(identify, map(itemgetter(0), changes)), count()))
        last = [*map(changes.__getitem__, sorted(places.values()))]
        self._delete(db, [key for key, _, cells in changes if cells is None])
        deleted = [key for key, _, cells in last if cells is None]
        if insert and (rows := [cells for _, _, cells in last if cells is not None]):
            insert(first, rows)
            if given > 1 and not are_exact and self._delete(db, deleted):  # one change may respell its own key
                raise ValueError(_TWO_SPELLINGS)
        if self.has_holders:
            self._delete_from(db, self._times, self._numbered, deleted)
            self._record(db, [(*key, 0.0, 0, holders) for key, holders, cells in last if cells is not None])
        elif self._rule.compares:
            line_of = _line_of_time if self._rule.by_time else _line_of_version
            self._record(db, [(*key, *line_of(time, cells is None)) for key, time, cells in last], are_exact)
            self._horizons.forget_old_marks(db, len(deleted), horizon)
            self._destination.sink._ignored_older += given - len(changes)

    def _are_keys_exact(self, changes: list[Row]) -> bool:
        """Return whether the database is known to tell these keys apart as Python does. That spares two checks."""
        columns = zip(*map(itemgetter(0), changes), strict=True)
        kinds = [set(map(type, column)) for column in columns]
        return all(len(own) == 1 and own.pop() in exact for own, exact in zip(kinds, self._exact_types, strict=True))

    def _delete(self, db: D, keys: list[Row]) -> bool:
        """Delete the rows with these keys, and return whether there were any."""
        return bool(self._columns) and self._delete_from(db, self._table, self._key, keys)

    def _delete_from(self, db: D, table: str, names: Sequence[str], keys: list[Row]) -> bool:
        delete = f"DELETE FROM {table} WHERE ({listed(names)}) IN (SELECT {listed(self._numbered)} FROM"
        return bool(self._query(db, delete, keys, ") RETURNING 1"))

    def delete_all(self, db: D) -> None:
        """Delete all rows, as a change has asked."""
        if self._columns:
            db.execute(f"DELETE FROM {self._table}")

    def warn_of_shared_key(self) -> None:
        """Warn once that many changing rows have one key."""
        if not self._has_warned:
            self._has_warned = True
            self._destination.warn(
                f"many rows have the same {', '.join(self._key)}, and {self._destination.where} shows only the last "
                f"of them; give key= columns that are unique, or draw a sw.Reduce with that key before the sink",
                "sink.key_shared",
            )

    def stored_cells(self, db: D, keys: Mapping[str, Row]) -> dict[str, Row]:
        """Return the cells that would write the rows of these keys again, under the same names as the `keys`."""
        if not (self._columns and (names := self._destination.types)):
            return {}
        return self._look_up(db, map(self._cell_of, names), self._table, self._key, keys)

    def stored_holders(self, db: D, keys: Mapping[str, Row]) -> dict[str, str]:
        """Return the text of the holders of these keys, in the same way."""
        return {
            name: text for name, (text,) in self._look_up(db, ["t.exact"], self._times, self._numbered, keys).items()
        }

    def _look_up(
        self, db: D, columns: Iterable[str], table: str, key_names: Sequence[str], keys: Mapping[str, Row]
    ) -> dict[str, Row]:
        select = f"SELECT {self._after_key(1, 'BIGINT')}, {', '.join(columns)} FROM"
        given: list[Row] = [(*key, index) for index, key in enumerate(keys.values())]
        found = self._query(db, select, given, f"JOIN {table} AS t ON {self._match('t', key_names)}")
        names = [*keys]
        return {names[index]: values for index, *values in found}

    def _counting(self, db: D, changes: list[Row], horizon: float, identify: Callable[[Row], object]) -> list[Row]:
        """Return the changes that are not older than what their key has by then."""
        identities = [*map(identify, map(itemgetter(0), changes))]
        # Only repeated keys and those in doubt need a look. What the others have is earlier than all their changes.
        known: dict[object, Any] = {key: -inf for key, times in Counter(identities).items() if times > 1}
        known.update((identities[index], time) for index, time in self._times_in_doubt(db, changes, horizon))
        counts = [True] * len(changes)
        for index in compress(count(), map(known.__contains__, identities)):
            identity, (_, time, cells) = identities[index], changes[index]
            if self._rule.version:
                time = value_in(time)
                counts[index] = self._version_counts(time, known[identity], horizon, deletes=cells is None)
            else:
                counts[index] = self._rule.counts(time, known[identity], horizon, deletes=cells is None)
            if counts[index]:
                known[identity] = time
            elif self._rule.by_time:
                self._warn_if_future(time, known[identity])
        return [*compress(changes, counts)]

    def _warn_if_future(self, time: float, known: float | None) -> None:
        if not self._has_warned_of_future and (warning := future_warning(time, known)):
            self._has_warned_of_future = True
            self._destination.warn(f"{self._destination.where}: {warning}", FUTURE_TIME)

    def _version_counts(self, version: Any, known: Any, horizon: float, *, deletes: bool) -> bool:
        """Return whether a version is new enough. Raises: ValueError, which refuses only its own row."""
        if known is None and (rank := rank_of(version)) is not None:
            version = nextafter(rank, -inf)  # an equal rank may be that of an earlier version
        elif known is None:
            return True
        try:
            return self._rule.counts(version, known, horizon, deletes=deletes)
        except TypeError as error:
            raise ValueError(str(error)) from None

    def _times_in_doubt(self, db: D, changes: list[Row], horizon: float) -> Iterator[tuple[int, Any]]:
        """Yield the index of each change that may be too old, and the time or version of its key; None if it has none.

        The database leaves out the changes that are plainly later than the horizon and than what their key has.
        """
        names = self._time_columns()
        has_row = f"t.{quote(self._key[0])} IS NOT NULL" if self._columns else "FALSE"
        seen = f"substr(times.seen, CASE substr(times.seen, 1, 1) WHEN '@' THEN {STAMP_LENGTH + 1} ELSE 1 END)"
        has_seen = self._is_unchanged(names, seen)
        exact = "times.exact" if self._rule.version else "NULL"
        columns = [self._after_key(1, "BIGINT"), f"times.time, {exact}, times.deleted", has_row, has_seen]
        select = f"SELECT {', '.join([*columns, *(f't.{quote(name)}' for name in names)])} FROM"
        joins = f"LEFT JOIN {self._times} AS times ON {self._match('times', self._numbered)} {self._join_table()}"
        new_rank = self._after_key(2, "DOUBLE PRECISION")
        is_later = f"times.time < {new_rank}"
        ranks: Iterable[float] = map(itemgetter(1), changes)
        if self._rule.version:  # ranks decide only between a whole number and another number
            is_later += f" AND substr(times.exact, 1, 1) IN {tuple(digits)}"
            ranks = (float(text) if text.isdigit() else -inf for _, text, _ in changes)
        cases = f"WHEN {new_rank} IS NULL THEN FALSE WHEN {has_row} THEN {has_seen} AND {is_later}"
        in_doubt = f"{joins} WHERE (CASE {cases} WHEN times.deleted > 0 THEN {is_later} ELSE TRUE END) IS NOT TRUE"
        numbered = enumerate(zip(changes, ranks, strict=True))
        given: list[Row] = [(*change[0], index, rank if rank > horizon else None) for index, (change, rank) in numbered]
        for index, rank, text, is_deleted, is_there, is_ours, *values in self._query(db, select, given, in_doubt):
            time = rank if text is None or rank == -inf else value_in(text)
            if is_there and not is_ours and rank != -inf:
                yield index, self._time_in(dict(zip(names, values, strict=True)), time, changes[index])
            else:
                yield index, time if is_there or is_deleted else None

    def _time_in(self, row: dict[str, Any], recorded: Any, change: Row) -> Any:
        """Return the time or version of a row that another program may have written."""
        field = self._field
        if self._rule.version and row:
            with suppress(ValueError, ArithmeticError):  # a column may have any value
                return _in_type_of(value_in(change[1]), self._rule.version_of(row))
        if field and (time := field.of(row)) is not None:
            return time
        if recorded is None and not self._has_warned:
            self._has_warned = True
            unknown = UNKNOWN_VERSION if self._rule.version else UNKNOWN_TIME
            self._destination.warn(f"{self._destination.where}: {unknown}", ARRIVAL_ORDER)
        return -inf if recorded is None else recorded

    def _record(self, db: D, times: list[Row], are_exact: bool = False) -> None:
        """Store rows of a key, its time, whether it is deleted, and its exact text if the table has those."""
        keys = ", ".join(f"given.{name}" for name in self._numbered)
        values = f"{self._after_key(1, 'DOUBLE PRECISION')}, {self._after_key(2, 'INTEGER')}"
        seen = self._seen(self._time_columns())
        if self.stamp:
            seen = f"'{self.stamp}' || coalesce({seen}, '')"
        exact = {"exact": self._after_key(3, "TEXT")} if self._has_exact_texts else {}
        insert = f"INSERT INTO {self._times} SELECT {', '.join([keys, values, seen, *exact.values()])} FROM"
        replace = on_conflict(("time", "deleted", "seen", *exact), self._numbered)
        returning = "" if are_exact else f" RETURNING {listed(self._numbered)}"
        stored = self._query(db, insert, times, f"{self._join_table()} WHERE TRUE{replace}{returning}")
        if len(set(map(repr, stored))) < len(stored):
            raise ValueError(_TWO_SPELLINGS)

    # --- Pieces of SQL ---

    @property
    def _table(self) -> str:
        return self._sql_name(self._name)

    @property
    def _times(self) -> str:
        return self._sql_name(self.times_name)

    def _times_columns(self, key_types: Sequence[str]) -> str:
        """Return the definition of the times table."""
        keys = ", ".join(f"{name} {sql_type}" for name, sql_type in zip(self._numbered, key_types, strict=True))
        others = "time DOUBLE PRECISION NOT NULL, deleted INTEGER NOT NULL, seen TEXT"
        others += ", exact TEXT" if self._has_exact_texts else ""
        return f"{keys}, {others}, PRIMARY KEY ({listed(self._numbered)})"

    def _time_columns(self) -> Sequence[str]:
        names = self._field.names if self._field else names_of(self._rule.version) or ()
        return names if self._columns.keys() >= set(names) else ()

    def _seen(self, names: Sequence[str]) -> str:
        return joined_texts(map(self._text_of, names))

    def _after_key(self, place: int, sql_type: str) -> str:
        return f"CAST(given.column{len(self._key) + place} AS {sql_type})"

    def _match(self, alias: str, names: Sequence[str]) -> str:
        pairs = zip(names, self._numbered, strict=True)
        return " AND ".join(f"{alias}.{quote(name)} = given.{numbered}" for name, numbered in pairs)

    def _join_table(self) -> str:
        return f"LEFT JOIN {self._table} AS t ON {self._match('t', self._key)}" if self._columns else ""

    # --- What differs between databases ---

    def _lock(self, db: D) -> None:
        """Wait for other runs that change this table, unless the transaction excludes them already."""

    def _sql_name(self, table: str) -> str:
        """Return the SQL name of a table in the sink's schema."""
        return quote(table)

    def _text_of(self, name: str) -> str:
        """Return SQL for the text of a column of `t`, which is the same in all sessions."""
        return plain_text(name)

    def _cell_of(self, name: str) -> str:
        """Return SQL for a cell that writes the value in a column of `t` again."""
        return f"t.{quote(name)}"

    def _is_unchanged(self, names: Sequence[str], seen: str) -> str:
        """Return SQL for: these columns of `t` have the values whose text is `seen`."""
        return f"{self._seen(names)} = {seen}"

    @abstractmethod
    def _columns_of(self, db: D, table: str) -> dict[str, str]:
        """Return the SQL type of each column of such a table; nothing if it does not exist."""

    @abstractmethod
    def _prepare_times(self, db: D) -> None:
        """Create the times table, with an index of its marks, unless it exists. Set `_exact_types`."""

    @abstractmethod
    def _remove_times(self, db: D) -> None:
        """Empty or drop the times table, if it exists."""

    @abstractmethod
    def _query(self, db: D, before: str, given: list[Row], after: str) -> list[Any]:
        """Return the result of a statement that has the table `given` between two texts."""


def _line_of_time(time: float, deletes: bool) -> Row:
    return time, int(deletes)


def _line_of_version(text: str, deletes: bool) -> Row:
    """Return what `_record` stores of a version. Without a rank, a mark gets the 2, and is never forgotten."""
    rank = float(int(text)) if text.isdigit() else rank_of(value_in(text))  # the first is only quicker
    return (0.0, 2 * deletes, text) if rank is None else (rank, int(deletes), text)


def _in_type_of(version: Any, stored: Any) -> Any:
    """Return a version from the user's table in the type of another, if the table has made a text of it."""
    if type(version) is type(stored) is tuple:
        return tuple(map(_in_type_of, version, stored))
    parse = int if type(version) is int else PARSERS.get(type(version).__name__)
    return parse(stored) if parse and type(stored) is str else stored


def plain_text(name: str) -> str:
    """Return SQL for the text of a column of `t`, as the session writes it."""
    return f"CAST(t.{quote(name)} AS TEXT)"


def joined_texts(texts: Iterable[str]) -> str:
    """Return SQL for these texts with spaces between them, or for NULL if there are none."""
    joined = " || ' ' || ".join(texts)
    return f"({joined or 'CAST(NULL AS TEXT)'})"
