"""Writes `stored/VERSION/mqtt.tar.xz`: a suspended run on MQTT, and Mosquitto's file with its session.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_mqtt VERSION`.
"""

from __future__ import annotations

import asyncio
import shutil
import sys
from datetime import timedelta

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.promises.write_jobs import packing
from tests.systems.servers.mosquitto import Mosquitto
from tests.systems.shared.board import until

BEFORE, QUEUED = range(10), range(10, 15)
"""The messages that the run has read, and those that came after its end."""
KEEP_SESSION = timedelta(days=50 * 365)
"""The stored session must not expire."""


def graph_of(broker):
    source = c.MQTT("in", broker.address, "in", keep_session=KEEP_SESSION)
    return sw.Graph("mqtt", source >> sw.Collect("all"), source >> c.MQTTTopic("out", broker.address, "out"))


async def leave(broker):
    run = graph_of(broker).start(store=sw.FolderStore("state", keep=1))
    await until(run, lambda: broker.subscribers("in"))
    broker.publish("in", BEFORE)
    await until(run, lambda: len(run["all"].items) == len(BEFORE))
    await run.suspend()
    broker.publish("in", QUEUED)


if __name__ == "__main__":
    with packing(sys.argv[1], "mqtt"), Mosquitto() as broker:
        asyncio.run(leave(broker))
        broker.stop()
        shutil.copy(broker.folder / "mosquitto.db", ".")
