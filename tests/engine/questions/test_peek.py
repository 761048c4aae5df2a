"""Following the items of a port: complete while it can be, honest when it cannot, and free while nobody asks."""

import asyncio
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from typing import NamedTuple

import numpy as np
import pandas as pd
import pytest
from pydantic import BaseModel, Field, SecretStr, TypeAdapter

import streamweave_lab as sw
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.engine.questions.budget import Budget
from streamweave_lab.engine.questions.peek import FORGET_SECONDS, MAX_READERS, TIME_SHARE, Peek, Peeked, PeekListener
from streamweave_lab.graph.batch import Batch, Failure
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.testing.loop import run_virtual


class Hand:
    """A clock that only the test moves."""

    time = 0.0

    def now(self):
        return self.time


class Keys(sw.Config):
    key: SecretStr = SecretStr("sesame")


def read(items, text="", redact=show_item):
    secrets = Secrets()
    secrets.learn(Keys())
    reader = PeekListener(Peek("me", "a.out", text), ItemTexts(redact, secrets), Budget(Hand(), TIME_SHARE))
    reader.put(Batch(list(items), None))
    return reader.take()


def texts(peeked):
    return [item.text for item in peeked.items]


def paced():
    rows = sw.Replay("rows", range(1000), every=1)
    return sw.Graph("paced", rows >> sw.Map("minus", lambda n: -n) >> sw.Count("all"))


@pytest.mark.parametrize("text", ["", "row"])
def test_items_that_do_not_fit_into_an_answer_are_counted(text):
    seen = read((f"row {n}" for n in range(1000)), text)
    assert (len(seen.items), seen.passed, seen.skipped) == (25, 1000, 975)


def test_a_search_finds_one_item_among_many_in_any_case():
    seen = read(({"id": f"Row-{n}"} for n in range(50_000)), "rOW-43210")
    assert (texts(seen), seen.skipped) == (["{'id': 'Row-43210'}"], 0)


def test_a_search_sees_neither_redacted_text_nor_secrets():
    rows = [("Ada", "open sesame")]
    found = {text: texts(read(rows, text, lambda _, row: row[1])) for text in ("Ada", "sesa", "open")}
    assert found == {"Ada": [], "sesa": [], "open": ["open **********"]}


@pytest.mark.parametrize("text", ["", "03-01 00:05", "'at': 2024", "+00:00, 'on", "day", "'took'"])
@pytest.mark.parametrize(("moment", "length"), [(datetime, timedelta), (pd.Timestamp, pd.Timedelta)])
def test_times_are_shown_briefly_and_found_as_they_are_shown(text, moment, length):
    row = {"at": moment(2024, 3, 1, 0, 5, tzinfo=UTC), "on": [date(2024, 3, 2)], "took": length(days=2), "who": "Ada"}
    brief = f"{{'at': 2024-03-01 00:05:00+00:00, 'on': [2024-03-02], 'took': {row['took']}, 'who': "
    assert texts(read([row], text)) == [brief + "'Ada'}"]
    assert texts(read([row], text, lambda _, row: row | {"who": "sesame"})) == [brief + "'**********'}"]
    assert texts(read([row], "2024", lambda _, row: {"who": row["who"]})) == []


def test_items_that_cannot_be_written_do_not_end_a_search():
    class Broken:
        def __repr__(self):
            raise SystemExit

    assert texts(read([Broken(), "x" * 2_000_000, "needle", Broken()], "needle")) == ["'needle'"]


def test_a_slow_search_takes_its_share_of_the_time_and_counts_the_rest():
    clock, looked = Hand(), []

    def slow(_, item):
        clock.time += 0.001
        looked.append(item)

    reader = PeekListener(Peek("me", "a.out", "needle"), ItemTexts(slow, Secrets()), Budget(clock, TIME_SHARE))
    for _ in range(1000):
        clock.time += 0.01
        reader.put(Batch([0] * 100, None))
    assert len(looked) * 0.001 == pytest.approx(clock.time * TIME_SHARE, rel=0.02)
    assert reader.take().skipped == 100_000 - len(looked)


def test_a_reader_gets_what_passed_between_two_questions_and_is_forgotten_when_it_stops_asking():
    async def main():
        run = paced().start()
        peeks, asked = run.execution.peeks, Peek("me", "all.in")
        await asyncio.sleep(0.5)
        assert peeks.take(asked) == Peeked()
        for expected in (["-1", "-2"], ["-3", "-4"]):
            await asyncio.sleep(2)
            assert texts(peeks.take(asked)) == expected
        await asyncio.sleep(FORGET_SECONDS + 0.1)
        assert run.execution.core.listeners == 0
        await run.stop()

    run_virtual(main())


def test_the_items_of_a_step_can_be_seen_until_the_run_is_resumed():
    async def main():
        run = paced().start()
        await asyncio.sleep(0.5)
        await run.pause()
        await run.step(2)
        assert texts(run.execution.peeks.take(Peek("one", "minus.out"))) == ["-1", "-2"]
        await run.resume()
        assert run.execution.peeks.take(Peek("other", "minus.out")) == Peeked()
        await run.stop()

    run_virtual(main())


def test_readers_are_limited_and_connect_no_port():
    async def main():
        run = paced().start()
        run.execution.peeks.take(Peek("me", "minus.error"))
        assert run.execution.core.listeners == 0
        for n in range(MAX_READERS):
            run.execution.peeks.take(Peek(str(n), "minus.out"))
        with pytest.raises(ValueError, match=str(MAX_READERS)):
            run.execution.peeks.take(Peek("me", "minus.out"))
        await run.stop()

    run_virtual(main())


@dataclass
class Sale:
    n: int
    pin: str = field(default="1234", repr=False)


class SaleModel(BaseModel):
    n: int
    pin: str = Field("1234", repr=False)


class SaleTuple(NamedTuple):
    n: int


class Discreet(Sale):
    def __repr__(self):
        return "a sale"


class DiscreetInText(Sale):
    def __str__(self):
        return "a sale"


class Proxy:
    @property
    def __class__(self):
        raise RuntimeError("not bound")


def cells(item, **options):
    return {name: text for name, text, _ in read([item], **options).items[0].cells}


@pytest.mark.parametrize("item", [{"n": 7}, {"n": np.int64(7)}, Sale(7), SaleModel(n=7), SaleTuple(7)])
def test_an_item_has_a_cell_for_each_field_that_its_repr_shows(item):
    assert read([item]).items[0].cells == (("n", "7", True),)


def test_a_batch_of_columns_has_the_same_cells_as_its_rows(tmp_path):
    pd.DataFrame({"at": range(5000), "shop": "a"}).to_parquet(tmp_path / "sales.parquet")
    source = sw.connectors.Parquet("sales", tmp_path / "sales.parquet", time="at")
    graph = sw.Graph("g", source >> sw.Window("w", {"n": sw.count()}, sw.Tumbling("1h"), key="shop") >> sw.Count("c"))

    async def main():
        run, asked = graph.start(), Peek("me", "sales.out")
        run.execution.peeks.take(asked)
        await run.done()
        assert not isinstance(run.execution.peeks._readers["me"].reader.tails[-1].items, list)
        return run.execution.peeks.take_remaining(asked)

    assert asyncio.run(main()).items[-1].cells == (("at", "4999", True), ("shop", "a", False))


def test_cells_are_short_lines_and_windows_have_times():
    item = {"a": None, "b": "", 3: "x\n\ud800", "d": "y" * 10**6, "e": date(2024, 3, 1)}
    assert cells(item) == {"a": "None", "b": "''", "3": "x  ", "d": "y" * 99 + "…", "e": "2024-03-01"}
    assert cells(sw.WindowResult("k", 0, 60, 1.5)) == {"key": "k", "start": "0 s", "end": "60 s", "value": "1.5"}
    assert cells(2.5) == {"value": "2.5"}


def test_a_text_that_looks_like_a_row_and_objects_that_keep_their_fields_to_themselves_have_no_cells():
    assert [cells(item) for item in ("{'n': 7}", Discreet(7), Proxy())] == [{}, {}, {}]


def test_a_wide_item_is_cut_and_found_by_any_cell_that_is_shown():
    assert len(cells({f"f{n}": f"v{n}" for n in range(5000)}, text="v35")) == 41


def test_no_cell_has_a_secret_or_a_part_of_one():
    item = {"sesame": ["sesame"], "cut": "x" * 95 + "sesame", "Authorization": "Bearer sesa" + "1b" * 10}
    assert len(shown := cells(item)) == 3
    assert "sesa" not in str(shown)


def test_cells_have_only_what_redact_returns():
    item = {"n": 7, "card": 4111}
    assert cells(item, redact=lambda _, row: {"n": row["n"]}) == {"n": "7"}
    assert cells(item, redact=lambda _, row: row["missing"]) == {}
    assert cells(item, redact=lambda _, row: DiscreetInText(row["card"])) == {}


def test_the_answer_of_a_server_that_sends_no_cells_is_read():
    assert TypeAdapter(Peeked).validate_python({"items": [{"text": "7", "time": None}]}).items[0].cells == ()


def test_a_refused_item_is_redacted_by_a_function_that_was_written_for_rows():
    texts = ItemTexts(lambda _, row: row | {"card": "*"} if isinstance(row, dict) else row, Secrets())
    refused = Failure("parse", {"card": "x4111"}, ValueError("x4111"))
    assert "4111" not in repr(texts.row("parse.error", refused, 200))
    assert texts.item("parse.error", refused).startswith("{'card': '*'}, refused by parse with ValueError(")
