"""A run on MQTT continues the session of an earlier version."""

import asyncio
import shutil

import pytest

import streamweave_lab as sw
from tests.promises.stored import unpack, versions_with
from tests.promises.write_mqtt import BEFORE, QUEUED, graph_of
from tests.systems.servers.mosquitto import Mosquitto
from tests.systems.shared.board import until


@pytest.mark.systems
@pytest.mark.parametrize("version", versions_with("mqtt.tar.xz"))
def test_a_suspended_run_on_mqtt_gets_what_the_broker_has_queued_for_it(version, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "mqtt")
    broker = Mosquitto()
    shutil.copy("mosquitto.db", broker.folder)
    last = QUEUED.stop

    async def resumed(heard):
        run = graph_of(broker).start(store=sw.FolderStore("state"), resume=True)
        await until(run, lambda: broker.subscribers("in"))
        broker.publish("in", [last])
        await until(run, lambda: heard and int(heard[-1].payload) == last)
        await run.suspend()
        return run

    with broker, broker.listening("out") as heard:
        run = asyncio.run(resumed(heard))
    assert run["all"].items == [*BEFORE, *QUEUED, last]
    assert [int(each.payload) for each in heard] == [*QUEUED, last]
