"""Cure: let a runbook notebook take the advice of a running service, and measure what that has brought.

Advice is a change of a node's arguments that the run suggests, such as more concurrency or a greater lag. Like every
change of a runbook, it is a command that is shown first, and so is its undoing:

    cure = Cure(incident, "backpressure")
    change = await cure.propose("slots")  # prints the price and the command
    await change.apply()  # asks for "yes"; more concurrency is taken back if calls begin to fail within 5 s
    change = await cure.review()  # prints the figure before and after; proposes a rollback if it has not helped
    await change.apply()
"""

from __future__ import annotations

import shlex
from contextlib import suppress
from textwrap import indent

from streamweave_lab.helpers.showing import printable
from streamweave_lab.runbooks.incident import Incident, ProposedCommands
from streamweave_lab.runbooks.waiting import WAIT_SECONDS
from streamweave_lab.status.advice import Advice, AdviceTrial, Effect, advice_in
from streamweave_lab.status.advice.offer import Cause, command_line, is_in_force
from streamweave_lab.status.document import Status

_OFFER_SECONDS = 75.0
"""Slow calls must have filled their slots for a minute before the run advises more."""
_ARGUMENTS: dict[Cause, str] = {"slots": "concurrency", "late": "lag", "silent": "idle_after"}


class Cure:
    """One try of the advice of an incident's run. The history of the configuration names `runbook` as its reason."""

    def __init__(self, incident: Incident, runbook: str) -> None:
        self._incident = incident
        self._why = ("--why", f"runbook: {runbook}")
        self._proposal: tuple[ProposedCommands, AdviceTrial] | None = None
        self._version_before = 0

    async def propose(self, cause: Cause) -> ProposedCommands:
        """Wait for the run's advice for this cause, and propose it with its price. Without any, propose nothing."""
        self._proposal = None
        status = await self._status_with_offer(cause)
        if status is None:
            return self._incident.propose(f"The run advises no other {_ARGUMENTS[cause]}. Choose another remedy.")
        advice = _offers(status, cause)[0]
        warning = f"\nWarning: {advice.warning}" if advice.warning else ""
        why = printable(f"{advice.diagnosis}\nAdvice: {advice.sentence}{warning}")
        change = self._incident.propose(why, command_line(advice, *self._why))
        change.may_be_rolled_back = True
        self._proposal = change, AdviceTrial(advice, status)
        self._version_before = _version(status)
        return change

    async def review(self) -> ProposedCommands:
        """Measure the applied change for up to three minutes. Propose to undo it, or say how to keep it."""
        if self._proposal is not None and self._proposal[0].rolled_back:
            return self._incident.propose("The change made it worse, and was taken back. Choose another remedy.")
        if self._proposal is None or not self._proposal[0].applied:
            return self._incident.propose("Nothing was tuned, so there is nothing to measure.")
        trial = self._proposal[1]
        effect = await self._measure(trial)
        if effect.before_text and effect.after_text:
            print(f"{effect.figure}: {effect.before_text} before, {effect.after_text} after")
        print(effect)
        if not await self._is_last_change(trial.advice):  # a rollback would undo something else
            return self._incident.propose("The run has changed again; see `streamweave-lab config history`.")
        rollback = shlex.join(["streamweave-lab", "config", "rollback", *self._why])
        if effect.verdict in ("did not help", "worse"):
            return self._incident.propose("Undo it, and choose another remedy.", rollback)
        return self._incident.propose(_how_to_keep(trial.advice, rollback))

    async def _status_with_offer(self, cause: Cause) -> Status | None:
        """Return the first Status with advice for this cause; None if none comes, or no node could take it."""
        status = await self._incident.answering()
        if _offers(status, cause):
            return status
        if any(_ARGUMENTS[cause] in arguments for arguments in status.tunable.values()):
            print(f"Waiting for the run's advice for up to {_OFFER_SECONDS:g} s.")
            with suppress(TimeoutError):
                return await self._incident.until("it has advice", lambda now: _offers(now, cause), _OFFER_SECONDS)
        return None

    async def _measure(self, trial: AdviceTrial) -> Effect:
        print(f"Measuring for up to {WAIT_SECONDS:g} s.")
        with suppress(TimeoutError):
            await self._incident.until("the effect is known", lambda status: trial.observe(status).is_final)
        return trial.give_up("the time was up")  # a verdict that is final stays

    async def _is_last_change(self, advice: Advice) -> bool:
        """Return whether the run has the advised values, and no other change has come since the proposal."""
        status = await self._incident.status()
        if status is None or _version(status) != self._version_before + 1:
            return False
        return is_in_force(advice, status)


def _offers(status: Status, cause: Cause) -> list[Advice]:
    return [advice for advice in advice_in(status) if advice.cause == cause]


def _version(status: Status) -> int:
    """Return the version of the run's configuration. A run that has none counts as the first."""
    return 1 if status.config is None else status.config.version


def _how_to_keep(advice: Advice, rollback: str) -> str:
    lines = [
        "The change lasts until a run begins anew. To keep it, put this into the configuration file:",
        indent(advice.file, "  "),
        "or this into the code:",
        indent(advice.code, "  "),
        f"To undo it: {rollback}",
    ]
    return printable("\n".join(lines))
