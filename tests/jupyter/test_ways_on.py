"""A failed run shows its error and offers code to continue. `kernel/test_ways_on.py` runs that code in a kernel."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.engine.events.ways_on import FailureHelp, failure_help
from streamweave_lab.errors import GraphError
from streamweave_lab.jupyter.static_view import picture
from tests.jupyter.tables.test_sink_widget import on_a_loop


def parse(text: str) -> int:
    return int(text)  # <b>


class Unfinished(sw.Map[Any, Any]):
    def finished(self) -> None:
        raise OSError("no space")


class WithoutErrorPort(sw.Node):
    in_: sw.In[str]
    out: sw.Out[str]

    def on_batch(self, port: str, batch: Any) -> None:
        for item in batch.items:
            if item.isdigit():
                self.emit(self.out, item)
            else:
                self.reject(item, ValueError("no number"))


async def failed(step: Any, config: Any = None, **options: Any) -> tuple[Any, FailureHelp]:
    paths = sw.Replay("rows", ["1", "<i>", "3"]) >> step.in_, step.out >> sw.Collect("out")
    graph = sw.Graph("shop", *paths, **options)
    run = graph.start(config)
    await run.over()
    told = failure_help(run, run.status())
    assert told is not None
    return run, told


@pytest.mark.parametrize(
    ("make", "ways"),
    [
        (lambda: sw.Map("parse", parse), ["Correct", "Set", "Debug"]),
        (lambda: sw.Map("parse", int), ["Correct", "Set"]),
        (lambda: Unfinished("parse", str), ["Correct", "Debug"]),
        (lambda: WithoutErrorPort("parse"), ["Correct", "Skip"]),
    ],
)
@on_a_loop
async def test_only_the_ways_that_apply_are_offered(make: Callable[[], Any], ways: list[str]) -> None:
    _, told = await failed(make())
    assert [way.title.split()[0] for way in told.ways] == ways


@on_a_loop
async def test_a_node_without_an_error_port_is_told_to_skip() -> None:
    run, told = await failed(WithoutErrorPort("parse"))
    variables = {"run": run, "sw": sw}
    exec(told.ways[1].code, variables)
    await variables["run"].over()
    assert variables["run"]["out"].items == ["1", "3"]


@on_a_loop
async def test_the_static_view_has_the_line_and_the_ways_as_text() -> None:
    run, told = await failed(sw.Map("parse", parse))
    for html in (run._repr_mimebundle_()[0]["text/html"], picture(run.status(), told)):
        assert all(text in html for text in ("# &lt;b&gt;", "test_ways_on.py, line", "&lt;i&gt;", "run.debug()"))
        assert "<b>" not in html
        assert "<i>" not in html


@on_a_loop
async def test_redacted_items_and_secrets_are_not_shown() -> None:
    class Login(sw.Config):
        token: SecretStr = SecretStr("int(text)")

    _, told = await failed(sw.Map("parse", parse), Login(), redact=lambda _port, _item: "a row")
    assert told.item == "a row"
    assert "<i>" not in repr(told)
    assert "int(text)" not in repr(told)
    assert "config=run.config" in told.ways[0].code


@on_a_loop
async def test_a_run_of_another_process_has_the_users_line_and_no_ways() -> None:
    run, _ = await failed(sw.Map("parse", parse))
    told = failure_help(object(), run.status())
    assert told is not None
    assert [(line.source, line.code) for line in told.lines] == [("test_ways_on.py", "return int(text)  # <b>")]
    assert told.ways == ()


def test_an_extended_graph_keeps_its_options_and_leaves_the_first_alone() -> None:
    path = sw.Replay("rows", ["1", "x"]) >> sw.Map("parse", parse) >> sw.Collect("out")
    graph = sw.Graph("shop", path.capacity(3), redact=lambda *_: "", supervise={"out": "skip"}, quiet={"rows": "2h"})
    more = graph.extended(graph["parse"].error >> sw.Collect("bad"), supervise={"rows": "stop"})
    assert (more.redact, more._quiet, more.edges[:2]) == (graph.redact, graph._quiet, graph.edges)
    assert ([*more.supervise], [*graph.supervise], [*graph.nodes]) == (
        ["out", "rows"],
        ["out"],
        ["rows", "parse", "out"],
    )
    assert [each.item for each in more.run_to_end()["bad"].items] == ["x"]
    with pytest.raises(GraphError, match="named 'bad'"):
        more.extended(graph["parse"].error >> sw.Collect("bad"))
