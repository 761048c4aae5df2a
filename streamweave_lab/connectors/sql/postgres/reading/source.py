"""Postgres: the source that reads a table of PostgreSQL once, or copies it and then follows its log.

This class checks the arguments, declares the facts, and words the events. A `TableReader` or a `TableFollower` talks to
the server in a thread, and calls the methods here whose names begin with `_note`. The table is the only split.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.checks import check_choice
from streamweave_lab.connector_base.server import ServerArgument
from streamweave_lab.connector_base.splits.reader import SplitReader
from streamweave_lab.connectors.messages.source import MessageSource
from streamweave_lab.connectors.sql.postgres.reading.server import PostgresServer
from streamweave_lab.errors import GapError, GraphError, ServerError
from streamweave_lab.graph.changes.edges import ChangeFeed
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import show

if TYPE_CHECKING:
    from streamweave_lab.connectors.sql.postgres.reading.catalog import Shape
    from streamweave_lab.connectors.sql.postgres.reading.slots import SlotState

_CONFIRM_WITHIN = 60.0
"""After so many seconds without a checkpoint, the source asks for one, so that the server can forget its log."""
_COPY_AGAIN = 'give on_gap="copy" to delete all rows behind it and copy the table again'


@dataclass
class _Learned:
    """What a running copy of the source has found out. The drawn node has the same object, and is asked for the key."""

    server: PostgresServer | None = None
    key: tuple[str, ...] | None = None
    columns: tuple[str, ...] = ()


class Postgres(MessageSource[Any, PostgresServer]):
    """Reads the rows of a PostgreSQL table, and with `follow=True` all its later changes. Needs the extra `postgres`.

        c.Postgres("orders", url, "shop.orders", follow=True) >> sw.Table("now")

    `server` is a URL, a `PostgresServer`, or a function that finds one in the configuration. `table` may begin with a
    schema. `key` states the primary key, and is checked. It is needed only on workers, if the URL is configured.

    **Without `follow`** each row of the table or view is a dict, as of one moment. After an interruption the source
    goes on behind the last primary key, with the rows as they are then. Without such a key it goes on only if the rows
    that it has read are unchanged.

    **With `follow`** each item is a `RowChange`, and only a `Table`, a `Latest` or a SQL table may come next. These
    equal the table once it rests, also after crashes. A TRUNCATE deletes all their rows. A run that does not resume
    copies the table again, and deletes nothing that an earlier run has written. The source needs `wal_level = logical`,
    a role with REPLICATION, and a primary key. It names what is missing, with the statement that helps. Generated
    columns, and those that are added later, are left out with a warning.

    **On the server** it makes a publication for the table, unless `publication` names yours, and a replication slot.
    Without a store, the slot ends with its connection. With a store it stays, and **the server keeps its log until
    the graph resumes**, or until `drop_slot` is called. A new start with the same store replaces the slot.

    **A gap** is a change that the log does not give: the slot is lost; a column is dropped, renamed or converted; the
    table is made again; or a partition is dropped, truncated, or attached with rows. A gap fails the run. No log is
    kept for a savepoint or an older checkpoint, so a return to it is refused once the slot has moved on. With
    `on_gap="copy"` the source instead deletes all rows as a TRUNCATE does, and copies the table again.

    **Values** are numbers, Decimals, bytes, UUIDs, dates, times (in UTC), timedeltas, decoded JSON, and lists of these.
    Other types, and bytes in a list, are text. A value that these cannot hold stays PostgreSQL's text, with a warning,
    so that a replica equals its source: an infinite date, an interval with months, an array that does not begin at 1,
    and JSON that is only a string or null, or has a number with more digits than a float. Spellings are not kept: 10.50
    in JSON is 10.5, and 36 hours are a day and a half. The log does not show that a value of an enum was renamed.

    Raises: GraphError for an invalid argument; MissingExtraError. The run fails with ServerError or GapError.
    """

    guarantee = "effectively once"

    _server_type = PostgresServer
    _can_be_bounded = True
    _has_several = False
    _is_copying = True
    _retained: int | None = None
    _retained_limit: int | None = None

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        table: str,
        *,
        follow: bool = False,
        key: str | Sequence[str] | None = None,
        publication: str | None = None,
        on_gap: Literal["fail", "copy"] = "fail",
        config: type[Config] | None = None,
        time: Callable[[Any], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration | None = None,
    ) -> None:
        with needing("Postgres", "postgres"):
            import psycopg  # noqa: F401 - only to say at once that it is missing
        super().__init__(name, server, config=config, time=time, zone=zone, lag=lag)
        check_choice(self, "on_gap", on_gap, ("fail", "copy"))
        if not _is_name(table):
            raise GraphError(f'{self!r}: table must be a name such as "shop.orders", not {show(table)}')
        if publication is not None and not _is_name(publication):
            raise GraphError(f"{self!r}: publication must be a name, not {show(publication)}")
        fields = tuple(key) if isinstance(key, list | tuple) else (key,)
        if key is not None and not (fields and all(map(_is_name, fields))):
            raise GraphError(f"{self!r}: key must name the columns of the primary key, not {show(key)}")
        if not follow and (publication or on_gap == "copy"):
            raise GraphError(f"{self!r}: publication= and on_gap= are for the log; add follow=True")
        if follow and time is not None:
            raise GraphError(f"{self!r}: changes have no event time; put a SetTime behind a Table and a ChangeLog")
        self.table = table
        self.follow = follow
        self.key: tuple[Any, ...] | None = None if key is None else fields
        self.publication = publication
        self.on_gap: Any = on_gap
        self._learned = _Learned()

    def __streamweave_facts__(self) -> Facts:
        facts = Facts(is_live=True, field_names=lambda: self._learned.columns)
        if not self.follow:
            return facts
        return facts._replace(
            changes=ChangeFeed(
                self.name, self.key, None if self.key else self._ask_key, is_whole=False, ask_types=self._ask_types
            ),
            remedy_for_gap=_COPY_AGAIN if self.on_gap == "fail" else "",
            counters={
                "retained_log_bytes": lambda: self._retained,
                "retained_log_limit_bytes": lambda: self._retained_limit,
                "is_copying": lambda: self._is_copying,
            },
        )

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved position its meaning."""
        return {"table": self.table, "follow": self.follow}

    def drop_slot(self, slot: str | None = None, *, config: Config | None = None) -> list[str]:
        """Drop the slot that a run with a store has left, so that the server frees its log. That run cannot resume.

        Name the `slot` if the table has several. The source's own publication goes with the last of them. `config` is
        needed if the URL is in it. Return the names of what was dropped.

        Raises: AwayError if a run reads the slot, or the server is away; ServerError.
        """
        from streamweave_lab.connectors.sql.postgres.reading import catalog, connection, slots  # they need the extra

        picks = callable(self._server) and config is not None
        server = self._as_server(self._server(config)) if picks else self.server  # type: ignore[operator]
        with connection.explaining_errors(server), closing(connection.connect(server)) as db:
            return slots.drop_with_publication(db, catalog.find_table(db, self.table), slot)

    def _ask_key(self) -> tuple[str, ...]:
        """Return the columns of the primary key. This works on the drawn node, and in any process."""
        from streamweave_lab.connectors.sql.postgres.reading import catalog, connection  # they need the extra

        if key := self._learned.key:
            return key
        if (server := self._server_now or self._learned.server) is None:
            raise ServerError(
                f"{self!r} has its URL in the configuration, so its primary key cannot be looked up here; state it, "
                f'as in key="id"'
            )
        with connection.explaining_errors(server), closing(connection.connect(server)) as db:
            table = catalog.describe(db, server, self.table)
        if not table.shape.key:
            statement = f"ALTER TABLE {table.target.sql} ADD PRIMARY KEY (its identifying columns)"
            raise ServerError(f"{self!r} cannot follow a table without a primary key: {statement}")
        self._learned.key = tuple(table.shape.key)
        return self._learned.key

    def _ask_types(self) -> dict[str, str]:
        """Return the type of each column, such as "int4" or "array text"; nothing if the server is not known here."""
        from streamweave_lab.connectors.sql.postgres.reading import catalog, connection

        if (server := self._server_now or self._learned.server) is None:
            return {}
        with connection.explaining_errors(server), closing(connection.connect(server)) as db:
            table = catalog.describe(db, server, self.table, publication="")
            names = list(table.shape.columns)
            return dict(zip(names, table.types(db, names), strict=True))

    # --- In a run ---

    def splits(self) -> list[str]:
        """Return the name of the only split (a part of a source with its own position), the table."""
        return [self.table]

    def reader(self) -> SplitReader:
        """Return a reader with connections of its own."""
        from streamweave_lab.connectors.sql.postgres.reading import follower, reader  # they need the extra

        return follower.TableFollower(self) if self.follow else reader.TableReader(self)

    def opened(self) -> None:
        """Begin without a connection."""
        self._learned.key = None  # the table may have changed since the last run
        self._earlier_slot = self._saved_slot = self._slot = self._made_publication = ""
        """The slot of a run that is not resumed, that in the last checkpoint, and that on the server."""
        self._durable_lsn = 0
        self._committed_at = SYSTEM_CLOCK.now()
        self._told: set[str] = set()
        super().opened()

    def configure(self, config: Config) -> None:
        """Pick the server for the next connection from a new configuration. Raises: ConfigError."""
        super().configure(config)
        self._learned.server = self._server_now

    def committed(self, state: dict[str, Any]) -> None:
        """Confirm the position of a durable checkpoint to the server."""
        if position := _position_in(state):
            if position["lsn"] and not self._saved_slot:  # the run resumes, and may end before the server answers
                self._slot = position["slot"]
            self._saved_slot, self._durable_lsn = position["slot"], position["lsn"]
        self._committed_at = SYSTEM_CLOCK.now()
        super().committed(state)

    def closed(self) -> None:
        """Close the reader, and say what stays on the server."""
        was_open = self._steps is not None
        super().closed()
        if was_open and self._keeps_slot and self._slot:
            kept = f"the slot {self._slot} stays on {self.server}, which keeps its log until the graph resumes"
            self.tell("source.slot_kept", f"{self.name}: {kept}; if it never will, {self._how_to_drop()}", "warning")
        elif was_open and self._made_publication:
            self._note_publication(self._made_publication)

    def _needs_commits(self, *, has_store: bool) -> bool:
        return self.follow and has_store

    def _follow_earlier_runs(self, states: Iterator[Any]) -> None:
        """Find the slot of the run that this one does not resume."""
        positions = filter(None, map(_position_in, states))
        self._earlier_slot = next((each["slot"] for each in positions if each.get("slot")), "")

    def _goes_far_back(self) -> bool:
        """Return whether an older checkpoint brings the items back. The server forgets the log that is confirmed."""
        return not self.follow

    def _why_no_hand_over(self) -> str:
        return "its slot ends with a run that has no store; give both runs the same store=" if self.follow else ""

    def _take_totals(self, totals: dict[str, int]) -> None:
        """Take the backlog, which is unknown if the reader has not named it."""
        if not totals and (place := self._places.get(self.table)):
            place.note_backlog(None)
        super()._take_totals(totals)

    def _note_gap(self, sentence: str) -> None:
        if self.on_gap == "copy":
            self.tell("source.gap", f"{self.name}: {sentence}; all rows are deleted and copied again", "warning")
            return
        copying = f", or {_COPY_AGAIN}" if self.follow else ""
        raise GapError(f"{self!r}: {sentence}; start without resume={copying}")

    # --- For the reader, in its thread ---

    @property
    def _keeps_slot(self) -> bool:
        """Whether a later run may resume this one."""
        return self._link is not None and self._link.has_store and not self._link.is_temporary

    def _may_create(self, slot: str) -> bool:
        """Return whether a slot could be found again after a crash."""
        return not self._keeps_slot or slot == self._saved_slot

    def _note_table(self, shape: Shape) -> None:
        self._learned.key = self._learned.key or tuple(shape.key)
        self._learned.columns = tuple(shape.columns)

    def _note_publication(self, name: str) -> None:
        self._made_publication = name
        stays = f"it stays on {self.server}, and holds no log; when no graph follows the table, DROP PUBLICATION {name}"
        self.tell("source.publication_made", f"{self.name} has published {self.table} as {name}; {stays}")

    def _note_slot(self, slot: str, publication: str, unused: list[str]) -> None:
        """Announce a slot that is being made, and the table's other slots that nobody reads."""
        self._slot = slot
        if self._keeps_slot:
            made = f"{self.name} makes the slot {slot} on {self.server}, for the publication {publication}"
            self.tell("source.slot_made", f"{made}; when no run will resume, {self._how_to_drop()}")
        for name in unused:
            kept = f"nobody reads the slot {name} of {self.table} now, and {self.server} keeps its log for it"
            remedy = f"if its graph will never resume, run SELECT pg_drop_replication_slot('{name}')"
            self.tell("source.slot_kept", f"{self.name}: {kept}; {remedy}", "warning")

    def _how_to_drop(self) -> str:
        publication = "" if self.publication else f", and after the last slot DROP PUBLICATION {self._slot[:-13]}"
        return f"call the source's drop_slot(), or run SELECT pg_drop_replication_slot('{self._slot}'){publication}"

    def _note_retained(self, slot: str, state: SlotState | None) -> None:
        if state is None:
            self._slot, self._retained = "", None
            return
        self._slot, self._retained_limit = slot, state.limit
        self._retained = None if state.kept_from is None else max(0, state.log_end - state.kept_from)

    def _note_unconfirmed(self) -> None:
        """Ask for a checkpoint if the last is long ago. Other tables fill the log also while this one is quiet."""
        if SYSTEM_CLOCK.now() >= self._committed_at + _CONFIRM_WITHIN:
            self._committed_at = SYSTEM_CLOCK.now()
            self.ask_for_checkpoint()

    def _note_left_out(self, column: str, why: str) -> None:
        self._warn_once("source.column_left_out", f"the rows lack the column {column!r} of {self.table}, which {why}")

    def _note_text(self, column: str) -> None:
        problem = f"the column {column!r} of {self.table} has a value that Python's type cannot hold"
        self._warn_once("source.value_kept_as_text", f"{problem}; such values stay text")

    def _warn_once(self, event: str, sentence: str) -> None:
        if sentence not in self._told:
            self._told.add(sentence)
            self.tell(event, f"{self.name}: {sentence}", "warning")


def _is_name(value: object) -> bool:
    return isinstance(value, str) and bool(value) and "\0" not in value


def _position_in(snapshot: dict[str, Any]) -> dict[str, Any] | None:
    """Return the position in a snapshot. That of an earlier run may be of another table, or another kind of source."""
    positions = (place[0] for place in (snapshot.get("splits") or {}).values())
    return next((each for each in positions if isinstance(each, dict) and "lsn" in each), None)
