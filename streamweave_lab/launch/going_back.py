"""Take a run back to a savepoint, or to the checkpoint before an edit, and say beforehand what that would do.

Both use what a user could call: the plan is a rehearsal, and going back is `start(resume=NAME)` with the run's own
options and the settings of that time. A service is never replaced from within, so its plan has a command instead.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar
from weakref import proxy

from streamweave_lab.cluster.resuming.finding import find_existing
from streamweave_lab.config.messages import short
from streamweave_lab.config.model import Config, has_file
from streamweave_lab.engine import registry
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.questions.going_back import Fate, GoingBack, Place, Places, check_plan, clock_text
from streamweave_lab.engine.reconfigure.lasting import carry
from streamweave_lab.engine.resuming.replacing.earlier_settings import (
    changes_between,
    public_values,
    with_earlier_settings,
)
from streamweave_lab.engine.resuming.stored_state import WholeState, decoded_snapshot
from streamweave_lab.engine.resuming.trials.output_trial import output_refusals
from streamweave_lab.engine.resuming.trials.rehearsal import Rehearsal
from streamweave_lab.engine.timers import clock_of
from streamweave_lab.errors import ConfigError, StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.helpers.showing import how_many, show, some_of
from streamweave_lab.helpers.threads import in_thread
from streamweave_lab.launch.resume import rehearse
from streamweave_lab.state.before_edits import kept_checkpoints
from streamweave_lab.state.savepoints import list_savepoints
from streamweave_lab.state.store import Store

if TYPE_CHECKING:
    from streamweave_lab.engine.base_run import BaseRun

T = TypeVar("T")

Command = Callable[[str, bool], str]
"""Returns the command line that goes back to a place, given its name and whether the user insists."""

_INSIST = "pass allow_changed=True to go back all the same"


def offer_ways_back(run: BaseRun, store: Store, command: Command | None = None, stated: Config | None = None) -> None:
    """Enable `run.go_back` for a run with a store.

    A service cannot go back by itself, so it passes `command`, which makes the command line for its restart. `stated`
    is the configuration that this restart would read.
    """
    parts: Any = run._parts
    parts.ways_back = StoredWaysBack(run.graph, parts, store, command, stated)


def places_in(store: Store, graph: str) -> Places:
    """Return the places of a graph, the newest first. Raises: StateError."""
    kept = [Place(it.name, it.taken_at, it.bytes, it.edit, it.kept_until) for it in kept_checkpoints(store, graph)]
    saved = [Place(it.name, it.taken_at, it.bytes) for it in list_savepoints(store, graph)]
    return Places(tuple(sorted([*kept, *saved], key=lambda place: place.taken_at, reverse=True)))


def config_at(store: Store, graph: Graph, name: str, config: Config | None) -> Config | None:
    """Return `config` with the settings of a place: those right before its edit. Raises: StateError, ConfigError."""
    earlier = next((each.settings for each in kept_checkpoints(store, graph.name) if each.name == name), None)
    if earlier is None:
        earlier = find_existing(store, graph.name, name).first.config or {}
    return with_earlier_settings(graph, config, earlier)


class StoredWaysBack:
    """The WaysBack of a run of this process. `parts` is its Execution, or the coordinator of its workers."""

    def __init__(self, graph: Graph, parts: Any, store: Store, command: Command | None, stated: Config | None) -> None:
        self._graph, self._store, self._command = graph, store, command
        self._stated = stated
        self._parts = proxy(parts)  # an ended run is freed as soon as nobody uses it

    async def places(self) -> Places:
        """Return the places, with that of an edit that was made just now."""
        await self._parts.edit_keeper.settled()
        return await _without_blocking(partial(places_in, self._store, self._graph.name))

    async def plan(self, name: str, allow_changed: bool) -> GoingBack:
        """Return what going back would do. Raises: ValueError for an unknown place; StateError."""
        plan, _ = await self._plan_and_config(name, allow_changed)
        return plan

    async def go(self, run: BaseRun, name: str, allow_changed: bool) -> BaseRun:
        """Replace `run` by one that has gone back, and return that when it works."""
        plan, config = await self._plan_and_config(name, allow_changed)
        check_plan(run.name, plan)
        assert run._start is not None  # noqa: S101 - only a service lacks it
        options = {**run._start.options, "config": config, "resume": name, "allow_changed": allow_changed}
        if run.loop is asyncio.get_running_loop() or run.loop is None or not _starts_on_loop(run):
            return await self._replace(run, options)
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(self._replace(run, options), run.loop))

    async def _replace(self, run: BaseRun, options: Mapping[str, Any]) -> BaseRun:
        if refused := self._why_not_this_run():  # as after a second click
            raise StateError(f"run {run.name!r} cannot go back: {refused[0]}")
        new: BaseRun = run.graph.start(**options)
        await new.started()  # type: ignore[attr-defined]  # both kinds of run have it
        if isinstance(new, LocalRun) and new.checkpointer is not None:
            with new._awaited():
                await new.checkpointer.begun()
                if not new.core.sources_open:
                    new.raise_failure()
        return new

    def _why_not_this_run(self) -> tuple[str, ...]:
        newest = registry.runs().get(self._graph.name)
        if newest is None or getattr(newest, "lifecycle", None) is self._parts.lifecycle:
            return ()
        return (f"a newer run has taken its place; go back with that one, which is sw.runs()[{self._graph.name!r}]",)

    async def _plan_and_config(self, name: str, allow_changed: bool) -> tuple[GoingBack, Config | None]:
        places = await self.places()
        place = next((each for each in places if each.name == name), None)
        if place is None:
            there = some_of([each.name for each in places]) or "none"
            raise ValueError(f"run {self._graph.name!r} has no place {show(name, 80)} to go back to; there is: {there}")
        plan, config = await _without_blocking(partial(self._rehearsed, place, places, allow_changed))
        if refused := self._why_not_this_run():
            plan = replace(plan, refused=refused, can_insist=False)
        return _masked(plan, self._parts.secrets.hide), config

    def _rehearsed(self, place: Place, places: Places, allow_changed: bool) -> tuple[GoingBack, Config | None]:
        """Return the plan, and the configuration to start with. This blocks."""
        graph, store, present = self._graph, self._store, self._parts.config
        try:
            state = find_existing(store, graph.name, place.name)
            is_stated_anew = self._command is not None and place.edit is None  # as by any `run --resume SAVEPOINT`
            config = _read_again(self._stated) if is_stated_anew else config_at(store, graph, place.name, present)
            trial = partial(self._trial, state, place.name, config)
            asked = trial(allow_changed)
            insisted = asked if asked.ready or allow_changed else trial(True)
        except (StateError, ConfigError) as error:
            return GoingBack(place, refused=(str(error),)), None
        sources = [node for node in graph if isinstance(node, Source)]
        stuck = [each.name for each in sources if each.name in state.head.nodes and not each._goes_far_back()]
        refused = [] if asked.ready else list(asked.problems)
        never = [*_sources_that_cannot_resume(sources, state)]
        refused += never
        if stuck and not allow_changed and not never:
            refused.append(f"{', '.join(stuck)} cannot send again what came since then, so that is lost; {_INSIST}")
        fates = {name: Fate(name, sentence) for name, sentence in insisted.going_back.items()}
        read = self._read_since(state)
        in_force = carry(state.first, graph, config).config
        then = public_values(in_force)
        plan = GoingBack(
            place,
            sources=tuple(_counted(fates.pop(it.name), read.get(it.name)) for it in sources if it.name in fates),
            sinks=tuple(fates.values()),
            settings={name: short(value) for name, value in then.items()},
            changes=tuple(changes_between(present, in_force)),
            notes=(*(asked.problems if asked.ready else ()), *_staying_edits(place, places), *_files(present, then)),
            refused=tuple(refused),
            can_insist=bool(refused) and insisted.ready and not never,
            command="" if self._command is None else self._command(place.name, allow_changed),
        )
        return plan, config

    def _trial(self, state: WholeState, name: str, config: Config | None, allow_changed: bool) -> Rehearsal:
        """Rehearse the start. On one loop, also look at the output."""
        shards = self._parts.plan.shards if hasattr(self._parts, "plan") else 0
        report = rehearse(
            self._graph, name, config=config, store=self._store, shards=shards, allow_changed=allow_changed
        )
        if shards or state.needs_move or not report.ready:
            return report
        refusals = tuple(output_refusals(self._graph, state.first, accepts_loss=allow_changed))
        return replace(report, ready=False, problems=refusals) if refusals else report

    def _read_since(self, state: WholeState) -> dict[str, int]:
        """Return how many items each source has read since a state; nothing on workers."""
        if not hasattr(self._parts, "core") or state.head.shards or not self._parts.core.sources_open:
            return {}
        now = {runner.node.name: runner.source.position for runner in self._parts.core.sources}
        return {name: now[name] - then for name, then in state.first.positions.items() if now.get(name, -1) >= then}


def _sources_that_cannot_resume(sources: list[Source[Any]], state: WholeState) -> Iterator[str]:
    """Yield a refusal for each source with which no start could continue, such as a Replay of a generator."""
    for source in sources:
        if source._goes_back() or not state.first.positions.get(source.name):
            continue
        must_seek = decoded_snapshot(state.first, source.name, source).state is None
        if must_seek and (why := source._why_no_hand_over()):
            yield f"{source.name} cannot continue there: {why}"


def _read_again(config: Config | None) -> Config | None:
    return config.reread() if config is not None and has_file(config) else config


def _starts_on_loop(run: BaseRun) -> bool:
    """Return whether the next run belongs on the event loop of this one, and that still works."""
    return isinstance(run, LocalRun) and run.execution.host == "loop" and run.loop is not None and run.loop.is_running()


async def _without_blocking(call: Callable[[], T]) -> T:
    if isinstance(clock_of(asyncio.get_running_loop()), VirtualClock):  # it would jump ahead while a thread works
        return call()
    return await asyncio.wrap_future(in_thread(call, "going back"))


def _counted(fate: Fate, items: int | None) -> Fate:
    return fate if items is None else Fate(fate.node, f"{fate.sentence} ({how_many(items, 'item')} so far)", items)


def _staying_edits(place: Place, places: Places) -> Iterator[str]:
    """Yield a sentence for each edit that stays: one of code, or one between the checkpoint and its own edit."""
    code_edits = [each for each in places if each.edit and each.edit.event == "run.changed"]
    if code_edits[:1] == [place]:
        yield "the code does not go back; if this edit was wrong, first start the corrected code"
    for other in places:
        if place.edit and other.edit and other.taken_at == place.taken_at and other.name < place.name:
            yield (
                f"no checkpoint came between this edit and the one before ({other.edit.summary}), so that one applies "
                f"to all items since {clock_text(place.taken_at)}"
            )


def _files(present: Config | None, then: Mapping[str, Any]) -> Iterator[str]:
    """Yield a sentence for each value that goes back, and that a file or the environment would bring again."""
    now = public_values(present)
    for name, source in ({} if present is None else present.provenance()).items():
        if source.startswith(("file ", "environment ")) and now.get(name) != then.get(name):
            yield f"the {source} still has {name} = {short(now.get(name))}; correct it there, or the next start has it"


def _masked(plan: GoingBack, hide: Callable[[str], str]) -> GoingBack:
    def fates(some: tuple[Fate, ...]) -> tuple[Fate, ...]:
        return tuple(replace(each, sentence=hide(each.sentence)) for each in some)

    texts = {name: tuple(map(hide, getattr(plan, name))) for name in ("changes", "notes", "refused")}
    settings = {name: hide(value) for name, value in plan.settings.items()}
    masked = replace(plan, sources=fates(plan.sources), sinks=fates(plan.sinks), settings=settings)
    return replace(masked, command=hide(plan.command), **texts)  # type: ignore[arg-type]  # they are all tuples
