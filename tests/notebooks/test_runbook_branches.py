"""The cases that the fire drills of a service that stays up do not reach. The notebooks' own cells decide."""

import asyncio
import itertools
import socket
import time
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import UnreachableError
from streamweave_lab.runbooks import Incident, orders, troubled_shops
from streamweave_lab.runbooks.confirming import examine
from streamweave_lab.runbooks.cure import Cure
from streamweave_lab.runbooks.diagnose import Cause
from streamweave_lab.runbooks.questions import folded_nodes, obstacle
from streamweave_lab.runbooks.trend import Over, Trend
from streamweave_lab.runbooks.waiting import wait_until
from tests.jupyter.slow import refusing
from tests.notebooks import cells
from tests.notebooks.cells import write_settings
from tests.status.in_splits import Topic

pytestmark = pytest.mark.systems


class Settings(troubled_shops.ShopConfig):
    region: str = "north"


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("token").write_text("a-token-for-the-tests")
    write_settings("")


@asynccontextmanager
async def served(graph, **options):
    run = graph.start(Settings.load("shop.toml"), **options)
    try:
        with run.serve(token_file="token") as server:
            incident = Incident(server.url, "token")
            await incident.until("the run is ready", lambda status: status.ready)
            yield run, incident
    finally:
        await run.stop()


async def proposed(name, incident, **parameters):
    return await cells.proposed(name, url=incident.url, token_file="token", **parameters)


@pytest.mark.parametrize(
    ("text", "has_store", "wanted"),
    [("region = 'south'", True, ["restart_command"]), ("region = 'south'", False, []), ("region = [", True, [])],
)
def test_a_restart_is_proposed_only_with_a_valid_file_and_a_store(text, has_store, wanted):
    async def main():
        async with served(orders.graph(), store=sw.FolderStore("store") if has_store else None) as (run, incident):
            write_settings(text)
            await run.reload()
            assert await proposed("a_reload_was_refused", incident, edit_command="") == wanted

    asyncio.run(main())


def test_errors_that_outlast_a_rollback_do_not_lead_to_a_second_one():
    async def main():
        write_settings("highest_price = 0")
        async with served(troubled_shops.priced()) as (run, incident):
            await run.configure(per_second=60)
            await run.rollback()
            await incident.until("items are refused", lambda status: status.node("check").errors)
            assert await proposed("items_are_refused", incident, repair_command="", deploy_command="") == []
            assert await proposed("items_are_refused", incident) == ["repair_command"]

    asyncio.run(main())


@pytest.mark.parametrize(("idle_after", "wanted"), [(None, ["repair_command"]), (0.1, [])])
def test_a_silent_source_is_blamed_only_if_the_run_waits_for_it(idle_after, wanted):
    Path("payments").write_text("100\n")

    async def main():
        busy, silent = orders.Orders("orders"), troubled_shops.Payments("payments")
        busy.time, silent.idle_after = (lambda order: 100_000 + order / 1000), idle_after
        days = sw.Window("days", sw.count(), sw.Tumbling(seconds=86400))
        async with served(sw.Graph("shop", busy >> days, silent >> days >> sw.Count("closed"))) as (_, incident):
            await incident.until("it is silent", lambda status: status.node("payments").quiet_seconds > 6)
            assert await proposed("the_frontier_stands_still", incident, silent_seconds=3) == wanted
            assert await proposed("the_frontier_stands_still", incident, silent_seconds=600) == []

    asyncio.run(main())


def test_a_quiet_split_that_holds_the_others_back_is_blamed(capsys):
    async def keep_coming(times):
        while True:
            times.append(await asyncio.sleep(0.1, 200))

    async def main():
        source = Topic({"north": [100], "south": (south := [200])})
        feed = asyncio.create_task(keep_coming(south))
        async with served(sw.Graph("shop", source >> sw.Count("seen"))) as (_, incident):
            await incident.until("it stands still", lambda status: status.standstill)
            await wait_until("it has lasted", lambda: proposed("the_frontier_stands_still", incident), 30)
            assert await proposed("the_frontier_stands_still", incident) == ["repair_command"]
            assert "'north'" in capsys.readouterr().out
        feed.cancel()

    asyncio.run(main())


def test_a_time_in_the_future_is_named_and_a_resume_from_before_it_is_the_remedy(capsys):
    def shop(**options):
        times = (4e9 if number == 20 else 1e9 + number for number in itertools.count())
        source = sw.Replay("times", times, time=float, every=0.02, **options)
        seconds = sw.Window("seconds", sw.count(), sw.Tumbling(seconds=1))
        return sw.Graph("shop", source >> seconds >> sw.Count("closed"), source.error >> sw.Count("refused"))

    async def main():
        store = sw.FolderStore("store")
        async with served(shop(), store=store) as (run, incident):
            await incident.until(
                "it is stuck", lambda status: status.standstill and "future" in status.standstill.cause
            )
            await run.checkpoint()
            assert await proposed("the_frontier_stands_still", incident) == ["deploy_command"]
            assert await proposed("items_are_lost", incident) == []
            assert "time in the future in times" in capsys.readouterr().out
        async with served(shop(ahead=60), store=store, resume=1) as (_, incident):
            status = await incident.until("it has passed that item", lambda status: (status.frontier or 0) > 1e9 + 20)
            assert status.frontier < 2e9

    asyncio.run(main())


def test_errors_from_before_a_change_do_not_lead_to_its_rollback():
    async def main():
        write_settings("highest_price = 0")
        async with served(troubled_shops.priced()) as (run, incident):

            async def has_seen_them():
                return (await examine(incident, 0.2)).confirms(Cause.REFUSED_ITEMS)

            await wait_until("the run has noted errors", has_seen_them)
            await incident.until("they are in its past", lambda status: status.uptime > 2.5)
            await run.configure(per_second=60)
            assert await proposed("items_are_refused", incident, repair_command="", deploy_command="") == []

    asyncio.run(main())


@pytest.mark.long
def test_an_advised_lag_is_set_only_with_consent_and_is_not_undone_after_another_change(capsys, monkeypatch):
    async def main():
        source = sw.Replay("sales", (n - 30 * (n % 2) for n in itertools.count()), time=float, every=0.005)
        tens = sw.Window("tens", sw.count(), sw.Tumbling(seconds=10))
        async with served(sw.Graph("shop", source >> tens >> sw.Count("closed"))) as (run, incident):
            cure = Cure(incident, "a test")
            change = await cure.propose("late")
            monkeypatch.setattr("builtins.input", lambda _question: "no")
            await change.apply()
            assert (await cure.review()).commands == ()
            assert run.status().tunable["sales"]["lag"] == 0

            monkeypatch.setattr("builtins.input", lambda _question: "yes")
            await change.apply()
            assert (await cure.review()).commands == ()
            said = capsys.readouterr().out
            assert ("cured: " in said, "[tune.sales]" in said, "config rollback" in said) == (True, True, True)

            await run.configure(per_second=60)
            assert (await cure.review()).commands == ()
            assert "config rollback" not in capsys.readouterr().out

    asyncio.run(main())


@pytest.mark.long
def test_more_concurrency_that_does_not_help_is_undone_once():
    async def main():
        server = asyncio.Semaphore(2)

        async def limited(item):
            async with server:
                return await asyncio.sleep(0.1, item)

        async with served(chain(step=sw.MapAsync("step", limited, concurrency=2))) as (run, incident):
            incident.approve = True
            cure = Cure(incident, "a test")
            await (await cure.propose("slots")).apply()
            assert run.status().tunable["step"]["concurrency"] == 8
            await (await cure.review()).apply()
            assert run.status().tunable["step"]["concurrency"] == 2
            assert (await cure.review()).commands == ()

    asyncio.run(main())


@pytest.mark.long
def test_more_concurrency_that_makes_calls_fail_is_taken_back_and_the_runbook_goes_on(capsys):
    async def main():
        async with served(refusing()) as (run, incident):
            incident.approve = True
            cure = Cure(incident, "a test")
            await (await cure.propose("slots")).apply()
            assert run.status().tunable["tax"]["concurrency"] == 4
            assert (await cure.review()).commands == ()
            assert "made it worse, and was taken back" in capsys.readouterr().out

    asyncio.run(main())


@pytest.mark.long
def test_a_slow_node_is_not_tuned_if_the_operator_has_another_remedy():
    async def main():
        async with served(chain(step=sw.MapAsync("step", awaiting, concurrency=2))) as (run, incident):
            await wait_until("the run has advice", run.advice)
            none = {"edit_command": "", "repair_command": "", "deploy_command": ""}
            tune = "streamweave-lab tune step concurrency=8 --verify 5 --why 'runbook: backpressure'"
            assert await proposed("backpressure", incident, **none) == [tune]
            assert await proposed("backpressure", incident) == ["edit_command"]
            write_settings("audit_every = 1000")
            reload = "streamweave-lab reload --why 'runbook: backpressure'"
            assert await proposed("backpressure", incident, **none) == [reload]

    asyncio.run(main())


def blocking(item):
    time.sleep(0.01)
    return item


async def awaiting(item):
    return await asyncio.sleep(0.1, item)


def chain(items=range(10**9), step=None, sink=None, **options):
    path = sw.Replay("numbers", items, **options) >> sw.Map("quick", abs)
    return sw.Graph("chain", path >> (step or sw.Map("step", abs)) >> (sink or sw.Count("sink")))


SLOW = {
    "blocking step": ("step", lambda: chain(step=sw.Map("step", blocking))),
    "awaiting step": ("step", lambda: chain(step=sw.MapAsync("step", awaiting, concurrency=2))),
    "process step": ("step", lambda: chain(itertools.repeat(0.02), step=sw.Map("step", time.sleep, workers=1))),
    "source": ("numbers", lambda: chain(map(blocking, itertools.count()))),
    "sink": ("sink", lambda: chain(sink=sw.ForEach("sink", blocking))),
}


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("kind", SLOW)
def test_a_trend_names_the_slow_node_behind_default_edges(kind):
    async def main():
        name, graph = SLOW[kind]
        async with served(graph()) as (_, incident):
            await incident.until(f"a Trend names {name}", Over(1, lambda trend: trend.bottlenecks() == [name]), 60)

    asyncio.run(main())


@pytest.mark.parametrize(
    ("working", "queued", "wanted"),
    [("step", 5000, ["step"]), ("numbers", 0, ["numbers"]), ("step", 0, [])],
    ids=["a blocking step", "a blocking source", "an awaiting step with free slots"],
)
def test_a_trend_of_an_older_release_goes_by_its_counters_and_not_by_its_wrong_verdict(working, queued, wanted):
    ended = chain(range(1)).run_to_end().status()

    def older(seconds):
        spent = {node.name: "run_seconds" if node.name == working else "idle_seconds" for node in ended.nodes}
        nothing = {"load": None, "run_seconds": 0.0, "idle_seconds": 0.0}
        nodes = [node.model_copy(update=nothing | {spent[node.name]: seconds}) for node in ended.nodes]
        edges = [edge.model_copy(update={"queued": queued * (edge.target == "step.in")}) for edge in ended.edges]
        said = {"state": "running", "uptime": seconds, "nodes": nodes, "edges": edges, "bottleneck_node": "quick"}
        return ended.model_copy(update=said)

    assert Trend(older(10), older(20)).bottlenecks() == wanted


@pytest.mark.parametrize("seconds", [0, 61, "10"])
def test_a_wrong_time_to_watch_is_refused(seconds):
    with pytest.raises(ValueError, match="watch_seconds"):
        Over(seconds, bool)


@pytest.mark.parametrize(
    ("answer", "wanted"),
    [(None, "host"), ("302 Found\r\nLocation: /login", "proxy"), ("403 No", "proxy"), ("404 No", "address")],
)
def test_the_faults_of_a_proxy_are_told_apart(answer, wanted):
    async def main():
        async with served(orders.graph()) as (_, direct):

            async def proxy(reader, writer):
                await reader.readuntil(b"\r\n\r\n")
                if answer:
                    writer.write(f"HTTP/1.1 {answer}\r\nContent-Length: 0\r\n\r\n".encode())
                else:
                    back, forth = await asyncio.open_connection("127.0.0.1", int(direct.url.rpartition(":")[2]))
                    forth.write(b"GET /status HTTP/1.0\r\nHost: shop.example\r\n\r\n")
                    writer.write(await back.read())
                    forth.close()
                writer.close()

            async with await asyncio.start_server(proxy, "127.0.0.1", 0) as server:
                incident = Incident(f"127.0.0.1:{server.sockets[0].getsockname()[1]}", "token")
                assert await obstacle(incident) == wanted
                with pytest.raises(UnreachableError, match="commands_cannot_reach_the_run"):
                    await folded_nodes(incident)

    asyncio.run(main())


def test_a_missing_token_a_wrong_scheme_and_a_closed_port_are_told_apart():
    async def main():
        async with served(orders.graph()) as (_, incident):
            assert await obstacle(Incident(incident.url, "missing")) == "token"
            assert await obstacle(Incident(incident.url.replace("http", "https"), "token")) == "tls"
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            assert await obstacle(Incident(f"127.0.0.1:{closed.getsockname()[1]}", "token")) == "silence"

    asyncio.run(main())
