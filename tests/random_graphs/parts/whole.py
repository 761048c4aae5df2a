"""Draw a whole graph: sources, then steps and joins, then an end for each stream that nothing reads."""

from tests.random_graphs.parts import branches, ends, joins, sources, steps, windows
from tests.random_graphs.plan import Plan, Stream


def draw(plan: Plan) -> Plan:
    streams = [_beginning(plan) for _ in range(plan.one_of(1, 2, 2, 3))]
    unread = list(range(len(streams)))
    for _ in range(plan.one_of(1, 2, 3, 4)):
        # A stream that is read a second time makes a fork.
        picked = sorted({plan.dice.choice(unread if plan.chance(0.8) else range(len(streams))) for _ in range(2)})
        inputs = [streams[number] for number in picked]
        if len(inputs) == 2 and plan.chance(0.5):
            streams.append(joins.any_join(plan, *inputs))
        else:
            streams.append(steps.any_step(plan, sum(inputs, Stream([], []))))
        unread = [number for number in unread if number not in picked] + [len(streams) - 1]
    for number in unread:
        ends.any_end(plan, streams[number])
    if plan.chance(0.4):
        plan.one_of(branches.late_rows, branches.late_rows, branches.idle_source)(plan)
    return plan


def _beginning(plan: Plan) -> Stream:
    if plan.chance(0.6):
        return sources.any_source(plan)
    return plan.one_of(_window_on_columns, _window_on_columns, branches.dirty_columns, joins.zipped)(plan)


def _window_on_columns(plan: Plan) -> Stream:
    """Most other nodes turn columns into rows, so chance alone would seldom bring columns to a window."""
    return windows.sliding(plan, sources.any_source(plan, (sources.table, sources.parquet)))
