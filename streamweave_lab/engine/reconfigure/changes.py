"""Change the configuration of a run, watch whether the run does worse, and roll the change back if so.

This is the same on one event loop and on workers. Only the way to the nodes differs: see `config_target`.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import asynccontextmanager
from contextvars import copy_context
from dataclasses import dataclass, replace
from typing import Any, NamedTuple, Protocol

from streamweave_lab.actor import actor
from streamweave_lab.clock import Clock, VirtualClock
from streamweave_lab.config.diff import Change, Plan, plan_change
from streamweave_lab.config.history import History, Version, changed_secrets, restore_version
from streamweave_lab.config.model import Config, files_of
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.engine.execution_parts import Reloads
from streamweave_lab.engine.lifecycle import Lifecycle, State
from streamweave_lab.engine.reconfigure.target import ConfigTarget, Proposal, Refused, why_not_now
from streamweave_lab.engine.reconfigure.unused_fields import out_of_reach
from streamweave_lab.engine.reconfigure.verify import Health, Verdict, since, worse
from streamweave_lab.engine.reports import Reloaded
from streamweave_lab.errors import ConfigError, user_failure
from streamweave_lab.graph.graph import Graph
from streamweave_lab.showing import show_error
from streamweave_lab.status.document import EventStatus

SECONDS_BETWEEN_LOOKS = 0.25


class RunParts(Protocol):
    """What the Execution of a run on one loop and the Coordinator of a run on workers both have."""

    config: Config | None
    reloads: Reloads
    lifecycle: Lifecycle
    events: Events
    secrets: Secrets


@dataclass(frozen=True)
class ConfigRequest:
    """A requested change. The new configuration is made from the present one when the request has its turn."""

    make: Callable[[Config], Config]
    restores: int | None = None
    notes: tuple[str, ...] = ()
    is_way_back: bool = False
    """Whether it undoes a change that did harm."""
    is_reload: bool = False
    """Whether it reads the files again. A pause only puts that off, because the sender of a signal gets no answer."""


class _Before(NamedTuple):
    """What a change is judged by, and the version to which the run returns if it does worse."""

    health: Health
    config: Config | None
    version: int


def request_change(config: Config | Mapping[str, Any] | None, changes: Mapping[str, Any]) -> ConfigRequest:
    """Request a new configuration, or changes of the present one by field or dotted name. `changes` take precedence."""

    def changed(present: Config) -> Config:
        base = config if isinstance(config, Config) else present
        every = {**(config if isinstance(config, Mapping) else {}), **changes}
        return base.changed(**every) if every else base

    return ConfigRequest(changed)


def request_rollback(history: History, target: Version, present: Config) -> ConfigRequest:
    """Request the values of an earlier version. Raises: ConfigError if they are not valid now."""
    kept = history.config_of(target)
    notes = restore_version(present, target, kept)[1]
    return ConfigRequest(lambda then: restore_version(then, target, kept)[0], target.version, notes)


class Changes:
    """Changes the configuration of one run, one request after another. It keeps the history and the counters."""

    def __init__(self, graph: Graph, run: RunParts, target: ConfigTarget, clock: Clock) -> None:
        self._graph, self._run, self._target, self._clock = graph, run, target, clock
        self.history = History()
        self._turn = asyncio.Lock()
        self._waiting = 0
        self._expected: Config | None = None
        """The configuration after all requests under way and waiting."""
        self._newest: asyncio.Future[Reloaded] | None = None
        """The report of the last of these requests."""
        self._unjudged: _Before | None = None
        """Of a change that was not watched to the end, because the next one was waiting."""
        self._forget_put_off: Callable[[], None] = lambda: None
        self._put_off: asyncio.Future[Reloaded] | None = None
        self._last = Health()
        """How the run was doing when its configuration was last changed."""
        self._way_back: tuple[Config, int] | None = None
        """The version before the present one, with its number. None if the present one has undone a change itself."""
        if run.config is not None:
            self.history.put(self.described("started", run.config, version=1, epoch=0), run.config)

    async def carry_out(self, wanted: ConfigRequest, verify: float) -> Reloaded:
        """Apply a request or refuse it as a whole. Then watch the run for `verify` seconds."""
        report = await self._carry_out(wanted, verify)
        if not report.applied and self._waits_for_resume(wanted):
            self._repeat_at_resume(wanted, verify)
        return report

    def with_reach(self, planned: Plan) -> Plan:
        """Return the plan with a note on each change that would not reach the nodes."""
        if planned.refused or self._run.config is None:
            return planned
        notes = out_of_reach(self._graph, self._run.config, (change.field for change in planned.changes))
        return replace(planned, notes=(*planned.notes, *notes))

    async def go_back(self, number: int | None, verify: float) -> Reloaded:
        """Restore the values of version `number`, or of the version before the present one."""
        run = self._run
        if reasons := tuple(self._not_now()):
            return await self._refused(reasons, wrong=False)
        try:
            target = self.history.of(self.history.before(run.reloads.version) if number is None else number)
        except ConfigError as error:  # the number is wrong, but no configuration was refused
            return Reloaded(False, run.reloads.version, refused=error.problems)

        assert run.config is not None  # noqa: S101 - `_not_now` has looked
        try:
            wanted = request_rollback(self.history, target, run.config)
        except ConfigError as error:
            return await self._refused(error.problems)
        return await self.carry_out(wanted, verify)

    async def take_back(self, number: int) -> None:
        """Roll back version `number` if a shard has refused it after its report, unless a newer one is in force."""
        async with self._in_turn():
            refusals = self._target.refusals()
            if refusals and self._way_back is not None and self._run.reloads.version == number:
                await self._put_back(Reloaded(True, number), Verdict(0.0, refusals), *self._way_back)

    def described(self, outcome: str, config: Config | None, **facts: object) -> Version:
        """Return a new entry for the history, with the author of the present request."""
        asks = actor()
        if config is not None:
            facts = {
                "schema_version": type(config).schema_version,
                "fingerprint": config.fingerprint(),
                "values": config.public(),
                "sources": config.provenance(),
            } | facts
        known = {"version": None, "who": asks.who, "why": asks.why, "request_id": asks.request_id} | facts
        # mypy gives all values of `known` one type, and so cannot match them with the fields.
        return Version(id=self.history.next_id(), outcome=outcome, at=self._clock.wall(), **known)  # type: ignore[arg-type]

    # Inside

    async def _carry_out(self, wanted: ConfigRequest, verify: float) -> Reloaded:
        if reasons := tuple(self._not_now(wanted)):
            return await self._refused(reasons, wrong=False)
        # Shielded, because a barrier that is under way must be waited for even if the caller gives up.
        while self._newest is not None and not self._newest.done():
            new, planned = self._after_the_others(wanted)
            if planned.refused:
                return await self._refused(planned.refused, planned.changes)
            if new != self._expected or wanted.restores is not None:
                self._expected = new
                break
            # A repeated request must neither end the watching, nor bring back what is rolled back.
            if not verify and new == self._run.config:
                return self._unchanged(new, (*planned.notes, "it is still being watched"))
            report = await asyncio.shield(self._newest)
            if not report.applied:
                return report
        else:
            self._expected = self._after_the_others(wanted, self._run.config)[0]
        self._newest = asyncio.ensure_future(self._changed_and_watched(wanted, verify))
        return await asyncio.shield(self._newest)

    def _after_the_others(self, wanted: ConfigRequest, expected: Config | None = None) -> tuple[Config, Plan]:
        """Plan a request. It is refused only if it fits neither the expected nor the present configuration."""
        assert self._run.config is not None  # noqa: S101 - `_not_now` has looked
        new, planned = plan_change(wanted.make, expected or self._expected or self._run.config)
        return plan_change(wanted.make, self._run.config) if planned.refused else (new, planned)

    def _waits_for_resume(self, wanted: ConfigRequest) -> bool:
        run = self._run
        has_file = run.config is not None and bool(files_of(run.config))
        return wanted.is_reload and has_file and run.lifecycle.state is State.PAUSED

    def _repeat_at_resume(self, wanted: ConfigRequest, verify: float) -> None:
        """Carry out a request when the pause ends, in the name of its author. It replaces an earlier such request."""
        context = copy_context()

        def repeat(event: EventStatus) -> None:
            if event.event == "run.resumed":
                self._forget_put_off()
                self._put_off = asyncio.create_task(self.carry_out(wanted, verify), context=context)

        self._forget_put_off()
        self._forget_put_off = self._run.events.observe(repeat)

    @asynccontextmanager
    async def _in_turn(self) -> AsyncIterator[None]:
        self._waiting += 1
        try:
            await self._turn.acquire()
        finally:
            self._waiting -= 1
        try:
            yield
        finally:
            self._turn.release()

    async def _changed_and_watched(self, wanted: ConfigRequest, verify: float) -> Reloaded:
        async with self._in_turn():
            before = _Before(since(self._last, self._target.health()), self._run.config, self._run.reloads.version)
            if self._unjudged is not None and verify and wanted.restores is None:
                before = self._unjudged  # else the harm of that change would count as usual
            self._unjudged = None
            report = await self._change(wanted, verify)
            if not report.applied or report.version == before.version or before.config is None:
                return report
            verdict = await self._watched(before.health, verify)
            if verdict.cut_short and self._waiting:
                self._unjudged = before
            return await self._judged(report, verdict, before.config, before.version)

    async def _change(self, wanted: ConfigRequest, verify: float = 0.0) -> Reloaded:
        run = self._run
        if reasons := tuple(self._not_now(wanted)):
            return await self._refused(reasons, wrong=False)
        assert run.config is not None  # noqa: S101 - else there was a reason
        new, planned = plan_change(wanted.make, run.config)
        if not self._waiting:
            self._expected = new
        if planned.refused:
            return await self._refused(planned.refused, planned.changes)
        if new == run.config and wanted.restores is None:
            return self._unchanged(new, planned.notes)
        planned = planned if wanted.is_way_back else self.with_reach(planned)
        proposal = Proposal(new, run.reloads.version + 1, verify, wanted.is_way_back)
        version = self.described(
            "proposed",
            new,
            version=proposal.version,
            changes=planned.changes,
            restores=wanted.restores,
            notes=(*wanted.notes, *planned.notes),
        )
        await self._keep(version, new)
        run.secrets.learn(new)  # before the first node has the new secrets
        result = await self._target.apply(proposal)
        if isinstance(result, Refused):
            return await self._refused(result.reasons, planned.changes, version, wrong=result.is_wrong)
        version = replace(version, outcome="applied", epoch=result.epoch, notes=(*version.notes, *result.notes))
        self._in_force(proposal, version)
        await self._keep(version)
        return Reloaded(True, proposal.version, result.epoch, planned.changes, notes=version.notes)

    def _in_force(self, proposal: Proposal, version: Version) -> None:
        """Put a version into force. This awaits nothing, so nothing else can happen on the loop meanwhile."""
        run, reloads = self._run, self._run.reloads
        self._way_back = None if proposal.is_way_back or run.config is None else (run.config, reloads.version)
        run.config, reloads.version, reloads.epoch = proposal.config, proposal.version, version.epoch or 0
        self._last = self._target.health()
        if self._way_back is not None and self._target.refusals():
            return  # it is rolled back at once, and counts only as that
        reloads.applied += not version.restores
        reloads.rolled_back += bool(version.restores)
        reloads.last_successful, reloads.last_at = not proposal.is_way_back, self._clock.wall()
        event = "config.rolled_back" if version.restores else "config.applied"
        epoch = "" if version.epoch is None else f" since epoch {version.epoch}"
        back = f" with the values of version {version.restores}" if version.restores else ""
        said = "; ".join([*map(str, version.changes), *version.notes]) or "nothing changed"
        level = "warning" if proposal.is_way_back else "info"
        self._target.tell(event, f"version {reloads.version} active{epoch}{back}: {said}", level)

    def _unchanged(self, new: Config, notes: tuple[str, ...]) -> Reloaded:
        """Record that the values are the same, even if they come from other places. No node needs to be told."""
        self._run.config, reloads = new, self._run.reloads
        reloads.applied += 1
        reloads.last_successful, reloads.last_at = True, self._clock.wall()
        self._target.tell("config.unchanged", "; ".join([f"version {reloads.version} stays: nothing changed", *notes]))
        return Reloaded(True, reloads.version, reloads.epoch, notes=notes)

    async def _watched(self, before: Health, seconds: float) -> Verdict:
        """Watch the run after a change for `seconds`, or until it does worse, ends, or another change is waiting."""
        target, began = self._target, self._clock.now()
        if (refusals := target.refusals()) or seconds <= 0:
            return Verdict(0.0, refusals)
        applied = target.health()
        while (left := began + seconds - self._clock.now()) > 0:
            await asyncio.sleep(min(left, SECONDS_BETWEEN_LOOKS))
            passed, state = self._clock.now() - began, self._run.lifecycle.state
            if state is State.FAILED:
                return Verdict(passed, (target.failure(),))
            if state is not State.RUNNING:
                return Verdict(passed, cut_short=f"the run is {state.value}")
            if found := target.refusals() or worse(before, applied, target.health()):
                return Verdict(passed, found)
            if self._waiting:
                return Verdict(passed, cut_short="another change was asked for")
        return Verdict(seconds)

    async def _judged(self, report: Reloaded, verdict: Verdict, present: Config, number: int) -> Reloaded:
        run = self._run
        report = replace(report, verified=verdict.seconds)
        if verdict.cut_short:
            return replace(report, notes=(*report.notes, f"not watched to the end: {verdict.cut_short}"))
        if not verdict.worse:
            return report
        version = self.history.of(report.version)
        if run.lifecycle.over:
            after = f"the run failed {verdict.seconds:.1f} s after version {report.version} was applied"
            reasons = (after, *verdict.worse, f"start it again with the values of version {number}")
            await self._keep(replace(version, outcome="failed", notes=(*version.notes, *reasons)))
            return replace(report, applied=False, refused=reasons)
        return await self._put_back(report, verdict, present, number)

    async def _put_back(self, report: Reloaded, verdict: Verdict, present: Config, number: int) -> Reloaded:
        """Roll back a change after which the run did worse. Secrets go back too, because they worked a moment ago."""
        run, bad = self._run, self.history.of(report.version)
        after = f" after {verdict.seconds:.1f} s" if verdict.seconds else ""
        reasons = (*verdict.worse, f"so version {bad.version} was rolled back{after}")
        assert run.config is not None  # noqa: S101 - it has just been changed
        secrets = tuple(f"{name} went back too" for name in changed_secrets(run.config, present))
        back = await self._change(ConfigRequest(lambda _: present, number, (*reasons, *secrets), is_way_back=True))
        if not back.applied:
            run.reloads.last_successful = False
            problems = ("it could not be rolled back: " + "; ".join(back.refused),)
            await self._keep(replace(bad, notes=(*bad.notes, *verdict.worse, *problems)))
            return replace(report, refused=(*verdict.worse, *problems), version=run.reloads.version)
        await self._keep(replace(bad, outcome="rolled_back", notes=(*bad.notes, *reasons)))
        return replace(
            back,
            applied=False,
            rolled_back=True,
            changes=report.changes,
            refused=reasons,
            notes=(*report.notes, *secrets),
            verified=verdict.seconds,
        )

    def _not_now(self, wanted: ConfigRequest | None = None) -> Iterable[str]:
        if wanted is not None and self._waits_for_resume(wanted):
            return ("the run is paused, and reads its configuration again when it is resumed",)
        return why_not_now(self._run.config, self._run.lifecycle.state)

    async def _refused(
        self,
        reasons: tuple[str, ...],
        changes: tuple[Change, ...] = (),
        proposed: Version | None = None,
        *,
        wrong: bool = True,
    ) -> Reloaded:
        """Report and record a refusal. It counts as a rejected reload only if the configuration is `wrong`."""
        run = self._run
        if wrong:
            run.reloads.rejected += 1
            run.reloads.last_successful = False
        self._target.tell("config.rejected" if wrong else "config.not_applied", "; ".join(reasons), "warning")
        version = proposed or self.described("refused", None, changes=changes)
        await self._keep(replace(version, outcome="refused", version=None, notes=(*version.notes, *reasons)))
        return Reloaded(False, run.reloads.version, None, changes, reasons)

    async def _keep(self, version: Version, config: Config | None = None) -> None:
        """Add a version to the history, and to the journal if there is one. If that fails, the change continues."""
        run, keeper = self._run, self.history.keeper
        self.history.put(version, config)
        if keeper is None:
            return
        try:
            # A verb of an ended run must not wait, and in virtual time a wait would move the clock.
            if run.lifecycle.over or isinstance(self._clock, VirtualClock):
                keeper(version)
            else:
                await asyncio.to_thread(keeper, version)
        except user_failure() as error:
            problem = f"not written to {self.history.place}: {show_error(error)}"
            self._target.tell("config.journal_failed", problem, "error")


__all__ = ["Changes", "ConfigRequest", "RunParts"]
