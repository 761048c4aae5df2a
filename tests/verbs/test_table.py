"""The table of verbs agrees with the typed methods, and `sw.Run` with the runs of the package and of users."""

import asyncio
import gc
import inspect
import subprocess
import sys
from typing import get_args

import httpx
import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.cluster_run import ClusterRun
from streamweave_lab.engine.ended_run import EndedRun
from streamweave_lab.engine.questions.incidents import IncidentsQuestion
from streamweave_lab.engine.questions.routing import ask_run
from streamweave_lab.engine.verbs.table import VERBS, Verb
from streamweave_lab.errors import IllegalMoveError
from streamweave_lab.helpers.extras import MODULES
from streamweave_lab.http.server.server import serve
from streamweave_lab.testing.loop import run_virtual
from tests.verbs.counting import Settings, counting
from tests.waiting import until

FIRST_MEMBERS = (
    *("name", "settled", "status", "observe", "on_end", "ask", "done", "drain", "suspend", "stop", "configure"),
    *("reload", "rollback", "plan", "checkpoint", "pause", "step", "resume", "tap"),
)


def waiting(name: str) -> sw.Graph:
    return sw.Graph(name, sw.Queue("rows") >> sw.Filter("big", sw.col("x") > sw.setting("least", 0)) >> sw.Count("n"))


def test_type_checkers_know_the_names_in_the_table():
    assert set(get_args(Verb)) == set(VERBS)


@pytest.mark.parametrize("kind", [sw.LocalRun, sw.RemoteRun, ClusterRun])
@pytest.mark.parametrize("verb", VERBS.values(), ids=list(VERBS))
def test_a_method_takes_the_request_of_its_row_and_returns_its_report(kind, verb):
    signature = inspect.signature(getattr(kind, verb.name))
    args, kwargs = verb.request(**verb.request.example).arguments()
    signature.bind("self", *args, **kwargs)
    assert signature.return_annotation == getattr(verb.report, "__name__", "None")
    assert verb.has_free_keywords == any(each.kind is each.VAR_KEYWORD for each in signature.parameters.values())


@pytest.mark.parametrize("base", [object, sw.Run])
def test_a_run_of_ones_own_needs_only_the_first_members(base):
    async def main():
        real = waiting("own").start()
        own = type("Own", (base,), {name: getattr(real, name) for name in (*FIRST_MEMBERS, "heartbeat")})()
        own.events = own.history = own.failure = ()  # no property of the base is in the way
        assert isinstance(own, sw.Run)
        assert not hasattr(own, "explain")
        assert not ask_run(own, IncidentsQuestion()).result()
        sw.console(own).close()
        with serve(own) as server:
            async with httpx.AsyncClient(headers={"Authorization": f"Bearer {server.token}"}, trust_env=False) as http:
                muted = await http.post(f"{server.url}/mute", json={"incident": "any", "normal": True}, timeout=60)
                assert (muted.status_code, muted.json()["detail"]) == (409, "this kind of run cannot mute incidents")
                assert (await http.post(f"{server.url}/stop?wait=30", timeout=60)).json()["state"] == "done"
        assert real.settled

    asyncio.run(main())
    assert not isinstance(object(), sw.Run)


def test_a_run_that_was_released_still_has_its_history():
    async def main():
        run = waiting("released").start()
        await run.configure(least=3)
        await run.stop()

    asyncio.run(main())
    gc.collect()
    ended = sw.runs()["released"]
    assert isinstance(ended, EndedRun)
    assert [each.values["least"] for each in asyncio.run(ended.history())] == [3, 0]


def test_a_run_that_was_released_still_has_its_incidents():
    async def main():
        run = counting("refused").start(config=Settings(mode="reject"))
        await until(lambda: run.status().incidents)
        await run.stop()

    run_virtual(main())
    gc.collect()
    ended = sw.runs()["refused"]
    assert isinstance(ended, EndedRun)
    (incident,) = asyncio.run(ended.incidents())
    assert (incident.cause, incident.node) == ("refused items", "check")
    with pytest.raises(IllegalMoveError, match="mute"):
        ended.ask("mute", incident=incident.id, duration=60).result()


def test_all_public_names_can_be_imported_without_any_extra():
    missing = {module.partition(".")[0]: None for modules in MODULES.values() for module in modules}
    names = "SQLiteStore, RemoteRun, Trace, Fold, Store, Expression"
    code = f"import sys; sys.modules.update({missing}); from streamweave_lab import *; {names}"
    subprocess.run([sys.executable, "-c", code], check=True)
    assert sw.SQLiteStore is sw.SqliteStore
