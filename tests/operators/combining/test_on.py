"""Every join with keys takes `on=` for a key that its inputs share."""

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError
from streamweave_lab.testing.loop import run_virtual

LEFT = [{"at": 10 + n, "id": n, "amount": 10 * n} for n in range(4)]
RIGHT = [{"at": n, "id": 3 - n, "fee": n} for n in range(4)]
PAIRS = [(left["amount"], right["fee"]) for left in LEFT for right in RIGHT if left["id"] == right["id"]]
JOINS: dict[str, tuple[Callable[..., sw.Node], tuple[str, ...]]] = {
    "interval": (lambda **keys: sw.IntervalJoin("j", within=(60, 60), flat=True, **keys), ("left_key", "right_key")),
    "window": (
        lambda **keys: sw.WindowJoin("j", size=sw.Tumbling("1min"), flat=True, **keys),
        ("left_key", "right_key"),
    ),
    "enrich": (lambda **keys: sw.Enrich("j", flat=True, **keys), ("key", "table_key")),
    "latest": (lambda **keys: sw.CombineLatest("j", "a", "b", flat=True, **keys), ("key",)),
}
each_join = pytest.mark.parametrize(("draw", "own_arguments"), JOINS.values(), ids=JOINS)
each_key = pytest.mark.parametrize("key", ["id", ["id"], sw.col("id") + 1, lambda row: row["id"]], ids=range(4))


def graph_of(join: Any, every: float | None = None) -> sw.Graph:
    first, second = join.inputs.values()
    left, right = sw.Replay("left", LEFT, time="at", every=every), sw.Replay("right", RIGHT, time="at")
    return sw.Graph("shop", left >> first, right >> second, join >> sw.Collect("out"))


def pairs_of(run: Any) -> list[tuple[int, int]]:
    return sorted((row["amount"], row["fee"]) for row in run["out"].items)


@each_join
@each_key
def test_on_is_the_key_of_all_inputs(draw: Any, own_arguments: Any, key: Any) -> None:
    assert pairs_of(graph_of(draw(on=key)).run_to_end()) == PAIRS


@each_join
@pytest.mark.parametrize(("key", "order"), [("id", 1), ("id", -1), (lambda row: row["id"], 1)])
def test_the_state_of_one_spelling_resumes_with_the_other(
    draw: Any, own_arguments: Any, key: Any, order: int, tmp_path: Path
) -> None:
    before, after = [draw(**dict.fromkeys(own_arguments, key)), draw(on=key)][::order]

    async def main() -> None:
        first = graph_of(before, every=10).start(store=tmp_path)
        await asyncio.sleep(15)
        await first.suspend()
        assert (first["left"].position, first["right"].position) == (2, 4)
        second = graph_of(after, every=10).start(store=tmp_path, resume=True)
        await second.done()
        assert pairs_of(second) == PAIRS

    run_virtual(main())


@each_join
def test_on_is_refused_beside_another_key_or_if_it_is_no_key(draw: Any, own_arguments: Any) -> None:
    for argument in own_arguments:
        with pytest.raises(GraphError, match=f"both on= and {argument}="):
            draw(on="id", **{argument: "id"})
    with pytest.raises(GraphError, match="on= needs a function"):
        draw(on=7)


def test_a_join_that_lacks_a_key_or_its_size_says_so() -> None:
    with pytest.raises(GraphError, match=r"right_key=.* on="):
        sw.IntervalJoin("j", "id", within=(0, 1))
    with pytest.raises(GraphError, match="needs a size"):
        sw.WindowJoin("j", on="id")
