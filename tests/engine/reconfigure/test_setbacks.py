"""`verify` reports a much worse latency or yield, and rolls back for that only if it is strict."""

import asyncio
from typing import Any

import pytest
from click.testing import CliRunner
from pydantic import TypeAdapter

import streamweave_lab as sw
from streamweave_lab.cli.main import main as command
from streamweave_lab.engine.reconfigure.saved_changes import SavedChanges
from streamweave_lab.engine.verbs.requests import ReloadBody
from streamweave_lab.testing.loop import run_virtual
from tests.waiting import until

TOKEN = "a-token-that-is-long-enough-for-a-server"


class Settings(sw.Config):
    wait: float = sw.live(0.01)
    least: int = sw.live(5)


def graph(every: float = 0.1) -> sw.Graph:
    async def ask(n: int, config: Settings) -> int:
        await asyncio.sleep(config.wait)
        return n

    large = sw.Filter("large", lambda n, config: n % 10 >= config.least, config=Settings)
    asking = sw.MapAsync("ask", ask, config=Settings, concurrency=50)
    return sw.Graph("shop", sw.Replay("rows", range(100_000), every=every) >> large >> asking >> sw.Count("out"))


@pytest.mark.parametrize("kind", [float, sw.Strict])
@pytest.mark.parametrize(
    ("change", "words"),
    [({"wait": 1}, "median latency at out"), ({"least": 10}, "yield of large"), ({"wait": 0.02, "least": 8}, "")],
)
def test_a_setback_is_reported_and_rolled_back_only_on_request(change: Any, words: str, kind: type) -> None:
    async def main() -> None:
        run = graph().start(Settings())
        await asyncio.sleep(5)
        report = await run.configure(**change, verify=kind(6))
        said = "".join(report.refused if kind is sw.Strict else report.notes)
        assert report.rolled_back == (kind is sw.Strict and bool(words))
        assert words in said if words else not said
        assert words in run.events[0].message
        assert words in "".join(run.history.of(2).notes)
        await run.stop()

    run_virtual(main())


def test_another_coordinator_learns_that_a_change_is_watched_strictly() -> None:
    async def main() -> None:
        run = graph().start(Settings())
        await asyncio.sleep(2)
        change = asyncio.ensure_future(run.configure(wait=1, verify=sw.Strict(2)))
        await asyncio.sleep(1)
        saved, adapter = run.changes.saved(None), TypeAdapter(SavedChanges)
        read = adapter.validate_json(adapter.dump_json(saved))
        assert (read.is_strict, read.verify, read.usual) == (True, 2, saved.usual)
        await change
        await run.stop()

    run_virtual(main())


@pytest.mark.parametrize(
    ("body", "default", "expected"),
    [
        ({"strict": True}, 0.0, sw.Strict(30)),
        ({"verify": 2}, sw.Strict(5), sw.Strict(2)),
        ({"verify": 0}, sw.Strict(5), 0.0),
    ],
)
def test_a_request_is_strict_if_it_or_its_server_says_so(body: Any, default: float, expected: float) -> None:
    verify = ReloadBody(**body).arguments(default)[1]["verify"]
    assert (type(verify), verify) == (type(expected), expected)


@pytest.mark.systems
@pytest.mark.parametrize("options", [{}, pytest.param({"workers": 1, "shards": 2}, marks=pytest.mark.long)])
def test_an_attached_run_and_the_command_can_be_strict(options: Any) -> None:
    async def main() -> None:
        run = graph(every=0.005).start(Settings(), **options)
        url = run.serve(port=0, token=TOKEN).url

        async def until_the_yield_is_known() -> None:
            enough = (run.status().node("large").passed or 0) + 100
            await until(lambda: (run.status().node("large").passed or 0) >= enough, every=0.05)

        await until_the_yield_is_known()
        remote = await asyncio.to_thread(sw.attach, url, token=TOKEN)
        assert (await remote.configure(least=10, verify=sw.Strict(2))).rolled_back
        remote.detach()
        await until_the_yield_is_known()
        words = ["config", "set", "least=10", "--url", url, "--verify", "2", "--strict"]
        result = await asyncio.to_thread(CliRunner().invoke, command, words, env={"STREAMWEAVE_TOKEN": TOKEN})
        assert "rolled back" in result.output
        await run.stop()

    asyncio.run(main())
