"""One case of a preview: a random graph is previewed in mid-run, and two real runs resume from the same barrier.

Each sink has a *twin* that notes what it gets, and so has each port of a source. A third of the seeds preview an edited
graph, and the others a setting. Odd seeds preview only some items, so the real runs get a gate after each source.
"""

import asyncio
import shutil
import warnings
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import nullcontext, suppress
from contextvars import ContextVar
from itertools import count
from math import inf
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any
from unittest.mock import patch

import streamweave_lab as sw
from streamweave_lab.engine.event_loop import install_scheduler
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.errors import IllegalMoveError
from tests.random_graphs.model import row_of
from tests.random_graphs.parts import branches, sinks, sources
from tests.random_graphs.parts.sinks import latest as _latest
from tests.random_graphs.parts.whole import draw
from tests.random_graphs.plan import Plan, Stream
from tests.random_graphs.scales import TINY, changed
from tests.random_graphs.trial import _wrong_account, _wrong_outputs
from tests.random_graphs.watching import WITHOUT_CHANCE, CountedClock, Watcher

_NEW_FLOOR = 40
_IS_SAVEPOINT = ContextVar("is_savepoint", default=False)


class _Twinned(Plan):
    """`floor` is an edit that drops rows after the sources. A plan that is `only_twins` has no other sinks."""

    def __init__(self, seed: str, folder: Path, *, is_gated: bool, floor: Any = None, only_twins: bool = False) -> None:
        super().__init__(seed, TINY, folder)
        self._is_gated, self._only_twins = is_gated, only_twins
        self.got: defaultdict[str, list[Any]] = defaultdict(list)
        """By twin."""
        self.allowed: defaultdict[str, float] = defaultdict(lambda: inf)
        """By the twin of a source's port: how many more items its gate lets pass."""
        self.twins: dict[str, Any] = {}
        self.behind_sinks: set[str] = set()
        """These nodes get what a sink has refused, and a preview opens no sink."""
        self._gates: dict[str, Any] = {}
        self.keys_of_latest: dict[str, list[str]] = {}
        self.feeds: list[Any] = []
        usual, pausing = sources.any_source, branches._Pausing

        def filtered(plan: Plan, kinds: Any = ()) -> Stream:
            stream, least = usual(plan, kinds), sw.setting("floor", -1) if floor is None else floor
            return self.through(stream, sw.Filter(self.name("floor"), sw.col("v") > least))

        def noted(*arguments: Any, **more: Any) -> Any:
            self.feeds.append(pausing(*arguments, **more))
            return self.feeds[-1]

        with (
            patch.object(sources, "any_source", filtered),
            patch.object(branches, "_Pausing", noted),
            patch.object(sinks, "latest", self._note_latest),
        ):
            draw(self)

    def _note_latest(self, plan: Plan, stream: Stream, key: str | list[str]) -> None:
        _latest(plan, stream, key)
        self.keys_of_latest[[*self.outputs][-1]] = [key] if isinstance(key, str) else key

    def link(self, stream: Stream, target: Any) -> None:
        node = getattr(target, "node", target)
        if any(isinstance(port.node, sw.Sink) or port.node.name in self.behind_sinks for port in stream.ports):
            self.behind_sinks.add(node.name)
        stream, paths = Stream([*map(self._after_gate, stream.ports)], stream.rows), len(self._paths)
        super().link(stream, target)
        if self._only_twins and (isinstance(node, sw.Sink) or node.name in self.behind_sinks):
            del self._paths[paths:]
        if isinstance(node, sw.Sink) and node.name not in self.behind_sinks:
            self._paths += [port >> self._twin(node.name) for port in stream.ports]

    def _twin(self, name: str) -> Any:
        if name not in self.twins:
            self.twins[name] = sw.ForEach(f"twin_{name}", self.got[name].append)
        return self.twins[name]

    def _after_gate(self, port: Any) -> Any:
        if not self._is_gated or not isinstance(port.node, sw.Source):
            return port
        name = f"{port.node.name}_{port.name}"

        def passes(_: Any) -> bool:
            self.allowed[name] -= 1
            return self.allowed[name] >= 0

        if name not in self._gates:
            self._gates[name] = gate = sw.Filter(f"gate_{name}", passes)
            self._paths += [port >> gate, port >> self._twin(name)]
        return self._gates[name].out


class PreviewCase:
    def __init__(self, seed: int) -> None:
        self._seed, self._dice = seed, Random(seed)
        self._is_edit, self._is_partial = seed % 3 == 0, seed % 2 == 1
        self.preview: Any = None

    def problems(self) -> list[str]:
        with TemporaryDirectory() as folder, changed({**TINY.thresholds, **WITHOUT_CHANCE}), warnings.catch_warnings():
            warnings.simplefilter("ignore")  # the graphs have late and refused rows on purpose
            with asyncio.Runner(loop_factory=lambda: VirtualLoop(CountedClock(self._dice))) as runner:
                return runner.run(self._problems(Path(folder)))

    async def _problems(self, folder: Path) -> list[str]:
        """Draw graphs until one has a fit size, and has not read all its items at the moment of the preview."""
        for attempt in count():
            self._folder = folder / str(attempt)
            self._folder.mkdir()
            if (problems := await self._problems_of(f"{self._seed}.{attempt}")) is not None:
                return problems
        raise AssertionError

    async def _problems_of(self, seed: str) -> list[str] | None:
        options: dict[str, Any] = {"folder": self._folder, "is_gated": self._is_partial}
        plan = _Twinned(seed, **options)
        if not 300 <= plan.work <= TINY.most_work:
            return None
        floor = _NEW_FLOOR if self._is_edit else None
        change = _Twinned(plan.seed, floor=floor, **options).graph() if self._is_edit else {"floor": _NEW_FLOOR}
        old, new = (_Twinned(plan.seed, floor=each, only_twins=True, **options) for each in (None, floor))
        if not self._is_edit and "floor" not in plan.graph().config_class.model_fields:
            change = {"least": _NEW_FLOOR}
        if (run := await self._previewed_run(plan, change)) is None:
            return None
        problems = [*_wrong_outputs(plan, plan, run), *_wrong_account(plan, [run])]
        whole = (name for name in plan.outputs if name in plan.got and not name.startswith(("latest", "to_server")))
        wrong = (name for name in whole if len(plan.got[name]) != len(plan.outputs[name].expected))
        problems += [f"the twin of {name} has got rows from the preview" for name in wrong]
        await self._resume(old, "old", {})
        await self._resume(new, "new", {} if self._is_edit else change)
        return [*problems, *self._differences(plan, old, "before"), *self._differences(plan, new, "after")]

    async def _previewed_run(self, plan: _Twinned, change: Any) -> Any:
        """Run to the end. On the way, preview twice: as a user does, and with the barrier of a savepoint."""
        watcher = Watcher(asyncio.get_running_loop())
        install_scheduler(watcher)
        run = plan.graph().start(store=self._folder / "real.db", record=False, checkpoint_every=None)
        await run.started()
        watcher.watch(run)
        await watcher.until_moved(self._dice.random() * plan.work / 4)
        if all(source.finished for source in run.core.sources):
            await run.stop()
            return None
        items = self._dice.choice([10, 40, 100]) if self._is_partial else 100_000
        ask = {"items": items, "timeout": 600, "calls": True}
        execution, send = run.execution, run.execution.send_barrier
        is_saving, met = asyncio.Event(), asyncio.get_running_loop().create_future()

        def shared_barrier(*, snapshot: bool = False) -> Any:
            if snapshot and not _IS_SAVEPOINT.get():  # a sink has asked for a checkpoint
                return send(snapshot=True)
            if snapshot:
                is_saving.set()
                return met
            execution.send_barrier, execution.changing = send, lock
            sent = send(snapshot=True)
            sent.add_done_callback(lambda _: met.set_result(sent.result()))
            sent.add_done_callback(lambda _: plain.append(asyncio.ensure_future(run.preview(change, **ask))))
            return sent

        plain: list[Any] = []
        execution.send_barrier = shared_barrier
        run.core.hold_ends()  # the last checkpoint must not become the savepoint
        saving = asyncio.ensure_future(_save(run))
        saving.add_done_callback(lambda _: run.core.release_ends())
        await asyncio.wait_for(is_saving.wait(), 60)
        lock, execution.changing = execution.changing, nullcontext()
        self.preview = await run.preview(change, **ask)
        await saving
        await run.done()
        with suppress(IllegalMoveError):  # it may have come after the end
            await plain[0]
        return run

    async def _resume(self, plan: _Twinned, name: str, settings: dict[str, int]) -> None:
        graph = plan.graph()
        for twin in plan.twins:
            plan.allowed[twin] = len(self.preview[f"twin_{twin}"].before)
        for feed in plan.feeds:  # the window that lets them continue may have closed before the barrier
            feed.may_continue = True
        store = shutil.copy(self._folder / "real.db", self._folder / f"{name}.db")
        config = graph.config_class(**settings)
        run = graph.start(config, store=store, resume="cut", allow_changed=True, record=False)
        await asyncio.wait_for(run.done(), 300)

    def _differences(self, plan: _Twinned, real: _Twinned, which: str) -> Iterator[str]:
        if not self.preview.complete:
            yield self.preview.summary
        for name in plan.outputs.keys() - plan.behind_sinks:
            key = plan.keys_of_latest.get(name, ())
            shown, right = _outcome(getattr(self.preview[name], which), key), _outcome(real.got[name], key)
            if shown != right:
                yield f"{name}.{which} lacks {[*right - shown][:3]}, and has too many {[*shown - right][:3]}"


async def _save(run: Any) -> None:
    _IS_SAVEPOINT.set(True)
    await run.savepoint("cut")


def _outcome(items: list[Any], key: Sequence[str]) -> Counter[Any]:
    """Timing decides which early rows a Latest gets, so there only the last of each key counts."""
    return Counter(map(row_of, {tuple(map(each.get, key)): each for each in items}.values() if key else items))
