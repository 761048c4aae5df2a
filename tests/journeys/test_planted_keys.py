"""Keys that nobody has declared are planted in errors, items and settings, and are then in no output but the sinks."""

import asyncio
import json
import os
import subprocess
import sys
import traceback
import urllib.error
import warnings
from urllib.parse import quote

import httpx
import pytest
from pydantic import BaseModel, SecretStr

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError
from streamweave_lab.helpers.masking.hiding import MASK
from streamweave_lab.ops.logs.logs import log_to
from streamweave_lab.runbooks.diagnose.gathering import diagnose
from tests.cluster.forked import forked_workers
from tests.jupyter.conftest import Kernel

MARK = "5f2c9a71d04b"
"""Each key has this, which no encoding for URLs changes."""
KEY = f"{MARK}/made+up"
ADDRESS = f"http://ada:one-{MARK}@127.0.0.1/towns?sort_key=name&api_key=two-{MARK}"
ITEMS = [{"town": "ayton", "link": ADDRESS, "key": KEY}, {"town": "beeton", "link": "x" * 40 + KEY, "key": ""}]


class Settings(sw.Config):
    address: str = sw.live(ADDRESS)


def locate(item, config: Settings):
    late = os.environ["PLANTED_LATE_TOKEN"] = f"three-{MARK}"
    client = httpx.Client(transport=httpx.MockTransport(lambda request: httpx.Response(403)))
    try:
        client.get(f"{config.address}&q={quote(KEY, safe='')}").raise_for_status()
    except httpx.HTTPError as error:
        raise ValueError(f"{error.request.url} has refused {late}") from error


@pytest.fixture(autouse=True)
def _planted(monkeypatch):
    monkeypatch.setenv("PLANTED_KEY", KEY)
    monkeypatch.setenv("PLANTED_LATE_TOKEN", "")


def graph(*, keeps_failures):
    step = sw.Map("locate", locate, config=Settings)
    rows = sw.Replay("rows", ITEMS)
    failures = [step.error >> sw.Collect("bad")] if keeps_failures else []
    return sw.Graph("towns", rows >> step >> sw.Count("out"), rows >> sw.Collect("all"), *failures)


def leaks(outputs):
    return {name: text[: text.index(MARK[:6]) + 30][-200:] for name, text in outputs.items() if MARK[:6] in text}


def printed(error):
    return "".join(traceback.format_exception(error)) + repr(error) + repr(error.__cause__)


def shown(value):
    return str(value._repr_mimebundle_())


async def outputs_of(drawn, folder, **options):
    """Run a graph to its end. Return the run, and each text about it by name."""
    outputs, store = {}, folder / "store.db"
    run = drawn.start(Settings(), store=store, **options)
    run.observe(lambda event: 1 / len({}[KEY]))
    try:
        await run.done()
    except RunFailedError as error:
        outputs["error"] = printed(error)
    outputs |= {"status": run.status().model_dump_json(), "text": f"{run!r} {run.status()} {run.explain()}"}
    outputs |= {"console": shown(run), "report": run.report(folder / "report.html").read_text(encoding="utf-8")}
    if not run.failure:
        outputs |= {"failures": repr(run["bad"].items), "table": shown(run["bad"]), "items": shown(run["all"])}
    server = run.serve()
    try:
        async with httpx.AsyncClient(headers={"Authorization": f"Bearer {server.token}"}, trust_env=False) as client:
            routes = ["", "ready", "metrics", "status", "config", "config/form", "config/history", "past", "topology"]
            routes += ["arguments?node=locate", "table?node=bad", "table/values?node=bad", "table/values?node=all"]
            outputs |= {f"/{route}": (await client.get(f"{server.url}/{route}")).text for route in routes}
    finally:
        server.close()
    outputs["diagnose"] = repr(await diagnose(store=store, patience=0))
    record = sw.open_record(store)
    outputs["record"] = record.status().model_dump_json() + shown(record)
    return run, outputs


@pytest.mark.systems
@pytest.mark.parametrize("options", [{}, {"workers": 1}], ids=["here", "on workers"])
@pytest.mark.parametrize("keeps_failures", [False, True], ids=["failing", "refusing"])
@forked_workers()
def test_a_planted_key_is_in_no_output_and_the_sinks_have_it(tmp_path, keeps_failures, options):
    drawn, lines = graph(keeps_failures=keeps_failures), []
    with log_to(lines.append, items=True), warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always")
        run, outputs = asyncio.run(outputs_of(drawn, tmp_path, **options))
        trace = drawn.trace(Settings())
    outputs |= {"log": "".join(lines), "warnings": str([str(each.message) for each in warned])}
    outputs["trace"] = f"{trace} {trace.follow(n=1)} {trace.to_pandas().to_csv()} {shown(trace)}"
    assert leaks(outputs) == {}
    assert [name for name in ("status", "log", "warnings", "trace", "record") if MASK not in outputs[name]] == []
    assert f"sort_key=name&api_key={MASK}" in outputs["report"].replace("&amp;", "&")
    if keeps_failures:
        assert run["all"].items == [failure.item for failure in run["bad"].items] == ITEMS


def test_the_error_of_a_refused_item_is_masked_in_files_and_dataframes(tmp_path):
    def refuse(town):
        raise ValueError(f"http://127.0.0.1/{town}?api_key={KEY}")

    ask = sw.Map("ask", refuse)
    files = sw.connectors.JSONLinesFile("lines", tmp_path / "a.jsonl"), sw.connectors.CSVFile("csv", tmp_path / "a.csv")
    refused = [ask.error >> sink for sink in (*files, sw.Collect("bad"))]
    run = sw.Graph("towns", sw.Replay("rows", ["ayton"]) >> ask >> sw.Count("out"), *refused).run_to_end()
    texts = {sink.name: sink.path.read_text() for sink in files} | {"frame": run["bad"].to_pandas().to_csv()}
    assert leaks(texts) == {}
    assert all(f"ayton?api_key={MASK}" in text for text in texts.values())
    assert KEY in str(run["bad"].items[0].error)


class Count(BaseModel):
    n: int


def invalid():
    Count(n=KEY)


def noted():
    error = KeyError(1)
    error.add_note(KEY)
    raise error


def circular():
    error = ValueError(KEY)
    raise error from error


@pytest.mark.parametrize(
    "fault",
    [
        invalid,
        noted,
        circular,
        FileNotFoundError(2, "No such file", KEY),
        urllib.error.URLError(ADDRESS),
        ExceptionGroup("several", [ValueError(KEY), ExceptionGroup(KEY, [OSError(ADDRESS)])]),
        SyntaxError(KEY, ("a.py", 1, 1, KEY)),
        json.JSONDecodeError(KEY, "{", 0),
    ],
    ids=lambda fault: getattr(fault, "__name__", type(fault).__name__),
)
def test_the_cause_of_a_failure_prints_without_the_key_and_the_real_error_is_kept(fault):
    def fail(item):
        if callable(fault):
            fault()
        raise fault

    with pytest.raises(RunFailedError) as raised:
        sw.Graph("g", sw.Replay("rows", [1]) >> sw.Map("m", fail) >> sw.Count("n")).run_to_end()
    text = printed(raised.value)
    assert leaks({"printed": text}) == {}
    assert "in fail" in text
    assert type(raised.value.__cause__).__name__ == type(raised.value.error).__name__
    assert MARK in "".join(traceback.format_exception(raised.value.error))


def test_a_declared_secret_is_masked_in_the_cause_of_a_failed_start_which_keeps_its_class():
    class Login(sw.Config):
        word: SecretStr = SecretStr("hush-hush")

    class Opening(sw.Sink):
        def opened(self):
            raise PermissionError(13, Login().word.get_secret_value())

        def on_item(self, item): ...

    with pytest.raises(RunFailedError) as raised:
        sw.Graph("g", sw.Replay("rows", [1]) >> Opening("out")).run_to_end(Login())
    assert "hush" not in printed(raised.value)
    assert isinstance(raised.value.__cause__, PermissionError)
    assert raised.value.__cause__.errno == 13


PROGRAM = f"""
import os, streamweave_lab as sw
os.environ["MAPS_API_KEY"] = "{KEY}"
def locate(town):
    raise ValueError("http://127.0.0.1/?sig=one-{MARK}", os.environ["MAPS_API_KEY"])
graph = sw.Graph("towns", sw.Replay("rows", ["ayton"]) >> sw.Map("locate", locate) >> sw.Count("out"))
"""


@pytest.mark.systems
def test_a_script_prints_no_key_even_in_its_own_line(tmp_path):
    (tmp_path / "towns.py").write_text(f"{PROGRAM}graph.run_to_end()")
    done = subprocess.run([sys.executable, "towns.py"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert leaks({"stderr": done.stderr}) == {}
    assert f'raise ValueError("http://127.0.0.1/?sig={MASK}"' in done.stderr


@pytest.mark.systems
def test_a_notebook_saves_no_key_in_its_outputs(tmp_path):
    kernel, outputs = Kernel(tmp_path), {}
    try:
        kernel.cell(PROGRAM)
        for code in ("run = graph.start()\nawait run.done()", "run", "%xmode Verbose\ngraph.run_to_end()"):
            messages = []
            kernel.client.execute_interactive(code, timeout=120, output_hook=messages.append)
            outputs[code] = str([(each["content"], each["buffers"]) for each in messages])
    finally:
        kernel.close()
    assert leaks(outputs) == {}
    assert all(MASK in text for text in outputs.values())


@pytest.mark.systems
def test_a_worker_masks_a_key_that_came_with_the_code_and_one_of_its_own(tmp_path, monkeypatch):
    key = f"four-{MARK}"

    def refuse(item):
        os.environ["PLANTED_OWN_TOKEN"] = f"five-{MARK}"
        raise ValueError(key, os.environ["PLANTED_OWN_TOKEN"], os.environ.get("PLANTED_NEW_TOKEN"))

    async def main():
        from distributed import LocalCluster

        options = {"n_workers": 1, "threads_per_worker": 1, "dashboard_address": "127.0.0.1:0", "host": "127.0.0.1"}
        async with LocalCluster(asynchronous=True, **options) as cluster:
            monkeypatch.setenv("PLANTED_NEW_TOKEN", key)
            drawn = sw.Graph("g", sw.Replay("rows", [1]) >> sw.Map("m", refuse) >> sw.Count("n"))
            run = drawn.start(cluster=cluster.scheduler_address, store=tmp_path / "store.db")
            with pytest.raises(RunFailedError) as raised:
                await run.done()
            return {"error": printed(raised.value), "status": run.status().model_dump_json()}

    outputs = asyncio.run(main())
    assert leaks(outputs) == {}
    assert f"'{MASK}', '{MASK}', None" in outputs["status"]


@pytest.mark.parametrize("shards", [None, 4])
def test_a_failure_shows_no_key_on_shards_or_after_a_resume(tmp_path, shards):
    options = {"shards": shards} if shards else {"store": tmp_path / "store.db", "resume": True}
    for _ in range(2):
        with pytest.raises(RunFailedError) as raised:
            graph(keeps_failures=False).run_to_end(Settings(), **options)
        assert leaks({"error": printed(raised.value)}) == {}
