"""`explain()` names a shard that gets far more of a node's items than its share, and the keys that are to blame."""

import asyncio
from random import Random
from types import SimpleNamespace

import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.cluster import dask
from streamweave_lab.cluster.plan.hot_shards import SamplingShardFinder, _hot
from streamweave_lab.cluster.plan.keys import group_of
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.status.diagnosis.conditions import sentences_on
from tests.slips.operating import WorkerInThisProcess


def counting(items, key=str, **options):
    count = sw.Reduce("count", lambda n, _: n + 1, initial=0, key=key)
    return sw.Graph("site", sw.Replay("clicks", items) >> count >> sw.Count("changes"), **options)


def half(key, items=1000):
    return [key if n % 2 else f"user {n}" for n in range(items)]


def found_in(*sent, shards=16):
    """Return the hot shards of a node to which several shards have sent these keys."""
    senders = []
    for sender, keys in enumerate(sent):
        sampled = SamplingShardFinder("count", lambda key: key, shards, sender)
        for start in range(0, len(keys), 100):
            sampled(keys[start : start + 100])
        senders.append((len(keys), sampled.summary(ItemTexts(show_item, Secrets()), is_last=True)))
    return [*_hot("count", senders, shards)]


def test_the_shard_its_share_its_key_and_the_remedy_are_named():
    run = counting(half("bot")).run_to_end(shards=8)
    (hot,) = run.status().hot_shards
    assert (hot.node, hot.shard, hot.keys[0].key) == ("count", group_of("bot") % 8, "'bot'")
    assert hot.share == pytest.approx(0.56, abs=0.05)
    assert hot.keys[0].share == pytest.approx(0.5, abs=0.05)
    (said,) = run.explain().of("spread")
    assert said.facts["cause"] == "hot key"
    for part in (
        f"shard {hot.shard} gets about {hot.share:.0%}",
        "heaviest key is 'bot' (",
        "add a second part to the key",
    ):
        assert part in said.sentence
    assert sentences_on(sw.Status.model_validate_json(run.status().model_dump_json()), "hot") == [said.sentence]


def test_the_coordinator_of_workers_finds_it_too(monkeypatch):
    async def main():
        return await counting(half("bot")).start(workers=1, shards=4, checkpoint_every=0.05).done()

    monkeypatch.setattr(dask, "OwnWorkers", WorkerInThisProcess)
    assert [hot.keys[0].key for hot in asyncio.run(main()).hot_shards] == ["'bot'"]


def test_a_graph_that_redacts_shows_shares_without_keys():
    run = counting(half("ada@example.org"), redact=lambda port, item: "an item").run_to_end(shards=4)
    assert "the graph redacts" in str(run.explain())
    assert "ada@" not in str(run.explain()) + run.status().model_dump_json()


def test_a_key_that_redact_reveals_is_shown():
    run = counting(half("bot"), redact=lambda _, item: item.reveal()).run_to_end(shards=4)
    assert run.status().hot_shards[0].keys[0].key == "'bot'"


def test_a_key_stays_short_text_without_secrets():
    class Settings(sw.Config):
        password: SecretStr = SecretStr("hunter2-hunter2")

    run = counting(half("<b>hunter2-hunter2\x1b[2J" + "x" * 1000)).run_to_end(Settings(), shards=4)
    assert len(run.status().hot_shards[0].keys[0].key) <= 40
    for unwanted in ("<b>", "hunter2", "\x1b"):
        assert unwanted not in run.explain()._repr_html_()


@pytest.mark.parametrize("shards", [1, 2, 4, 16, 48, 64])
def test_keys_with_equal_shares_raise_no_alarm(shards):
    random = Random(shards)
    for keys in (max(20, shards), 100, 5000):
        assert found_in([f"k{random.randrange(keys)}" for _ in range(1500)], shards=shards) == []


def test_keys_that_come_in_turns_do_not_fool_the_sample():
    assert found_in([n % 256 for n in range(150_000)]) == []


def test_a_few_items_raise_no_alarm():
    assert found_in(["one"] * 499) == []


def test_few_keys_are_called_few_and_are_no_warning_in_the_console():
    run = counting(["red", "green", "blue"] * 200).run_to_end(shards=16)
    (said,) = run.explain().of("spread")
    assert said.facts["cause"] == "few keys"
    assert "only 3 keys for 16 shards" in said.sentence
    assert sentences_on(run.status(), "hot") == []


def test_a_key_that_has_become_hot_lately_is_found():
    sampled = SamplingShardFinder("count", str, 16, 0)
    sampled._shards_of = lambda items: [0] * len(items) if items[0] == "new" else [*range(16)] * (len(items) // 16)
    for _ in range(100):
        sampled([*range(16_000)])
    sampled(["new"] * 300_000)
    summary = sampled.summary(ItemTexts(show_item, Secrets()), is_last=False)
    assert [(key.shown, share > 0.5) for key, share in summary.keys.items()] == [("'new'", True)]


def test_senders_count_by_their_items():
    assert found_in([*range(20_000)], ["one"] * 1000) == []
    (hot,) = found_in(half("bot"), half("bot", 2000))
    assert [key.key for key in hot.keys] == ["'bot'"]


def test_keys_of_a_type_that_cannot_be_divided_are_not_taken_for_one_key():
    class User(SimpleNamespace):
        __hash__ = object.__hash__

    (hot,) = found_in([User(n=n) for n in range(600)])
    assert (hot.share, hot.undivided_type, hot.few_keys) == (1.0, "User", None)


def test_items_without_a_key_are_left_out():
    sampled = SamplingShardFinder("count", lambda item: item["missing"], 4, 0)
    assert sampled([{}] * 600) == [0] * 600
    assert sampled.summary(ItemTexts(show_item, Secrets()), is_last=True).shards == {}
