"""What eight single widgets of a run cost, as a multiple of its console: in the kernel, in bytes, in the browser."""

from __future__ import annotations

import tempfile
from pathlib import Path
from statistics import mean, median

from tests.benchmarks.jupyter.browser import busy_ms
from tests.benchmarks.jupyter.console import CELL, LARGE, SMALL, size_of
from tests.benchmarks.jupyter.kernels import Kernel
from tests.benchmarks.report import Result, sized, told

GROUP = "Eight single widgets against one console"
MOST = 1.2
SECONDS = 4.0
TURNS = sized(7, quick=2)
"""The two take turns, so that a change in the machine's speed meets both."""
GRAPHS = {"8 nodes": SMALL, "300 nodes": LARGE}

EIGHT = """
names = "Readiness Throughput Backpressure Frontier Nodes Diagram Settings Controls".split()
eight = [getattr(sw.widgets, name)(run) for name in names]
"""
STATE_BYTES = "sum(len(str(each.get_state())) + len(str(each.layout.get_state())) for each in {})"
"""What a page gets once: mostly the modules and their styles."""


def measure(rounds: int) -> list[Result]:
    """Measure both graphs in a kernel, and the small one in a browser."""
    return [*(result for name in GRAPHS for result in _in_the_kernel(name)), *_in_the_browser()]


def _in_the_kernel(name: str) -> list[Result]:
    told(f"widgets: {name}")
    times, sizes = [], []
    with Kernel() as kernel:
        comm, _ = kernel.value(CELL.format(**GRAPHS[name]))
        first = kernel.value(STATE_BYTES.format("[console(run)]"))
        for _ in range(TURNS):
            seconds, size = _frames(kernel, comm)
            more = kernel.value(EIGHT + STATE_BYTES.format("eight"))
            seconds_of_eight, size_of_eight = _frames(kernel, comm)
            kernel.value("[each.close() for each in eight]")
            times.append(seconds_of_eight / seconds)
            sizes.append(size_of_eight / size)
    group = f"{GROUP}, {name}"
    return [
        Result(group, "processor time of the kernel a frame", median(times), "x", MOST),
        Result(group, "bytes a frame", median(sizes), "x", MOST),
        Result(group, "bytes before the first frame", (first + more) / first, "x", MOST),
    ]


def _frames(kernel: Kernel, comm: str) -> tuple[float, float]:
    """Return the processor time and the bytes of all widgets in a frame. A median would miss the setting of traits."""
    kernel.tell(comm, {"do": "see", "page": "bench", "visible": True})
    list(kernel.heard(1.0))  # the first message is a whole one
    start = kernel.value("len(spent)")
    size = sum(size_of(each) for each in kernel.heard(SECONDS) if each["msg_type"] == "comm_msg")
    times = [processor for _, processor, _ in kernel.value(f"spent[{start}:]")]
    return mean(times), size / len(times)


def _in_the_browser() -> list[Result]:
    from tests.browser.lab import Lab, a_browser

    told("widgets: in the browser")
    box = "import ipywidgets\nbox = ipywidgets.VBox()\nbox"
    with (
        tempfile.TemporaryDirectory() as folder,
        a_browser() as browser,
        Lab(Path(folder), Path(folder), browser) as lab,
    ):
        cells = [CELL.format(**SMALL), EIGHT + box, "box.children = [console(run)]", "box.children = eight"]
        book = lab.open(cells, height=3600)
        session = book.page.context.new_cdp_session(book.page)
        session.send("Performance.enable", {"timeDomain": "threadTicks"})  # other processes do not count
        book.run(0)
        spent = []
        for cell in (1, 2, 3):
            book.run(cell)
            spent.append(busy_ms(book, session))
        book.shut_down()
    empty, console, eight = spent
    ratio = (eight - empty) / (console - empty)
    return [Result(f"{GROUP}, 8 nodes", "main thread of the browser a frame", ratio, "x", MOST)]
