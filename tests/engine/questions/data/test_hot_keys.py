"""The hot keys of a node equal plain counting, and stay hidden where keys are."""

from collections import Counter
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.questions.data.describe import ExamplesQuestion
from streamweave_lab.engine.questions.data.hot_keys import HotKeysQuestion
from streamweave_lab.engine.questions.routing import answer_of
from streamweave_lab.testing.loop import run_virtual

USERS = Random(0).choices(["bot", "ann", *range(50)], [40, 10, *[1] * 50], k=500)
ROWS = [{"user": user, "t": second} for second, user in enumerate(USERS)]


def start(node, rows=ROWS, **options):
    flow = sw.Replay("rows", rows, time="t") >> node >> sw.Count("all")
    return sw.Graph("g", flow, node.error >> sw.Count("bad"), **options).start()


def totals():
    return sw.Reduce("n", sw.count(), key=lambda row: row["user"])


@pytest.mark.parametrize(
    "node",
    [totals(), sw.Window("n", sw.count(), sw.Tumbling(seconds=60), key="user"), sw.Deduplicate("n", "user", within=9)],
)
def test_the_hottest_keys_have_their_share_of_the_items(node):
    async def look():
        return await start(node).hot_keys("n")

    found = run_virtual(look())
    right = [(repr(user), items / 500) for user, items in Counter(USERS).most_common(10)]
    assert [(each.key, each.share) for each in found.keys] == right
    assert found.distinct == len(set(USERS))
    assert repr(found).splitlines()[1].split() == ["key", "share"]


def test_items_without_a_usable_key_do_no_harm_and_a_node_without_keys_is_refused():
    async def look():
        run = start(totals(), [{"t": 0}, {"t": 0, "user": []}, *[{"t": 0, "user": "ann"}] * 2])
        with pytest.raises(ValueError, match="node 'all' has no key"):
            await run.hot_keys("all")
        return await run.hot_keys("n")

    assert [(each.key, each.share) for each in run_virtual(look()).keys] == [("'ann'", 0.5)]


def test_redact_hides_the_keys_also_from_a_question_for_examples():
    async def look():
        run, question = start(totals(), redact=lambda _, item: item), HotKeysQuestion("n", reader="me")
        await answer_of(run, question)
        await run.done()
        assert {each.key for each in (await answer_of(run, question)).keys} == {"<not shown>"}
        assert (await answer_of(run, ExamplesQuestion("n.in", "me", "key", type="str"))).passed == 0

    run_virtual(look())
