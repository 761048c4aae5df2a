"""Choose a lag from the histogram of a node's late items, and put the trade into words."""

from __future__ import annotations

from collections.abc import Iterator

from streamweave_lab.showing import how_many
from streamweave_lab.status.document import NodeStatus, Status
from streamweave_lab.status.lateness.answer import LagChoice, Lateness, percent, span, written
from streamweave_lab.status.lateness.figures import STEPS, LateFigures, steps_by_source

ENOUGH = 0.999
"""The share of items that the advised lag is to keep."""
_FAR, _FEW, _LONG = 100, 0.01, 3600
"""Outliers are at most this share of all items, or one item; so many times as late as any other; over an hour."""


def lateness_in(status: Status, name: str | None = None) -> Lateness:
    """Return the advice for a node; without a name, for the node that needs the greatest lag.

    A source stands for the nodes after it, and a receiver of late items for their sender.

    Raises: KeyError for an unknown node; ValueError if no item can be late there.
    """
    judges = [node for node in status.nodes if node.lateness is not None]
    if name is not None:
        status.node(name)
        judges = [node for node in judges if _concerns(status, node, name)]
        judges = [node for node in judges if node.name == name and (node.late or node.partly_late)] or judges
    if not judges:
        where = f"in {status.graph!r}" if name is None else f"at {name!r}"
        raise ValueError(f"no item can be late {where}; ask about a window or a join that goes by event time")
    answers = [_advice(node.name, node.lateness) for node in judges if node.lateness is not None]
    return max(answers, key=lambda each: (each.late > 0, each.delay, each.late))


def all_lateness(status: Status) -> Iterator[Lateness]:
    """Yield the advice for each node that has late items."""
    return (_advice(node.name, node.lateness) for node in status.nodes if node.lateness and node.lateness.missed)


def _concerns(status: Status, judge: NodeStatus, name: str) -> bool:
    if judge.name == name or (judge.lateness is not None and name in judge.lateness.lags):
        return True
    return any(edge.source == f"{judge.name}.late" and edge.target.rpartition(".")[0] == name for edge in status.edges)


def _advice(node: str, figures: LateFigures) -> Lateness:
    lags = figures.lags
    now = LagChoice(max(lags.values(), default=0.0), 0.0, _share(figures.missed, figures.items), 0)
    choices = tuple(_choices(figures)) if figures.missed else ()
    usual = choices[: _without_outliers(figures, now.lag)]
    enough = (each for each in usual if each.share >= ENOUGH > now.share)
    best = next(enough, usual[-1] if usual else now)
    best = best if best.share > now.share else now
    raised = {} if best is now else _raised(figures, best.delay)
    found = _found(node, figures, now)
    trade = None if best is now else _trade(best, raised, is_mixed=figures.is_mixed)
    most = _most(best, usual[-1], figures) if best is not now and best is not usual[-1] else None
    rest = _rest(figures, choices[len(usual) :], is_advised=best is not now)
    doubt = _doubt(figures, best.delay, now.lag)
    return Lateness(
        node=node,
        sentence="; ".join(filter(None, (found, trade, most, rest, doubt))),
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


def _share(lost: int, items: int) -> float:
    return max(0, items - lost) / items if items else float(not lost)


def _raised(figures: LateFigures, delay: float) -> dict[str, float]:
    """Return the lags that keep all items up to `delay` late, for those sources that have sent such items."""
    raised, steps_of = {}, steps_by_source(figures)
    for source, lag in figures.lags.items():
        if steps := [more for more in steps_of.get(source, ()) if more <= delay]:
            raised[source] = round(lag + max(steps), 9)
    return raised


def _choices(figures: LateFigures) -> Iterator[LagChoice]:
    lost = figures.beyond + sum(count for _, count in figures.counts)
    for more, count in figures.counts:
        lost -= count
        lag = max((figures.lags | _raised(figures, more)).values(), default=more)
        yield LagChoice(lag, more, _share(lost, figures.measured), count)


def _leaps(figures: LateFigures, lag: float) -> Iterator[int]:
    """Yield the indexes of the histogram's steps that are far later than all steps before them."""
    usual = max(lag, figures.step)
    for index, (more, _) in enumerate(figures.counts):
        if more > max(_FAR * usual, _LONG):
            yield index
        usual = max(usual, more)


def _without_outliers(figures: LateFigures, lag: float) -> int:
    """Return how many steps of the histogram are below the outliers."""
    for index in _leaps(figures, lag):
        if sum(count for _, count in figures.counts[index:]) <= max(1, _FEW * figures.measured):
            return index
    return len(figures.counts)


def _doubt(figures: LateFigures, advised: float, lag: float) -> str | None:
    """Return a warning if the advice is for many items that are far later than all others."""
    if figures.beyond or all(figures.counts[index][0] > advised for index in _leaps(figures, lag)):
        return None
    return "but first look for an event time from the future, which makes all items late: ahead= refuses it"


def _found(node: str, figures: LateFigures, now: LagChoice) -> str:
    if not figures.missed:
        return f"none of {how_many(figures.items, 'item')} came too late for {node}"
    items = how_many(figures.items, "item")
    kept = percent(now.share)
    if not figures.partly_late:
        return f"{figures.late:,} of {items} came too late for {node}, which kept {kept}"
    wholly = f" ({figures.late:,} of them for all)" if figures.late else ""
    return f"{figures.missed:,} of {items} came too late for some results of {node}{wholly}, and {kept} were in time"


def _trade(choice: LagChoice, lags: dict[str, float], *, is_mixed: bool) -> str:
    where = " and ".join(f"lag={written(lag)} on {source}" for source, lag in lags.items())
    keeps = f"{where} would keep {'about ' if is_mixed else ''}{percent(choice.share)}"
    if not choice.delay:
        return f"they were late by the lag before the resume, and {keeps}"
    return f"{keeps}, and results would come {span(choice.delay)} later"


def _most(advised: LagChoice, greatest: LagChoice, figures: LateFigures) -> str:
    """Return what the advised lag leaves out. A share such as 99.9 % hides that this may be most late items."""
    left = round((greatest.share - advised.share) * figures.measured)
    return f"{how_many(left, 'more item')} would need up to lag={written(greatest.lag)}"


def _rest(figures: LateFigures, outliers: tuple[LagChoice, ...], *, is_advised: bool) -> str | None:
    """Return why no lag is advised for some late items, if that is so."""
    if figures.beyond:
        return (
            f"no lag keeps the {how_many(figures.beyond, 'item')} that came more than {span(STEPS[-1])} late: "
            f"check the event times, and refuse those from the future with ahead="
        )
    if outliers:
        count = sum(each.items for each in outliers)
        return (
            f"{how_many(count, 'item')} came up to {span(outliers[-1].delay)} late, which is too long to wait for: "
            f"check {'its event time' if count == 1 else 'their event times'}"
        )
    if figures.missed and not is_advised:
        return "the lag that they need is not known, because a source was idle or a shard has moved"
    return None
