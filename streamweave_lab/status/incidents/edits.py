"""Remember what people have done to a run, and find the edit that came shortly before a symptom."""

from __future__ import annotations

from collections import deque

from streamweave_lab.helpers.showing import cut_to
from streamweave_lab.status.incidents.incident import Edit
from streamweave_lab.status.incidents.symptom import Symptom
from streamweave_lab.status.signals.look import StatusLook

_SHORTLY_SECONDS = 60.0
_SLOW_SECONDS = 300.0
"""A trend is dated to when it was found, which takes minutes."""
_SLOW_CAUSES = ("growing state", "near limit", "falling behind", "old data")
_LOOK_SECONDS = 2.0


class RecentEdits:
    """The latest edits of one run."""

    def __init__(self) -> None:
        self._edits: deque[Edit] = deque(maxlen=20)
        self._tunable: object = None

    def follow(self, look: StatusLook) -> None:
        """Note the edits since the last look."""
        status = look.status
        was_tunable, self._tunable = self._tunable, status.tunable
        for event in look.new_events:
            if event.event in ("config.applied", "config.rolled_back") and status.config:
                kind = "tuning" if was_tunable not in (None, status.tunable) else "settings"
                version, changes = status.config.version, cut_to(event.subject or "", 200)
                self._edits.append(
                    Edit(kind, event.at, f"version {version} of the {kind} ({changes})", version, event.by)
                )
            elif event.event == "run.changed" and event.code == "new_code":
                self._edits.append(Edit("code", event.at, f"a start with new code ({cut_to(event.message, 200)})"))
            elif event.event == "run.started" and (
                status.previous_run or (status.checkpoint and status.checkpoint.resumed_from)
            ):
                self._edits.appendleft(Edit("restart", event.at, "a restart"))

    def before(self, symptom: Symptom) -> Edit | None:
        """Return the last edit shortly before a symptom began."""
        earliest = symptom.since - (_SLOW_SECONDS if symptom.cause in _SLOW_CAUSES else _SHORTLY_SECONDS)
        latest = symptom.since + symptom.blur + _LOOK_SECONDS
        return next((each for each in reversed(self._edits) if earliest <= each.at <= latest), None)
