"""`sw.Run` has what all runs share, and a class of one's own needs only the basic members."""

from typing import Any, assert_type

import streamweave_lab as sw


async def look(run: sw.Run) -> None:
    assert_type(run.dropped, dict[str, int])
    assert_type(run.events[0].message, str)
    assert_type((await run.history()).versions[0].why, str)
    assert_type(await run.savepoint("before"), sw.Savepoint)
    assert_type((await run.configure(limit=3, verify=5)).applied, bool)
    await run.try_advice(run.advice()[0])
    await run.state_of("means")
    await run.profile("means")
    await run.tune("rows", lag=5)
    run["means"].to_pandas()
    run.lateness()
    run.explain()
    run.report("report.html")
    if run.failure is not None:
        run.debug()
    run.raise_failure()


class Own:
    name = "own"

    @property
    def settled(self) -> bool:
        return False

    def status(self, *args: Any, **kwargs: Any) -> Any:
        return None

    observe = on_end = ask = done = drain = suspend = stop = configure = status
    reload = rollback = plan = checkpoint = pause = step = resume = tap = status


class Subclass(Own, sw.Run):
    pass


async def use(graph: sw.Graph, remote: sw.RemoteRun) -> None:
    await look(graph.start())
    await look(graph.start(workers=2))
    await look(remote)
    await look(Subclass())
    sw.console(Own())
    assert_type(graph.trace(), sw.Trace)


store: sw.Store = sw.SQLiteStore("state.db")
warm: sw.Expression = sw.col("temp") > 20
counted: sw.Fold[Any, int] = sw.count()
