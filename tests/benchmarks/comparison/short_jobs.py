"""The jobs of the comparison, and the process that does them: a line in names a job, and a line out has its seconds.

A job prepares and warms up, and returns a function for one turn. Each imports only what it needs, because an older
package may lack what the others need.
"""

from __future__ import annotations

import gc
import json
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import cached_property, partial
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from statistics import fmean
from typing import Any
from uuid import uuid4

from tests.benchmarks.comparison import own_time
from tests.benchmarks.report import REPOSITORY
from tests.benchmarks.throughput.right import HOW_MANY
from tests.benchmarks.throughput.workloads import SIZES, given

Turn = Callable[[], float]

CSV_ROWS, PARQUET_ROWS = 60_000, 300_000
MESSAGES = 30_000
FLIGHTS = 8000
REQUESTS = 20
PYDANTIC = "import pydantic\nclass Model(pydantic.BaseModel):\n    number: int = 1"


class Setting(ExitStack):
    """The inputs, the broker and the kernel that the jobs of one process share."""

    def __init__(self, inputs: Path) -> None:
        super().__init__()
        self.inputs = inputs

    @cached_property
    def kernel(self) -> Any:
        """A kernel with a paused graph that runs flat out when it is resumed."""
        from tests.benchmarks.jupyter.kernels import FLAT_OUT, Kernel

        kernel = self.enter_context(Kernel())
        kernel.cell("from tests.benchmarks.comparison import own_time; own_time.install()")
        kernel.cell(f"{FLAT_OUT}\nawait asyncio.sleep(0.05)\nawait run.pause()")
        return kernel


def write_tables(setting: Setting) -> None:
    """Write the tables that both sides read."""
    from tests.benchmarks.columns import table_jobs

    for rows in (CSV_ROWS, PARQUET_ROWS):
        table_jobs.write_tables(setting.inputs, rows)


def start_kafka(setting: Setting) -> None:
    """Start a broker with a topic to read and one to write, and note its address."""
    from tests.benchmarks.connectors.kafka import PARTITIONS, bare_write
    from tests.benchmarks.connectors.streams import readings
    from tests.systems.servers.kafka import KafkaBroker

    broker = setting.enter_context(KafkaBroker())
    bare_write(broker, broker.create_topic("in", PARTITIONS), list(readings(MESSAGES)))
    broker.create_topic("out", PARTITIONS)
    (setting.inputs / "kafka").write_text(broker.address)


def _timed(work: Callable[[], object], expected: object, repeats: int = 1) -> Turn:
    def turn() -> float:
        began = time.process_time()
        for _ in range(repeats):
            found = work()
            assert found == expected, f"the result is {found} instead of {expected}"
        return (time.process_time() - began) / repeats

    return turn


def _workload(contender: str, name: str, size: int, _: Setting) -> Turn:
    work, items = import_module(f"tests.benchmarks.throughput.{contender}").CAN[name], given(name, size)
    for _round in range(10):  # Python 3.11 optimizes a function after some calls
        work(items[:100])
    return _timed(partial(work, items), HOW_MANY[name](items))


def _table(file: str, setting: Setting) -> Turn:
    from tests.benchmarks.columns.table_jobs import with_names

    def work() -> int:
        return len(with_names(setting.inputs / file))

    return _timed(work, work())


def _kafka_read(setting: Setting) -> Turn:
    import streamweave_lab as sw
    from tests.benchmarks.connectors.streams import whole_run

    source = sw.connectors.Kafka("in", (setting.inputs / "kafka").read_text(), "in", follow=False)
    turn = _timed(lambda: whole_run(source >> sw.Count("all"))["all"].count, MESSAGES)
    turn()
    return turn


def _kafka_write(setting: Setting) -> Turn:
    import streamweave_lab as sw
    from tests.benchmarks.connectors.streams import readings, whole_run

    def work(items: list[Any]) -> int:
        sink = sw.connectors.KafkaTopic("out", (setting.inputs / "kafka").read_text(), "out", key="sensor")
        return whole_run(sw.Replay("items", items) >> sink).status().node("out").items_in["in"]

    work(list(readings(1000)))
    return _timed(partial(work, list(readings(MESSAGES))), MESSAGES)


def _first_flights(_: Setting) -> Turn:
    from tests.benchmarks.throughput.flights import graph

    return _timed(partial(graph, FLIGHTS), graph(FLIGHTS))


def _all_flights(_: Setting) -> Turn:
    from tests.benchmarks.throughput.flights import OF_THE_YEAR, graph

    graph(1000)
    return _timed(graph, OF_THE_YEAR)


def _all_flights_by_hand(_: Setting) -> Turn:
    from tests.benchmarks.throughput.flights import OF_THE_YEAR, by_hand

    return _timed(by_hand, OF_THE_YEAR, repeats=2)  # so that it lasts about as long as the graph beside it


def _import(statements: str, _: Setting) -> Turn:
    def turn() -> float:
        code = f"from time import process_time\nbegan = process_time()\n{statements}\nprint(process_time() - began)"
        return float(subprocess.run([sys.executable, "-c", code], stdout=subprocess.PIPE, check=True).stdout)

    import_module("streamweave_lab")  # which compiles it
    return turn


def _requests(kernel: Any, request: Callable[[], object]) -> Turn:
    """A turn is the processor time that the kernel uses between a request and its answer."""
    used = kernel.processor_clock()

    def turn() -> float:
        kernel.cell("await run.resume()")
        seconds = []
        for _ in range(REQUESTS):
            time.sleep(0.003)  # the graph must be at work again when the next request arrives
            began = used()
            request()
            seconds.append(used() - began)
        kernel.cell("await run.pause()")
        return fmean(sorted(seconds)[: REQUESTS // 2])  # the others have waited for the core, or this process has

    return turn


def _cell(setting: Setting) -> Turn:
    return _requests(setting.kernel, setting.kernel.timed_cell)


def _click(setting: Setting) -> Turn:
    comm = setting.kernel.value("sw.console(run).model_id")
    return _requests(setting.kernel, lambda: setting.kernel.timed_click(comm, "resume", uuid4().hex))


JOBS: dict[str, Callable[[Setting], Turn]] = {
    "W1": partial(_workload, "ours", "W1", 300_000),
    "W2": partial(_workload, "ours", "W2", 800_000),
    "W3": partial(_workload, "ours", "W3", 150_000),
    "W4": partial(_workload, "ours", "W4", 300_000),
    "csv": partial(_table, f"{CSV_ROWS}.csv"),
    "parquet": partial(_table, f"{PARQUET_ROWS}.parquet"),
    "kafka_read": _kafka_read,
    "kafka_write": _kafka_write,
    "cell": _cell,
    "click": _click,
    "flights": _first_flights,
    "import": partial(_import, "import streamweave_lab"),
    "flights_bar": _all_flights,
    "flights_by_hand": _all_flights_by_hand,
    "W2_bar": partial(_workload, "ours", "W2", SIZES["W2"]),
    "W2_by_hand": partial(_workload, "hand", "W2", SIZES["W2"]),
    "import_bar": partial(_import, "import streamweave_lab"),
    "pydantic": partial(_import, PYDANTIC),
}


def serve(setting: Setting) -> None:
    """Do a turn for each line. The first line with a job prepares it, and frees the job before it."""
    origin = Path(find_spec("streamweave_lab").origin).resolve()
    assert origin.parents[1] == REPOSITORY.resolve(), f"Python finds {origin}, which is not in {REPOSITORY}"
    prepared: dict[str, Turn] = {}
    for name in map(str.strip, sys.stdin):
        answer: float | str = 0.0
        try:
            if name in prepared:
                answer = prepared[name]()
            else:
                prepared = {name: JOBS[name](setting)}
                gc.freeze()  # or one turn would pay for a collection of all inputs and modules
        except Exception as error:
            answer = f"{type(error).__name__}: {error}"
        sys.stdout.write(json.dumps(answer) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    own_time.install()
    with Setting(Path(sys.argv[1])) as shared:
        serve(shared)
