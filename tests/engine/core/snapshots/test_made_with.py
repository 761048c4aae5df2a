"""State goes on only with what it was made with; else the run does not start, and says what changed."""

import asyncio
import re
from collections.abc import Callable
from functools import partial
from itertools import permutations
from operator import itemgetter
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab import SqliteStore
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.marks.made_with import MARK, changes, marks_of
from streamweave_lab.errors import StateError
from streamweave_lab.graph.code.instructions import PYTHON
from streamweave_lab.launch.resume import rehearse
from streamweave_lab.state.store import Checkpoint
from streamweave_lab.testing.loop import run_virtual
from tests.engine.ticking import ticks
from tests.messages import wording

MINUTE = sw.Tumbling(seconds=60)


def parity(n: int) -> int:
    return n % 2


def thirds(n: int) -> int:
    return n % 3


def value(n: int) -> float:
    return n


def remainder(by: int) -> Callable[[int], int]:
    return lambda n: n % by


def window(how: Any, size: Any = MINUTE, *, key: Any = parity, **options: Any) -> sw.Graph:
    node: Any = sw.Window("window", how, size, key=key, **options)
    return sw.Graph("g", ticks() >> node >> sw.Collect[Any]("end"))


def reduce(f: Any, key: Any = parity) -> sw.Graph:
    return sw.Graph("g", ticks() >> sw.Reduce("totals", f, initial=0, key=key) >> sw.Collect[Any]("end"))


def suspended(drawn: sw.Graph, store: SqliteStore) -> Checkpoint:
    """Run a graph for nine seconds, and return the checkpoint with which it was suspended."""

    async def main() -> None:
        run = drawn.start(store=store)
        await asyncio.sleep(8.5)
        await run.suspend()

    run_virtual(main())
    checkpoint = store.latest("g")
    assert checkpoint is not None
    return checkpoint


def resumed(drawn: sw.Graph, checkpoint: Checkpoint, **options: Any) -> list[Any]:
    """Go on from a checkpoint for a moment, drain, and return what came out."""

    async def main() -> list[Any]:
        run = drawn.start(resume=checkpoint, **options)
        await asyncio.sleep(1.0)
        await run.drain()
        items: list[Any] = run["end"].items
        return items

    return run_virtual(main())


@pytest.fixture
def store(tmp_path: Path) -> SqliteStore:
    return SqliteStore(tmp_path / "state.db")


@pytest.mark.parametrize(
    ("before", "after", "said"),
    [
        (window(sw.sum(value)), window(sw.count()), wording("sum became count")),
        (window(sw.min(value)), window(sw.max(value)), wording("min became max")),
        (window(sw.count()), window(lambda pane: len(pane.items)), wording("now that is a function of a pane")),
        (window(sw.count()), window(sw.count(), key=None), wording("key=parity became None")),
        (window(sw.count(), sw.Session(gap=5)), window(sw.sum(value), sw.Session(gap=5)), wording("how=")),
        (window(sw.count(), sw.Counting(50)), window(sw.mean(value), sw.Counting(50)), wording("how=")),
        (window(sw.count(), sw.ProcessingTime(60)), window(sw.sum(value), sw.ProcessingTime(60)), wording("how=")),
        (window(sw.count()), window(sw.count(), sw.Tumbling(seconds=30)), wording("Tumbling(seconds=60)")),
    ],
)
def test_another_aggregate_kind_of_key_or_size_is_refused_even_if_changes_are_allowed(
    store: SqliteStore, before: sw.Graph, after: sw.Graph, said: str
) -> None:
    checkpoint = suspended(before, store)
    for options in ({}, {"allow_changed": True}):
        with pytest.raises(StateError, match=said) as caught:
            resumed(after, checkpoint, **options)
        assert "another name" in str(caught.value)
    rehearsal = rehearse(after, checkpoint)
    assert not rehearsal.ready
    assert "window: " in rehearsal.problems[0]


@pytest.mark.parametrize(
    ("before", "after", "said"),
    [
        (window(sw.count()), window(sw.count(), key=thirds), wording("parity became thirds")),
        (window(sw.sum(lambda n: n * 2)), window(sw.sum(lambda n: n * 3)), wording("sw.sum(lambda(*, 2))")),
        (window(sw.count(), key=remainder(2)), window(sw.count(), key=lambda n: n % 2 + 1), wording("key=lambda")),
        (reduce(lambda total, n: total + n), reduce(lambda total, n: total + n, key=thirds), wording("key=parity")),
        (reduce(max), reduce(min), wording("max became min")),
    ],
)
def test_another_function_is_refused_unless_changes_are_allowed(
    store: SqliteStore, before: sw.Graph, after: sw.Graph, said: str
) -> None:
    checkpoint = suspended(before, store)
    with pytest.raises(StateError, match=said) as caught:
        resumed(after, checkpoint)
    assert "allow_changed=True" in str(caught.value)
    assert not rehearse(after, checkpoint).ready
    assert rehearse(after, checkpoint, allow_changed=True).ready
    assert resumed(after, checkpoint, allow_changed=True)


def test_state_goes_on_with_what_means_the_same(store: SqliteStore) -> None:
    checkpoint = suspended(window(sw.sum(lambda n: n), sw.Tumbling(seconds=60.0), key=lambda n: n % 2), store)
    results = resumed(window(sw.sum(lambda n: n), MINUTE, key=lambda number: number % 2), checkpoint)
    assert sorted(result.value for result in results) == [1 + 3 + 5 + 7 + 9, 0 + 2 + 4 + 6 + 8 + 10]


def test_other_quantiles_and_other_functions_of_a_pane_go_on(store: SqliteStore) -> None:
    for before, after in [
        (window(sw.quantiles(value, 0.5)), window(sw.quantiles(value, 0.9, 1))),
        (window(lambda pane: len(pane.items)), window(lambda pane: max(pane.items))),
    ]:
        assert len(resumed(after, suspended(before, store))) == 2


def test_a_window_without_open_windows_goes_on_with_anything(store: SqliteStore) -> None:
    async def main() -> None:
        run = window(sw.sum(value)).start(store=store)
        await asyncio.sleep(8.5)
        await run.drain()

    run_virtual(main())
    checkpoint = store.latest("g")
    assert checkpoint is not None
    assert resumed(window(sw.count(), key=None), checkpoint)


def test_state_without_a_record_goes_on_as_before(store: SqliteStore) -> None:
    checkpoint = suspended(window(sw.sum(value)), store)
    for name, stored in checkpoint.nodes.items():
        whole = stored.value()
        whole["marks"].pop(MARK, None)
        checkpoint.nodes[name] = type(stored).of(whole, stored.version)
    assert resumed(window(sw.count()), checkpoint)


class By:
    """An object that can be called."""

    def __call__(self, row: Any) -> Any:
        return row


@pytest.mark.parametrize(
    ("one", "same", "other"),
    [
        (itemgetter("city"), itemgetter("city"), itemgetter("land")),
        (partial(pow, 2), partial(pow, 2), partial(pow, 3)),
        (lambda row: row.city, lambda r: r.city, lambda row: row.land),
        (lambda row: row[0], lambda row: row[0], lambda row: row[1]),
        (By(), By(), str),
        (str.lower, str.lower, str.upper),
    ],
)
def test_functions_are_told_apart_by_what_they_mean(one: Any, same: Any, other: Any) -> None:
    def record(key: Any) -> Any:
        return marks_of(sw.Window("w", sw.count(), MINUTE, key=key))

    assert record(one) == record(same) != record(other)


def test_the_field_a_function_was_made_for_counts() -> None:
    def by(field: str) -> Any:
        def get(row: Any) -> Any:
            return row[field]

        return get

    assert marks_of(sw.Reduce("r", max, initial=0, key=by("a"))) != marks_of(
        sw.Reduce("r", max, initial=0, key=by("b"))
    )


def test_lambdas_are_not_compared_between_versions_of_python(store: SqliteStore) -> None:
    drawn = window(sw.count(), key=lambda n: n % 2)
    kept = {"window": type("Kept", (), {"state": 1, "marks": marks_of(drawn["window"])})}
    other = window(sw.count(), key=lambda n: n % 3)
    assert len(list(changes(other, kept))) == 1  # type: ignore[arg-type]
    kept["window"].marks[MARK]["python"] = "3.99"  # type: ignore[attr-defined]
    assert not list(changes(other, kept))  # type: ignore[arg-type]


def test_a_function_may_be_corrected_and_may_get_another_name() -> None:
    def city(row: Any) -> Any:
        return row["city"]

    def town(row: Any) -> Any:
        """Another name, and a docstring."""
        return row["city"]

    corrected: dict[str, Any] = {}
    exec("def city(row): return row['city'].strip().lower()", corrected)

    def changed(before: Any, after: Any) -> list[str]:
        kept = {"window": type("Kept", (), {"state": 1, "marks": marks_of(window(sw.count(), key=before)["window"])})}
        return [change.argument for change in changes(window(sw.count(), key=after), kept)]  # type: ignore[arg-type]

    assert changed(city, corrected["city"]) == changed(city, town) == changed(lambda row: row["city"], city) == []
    assert changed(city, lambda row: row["land"]) == ["key"]


def changed_between(before: Any, after: Any, *, by_an_older_release: bool = False) -> list[str]:
    """Return the sentences about the changes from one key to another."""
    marks = marks_of(window(sw.count(), key=before)["window"])
    if by_an_older_release:
        del marks[MARK]["marks of code"]
    return [str(each) for each in changes(window(sw.count(), key=after), {"window": NodeSnapshot(1, 1, marks)})]


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (lambda row: row.age // 10, lambda row: row.age // 20),
        (lambda row: row.a - row.b, lambda row: row.b - row.a),
        (lambda row: row.a is None, lambda row: row.a is not None),
        (lambda row: row[:2], lambda row: row[2:]),
        (remainder(2), remainder(3)),
        (partial(lambda by, n: n % by, 2), partial(lambda by, n: n // by, 2)),
        (sw.col("n").is_in([*range(100), 998]), sw.col("n").is_in([*range(100), 999])),
    ],
)
def test_a_key_with_the_same_words_and_another_meaning_is_a_change(before: Any, after: Any) -> None:
    assert changed_between(before, before) == []
    (said,) = changed_between(before, after)
    assert "allow_changed=True" in said


def test_a_function_that_a_lambda_calls_may_be_corrected() -> None:
    def calling(function: Any) -> Any:
        return lambda n: function(n)

    assert changed_between(calling(parity), calling(thirds)) == []


def one_of(members: list[Any]) -> Any:
    """Return a lambda with a set literal. Numbers that collide in a set stay in the order in which they came."""
    function = eval("lambda n: n in {1, 2}")
    constants = [frozenset(members) if type(each) is frozenset else each for each in function.__code__.co_consts]
    function.__code__ = function.__code__.replace(co_consts=tuple(constants))
    return function


@pytest.mark.parametrize("by_an_older_release", [False, True])
@pytest.mark.parametrize("make", [one_of, lambda members: partial(_is_one_of, kinds=set(members))])
@pytest.mark.parametrize(("size", "step"), [(3, 2**10), (25, 2**10), (25, 2**55)], ids=["whole", "many", "long"])
def test_the_order_of_a_set_is_no_change(make: Any, size: int, step: int, by_an_older_release: bool) -> None:
    members = [n * step for n in range(size)]
    backwards = members[::-1]
    assert list(set(members)) != list(set(backwards))
    assert changed_between(make(members), make(backwards), by_an_older_release=by_an_older_release) == []
    assert changed_between(make(members), make([1, 2, 3]), by_an_older_release=by_an_older_release)


def _is_one_of(item: object, kinds: set[object]) -> bool:
    return item in kinds


def test_a_set_of_texts_that_an_older_release_saved_in_another_order_is_no_change() -> None:
    drawn = window(sw.count(), key=lambda sale: sale["day"] in {"Sat, late", "it's: 1", "Sun"})
    own = marks_of(drawn["window"])[MARK]["key"][2]
    for order in permutations(("Sat, late", "it's: 1", "Sun")):
        code = re.sub(r"{.*}", f"{{{', '.join(map(repr, order))}}}", own)
        kept = NodeSnapshot(1, 1, {MARK: {"python": PYTHON, "key": ["", "lambda", code]}})
        assert not list(changes(drawn, {"window": kept}))


def test_a_named_function_of_a_reduce_may_be_corrected(store: SqliteStore) -> None:
    def add(total: int, n: int) -> int:
        return total + n

    corrected: dict[str, Any] = {}
    exec("def add(total, n): return total + n * 2", corrected)
    assert resumed(reduce(corrected["add"]), suspended(reduce(add), store))


sum_up = lambda total, n: total + n  # noqa: E731 - it has no name


@pytest.mark.parametrize(
    ("before", "after", "argument"),
    [
        (lambda: sw.Reduce("n", lambda a, n: a + n, initial=0), lambda: sw.Reduce("n", max, initial=0), "f"),
        (lambda: sw.Reduce("n", sum_up, initial=0), lambda: sw.Reduce("n", lambda a, n: a * n, initial=0), "f"),
        (lambda: sw.TopK("n", 3, lambda n: n), lambda: sw.TopK("n", 3, lambda n: -n), "by"),
        (lambda: sw.TopK("n", 3, abs), lambda: sw.TopK("n", 5, abs), "k"),
        (lambda: window_of(sw.fold(0, lambda a, n: a + n)), lambda: window_of(sw.fold(0, lambda a, n: a - n)), "how"),
    ],
)  # fmt: skip
def test_a_value_does_not_go_on_as_something_else(
    store: SqliteStore, before: Callable[[], sw.Node], after: Callable[[], sw.Node], argument: str
) -> None:
    def graph(node: Any) -> sw.Graph:
        return sw.Graph("g", ticks() >> node >> sw.Collect[Any]("end"))

    checkpoint = suspended(graph(before()), store)
    assert resumed(graph(before()), checkpoint)
    with pytest.raises(StateError, match=wording("another argument of the node", argument=argument)):
        resumed(graph(after()), checkpoint)


def window_of(fold: Any) -> sw.Node:
    return sw.Window("n", fold, MINUTE)
