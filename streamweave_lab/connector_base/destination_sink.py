"""DestinationSink: the base of sinks that write each row once, on one event loop and on the shards of a cluster.

A subclass makes the `Destination`, which talks to the file, table or server. This class passes the engine's hooks on to
a *driver*, which buffers the rows, writes them and retries. There are three drivers:

- `AfterCommit` saves the rows in a checkpoint, and writes them when that is committed.
- `Staged` saves only the names of staged files in a checkpoint, and publishes the files when that is committed.
- `WriteAtOnce` writes them as they come. It is used without checkpoints, and for built-in sinks on one event loop that
  have an `Undoable`, with which a resumed run removes the rows from after its checkpoint.

A shard is a copy of the graph on a worker; its *epoch* rises whenever a worker takes it over. The mixin `Committing`
gives the sink `_link`, its connection to the run. `_placement` is None unless the sink is on a shard. If a run resumes
on other shards than before, a `SinkHandover` first finishes the work of the sink's earlier copies.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from copy import copy
from inspect import getattr_static
from os import PathLike
from threading import get_ident
from typing import Any, ClassVar, Self, cast

from streamweave_lab.connector_base.destination import Destination, Pending, check_methods, optional_method
from streamweave_lab.connector_base.driver.after_commit import AfterCommit
from streamweave_lab.connector_base.driver.at_once import WriteAtOnce
from streamweave_lab.connector_base.driver.common import Driver
from streamweave_lab.connector_base.driver.handover import MOVED, SinkHandover
from streamweave_lab.connector_base.driver.staged import Staged
from streamweave_lab.connector_base.undoable import Undoable
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.node import Sink
from streamweave_lab.graph.on_columns import as_rows
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.placement import Placement
from streamweave_lab.state.committing import Committing

OUTPUT = "place of rows"
"""The key in the marks of a sink's snapshot for the result of `_place_of_rows`."""
_FEWEST_IN_COLUMNS = 24
"""Fewer rows are encoded more quickly one by one."""


class DestinationSink(Sink[Any], Committing):
    """A sink that writes each row exactly once to a `Destination`. Define `destination`.

    The rows are saved in the next checkpoint, and written when that is durable. The sink asks for a checkpoint when
    rows have waited for about a second, or when many wait. In a run without a store they are written at once.

    The destination is used in a thread of its own. While it is locked or unreachable, the run waits and shows why.
    Rows that it refuses leave by the port `error`. With `timeout=`, a write that takes more seconds fails the run:
    nobody knows whether its rows are stored, and a resume writes those that are not.
    """

    guarantee = "effectively once"
    choosy = True  # the run asks `accepts` before each batch
    _can_time_out = True  # it accepts `timeout=`

    _can_undo: ClassVar[bool] = False
    """Whether this sink has an `Undoable`."""
    _stages_files = False
    """Whether its destination is a `StagedDestination`, which undoes rows by itself."""
    _may_lose_rows: ClassVar[bool] = False
    """Whether a failover may lose written rows. Each `write` or `sync` then looks for that, also after the last row."""
    _checks_each_start: ClassVar[bool] = False
    """Whether the destination's `check` is called in a resumed run too."""
    _driver: Driver
    _handover: SinkHandover | None = None
    _gets_rows_again = True
    """False if a source before it cannot send its items again after a crash. The engine sets it."""
    _is_restarting = False
    """True during a restart after an error: `restart_from`, `closed`, `opened`, `restore`. The driver is kept."""
    _stays_open: bool
    """Set with `_is_restarting`. It makes the next `closed` leave the driver open."""

    def destination(self) -> Destination:
        """Return a new destination for one run. Do not connect yet: do that in its `write`."""
        raise NotImplementedError(f"{self.kind} must define destination")

    def opened(self) -> None:
        """Make the destination. Nothing is written before all nodes of the run are open."""
        if self._is_restarting:
            self._driver.reopened()
            return
        self.holds = 0  # the number of items whose rows a stop would lose
        self._loop_thread_id = get_ident()
        self._handover = None
        self._driver = self._new_driver()
        self.wake_at(self.clock.now())  # the engine calls `woken` once the run has begun

    def accepts(self, port: str) -> bool:
        """Return whether there is room for more rows."""
        return self._driver.has_room

    def on_batch(self, port: str, batch: Batch) -> None:
        """Turn the items into rows. Those for which that fails leave by the port `error`."""
        self._driver.take(batch)

    def _take_columns(self, columns: Any, times: Any) -> None:
        """For subclasses that take columns: have the destination's `rows_of_columns` encode them. Raises: NeedsRows."""
        batch = Batch(columns, times)
        self._driver.take(as_rows(batch) if len(columns) < _FEWEST_IN_COLUMNS else batch)

    def woken(self, now: float) -> None:
        """Forget the rows that were written, reject those that were refused, and write the next."""
        if self._handover is not None:
            self._handover.reject()  # the rows of earlier copies of this sink that the destination has refused
        self._driver.woken(now)

    def snapshot(self) -> dict[str, Any]:
        """Return how much was written, or the rows that are not known to be."""
        if self._is_restarting:  # a restart keeps the driver, and needs nothing
            return {}
        state = self._driver.snapshot()
        return state if self._handover is None else self._handover.added_to(state)

    def make_durable(self) -> None:
        """Wait until the rows that were written before the last snapshot are on the disk."""
        self._driver.sync()

    def committed(self, state: Any) -> None:
        """Write the rows of a committed checkpoint. Calling this again does no harm."""
        self._driver.committed(state)

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a checkpoint. Later rows are removed once the run has started, if they will come again."""
        if self._is_restarting:
            self._is_restarting = False
        elif MOVED in state:
            self._take_over(state)
        else:
            self._driver.restore(state)

    def restart_from(self, kept: Any) -> Any:
        """Keep all rows and the destination: a restart only tries again what has failed."""
        self._is_restarting = True
        self._stays_open = True
        return self.snapshot()

    def finished(self) -> None:
        """Write the last rows."""
        self._driver.finish()

    def closed(self) -> None:
        """Release the destination."""
        if self._is_restarting and self._stays_open:
            self._stays_open = False
        else:
            self._driver.close()

    def tell(self, event: str, message: str, level: str = "info") -> None:
        """Report an event, as every node can. The destination may call this in its thread too."""
        if event == "sink.file_changed" and getattr(self, "_driver", None) and self._driver.has_explained_changes:
            return
        this_thread = get_ident()
        if getattr(self, "_loop_thread_id", this_thread) == this_thread:  # on the event loop, or not opened yet
            super().tell(event, message, level)
        else:
            self._driver.tell_later(event, message, level)

    def on_epoch(self, shard: int, epoch: int) -> Self:
        """Return this sink as it runs on a shard, where it writes rows after their checkpoint is committed."""
        on_shard = copy(self)
        all_shards = self._placement.shards if self._placement else frozenset()
        on_shard._placement = Placement(shard, all_shards, epoch)
        return on_shard

    def after_commit(self, state: Any) -> None:
        """Call `committed`. This is the former name of that method."""
        self.committed(state)

    def _new_driver(self) -> Driver:
        destination = self.destination()
        check_methods(self, destination)
        if self._stages_files:
            return Staged(self, destination)
        if self._needs_commits(has_store=self._link is not None and self._link.has_store):
            return AfterCommit(self, destination)
        return WriteAtOnce(self, destination, self._undoable(destination))

    def _take_over(self, state: dict[str, Any]) -> None:
        """Restore a state that has work left from other shards or an earlier run, under the key `MOVED`."""
        self._handover = SinkHandover(self, state[MOVED])
        if self._can_undo:  # the SinkHandover has set `mode` to "append", which a new destination must see
            self._driver.close()
            self._driver = self._new_driver()
        else:
            self._driver.follow_others()  # so that the destination is not prepared anew
        if own_state := {name: value for name, value in state.items() if name != MOVED}:
            self._driver.restore(own_state)

    # --- The built-in sinks override these. The engine asks them when it resumes or replaces a run. ---

    def _as_it_was_on(self, shard: int | None) -> Self:
        """Return a copy of this open sink as it ran on one of several shards; with None, as the only writer."""
        former = copy(self)
        former._placement = Placement(shard or 0, frozenset(), 0)  # the other shards and the epoch do not matter
        return former

    def _was_continued(self, writer: str) -> bool:
        """Return whether an earlier start, which then failed, has finished the work of this former writer already."""
        return False

    def _note_finishing(self, pending: Pending) -> None:
        """Note that this former writer is about to be ended, which may put it ahead of its last checkpoint."""

    def _is_being_finished(self, pending: Pending) -> bool:
        """Return whether an earlier start, which then failed, has called `_note_finishing`."""
        return False

    def _undoable(self, destination: Any) -> Undoable | None:
        """Return the Undoable through which this sink writes to `destination` on one event loop, if it has one."""
        return None

    def _check_before_replacing(self) -> None:
        """Raise FileExistsError or StateError if `mode` will refuse the output of the run that is to be replaced.

        This is called before that run is ended, in a thread, on a sink that is not open.
        """

    def _accepts_gone_rows(self) -> bool:
        """Return whether a resume counts rows that are gone as lost even without `allow_changed`."""
        return False

    def _give_up_gone_rows(self, state: Mapping[str, Any]) -> None:
        """Prepare the output for going on from `state`, although rows are gone. This may be repeated."""
        if self._stages_files:
            cast(Any, self.destination()).settle(state)

    def _replaces_old_rows(self) -> bool:
        """Return whether a run that is not resumed removes the rows of an earlier one."""
        return self._can_undo and str(getattr(self, "mode", "")).startswith("replace")

    def _place_of_rows(self) -> dict[str, Any]:
        """Return the sink's file, table, topic or stream as it was `given` and as it `real`ly is, and its `form`."""
        places = (getattr_static(self, name, None) for name in ("path", "table", "topic", "stream"))
        given = [str(place) for place in places if isinstance(place, str | PathLike)]
        return {"given": given, "real": given, "form": self.kind}

    def _adds_rows(self) -> bool:
        """Return whether a run that is not resumed adds its rows to those of an earlier one."""
        return True

    def _skips_rows(self) -> bool:
        """Return whether a resume from an older checkpoint skips as many rows as were written since."""
        return self._counts_rows() and not self._can_undo

    def _counts_rows(self) -> bool:
        """Return whether the destination remembers row numbers, and skips a row whose number it has stored."""
        return True

    def _cut_back(self, lengths: Mapping[str, Any]) -> None:
        """Cut files back to the lengths that an old release has saved in a savepoint. This may be repeated."""

    def _removes_rows(self) -> bool:
        """Return whether a resume on one loop removes the rows from after its checkpoint."""
        return self._can_undo and not facts_of(self).replaces_by

    def _can_write_anew(self) -> bool:
        """Return whether rows can be numbered from 0 again.

        They cannot if the destination has the method `layout`, which may place rows by their number.
        """
        try:
            return optional_method(copy(self).destination(), "layout") is None
        except user_failure():  # `destination` may need what `opened` prepares
            return False

    def _can_change_writer(self) -> bool:
        """Return whether a `SinkHandover` can replace the writer of a shard whose rows are ahead of its state."""
        has_own_state = users_hook(self, ("snapshot", "restore")) is not None
        return not has_own_state and (self._can_undo or self._can_write_anew())

    def _needs_commits(self, *, has_store: bool) -> bool:
        """Return whether rows must wait for the commit of a checkpoint. This chooses the driver."""
        is_on_shard = self._placement is not None
        return is_on_shard or self._stages_files or (has_store and not self._can_undo)

    def _is_commit_due(self) -> bool:
        """Return whether the destination needs a checkpoint although no row has come."""
        return self._driver.is_commit_due()

    def _may_pass(self, error: BaseException) -> bool:
        """Return whether an error is temporary, so that the run should try again."""
        return self._driver.may_pass(error)


def destination_sinks(nodes: Iterable[object]) -> list[DestinationSink]:
    """Return those of these nodes that write to a destination."""
    return [node for node in nodes if isinstance(node, DestinationSink)]
