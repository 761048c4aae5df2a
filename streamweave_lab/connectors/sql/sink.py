"""TableSink: the settings that SQLiteTable and PostgresTable share, and their checks."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from typing import TYPE_CHECKING, Any, Literal, cast

from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.driver.after_commit import AfterCommit
from streamweave_lab.connector_base.driver.handover import handed_over, states_of_writers
from streamweave_lab.connector_base.json_values import with_types
from streamweave_lab.connector_base.output_paths import check_mode_and_limits
from streamweave_lab.connectors.sql.statements import key_columns
from streamweave_lab.errors import GraphError, NoEventTimeError, StateError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.changes.edges import ChangeFeed, KeyFields, TakesChanges
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.items.stopping import each_item
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.newest.rule import Newest, NewestRule

if TYPE_CHECKING:
    from streamweave_lab.connectors.sql.destination import TableDestination


class TableSink(DestinationSink, TakesChanges):
    """A sink that writes a database table. `columns` may be None, and `key` names the key columns.

    Raises: GraphError if `mode` is unknown, `columns` is empty, or a name in `key` is not in `columns`.
    """

    _can_undo = True  # it can delete rows that it has written, with the writer that `_undoable` returns
    _takes_partial_changes = True
    _ignored_older = 0

    def __init__(
        self,
        name: str,
        table: str,
        columns: Sequence[str] | Mapping[str, str] | None,
        key: str | Sequence[str] | None,
        mode: Literal["new", "append", "replace"] | None,
        newest: Newest = "arrival",
        delete: Callable[[Any], object] | str | None = None,
        keep_deletes: int = 1_000_000,
    ) -> None:
        super().__init__(name)
        self.table = table
        self.columns = None if columns is None else with_types(columns)  # SQL types by name; "" for none
        self.key = key_columns(key)
        self.mode = mode or ("append" if self.key else "new")
        check_mode_and_limits(self, self.mode)
        self._given_mode = self.mode  # a `SinkHandover` sets `mode` to "append"
        self._is_mode_chosen = mode is not None
        self._newest_rule = NewestRule.of(self, newest, delete, keep_deletes)
        if not (self.key or self._newest_rule.is_plain):
            raise GraphError(f"{self!r}: newest= and delete= work by key; name its columns with key=")
        if self.columns == {}:
            raise GraphError(f"{self!r}: columns must name at least one column")
        if self.columns and (unknown := [each for each in self.key if each not in self.columns]):
            raise GraphError(f"{self!r}: key {unknown[0]!r} is not one of the columns {', '.join(self.columns)}")

    @property
    def _feed(self) -> ChangeFeed | None:
        """The changes that the sink gets; None for plain items."""
        return self._incoming_changes.get("in")

    @property
    def _has_key(self) -> bool:
        """Whether rows replace each other. `key` is empty all the same if only a source's server knows it."""
        return bool(self.key or self._incoming_changes)

    @property
    def _deletes_rows(self) -> bool:
        return self._newest_rule.delete is not None or bool(self._incoming_changes)

    def _table_facts(self) -> Facts:
        facts = Facts(reads=(), replaces_by=self.key, by_arrival=bool(self.key) and not self._incoming_changes)
        return self._newest_rule.added_to(facts, lambda: self._ignored_older)

    def _for_changes(self) -> Node:
        feed = self._incoming_changes["in"]
        if not self._newest_rule.is_plain:
            raise GraphError(
                f"{self!r} gets the changes of {feed.origin}, which say when a row is replaced or deleted; leave out "
                f"newest= and delete=. To hide rows, draw a sw.Filter behind the Table"
            )
        if feed.ask_key is None:
            self.key = self._key_for(feed, feed.key, GraphError)
        if not self._is_mode_chosen:
            self.mode = self._given_mode = "append"
        return self

    def _key_of_table(self) -> tuple[str, ...]:
        """Return the key's columns. The first call may wait for the server of a source. Raises: StateError."""
        feed = self._feed
        return self._key_for(feed, feed.key_fields(), StateError) if feed and feed.ask_key else self.key

    def _key_for(self, feed: ChangeFeed, fields: KeyFields, error: type[Exception]) -> tuple[str, ...]:
        """Return the key's columns for changes whose own key has these `fields`. Raises: `error`."""
        if not (key := self.key or fields):
            why, remedy = "their key is unknown", 'name the columns that identify a row, as in key="id"'
            if fields is not None:
                why, remedy = "they have no key", 'add one, as with sw.Assign("keyed", id=1), and give it key="id"'
            raise error(f"{self!r} cannot find the rows that {feed.origin} changes, because {why} here; {remedy}")
        if fields and not feed.is_whole and set(key) != set(fields):
            raise error(
                f"{self!r} cannot have the key {', '.join(key)}, because {feed.origin} knows a changed row only by "
                f'{", ".join(fields)}; leave out key=, or draw sw.Table("now") before {self.name}'
            )
        if self.columns and (unknown := [each for each in key if each not in self.columns]):
            raise error(f"{self!r}: the changes of {feed.origin} have the key {unknown[0]!r}; add it to columns=")
        return key

    def opened(self) -> None:
        """Make the destination."""
        if not self._is_restarting:
            self._ignored_older = 0
        super().opened()

    def on_batch(self, port: str, batch: Batch) -> None:
        """Turn the items into rows. Those for which that fails leave by the port `error`."""
        if self._newest_rule.by_time and batch.times is None:
            for item in each_item(self, batch.items, None):
                self.reject(item, NoEventTimeError(self.name))
        else:
            super().on_batch(port, batch)

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a checkpoint."""
        if self._placement is None and not self._is_restarting and isinstance(self._driver, AfterCommit):
            # The table may have counted later rows of the saved writer, and would skip as many. So a new one goes on.
            state = handed_over(self, {0: state}, (), (), ())[0]
        super().restore(state)
        if self._incoming_changes:  # the next change may omit values, so it cannot show the columns
            for saved in states_of_writers(state):
                if layout := saved.get("layout") or with_types(saved.get("columns") or ()):
                    cast("TableDestination[Any]", self._driver._destination).restore(Pending("", True, 0, [], layout))

    def _needs_commits(self, *, has_store: bool) -> bool:
        """Return whether rows wait for a checkpoint. Changes must: after a crash, others may come in their place."""
        return (has_store and bool(self._incoming_changes)) or super()._needs_commits(has_store=has_store)

    def _can_resume(self) -> bool:
        """Return whether the sink's run has a store. Outside a run, the caller may keep its snapshots."""
        return self._link is None or self._link.has_store

    def _give_up_gone_rows(self, state: Mapping[str, Any]) -> None:
        """Let a writer on a shard go on in the table as it is. For a mark, `go_back` does that."""
        if "first" in state:
            with closing(cast("TableDestination[Any]", self.destination())) as destination:
                destination.give_up_gone_rows(Pending(**state))

    def _removes_rows(self) -> bool:
        """Return whether going back takes something back: rows without a key, or the times or versions of keys."""
        return not self._has_key or self._newest_rule.compares

    def _adds_rows(self) -> bool:
        """Return whether a run that is not resumed adds its rows to those of an earlier one."""
        return self.mode == "append" and not self._has_key
