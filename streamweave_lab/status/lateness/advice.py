"""Advise which `lag=` the sources need so that a node gets fewer late items. `run.lateness()` returns this advice.

An item is late if it arrives after its time window has closed. The `lag` of a source says how many seconds windows wait
for items that come out of order, so more lag keeps more items, but delays all results.

Each window or join has a histogram, `LateFigures.counts`, of pairs (extra lag in seconds, items that it would have
kept). Each bucket becomes one `LagChoice`. The advice is the smallest choice that keeps 99.9 % of the items, or else
the largest. Outliers, which probably have wrong timestamps, are not waited for.

In `LateFigures`, `missed` counts the items that were late for some results (`partly_late`) or for all (`late`).
`measured` counts the items examined for the histogram, late or not, and `beyond` those later than its last bucket.
`lags` has the present lag of each source. The `delay` of a choice is its extra lag.

After a lag was changed, by tuning or by a resume, `missed` still says what has happened. But the advice goes by the
histogram alone, which says what the present lag would have lost.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from streamweave_lab.helpers.showing import how_many
from streamweave_lab.status.document import NodeStatus, Status
from streamweave_lab.status.lateness.answer import LagChoice, Lateness, duration_text, number_text, percent_text
from streamweave_lab.status.lateness.figures import STEPS, LateFigures, steps_by_source

_TARGET_SHARE = 0.999
"""The share of items that the advised lag is to keep."""
_JUMP_FACTOR = 100
_JUMP_MIN_SECONDS = 3600
"""A bucket is a jump if it is later than this, and over `_JUMP_FACTOR` times as late as all buckets before it."""
_MAX_OUTLIER_SHARE = 0.01
"""The items from a jump on are outliers if they are at most this share of all items, or a single item."""


def lateness_in(status: Status, name: str | None = None) -> Lateness:
    """Return the advice for a node; without a name, for the node that needs the greatest lag.

    `name` may also be a source, which means the nodes after it, or a node that is connected to another's port `late`.

    Raises: KeyError for an unknown node; ValueError if no item can be late there.
    """
    candidates = [node for node in status.nodes if node.lateness is not None]
    if name is not None:
        status.node(name)  # raises KeyError for an unknown name
        candidates = [node for node in candidates if _concerns(status, node, name)]
        named = [node for node in candidates if node.name == name and (node.late or node.partly_late)]
        if named:  # the node's own late items come first
            candidates = named
    if not candidates:
        where = f"in {status.graph!r}" if name is None else f"at {name!r}"
        raise ValueError(f"no item can be late {where}; ask about a window or a join that goes by event time")
    answers = [_advice(node.name, node.lateness) for node in candidates if node.lateness is not None]
    answer = max(answers, key=lambda each: (each.late > 0, each.delay, each.late))
    places = {node.name for node in candidates}
    earlier = [each for each in status.earlier_losses if each.place in places and each.cause in ("late", "partly_late")]
    if earlier:  # nothing is known of how late they were
        return replace(answer, sentence=f"{answer.sentence}; not counted here: {', '.join(map(str, earlier))}")
    return answer


def all_lateness(status: Status) -> Iterator[Lateness]:
    """Yield the advice for each node that has late items."""
    return (_advice(node.name, node.lateness) for node in status.nodes if node.lateness and node.lateness.missed)


def _concerns(status: Status, node: NodeStatus, name: str) -> bool:
    """Return whether `name` is the node itself, one of its sources, or a receiver of its late items."""
    if node.name == name or (node.lateness is not None and name in node.lateness.lags):
        return True
    return any(edge.source == f"{node.name}.late" and edge.receiver == name for edge in status.edges)


def _advice(node: str, figures: LateFigures) -> Lateness:
    """Return the advice for one node. `now`, below, stands for leaving the lags as they are."""
    lags = figures.lags
    share = _kept_share(figures.missed, figures.items)
    clauses: list[str | None] = [_late_items_clause(node, figures, share)]
    lost = figures.missed
    if lost and _has_had_other_lags(figures):
        lost = figures.still_missed
        share_so_far, share = share, _kept_share(lost, figures.measured)
        clauses.append(_present_lag_clause(figures, share, share_so_far))
        figures = replace(figures, counts=tuple((extra_lag, count) for extra_lag, count in figures.counts if extra_lag))
    now = LagChoice(lag=max(lags.values(), default=0.0), delay=0.0, share=share, items=0)
    choices = tuple(_choices(figures)) if lost else ()
    reasonable = choices[: _buckets_before_outliers(figures, now.lag)]
    outliers = choices[len(reasonable) :]
    best = _best_choice(reasonable, now)
    is_advised = best is not now
    raised = _raised_lags(figures, best.delay) if is_advised else {}
    if is_advised:
        clauses.append(_trade_off_clause(best, raised, is_mixed=figures.is_mixed))
        if best is not reasonable[-1]:
            clauses.append(_left_out_clause(best, reasonable[-1], figures))
    clauses.append(_no_advice_clause(figures, outliers, lacks_advice=lost > 0 and not is_advised))
    clauses.append(_future_time_warning(figures, best.delay, now.lag))
    return Lateness(
        node=node,
        sentence="; ".join(filter(None, clauses)),
        lag=best.lag,
        share=best.share,
        delay=best.delay,
        lags=lags | raised,
        items=figures.items,
        late=figures.missed,
        now=now,
        choices=choices,
        samples=figures.samples,
        partly_late=figures.partly_late,
    )


def _has_had_other_lags(figures: LateFigures) -> bool:
    """Return whether items may have been late, or in time, because of a lag that no longer holds."""
    return figures.lag_changed_at is not None or any(extra_lag == 0 for extra_lag, _ in figures.counts)


def _best_choice(choices: tuple[LagChoice, ...], now: LagChoice) -> LagChoice:
    """Return the first of the ascending choices that keeps enough items, or else the last; `now` if that is no gain.

    If the present lag keeps enough already, the last choice is taken.
    """
    if not choices:
        return now
    best = choices[-1]
    if now.share < _TARGET_SHARE:
        best = next((choice for choice in choices if choice.share >= _TARGET_SHARE), best)
    return best if best.share > now.share else now


def _kept_share(lost: int, items: int) -> float:
    if items == 0:
        return 0.0 if lost else 1.0
    return max(0, items - lost) / items


def _raised_lags(figures: LateFigures, delay: float) -> dict[str, float]:
    """Return the lags that keep all items up to `delay` late, for those sources that have sent such items."""
    raised = {}
    extra_lags_of = steps_by_source(figures)  # the buckets into which each source's late items fell
    for source, lag in figures.lags.items():
        if extra_lags := [extra_lag for extra_lag in extra_lags_of.get(source, ()) if 0 < extra_lag <= delay]:
            raised[source] = round(lag + max(extra_lags), 9)  # without the noise of adding floats
    return raised


def _choices(figures: LateFigures) -> Iterator[LagChoice]:
    """Yield a choice for each bucket of the histogram, the smallest lag first."""
    lost = figures.beyond + sum(count for _, count in figures.counts)
    for extra_lag, count in figures.counts:
        lost -= count
        lag = max((figures.lags | _raised_lags(figures, extra_lag)).values(), default=extra_lag)
        yield LagChoice(lag, delay=extra_lag, share=_kept_share(lost, figures.measured), items=count)


def _jumps(figures: LateFigures, lag: float) -> Iterator[int]:
    """Yield the indexes of the buckets that are far later than all buckets before them."""
    latest_so_far = max(lag, figures.step)  # being late by the present lag or by one window is ordinary
    for index, (extra_lag, _) in enumerate(figures.counts):
        if extra_lag > max(_JUMP_FACTOR * latest_so_far, _JUMP_MIN_SECONDS):
            yield index
        latest_so_far = max(latest_so_far, extra_lag)


def _buckets_before_outliers(figures: LateFigures, lag: float) -> int:
    """Return how many buckets of the histogram are below the outliers."""
    for index in _jumps(figures, lag):
        if sum(count for _, count in figures.counts[index:]) <= max(1, _MAX_OUTLIER_SHARE * figures.measured):
            return index
    return len(figures.counts)


def _future_time_warning(figures: LateFigures, advised: float, lag: float) -> str | None:
    """Return a warning if the `advised` extra lag waits for items that are far later than all others."""
    bucket_seconds = [seconds for seconds, _ in figures.counts]
    waits_for_jump = any(bucket_seconds[index] <= advised for index in _jumps(figures, lag))
    if figures.beyond or not waits_for_jump:  # with `beyond`, `_no_advice_clause` gives this warning
        return None
    return "but first look for an event time from the future, which makes all items late: ahead= refuses it"


def _late_items_clause(node: str, figures: LateFigures, share: float) -> str:
    """Say how many items came late, and that this `share` did not."""
    if not figures.missed:
        return f"none of {how_many(figures.items, 'item')} came too late for {node}"
    items = how_many(figures.items, "item")
    kept = percent_text(share)
    if not figures.partly_late:
        return f"{figures.late:,} of {items} came too late for {node}, which kept {kept}"
    wholly = f" ({figures.late:,} of them for all)" if figures.late else ""
    return f"{figures.missed:,} of {items} came too late for some results of {node}{wholly}, and {kept} were in time"


def _present_lag_clause(figures: LateFigures, share: float, share_so_far: float) -> str | None:
    """Say which `share` of the items the present lags keep, unless that is what was kept so far."""
    present = f"the present {_lags_text(figures.lags)}"
    if not figures.measured:
        return f"no item has come yet under {present}"
    if percent_text(share) == percent_text(share_so_far):
        return None
    keeps = "keep" if len(figures.lags) > 1 else "keeps"
    return f"{present} {keeps} {'about ' if figures.is_mixed else ''}{percent_text(share)}"


def _lags_text(lags: dict[str, float]) -> str:
    return " and ".join(f"lag={number_text(lag)} on {source}" for source, lag in lags.items())


def _trade_off_clause(choice: LagChoice, lags: dict[str, float], *, is_mixed: bool) -> str:
    """Say which lags to set, what they would keep, and how much they would delay the results.

    `is_mixed` means that streams meet before the node. Then timing decides what is late, and the share is an estimate.
    """
    keeps = f"{_lags_text(lags)} would keep {'about ' if is_mixed else ''}{percent_text(choice.share)}"
    return f"{keeps}, and results would come {duration_text(choice.delay)} later"


def _left_out_clause(advised: LagChoice, greatest: LagChoice, figures: LateFigures) -> str:
    """Return what the advised lag leaves out. A share such as 99.9 % hides that this may be most late items."""
    left = round((greatest.share - advised.share) * figures.measured)
    return f"{how_many(left, 'more item')} would need up to lag={number_text(greatest.lag)}"


def _no_advice_clause(figures: LateFigures, outliers: tuple[LagChoice, ...], *, lacks_advice: bool) -> str | None:
    """Return why no lag is advised for some late items, if that is so."""
    if figures.beyond:
        return (
            f"no lag keeps the {how_many(figures.beyond, 'item')} that came more than {duration_text(STEPS[-1])} late: "
            f"check the event times, and refuse those from the future with ahead="
        )
    if outliers:
        count = sum(each.items for each in outliers)
        return (
            f"{how_many(count, 'item')} came up to {duration_text(outliers[-1].delay)} late, "
            "which is too long to wait for: "
            f"check {'its event time' if count == 1 else 'their event times'}"
        )
    if lacks_advice:
        return "the lag that they need is not known, because a source was idle or a shard has moved"
    return None
