"""What the tests of server-sent events and of WebSockets share."""

import asyncio
from contextlib import asynccontextmanager

import streamweave_lab as sw

KEY = "a-secret-of-a-test"


def graph_of(source, *steps):
    path = source
    for step in steps:
        path = path >> step
    return sw.Graph("g", path >> sw.Collect("all"), source.error >> sw.Collect("bad"))


def slow(seconds):
    async def wait(item):
        await asyncio.sleep(seconds)
        return item

    return sw.MapAsync("slow", wait, concurrency=1)


@asynccontextmanager
async def running(graph, **options):
    run = graph.start(**options)
    try:
        yield run
    finally:
        if not run.settled:
            await run.stop()


def said(run, event="source.gap"):
    return [each.message for each in run.events if each.event == event]


def all_that_shows(run, *more):
    return " ".join(map(str, [run.status(), list(run.events), *more]))
