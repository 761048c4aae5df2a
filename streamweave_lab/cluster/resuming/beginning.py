"""The steps of a start on workers that use the store. The coordinator, which starts the workers, calls them in threads.

A graph on workers runs as several shards, which are copies that each handle some of the keys; a `SpreadPlan` says which
nodes run on which. The steps come in this order:

1. `shards_for` chooses the number of shards, and `try_out` finds errors while an earlier run may still work.
2. If the stored state `fits` the plan, `keep_in_place` lets each shard open its last commit. Otherwise `move` converts
   the state and stages it: it is stored next to the current one, for the shards to open.
3. When all shards have opened their nodes, `leave_behind` and `warnings` say what the start will give up.
4. `begin` switches the store to the new run in one transaction. A start that fails before calls `clean_up`.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

from streamweave_lab.cluster.plan.spread import DEFAULT_SHARDS, SpreadPlan
from streamweave_lab.cluster.resuming import backups, staging
from streamweave_lab.cluster.resuming.copies import copy_current, delete_copy
from streamweave_lab.cluster.resuming.finding import find
from streamweave_lab.cluster.resuming.moving import UnsettledError, layout_of
from streamweave_lab.cluster.resuming.shard_state import current_shard_log, find_head
from streamweave_lab.cluster.resuming.trial import try_nodes
from streamweave_lab.cluster.resuming.upgrade import prepare_upgrade, take_over_state
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.config.model import Config
from streamweave_lab.engine.reconfigure.lasting import CarriedConfig, carry
from streamweave_lab.engine.resuming.edits.changed_config import config_differs
from streamweave_lab.engine.resuming.edits.changed_nodes import compare_nodes
from streamweave_lab.engine.resuming.going_back import ResumeEffect, WayBack
from streamweave_lab.engine.resuming.resume import ResumeChoice
from streamweave_lab.engine.resuming.trials.asking import NOT_ASKED, note_forgotten
from streamweave_lab.engine.starting.begin_sinks import fresh_start_warning
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.savepoint_returns import note_return
from streamweave_lab.state.savepoints import LEFT_BEHIND
from streamweave_lab.state.store import Checkpoint
from streamweave_lab.state.stores.database import Database


class Beginning:
    """The steps of one start. Each blocks, may be repeated, and raises StateError.

    Nothing that a later resume depends on changes before `begin`. `log` gives access to the shards' tables in the
    store. `resume` is True for the newest state, or names a savepoint or checkpoint; False begins anew. `shards` is the
    number that the user has asked for, if any, and `config` the configuration that the start states.
    """

    def __init__(
        self,
        log: ShardLog,
        resume: ResumeChoice,
        shards: int | None,
        *,
        config: Config | None = None,
        allow_changed: bool = False,
        is_kept: bool = True,
    ) -> None:
        self.log = log
        self.resume = resume
        self.asked_shards = shards
        self.config = config
        self._moved: Checkpoint | None = None
        """The first checkpoint of the state that `move` has read, without its nodes."""
        self._allow_changed = allow_changed
        self.is_kept = is_kept
        """Whether the store outlives the run. Without a store of the user's, the run has a temporary one."""
        self.description = ""
        """Where the run continues from, in words; "" if it begins anew."""
        self._continues_in_place = False
        self._is_staged = False
        self._way_back: WayBack | None = None
        """Set if the run goes back to a savepoint."""
        self._effects: tuple[ResumeEffect, ...] = ()
        """Warnings about single nodes, such as a sink that may write rows twice."""
        self._answers = NOT_ASKED
        """What the sources have said of their items, if rows may have been written after the state."""
        self._damaged: tuple[str, ...] = ()
        """A sentence for each newer state that was skipped because it is damaged."""

    def again(self) -> Beginning:
        """Return the same start, with none of its steps done."""
        return Beginning(
            self.log,
            self.resume,
            self.asked_shards,
            config=self.config,
            allow_changed=self._allow_changed,
            is_kept=self.is_kept,
        )

    def shards_for(self, graph: Graph) -> int:
        """Return among how many shards to divide the run. Refuse a graph whose changed nodes need `allow_changed`."""
        head = find_head(self.log.store, graph.name, self.resume)  # how the saved state is divided, if there is one
        saved_shards = 0
        if head is not None:
            must_check = not self._allow_changed and graph.nodes.keys() != set(head.nodes)
            if must_check and (state := find(self.log.store, graph.name, self.resume)) is not None:
                label = f"savepoint {self.resume!r}" if isinstance(self.resume, str) else "its saved state"
                compare_nodes(state, graph).check(f"{graph.name}: {label}", allow_changed=False)
            saved_shards = head.shards
        return self.asked_shards or saved_shards or DEFAULT_SHARDS

    def try_out(self, plan: SpreadPlan, config: Config | None, is_on_workers_machine: bool) -> None:
        """Raise the errors that the start would raise, as far as they can be found while an earlier run still works."""
        store = self.log.store
        # UnsettledError says that items are on their way between shards. The earlier run may still finish them.
        with suppress(UnsettledError):
            state = find(store, plan.graph.name, self.resume)
            converted = None
            if state is not None:
                upgrade = prepare_upgrade(
                    store, state, plan.graph, plan, allow_changed=self._allow_changed, config=config
                )
                converted = upgrade.after
            try_nodes(plan, converted, config, is_on_workers_machine=is_on_workers_machine)

    def fits(self, plan: SpreadPlan) -> bool:
        """Return whether each shard can continue from its last commit, so that nothing has to be read here."""
        # `current_shard_log` is None unless the newest state was saved by shards.
        if self.resume is not True or current_shard_log(self.log.store, self.log.graph) is None:
            return False
        head = find_head(self.log.store, self.log.graph, resume=True)
        return head is not None and head.shards == plan.shards and head.layout == layout_of(plan)

    def keep_in_place(self) -> None:
        """Have the shards open their last commits."""
        staging.stage(self.log, None)  # None removes whatever was staged before
        self._continues_in_place = True
        self.description = "from their last commits"

    def move(self, plan: SpreadPlan) -> None:
        """Read the state to resume from, if there is one, convert it for `plan`, and stage it for the shards."""
        store = self.log.store
        state = find(store, plan.graph.name, self.resume)
        if state is None:
            self._is_staged = False
            staging.stage(self.log, None)
            return
        config = carry(state.first, plan.graph, self.config).config
        upgrade = take_over_state(
            store, self.resume, state, plan.graph, plan, allow_changed=self._allow_changed, config=config
        )
        self._is_staged = True
        self._moved = replace(state.first, nodes={})
        staging.stage(self.log, upgrade.encoded())
        self.description = upgrade.description
        self._way_back = upgrade.way_back
        self._effects = upgrade.effects
        if upgrade.way_back is not None or upgrade.effects or not state.is_final:
            self._answers = upgrade.answers
        self._damaged = upgrade.before.passed_over

    def carried(self, graph: Graph) -> CarriedConfig:
        """Return the configuration with the values that last from the earlier run.

        Before `keep_in_place` or `move` this is a forecast, from the last commits of shards alone.
        """
        checkpoint = self._moved
        if checkpoint is None and self.resume is True and current_shard_log(self.log.store, graph.name) is not None:
            checkpoint = self.log.description()
        return carry(checkpoint, graph, self.config)

    def leave_behind(self, graph: Graph) -> str:
        """Return a warning if the run begins anew and may have been meant to resume; otherwise "".

        In that case, the state of the earlier shards is kept as a savepoint.
        """
        if self.resume:
            return ""
        warning = fresh_start_warning(graph, self.log.newest())  # "" if no earlier state is worth a warning
        if not warning or current_shard_log(self.log.store, graph.name) is None:
            return warning
        with self.log.store.transaction() as db:
            if not self.log.commits_in(db):
                return warning
            delete_copy(self.log, db, LEFT_BEHIND)
            copy_current(self.log, db, LEFT_BEHIND, as_savepoint=True)
        return f"{warning}; to go back, start again with resume={LEFT_BEHIND!r}"

    def warnings(self) -> Iterator[tuple[str, str, str, str | None]]:
        """Yield the name, message, level and node of each event that the run must report before `begin`."""
        if self._damaged:
            yield "checkpoint.damaged", "; ".join(self._damaged), "warning", None
        if self._way_back is not None:
            yield from self._way_back.events()
        for effect in self._effects:
            yield effect.event, effect.sentence, "warning", effect.node

    def begin(self, plan: SpreadPlan, run: int, config_version: int) -> None:
        """Switch the store to the new run, which has the number `run`, in one transaction."""
        record = self.log.record()
        has_switched = record is not None and record.run >= run  # an earlier try did it, and its answer was lost
        if not has_switched:
            self.log.begin(plan, self._continues_in_place, config_version, self._switch_state)
        note_forgotten(self.log.store, self.log.graph, self._answers)
        way_back = self._way_back
        if way_back is not None and not way_back.is_noted:  # the store keeps a list of the returns to savepoints
            note_return(self.log.store, way_back.name, way_back.savepoint, SYSTEM_CLOCK.wall())

    def will_differ(self, graph: Graph, config: Config | None) -> bool:
        """Return whether `differs` is going to find anything. Call this before `begin`."""
        resumed = self._moved or (self.log.description() if self._continues_in_place else None)
        return resumed is not None and bool(config_differs(resumed, graph, config))

    def differs(self, graph: Graph, config: Config | None) -> str:
        """Return how the configuration differs from that of the state; "" if it does not. Call this after `begin`."""
        last_commit = self.log.description()  # a checkpoint without the state of its nodes
        return "" if last_commit is None else config_differs(last_commit, graph, config)

    def clean_up(self) -> None:
        """Remove the state that a start has staged before it failed."""
        if self._is_staged:
            staging.stage(self.log, None)

    def _switch_state(self, db: Database) -> None:
        """Make the staged state the current one, and back it up, inside the transaction of `begin`."""
        if not self._continues_in_place:
            backups.delete_all(self.log, db)
        if self._is_staged:
            staging.switch(self.log, db)
        backups.back_up(self.log, db)
