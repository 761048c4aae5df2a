"""The symptoms that a Status shows by itself, without a past: outages, hangs, failing checkpoints and missing shards.

Most are reasons against readiness. They are incidents at once, also while the judge cannot look.
"""

from __future__ import annotations

from collections.abc import Iterator

from streamweave_lab.helpers.showing import how_many
from streamweave_lab.status.catalogue.events import EVENTS
from streamweave_lab.status.condition import reasons_of
from streamweave_lab.status.diagnosis.causes import trouble_of
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import failure_of
from streamweave_lab.status.incidents.symptom import Symptom
from streamweave_lab.status.shards.parts import broken_parts, stands_by
from streamweave_lab.status.shards.problems import shard_troubles
from streamweave_lab.status.signals.retained_logs import LOG, is_large, log_sentence

STALL_SECONDS = 5.0
"""A shorter stall of the event loop is an everyday matter in a notebook."""
_PAUSE_SECONDS = 300.0

_CAUSES = {
    "failed": "run failed",
    "no_news": "no news",
    "stalled_loop": "blocked loop",
    "stuck": "edges wait for each other",
    "lost_store": "store lock lost",
    "quorum": "lost quorum",
    "config_skew": "configuration skew",
    "hanging_item": "hanging item",
    "outage": "server away",
    "server away": "server away",
    "hanging item": "hanging item",
    "resting node": "node restarts",
    "waiting shard": "shard crashes",
    "missing shard": "missing shard",
}
"""By the cause of a reason or of another condition. The others, such as a drain, are no trouble."""


def reasons_in(status: Status) -> Iterator[Symptom]:
    """Yield the reasons against readiness that are trouble."""
    if status.state == "stopped" or stands_by(status):
        return
    for reason in reasons_of(status):
        cause, node, quotes = _CAUSES.get(reason.cause), reason.facts.get("node"), reason.facts.get("item_clause")
        lasted, least, runbook = 0.0, 0.0, ""
        if cause == "run failed" and (failure := failure_of(status)):
            node, lasted, quotes = failure.node, status.taken_at - failure.at, failure.error
            runbook = EVENTS[failure.event].runbook  # a killed process has no item to look for
        elif cause == "server away" and not node:
            cause = "store away"
        elif cause == "blocked loop" and not status.shards:
            lasted, least = status.loop.stalled_seconds, STALL_SECONDS
        elif cause == "hanging item":
            lasted = next((each.oldest_seconds or 0.0 for each in status.nodes if each.name == node), 0.0)
        elif cause == "lost quorum" and status.state == "starting":
            cause = None
        if cause and lasted >= least:
            since = status.taken_at - lasted
            yield Symptom(cause, node, reason.text, since, quotes=quotes, is_total=True, runbook=runbook)
    if (pause := status.pause) and pause.grown and pause.seconds >= _PAUSE_SECONDS:
        grown = how_many(sum(pause.grown.values()), "item")
        sentence = f"the run is paused, and the backlog of its sources has grown by {grown}; resume it"
        yield Symptom("paused", None, sentence, status.taken_at - pause.seconds)
    if status.state == "paused":  # the judge does not look, and the logs of databases go on growing
        for source in filter(is_large, status.nodes):
            began = status.taken_at - (pause.seconds if pause else 0.0)
            yield Symptom("near limit", source.name, log_sentence(status, source), began, LOG)


def symptoms_in(status: Status) -> Iterator[Symptom]:
    """Yield what is wrong at the moment of a Status. Of two with the same identity, the first says more."""
    yield from reasons_in(status)
    if status.state in ("stopped", "failed", "created", "starting"):
        return
    now = status.taken_at
    for each in (*filter(None, map(trouble_of, status.nodes)), *shard_troubles(status)):
        if each.cause in _CAUSES:
            yield Symptom(_CAUSES[each.cause], each.facts.get("node"), each.text, now, is_total=True)
    if broken := broken_parts(status):
        yield Symptom("broken link", None, "; ".join(each.text for each in broken), now, is_total=True)
    if status.checkpoint is not None and (problem := status.checkpoint.problem):
        yield Symptom("checkpoint fails", None, f"the last checkpoint was not written: {problem}", now)
