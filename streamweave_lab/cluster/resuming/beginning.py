"""A run on workers begins from the last commits of its shards, or from a state that is moved first."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.cluster.moving import UnsettledError, layout_of
from streamweave_lab.cluster.plan.spread import DEFAULT_SHARDS, SpreadPlan
from streamweave_lab.cluster.resuming import backups, staging
from streamweave_lab.cluster.resuming.finding import Wish, find, outline, present_log
from streamweave_lab.cluster.resuming.trial import try_nodes
from streamweave_lab.cluster.resuming.upgrade import Upgrade, check_nodes, upgraded
from streamweave_lab.cluster.resuming.whole_state import copy_present, delete_copy
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.config.model import Config
from streamweave_lab.engine.resuming.going_back import Effect, WayBack
from streamweave_lab.engine.resuming.resume import config_differs
from streamweave_lab.engine.starting.begin_sinks import left_behind
from streamweave_lab.graph.graph import Graph
from streamweave_lab.state.savepoint_returns import note_return
from streamweave_lab.state.savepoints import LEFT_BEHIND
from streamweave_lab.state.store import Store
from streamweave_lab.state.stores.database import Database


class Beginning:
    """The steps of a start that use the store. Each blocks, may be repeated, and raises StateError.

    Nothing that a later resume depends on changes before `begin`. `shards` is the number that was asked for, if any.
    """

    def __init__(
        self, log: ShardLog, resume: Wish, shards: int | None, *, allow_changed: bool = False, is_kept: bool = True
    ) -> None:
        self.log, self.resume, self._shards, self._allow_changed = log, resume, shards, allow_changed
        self.is_kept = is_kept
        """Whether the store outlives the run."""
        self.told = ""
        """Where the run continues from, in words; "" if it begins anew."""
        self._continues = self._is_staged = False
        self._way_back: WayBack | None = None
        self._effects: tuple[Effect, ...] = ()
        self._damaged: tuple[str, ...] = ()

    def shards_for(self, graph: Graph) -> int:
        """Return among how many shards to divide the run. Refuse a graph with other nodes, unless that is allowed."""
        head = outline(self.log.store, graph.name, self.resume)
        if head is not None:
            told = f"savepoint {self.resume!r}" if isinstance(self.resume, str) else "its saved state"
            check_nodes(head.layout, graph, told, allow_changed=self._allow_changed)
        return self._shards or (head and head.shards) or DEFAULT_SHARDS

    def fits(self, plan: SpreadPlan) -> bool:
        """Return whether each shard can continue from its last commit, so that nothing has to be read here."""
        if self.resume is not True or present_log(self.log.store, self.log.graph) is None:
            return False
        head = outline(self.log.store, self.log.graph, True)
        return head is not None and (head.shards, head.layout) == (plan.shards, layout_of(plan))

    def try_out(self, plan: SpreadPlan, config: Config | None, is_on_workers_machine: bool) -> None:
        """Raise what the start would, as far as that is known while an earlier run still works."""
        with suppress(UnsettledError):
            upgrade = self._upgrade(plan)
            state = None if upgrade is None else upgrade.after
            try_nodes(plan, state, config, is_on_workers_machine=is_on_workers_machine)

    def keep_in_place(self) -> None:
        """Have the shards open their last commits."""
        staging.stage(self.log, None)
        self._continues, self.told = True, "from their last commits"

    def move(self, plan: SpreadPlan) -> None:
        """Read the state to resume from, if there is one, and have the shards open what `plan` makes of it."""
        upgrade = moved_at_rest(self.log.store, plan.graph, plan, self.resume, allow_changed=self._allow_changed)
        self._is_staged = upgrade is not None
        staging.stage(self.log, None if upgrade is None else upgrade.encoded())
        if upgrade is not None:
            self.told, self._way_back, self._effects = upgrade.told, upgrade.way_back, upgrade.effects
            self._damaged = upgrade.before.passed_over

    def leave_behind(self, graph: Graph) -> str:
        """If the run begins anew and may have been meant to resume, keep the state of the shards. Return a warning."""
        warning = "" if self.resume else left_behind(graph, self.log.newest())
        if not warning or present_log(self.log.store, graph.name) is None:
            return warning
        with self.log.store.transaction() as db:
            if not self.log.commits_in(db):
                return warning
            delete_copy(self.log, db, LEFT_BEHIND)
            copy_present(self.log, db, LEFT_BEHIND, as_savepoint=True)
        return f"{warning}; to go back, start again with resume={LEFT_BEHIND!r}"

    def warnings(self) -> Iterator[tuple[str, str, str, str | None]]:
        """Yield the name, message, level and node of each event that must come before anything is changed."""
        if self._damaged:
            yield "checkpoint.damaged", "; ".join(self._damaged), "warning", None
        yield from self._way_back.events() if self._way_back else ()
        yield from ((each.event, each.sentence, "warning", each.node) for each in self._effects)

    def begin(self, plan: SpreadPlan, run: int, config_version: int) -> None:
        """Switch the store to the new run, in one transaction."""
        if (record := self.log.record()) is None or record.run < run:  # else only an answer was lost
            self.log.begin(plan, self._continues, config_version, self._switch)
        if (way := self._way_back) is not None and not way.is_noted:
            note_return(self.log.store, way.name, way.savepoint, SYSTEM_CLOCK.wall())

    def differs(self, config: Config | None) -> str:
        """Return how the configuration differs from that of the state; "" if it does not. Call this after `begin`."""
        last = self.log.description()
        return "" if last is None else config_differs(last, config)

    def clean_up(self) -> None:
        """Remove what a start that failed has prepared."""
        if self._is_staged:
            staging.stage(self.log, None)

    def _switch(self, db: Database) -> None:
        if not self._continues:
            backups.forget(self.log, db)
        if self._is_staged:
            staging.switch(self.log, db)
        backups.keep(self.log, db)

    def _upgrade(self, plan: SpreadPlan) -> Upgrade | None:
        return upgrade_for(self.log.store, plan.graph, plan, self.resume, allow_changed=self._allow_changed)


def upgrade_for(
    store: Store | None, graph: Graph, plan: SpreadPlan | None, resume: Wish, *, allow_changed: bool
) -> Upgrade | None:
    """Return what a run would continue from; None if it would begin anew. This changes nothing. Raises: StateError."""
    state = find(store, graph.name, resume)
    return None if state is None else upgraded(store, state, graph, plan, allow_changed=allow_changed)


def moved_at_rest(
    store: Store | None, graph: Graph, plan: SpreadPlan | None, resume: Wish, *, allow_changed: bool
) -> Upgrade | None:
    """As `upgrade_for`, for a run that has the lease: afterwards no shard of an earlier run commits.

    Such shards go on working when their coordinator has died. A state that is refused leaves them alone.
    """
    log = present_log(store, graph.name) if resume else None
    commits = log and log.commits()
    upgrade = upgrade_for(store, graph, plan, resume, allow_changed=allow_changed)
    if upgrade is not None and log is not None and (record := log.record()) is not None:
        log.end(record.run)
        if log.commits() != commits:
            return upgrade_for(store, graph, plan, resume, allow_changed=allow_changed)
    return upgrade
