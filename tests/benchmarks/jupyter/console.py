"""What the console costs the kernel: loop time and bytes a frame, with 8 and with 300 nodes whose numbers all move."""

from __future__ import annotations

import json
from typing import Any

from tests.benchmarks.jupyter.kernels import Kernel
from tests.benchmarks.report import Result, percentile, sized, told

GROUP = "Console at 4 Hz"
SECONDS = sized(12.0, quick=5.0)

CELL = """
import itertools
from time import perf_counter, thread_time
import streamweave_lab as sw
from streamweave_lab.jupyter.console import Console
from streamweave_lab.jupyter.display import console

class Paced(sw.Source[int]):
    def poll(self, limit):
        self.position += 10
        return sw.Wait({wait}) if self.position % 20 else list(range(10))

def one_more(x):
    return x + 1

source, paths = {source}, []
for branch in range({branches}):
    path = source
    for number in range({steps}):
        path = path >> sw.Map(f"step-{{branch}}-{{number}}", one_more)
    paths.append(path >> sw.Count(f"end-{{branch}}"))
run = sw.Graph("measured", *paths).start()

spent, sending, look, send = [], [0.0], Console._read, Console.send
def timed_send(self, *message):
    began = perf_counter()
    send(self, *message)
    sending[0] = perf_counter() - began
def timed(self):
    began, ran = perf_counter(), thread_time()
    look(self)
    spent.append((perf_counter() - began, thread_time() - ran, sending[0]))
Console._read, Console.send = timed, timed_send
console(run).model_id, sum(len(node.inputs) + len(node.outputs) for node in run.graph)
"""
SMALL = {"source": 'Paced("numbers")', "branches": 1, "steps": 6, "wait": 0.005}
LARGE = SMALL | {"branches": 23, "steps": 12, "wait": 0.1}
GRAPHS = {
    "graph at 2,000 items/s": (SMALL, 0.6, 2.0),
    "graph flat out": (SMALL | {"source": 'sw.Replay("numbers", itertools.count())'}, None, 2.0),
    "300 nodes at 100 items/s": (LARGE, 2.0, 50.0),
}
"""What fills in the cell, and the most that a frame may cost in ms and in kB."""


def measure(rounds: int) -> list[Result]:
    """A page looks on for a while; the bars are about a loop that has time."""
    return [result for pace in GRAPHS for result in _watched(pace)]


def _watched(pace: str) -> list[Result]:
    told(f"console: {pace}")
    graph, milliseconds, kilobytes = GRAPHS[pace]
    with Kernel() as kernel:
        comm, ports = kernel.value(CELL.format(**graph))
        kernel.tell(comm, {"do": "see", "page": "bench", "visible": True})
        messages = [m for m in kernel.heard(SECONDS) if m["msg_type"] == "comm_msg"]
        spent = kernel.value("spent[4:]")
    loop, processor, sending = zip(*spent, strict=True)
    frames = [m for m in messages if m["content"]["data"]["content"].get("frame")]
    sizes = [size_of(message) for message in frames[4:]]
    others = sum(m["content"]["data"]["method"] != "custom" for m in messages)
    group = f"{GROUP}, {ports} ports, {pace}"
    return [
        Result(group, "loop time a frame, p50", percentile(list(loop), 0.5) * 1000, "ms", milliseconds),
        Result(group, "loop time a frame, p95", percentile(list(loop), 0.95) * 1000, "ms"),
        Result(group, "of it processor time, p50", percentile(list(processor), 0.5) * 1000, "ms"),
        Result(group, "of it in ipywidgets and ipykernel, p50", percentile(list(sending), 0.5) * 1000, "ms"),
        Result(group, "a frame, p95", percentile(sizes, 0.95) / 1000, "kB", kilobytes),
        Result(group, "frames a second", len(frames) / SECONDS, "Hz", at_least=True),
        Result(group, "messages beside the frames (widget state)", others, "", 0),
    ]


def size_of(message: dict[str, Any]) -> float:
    """Bytes on the wire, but for the envelope that every message of a kernel has."""
    return len(json.dumps(message["content"])) + sum(len(buffer) for buffer in message["buffers"])
