"""Built-in nodes that hold rows, each in a graph that sends every row's number exactly once."""

from collections.abc import Callable
from typing import Any

import streamweave_lab as sw


def rows(count: int) -> list[dict[str, int]]:
    return [{"at": n // 2, "n": n} for n in range(count)]


def fails_once() -> Callable[[Any], Any]:
    tried = set()

    def call(row):
        if row["n"] not in tried:
            tried.add(row["n"])
            raise OSError("busy")
        return row

    return call


def awaited(call: Callable[[Any], Any]) -> Callable[[Any], Any]:
    async def later(row):
        return call(row)

    return later


class Buckets(sw.KeyedStep):
    """A user's node, which sends each key at the end of its ten seconds."""

    def on_item(self, row):
        self.at(self.time // 10 * 10 + 10)

    def on_timer(self, time):
        self.emit(self.out, {"n": self.key})


class Subclass(sw.Window):
    pass


class Connected(sw.Window):
    def closed(self):
        """With this hook, a restart has to close the node and open it again."""


def _window(size: Any, kind: type = sw.Window, **options: Any) -> Callable[..., Any]:
    return lambda key="n": kind("holder", {"number": sw.max("n")}, size, key=key, **options)


KEYED = {
    "tumbling": _window(sw.Tumbling("10s")),
    "lateness": _window(sw.Tumbling("10s"), allowed_lateness=3, final=False),
    "sliced": _window(sw.Sliding("10s", every="10s")),
    "session": _window(sw.Session("10s")),
    "counting": _window(sw.Counting(2)),
    "by the clock": _window(sw.ProcessingTime(3)),
    "subclass": _window(sw.Tumbling("10s"), Subclass),
    "subclass with a hook": _window(sw.Tumbling("10s"), Connected),
    "batches": lambda key="n": sw.Batches("holder", 2, 3, key=key),
    "debounce": lambda key="n": sw.Debounce("holder", 3, key=key),
}
HOLDERS = KEYED | {
    "merge": lambda: sw.Merge("holder", every=10),
    "delay": lambda: sw.Delay("holder", 3),
    "retry": lambda: sw.Retry("holder", fails_once(), delay=3),
    "awaited retry": lambda: sw.Retry("holder", awaited(fails_once()), delay=3),
}


def number_of(result: Any) -> int:
    row = result[0] if isinstance(result, list) else result
    return row["number"] if "number" in row else row["n"]
