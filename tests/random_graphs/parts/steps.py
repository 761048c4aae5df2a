"""Steps from one stream to another. Their rows and event times do not depend on timing, so any part may follow."""

import asyncio
from collections.abc import Callable
from math import inf

import streamweave_lab as sw
from tests.random_graphs.model import INSTANT, Item, Row, is_one_in, item, row_of, sliding_panes
from tests.random_graphs.parts.windows import grid, sessions, sliding
from tests.random_graphs.plan import Plan, Stream


def any_step(plan: Plan, stream: Stream) -> Stream:
    with_state = (sliding, sliding, sliding, sessions, sessions, timers, deduplicate, merge, retry, delay, throttle)
    others = (chain, expressions, burst, diamond, iterate, awaited, in_threads)
    supervised = (refusing, restarting_window, restarting_group, restarting_group, restarting_group)
    return plan.one_of(*with_state, *others, *supervised)(plan, stream)


class Buckets(sw.KeyedStep):
    """Sums by ten seconds, with timers."""

    sums = sw.PerKey({})

    def on_item(self, item: Item) -> None:
        end = int(item["t"] // 10 + 1) * 10
        self.sums[end] = self.sums.get(end, 0) + item["v"]
        self.at(end)

    def on_timer(self, time: float) -> None:
        self.emit(self.out, item(time, self.key, self.sums.pop(int(time))))
        if not self.sums:
            self.forget()


class OrderedBuckets(Buckets):
    in_order = True


def timers(plan: Plan, stream: Stream) -> Stream:
    kind = plan.one_of(Buckets, OrderedBuckets)
    node = kind(plan.name("timers", kind.__name__), key="k")
    sums = [Row(end, key, sum(values)) for (end, key), values in sliding_panes(stream.rows, 10, 10).items()]
    return plan.through(stream, node, sums)


def deduplicate(plan: Plan, stream: Stream) -> Stream:
    alike = plan.mapped(stream, lambda each: {**each, "v": 1})
    node = sw.Deduplicate(plan.name("deduplicate"), ["t", "k"], plan.one_of(inf, 10))
    return plan.through(alike, node, list({Row(t, k, 1) for t, k, _ in stream.rows}))


def merge(plan: Plan, stream: Stream) -> Stream:
    return plan.through(stream, sw.Merge(plan.name("merge"), every=plan.one_of(1, 10)))


def delay(plan: Plan, stream: Stream) -> Stream:
    return plan.through(stream, sw.Delay(plan.name("delay"), plan.scale.seconds))


def throttle(plan: Plan, stream: Stream) -> Stream:
    node = sw.Throttle(plan.name("throttle"), 1, 0.05, key="k")
    plan.link(stream, node)
    return Stream([node.out, node.excess], stream.rows)


def chain(plan: Plan, stream: Stream) -> Stream:
    """Add quick nodes in a line, which the engine fuses."""
    copies = plan.mapped(plan.mapped(stream, dict), dict)
    most = sw.Filter(plan.name("filter"), lambda each: each["v"] % 7)
    return plan.mapped(plan.through(copies, most, [row for row in stream.rows if row.v % 7]), dict)


def expressions(plan: Plan, stream: Stream) -> Stream:
    """Add nodes that can work on columns."""
    large = plan.through(stream, sw.Filter(plan.name("filter"), sw.col("v") > 5))
    raised = [Row(t, k, v + 1) for t, k, v in stream.rows if v > 5]
    return plan.through(large, sw.Assign(plan.name("assign"), v=sw.col("v") + 1), raised)


def burst(plan: Plan, stream: Stream) -> Stream:
    rare, many = plan.scale.rare, plan.scale.burst

    def spread(row: Row) -> list[Row]:
        count = many if is_one_in(rare, row) else 1
        return [Row(row.t, row.k + more, row.v) for more in range(count)]

    node = sw.FlatMap(plan.name("burst"), lambda each: [item(*row) for row in spread(row_of(each))])
    return plan.through(stream, node, [each for row in stream.rows for each in spread(row)])


def diamond(plan: Plan, stream: Stream) -> Stream:
    node = sw.Route(plan.name("route"), odd=lambda each: each["k"] % 2)
    plan.link(stream, node)
    odd = Stream([node["odd"]], [row for row in stream.rows if row.k % 2])
    even = Stream([node.rest], [row for row in stream.rows if not row.k % 2])
    return any_step(plan, odd) + plan.mapped(even, dict)


def iterate(plan: Plan, stream: Stream) -> Stream:
    name = plan.name("iterate")
    node = sw.Iterate(name, lambda each: {**each, "v": each["v"] // 2}, until=lambda each: each["v"] < 20, limit=1)
    plan.link(stream, node)
    return Stream([node.out, node.unconverged], [Row(t, k, v if v < 20 else v // 2) for t, k, v in stream.rows])


async def _soon(item: Item) -> Item:
    if item["v"] % 5 == 0:
        await asyncio.sleep(0)
    return item


def awaited(plan: Plan, stream: Stream) -> Stream:
    slots, ordered = plan.scale.concurrency, plan.chance(0.5)
    node = sw.MapAsync(plan.name("awaited", f"{ordered=}"), _soon, concurrency=slots, ordered=ordered)
    plan.tunings += [(node.name, {"concurrency": other}) for other in (slots // 4, slots * 3)]
    return plan.through(stream, node)


def in_threads(plan: Plan, stream: Stream) -> Stream:
    """Only a run on the real clock uses the threads."""
    return plan.through(stream, sw.Map(plan.name("threads"), dict, workers=2, on="threads"))


def retry(plan: Plan, stream: Stream) -> Stream:
    failed = set()

    def fail_once(item: Item) -> Item:
        if item["v"] % 4 == 0 and row_of(item) not in failed:
            failed.add(row_of(item))
            raise OSError("try again")
        return item

    async def fail_once_soon(item: Item) -> Item:
        return fail_once(await _soon(item))

    f, options = plan.one_of((fail_once, {}), (fail_once_soon, {"concurrency": plan.scale.concurrency}))
    return plan.through(stream, sw.Retry(plan.name("retry", options), f, attempts=5, delay=0.005, **options))


def refusing(plan: Plan, stream: Stream) -> Stream:
    """Add a supervised node without state that refuses some rows."""
    policy = plan.one_of("skip", "restart")
    node = sw.Map(plan.name("refusing"), _refuser(plan.scale.rare))
    plan.supervise[node.name] = _supervision(policy)
    return plan.through(stream, node, _not_refused(plan, node.name, stream))


def restarting_window(plan: Plan, stream: Stream) -> Stream:
    """Add a window that restarts after each row that it refuses. It must keep its panes."""
    checked, size = _refuser(plan.scale.rare), plan.one_of(10, 30)
    name = plan.name("restarting_window", size)
    node = sw.Window(name, sw.sum("v"), grid(size, 10), key=lambda each: checked(each)["k"])
    plan.supervise[name] = _supervision("restart")
    panes = sliding_panes(_not_refused(plan, name, stream), size, 10)
    sums = plan.through(stream, node, [Row(end - INSTANT, key, sum(values)) for (end, key), values in panes.items()])
    return plan.mapped(sums, lambda result: item(result.end - INSTANT, result.key, result.value))


def restarting_group(plan: Plan, stream: Stream) -> Stream:
    """Add built-in nodes that hold items, and restart whenever the node before or after them refuses a row."""
    first = len(plan.nodes)
    holding = plan.one_of(sliding, sliding, sessions, deduplicate, merge, retry, delay, awaited)
    for step in plan.dice.sample([holding, refusing], 2):
        stream = step(plan, stream)
    for name in list(plan.nodes)[first:]:
        plan.supervise[name] = _supervision("restart_group", group=f"group_{first}")
    return stream


def _supervision(policy: str, group: str | None = None) -> sw.Supervision:
    return sw.Supervision(policy=policy, group=group, backoff=0.001, quiet=0, max_restarts=99)


def _refuser(rare: int) -> Callable[[Item], Item]:
    def checked(item: Item) -> Item:
        if is_one_in(rare, row_of(item)):
            raise ValueError("a bad row")
        return item

    return checked


def _not_refused(plan: Plan, name: str, stream: Stream) -> list[Row]:
    """Return the rows that a node with a `_refuser` takes, and note that it must count the others as lost."""
    taken = [row for row in stream.rows if not is_one_in(plan.scale.rare, row)]
    plan.refusals[name] = len(stream.rows) - len(taken)
    return taken
