"""No view shows a secret, or what `redact` hides; checkpoints and sinks keep whole items.

The views are taken from the tables of routes, verbs, questions, panels and commands. A new one fails these tests until
it is asked here, or is listed as showing nothing of a run.
"""

import asyncio
import json
import warnings
from collections import defaultdict
from contextlib import closing, contextmanager
from itertools import count, product

import comm
import pytest
from click.testing import CliRunner
from comm.base_comm import BaseComm

import streamweave_lab as sw
from streamweave_lab.cli.find_store import existing_store
from streamweave_lab.cli.main import main
from streamweave_lab.engine.questions import QUESTIONS
from streamweave_lab.engine.questions.port_listeners import outputs_by_port
from streamweave_lab.engine.verbs.table import VERBS
from streamweave_lab.errors import RunFailedError
from streamweave_lab.http.server.access import Limits
from streamweave_lab.http.server.routes import TABLE
from streamweave_lab.http.server.server import serve
from streamweave_lab.jupyter.console import Console
from streamweave_lab.jupyter.static_view import static_view
from streamweave_lab.launch.resume import rehearse
from streamweave_lab.ops.logs.logs import log_to
from streamweave_lab.testing.loop import run_virtual
from tests.cluster.forked import forked_workers
from tests.helpers.masking.planted import PRIVATE, PUBLIC, SECRETS, Settings, hide_email, hide_in_place, planted, row
from tests.http.conftest import client_of
from tests.http.helpers import NO_TLS, TOKEN
from tests.waiting import until, wait_until

pytestmark = pytest.mark.filterwarnings("ignore:.*planted")
REDACTS = pytest.mark.parametrize(
    "redact", [hide_email, *(pytest.param(each, marks=pytest.mark.costly) for each in (None, hide_in_place))]
)
NODES = [*planted(rows=1).nodes]
PORTS = [port for port in outputs_by_port(planted(rows=1)) if port.endswith((".out", ".error", ".late"))]
TABLES = ["whole", "dead", "late", "latest", "best", "panes", "counts", *(n for n in NODES if n.endswith("_out"))]


class Seen(defaultdict):
    """All that each view has shown."""

    def __init__(self):
        super().__init__(list)

    def add(self, view, *shown):
        for each in shown:
            html = each._repr_html_() if hasattr(each, "_repr_html_") else ""
            self[view].append(each if isinstance(each, str) else f"{each}\n{each!r}\n{html}")

    def check(self, redact, with_rows):
        marks = ["Zq7", *(["Xp9"] if redact else [])]
        places = ((view, text, text.find(mark)) for view, texts in self.items() for text in texts for mark in marks)
        assert {view: text[max(0, at - 150) : at + 20] for view, text, at in places if at >= 0} == {}
        assert [view for view in with_rows if not any(PUBLIC in text for text in self[view])] == []


def test_the_marks_that_are_searched_are_in_all_planted_values():
    assert all("Zq7" in secret for secret in SECRETS.values())
    assert "Xp9" in PRIVATE


async def ask_methods(run, seen):
    """Call the methods that users call to look into a run of any kind."""
    taps, descriptions = run.tap("*", n=2, seconds=20), [run.describe(port, 0.3) for port in PORTS]
    tapped, *described = await asyncio.gather(taps, *descriptions)
    for port in PORTS:
        seen.add(f"tap {port}", tapped[port])
    seen.add("describe", *described, *(each.as_expect() for each in described if each.seen))
    for node in NODES:
        seen.add("state_of", await run.state_of(node))
    seen.add("hot_keys", await run.hot_keys("counts", 0.3))
    seen.add("dead_letters", await run.dead_letters("dead"))
    seen.add("lateness", run.lateness("panes"))
    seen.add("incidents", await run.incidents())
    status = run.status()
    seen.add("status", status, status.model_dump_json(), run.explain(), static_view(status))


def show_tables(run, seen):
    for node in TABLES:
        seen.add(f"table {node}", run[node].table()._repr_mimebundle_())


async def has_all_kinds(run):
    await until(lambda: all(sum(node.items_in.values()) > 2 for node in run.status().nodes[1:]), every=0.05)


ROWS_IN = [f"tap {port}" for port in PORTS if port != "counts.out"] + ["describe", "state_of", "lateness", "status"]


@REDACTS
def test_a_run_in_this_process_shows_nothing_planted_and_keeps_whole_items(redact, tmp_path):
    seen = Seen()

    async def look():
        run = planted(redact, 400, 0.02).start(Settings(), store=tmp_path / "store")
        await has_all_kinds(run)
        await ask_methods(run, seen)
        seen.add("preview", await run.preview({"factor": 2}, items=30))
        await run.pause(when=sw.col("n") > 0, at="parse.out")
        seen.add("breakpoint", await until(lambda: (hit := run.status().breakpoint) and hit.item))
        await run.remove_breakpoint()
        seen.add("step", await run.step(1), static_view(run.status()))
        await run.resume()
        seen.add("reprocess", await run.reprocess("dead"))
        seen.add("suspend", await run.suspend())
        return run

    with log_to(lambda line: seen.add("log", line), items=True), warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always")
        run = run_virtual(look())
    seen.add("warnings", *(each.message for each in warned))
    show_tables(run, seen)
    seen.add("report", run.report(tmp_path / "run.html").read_text("utf-8"))
    with closing(existing_store(str(tmp_path / "store"))) as store:
        seen.add("rehearsal", rehearse(planted(redact, 400, None), None, items=30, config=Settings(), store=store))
    seen.check(redact, [*ROWS_IN, "preview", "breakpoint", "log", "report", "rehearsal", "table dead", "table whole"])

    async def resume():
        resumed = planted(redact, 400, 0.02).start(Settings(), store=tmp_path / "store", resume=True)
        await resumed.started()
        await resumed.reprocess("dead", node="parse", fix=lambda each: fixed.append(each) or each)
        await resumed.stop()
        return resumed

    fixed = []
    whole = run_virtual(resume())["whole"].items
    assert fixed
    assert fixed == [row(each["n"]) for each in fixed]
    assert {(each["email"], each["note"]) for each in whole} == {(PRIVATE, SECRETS["declared"])}


@REDACTS
def test_a_trace_shows_nothing_planted(redact, tmp_path):
    seen, trace = Seen(), planted(redact, 30, None).trace(Settings())
    seen.add("follow", trace, *(trace.follow(n=n) for n in range(1, 31)))
    seen.add("why", *(trace.why(n=n + 1) for n in range(sum(map(len, trace.results.values())))))
    seen.add("frame", trace.to_pandas().to_csv())
    seen.add("page", trace.save(tmp_path / "trace.html").read_text("utf-8"))
    seen.check(redact, seen)


@REDACTS
def test_virtual_workers_show_nothing_planted(redact):
    seen, run = Seen(), planted(redact, 60, None).run_to_end(Settings(), shards=2)
    seen.add("status", run.status().model_dump_json(), run.explain(), run["dead"].groups())
    show_tables(run, seen)
    seen.check(redact, ["status", "table dead", "table pairs_out"])
    assert all(failure.item["email"] == PRIVATE for failure in run["dead"].items)


@REDACTS
def test_a_failed_run_and_its_record_show_nothing_planted(redact, tmp_path):
    seen, store = Seen(), tmp_path / "store"

    async def fail():
        run = planted(redact, 30, None, fails=True).start(Settings(), store=store)
        with pytest.raises(RunFailedError) as failed:
            await run.done()
        assert failed.value.item == row(4)
        seen.add("failure", str(failed.value), run.status().model_dump_json(), static_view(run.status()))
        seen.add("report", run.report(tmp_path / "run.html").read_text("utf-8"))

    with log_to(lambda line: seen.add("log", line), items=True):
        asyncio.run(fail())
    seen.add("record", sw.open_record(store).status().model_dump_json())
    for words in (["report", store, "--to", tmp_path / "record.html"], ["incidents", "--store", store]):
        seen.add(words[0], CliRunner().invoke(main, [*map(str, words)]).output)
    seen.add("recorded report", (tmp_path / "record.html").read_text("utf-8"))
    seen.check(redact, ["failure", "report", "log", "record", "recorded report"])


# --- Over HTTP ---

PARAMETERS = {
    "node": NODES,
    "port": PORTS,
    "reader": ["me"],
    "field": ["email"],
    "type": ["str"],
    "seconds": [0.05],
    "at": [4e9],
    "place": ["1"],
    "query": [
        json.dumps(
            {
                "reader": "me",
                "chart": {"x": "n", "y": "at", "by": "email", "bins": 40, "options": {}},
                "wanted": [{"zoom": None, "version": ""}],
                "seconds": 0.4,
            }
        )
    ],
}
"""The values that are tried for a parameter of a route, or a field of a question."""
BODIES = {
    "tap": {"pattern": "*", "n": 1, "seconds": 0.5},
    "preview": {"change": {"factor": 2}, "items": 20},
    "configure": {"changes": {"factor": 3}},
    "tune": {"nodes": {"rows": {"lag": 1}}},
    "reload": {},
    "rollback": {},
    "checkpoint": {},
    "savepoint": {"name": "planted"},
    "pause": {"when": {"field": "n", "op": ">", "value": 0}, "at": "parse.out"},
    "remove_breakpoint": {},
    "step": {"items": 1},
    "resume": {},
    "mute": {"incident": "none", "duration": 1},
    "unmute": {"incident": "none"},
    "set_aside": {"node": "parse"},
    "reprocess": {"dead_letters": "dead"},
    "discard": {"dead_letters": "dead", "node": "signer"},
    "drain": {},
    "suspend": {},
    "stop": {},
}
COMMANDS = {
    "status": [[], ["--json"]],
    "explain": [[]],
    "incidents": [[]],
    "dead-letters": [[], ["--json"]],
    "diagnose": [[]],
    "top": [["--once", "--every", "0.1"]],
    "preview": [["factor=2", "--items", "20"]],
    "config": [["show"], ["history"]],
}
OTHER_COMMANDS = {
    *("quickstart", "course", "validate", "draw", "runbook", "bundle", "deploy", "cluster"),  # they ask no run
    *("run", "report", "checkpoints"),  # they show the log, the record and the rehearsal, which are searched above
    *(verb.replace("_", "-") for verb in VERBS),  # they print the report of their verb
}


def choices_for(names):
    known = [name for name in names if name in PARAMETERS]
    return [dict(zip(known, values, strict=True)) for values in product(*(PARAMETERS[name] for name in known))]


def test_each_verb_and_command_is_searched_or_known_to_show_nothing_of_its_own():
    assert set(BODIES) == {verb.name for verb in VERBS.values() if verb.method == "POST"}
    assert set(main.list_commands(None)) - set(COMMANDS) - OTHER_COMMANDS == set()


def ask_routes(client, seen):
    for route in TABLE:
        if route.method != "GET" or route.path in ("/events", "/operations/{id}"):  # these two are asked below
            continue
        statuses = set()
        for given in choices_for(each["name"] for each in route.parameters):
            if route.path.startswith("/table"):
                del given["query"]
            answer = client.get(route.path, params=given)
            if route.path == "/items":  # a reader gets what has passed since its last question
                answer = until_items(client, given)
            statuses.add(answer.status_code)
            seen.add(route.path, answer.text)
        assert 200 in statuses or route.path in ("/cluster", "/plan", "/ready", "/going_back"), answer.text
    with client.stream("GET", "/events", headers={"Last-Event-ID": "0"}) as events:
        for line in events.iter_lines():
            seen.add("/events", line)
            if "item_refused" in line and line.startswith("data"):
                break


def until_items(client, given):
    return wait_until(lambda: client.get("/items", params=given), lambda answer: answer.json()["items"], every=0.02)


def ask_verbs(client, seen):
    for verb, body in BODIES.items():
        answer = client.post(f"/{verb}?wait=30", json=body)
        assert answer.status_code in (200, 409, 422), answer.text
        seen.add(f"/{verb}", answer.text, client.get("/status").text)
        if "location" in answer.headers:
            seen.add("/operations/{id}", client.get(answer.headers["location"]).text)


# --- The console ---


@contextmanager
def recorded_comms(seen):
    answered = set()

    class Recorded(BaseComm):
        def publish_msg(self, msg_type, data=None, metadata=None, buffers=None, **_):
            content = (data or {}).get("content", {})
            seen.add("console", data, *(bytes(each) for each in buffers or ()))
            if content.get("stage") in ("done", "refused"):
                answered.add(content["answer"])

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(comm, "create_comm", Recorded)
        yield answered


PANELS = {
    "drawer": [{"view": port, "turn": 1, "port": port, "refusers": NODES, "rules": "checks"} for port in PORTS],
    "drawer-settings": choices_for(["node"]),
    "question": [
        {"name": name, "fields": fields}
        for name, kind in QUESTIONS.items()
        for fields in choices_for(kind.__dataclass_fields__)
        if name != "profile" or fields["node"] == "signer"
    ],
    "settings": [{}],
    "timeline": [{}],
    "moment": [{"at": 4e9}],
    "report": [{}],
}
ACTING_PANELS = {
    *("settings-preview", "settings-apply", "settings-restore", "advice-apply", "advice-undo", "advice-dismiss"),
    *("reprocess", "discard", "set_aside", "back-plan", "go_back"),
}
"""These pass on the report of a verb or a question."""


async def ask_console(run, seen):
    with recorded_comms(seen) as answered:
        console, ids = Console(run), map(str, count())
        assert {verb for service in console._services for verb in service.verbs} == {*PANELS, *ACTING_PANELS}
        console._handle_custom_msg({"do": "see", "page": "p", "visible": True}, [])
        asked = [{"do": verb, "id": next(ids), **each} for verb, messages in PANELS.items() for each in messages]
        for message in asked:
            console._handle_custom_msg(message, [])
            await until(lambda: message["id"] in answered, every=0.005)  # noqa: B023 - it is awaited here
        seen.add("console", console._repr_mimebundle_())
        console.close()


@pytest.mark.systems
@pytest.mark.parametrize(
    ("redact", "place"),
    [
        (hide_email, {}),
        pytest.param(None, {}, marks=pytest.mark.long),
        pytest.param(hide_in_place, {"workers": 2, "shards": 2}, marks=pytest.mark.long),
        pytest.param(None, {"workers": 2, "shards": 2}, marks=pytest.mark.long),
    ],
    ids=["here", "here without redact", "workers", "workers without redact"],
)
@forked_workers()
def test_the_console_all_routes_an_attached_run_and_the_commands_show_nothing_planted(redact, place, tmp_path):
    seen, far = Seen(), Seen()
    (token := tmp_path / "token").write_text(TOKEN)

    def from_outside(server):
        attached = sw.attach(server.url, TOKEN, verify=NO_TLS, timeout=60)
        asyncio.run(ask_methods(attached, far))
        far.add("frames", *(attached[node].to_pandas().to_csv() for node in TABLES))
        attached.detach()
        for name, choices in COMMANDS.items():
            for words in choices:
                ended = CliRunner().invoke(main, [name, *words, "--url", server.url, "--token-file", str(token)])
                assert ended.exit_code not in (2, 64), ended.output
                seen.add(name, ended.output)
        with client_of(server) as client:
            ask_routes(client, seen)
            ask_verbs(client, seen)

    async def look():
        run = planted(redact).start(Settings(), store=tmp_path / "store.db", **place)
        try:
            await has_all_kinds(run)
            await run.checkpoint()
            await ask_console(run, seen)
            with serve(run, token=TOKEN, limits=Limits(rate=1e6, burst=1_000_000)) as server:
                await asyncio.to_thread(from_outside, server)
        finally:
            await run.stop()

    asyncio.run(look())
    far.check(redact, [*ROWS_IN, "frames"])
    seen.check(redact, ["console", "/items", "/tap", "/table", "/table/values", "/events", "/state", "dead-letters"])
