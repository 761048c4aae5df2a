"""The fields of a log line, and the text that must not be in it."""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import JSONLinesFile
from streamweave_lab.engine.events.event_log import announce
from streamweave_lab.errors import RunFailedError
from streamweave_lab.ops.identity import instance_id
from streamweave_lab.ops.logs.logs import log_to
from streamweave_lab.ops.logs.records import raised
from streamweave_lab.status.document import EventStatus
from streamweave_lab.testing.loop import run_virtual
from tests.messages import wording

SECRET = "4111-1111-1111-1111"


def parsing(graph: str = "cards", **options: Any) -> sw.Graph:
    parse = sw.Map[str, int]("parse", int)
    return sw.Graph(graph, sw.Replay("in", ["1", SECRET]) >> parse >> sw.Count("n"), parse.error >> sw.Collect("bad"))


def told(run: Any, **options: Any) -> list[dict[str, Any]]:
    lines: list[str] = []
    with log_to(lines.append, **options):
        run()
    return [json.loads(line) for line in lines]


def one(**fields: Any) -> EventStatus:
    told: dict[str, Any] = {"at": 1_700_000_000.25, "event": "run.draining", "level": "info", "message": "m"}
    return EventStatus(**(told | fields))


def test_an_item_quoted_by_an_error_is_not_logged() -> None:
    refused = told(parsing().run_to_end, level="warning")[0]
    assert SECRET not in json.dumps(refused)
    assert refused["message"] == "parse: ValueError"
    assert refused["error_type"] == "ValueError"
    assert re.fullmatch(r"\w+\.py:\d+ in \w+", refused["error_at"])


def test_an_item_that_makes_the_run_fail_is_not_logged() -> None:
    def fail() -> None:
        with pytest.raises(RunFailedError):
            sw.Graph("g", sw.Replay("in", [SECRET]) >> sw.Map("parse", int) >> sw.Count("n")).run_to_end()

    lines = told(fail)
    assert [line["event"] for line in lines][-2:] == ["node.failed", "run.failed"]
    assert SECRET not in json.dumps(lines)
    assert lines[-2]["error_type"] == "ValueError"


def test_the_last_line_counts_dropped_items_by_edge() -> None:
    async def hang(item: int) -> None:
        await asyncio.sleep(1e9)

    async def main() -> None:
        path = sw.Replay("in", range(9)) >> sw.ForEach("hang", hang, concurrency=2)
        run = sw.Graph("brim", path.capacity(9)).start()
        await asyncio.sleep(1)
        await run.stop()

    end = told(lambda: run_virtual(main()))[-1]
    assert (end["event"], end["message"]) == ("run.stopped", "stopped; 9 items dropped")
    assert end["dropped"] == {"hang": 4, "in.out -> hang.in": 5}


@pytest.mark.parametrize(("policy", "event"), [("restart", "node.restarting"), ("stop", "node.stopped")])
def test_an_item_of_a_supervised_node_is_not_logged(policy: Any, event: str) -> None:
    parse = sw.Supervision(policy=policy, max_restarts=1, backoff=0.0)
    flow = sw.Replay("in", [SECRET, SECRET, SECRET]) >> sw.Map("parse", int) >> sw.Count("n")

    def run() -> None:
        with contextlib.suppress(RunFailedError):
            sw.Graph("g", flow, supervise={"parse": parse}).run_to_end()

    lines = told(run)
    (quoting,) = {line["message"] for line in lines if line["event"] == event}
    assert quoting.endswith(": ValueError")
    assert SECRET not in json.dumps(lines)


@pytest.mark.parametrize(
    ("message", "error", "said"),
    [
        (f"parse: OSError('{SECRET}') while closing", f"OSError('{SECRET}')", "parse: OSError while closing"),
        (f"KeyError('{SECRET}') stopped parse", f"KeyError('{SECRET}')", "KeyError stopped parse"),
        (f"parse begins again: <{SECRET}>", f"<{SECRET}>", "parse begins again: an error"),
        (f"parse: Odd('{SECRET}')\n({SECRET})", None, "parse: Odd"),
    ],
)
def test_only_the_type_of_a_node_s_error_is_logged(message: str, error: str | None, said: str) -> None:
    (line,) = told(lambda: announce("g", one(event="node.any", level="warning", message=message, error=error)))
    assert line["message"] == said
    assert SECRET not in json.dumps(line)


def test_an_error_with_an_unusual_repr_is_logged_as_an_error() -> None:
    event = one(event="node.item_refused", message=f"parse: <{SECRET}>", traceback="cut off", node="parse")
    (line,) = told(lambda: announce("g", event))
    assert line["message"] == "parse: an error"
    assert SECRET not in json.dumps(line)


def test_with_items_the_item_its_error_and_the_traceback_are_logged() -> None:
    refused = told(parsing().run_to_end, level="warning", items=True)[0]
    assert refused["item"] == repr(SECRET)
    assert SECRET in refused["message"]
    assert refused["traceback"].startswith("Traceback")


def test_the_type_and_place_of_an_error_are_those_of_the_last_frame() -> None:
    trace = (
        'Traceback (most recent call last):\n  File "/app/flow.py", line 12, in parse\n    raise X(item)\n    ^^^^^\n'
        "shop.errors.PriceError: secret\n  of two lines\n"
    )
    assert raised(trace) == ("shop.errors.PriceError", "flow.py:12 in parse")
    assert raised(None) == (None, None)
    assert raised("nonsense") == (None, None)


def test_events_that_the_engine_held_back_count_as_suppressed() -> None:
    event = one(event="node.item_refused", message="parse: E('x')", error="E('x')", suppressed=41)
    (line,) = told(lambda: announce("g", event))
    assert (line["message"], line["suppressed"]) == ("parse: E", 41)


def test_the_user_and_the_request_are_logged() -> None:
    async def main() -> None:
        run = parsing().start()
        with sw.acting("http", request_id="r-17"):
            await run.drain()

    lines = told(lambda: asyncio.run(main()))
    (draining,) = [line for line in lines if line["event"] == "run.draining"]
    assert (draining["by"], draining["request_id"]) == ("http", "r-17")
    assert "by" not in lines[0]


def test_the_current_trace_is_logged() -> None:
    trace = pytest.importorskip("opentelemetry.trace")
    context = trace.SpanContext(0x0AF7651916CD43DD8448EB211C80319C, 0xB7AD6B7169203331, is_remote=True)
    with trace.use_span(trace.NonRecordingSpan(context)):
        (line,) = told(lambda: announce("g", one()))
    assert line["trace_id"] == "0af7651916cd43dd8448eb211c80319c"
    assert line["span_id"] == "b7ad6b7169203331"
    assert "trace_id" not in told(lambda: announce("g", one()))[0]


def test_the_profile_ecs_has_the_names_of_the_elastic_common_schema(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("OTEL_SERVICE_NAME", raising=False)
    monkeypatch.delenv("OTEL_RESOURCE_ATTRIBUTES", raising=False)
    event = one(event="run.failed", level="error", node="parse", request_id="r-1", by="http")
    (line,) = told(lambda: announce("flights", event), profile="ecs")
    assert list(line)[:4] == ["@timestamp", "log.level", "message", "ecs.version"], "the order its loggers keep"
    assert line.pop("service.node.name") == instance_id()
    assert line == {
        "@timestamp": "2023-11-14T22:13:20.250000Z",
        "log.level": "error",
        "message": "m",
        "ecs.version": "8.17.0",
        "event.kind": "event",
        "event.dataset": "streamweave.events",
        "event.action": "run.failed",
        "service.name": "flights",
        "log.logger": "streamweave_lab.run",
        "http.request.id": "r-1",
        "streamweave.graph_id": "flights",
        "streamweave.node_id": "parse",
        "streamweave.by": "http",
    }


def test_the_profile_otel_has_the_fields_of_opentelemetry_s_log_model(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OTEL_SERVICE_NAME", "delays")
    monkeypatch.setenv("OTEL_RESOURCE_ATTRIBUTES", "deployment.environment.name=test%20bed,service.name=x,bad")
    event = one(event="node.item_refused", level="warning", node="parse", port="error", at=1_700_000_000.000001)
    (line,) = told(lambda: announce("flights", event), profile="otel")
    assert (
        line.pop("Resource").items()
        >= {
            "service.name": "delays",
            "deployment.environment.name": "test bed",
        }.items()
    )
    assert line == {
        "Timestamp": 1_700_000_000_000_001_000,
        "SeverityText": "WARN",
        "SeverityNumber": 13,
        "EventName": "node.item_refused",
        "Body": "m",
        "InstrumentationScope": {"Name": "streamweave_lab.node"},
        "Attributes": {
            "streamweave.graph_id": "flights",
            "streamweave.node_id": "parse",
            "streamweave.port": "error",
        },
    }


def test_an_unknown_profile_is_refused() -> None:
    with pytest.raises(ValueError, match=wording("gelf is not a log profile")):
        log_to(print, profile="gelf")  # type: ignore[arg-type]


def test_an_error_about_a_file_is_logged_in_full(tmp_path: Path) -> None:
    (tmp_path / "rows.jsonl").write_text("1\n")

    def fail() -> None:
        rows = JSONLinesFile("rows", tmp_path / "rows.jsonl")
        with pytest.raises(RunFailedError):
            sw.Graph("g", sw.Replay("in", [SECRET]) >> rows).run_to_end()

    [failed] = [line for line in told(fail) if line["event"] == "node.failed"]
    assert f"{tmp_path / 'rows.jsonl'} already holds 2 bytes" in failed["message"]
    assert 'mode="append"' in failed["message"]


def test_an_error_about_a_file_from_a_user_s_function_is_not_logged_in_full() -> None:
    def refuse(item: str) -> None:
        raise FileNotFoundError(f"no file for {item}")

    def fail() -> None:
        with pytest.raises(RunFailedError):
            sw.Graph("g", sw.Replay("in", [SECRET]) >> sw.ForEach("find", refuse)).run_to_end()

    assert SECRET not in json.dumps(told(fail))
