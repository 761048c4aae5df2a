"""The methods `advice` and `try_advice`, which every kind of run inherits from `Advising`.

They need only the run's `status` and `tune`. What is offered, and how its effect is judged, is in `status/advice/`.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, Protocol

from streamweave_lab.engine.questions.asking import Asking
from streamweave_lab.engine.verbs.decorators import awaiting
from streamweave_lab.errors import ConfigError, IllegalMoveError
from streamweave_lab.helpers.actor import acting, actor
from streamweave_lab.helpers.durations import Duration, as_seconds
from streamweave_lab.helpers.showing import show

if TYPE_CHECKING:
    from streamweave_lab.engine.reports import Reloaded
    from streamweave_lab.status.advice import Advice, Effect
    from streamweave_lab.status.document import Status

_SECONDS_TO_FIRST_LOOK = 0.05
_SECONDS_BETWEEN_LOOKS = 0.5


class Advising(Asking, Protocol):
    """The changes that a run suggests for itself: in this process, on workers, or in another process."""

    def advice(self) -> tuple[Advice, ...]:
        """Return the changes that should cure what the run suffers from now, each with its price. Nothing changes.

        - More `concurrency` for a node whose slots have all been in use for some seconds, unless that was a burst.
        - The `lag` that `lateness()` advises, while more than a few items come late.
        - `idle_after` for a source or split that has long been silent, while others wait for its event time.

        A healthy run has none, and neither has one that is not running.
        """
        from streamweave_lab.status.advice import advice_in

        return advice_in(self.status())

    @awaiting
    async def try_advice(self, advice: Advice, timeout: Duration = 300.0) -> Effect:
        """Make the change of an `Advice`, measure what it brings, and return the figure before and after.

            effect = await run.try_advice(run.advice()[0])

        The change is an ordinary `tune`, whose reason in `history` is the diagnosis, unless `sw.acting` gives one.
        A greater concurrency has `verify=5`: if calls begin to fail in that time, it is taken back, and the verdict is
        "worse". Otherwise a change stays whatever the verdict is, and `rollback()` undoes it.

        Measuring takes about five seconds for quick calls. After a greater lag it takes that lag and a window of event
        time. If too little was seen after `timeout` seconds, or when the run ends, the verdict is "unknown".

        Raises: TypeError for anything but one Advice; ValueError if the run has its values, or greater ones, already;
        ConfigError if the change is refused; IllegalMoveError if the run has ended.
        """
        from streamweave_lab.status.advice import AdviceTrial

        seconds = as_seconds("try_advice", "timeout", timeout)
        before = self.status()
        _check(advice, before)
        trial = AdviceTrial(advice, before)
        loop = asyncio.get_running_loop()
        deadline = loop.time() + seconds
        tuning = loop.create_task(_tune(self, advice, min(advice.verify, seconds)))
        try:
            await asyncio.wait([tuning], timeout=_SECONDS_TO_FIRST_LOOK)
            while not tuning.done():
                trial.observe(self.status())  # measure while the change is verified
                await asyncio.wait([tuning], timeout=_SECONDS_BETWEEN_LOOKS)
        finally:
            tuning.cancel()  # if the caller gives up, the run still finishes the change and its watching
        if (report := tuning.result()).rolled_back:
            return trial.note_rollback(report.refused)
        while not trial.observe(self.status()).is_final:
            if loop.time() >= deadline:
                return trial.give_up(f"the timeout of {seconds:g} s was over")
            await asyncio.sleep(_SECONDS_BETWEEN_LOOKS)
        return trial.effect


def _check(advice: Advice, status: Status) -> None:
    """Raise the errors of `try_advice` that can be known before the change."""
    from streamweave_lab.status.advice import Advice

    if not isinstance(advice, Advice):
        raise TypeError(
            f"try_advice needs one of the offers of run.advice(), as in run.advice()[0], not {show(advice)}"
        )
    if status.state in ("stopped", "failed"):
        raise IllegalMoveError(status.graph, "tune", status.state)
    for node, arguments in advice.tuning.items():
        for argument, value in arguments.items():
            present = status.tunable.get(node, {}).get(argument)
            if present is not None and present >= value:
                raise ValueError(f"{node} has {argument}={present} already; run.advice() has the present offers")


async def _tune(run: Any, advice: Advice, verify: float) -> Reloaded:
    """Make the change, and return its report. Raises: ConfigError if it never was in force."""
    asking = actor()
    with acting(asking.who, asking.why or advice.diagnosis, asking.request_id):
        report: Reloaded = await run.tune(advice.tuning, verify=verify)
    if not report.applied and not report.verified:
        raise ConfigError("try_advice", report.refused)
    return report
