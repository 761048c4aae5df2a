"""What a run says about its late items: the sentence, the histogram and the samples."""

from __future__ import annotations

import asyncio
from typing import Any

import httpx
import pytest

import streamweave_lab as sw
from streamweave_lab.engine.questions.late import LateQuestion
from streamweave_lab.engine.questions.routing import ask_run
from streamweave_lab.http.server.server import serve
from tests.http.helpers import NO_TLS, TOKEN
from tests.waiting import wait_until

SENTENCE = (
    "3 of 1,000 items came too late for tens, which kept 99.7 %; "
    "lag=120 on rows would keep 99.9 %, and results would come 2 minutes later; "
    "1 more item would need up to lag=600"
)


def rows() -> list[dict[str, Any]]:
    """Two rows come 110 seconds after the end of their window, and one 490."""
    times = [*range(121), 1, 2, *range(121, 501), 3, *range(501, 997)]
    return [{"at": time, "card": "4111-private"} for time in times]


def graph_of(items: Any, lag: float = 0, **options: Any) -> sw.Graph:
    tens = sw.Window("tens", sw.count(), sw.Tumbling(seconds=10), key="card")
    path = sw.Replay("rows", items, time="at", lag=lag) >> tens >> sw.Count("results")
    return sw.Graph("late", path, tens.late >> sw.Count("aside"), **options)


def only_times(_port: str, item: Any) -> Any:
    return {"at": item["at"]} if isinstance(item, dict) else "hidden"


def test_the_answer_has_the_trade_a_histogram_and_samples() -> None:
    run = graph_of(rows()).run_to_end()
    found = run.lateness()
    assert found.sentence == SENTENCE
    assert [each.sentence for each in run.explain().of("late")] == [SENTENCE]
    assert [(each.lag, each.items, each.share) for each in found.choices] == [(120, 2, 0.999), (600, 1, 1)]
    assert [each.time for each in found.samples] == [3, 2, 1]
    assert (found.lag_for(0.5), found.lag_for(1)) == (0, 600)
    assert "<- advised" in str(found)
    assert run.lateness("rows") == run.lateness("aside") == run.lateness("tens") == found
    assert ask_run(run, LateQuestion("tens")).result(60) == found


def test_without_late_items_the_present_lag_is_advised_and_explain_is_silent() -> None:
    run = graph_of(rows(), lag=600).run_to_end()
    assert (run.lateness().lag, run.lateness().sentence) == (600, "none of 1,000 items came too late for tens")
    assert run.explain().of("late") == ()


def test_the_status_of_a_run_with_an_endless_lag_can_be_read_back() -> None:
    status = graph_of(rows(), lag=float("inf")).run_to_end().status()
    assert sw.Status.model_validate_json(status.model_dump_json()).node("tens").lateness is None


def test_bad_questions_are_refused() -> None:
    run = graph_of(rows()).run_to_end()
    with pytest.raises(KeyError, match="nobody"):
        run.lateness("nobody")
    with pytest.raises(ValueError, match="no item can be late at 'results'"):
        run.lateness("results")
    with pytest.raises(ValueError, match="between 0 and 1"):
        run.lateness().lag_for(99)


def test_nobody_is_told_to_wait_for_a_wrong_clock() -> None:
    past = graph_of([{"at": time, "card": 1} for time in (1e6, 1e6 + 20, 0)]).run_to_end().lateness()
    assert past.lag == 0
    assert "too long to wait for" in past.sentence
    future = graph_of([{"at": time, "card": 1} for time in (1, 9e9, 2, 3)]).run_to_end().lateness()
    assert future.lag == 0
    assert "ahead=" in future.sentence


@pytest.mark.parametrize(("odd", "is_doubted"), [(1e6, True), (400, False)])
def test_advice_that_one_time_from_the_future_may_have_caused_says_so(odd: float, is_doubted: bool) -> None:
    advice = (
        graph_of([{"at": time, "card": 1} for time in (*range(100), odd, *range(100, 300))]).run_to_end().lateness()
    )
    assert advice.lag > 0
    assert ("ahead=" in advice.sentence) == is_doubted


def test_items_stay_text_in_a_notebook() -> None:
    found = graph_of([{"at": time, "card": "<script>"} for time in (20, 1)]).run_to_end().lateness()
    assert "&lt;script&gt;" in found._repr_html_()


def test_a_join_advises_a_lag_for_each_source() -> None:
    def run_with(lags: dict[str, float]) -> Any:
        join = sw.WindowJoin("join", "at", "at", sw.Tumbling(seconds=10))
        left, right = (sw.Replay(name, rows(), time="at", lag=lag, every=1) for name, lag in lags.items())
        paths = left >> join.left, right >> join.right, join >> sw.Count("pairs"), join.late >> sw.Count("aside")
        return sw.Graph("joined", *paths).run_to_end().lateness()

    first = run_with({"a": 0, "b": 5})
    assert "lag=120 on a and lag=125 on b would keep about 99.9 %" in first.sentence
    assert run_with(first.lags).now.share >= first.share


def test_shards_give_one_answer_with_redacted_samples() -> None:
    run = graph_of(rows(), redact=only_times).run_to_end(shards=3)
    assert run.lateness().sentence == SENTENCE
    assert run.lateness().samples
    assert "private" not in str(run.lateness())


def test_another_process_needs_the_token_and_gets_redacted_samples() -> None:
    async def endless() -> Any:
        for row in rows():
            yield row
        await asyncio.Event().wait()

    run = graph_of(endless(), redact=only_times).start(host="thread")
    try:
        wait_until(lambda: run.status().node("aside").items_in["in"] == 3)  # items count before they are found late
        wait_until(lambda: run.lateness().items == 1000)
        with (
            serve(run, token=TOKEN) as served,
            httpx.Client(base_url=served.url, verify=NO_TLS, timeout=60) as stranger,
        ):
            assert [stranger.get(path).status_code for path in ("/status", "/lateness?node=tens")] == [401, 401]
            for path in ("/", "/metrics", "/ready?verbose=1"):
                assert "'at'" not in stranger.get(path).text
            remote = sw.attach(served.url, token=TOKEN, timeout=60)
            try:
                assert remote.lateness() == ask_run(remote, LateQuestion("tens")).result(60) == run.lateness()
                assert remote.lateness().samples[0].item == "{'at': 3}"
                assert "private" not in remote.status().model_dump_json()
            finally:
                remote.detach()
    finally:
        run.ask("stop").result(60)


def late_by(seconds: int) -> list[int]:
    return [*range(seconds), 1, *range(seconds, 300)]


def advice_for(times: dict[str, list[int]], lags: dict[str, float], *, merges: bool, **how: Any) -> Any:
    tens = sw.Window("tens", sw.count(), sw.Tumbling("10s"))
    first = sw.Map("same", abs) if merges else tens
    paths = [sw.Replay(name, each, time=float, lag=lags[name], every=0.01) >> first for name, each in times.items()]
    paths += [first >> tens] if merges else []
    return sw.Graph("g", *paths, tens >> sw.Count("out"), tens.late >> sw.Count("late")).run_to_end(**how).lateness()


@pytest.mark.parametrize(("merges", "how"), [(False, {}), (False, {"shards": 2}), (True, {})])
def test_a_source_that_its_lag_covers_keeps_it(merges: bool, how: Any) -> None:
    times = {"sorted": list(range(300)), "covered": late_by(20), "messy": late_by(120)}
    advice = advice_for(times, {"sorted": 0, "covered": 30, "messy": 0}, merges=merges, **how)
    assert advice.lags == {"sorted": 0, "covered": 30, "messy": 120}
    assert "; lag=120 on messy would keep" in advice.sentence
    assert advice_for(times, advice.lags, merges=merges, **how).late == 0


@pytest.mark.parametrize("merges", [False, True])
def test_each_source_is_raised_by_what_its_own_items_need(merges: bool) -> None:
    times = {"little": late_by(28), "much": late_by(120)}
    advice = advice_for(times, {"little": 0, "much": 0}, merges=merges)
    assert (advice.lags, advice.lag) == ({"little": 20, "much": 120}, 120)
    assert [row.is_advised for row in advice.rows] == [False, True]
    assert advice_for(times, advice.lags, merges=merges).late == 0
