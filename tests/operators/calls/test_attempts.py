"""Whether and when a Call tries again, what it warns of, and which arguments it takes."""

from decimal import Decimal
from functools import partial
from itertools import count, pairwise
from math import inf

import httpx
import numpy as np
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, NotAwaitedError
from streamweave_lab.graph.facts import declared_facts
from streamweave_lab.helpers.platforms import NotInBrowserError
from streamweave_lab.operators.calls.failures import status_of
from streamweave_lab.operators.deep_copies import originals
from streamweave_lab.testing import Drive
from tests.operators.calls.services import Service, answered, ended, job, told


def failing(error):
    return Service(0, lambda *_: error)


@pytest.mark.parametrize(
    ("options", "waits"),
    [
        ({}, [1, 2, 4, 8, 16, 32, 60]),
        ({"delay": 2, "backoff": 3, "max_delay": 20}, [2, 6, 18, 20]),
        ({"delay": 90}, [90, 90]),
        ({"backoff": 1}, [1, 1]),
        ({"backoff": 1e200}, [1, 60, 60]),
    ],
)
def test_each_wait_is_longer_by_the_backoff_up_to_the_longest(options, waits):
    service = failing(OSError())
    ended(job(service.ask, [1], attempts=len(waits) + 1, **options))
    assert [later - earlier for earlier, later in pairwise(service.times)] == pytest.approx(waits)


def test_retries_are_reported_once_a_minute_with_their_number():
    run = ended(job(failing(OSError()).ask, [1], attempts=7, delay=30, backoff=1))
    assert sorted(text.rpartition(": ")[2] for text in told(run, "node.retrying")) == ["1", "3", "5"]


@pytest.mark.parametrize(
    ("errors", "error", "calls"),
    [
        ((KeyError, OSError), OSError(), 2),
        ((KeyError, OSError), answered(401), 1),
        (lambda _: True, KeyError(), 2),
        (lambda _: False, KeyError(), 1),
        (lambda _: True, SystemExit(), 1),
        (Exception, answered(503), 2),
        (Exception, KeyError(), 2),
    ],
)
def test_only_the_chosen_errors_are_retried_and_these_without_a_warning(errors, error, calls):
    service = failing(error)
    run = ended(job(service.ask, [1], attempts=2, errors=errors))
    assert (len(service.times), told(run, "call.not_transient")) == (calls, [])


@pytest.mark.filterwarnings("ignore:.*errors= function raised")
def test_an_errors_function_that_raises_means_no_further_attempt_and_warns_once():
    service = failing(KeyError())
    run = ended(job(service.ask, [1, 2], attempts=2, errors=lambda error: error.response))
    assert (service.arguments, len(told(run, "call.errors_failed"))) == ([1, 2], 1)


@pytest.mark.filterwarnings("ignore:.*has changed an item")
@pytest.mark.parametrize(("size", "changes", "warnings"), [(1, True, 0), (50_000, False, 0), (50_000, True, 1)])
def test_one_warning_comes_if_failed_attempts_change_items_that_are_too_large_to_copy(
    size, changes, warnings, monkeypatch
):
    async def ask(row):
        row["seen"] += changes
        raise OSError

    monkeypatch.setattr(originals, "imprint_of_items", partial(originals.imprint_of_items, max_work=100_000))
    rows = [{"seen": 0, "pixels": np.zeros(size)} for _ in range(2)]
    assert len(told(ended(job(ask, rows, attempts=2)), "data.item_half_done")) == warnings


@pytest.mark.parametrize(
    ("options", "error", "sizes"),
    [
        ({}, KeyError(), [2, 1, 1, 1, 1]),
        ({}, TimeoutError(), [2, 2, 1, 1, 1, 1]),
        ({"errors": KeyError}, KeyError(), [2, 2, 1, 1, 1, 1]),
        ({"split": False}, KeyError(), [2, 2]),
    ],
)
def test_a_batch_uses_its_attempts_before_it_is_halved_if_the_error_is_chosen_or_transient(options, error, sizes):
    service = failing(error)
    ended(job(service.ask, [1, 2], batch=2, attempts=2, **{"split": True} | options))
    assert [*map(len, service.arguments)] == sizes


def test_a_function_that_empties_its_list_loses_no_item():
    async def pop_all(items):
        return [items.pop(0) for _ in range(len(items))]

    assert ended(job(pop_all, [1, 2, 3], batch=2))["out"].items == [1, 2, 3]


@pytest.mark.parametrize(
    ("answer", "words"),
    [
        (count, "too many results"),
        (lambda: iter([1]), "1 result"),
        (lambda: [1, 2, 3, 4], "4 results"),
        (lambda: 7, "a int"),
        (lambda: type("Response", (list,), {"status_code": 200})([1, 2]), "a Response"),
    ],
)
def test_a_wrong_answer_to_a_batch_is_described(answer, words):
    async def ask(_):
        return answer()

    run = ended(job(ask, [1, 2], batch=2))
    assert f"returned {words};" in str(run["bad"].items[0].error)


@pytest.mark.parametrize("batch", [None, 3])
@pytest.mark.parametrize("f", [lambda given: given, Service(0).ask], ids=["plain", "async"])
def test_a_drive_gives_the_result_of_one_attempt(f, batch):
    assert Drive(sw.Call("call", f, batch=batch)).batch([1, 2]).out["out"] == [1, 2]


def test_by_default_there_is_one_call_at_a_time_and_one_attempt_and_a_batch_waits_50_ms():
    service = Service(fails=lambda *_: KeyError())
    ended(job(service.ask, [1, 2, 3]))
    assert (service.most_at_once, service.arguments) == (1, [1, 2, 3])
    service = Service()
    ended(job(service.ask, [1, 2], every=10, batch=5))
    assert service.times[0] % 10 == pytest.approx(0.05)


@pytest.mark.parametrize(
    "option",
    [
        *({"backoff": each} for each in (0.9, inf, "2")),
        *({"errors": each} for each in ((), (KeyError, int), (KeyError, "x"), "x", KeyboardInterrupt)),
        *({name: 0} for name in ("delay", "max_delay", "wait", "concurrency", "attempts")),
    ],
    ids=str,
)
def test_an_argument_out_of_range_is_named(option):
    with pytest.raises(GraphError, match=f"{next(iter(option))} must"):
        sw.Call("call", str, **option)


@pytest.mark.parametrize(("options", "more"), [({}, {}), ({"batch": 4}, {"batch": 4})])
def test_the_rate_can_be_tuned_and_the_size_of_a_batch_if_there_is_one(options, more):
    run = ended(job(Service().ask, [1], rate=["9/s", None, 5], **options))
    assert run.status().tunable["call"] == {"concurrency": 1, "timeout": None, "rate": 5} | more


@pytest.mark.parametrize(
    ("rate", "limits", "traits", "reads"),
    [
        (None, False, (), 1),
        (5, True, (), 1),
        (sw.Rate(5), True, ("paced",), 1),
        (sw.Rate(5, cost=len), True, ("paced",), 2),
    ],
)
def test_it_declares_its_limits_and_one_result_for_each_item(rate, limits, traits, reads):
    facts = declared_facts(sw.Call("call", str, rate=rate))
    assert (facts.limits_rate, facts.traits, len(facts.reads)) == (limits, traits, reads)
    assert (facts.multiplies, facts.depends_on_order, facts.makes_calls) == (False, False, True)


def test_a_cost_may_be_a_decimal_and_a_wrong_one_is_described():
    run = ended(job(Service().ask, [Decimal("0.5"), -1, "2"], rate=sw.Rate(5, cost=lambda item: item)))
    assert run["out"].items == [Decimal("0.5")]
    negative, text = (str(each.error) for each in run["bad"].items)
    assert ("is -1.0 for this item" in negative, "is a str for this item" in text) == (True, True)


def test_a_timeout_after_an_earlier_answer_has_no_status_and_is_transient():
    timeout = TimeoutError()
    timeout.__cause__ = answered(401)
    assert (status_of(timeout), sw.transient(timeout)) == (None, True)


def test_the_status_of_an_answer_decides_whatever_has_gone_wrong_before():
    error = answered(401)
    error.__cause__ = httpx.ReadTimeout("")
    assert not sw.transient(error)


def test_an_error_of_the_users_own_is_judged_by_its_cause():
    wrong_key, no_answer = KeyError(), KeyError()
    wrong_key.__cause__, no_answer.__cause__ = answered(401), httpx.ReadTimeout("")
    assert (status_of(wrong_key), sw.transient(wrong_key), sw.transient(no_answer)) == (401, False, True)


def test_a_browser_has_no_threads_and_so_takes_only_async_functions(monkeypatch):
    monkeypatch.setattr("streamweave_lab.helpers.platforms.IN_BROWSER", True)
    sw.Call("call", Service().ask)
    with pytest.raises(NotInBrowserError, match="async def"):
        sw.Call("call", str)


def test_a_forgotten_await_is_neither_retried_nor_searched_for_in_halves():
    service = failing(NotAwaitedError("Map", "ask"))
    ended(job(service.ask, [1, 2], batch=2, split=True, attempts=2))
    assert service.arguments == [[1, 2]]
