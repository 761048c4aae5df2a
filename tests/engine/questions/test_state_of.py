"""`run.state_of` and the tables of keyed nodes say what a node holds."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from enum import Enum, StrEnum
from typing import Any

import httpx
import pandas as pd
import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.engine.questions import state
from streamweave_lab.engine.questions.routing import ask_run
from streamweave_lab.engine.questions.state import StateQuestion
from streamweave_lab.http.client.remote_run import attach
from streamweave_lab.operators.contents import slices, survey
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.status.node_contents import NodeContents
from streamweave_lab.tables_and_charts.rows import Query, read_page
from tests.http.helpers import NO_TLS, TOKEN

READINGS = [
    {"room": room, "t": t, "temp": temp} for room, t, temp in [("hall", 1, 20), ("attic", 2, 30), ("hall", 3, -10)]
]


@pytest.fixture(autouse=True)
def _unhurried(monkeypatch: pytest.MonkeyPatch) -> None:
    """A look lists no more keys after a second, even if the machine has stood still for that second."""
    monkeypatch.setattr(state, "MEASURE_SECONDS", 60.0)


def looking(node: Any, look: Callable[[Any], Any], items: Any = READINGS, config: Any = None, **options: Any) -> Any:
    """Return what `look` finds in a run that has had the first three items on each port of the node, and is paused."""

    async def main() -> Any:
        ports = [*node.inputs.values()]
        later = [*items, *({**items[-1], "t": 1000 + n} for n in range(9))]
        sources = [sw.Replay(f"from_{n}", later, time="t") >> port for n, port in enumerate(ports)]
        sink = [node.out >> sw.Count("out")] if "out" in node.outputs else []
        run = sw.Graph("g", *sources, *sink, **options).start(config=config)
        try:
            await run.pause()
            for _ in range(len(items) * len(ports)):
                await run.step(1)
            return await look(run)
        finally:
            await run.stop()

    return asyncio.run(main())


def counted(keys: list[Any], **options: Any) -> Any:
    count = sw.Reduce("n", lambda n, _: n + 1, initial=0, key=lambda key: key)
    return sw.Graph("g", sw.Replay("keys", keys) >> count >> sw.Count("out")).run_to_end(**options)


def ask(run: Any, key: str | None = None) -> NodeContents:
    return ask_run(run, StateQuestion("n", key)).result()


def means() -> Any:
    return sw.Window("n", sw.mean("temp"), sw.Tumbling(seconds=60), key="room")


class Visits(sw.KeyedStep[str, Any, Any]):
    seen = sw.PerKey(0)

    def on_item(self, item: Any) -> None:
        self.seen += 1
        self.at(self.time + 100)

    def on_timer(self, time: float) -> None:
        self.forget()


def first(item: Any, _row: Any = None) -> Any:
    return item


HIDDEN = ("hall", "attic", ": -10", "'-10", "10.0 / 2", "5.0")
BOTH = {"mean": sw.mean("temp"), "n": sw.count()}
KEYED: dict[str, tuple[Callable[[], Any], str]] = {
    "tumbling": (means, "0 s to 60 s: 5.0  (10.0 / 2; 2 items)"),
    "several folds": (lambda: sw.Window("n", BOTH, sw.Tumbling(seconds=60), key="room"), "{'mean': 5.0, 'n': 2}"),
    "sliding": (lambda: sw.Window("n", sw.count(), sw.Sliding(seconds=60, every=30), key="room"), "-30 s to 30 s: 2"),
    "session": (lambda: sw.Window("n", sw.sum("temp"), sw.Session(gap=9), key="room"), "1 s to 12 s: 10"),
    "session of items": (lambda: sw.Window("n", repr, sw.Session(gap=9), key="room"), "'temp': -10"),
    "counting": (lambda: sw.Window("n", sw.max("temp"), sw.Counting(items=5), key="room"), "20  (2 items)"),
    "by the clock": (lambda: sw.Window("n", sw.min("temp"), sw.ProcessingTime(seconds=1e8), key="room"), ": -10"),
    "pane": (lambda: sw.Window("n", repr, sw.Tumbling(seconds=60), key="room"), "'temp': -10"),
    "quantiles": (lambda: sw.Window("n", sw.quantiles("temp", 0.5), sw.Tumbling(seconds=60), key="room"), "5.0"),
    "Reduce": (lambda: sw.Reduce("n", BOTH, key="room", expire_after=600), "expires at"),
    "TopK with unique": (lambda: sw.TopK("n", 1, "temp", key="room", unique="temp"), "'temp': 20"),
    "TopK": (lambda: sw.TopK("n", 1, "temp", key="room"), "'temp': 20"),
    "Latest": (lambda: sw.Latest("n", key="room"), "'temp': -10"),
    "Deduplicate": (lambda: sw.Deduplicate("n", "room", 600), "sent_at"),
    "Throttle": (lambda: sw.Throttle("n", 5, 600, key="room"), "the period ends at"),
    "Debounce": (lambda: sw.Debounce("n", 600, key="room"), "the item is sent at"),
    "Batches": (lambda: sw.Batches("n", items=5, seconds=600, key="room"), "the list is sent at"),
    "KeyedStep": (lambda: Visits("n", key="room"), "on_timer at 101 s of event time"),
    "IntervalJoin": (lambda: sw.IntervalJoin("n", "room", "room", within=(50, 50)), "{'right': [{'room': 'hall'"),
    "WindowJoin": (lambda: sw.WindowJoin("n", "room", "room", sw.Tumbling(seconds=60)), "0 s to 60 s: {'left': [{"),
    "Enrich": (lambda: sw.Enrich("n", first, key="room", table_key="room", otherwise=first), "'room': 'hall'"),
    "CombineLatest": (lambda: sw.CombineLatest("n", "a", "b", key="room"), "'a': {'room': 'hall'"),
}


async def everything(run: Any) -> tuple[NodeContents, Any, Any]:
    node = run["n"]
    assert node._repr_mimebundle_()
    return await run.state_of("n"), read_page(node, node._table_origin, Query()), node.to_pandas()


@pytest.mark.parametrize("kind", KEYED)
def test_every_keyed_node_tells_its_keys_and_is_a_table(kind: str) -> None:
    async def look(run: Any) -> None:
        whole, page, frame = await everything(run)
        assert "hall" in repr(page)
        assert page["total"] == len(page["rows"]) == len(frame)
        assert whole.key_count == len(whole.keys) == 2
        assert KEYED[kind][1] in repr(whole)
        assert KEYED[kind][1] in repr(await run.state_of("n", key="hall"))
        assert (await run.state_of("n", key="cellar")).summary.startswith("n holds nothing for this key now.")

    looking(KEYED[kind][0](), look)


@pytest.mark.parametrize("kind", KEYED)
def test_every_keyed_node_answers_after_the_end(kind: str) -> None:
    async def look(run: Any) -> None:
        await run.drain()
        whole, page, frame = await everything(run)
        assert bool(whole.keys) == bool(page["total"]) == bool(len(frame))

    looking(KEYED[kind][0](), look)


@pytest.mark.parametrize("kind", KEYED)
def test_nothing_is_shown_that_redact_hides(kind: str) -> None:
    async def look(run: Any) -> None:
        whole, page, _ = await everything(run)
        assert whole.keys
        assert not any(word in repr((whole, [row["cells"] for row in page["rows"]])) for word in HIDDEN)
        for key in ("hall", "cellar"):
            with pytest.raises(ValueError, match="redact hides this key of node 'n'"):
                await run.state_of("n", key=key)

    looking(KEYED[kind][0](), look, redact=lambda port, item: {"t": item["t"]} if isinstance(item, dict) else item)


def test_the_value_of_a_reduce_is_withheld_like_that_of_a_window() -> None:
    async def look(run: Any) -> None:
        whole, page, _ = await everything(run)
        assert [value.value for key in whole.keys for value in key.values] == ["<not shown>"] * 2
        assert "hall" not in repr([row["cells"] for row in page["rows"]])

    rooms = sw.Reduce("n", lambda _, item: [item["room"]], initial=[], key="room")
    looking(rooms, look, redact=lambda _, item: {"t": item["t"]} if isinstance(item, dict) else item)


@pytest.mark.parametrize(("ports", "shown"), [(["n.key"], "'…'  (2 items)"), (["n.key", "n.value"], "5.0  (10.0 / 2")])
def test_redact_may_reveal_keys_and_values(ports: list[str], shown: str) -> None:
    def redact(port: str, item: Any) -> Any:
        return item.reveal() if isinstance(item, sw.Withheld) and port in ports else "…"

    assert shown in repr(looking(means(), lambda run: run.state_of("n", key="hall"), redact=redact))


def test_secrets_are_masked_and_markup_stays_text() -> None:
    class Settings(sw.Config):
        token: SecretStr = SecretStr("hunter22")

    items = [{"room": "<b>hunter22", "t": 1}]
    found = looking(sw.Latest("n", key="room"), lambda run: run.state_of("n"), items, Settings())
    assert "hunter22" not in repr(found)
    assert "&lt;b&gt;" in found._repr_html_()
    assert "<b>" not in found._repr_html_()


class Colour(Enum):
    RED = 1


class Size(StrEnum):
    LARGE = "large"


@dataclass(frozen=True)
class Place:
    floor: int


@pytest.mark.parametrize(
    ("key", "typed"),
    [
        (7, "7"), ("7", "7"), ("", "''"), (None, "None"), (1.5, "1.5"), ("a, b", "a, b"), (("a", 1), "a, 1"),
        (date(2024, 3, 1), "2024-03-01"), (Colour.RED, "Colour.RED"), (Place(2), "Place(floor=2)"),
        (float("inf"), "inf"), (Decimal("1E-7"), "1E-7"), (Size.LARGE, "Size.LARGE"), (Size.LARGE, "large"),
        (pd.Timestamp("2024-03-01 00:00:00.000000001"), "2024-03-01 00:00:00.000000001"),
    ],
)  # fmt: skip
def test_a_key_is_found_as_an_object_and_as_it_is_typed(key: Any, typed: str) -> None:
    run = counted([key, key, "other"])
    for found in (ask(run, typed), asyncio.run(run.state_of("n", key=key))):
        assert [each.values[0].value for each in found.keys] == ["2"]


@pytest.mark.parametrize("kind", ["IntervalJoin", "WindowJoin"])
def test_the_key_none_finds_the_items_of_a_join_whose_key_is_missing(kind: str) -> None:
    items = [*READINGS[:2], READINGS[2] | {"room": None}]
    found = looking(KEYED[kind][0](), lambda run: run.state_of("n", key=None), items)
    assert [["'temp': -10" in each.value for each in key.values] for key in found.keys] == [[True], [True]]
    assert "hall" not in repr(found)


def test_a_look_changes_nothing_also_if_a_fold_changes_what_it_gets() -> None:
    popping: Any = Fold([], lambda seen, item: [*seen, item["temp"]], lambda seen: seen.pop())

    async def twice(run: Any) -> list[str]:
        await run.state_of("n", key="cellar")
        return [repr(await run.state_of("n")) for _ in range(2)]

    before, after = looking(sw.Window("n", popping, sw.Tumbling(seconds=60), key="room"), twice)
    assert before == after
    assert "holds 2 keys" in after


def test_the_largest_of_many_keys_comes_first(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(survey, "_MOST_COUNTED", 300)
    lists = sw.Reduce("n", lambda seen, n: [*seen, n], initial=[], key=lambda n: n)
    found = ask(sw.Graph("g", sw.Replay("keys", [*range(2000), *[777] * 50]) >> lists >> sw.Count("out")).run_to_end())
    assert (found.key_count, found.is_count_exact, found.measured, len(found.keys)) == (2000, True, 1, 30)
    assert found.keys[0].key == "777"
    assert found.summary.endswith("These are the 30 largest.")


def test_a_few_keys_of_the_same_size_are_all_listed_by_name() -> None:
    names = [f"s{n}" for n in range(10, 22)]
    assert [each.key for each in ask(counted(names[::-1])).keys] == [*map(repr, names)]


def test_an_estimate_says_that_it_is_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(slices, "KEYS_AT_ONCE", 100)
    run, measure = counted([*range(1000)]), survey.sizes_of
    held = run["n"]._key_table.values

    def while_keys_come(values: Any) -> Any:
        held[-len(held)] = 1
        return measure(values)

    monkeypatch.setattr(survey, "sizes_of", while_keys_come)
    summary = ask(run).summary
    assert summary.startswith("n holds 1,000 keys, in about ")
    assert summary.endswith(" kB. These are the largest among the oldest 10 %.")


@pytest.mark.parametrize("backwards", [False, True])
def test_a_table_has_each_key_once_while_others_come_and_go(backwards: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(slices, "KEYS_AT_ONCE", 100)
    held, read = dict.fromkeys(range(1000)), []
    for step, pairs in enumerate(slices.slices_of(held, backwards=backwards)):
        read += [key for key, _ in pairs if key >= 0 and key % 2]
        held.pop(2 * step)
        held |= {-1 - step: None, -1000 - step: None}
    assert sorted(read) == [*range(1, 1000, 2)]


class Tally(sw.Step[Any, Any]):
    def __init__(self, name: str, limits: list[int]) -> None:
        super().__init__(name)
        self.limits, self.by_room = limits, dict[str, int]()

    def opened(self) -> None:
        self.seen, self.password = 0, "hunter22"

    def on_item(self, item: Any) -> None:
        self.seen += 1
        self.by_room[item["room"]] = item["temp"]


def test_a_node_of_ones_own_shows_the_attributes_that_it_has_set() -> None:
    async def look(run: Any) -> None:
        whole = await run.state_of("n")
        assert dict(whole.attributes).keys() == {"seen", "by_room", "password"}
        assert "seen = 3" in repr(whole)
        assert "hunter22" not in repr(whole)
        assert (await run.state_of("n", key="hall")).keys[0].values[0].value == "{by_room=-10}"

    looking(Tally("n", [1]), look)
    assert "hall" not in repr(looking(Tally("n", [1]), lambda run: run.state_of("n"), redact=lambda port, item: item))


class Sales(sw.Step[Any, Any]):
    def opened(self) -> None:
        self.sold, self.total, self.recent = {}, Decimal(0), deque(maxlen=2)

    def on_item(self, item: Any) -> None:
        self.sold[item["what"]] = self.sold.get(item["what"], 0) + 1
        self.total += Decimal("1.50")
        self.recent.append(item["t"])


SALES = [{"what": "cookies", "t": t} for t in (1, 2, 3)]


def test_ordinary_values_of_ones_own_node_are_shown() -> None:
    found = looking(Sales("n"), lambda run: run.state_of("n"), SALES)
    assert (dict(found.attributes)["total"], dict(found.attributes)["recent"]) == ("Decimal('4.50')", "[2, 3]")
    assert [(key.key, key.values[0].value) for key in found.keys] == [("'cookies'", "{sold=3}")]


def test_a_redact_that_reveals_only_values_hides_the_keys_of_ones_own_node() -> None:
    def redact(port: str, item: Any) -> Any:
        return item.reveal() if port == "n.value" else item

    found = looking(Sales("n"), lambda run: run.state_of("n"), SALES, redact=redact)
    assert ("cookies" in repr(found), found.keys[0].values[0].value) == (False, "{sold=3}")


def test_a_frame_shares_no_value_with_its_node() -> None:
    def appended(times: list[int], reading: Any) -> list[int]:
        times.append(reading["t"])
        return times

    async def look(run: Any) -> Any:
        run["n"].to_pandas().iloc[0, -1].append("of the user")
        return run["n"].to_pandas().iloc[:, -1].tolist()

    assert looking(sw.Reduce("n", appended, initial=[], key="room"), look) == [[1, 3], [2]]


def test_windows_of_less_than_a_second_are_told_apart() -> None:
    halves = sw.Window("n", sw.count(), sw.Tumbling(seconds=0.5), key="room")
    found = looking(halves, lambda run: run.state_of("n"), [{"room": "hall", "t": 1_700_000_000.7}])
    assert found.keys[0].values[0].window == "2023-11-14 22:13:20.500 to 22:13:21.000 UTC"


def test_nodes_without_state_and_wrong_questions_get_an_answer_that_helps() -> None:
    run = counted([1])
    assert "keys keeps nothing by key" in repr(asyncio.run(run.state_of("keys")))
    assert "run['out'] shows" in repr(asyncio.run(run.state_of("out")))
    with pytest.raises(ValueError, match="ask without a key"):
        asyncio.run(run.state_of("out", key=1))
    with pytest.raises(ValueError, match="fewer than 2,000 characters"):
        asyncio.run(run.state_of("n", key="x" * 3000))
    with pytest.raises(KeyError, match="nope"):
        asyncio.run(run.state_of("nope"))


def test_the_answers_of_shards_are_joined_and_name_those_that_have_ended() -> None:
    run, question = counted([*range(30)], shards=3), StateQuestion("n")
    assert sorted(run["n"].to_pandas()["key"]) == [*range(30)]
    parts = {number: ask(shard) for number, shard in run.shards.items()}
    assert question.combined(parts).key_count == 30
    whole = question.combined(parts | {1: question.without_nodes(run.status())})
    assert (whole.key_count, whole.missing_shards) == (30 - (parts[1].key_count or 0), (1,))
    assert "Shards that have ended are missing here: 1." in whole.summary


@pytest.mark.parametrize("redacts", [False, True])
def test_an_attached_run_answers_the_same_behind_its_token(redacts: bool) -> None:
    def from_outside(url: str) -> tuple[NodeContents, Any]:
        assert httpx.get(f"{url}/state?node=n", verify=NO_TLS, timeout=60).status_code == 401
        remote = attach(url, TOKEN, verify=NO_TLS, timeout=60)
        return asyncio.run(remote.state_of("n")), remote["n"].to_pandas()

    async def look(run: Any) -> None:
        with run.serve(token=TOKEN, port=0) as server:
            found, frame = await asyncio.to_thread(from_outside, server.url)
        assert found == await run.state_of("n")
        rows = frame[["key", "value"]].to_numpy().tolist()
        assert rows == ([["<not shown>"] * 2] * 2 if redacts else [["hall", 5], ["attic", 30]])

    looking(means(), look, **({"redact": lambda port, item: item} if redacts else {}))


def test_the_empty_table_of_a_window_says_where_its_results_are() -> None:
    sums = sw.Window("n", sw.count(), sw.Tumbling(seconds=60))
    node = sw.Graph("g", sw.Replay("times", [1, 2], time=float) >> sums >> sw.Count("out")).run_to_end()["n"]
    page = read_page(node, node._table_origin, Query())
    assert (page["total"], "in the nodes after it" in page["note"]) == (0, True)
