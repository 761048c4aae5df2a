"""Every runbook against every situation: only that of the cause proposes a command, and the others name it."""

import asyncio
import json
import shlex
import socket
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest
from click.testing import CliRunner

import streamweave_lab as sw
from streamweave_lab.cli.main import main
from streamweave_lab.runbooks import Incident, confirming, orders, questions, shards, troubled_shops
from streamweave_lab.runbooks import diagnose as diagnosis
from streamweave_lab.runbooks.catalog import RUNBOOKS
from streamweave_lab.runbooks.diagnose import Cause, Observations, judge
from streamweave_lab.runbooks.incident import Output
from streamweave_lab.runbooks.waiting import wait_until
from tests.notebooks.cells import proposed, write_settings
from tests.notebooks.test_cluster_runbooks import NOW, WENT_MISSING, shard, status

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("patient_record")]

NEVER_ASKED = "http://127.0.0.1:1"
WORDS = {Cause.HEALTHY: "No trouble was found", Cause.UNKNOWN: "is unknown"}
RESUME = "streamweave-lab resume --why 'runbook: not ready'"
ROLLBACK = "streamweave-lab config rollback --why 'runbook: items are refused'"


@pytest.fixture(autouse=True)
def cheap_looks(tmp_path, monkeypatch):
    """Diagnose each situation once, and run the commands that read a store or a log in this process."""
    monkeypatch.chdir(tmp_path)
    Path("token").write_text("a-token-for-the-tests")
    write_settings("")
    diagnose, known = confirming.diagnose, []

    async def diagnose_once(*where, **options):
        if not known:
            known.append(await diagnose(*where, **options))
        return known[0]

    async def look(_, command):
        if not command.startswith("streamweave-lab"):
            return Output(0, command.removeprefix("echo "))
        done = CliRunner().invoke(main, shlex.split(command)[1:])
        return Output(done.exit_code, done.output)

    monkeypatch.setattr(confirming, "diagnose", diagnose_once)
    monkeypatch.setattr(Incident, "look", look)


async def check(capsys, cause, wanted, **parameters):
    """Check that the runbook of `cause` proposes `wanted`, and that each other one proposes nothing and names it."""
    for name in RUNBOOKS:
        commands, said = await proposed(name, **parameters), capsys.readouterr().out
        assert commands == (wanted if name == cause.runbook else []), f"{name}: {said}"
        is_wish_of_a_cluster = name == "add_a_worker" and ("for each shard" in said or "enough workers" in said)
        if name != cause.runbook and not is_wish_of_a_cluster:
            assert (f"Follow the runbook {cause.runbook}." if cause.runbook else WORDS[cause]) in said, name


# --- A real run ---


@asynccontextmanager
async def served(graph):
    run = graph.start(troubled_shops.ShopConfig.load("shop.toml"), store=sw.FolderStore("store"))
    try:
        with run.serve(token_file="token") as server:
            incident = Incident(server.url, "token")
            await incident.until("the run is ready", lambda status: status.ready)
            yield run, incident
    finally:
        with suppress(sw.errors.RunFailedError):
            await run.stop()


async def change_harmlessly(run, _):
    await run.configure(per_second=60)
    write_settings("highest_price = 200")


async def pause(run, _):
    await run.pause()


async def suspend(run, _):
    await run.suspend()


async def lower_the_price(run, incident):
    await run.configure(highest_price=15)
    await incident.until("items are refused", lambda status: status.node("check").errors > 10)


async def delay_orders(_, incident):
    await incident.until("event time moves", lambda status: status.frontier)
    await asyncio.to_thread(Path("slow-till").touch)
    await incident.until("items are late", lambda status: status.node("seconds").late > 10)


async def reload_a_wrong_file(run, _):
    write_settings("per_second = -1")
    await run.reload()


async def delete_the_lock(run, incident):
    await asyncio.to_thread(Path("store/.held-shop").unlink)
    await run.checkpoint()
    await incident.until("the run notices it", lambda status: "lost_store" in status.causes)


async def pause_with_late_items(run, incident):
    await delay_orders(run, incident)
    await run.pause()


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize(
    ("graph", "cause_it", "cause", "wanted", "parameters"),
    [
        (orders.graph, change_harmlessly, Cause.HEALTHY, [], {}),
        (orders.graph, pause, Cause.PAUSED, [], {"url": ""}),
        (orders.graph, suspend, Cause.ENDED, [], {}),
        (orders.graph, delete_the_lock, Cause.STORE_LOST, ["stop_command"], {}),
        (troubled_shops.counted, delay_orders, Cause.LATE_ITEMS, ["repair_command"], {}),
        (orders.graph, reload_a_wrong_file, Cause.RELOAD_REFUSED, ["edit_command"], {}),
        (troubled_shops.counted, pause_with_late_items, Cause.PAUSED, [RESUME], {}),
        (orders.graph, change_harmlessly, Cause.TOKEN_REFUSED, ["token_command"], {"token_file": "lost", "store": ""}),
        (
            troubled_shops.priced,
            lower_the_price,
            Cause.REFUSED_ITEMS,
            [ROLLBACK, "edit_command"],
            {"repair_command": "", "deploy_command": ""},
        ),
    ],
    ids=["healthy", "no url", "planned stop", "lock", "late", "reload", "paused and late", "token", "refused"],
)
def test_a_run_that_answers(capsys, graph, cause_it, cause, wanted, parameters):
    async def main():
        async with served(graph()) as (run, incident):
            await cause_it(run, incident)
            where = {"url": incident.url, "token_file": "token", "store": "store", "watch_seconds": 0.5} | parameters
            if not where["url"]:
                await wait_for_record(cause)
            await check(capsys, cause, wanted, **where)

    asyncio.run(main())


async def wait_for_record(cause):
    async def has_it():
        return (await diagnosis.diagnose(store="store")).cause == cause

    await wait_until("the record has the trouble", has_it)


# --- A service that is down ---

STARTED = [("run.started", "")]


@pytest.mark.parametrize(
    ("events", "cause", "wanted"),
    [
        ([], Cause.UNKNOWN, []),
        ([*STARTED, ("run.draining", ""), ("run.drained", "")], Cause.ENDED, []),
        (STARTED, Cause.KILLED, ["start_command"]),
        ([*STARTED, ("run.drain_timed_out", "")], Cause.END_TIMED_OUT, ["start_command"]),
        (STARTED * 3, Cause.KILL_LOOP, ["fix_command", "restart_command"]),
        ([*STARTED, ("node.failed", ""), ("run.failed", "")], Cause.NODE_FAILED, ["deploy_command", "restart_command"]),
        ([("run.refused", "unknown setting")], Cause.START_REFUSED, ["fix_command", "start_command"]),
        ([*STARTED, ("run.failed", "No space left on device")], Cause.DISK_FULL, ["free_command", "restart_command"]),
    ],
    ids=lambda value: value if isinstance(value, Cause) else "",
)
def test_a_service_that_is_down(capsys, events, cause, wanted):
    log = "\n".join(json.dumps({"event": event, "message": message}) for event, message in events)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        where = {"url": f"127.0.0.1:{closed.getsockname()[1]}", "log_command": f"echo {log}", "watch_seconds": 0.01}
        asyncio.run(check(capsys, cause, wanted, **where))


# --- A cluster ---

GONE = shard("b:2", state="missing", heard_at=47)
CRASHING = shard("b:2", state="missing", problem="its worker died 3 times", problem_code="crashes")
CLUSTERS = {
    "healthy": (status(shard(), shard("b:2")), Cause.HEALTHY, []),
    "no worker": (status(GONE, GONE, workers=()), Cause.NO_WORKER, ["add_worker_command"]),
    "scheduler": (
        status(GONE, GONE, workers=(), events=[(1, "scheduler.lost", "")]),
        Cause.SCHEDULER_LOST,
        ["start_scheduler_command", "start_workers_command"],
    ),
    "hanging worker": (status(shard(), GONE, events=[WENT_MISSING]), Cause.WORKER_HANGS, ["kill b 2"]),
    "crashing shard": (status(shard(), CRASHING), Cause.SHARD_CRASHES, ["repair_command"]),
}


def answer_with(monkeypatch, seen):
    async def answer(_):
        return seen

    async def diagnose(*_, **__):
        return judge(Observations(NOW, seen))

    async def none_folded(_):
        return 0

    monkeypatch.setattr(Incident, "status", answer)
    monkeypatch.setattr(confirming, "diagnose", diagnose)
    monkeypatch.setattr(questions, "folded_nodes", none_folded)
    monkeypatch.setattr(questions, "obstacle", none_folded)
    monkeypatch.setattr(shards, "settle", lambda *_: asyncio.sleep(0))


@pytest.mark.parametrize("case", CLUSTERS)
def test_a_cluster(capsys, monkeypatch, case):
    seen, cause, wanted = CLUSTERS[case]
    answer_with(monkeypatch, seen)
    asyncio.run(check(capsys, cause, wanted, url=NEVER_ASKED, kill_command="kill {host} {pid}", wanted_workers=0))


@pytest.mark.parametrize(
    ("seen", "wanted"),
    [
        (status(shard(), shard(), workers=["a:1"]), ["add_worker_command"]),
        (CLUSTERS["healthy"][0], []),
        (CLUSTERS["scheduler"][0], []),
        (status(shard(), CRASHING, workers=["a:1"]), []),
    ],
    ids=["one worker", "one for each shard", "no scheduler", "a crashing shard"],
)
def test_a_wanted_worker_is_proposed_only_if_it_can_help(monkeypatch, seen, wanted):
    answer_with(monkeypatch, seen)
    assert asyncio.run(proposed("add_a_worker", url=NEVER_ASKED, wanted_workers=3)) == wanted
