"""The widget, with what it sends recorded where a kernel would carry it away."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

import comm
import pytest
from comm.base_comm import BaseComm

from streamweave_lab.jupyter.console import Console
from streamweave_lab.jupyter.feed import FRAME_SECONDS
from tests.jupyter.runs import Limits, finished, sieve, waiting
from tests.messages import wording
from tests.status.example import on_cluster
from tests.waiting import until

if TYPE_CHECKING:
    from streamweave_lab import LocalRun

Sent = list[tuple[dict[str, Any], list[bytes]]]


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> Sent:
    """All messages to the browser, in order, after a widget is made."""
    messages: Sent = []

    class Recorded(BaseComm):
        def publish_msg(
            self, msg_type: str, data: Any = None, metadata: Any = None, buffers: Any = None, **_: Any
        ) -> None:
            if msg_type == "comm_msg":
                messages.append((data, buffers or []))

    monkeypatch.setattr(comm, "create_comm", Recorded)
    return messages


def customs(sent: Sent) -> list[dict[str, Any]]:
    return [data["content"] for data, _ in sent if data.get("method") == "custom"]


def said_by_page(console: Console, **message: Any) -> None:
    console._handle_custom_msg(message, [])


def test_nothing_is_sent_before_a_page_looks(sent: Sent) -> None:
    async def main() -> None:
        run = sieve(iter(int, 1)).start(Limits())
        Console(run)
        await asyncio.sleep(2 * FRAME_SECONDS)
        assert sent == []
        await run.stop()

    asyncio.run(main())


def test_a_second_page_gets_what_it_missed_once_while_the_first_watches(sent: Sent) -> None:
    async def main() -> None:
        run = sieve(iter(int, 1)).start(Limits())
        console = Console(run)
        for page in ("first", "second", "second"):
            said_by_page(console, do="see", page=page, visible=True)
            await asyncio.sleep(0)
        assert sum("present" in content for content in customs(sent)) == 2
        await run.stop()

    asyncio.run(main())


def test_a_page_that_looks_gets_what_it_missed_and_then_frames(sent: Sent) -> None:
    async def main() -> None:
        run = sieve(iter(int, 1)).start(Limits())
        console = Console(run)
        said_by_page(console, do="see", page="p", visible=True)
        await until(lambda: sum("frame" in content for content in customs(sent)) >= 3)
        first, *others = customs(sent)
        assert first["present"]["summary"]["state"] == "running"
        assert all(content["frame"] for content in others)
        said_by_page(console, do="see", page="p", visible=False)
        count = len(sent)
        await asyncio.sleep(3 * FRAME_SECONDS)
        assert len(sent) == count
        await run.stop()

    asyncio.run(main())


class OnCluster:
    """A run of this process that has shards in its Status."""

    def __init__(self, run: LocalRun) -> None:
        self._run = run

    def __getattr__(self, name: str) -> Any:
        return getattr(self._run, name)

    def status(self) -> Any:
        return self._run.status().model_copy(update=on_cluster("running", "running"))


def test_a_page_that_chooses_a_node_gets_its_numbers_on_each_shard(sent: Sent) -> None:
    async def main() -> None:
        run = waiting().start()
        console = Console(OnCluster(run))  # type: ignore[arg-type]
        said_by_page(console, do="see", page="p", visible=True, nodes=[])
        await until(lambda: any("shards" in content for content in customs(sent)))
        assert "node parse" not in str(customs(sent))
        said_by_page(console, do="see", page="p", visible=True, nodes=["parse"])
        await until(lambda: "node parse" in str(customs(sent)[-1]))
        await run.stop()

    asyncio.run(main())


def test_the_end_is_sent_with_its_account_and_the_run_is_let_go(sent: Sent) -> None:
    async def main() -> None:
        run = waiting().start()
        console = Console(run)
        await run.drain()
        await until(lambda: console._run is None)
        last = customs(sent)[-1]
        assert last["summary"]["state"] == "stopped"
        assert last["summary"]["drain"] == {"phase": "over"}
        assert console.present["summary"]["state"] == "stopped"

    asyncio.run(main())


def test_a_new_page_is_told_what_is_true_now(sent: Sent) -> None:
    async def main() -> None:
        run = waiting().start()
        console = Console(run)
        assert console.get_state()["present"]["summary"]["state"] == "running"
        await run.pause()
        assert console.get_state()["present"]["summary"]["state"] == "paused"
        await run.stop()

    asyncio.run(main())


def test_the_console_of_a_run_that_has_ended_still_shows_it(sent: Sent) -> None:
    console = Console(finished())
    said_by_page(console, do="see", page="p", visible=True)
    assert console.get_state()["present"]["summary"]["state"] == "stopped"
    said_by_page(console, do="drain", id="p-1")
    assert customs(sent) == [
        {"answer": "p-1", "verb": "drain", "stage": "refused", "reason": wording("the run is stopped")}
    ]


def test_a_press_reaches_the_run(sent: Sent) -> None:
    async def main() -> None:
        run: LocalRun = waiting().start()
        console = Console(run)
        said_by_page(console, do="pause", id="p-1")
        assert customs(sent)[-1]["stage"] == "queued"
        await until(lambda: customs(sent)[-1]["stage"] == "done")
        assert run.status().state == "paused"
        await run.stop()

    asyncio.run(main())


def test_a_run_in_a_thread_is_shown_from_the_callers_loop(sent: Sent) -> None:
    async def main() -> None:
        run = sieve(iter(int, 1)).start(Limits(), host="thread")
        console = Console(run)
        said_by_page(console, do="see", page="p", visible=True)
        await until(lambda: sum("frame" in content for content in customs(sent)) >= 2)
        await run.stop()
        await until(lambda: console._run is None)
        assert customs(sent)[-1]["summary"]["state"] == "stopped"

    asyncio.run(main())


def test_a_run_that_cannot_be_read_for_a_while_is_looked_at_again(sent: Sent, monkeypatch: pytest.MonkeyPatch) -> None:
    def unreadable(_: object, **__: object) -> None:
        raise OSError("the queue is away")

    async def main() -> None:
        run = sieve(iter(int, 1)).start(Limits())
        console = Console(run)
        with monkeypatch.context() as broken:
            broken.setattr("streamweave_lab.jupyter.console.read_summary", unreadable)
            said_by_page(console, do="see", page="p", visible=True)
            await until(lambda: {"unreadable": "OSError('the queue is away')"} in customs(sent))
        await until(lambda: "frame" in customs(sent)[-1])
        await run.stop()

    asyncio.run(main())
