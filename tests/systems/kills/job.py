"""The program that is killed: `python -m tests.systems.kills.job SYSTEM ADDRESS FOLDER SHARDS`.

It has a store and default settings, and runs on two workers unless SHARDS is 0.
SIGUSR1 asks for a checkpoint, and SIGTERM for a drain.
"""

from __future__ import annotations

import asyncio
import json
import signal
import sys
from pathlib import Path
from typing import Any

import streamweave_lab as sw
from streamweave_lab import connectors as c

IN, OUT = "numbers", "counts"


class Counts(sw.KeyedStep):
    """Sends a row for each message, which shows whether the state has lost a message or has one twice."""

    count = sw.PerKey(0)
    seen = sw.PerKey(set())

    def on_item(self, item: dict[str, int]) -> None:
        self.count += 1
        self.seen.add(item["n"])
        self.emit(self.out, {**item, "count": self.count, "distinct": len(self.seen)})


def ends(system: str, address: str) -> tuple[Any, Any]:
    if system == "redis":
        return c.Redis("in", address, IN, types="guess"), c.RedisStream("out", address, OUT)
    if system == "mqtt":
        return c.MQTT("in", address, IN), c.MQTTTopic("out", address, OUT)
    once = {"guarantee": "effectively once"} if system == "kafka" else {}
    return c.Kafka("in", address, IN), c.KafkaTopic("out", address, OUT, key="key", **once)


async def _tell(run: Any, folder: Path) -> None:
    """Keep the file `status` up to date, from which the harness learns who has shards."""
    while True:
        status = run.status()
        pids = {shard.worker.rpartition(":")[2] for shard in status.shards if shard.worker}
        (folder / "status.new").write_text(json.dumps({"workers": sorted(map(int, pids)), "why": status.reasons}))
        (folder / "status.new").replace(folder / "status")
        await asyncio.sleep(0.5)


async def main(graph: sw.Graph, folder: Path, shards: int) -> None:
    store = sw.SqliteStore(folder / "state.db")
    run = graph.start(store=store, resume=True, **({"workers": 2, "shards": shards} if shards else {}))
    loop, tasks = asyncio.get_running_loop(), [asyncio.create_task(_tell(run, folder))]
    loop.add_signal_handler(signal.SIGUSR1, lambda: tasks.append(asyncio.ensure_future(run.checkpoint())))
    loop.add_signal_handler(signal.SIGTERM, lambda: tasks.append(asyncio.ensure_future(run.drain())))
    await run.done()


if __name__ == "__main__":
    sw.log_to(Path(sys.argv[3], "events"))
    source, sink = ends(sys.argv[1], sys.argv[2])
    counts = sw.Graph("kills", source >> Counts("counts", key="key") >> sink)
    asyncio.run(main(counts, Path(sys.argv[3]), int(sys.argv[4])))
