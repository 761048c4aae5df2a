"""Functions that return a coroutine or a generator in the place of a value are refused: when drawn, or at an item."""

import asyncio
import functools
import math
from itertools import cycle
from unittest.mock import AsyncMock

import pytest

import streamweave_lab as sw
from streamweave_lab import Collect, Filter, FlatMap, ForEach, Graph, Map, Replay, Route
from streamweave_lab.errors import GraphError, NotAwaitedError, RunFailedError
from streamweave_lab.testing import Drive
from tests.messages import mentions, wording


async def look_up(*_):
    return 1


async def follow(*_):
    yield 1


def parts(*_):
    yield 1


class Client:
    async def __call__(self, *_):
        return 1

    async def fetch(self, *_):
        return 1


args_seen = []


def logged(f):
    @functools.wraps(f)
    def wrapper(*args):
        result = f(*args)
        args_seen.append(args)
        return result

    return wrapper


def made_plain(f):
    @functools.wraps(f)
    def wrapper(*args):
        return asyncio.run(f(*args))

    return wrapper


def listed(f):
    @functools.wraps(f)
    def wrapper(*args):
        return list(f(*args))

    return wrapper


def plain(*_):
    return 1


ARGUMENTS = {
    "Sample key": lambda f: sw.Sample("n", 0.5, key=f),
    "Deduplicate key": lambda f: sw.Deduplicate("n", f, 10),
    "Debounce key": lambda f: sw.Debounce("n", 1, key=f),
    "Throttle key": lambda f: sw.Throttle("n", 1, 1, key=f),
    "TopK by": lambda f: sw.TopK("n", 3, f),
    "TopK key": lambda f: sw.TopK("n", 3, plain, key=f),
    "Latest key": lambda f: sw.Latest("n", f),
    "KeyedStep key": lambda f: sw.KeyedStep("n", key=f),
    "IntervalJoin left_key": lambda f: sw.IntervalJoin("n", f, plain, within=(0, 1)),
    "IntervalJoin right_key": lambda f: sw.IntervalJoin("n", plain, f, within=(0, 1)),
    "WindowJoin left_key": lambda f: sw.WindowJoin("n", f, plain, sw.Tumbling(seconds=1)),
    "WindowJoin right_key": lambda f: sw.WindowJoin("n", plain, f, sw.Tumbling(seconds=1)),
    "Enrich how": lambda f: sw.Enrich("n", f, key=plain, table_key=plain),
    "Enrich key": lambda f: sw.Enrich("n", plain, key=f, table_key=plain),
    "Enrich table_key": lambda f: sw.Enrich("n", plain, key=plain, table_key=f),
    "Enrich otherwise": lambda f: sw.Enrich("n", plain, key=plain, table_key=plain, otherwise=f),
    "Iterate f": lambda f: sw.Iterate("n", f, limit=3),
    "Iterate until": lambda f: sw.Iterate("n", plain, until=f, limit=3),
    "Route there": lambda f: sw.Route("n", there=f),
}
FUNCTIONS = {
    "async function": look_up,
    "async generator function": follow,
    "generator function": parts,
    "object with an async __call__": Client(),
    "async method": Client().fetch,
    "partial": functools.partial(look_up, 1),
    "partial of a partial": functools.partial(functools.partial(Client(), 1), 2),
    "decorated": logged(logged(look_up)),
    "cached": functools.cache(look_up),
    "mock": AsyncMock(),
}


# All arguments share one check, so the functions take turns.
@pytest.mark.parametrize(("argument", "function"), [*zip(ARGUMENTS, cycle(FUNCTIONS))])
def test_a_function_that_makes_no_value_is_refused_where_it_is_drawn(argument, function):
    (kind, name), f = argument.split(), FUNCTIONS[function]
    with pytest.raises(
        GraphError, match=rf"{kind}\('n'\): {name}= (cannot|needs a value).*(MapAsync|return the value)"
    ):
        ARGUMENTS[argument](f)


@pytest.mark.parametrize("f", [made_plain(look_up), listed(parts), Client, str, functools.partial(plain, 1)])
@pytest.mark.parametrize("argument", ARGUMENTS)
def test_a_function_that_returns_a_value_is_accepted_whatever_it_wraps(argument, f):
    assert ARGUMENTS[argument](f).name == "n"


@pytest.mark.parametrize("argument", [a for a in ARGUMENTS if a not in ("Iterate until", "Enrich otherwise")])
def test_a_needed_function_cannot_be_none(argument):
    optional = argument.split()[0] in ("Sample", "Debounce", "Throttle", "Latest") or argument == "TopK key"
    if optional:
        assert ARGUMENTS[argument](None).name == "n"
    else:
        with pytest.raises(GraphError, match="None"):
            ARGUMENTS[argument](None)


def test_for_each_awaits_what_a_decorator_hides():
    seen = []

    @logged
    async def see(item):
        seen.append(item)

    sw.Graph("g", sw.Replay("s", [1, 2]) >> sw.ForEach("f", see)).run_to_end()
    assert seen == [1, 2]


@pytest.mark.parametrize("f", [follow, parts])
def test_for_each_refuses_a_function_whose_body_would_never_run(f):
    with pytest.raises(GraphError, match=r"ForEach\('n'\): f= .*generator function"):
        sw.ForEach("n", f)


def test_map_async_refuses_an_async_generator():
    with pytest.raises(GraphError, match=r"MapAsync\('n'\): f= cannot iterate 'follow'"):
        sw.MapAsync("n", follow, concurrency=1)


@pytest.mark.parametrize("f", [look_up, follow, parts, functools.partial(look_up)])
def test_the_time_of_a_source_must_be_there_at_once(f):
    with pytest.raises(GraphError, match=wording("time= needs a function")):
        sw.Graph("g", sw.Replay("s", [1], time=f) >> sw.Collect("c"))


# A lambda says nothing of what it returns.


SOMETIMES = {
    "Sample": (lambda f: sw.Sample("n", 1.0, key=f), "in"),
    "Deduplicate": (lambda f: sw.Deduplicate("n", f, math.inf), "in"),
    "Debounce": (lambda f: sw.Debounce("n", 1, key=f), "in"),
    "Throttle": (lambda f: sw.Throttle("n", 9, 1, key=f), "in"),
    "TopK by": (lambda f: sw.TopK("n", 9, f), "in"),
    "TopK key": (lambda f: sw.TopK("n", 9, plain, key=f), "in"),
    "Latest": (lambda f: sw.Latest("n", f), "in"),
    "IntervalJoin": (lambda f: sw.IntervalJoin("n", f, plain, within=(0, 1)), "left"),
    "WindowJoin": (lambda f: sw.WindowJoin("n", plain, f, sw.Tumbling(seconds=1)), "right"),
    "Enrich key": (lambda f: sw.Enrich("n", plain, key=f, table_key=plain), "in"),
    "Enrich table_key": (lambda f: sw.Enrich("n", plain, key=plain, table_key=f), "table"),
    "Enrich table_key by arrival": (lambda f: sw.Enrich("n", plain, key=plain, table_key=f, as_of=False), "table"),
    "Enrich otherwise": (
        lambda f: sw.Enrich("n", plain, key=plain, table_key=plain, otherwise=f, as_of=False),
        "in",
    ),
    "Reduce key": (lambda f: sw.Reduce("n", lambda n, _: n, initial=0, key=f), "in"),
    "Iterate f": (lambda f: sw.Iterate("n", f, until=lambda before, after: after == 1, limit=3), "in"),
    "Iterate until": (lambda f: sw.Iterate("n", lambda n: n, until=f, limit=3), "in"),
}

SIZES = [sw.Tumbling(seconds=10), sw.Sliding(seconds=10, every=10), sw.Session(gap=10), sw.Counting(10)]
for size in (*SIZES, sw.ProcessingTime(10)):
    for kind, how in ("fold", sw.count()), ("function", len):
        SOMETIMES[f"Window {size!r} {kind}"] = (lambda f, size=size, how=how: sw.Window("n", how, size, key=f), "in")


TIMED = {"IntervalJoin", "WindowJoin", "Enrich key", "Enrich table_key"}
TIMED |= {name for name in SOMETIMES if name.startswith(("Window Tumbling", "Window Sliding", "Window Session"))}
"""They accept no items without event time."""


@pytest.mark.parametrize(
    ("name", "times"),
    [(name, [1.0, 2.0, 3.0]) for name in SOMETIMES] + [(name, None) for name in SOMETIMES if name not in TIMED],
)
def test_an_item_for_which_a_lambda_returns_a_coroutine_is_refused(name, times):
    make, port = SOMETIMES[name]
    drive = Drive(make(lambda item: look_up(item) if item != 2 else 1)).batch([1, 2, 3], times, port)
    assert [(failure.item, type(failure.error)) for failure in drive.failures] == [
        (1, NotAwaitedError),
        (3, NotAwaitedError),
    ]


def test_the_key_of_a_keyed_step_is_no_coroutine():
    class Tally(sw.KeyedStep[object, int, int]):
        def on_item(self, item):
            self.emit(self.out, item)

    drive = Drive(Tally("n", key=lambda item: look_up(item))).batch([1])
    assert "KeyedStep" not in str(drive.failures[0].error)
    assert mentions(str(drive.failures[0].error), "Tally does not await its key")


@pytest.mark.parametrize("size", [*SIZES, sw.ProcessingTime(10)], ids=repr)
@pytest.mark.parametrize("how", [lambda pane: look_up(pane), sw.fold(0, lambda _, item: look_up(item))])
def test_a_pane_of_which_a_lambda_makes_a_coroutine_is_refused(size, how):
    drive = Drive(sw.Window("n", how, size)).batch([1], [1.0]).finish()
    assert not drive.out["out"]
    assert [type(failure.error) for failure in drive.failures] == [NotAwaitedError]
    assert "how=" in str(drive.failures[0].error)


def test_a_coroutine_is_no_value_of_a_reduce():
    graph = sw.Graph(
        "g", sw.Replay("rows", [1]) >> sw.Reduce("n", lambda a, n: look_up(n), initial=0) >> sw.Collect("end")
    )
    with pytest.raises(RunFailedError, match=wording("Reduce does not await its function")):
        graph.run_to_end()


@pytest.mark.parametrize("f", [look_up, follow, parts, Client()])
def test_other_functions_that_are_called_must_be_plain_too(f):
    with pytest.raises(GraphError, match=wording("redact= needs a plain function")):
        sw.Graph("g", sw.Replay("rows", [1]) >> sw.Collect("end"), redact=f)
    with pytest.raises(GraphError, match=wording("speed= needs a plain function")):
        sw.connectors.NYCFlights("flights", speed=f)
    run = sw.Graph("g", sw.Replay("rows", [1]) >> sw.Collect("end")).run_to_end()
    with pytest.raises(TypeError, match=wording("an observer is called and not awaited")):
        run.observe(f)


def test_an_async_on_item_of_a_keyed_step_is_refused_when_it_is_drawn():
    class Tally(sw.KeyedStep[object, int, int]):
        async def on_item(self, item):
            self.emit(self.out, item)

    with pytest.raises(GraphError, match=wording("has an async on_item")):
        sw.Graph("g", sw.Replay("rows", [1]) >> Tally("n", key=plain) >> sw.Collect("end"))


async def send(item):
    return item


class Sender:
    async def __call__(self, item):
        return item


NODES = [
    Map("n", lambda item: send(item)),
    Filter("n", lambda item: send(item)),
    FlatMap("n", lambda item: send(item)),
    ForEach("n", lambda item: send(item)),
    Route("n", there=lambda item: send(item)),
]


@pytest.mark.parametrize("times", [None, [1.0, 2.0, 3.0]], ids=["without times", "with times"])
@pytest.mark.parametrize("node", NODES, ids=lambda node: node.kind)
def test_items_whose_function_returns_a_coroutine_are_refused_and_none_passes(node, times):
    drive = Drive(node).batch([1, 2, 3], times)
    assert [failure.item for failure in drive.failures] == [1, 2, 3]
    assert {type(failure.error) for failure in drive.failures} == {NotAwaitedError}
    assert not any(drive.out.values())


def test_the_error_for_a_coroutine_names_map_async_and_no_sink():
    message = "the function returned the coroutine 'send', which Filter does not await; await it in a MapAsync"
    with pytest.raises(RunFailedError, match=message) as failed:
        Graph("g", Replay("s", [1]) >> Filter("f", lambda item: send(item)) >> Collect("c")).run_to_end()
    assert "to a sink" not in str(failed.value)


def test_for_each_asks_for_the_async_function_itself():
    with pytest.raises(RunFailedError, match=wording("give ForEach an async function: send itself")):
        Graph("g", Replay("s", [1]) >> ForEach("f", lambda item: send(item))).run_to_end()


def test_map_sends_the_results_that_are_not_coroutines():
    drive = Drive(Map("n", lambda item: send(item) if item < 3 else 10 // (item - 5))).batch(
        [1, 4, 5, 2, 6], [1, 4, 5, 2, 6]
    )
    assert (drive.out["out"], [failure.item for failure in drive.failures]) == ([-10, 10], [1, 5, 2])


@pytest.mark.parametrize("kind", [Map, Filter, FlatMap])
def test_an_object_whose_call_is_async_is_refused_when_drawn(kind):
    with pytest.raises(GraphError, match=wording("a coroutine function; use MapAsync for it")):
        kind("n", Sender())


def test_an_async_predicate_is_refused_when_drawn():
    with pytest.raises(GraphError, match=wording("cannot await 'send', a coroutine function")):
        Route("n", there=send)


@pytest.mark.parametrize("on", ["threads", "processes"])
def test_a_map_with_workers_refuses_coroutines_as_one_without_does(on):
    step = Map("m", lambda item: send(item) if item < 2 else item, workers=1, on=on)
    refused = Collect("refused")
    run = Graph("g", Replay("s", [1, 2, 3]) >> step >> Collect("c"), step.error >> refused).run_to_end(
        deterministic=False
    )
    assert run["c"].items == [2, 3]
    (failure,) = run["refused"].items
    assert (failure.item, type(failure.error)) == (1, NotAwaitedError)
    assert mentions(str(failure.error), "Map does not await send")
