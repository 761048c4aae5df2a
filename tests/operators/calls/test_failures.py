"""A Call reads its service's errors and answers: what to repeat, how long to wait, and which rows are bad."""

import ssl
from collections import namedtuple

import httpx
import numpy as np
import pandas as pd
import pytest
from pydantic import BaseModel, RootModel

import streamweave_lab as sw
from streamweave_lab.errors import GraphError
from tests.operators.calls.services import Service, answered, busy, ended, job, told


def caused(error, cause):
    error.__cause__ = cause
    return error


def of_botocore(status, **headers):
    return busy(response={"ResponseMetadata": {"HTTPStatusCode": status, "HTTPHeaders": headers}})


def test_timeouts_lost_connections_and_some_statuses_are_transient():
    passing = [TimeoutError(), ConnectionResetError(), httpx.ReadTimeout(""), httpx.ConnectError(""), of_botocore(503)]
    passing += [*map(answered, (408, 429, 500, 503, 529)), caused(KeyError(), answered(502)), busy(status_code=429)]
    lasting = [KeyError(), *map(answered, (400, 401, 403, 404, 501)), of_botocore(403)]
    lasting += [caused(answered(401), TimeoutError()), caused(httpx.ConnectError(""), ssl.SSLCertVerificationError())]
    assert [*filter(sw.transient, passing + lasting)] == passing


@pytest.mark.parametrize("kind", [sw.Call, sw.Retry])
@pytest.mark.parametrize("errors", [sw.transient, Exception])
def test_a_wrong_key_gets_one_attempt_or_else_one_warning(kind, errors, recwarn):
    service = Service(fails=lambda status, _: answered(status))
    node = kind("call", service.ask, attempts=3, errors=errors)
    run = ended(sw.Graph("job", sw.Replay("rows", [503, 401]) >> node >> sw.Count("o"), node.error >> sw.Count("bad")))
    assert service.attempts == {"503": 3, "401": 3 if errors is Exception else 1}
    assert ["status 401" in each for each in told(run, "call.not_transient")] == [True] * (errors is Exception)


def test_an_errors_function_that_raises_leaves_the_item_with_its_own_error():
    service = Service(fails=lambda *_: KeyError())
    with pytest.warns(RuntimeWarning, match="errors= function raised AttributeError"):
        run = ended(job(service.ask, [1, 2], attempts=3, errors=lambda error: error.response))
    assert [type(each.error) for each in run["bad"].items] == [KeyError] * 2


@pytest.mark.parametrize("option", [{"errors": int}, {"errors": Service().ask}, {"split": True}, {"rate": [1, "x"]}])
def test_a_bad_option_is_named(option):
    with pytest.raises(GraphError, match=next(iter(option))):
        sw.Call("call", str, **option)


@pytest.mark.parametrize(
    "error", [answered(429, **{"retry-after-ms": "7000", "retry-after": "9"}), of_botocore(429, **{"retry-after": "7"})]
)
def test_a_long_wait_is_kept_and_announced_once(error):
    service = Service(0, lambda _, attempt: attempt < 3 and error)
    with pytest.warns(RuntimeWarning, match="makes no call for 7"):
        run = ended(job(service.ask, [1], attempts=3))
    assert np.diff(service.times) == pytest.approx([7, 7])
    assert len(told(run, "call.waiting")) == 1


@pytest.mark.parametrize("options", [{}, {"attempts": 3, "errors": sw.transient}, {"concurrency": 4, "rate": 5}])
def test_a_failed_batch_is_halved_until_only_its_bad_rows_are_refused(options):
    service = Service(fails=lambda rows, _: {17, 100} & set(rows) and answered(400))
    run = ended(job(service.ask, range(128), batch=64, split=True, **options))
    assert run["out"].items == [n for n in range(128) if n not in (17, 100)]
    assert [each.item for each in run["bad"].items] == [17, 100]
    assert len(service.times) == 2 * 13


@pytest.mark.parametrize(("status", "sizes"), [(503, [8, 8]), (401, [8]), (400, [8, 4, 4])])
def test_a_batch_is_not_halved_for_a_passing_outage_or_a_wrong_key(status, sizes):
    service = Service(fails=lambda rows, attempt: len(rows) == 8 and attempt == 1 and answered(status))
    ended(job(service.ask, range(8), batch=8, split=True, attempts=2, errors=sw.transient))
    assert [*map(len, service.arguments)] == sizes


def test_an_overloaded_server_gets_no_halves():
    service = Service(fails=lambda *_: answered(429))
    assert len(ended(job(service.ask, range(8), batch=8, split=True, attempts=2))["bad"].items) == 8
    assert len(service.times) == 2


def test_the_halves_get_their_rows_as_they_came():
    async def ask(rows):
        return [10 // row.pop("n") for row in rows]

    run = ended(job(ask, [{"n": n} for n in (1, 2, 0, 5)], batch=4, split=True))
    assert (run["out"].items, run["bad"].items[0].item) == ([10, 5, 2], {"n": 0})


class Answer(BaseModel):
    data: int = 1
    usage: int = 2


class Page(RootModel):
    def __iter__(self):
        return iter(self.root)


@pytest.mark.parametrize("record", [Answer(), namedtuple("Pair", "data usage")(1, 2)])
def test_one_record_is_not_the_answer_of_a_batch(record):
    run = ended(job(lambda _: record, [1, 2], batch=2))
    assert [type(record).__name__ in str(each.error) for each in run["bad"].items] == [True, True]


@pytest.mark.parametrize("kind", [tuple, iter, np.array, pd.Series, Page, lambda rows: (n for n in rows)])
def test_anything_like_a_list_is_the_answer_of_a_batch(kind):
    assert ended(job(kind, [1, 2], batch=2))["out"].items == [1, 2]
