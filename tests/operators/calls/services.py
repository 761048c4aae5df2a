"""A service to call, and small graphs that call it."""

import asyncio
from bisect import bisect_left
from collections import Counter

import httpx

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual


class Service:
    """Returns what it gets after `seconds`. `fails(argument, attempt)` may give an error to raise instead."""

    def __init__(self, seconds=0.01, fails=lambda *_: None):
        self.seconds, self.fails = seconds, fails
        self.times, self.arguments, self.attempts = [], [], Counter()
        self.at_once = self.most_at_once = 0

    async def ask(self, argument):
        self.times.append(asyncio.get_running_loop().time())
        self.arguments.append(argument)
        self.attempts[str(argument)] += 1
        self.at_once += 1
        self.most_at_once = max(self.most_at_once, self.at_once)
        await asyncio.sleep(self.seconds() if callable(self.seconds) else self.seconds)
        self.at_once -= 1
        if error := self.fails(argument, self.attempts[str(argument)]):
            raise error
        return argument


def most_within(times, seconds):
    return max(bisect_left(times, each + seconds) - index for index, each in enumerate(times))


def busy(**attributes):
    error = OSError("429")
    vars(error).update(attributes)
    return error


def job(f, items, *, every=None, **options):
    call = sw.Call("call", f, **options)
    rows = sw.Replay("rows", items, every=every)
    return sw.Graph(
        "job", rows >> call >> sw.Map("same", lambda n: n) >> sw.Collect("out"), call.error >> sw.Collect("bad")
    )


def ended(graph, **options):
    async def main():
        run = graph.start(**options)
        await run.done()
        return run

    return run_virtual(main())


def answered(status, **headers):
    return httpx.HTTPStatusError("", request=None, response=httpx.Response(status, headers=headers))


def told(run, event):
    return [each.message for each in run.events if each.event == event]
