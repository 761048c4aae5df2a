"""An endless graph whose configuration can make it misbehave, and one way to start it as each kind of run."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import streamweave_lab as sw
from streamweave_lab.http.server.access import Limits
from tests.waiting import until

KINDS = ("local", "remote", "cluster")
PATIENCE = 120
"""Seconds. Nothing takes so long unless the machine is overloaded."""


class Settings(sw.Config):
    limit: int = sw.live(10, le=100)
    mode: str = sw.live("well")
    place: str = "here"


class WithVerify(Settings):
    verify: int = sw.live(0)


class Numbers(sw.Source[int]):
    waits = False

    def poll(self, limit: int) -> Any:
        self.waits = not self.waits
        if self.waits:
            return sw.Wait(0.02)
        self.position += (count := min(limit, 10))
        return list(range(self.position - count, self.position))

    def seek(self, position: int) -> None:
        self.position = position


class Picky(sw.Step[int, int]):
    """Fails as soon as it hears of one mode, and at an item with others: at once, or when a file is there."""

    mode = "well"

    def configure(self, config: Settings) -> None:
        if config.mode == "unknown":
            raise ValueError("not this mode")
        self.mode = config.mode

    def on_item(self, item: int) -> None:
        if self.mode == "crash" or (self.mode.startswith("crash with ") and Path(self.mode[11:]).exists()):
            raise RuntimeError("crashed")
        self.emit(self.out, item)


def checked(number: int, settings: Settings) -> int:
    if settings.mode == "reject" or settings.limit < 0:
        raise ValueError("rejected")
    return number


def counting(name: str) -> sw.Graph:
    """Each number reaches `all`, or `rejected`, by way of a keyed step."""
    spread = sw.Reduce("spread", lambda _, n: n, initial=0, key=lambda n: n % 50)
    check = sw.Map("check", checked, config=Settings)
    main = Numbers("numbers") >> spread >> check >> Picky("picky") >> sw.Collect("all")
    return sw.Graph(name, main, check.error >> sw.Count("rejected"))


class Starter:
    """Starts runs of one kind with their settings in a file, and ends them in `close`."""

    def __init__(self, kind: str, folder: Path, scheduler: Callable[[], str]) -> None:
        self.kind, self._scheduler, self._undo = kind, scheduler, ExitStack()
        self.name = folder.name
        self.store = sw.SqliteStore(folder / "state.db")
        self.file = folder / "settings.toml"
        self.write()
        self.own: Any = None
        """The last run as this process has it, also if it is used over HTTP."""

    def write(self, lines: str = "") -> None:
        self.file.write_text(f"schema_version = 1\n{lines}\n")

    def settings(self) -> Settings:
        return Settings.load(self.file, environ={})

    async def start(self, *, kind: str | None = None, **options: Any) -> Any:
        """Return a run in which items have begun to arrive."""
        kind = kind or self.kind
        where = (
            {"cluster": self._scheduler(), "shards": 2, "checkpoint_every": 0.1}
            if kind == "cluster"
            else {"host": "thread"}
        )
        options = {"store": self.store, "config": self.settings()} | where | options
        run = self.own = counting(self.name).start(**options)
        self._undo.callback(lambda own: own.ask("stop").result(PATIENCE), run)
        await run.started()
        if kind == "remote":
            server = self._undo.enter_context(run.serve(limits=Limits(rate=1e6, burst=1_000_000)))
            run = await asyncio.to_thread(sw.attach, server.url, server.token, timeout=PATIENCE)
            self._undo.callback(run.detach)
        await until(run.status, arrived)
        return run

    def assert_each_once(self) -> None:
        assert sorted(self.own["all"].items) == list(range(self.own.status().node("numbers").position))

    def close(self) -> None:
        self._undo.close()


def arrived(status: sw.Status) -> int:
    return status.node("all").items_in["in"]
