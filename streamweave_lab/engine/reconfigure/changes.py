"""Change the configuration of a live run, watch whether the run does worse, and roll the change back if so.

The run's verbs that configure, tune, reload and roll back all end in `Changes`. Their requests take turns, and each
passes these steps on the run's event loop:

1. Make the new configuration from the present one, and refuse it as a whole if it is invalid or needs a restart.
2. Write it to the history as "proposed", and have a `ConfigTarget` bring it to the nodes, here or on workers.
3. Watch the run for `verify` seconds. If it does worse, apply the previous values again, as a new version.

A request that arrives during step 3 ends the watching early, unless it only repeats the change that is being watched.
Each gets a `Reloaded` report. On workers, some may refuse a version that others have taken; the target lists that in
`refusals()`, and the version is rolled back too.

A run that was started without a configuration can be tuned too. Its history is empty until the first request.

An *epoch* is the number of the barrier (a mark between the items) from which a version holds in the whole graph.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager
from contextvars import copy_context
from dataclasses import replace
from threading import Lock
from typing import Any, NamedTuple, Protocol

from streamweave_lab.config.diff import Change, Plan, plan, plan_change
from streamweave_lab.config.history import History, Outcome, Version, changed_secrets
from streamweave_lab.config.messages import field_of
from streamweave_lab.config.model import Config, NoSettings, files_of, has_same_fields
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.config.strict import Strict, verify_seconds
from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.engine.events.trends import TrendWatch
from streamweave_lab.engine.execution_parts import Reloads
from streamweave_lab.engine.lifecycle import Lifecycle, State
from streamweave_lab.engine.reconfigure.fitting import plan_for_graph, with_node_names
from streamweave_lab.engine.reconfigure.lasting import with_lasting_values
from streamweave_lab.engine.reconfigure.requests import ConfigRequest, request_rollback
from streamweave_lab.engine.reconfigure.saved_changes import SAVED_VERSIONS, SavedChanges, SavedConfig, facts_about
from streamweave_lab.engine.reconfigure.target import ConfigTarget, Proposal, RefusedProposal, why_not_now
from streamweave_lab.engine.reconfigure.unused_fields import describe_ineffective_changes
from streamweave_lab.engine.reconfigure.verify import HealthReading, WatchVerdict, baseline, regressions, setbacks
from streamweave_lab.engine.reports import Reloaded
from streamweave_lab.engine.timers import sleep_until
from streamweave_lab.errors import ConfigError, user_failure
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.actor import actor
from streamweave_lab.helpers.clock import Clock, VirtualClock
from streamweave_lab.helpers.showing import show_error
from streamweave_lab.status.document import EventStatus

_POLL_SECONDS = 0.25
_NO_CONFIGURATION = "it was started without a configuration; pass config= to start"


class RunParts(Protocol):
    """The parts of a run that a change reads and updates. A run on one loop and a run on workers both have them."""

    config: Config | None
    reloads: Reloads
    """The number of the present version, and counts of the changes so far."""
    lifecycle: Lifecycle
    events: Events
    trends: TrendWatch
    secrets: Secrets


class _Before(NamedTuple):
    """The run before a change: how it usually did, and the version to which it returns if it does worse."""

    health: HealthReading
    config: Config
    version: int


class Changes:
    """Changes the configuration of one run, one request after another. It keeps the history and the counters."""

    def __init__(self, graph: Graph, run: RunParts, target: ConfigTarget, clock: Clock) -> None:
        self._graph = graph
        self._run = run
        self._target = target
        self._clock = clock
        self.history = History()
        self._turn = asyncio.Lock()
        """Held while a request is applied and watched."""
        self._waiting = 0
        """How many requests wait for their turn."""
        self._expected: Config | None = None
        """The configuration that the run will have after all requests that are under way or waiting."""
        self._last_request: asyncio.Future[Reloaded] | None = None
        """The task of the last of these requests."""
        self._unjudged: _Before | None = None
        """The run before a change that was not watched to the end, because the next one was waiting."""
        self._drop_postponed_reload: Callable[[], None] = lambda: None
        """Drops the reload that was postponed until a pause ends, if there is one."""
        self._postponed_reload: asyncio.Future[Reloaded] | None = None
        """Kept here because the event loop refers to its tasks only weakly."""
        self._health_at_last_change = HealthReading()
        self._previous: tuple[Config, int] | None = None
        """The version before the present one, with its number. None if the present one has undone a change itself."""
        self._watched: tuple[_Before, float] | None = None
        """The run before the change that is under way, and for how many seconds that change is to be watched."""
        self._start = (clock.wall(), actor())
        """When the run was started, and by whom."""
        self.first_version_lock = Lock()
        """`begin_with` changes the first version, and `keep_history` numbers it anew, perhaps in another thread."""
        if run.config is not None:
            self.begin_history()

    def begin_history(self) -> None:
        """Enter the configuration with which the run was started as version 1, unless the history has it."""
        if any(version.was_in_force for version in self.history) or self._run.reloads.version > 1:
            return
        at, author = self._start
        config = self._present_config()
        entry = self._history_entry("started", config, version=1, epoch=0)
        self.history.put(replace(entry, at=at, who=author.who, why=author.why, request_id=author.request_id), config)

    def begin_with(self, config: Config | None) -> None:
        """Give a run that has not begun another first configuration, as when it takes values from the earlier run."""
        if config is self._run.config:
            return
        with self.first_version_lock:
            self._run.config = config
            started = next((version for version in self.history if version.outcome == "started"), None)
            if started is None:
                self.begin_history()
                return
            config = self._present_config()
            started = replace(started, **facts_about(config))
            self.history.put(started, config)
            if self.history.keeper is not None:
                try:
                    self.history.keeper(started)
                except user_failure() as error:
                    self._tell_of_journal(error)

    async def carry_out(self, request: ConfigRequest, verify: float) -> Reloaded:
        """Apply a request or refuse it as a whole. Then watch the run for `verify` seconds."""
        report = await self._submit(request, verify)
        if not report.applied and self._waits_for_resume(request):
            self._repeat_at_resume(request, verify)
        return report

    def has_only_tuning(self) -> bool:
        """Return whether the run has neither settings nor a file, however it has been tuned since its start."""
        present = self._present_config()
        return isinstance(present, NoSettings) and not files_of(present)

    def plan_reload(self) -> Plan:
        """Return what a reload would change now, and change nothing. Raises: ConfigError."""
        if self.has_only_tuning():
            raise ConfigError(f"run {self._graph.name!r}", (_NO_CONFIGURATION,))
        present = self._present_config()
        new = with_node_names(self._graph, present.reread())
        return self._with_notes_on_unused_fields(plan_for_graph(self._graph, present, new, plan(present, new)))

    async def go_back(self, number: int | None, verify: float) -> Reloaded:
        """Restore the values of version `number`, or of the version before the present one."""
        run = self._run
        if reasons := tuple(why_not_now(run.lifecycle.state)):
            return await self._refuse(reasons, is_wrong=False)
        self.begin_history()
        try:
            if number is None:
                number = self.history.before(run.reloads.version)
            target = self.history.of(number)
        except ConfigError as error:  # the number is wrong, but no configuration was refused
            return Reloaded(applied=False, version=run.reloads.version, refused=error.problems)

        try:
            request = request_rollback(self.history, target, self._present_config())
        except ConfigError as error:
            return await self._refuse(error._with_fields)
        return await self.carry_out(request, verify)

    async def take_back(self, number: int) -> None:
        """Roll back version `number`, which a worker has refused belatedly, unless a newer one is in force."""
        async with self._in_turn():
            refusals = self._target.refusals()
            if refusals and self._previous is not None and self._run.reloads.version == number:
                old, old_number = self._previous
                report = Reloaded(applied=True, version=number)
                await self._roll_back(report, WatchVerdict(seconds=0.0, worse=refusals), old, old_number)

    def _history_entry(self, outcome: Outcome, config: Config | None, **facts: object) -> Version:
        """Return a new entry for the history, with the author of the present request. `facts` are its other fields."""
        author = actor()
        if config is not None:
            facts = facts_about(config) | facts
        known: dict[str, Any] = {"version": None, "who": author.who, "why": author.why, "request_id": author.request_id}
        known |= facts
        return Version(id=self.history.next_id(), outcome=outcome, at=self._clock.wall(), **known)

    # --- Passing the run to another process ---

    def saved(self, proposal: Proposal | None) -> SavedChanges:
        """Return what `take_over` needs. `proposal` is the last one that the target has taken, if there was one."""
        present = self._present_config(), self._run.reloads.version
        if proposal is not None and proposal.version > self._run.reloads.version:
            present = proposal.config, proposal.version
        before, verify = self._watched or (self._previous and _Before(HealthReading(), *self._previous), 0.0)
        return SavedChanges(
            present=SavedConfig.of(*present),
            has_changed=proposal is not None,
            versions=self.history.versions[:SAVED_VERSIONS],
            before=SavedConfig.of(before.config, before.version) if before else None,
            usual=before.health if before else HealthReading(),
            verify=verify,
            is_strict=isinstance(verify, Strict),
        )

    def take_over(self, saved: SavedChanges, own: Config | None) -> None:
        """Take the configuration of another process, with the secrets and files of `own`. Raises: ConfigError."""
        own = own or NoSettings()
        config = saved.present.restored(own)
        if saved.before is not None:
            self._previous = saved.before.restored(own), saved.before.entry.version or 1
            self._watched = (
                _Before(saved.usual, *self._previous),
                verify_seconds(saved.verify, is_strict=saved.is_strict),
            )
        if self._run.config is not None or saved.has_changed:
            self._run.config = config

    async def continue_history(self, saved: SavedChanges) -> None:
        """Take the versions of another process. The present configuration is its last one, or else a new one."""
        config, last = self._present_config(), saved.present.entry
        number = (last.version or 1) + (config.fingerprint() != last.fingerprint)
        self._run.reloads.version = number
        self.history._clear()
        for version in reversed(saved.versions):
            if version.outcome != "proposed":
                await self._add_to_history(version)
            elif version.version == last.version:
                await self._add_to_history(replace(version, outcome="applied"))
        if all(version.version != number for version in self.history):
            await self._add_to_history(self._history_entry("started", config, version=number), config)

    async def finish_watching(self) -> None:
        """Judge the change that `take_over` has found, for its whole time again, and roll it back if it does harm."""
        async with self._in_turn():
            if self._watched is not None:
                await self._judge(Reloaded(applied=True, version=self._run.reloads.version), *self._watched)

    def begin_again(self, config: Config | None, number: int) -> None:
        """Make `config` the version `number`, with which the run starts once more."""
        self._run.config, self._run.reloads.version = config, number
        self._previous = self._watched = self._unjudged = None
        self.history.put(self._history_entry("started", self._present_config(), version=number), config)

    # --- Taking turns ---

    async def _submit(self, request: ConfigRequest, verify: float) -> Reloaded:
        """Queue a request and wait for its report, unless it is invalid or only repeats the last one.

        To tell that without waiting, the request is planned here against the expected configuration. That is only a
        forecast: `_change` plans it again at its turn, because the requests before it may be refused or rolled back.
        """
        if reasons := tuple(self._reasons_against_now(request)):
            return await self._refuse(reasons, is_wrong=False)
        # Tasks are shielded, because a change that is on its way to the nodes must finish even if its caller gives up.
        while self._last_request is not None and not self._last_request.done():
            new, planned = self._forecast(request)
            if planned.refused:
                return await self._refuse(planned.refused, planned.changes)
            is_repeat = new == self._expected and request.restores is None
            if not is_repeat:
                return await self._queue(request, new, verify)
            # A repeat is not queued, which would end the watching, or bring back what is rolled back. It is answered
            # now if its values are in force and it need not be watched. Otherwise it waits for the last request.
            if not verify and new == self._run.config:
                return self._record_unchanged(new, (*planned.notes, "it is still being watched"))
            report = await asyncio.shield(self._last_request)
            if not report.applied:
                return report
        new, _ = self._plan(request, self._present_config())
        return await self._queue(request, new, verify)

    async def _queue(self, request: ConfigRequest, expected: Config, verify: float) -> Reloaded:
        """Make this the last request, which should lead to the configuration `expected`, and wait for its report."""
        self._expected = expected
        self._last_request = asyncio.ensure_future(self._change_and_watch(request, verify))
        return await asyncio.shield(self._last_request)

    def _forecast(self, request: ConfigRequest) -> tuple[Config, Plan]:
        """Plan a request. It is refused only if it fits neither the expected nor the present configuration."""
        present = self._present_config()
        new, planned = self._plan(request, self._expected or present)
        if planned.refused:
            return self._plan(request, present)
        return new, planned

    def _plan(self, request: ConfigRequest, present: Config) -> tuple[Config, Plan]:
        """Return the configuration that a request leads to, and how it differs; `present` if it is refused."""
        new, planned = plan_change(lambda config: with_node_names(self._graph, request.make(config)), present)
        planned = plan_for_graph(self._graph, present, new, planned)
        if request.restores is not None:  # it reads no file, so it cannot find that a value was removed from one
            planned = replace(planned, notes=())
        if planned.refused:
            return present, planned
        is_shard = self._graph.cluster_run is not None  # its configurations have the notes of the coordinator
        return (new if is_shard else with_lasting_values(self._graph, present, new)), planned

    def _present_config(self) -> Config:
        return NoSettings() if self._run.config is None else self._run.config

    def _with_notes_on_unused_fields(self, planned: Plan) -> Plan:
        """Return a plan, which lists the changed fields, with a note on each that would not reach the nodes."""
        if planned.refused:
            return planned
        fields = [change.field for change in planned.changes]
        notes = describe_ineffective_changes(self._graph, self._present_config(), fields)
        return replace(planned, notes=(*planned.notes, *notes))

    def _waits_for_resume(self, request: ConfigRequest) -> bool:
        """Return whether a request is a reload of files that has to wait until a pause ends."""
        has_file = bool(files_of(self._present_config()))
        return request.is_reload and has_file and self._run.lifecycle.state is State.PAUSED

    def _repeat_at_resume(self, request: ConfigRequest, verify: float) -> None:
        """Carry out a request when the pause ends, in the name of its author. It replaces an earlier such request."""
        context = copy_context()

        def repeat(event: EventStatus) -> None:
            if event.event == "run.resumed":
                self._drop_postponed_reload()
                self._postponed_reload = asyncio.create_task(self.carry_out(request, verify), context=context)

        self._drop_postponed_reload()
        self._drop_postponed_reload = self._run.events.observe(repeat)

    @asynccontextmanager
    async def _in_turn(self) -> AsyncIterator[None]:
        """Hold the lock `_turn`, and count as waiting until then."""
        self._waiting += 1
        try:
            await self._turn.acquire()
        finally:
            self._waiting -= 1
        try:
            yield
        finally:
            self._turn.release()

    # --- Applying a change ---

    async def _change_and_watch(self, request: ConfigRequest, verify: float) -> Reloaded:
        async with self._in_turn():
            usual = baseline(self._health_at_last_change, self._target.health())
            before = _Before(usual, self._present_config(), self._run.reloads.version)
            if self._unjudged is not None and verify and request.restores is None:
                before = self._unjudged  # judge both changes together, or the harm of the first would count as usual
            self._unjudged = None
            self._watched = before, verify
            return await self._judge(await self._change(request, verify), before, verify)

    async def _judge(self, report: Reloaded, before: _Before, verify: float) -> Reloaded:
        """Watch a change, and return its final report."""
        try:
            if not report.applied or report.version == before.version:
                return report  # nothing has changed, so there is nothing to watch
            verdict = await self._watch(before.health, verify)
            if verdict.cut_short and self._waiting:
                self._unjudged = before
            return await self._act_on_verdict(report, verdict, before.config, before.version)
        finally:
            self._watched = None

    async def _change(self, request: ConfigRequest, verify: float = 0.0, undone: Version | None = None) -> Reloaded:
        """Plan a request whose turn it is, and bring its configuration to the nodes.

        `undone` is the new history entry of the version that this rolls back. It is entered only on success.
        """
        run = self._run
        if reasons := tuple(self._reasons_against_now(request)):
            return await self._refuse(reasons, is_wrong=False)
        present = self._present_config()
        new, planned = self._plan(request, present)
        if not self._waiting:  # this is the last request, so its outcome replaces the forecast
            self._expected = new
        if planned.refused:
            return await self._refuse(planned.refused, planned.changes)
        self.begin_history()
        if has_same_fields(new, present) and not planned.changes and request.restores is None:
            return self._record_unchanged(new, planned.notes)
        if not request.undoes_harm:
            planned = self._with_notes_on_unused_fields(planned)
        proposal = Proposal(new, run.reloads.version + 1, verify, request.undoes_harm)
        version = self._history_entry(
            "proposed",
            new,
            version=proposal.version,
            changes=planned.changes,
            restores=request.restores,
            notes=(*request.notes, *planned.notes),
        )
        await self._add_to_history(version, new)
        run.secrets.learn(new)  # so that messages hide the new secrets before the first node has them
        result = await self._target.apply(proposal)
        if isinstance(result, RefusedProposal):
            return await self._refuse(result.reasons, planned.changes, version, is_wrong=result.is_wrong)
        version = replace(version, outcome="applied", epoch=result.epoch, notes=(*version.notes, *result.notes))
        entries = [version] if undone is None else [version, undone]
        # The history comes first, because another thread may read it as soon as the Status has the new version.
        for entry in entries:
            self.history.put(entry)
        self._put_in_force(proposal, version)
        for entry in entries:
            await self._write_to_journal(entry)
        return Reloaded(
            applied=True, version=proposal.version, epoch=result.epoch, changes=planned.changes, notes=version.notes
        )

    def _put_in_force(self, proposal: Proposal, version: Version) -> None:
        """Make a version that the nodes have the run's present one. It awaits nothing, so it is atomic."""
        run, reloads = self._run, self._run.reloads
        self._previous = None if proposal.undoes_harm else (self._present_config(), reloads.version)
        run.config = proposal.config
        reloads.version = proposal.version
        reloads.epoch = version.epoch or 0
        self._health_at_last_change = self._target.health()
        if self._previous is not None and self._target.refusals():
            return  # it is rolled back at once, and counts only as that
        if version.restores:
            reloads.rolled_back += 1
        else:
            reloads.applied += 1
        reloads.last_successful = not proposal.undoes_harm
        reloads.last_at = self._clock.wall()

        event = "config.rolled_back" if version.restores else "config.applied"
        since = "" if version.epoch is None else f" since epoch {version.epoch}"
        origin = f" with the values of version {version.restores}" if version.restores else ""
        details = "; ".join([*map(str, version.changes), *version.notes]) or "nothing changed"
        level = "warning" if proposal.undoes_harm else "info"
        # The subject marks the change in a chart, which has little room.
        shortened = [replace(change, field=change.field.removeprefix("tune.")) for change in version.changes]
        subject = "; ".join([*map(str, shortened), *version.notes]) or details
        self._target.tell(event, f"version {reloads.version} active{since}{origin}: {details}", level, subject=subject)

    def _record_unchanged(self, new: Config, notes: tuple[str, ...]) -> Reloaded:
        """Record that the values are the same, even if they come from other places. No node needs to be told."""
        self._run.config = new
        reloads = self._run.reloads
        reloads.applied += 1
        reloads.last_successful = True
        reloads.last_at = self._clock.wall()
        self._target.tell("config.unchanged", "; ".join([f"version {reloads.version} stays: nothing changed", *notes]))
        return Reloaded(applied=True, version=reloads.version, epoch=reloads.epoch, notes=notes)

    # --- Watching and rolling back ---

    async def _watch(self, usual: HealthReading, seconds: float) -> WatchVerdict:
        """Watch the run after a change for `seconds`, or until it does worse, ends, or another change is waiting."""
        target = self._target
        began = self._clock.now()
        refusals = target.refusals()
        if refusals or seconds <= 0:
            return WatchVerdict(0.0, worse=refusals)
        at_change = target.health()
        while (now := self._clock.now()) < began + seconds:
            await sleep_until(min(now + _POLL_SECONDS, began + seconds), self._clock)
            passed = self._clock.now() - began
            state = self._run.lifecycle.state
            if state is State.FAILED:
                return WatchVerdict(passed, worse=(target.failure(),))
            if state is not State.RUNNING:
                return WatchVerdict(passed, cut_short=f"the run is {state.value}")
            if refusals := target.refusals():
                return WatchVerdict(passed, worse=refusals)
            if worse := regressions(usual, at_change, target.health()):
                return WatchVerdict(passed, worse=worse)
            if self._waiting:
                return WatchVerdict(passed, cut_short="another change was asked for")
        found = tuple(setbacks(usual, at_change, target.health()))
        return (
            WatchVerdict(float(seconds), worse=found)
            if isinstance(seconds, Strict)
            else WatchVerdict(seconds, notes=found)
        )

    async def _act_on_verdict(self, report: Reloaded, verdict: WatchVerdict, old: Config, old_number: int) -> Reloaded:
        """Return the final report of a change that was watched. If the run did worse, go back to the `old` version."""
        report = replace(report, verified=verdict.seconds)
        if verdict.cut_short:
            return replace(report, notes=(*report.notes, f"not watched to the end: {verdict.cut_short}"))
        if verdict.notes:
            kept = self.history.of(report.version)
            message = f"version {report.version} stays in force, but {'; '.join(verdict.notes)}"
            self._target.tell("config.did_worse", message, "warning")
            await self._add_to_history(replace(kept, notes=(*kept.notes, *verdict.notes)))
        if not verdict.worse:
            return replace(report, notes=(*report.notes, *verdict.notes))
        if not self._run.lifecycle.over:
            return await self._roll_back(report, verdict, old, old_number)
        version = self.history.of(report.version)
        failure = f"the run failed {verdict.seconds:.1f} s after version {report.version} was applied"
        reasons = (failure, *verdict.worse, f"start it again with the values of version {old_number}")
        await self._add_to_history(replace(version, outcome="failed", notes=(*version.notes, *reasons)))
        return replace(report, applied=False, refused=reasons)

    async def _roll_back(self, report: Reloaded, verdict: WatchVerdict, old: Config, old_number: int) -> Reloaded:
        """Roll back a change after which the run did worse. Secrets go back too, because they worked a moment ago."""
        run = self._run
        bad = self.history.of(report.version)
        after = f" after {verdict.seconds:.1f} s" if verdict.seconds else ""
        reasons = (*verdict.worse, f"so version {bad.version} was rolled back{after}")
        secret_notes = tuple(f"{name} went back too" for name in changed_secrets(self._present_config(), old))
        request = ConfigRequest(lambda _: old, restores=old_number, notes=(*reasons, *secret_notes), undoes_harm=True)
        rollback = await self._change(request, undone=replace(bad, outcome="rolled_back", notes=(*bad.notes, *reasons)))
        if not rollback.applied:
            run.reloads.last_successful = False
            problems = (*verdict.worse, "it could not be rolled back: " + "; ".join(rollback.refused))
            await self._add_to_history(replace(bad, notes=(*bad.notes, *problems)))
            return replace(report, refused=problems, version=run.reloads.version)
        return replace(
            rollback,
            applied=False,
            rolled_back=True,
            changes=report.changes,
            refused=reasons,
            notes=(*report.notes, *secret_notes),
            verified=verdict.seconds,
        )

    # --- Refusals and the history ---

    def _reasons_against_now(self, request: ConfigRequest) -> Iterable[str]:
        """Return why the run takes no change at this moment, whatever its values are."""
        if self._waits_for_resume(request):
            return ("the run is paused, and reads its configuration again when it is resumed",)
        if self.has_only_tuning() and not (request.only_tunes or request.undoes_harm):
            return (_NO_CONFIGURATION,)
        return why_not_now(self._run.lifecycle.state)

    async def _refuse(
        self,
        reasons: tuple[str, ...],
        changes: tuple[Change, ...] = (),
        proposed: Version | None = None,
        *,
        is_wrong: bool = True,
    ) -> Reloaded:
        """Report and record a refusal. It counts as a rejected reload only if the configuration `is_wrong`.

        `proposed` is the request's entry in the history, if it has one already.
        """
        run = self._run
        self.begin_history()
        if is_wrong:
            run.reloads.rejected += 1
            run.reloads.last_successful = False
        self._target.tell("config.rejected" if is_wrong else "config.not_applied", "; ".join(reasons), "warning")
        version = proposed or self._history_entry("refused", None, changes=changes)
        await self._add_to_history(
            replace(version, outcome="refused", version=None, notes=(*version.notes, *map(str, reasons)))
        )
        return Reloaded(
            applied=False,
            version=run.reloads.version,
            changes=changes,
            refused=tuple(map(str, reasons)),
            refused_fields=tuple(map(field_of, reasons)),
        )

    async def _add_to_history(self, version: Version, config: Config | None = None) -> None:
        self.history.put(version, config)
        await self._write_to_journal(version)

    async def _write_to_journal(self, version: Version) -> None:
        """Write to the journal, if there is one. If that fails, the change continues."""
        write = self.history.keeper
        if write is None:
            return
        try:
            # An ended run may have no loop to wait on, and in virtual time a wait would move the clock.
            if self._run.lifecycle.over or isinstance(self._clock, VirtualClock):
                write(version)
            else:
                await asyncio.to_thread(write, version)
        except user_failure() as error:
            self._tell_of_journal(error)

    def _tell_of_journal(self, error: BaseException) -> None:
        self._target.tell("config.journal_failed", f"not written to {self.history.place}: {show_error(error)}", "error")
