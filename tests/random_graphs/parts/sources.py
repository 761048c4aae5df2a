"""Random rows, and the sources that send them."""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq

import streamweave_lab as sw
from streamweave_lab import connectors
from tests.random_graphs.model import Item, Row, item
from tests.random_graphs.plan import Plan, Stream

FIRST_TIME = 1000

Kind = Callable[..., Any]
"""Makes a source of a plan, a name, rows, and the options for event time."""


def random_rows(plan: Plan, disorder: int) -> list[Row]:
    """Return rows that are at most `disorder` seconds behind an earlier one."""
    count, span = plan.one_of(*plan.scale.rows), plan.span * plan.one_of(0.3, 1, 1)
    random = plan.dice.random
    times = (FIRST_TIME + int(n * span / count) - int(random() ** 3 * (disorder + 1)) for n in range(count))
    return [Row(float(time), int(random() * plan.keys), int(random() * 99) + 1) for time in times]


def source(plan: Plan, kind: Kind, rows: list[Row], lag: int) -> Stream:
    name = plan.name(kind.__name__, f"{len(rows)} rows", f"lag={lag}")
    node = kind(plan, name, rows, time="t", lag=lag)
    return Stream([node.out], rows[: plan.positions.get(name)])


def any_source(plan: Plan, kinds: Sequence[Kind] = ()) -> Stream:
    """Add a source of which no row is late."""
    lag = plan.one_of(0, 3, 3, 100)
    kind = plan.dice.choice(kinds or (*IN_ORDER, several_files))
    stream = source(plan, kind, random_rows(plan, disorder=min(lag, 15)), lag)
    plan.tunings += [(stream.ports[0].node.name, {"lag": lag + more}) for more in (0, 5, 50)]
    return stream


def dicts(plan: Plan, name: str, rows: list[Row], **timing: Any) -> Any:
    return sw.Replay(name, [item(*row) for row in rows], **timing)


def paced(plan: Plan, name: str, rows: list[Row], **timing: Any) -> Any:
    return dicts(plan, name, rows, every=20 * plan.scale.seconds / len(rows), **timing)


def feed(plan: Plan, name: str, rows: list[Row], **timing: Any) -> Any:
    return sw.Replay(name, Feed(rows), **timing)


def table(plan: Plan, name: str, rows: list[Row], **timing: Any) -> Any:
    return sw.Replay(name, _arrow(rows), **timing)


def parquet(plan: Plan, name: str, rows: list[Row], **timing: Any) -> Any:
    path = plan.folder / f"{name}.parquet"
    pq.write_table(_arrow(rows), path, row_group_size=len(rows) // 3)
    return connectors.Parquet(name, path, **timing)


def several_files(plan: Plan, name: str, rows: list[Row], **timing: Any) -> Any:
    """The files overlap in time."""
    plan.can_drain = False
    for part in range(3):
        pq.write_table(_arrow(rows[part::3]), plan.folder / f"{name}-{part}.parquet", row_group_size=len(rows) // 7 + 1)
    return connectors.Parquet(name, plan.folder / f"{name}-*.parquet", **timing)


def csv(plan: Plan, name: str, rows: list[Row], **timing: Any) -> Any:
    path = plan.folder / f"{name}.csv"
    lines = (",".join("" if cell is None else str(cell) for cell in row) for row in [Row._fields, *rows])
    path.write_text("\n".join(lines) + "\n", encoding="utf-8")
    return connectors.CSV(name, path, types={"t": float, "k": int, "v": int}, **timing)


IN_ORDER = (dicts, paced, feed, table, parquet, csv)
"""The kinds that keep the order of their rows."""


class Feed:
    """An async iterable that each run can read again."""

    def __init__(self, rows: list[Row]) -> None:
        self.rows = rows

    async def __aiter__(self) -> AsyncIterator[Item]:
        pause_every = len(self.rows) // 100 + 1
        for number, row in enumerate(self.rows):
            if number % pause_every == 0:
                await asyncio.sleep(0)
            yield item(*row)


def _arrow(rows: list[Row]) -> pa.Table:
    return pa.table(dict(zip(Row._fields, zip(*rows, strict=True), strict=True)))
