"""Runs in a thread of their own, so that a test can wait for the broker meanwhile."""

from contextlib import contextmanager

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.systems.servers.mosquitto import PATIENCE
from tests.waiting import wait_until


def reading(server, topics, **options):
    source = c.MQTT("in", server, topics, **options)
    return sw.Graph("meters", source >> sw.Collect("got"), source.error >> sw.Collect("bad"))


def at(broker, version):
    return c.MQTTServer(address=broker.address, version=version)


@contextmanager
def running(graph, *config, ends_by="stop", **options):
    run = graph.start(*config, host="thread", **options)
    try:
        yield run
        if not run.settled:
            do(run, ends_by)
    finally:
        if not run.settled:
            do(run, "stop")


def do(run, verb):
    return run.ask(verb).result(PATIENCE)


def wait_in(run, condition):
    """Wait for something that happens while the run works, and raise the run's failure if it has one."""
    wait_until(condition, during=run, story=lambda: "\n".join(each.message for each in run.status().events))
    run.raise_failure()


def got(run, count, node="got"):
    wait_in(run, lambda: len(run[node].items) >= count)
    return list(run[node].items)


def failure(run):
    wait_until(lambda: run.settled)
    return str(run.failure)


def events(run, name):
    return [each.message for each in run.status().events if each.event == name]
