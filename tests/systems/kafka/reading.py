"""What the tests of the source share."""

import asyncio

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.waiting import until


def source_of(kafka, topics, **options):
    source = c.Kafka("in", kafka.address, topics, **options)
    source.list_every = 0.1
    return source


def graph_of(kafka, topics, **options):
    return sw.Graph("g", source_of(kafka, topics, **options) >> sw.Collect("all"))


def read(kafka, topics, **options):
    """Return all that the topics have now."""
    return graph_of(kafka, topics, follow=False, **options).run_to_end()["all"].items


def spread(kafka, values, partitions):
    """Return a new topic whose partitions have got the values in turn."""
    topic = kafka.create_topic(partitions=partitions)
    for number in range(partitions):
        kafka.produce(topic, values[number::partitions], partition=number)
    return topic


def has_caught_up(run):
    return run.status().node("in").backlog == 0


def followed(graph, count, **options):
    """Run until so many items are collected and nothing waits, then suspend. Return the run."""

    async def main():
        run = graph.start(**options)
        await until(lambda: len(run["all"].items) >= count and has_caught_up(run), during=run)
        await (run.suspend() if "store" in options else run.drain())
        return run

    return asyncio.run(main())


def said(run, event):
    return [each.message for each in run.status().events if each.event == event]
