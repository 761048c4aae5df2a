"""Build the answer of `run.explain()` from a Status: whether the run is ready, what slows it down, and what is wrong.

The answer is a list of Explanations. Each has a question (a key of `QUESTIONS`), a sentence for people, and facts for
programs. Each `_explain_…` function below yields the Explanations for one question, or none if there is nothing to say.

The frontier is the event time up to which the run has finished its work. A barrier is the marker that carries a
checkpoint through the graph. A source's backlog is the items that wait outside the graph, as on a Kafka broker, and a
split is one of its files or partitions.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from html import escape
from typing import Any

from streamweave_lab.helpers.platforms.hosts import styled
from streamweave_lab.helpers.showing import how_many, printable, show
from streamweave_lab.status.advice import Advice, advice_in
from streamweave_lab.status.condition import Condition
from streamweave_lab.status.diagnosis.causes import (
    Explanation,
    blocked_edges,
    bottleneck,
    edge_facts,
    frontier,
)
from streamweave_lab.status.diagnosis.conditions import conditions_of
from streamweave_lab.status.diagnosis.in_flight import waiting_in
from streamweave_lab.status.document import NodeStatus, PauseStatus, Status
from streamweave_lab.status.ending import error_of
from streamweave_lab.status.incidents.texts import mute_text
from streamweave_lab.status.lag import backlog_text, lag_order
from streamweave_lab.status.lateness.advice import all_lateness
from streamweave_lab.status.losses import total_of, with_advice
from streamweave_lab.status.shards.problems import hot_shard_explanations
from streamweave_lab.status.signals.overview import overview
from streamweave_lab.status.text.summary import shown_incidents, slow_barrier

QUESTIONS = {
    "incident": "What has gone wrong?",
    "effect": "What follows from that?",
    "runbook": "What is the procedure?",
    "format": "How are files read?",
    "frontier": "What holds the frontier?",
    "bottleneck": "What is the bottleneck?",
    "advice": "Which change should help?",
    "rows": "Where do rows begin?",
    "profile": "Which line is slow?",
    "ready": "Is it ready?",
    "finding": "Which trouble comes slowly?",
    "figures": "How slow, how old and how full is it?",
    "breakpoint": "Where is the breakpoint?",
    "pause": "What does the pause cost?",
    "lag": "Which source is behind?",
    "losses": "What was dropped?",
    "late": "Which lag would keep late items?",
    "trouble": "What is in trouble?",
    "checkpoint": "What is wrong with checkpoints?",
    "edited": "Which code was edited?",
    "spread": "What cannot use all workers?",
    "blocked": "Which line blocks the event loop?",
    "previous": "How did the run before end?",
}
_SETTLED_SECONDS = 60.0
"""A younger run tells its figures only beside a finding, so that a short example prints the same each time."""
_CAUSE_BY_REASON = {"outage": "outage", "hanging_item": "hanging item", "quorum": "lost quorum", "replaced": "replaced"}


@dataclass(frozen=True)
class Explained:
    """The answers about one run. Most durations are only in the `facts`, so that the printed text is steady."""

    graph: str
    explanations: tuple[Explanation, ...] = field(default=())

    def of(self, question: str) -> tuple[Explanation, ...]:
        """Return the answers to one question.

        There is always a "frontier", a "bottleneck" and a "ready"; there is a "pause" if the run is paused, and
        "incident", "effect", "runbook", "finding", "lag", "losses", "late", "trouble", "checkpoint", "edited", "rows"
        and "advice" if something is wrong. A "finding" or "trouble" that an incident tells of is not printed again.
        """
        return tuple(each for each in self.explanations if each.question == question)

    def __str__(self) -> str:
        shown = [*self._shown()]
        width = max((len(each.question) for each in shown), default=0)
        lines = [self.graph, *(f"  {each.question.ljust(width)}  {each.sentence}" for each in shown)]
        return printable("\n".join(lines))

    __repr__ = __str__

    @styled
    def _repr_html_(self) -> str:
        rows = "".join(
            f'<tr><th style="text-align:left">{escape(QUESTIONS.get(each.question, each.question))}</th>'
            f'<td style="text-align:left">{escape(each.sentence)}{_facts_as_html(each.facts)}</td></tr>'
            for each in self._shown()
        )
        return f"<table><caption>{escape(self.graph)}</caption><tbody>{rows}</tbody></table>"

    def _shown(self) -> Iterator[Explanation]:
        """Yield the explanations without repeating an incident, and after a slow node how to find its slow line."""
        told = {(each.facts["cause"], each.facts["node"]) for each in (*self.of("incident"), *self.of("effect"))}
        roots = "\n".join(each.sentence for each in self.of("incident"))
        for each in self.explanations:
            is_repeated = (each.facts.get("cause"), each.facts.get("node")) in told or each.sentence in roots
            if each.question == "ready" and each.sentence in roots:
                yield replace(each, sentence=f"{self.graph} is not ready, because of the incident above")
            elif not (is_repeated and each.question in ("finding", "trouble")):
                yield each
            is_slow = each.question == "bottleneck" and each.facts.get("cause") == "slow node"
            # A profile does not help if the node has another trouble or limit, or the event loop is blocked.
            if is_slow and not {"trouble", "limited_by"} & each.facts.keys() and not self.of("blocked"):
                hint = f"await run.profile({each.facts['node']!r}) finds the slow line while the run goes on"
                yield Explanation("profile", hint)


def explain(status: Status) -> Explained:
    """Return what holds the frontier, the bottleneck, and whether the run is ready; and what is wrong, if anything."""
    offers = advice_in(status)
    explanations = (
        *_explain_incidents(status),
        frontier(status),
        *_explain_advice(offers, "silent"),
        bottleneck(status),
        *_explain_advice(offers, "slots"),
        *_explain_rows(status),
        *_explain_ready(status),
        *_explain_trends(status),
        *_explain_breakpoint(status),
        *_explain_pause(status),
        *_explain_lags(status),
        *_explain_losses(status),
        *_explain_late(status),
        *_explain_advice(offers, "late"),
        *(
            Explanation("trouble", each.text, {"cause": each.cause} | each.facts)
            for each in conditions_of(status, "broken", "node", "shards", "disorder")
        ),
        *_explain_checkpoint(status),
        *explain_edited(status),
        *_explain_spread(status),
        *hot_shard_explanations(status),
        *_explain_formats(status),
        *_explain_blocked_loop(status),
        *_explain_previous_run(status),
    )
    return Explained(status.graph, explanations)


def _explain_incidents(status: Status) -> Iterator[Explanation]:
    """Return each open incident, worst first: its root with the edit before, its effects, and its runbook."""
    for each in shown_incidents(status):
        facts = {"cause": each.cause, "node": each.node, "id": each.id, "severity": each.severity, "since": each.began}
        facts |= {"after": each.after.sentence if each.after else None, "is_muted": each.muted is not None}
        mute = f"; {mute_text(each.muted)}" if each.muted else ""
        yield Explanation("incident", f"{each.severity}: {each.sentence}{mute}", facts)
        for effect in each.effects:
            yield Explanation("effect", effect.sentence, {"cause": effect.cause, "node": effect.node, "id": each.id})
        if each.runbook and not each.muted:
            yield Explanation(
                "runbook", f"streamweave-lab runbook {each.runbook}", {"cause": each.cause, "id": each.id}
            )


def _explain_advice(offers: tuple[Advice, ...], cause: str) -> Iterator[Explanation]:
    """Return the changes that are offered for one cause."""
    for each in offers:
        if each.cause == cause:
            yield Explanation("advice", each.sentence, {"cause": cause, "node": each.node, "tuning": each.tuning})


def _explain_rows(status: Status) -> Iterator[Explanation]:
    """Return where the columns of a table become rows, if that costs much."""
    for node in status.nodes:
        if node.columns_advice:
            yield Explanation("rows", node.columns_advice, {"cause": "rows instead of columns", "node": node.name})


def _explain_trends(status: Status) -> Iterator[Explanation]:
    """Return the findings, and the latency, data age and memory of a run that has findings or has run for a while."""
    for each in status.findings:
        facts = {"node": each.node, "since": each.since, "limit": each.limit, "seconds_left": each.seconds_left}
        yield Explanation("finding", each.sentence, {"cause": each.cause} | facts)
    has_settled = status.state == "running" and bool(status.processes) and status.uptime >= _SETTLED_SECONDS
    if status.findings or has_settled:
        for figure in overview(status):
            yield Explanation("figures", f"{figure.name} {figure.text}", {"cause": "none", "figure": figure.name})


def _explain_spread(status: Status) -> Iterator[Explanation]:
    """Return the advice for each node that can use only one of several workers, because it has no key."""
    for node in status.nodes:
        if node.advice:
            yield Explanation("spread", node.advice, {"cause": "no key", "node": node.name})


def explain_edited(status: Status) -> Iterator[Explanation]:
    """Return which code was edited, once for all nodes that use it, and how to go on with the new code."""
    # `node.edited` is a sentence if a function that the node uses was defined again, as in a notebook's cell.
    for notice in dict.fromkeys(node.edited for node in status.nodes if node.edited):
        nodes = [node.name for node in status.nodes if node.edited == notice]
        if nodes[0] not in status.with_old_code:  # the run already calls the new code
            remedy = "earlier results are from the old code; call start() to compute all of them with the new code"
        elif status.host == "cluster":
            remedy = "to use the new code, draw the graph again and start it; with a store, pass resume=True"
        else:
            remedy = "to continue with the new code, draw the graph again and call start(resume=True)"
        yield Explanation("edited", f"{', '.join(nodes)}: {notice}; {remedy}", {"cause": "edited code", "nodes": nodes})


def _explain_blocked_loop(status: Status) -> Iterator[Explanation]:
    """Return the line at which a blocked event loop stands. A profile cannot find it, because that needs the loop."""
    if (line := status.loop.blocked_in) is not None:
        text = f"{status.loop.blocked_by or 'something'} has stood at {line} for {status.loop.stalled_seconds:.0f} s"
        yield Explanation("blocked", text, {"cause": "stalled loop", "line": line})


def _explain_previous_run(status: Status) -> Iterator[Explanation]:
    """Return how the run before ended, if its store has a record of that."""
    if (end := status.previous_run) is not None:
        facts = {"cause": end.how, "run": end.number, "node": end.node, "process": end.process, "at": end.heard_at}
        yield Explanation("previous", f"the run before {end}", facts)


def _explain_lags(status: Status) -> Iterator[Explanation]:
    """Return how far each source is behind, if that is notable, and what it waits for."""
    for cause, text, about in conditions_of(status, "lag"):
        node = status.node(about["node"])
        lags = sorted(node.splits.lags if node.splits else (), key=lag_order)  # the furthest behind first
        if len(lags) > 1:
            text += f"; the split {show(lags[0].name)} is furthest behind"
        if node.is_away:
            text += "; these are the last known items, because its server is away"
        elif status.state == "paused":
            text += "; the run is paused"
        elif slowest := status.bottleneck_node or status.bottleneck_edge:
            text += f"; {slowest} sets the pace"
        facts = {
            "cause": cause,
            "source": node.name,
            "backlog": node.backlog,
            "seconds": node.backlog_seconds,
            "growth": node.backlog_growth,
            "split": lags[0].name if lags else None,
        }
        yield Explanation("lag", text, facts)


def _explain_losses(status: Status) -> Iterator[Explanation]:
    """Return what was dropped and what to do about it, if anything was."""
    if losses := status.losses:
        yield Explanation("losses", with_advice(losses), {"cause": "dropped items", "items": total_of(losses)})


def _explain_late(status: Status) -> Iterator[Explanation]:
    """Return which lag would keep the late items of each node that has some."""
    for each in all_lateness(status):
        facts = {"cause": "late items", "node": each.node, "lags": each.lags, "seconds": each.delay}
        yield Explanation("late", each.sentence, facts)


def _explain_formats(status: Status) -> Iterator[Explanation]:
    """Return how each source of files reads them."""
    for node in status.nodes:
        if node.detected_format:
            settings = ", ".join(f"{name} {value!r}" for name, value in node.detected_format.items())
            yield Explanation("format", f"{node.name} reads with {settings}", {"cause": "none", "node": node.name})


def _explain_ready(status: Status) -> Iterator[Explanation]:
    """Return a sentence for each reason why the run is not ready, or that it is."""
    if status.ready:
        text = f"{status.graph} is ready: it is running, its event loop answers, and items can move"
        yield Explanation("ready", text, {"cause": "none", "state": status.state})
        return
    reasons = [each for each in conditions_of(status, "ready") if each.cause != "pause"]  # see `_explain_pause`
    answers = [_explain_reason(status, reason) for reason in reasons]
    # Each shard has its own reasons, but some answers are about the whole run, such as that it has stopped.
    yield from {each.sentence: each for each in answers}.values()
    if not status.reasons:
        yield Explanation("ready", "it does not say why", {"cause": "other"})


def _explain_reason(status: Status, reason: Condition) -> Explanation:
    """Explain one of the reasons why the run is not ready."""
    match reason.cause:
        case "state" | "failed" | "draining":
            return _explain_state(status)
        case "starting":
            return Explanation("ready", reason.text, {"cause": "starting", "reasons": list(status.reasons)})
        case "stalled_loop":
            by = status.loop.blocked_by or "something"
            facts = {"cause": "stalled loop", "blocked_by": by, "seconds": status.loop.stalled_seconds}
            return Explanation("ready", f"the event loop does not answer: {by} blocks it", facts)
        case "stuck":
            edges = {name: edge_facts(status, name) for name in blocked_edges(status)}
            return Explanation("ready", reason.text, {"cause": "blocked edge", "edges": edges})
        case "no_news":
            text = f"{reason.text}; the rest is as of the last Status"
            return Explanation("ready", text, {"cause": "no connection", "seconds": status.stale_seconds})
    return Explanation("ready", reason.text, {"cause": _CAUSE_BY_REASON.get(reason.cause, "other")})


def _explain_state(status: Status) -> Explanation:
    """Explain why a run in this state is not ready."""
    facts: dict[str, Any] = {"cause": status.state, "reasons": list(status.reasons)}
    if status.state == "failed":
        dropped = {edge.name: edge.dropped for edge in status.edges if edge.dropped}
        node = next((node.name for node in status.nodes if node.state == "failed"), None)
        facts |= {"cause": "failed node", "node": node, "dropped": dropped}
        return Explanation("ready", f"the run has failed: {error_of(status)}", facts)
    if status.state == "paused":
        facts |= {"cause": "pause", "seconds": status.pause.seconds if status.pause else None}
        return Explanation("ready", "the run is paused; resume or step it to continue", facts)
    if status.state == "draining" and status.drain is not None:
        held = {node.name: node.held for node in status.nodes if node.held}
        queued = {edge.name: edge.queued for edge in status.edges if edge.queued}
        facts |= {"cause": "drain", "phase": status.drain.phase, "seconds": status.drain.seconds}
        facts |= {"held": held, "queued": queued}
        detail = ""
        if (waiting := waiting_in(status)) is not None:  # the drain takes long at some node
            detail = f"; {waiting.sentence}"
            facts["ahead"] = waiting.ahead.model_dump()
        elif held:
            detail = f", and {', '.join(held)} still {'holds' if len(held) == 1 else 'hold'} items"
        return Explanation("ready", f"the run is draining (phase {status.drain.phase!r}){detail}", facts)
    sentence_by_state = {
        "stopped": "the run has stopped",
        "created": "the run has not been started",
        "starting": "the run is starting",
        "suspending": "the run is being suspended",
    }
    return Explanation("ready", sentence_by_state.get(status.state, f"the run is {status.state}"), facts)


def _explain_checkpoint(status: Status) -> Iterator[Explanation]:
    """Return a sentence if the last checkpoint failed, and one if a barrier takes long."""
    for cause, problem, facts in conditions_of(status, "checkpoint"):
        newest = (
            "there is no earlier one" if facts["last_id"] is None else f"checkpoint {facts['last_id']} is the newest"
        )
        yield Explanation("checkpoint", f"the last one failed, {newest}: {problem}", {"cause": cause} | facts)
    barrier_text = slow_barrier(status)  # None unless the barrier under way, `status.awaited`, takes long
    # Prefer a sentence with an estimate of the wait. For a drain, the question "ready" has that already.
    if status.state != "draining" and (waiting := waiting_in(status)) is not None:
        barrier_text = waiting.sentence
    if barrier_text is not None and status.awaited is not None:
        yield Explanation(
            "checkpoint", barrier_text, {"cause": "awaited barrier"} | status.awaited.model_dump(mode="json")
        )


def _explain_breakpoint(status: Status) -> Iterator[Explanation]:
    if (point := status.breakpoint) is not None:
        yield Explanation("breakpoint", point.sentence, {"cause": "breakpoint", "at": point.at, "hits": point.hits})


def _explain_pause(status: Status) -> Iterator[Explanation]:
    """Return what the pause has cost each source, if the run is paused."""
    if status.state != "paused" or status.pause is None:
        return
    costs = [each for node in status.nodes if node.role == "source" for each in _pause_cost_of(status.pause, node)]
    yield from costs
    if not costs:
        yield Explanation("pause", "the pause has cost nothing so far: no source is waiting", {"cause": "none"})


def _pause_cost_of(pause: PauseStatus, node: NodeStatus) -> Iterator[Explanation]:
    """Return what the pause has cost one source."""
    name = node.name
    backlog_growth = pause.grown.get(node.name)
    facts: dict[str, Any] = {
        "source": name,
        "state": node.state,
        "position": node.position,
        "backlog": node.backlog,
        "grown": backlog_growth,
        "seconds": pause.seconds,
    }
    backlog = backlog_text(node.backlog, seconds=None)
    if backlog_growth:
        text = f"{name} falls behind: {backlog}, {backlog_growth:,} more than when the pause began"
        yield Explanation("pause", text, {"cause": "falling behind"} | facts)
    elif name in pause.held:
        yield Explanation("pause", f"{name} holds items that it cannot send", {"cause": "held source"} | facts)
    elif node.state == "blocked":
        text = f"{name} has items but no room for them: it was blocked before the pause"
        if node.backlog:
            text += f"; {backlog}"
        yield Explanation("pause", text, {"cause": "blocked source"} | facts)
    elif node.backlog:
        text = f"{name} is not polled: {backlog}, no more than when the pause began"
        yield Explanation("pause", text, {"cause": "not asked"} | facts)
    elif node.backlog is None and node.state != "ended":
        text = f"{name} is not polled, and does not say how many items wait outside"
        if node.total is not None and node.position is not None:
            left = node.total - node.position
            are = "is" if left == 1 else "are"
            text = f"{name} is not polled: {left:,} of its {how_many(node.total, 'item')} {are} still to come"
        yield Explanation("pause", text, {"cause": "not asked"} | facts)


def _facts_as_html(facts: dict[str, Any]) -> str:
    text = "; ".join(f"{key}: {_fact_text(value)}" for key, value in facts.items() if value not in (None, {}, []))
    return f"<br><small>{escape(text)}</small>" if text else ""


def _fact_text(value: Any) -> str:
    if isinstance(value, float):
        return f"{value:.15g}" if value.is_integer() else f"{value:.3f}"
    return value if isinstance(value, str) else json.dumps(value)
