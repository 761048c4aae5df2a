"""The repair verbs of a run that this process has started.

Each checks its arguments, and makes an *order* of them. A run on one loop carries the order out itself. A run on
workers sends it to the shards of its node, and adds up their reports.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING, Any, ClassVar, Protocol, Self, TypeVar, cast

from streamweave_lab.engine.behind_hangs import start_in_background
from streamweave_lab.engine.repair.choice import Where, check_function, checked_choice
from streamweave_lab.engine.repair.discard import Discard
from streamweave_lab.engine.repair.reports import Discarded, Reprocessed
from streamweave_lab.engine.repair.reprocess import Reprocess
from streamweave_lab.engine.repair.set_aside import SetAside, SetCallsAside
from streamweave_lab.engine.repair.ways import AFTER_THE_END
from streamweave_lab.engine.verbs.decorators import on_own_loop
from streamweave_lab.errors import IllegalMoveError, StateError
from streamweave_lab.helpers.durations import Duration, as_seconds

if TYPE_CHECKING:
    from streamweave_lab.engine.base_run import BaseRun
    from streamweave_lab.engine.local_run import LocalRun


class Report(Protocol):
    """The result of an order. The reports of several shards can be added up."""

    @property
    def message(self) -> str:
        """All of it in words."""

    @property
    def has_acted(self) -> bool:
        """Whether anything has changed."""

    def __add__(self, other: Self) -> Self: ...


R = TypeVar("R", bound=Report)
R_co = TypeVar("R_co", bound=Report, covariant=True)


class RepairOrder(Protocol[R_co]):
    """A verb with its checked arguments. It can be sent to a worker."""

    event: ClassVar[str]
    """Tells History that the order has changed something."""

    @property
    def node(self) -> str:
        """The node at which it is carried out."""

    @property
    def timeout(self) -> float:
        """The seconds that it may take, besides a checkpoint."""

    async def carry_out(self, run: LocalRun) -> R_co:
        """Do it, in a run on one loop or in a shard."""

    def not_done(self, why: str, letters: int) -> R_co:
        """Return the report of a shard that could not be asked, and on which the node has so many entries."""


class Repairing:
    """A base of BaseRun, with the verbs for dead letters and hanging calls."""

    @on_own_loop
    async def reprocess(
        self: Any,
        dead_letters: str,
        *,
        node: str | None = None,
        error: str | type[BaseException] | None = None,
        where: Where | None = None,
        fix: Callable[[Any], Any] | None = None,
        late: bool = False,
        timeout: Duration = 300.0,
    ) -> Reprocessed:
        """Give the items in a DeadLetters to the nodes that have refused them, each with its own event time.

            await run.reprocess("dead", node="parse", fix=lambda row: row | {"price": "0"})

        - `node` and `error` choose the letters of one node, or with one class of error. For a node with several inputs,
          name the input to which the chosen items belong, as in `node="join.left"`.
        - `where` chooses by the item. It is a condition such as `sw.col("shop") == "a"`, or a function.
        - `fix` gets a copy of each item, and returns what the node shall get. If it raises, the letter stays.
        - `late=True` also sends items whose window has closed. They go as late items do: by the port `late`, or dropped
          and counted. Without it they stay, and so do all that a `SetTime` must still date for a window. Items always
          stay if the end of an earlier run has sent their window early, because they would replace its result.
        - After `timeout` seconds, the letters stay that have not been given yet.

        The items mix with the new ones, and count as sent on the node's input edge. This returns when they have passed
        the graph and a checkpoint has saved that. An item that fails again comes back as a new letter. With a store and
        exactly-once sinks, each item takes effect once or stays a letter, whenever the process is killed. Only what the
        node had done with it before it raised is done again, such as the first results of a generator.

        A paused run works for this long, but reads nothing new. A run on one loop does not end meanwhile, even if its
        sources have no more items. So a finished run can be resumed, and repaired in the same cell.

        The report says why other letters have stayed. The lines that a source has refused always stay, and so do a
        `Pane` whose result has failed and a failed `Timer`. An attached run takes neither `where` nor `fix`.

        Raises: ValueError if there is no such DeadLetters; TypeError for a wrong argument; StateError after the end.
        """
        choice = checked_choice(self.graph, dead_letters, node, error, where)
        check_function("fix", fix)
        return await _repair(self, Reprocess(choice, fix, bool(late), as_seconds("reprocess", "timeout", timeout)))

    @on_own_loop
    async def discard(
        self: Any,
        dead_letters: str,
        *,
        node: str | None = None,
        error: str | type[BaseException] | None = None,
        where: Where | None = None,
    ) -> Discarded:
        """Give up the letters of a DeadLetters, all or those chosen as for `reprocess`.

        They count as dropped, with the cause "given_up", and History shows who has discarded them.

        Raises: ValueError, TypeError and StateError, as `reprocess`.
        """
        return await _repair(self, Discard(checked_choice(self.graph, dead_letters, node, error, where)))

    @on_own_loop
    async def set_aside(self: Any, node: str) -> SetAside:
        """End the calls of a node that hang. Their items leave by its port `error`, with a SetAsideError.

        Younger calls go on. A coroutine is cancelled, and has a second to clean up. A worker process is killed. A call
        in a thread is abandoned: it frees its slot, but goes on, and may still take effect.

        Raises: ValueError if there is no such node, it makes no calls, or its port `error` has no edge;
        IllegalMoveError if the run has ended.
        """
        if self.settled:
            raise IllegalMoveError(self.name, "set calls aside", self.lifecycle.state.value)
        try:
            self.graph[node]
        except KeyError as unknown:
            raise ValueError(*unknown.args) from None
        return await _repair(self, SetCallsAside(node))

    async def _carry_out(self, order: RepairOrder[R]) -> R:
        """Carry out an order where the nodes are."""
        raise NotImplementedError  # each kind of run defines it

    def _kept_open(self, work: asyncio.Future[Any]) -> AbstractContextManager[None]:
        """Return a context that, if possible, keeps the run from ending with its sources until `work` is done."""
        return nullcontext()


async def _repair(run: BaseRun, order: RepairOrder[R]) -> R:
    """Carry out an order, and add its event. It goes on even if the caller is cancelled."""

    async def work() -> R:
        await run._until_started()
        _check_active(run)
        report: R = await run._carry_out(order)
        if report.has_acted:
            run._parts.events.add(order.event, report.message, node=order.node)
        return report

    _check_active(run)  # `ask` has no loop for an ended run
    task = start_in_background(work())
    with run._kept_open(task):
        return cast("R", await asyncio.shield(task))


def _check_active(run: BaseRun) -> None:
    if run.settled:
        remedy = AFTER_THE_END if run._has_store else "it had no store, so start it anew, or read the letters' `items`"
        raise StateError(f"run {run.name!r} has ended, so it cannot be repaired; {remedy}")
