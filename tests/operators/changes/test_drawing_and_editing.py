"""What is refused on changes when a graph is drawn or resumed, and where its nodes run."""

from itertools import count
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.snapshots.marks import views
from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.graph.changes.edges import changes_into
from tests.engine.repair.shop import virtual
from tests.operators.changes.tables import Log, gone, row, table_of
from tests.waiting import until


class Settings(sw.Config):
    least: int = 0


class OwnFilter(sw.Filter):
    def on_batch(self, port: str, batch: sw.Batch) -> None:
        self.send("out", batch.items)


PLAIN_ROWS = r'cannot take the changes of now.* draw sw.ChangeLog\("log"\) before it'


@pytest.mark.parametrize(
    ("node", "message"),
    [
        (sw.Window("w", {"n": sw.count()}, sw.Tumbling("1min")), PLAIN_ROWS),
        (sw.FlatMap("f", "n"), PLAIN_ROWS),
        (OwnFilter("f", "n"), PLAIN_ROWS),
        (sw.Filter("f", sw.col("n") > sw.setting("least", 1)), "cannot follow the setting 'least'"),
        (sw.Filter("f", lambda *_: True, config=Settings), "cannot take config="),
        (sw.Map("m", dict, workers=2, on="threads"), "cannot have workers="),
        (sw.Reduce("r", max, initial=0), "a function cannot take back a row"),
        (sw.Reduce("r", {"n": sw.count(), "x": sw.first("n")}), r"Reduce\('r'\): the aggregate 'x' cannot take back"),
        (sw.Reduce("r", sw.count(), key="n", expire_after=5), "leave out expire_after="),
        (sw.TopK("t", 2, "n", unique="n"), "leave out unique="),
        (sw.TopK("t", 2, "n", expire_after=5), "leave out newest=, delete= and expire_after="),
        (sw.Table("again", key="id"), "a table already"),
    ],
)
def test_a_node_that_would_go_wrong_on_changes_is_refused_with_a_remedy(node: Any, message: str):
    with pytest.raises(GraphError, match=message) as refusal:
        sw.Graph("g", table_of([]) >> node >> sw.Count("later"))
    assert "later" not in str(refusal.value)


def test_sinks_that_would_count_changes_or_choose_rows_are_refused():
    with pytest.raises(GraphError, match=PLAIN_ROWS):
        sw.Graph("g", table_of([]) >> sw.Count("n"))
    with pytest.raises(GraphError, match="leave out newest=, delete="):
        sw.Graph("g", table_of([]) >> sw.Latest("rows", delete="gone"))


def test_only_a_table_or_a_keyed_sink_may_follow_a_log():
    with pytest.raises(GraphError, match=r'draw log >> sw.Table\("now"\) >> open'):
        sw.Graph("g", Log("log", []) >> sw.Filter("open", "n") >> sw.Latest("rows"))
    with pytest.raises(GraphError, match="leave out newest="):
        sw.Graph("g", Log("log", []) >> sw.Table("now", newest="v") >> sw.Latest("rows"))


def test_changes_are_not_merged():
    rows = sw.Latest("rows")
    with pytest.raises(GraphError, match=r"one.out and two.out both lead to rows.in"):
        sw.Graph("g", table_of([], "one") >> rows, table_of([], "two") >> rows)


def test_nodes_that_need_changes_or_a_key_say_so():
    items, join, enrich = sw.Replay("items", []), sw.Join("j", on="id"), sw.Enrich("e", on="id", flat=True)
    with pytest.raises(GraphError, match="needs the fields that identify a row"):
        sw.Graph("g", items >> sw.Table("now") >> sw.Latest("rows"))
    with pytest.raises(GraphError, match="needs changes, and gets plain items"):
        sw.Graph("g", items >> sw.ChangeLog("log") >> sw.Latest("rows"))
    with pytest.raises(GraphError, match=r"before j\.right\. For streams"):
        sw.Graph("g", table_of([]) >> join.left, items >> join.right, join >> sw.Latest("rows"))
    with pytest.raises(GraphError, match=r"before j\.left and j\.right"):
        sw.Graph("g", items >> join.left, items >> join.right, join >> sw.Latest("rows"))
    with pytest.raises(GraphError, match="takes changes only on its port table"):
        sw.Graph("g", table_of([]) >> enrich >> sw.Count("n"), items >> enrich.table)
    with pytest.raises(GraphError, match='how must be "inner" or "left"'):
        sw.Join("j", on="id", how="outer")
    with pytest.raises(GraphError, match="column= needs the name"):
        sw.ChangeLog("log", column="")


def test_the_same_nodes_work_on_changes_in_one_graph_and_on_items_in_another():
    items = [row(1), row(1), gone(1), row(2)]
    counted, out = sw.Reduce("counted", sw.count()), sw.Latest("out")
    view = sw.Graph("view", table_of(items) >> counted >> out)
    view = view.extended(counted.error >> sw.Count("bad"), view["counted"] >> sw.Collect("all"))
    plain = sw.Graph("plain", sw.Replay("items", items) >> view["counted"] >> out)
    assert [each.run_to_end()["out"].items[None]["value"] for each in (view, plain)] == [1, 4]


def test_a_part_works_on_changes():
    first, last = sw.Filter("positive", sw.col("n") > 0), sw.Reduce("counted", sw.count())
    part = sw.Part("counting", first >> last, inputs={"in": first.in_}, outputs={"out": last.out})
    graph = sw.Graph("g", table_of([row(1, n=1), row(2, n=1), row(1, n=0)]) >> part >> sw.Latest("out"))
    assert graph.run_to_end()["out"].items == {None: {"value": 1}}


@pytest.mark.parametrize(
    ("node", "key"),
    [
        (sw.Filter("f", "n"), ("id",)),
        (sw.Select("s", "n", number="id"), ("number",)),
        (sw.Select("s", "n"), None),
        (sw.Select("s", id="n"), None),
        (sw.Assign("a", n=1), ("id",)),
        (sw.Assign("a", id=1), None),
        (sw.Map("m", dict), None),
        (sw.Reduce("r", sw.count(), key=["a", "b"]), ("a", "b")),
    ],
)
def test_an_edge_knows_the_fields_of_the_key_as_long_as_they_are_there(node: Any, key: Any):
    for start in (table_of([]), Log("log", []) >> sw.Table("now")):
        graph = sw.Graph("g", start >> node >> sw.Latest("out"))
        assert changes_into(graph["out"])["in"].key_fields() == key


def test_the_plan_keeps_a_node_on_one_shard_if_an_update_may_change_its_key():
    table = sw.Replay("items", []) >> sw.Table("now", key=["shop", "id"])
    by_shop, by_state = (sw.Reduce(f"by_{key}", sw.count(), key=key) for key in ("shop", "state"))
    log = Log("log", []) >> sw.Table("copy") >> sw.Latest("three")
    plan = sw.Graph("g", table >> by_shop >> sw.Latest("one"), table >> by_state >> sw.Latest("two"), log).plan()
    assert {plan.where(name) for name in ("now", "by_shop", "one", "two", "three")} == {"everywhere"}
    assert "by_shop.out -> one.in" not in repr(plan)
    assert "order of their arrival" not in str(plan.advice())
    assert "no key that an update must keep" in plan.reasons["by_state"]
    assert "the key of a row may change" in plan.reasons["copy"]


# --- The second time ---


def view(*nodes: Any, table: str = "now", folds: Any = None, more: bool = False) -> sw.Graph:
    path = start = sw.Replay("items", [row(1, n=1), row(2, n=5)]) >> sw.Table(table, key="id")
    for node in nodes:
        path = path >> node
    path = path >> sw.Reduce("totals", folds or {"rows": sw.count()}) >> sw.Latest("out")
    return sw.Graph("g", path, *([start >> sw.Latest("new")] if more else []))


def above(least: int) -> sw.Filter:
    return sw.Filter("large", sw.col("n") > least)


def named(name: str) -> sw.Lookup:
    return sw.Lookup("named", [{"n": 1, "name": name}], on="n")


@pytest.mark.parametrize(
    ("first", "second", "message"),
    [
        (view(above(2)), view(above(0)), "totals has the rows that large gave before it was edited"),
        (view(named("a")), view(named("b")), "rows that named gave"),
        (view(sw.Select("s", a="n")), view(sw.Select("s", a="id")), "rows that s gave"),
        (view(sw.Assign("s", a=1)), view(sw.Assign("s", b=1)), "rows that s gave"),
        (view(above(2)), view(), "totals has kept its rows by another way"),
        (view(), view(above(2)), "totals has kept its rows by another way"),
        (view(), view(table="renamed"), "totals has kept its rows by another way"),
        (view(), view(more=True), "new would get only the rows that change from now on"),
        (view(), view(folds={"rows": sw.count(), "sum": sw.sum("n")}), "totals: its state was made with"),
        (view(folds=sw.sum("n")), view(folds=sw.max("n")), "totals: its state was made with"),
    ],
)
def test_an_edited_view_is_not_resumed(first: sw.Graph, second: sw.Graph, message: str, tmp_path: Path):
    store = tmp_path / "state.db"
    first.run_to_end(store=store)
    with pytest.raises(StateError, match=f"{message}.* start without resume="):
        second.run_to_end(store=store, resume=True, allow_changed=True)
    assert first.run_to_end(store=store, resume=True)["out"].items


def test_a_view_of_another_kind_does_not_begin_empty(tmp_path: Path):
    options = {"store": tmp_path / "state.db", "resume": True, "allow_changed": True}
    sw.Graph("g", table_of([row(1)]) >> sw.Latest("view")).run_to_end(**options)
    edited = sw.Graph("g", table_of([row(1)]) >> sw.TopK("view", 1, "id") >> sw.Count("n"))
    with pytest.raises(StateError, match="view would get only the rows that change from now on"):
        edited.run_to_end(**options)


def test_an_edited_function_needs_the_users_word(tmp_path: Path):
    options = {"store": tmp_path / "state.db", "resume": True}
    view(sw.Filter("large", lambda each: each["n"] > 2)).run_to_end(**options)
    edited = view(sw.Filter("large", lambda each: each["n"] >= 3))
    with pytest.raises(StateError, match="if it gives the same results for them, pass allow_changed=True"):
        edited.run_to_end(**options)
    assert edited.run_to_end(**options, allow_changed=True)["out"].items == {None: {"rows": 1}}


def test_a_log_of_the_changes_can_be_added_to_a_view(tmp_path: Path):
    options = {"store": tmp_path / "state.db", "resume": True, "allow_changed": True}
    graph = view(above(2))
    graph.run_to_end(**options)
    more = graph.extended(graph["large"] >> sw.Collect("all"), graph["now"] >> sw.ChangeLog("log") >> sw.Count("n"))
    assert more.run_to_end(**options)["out"].items == {None: {"rows": 1}}


@virtual
@pytest.mark.anyio
async def test_a_refused_change_is_not_reprocessed():
    inverse = sw.Assign("inverse", value=lambda each: 1 / each["n"])

    path = table_of([row(1, n=0), row(2, n=1)], every=100) >> inverse >> sw.Latest("out")
    run = sw.Graph("g", path, inverse.error >> sw.DeadLetters("dead")).start()
    await until(lambda: run.status().node("dead").items_in.get("in"))
    assert "must get only once and in order" in repr(await run.reprocess("dead"))
    await run.drain()


@pytest.mark.anyio
async def test_a_preview_does_not_invite_to_resume_a_view_with_another_function():
    def view(keeps: Any) -> sw.Graph:
        rows = table_of(map(row, count()), every=0.001) >> sw.Filter("some", keeps)
        return sw.Graph("g", rows >> sw.Reduce("n", sw.count()) >> sw.Latest("out"))

    run = view(lambda each: each["id"] >= 0).start()
    await until(lambda: run["out"].items)
    with pytest.raises(StateError, match="n has the rows that some gave before its function was edited"):
        await run.preview(view(lambda each: each["id"] < 0), items=3)
    await run.stop()


@pytest.mark.anyio
async def test_a_breakpoint_sees_the_fields_of_a_change():
    run = sw.Graph("g", table_of(map(row, count()), every=0.001) >> sw.Latest("out")).start()
    await run.pause(when=(sw.col("id") > 5) & (sw.col("change") == "insert"), at="now.out")
    assert (await run.breakpoint_hit()).item.after["id"] > 5
    await run.stop()


def test_an_enrich_of_changes_lets_no_row_expire():
    enrich = sw.Enrich("e", on="id", flat=True, expire_after=5)
    with pytest.raises(GraphError, match="leave out expire_after="):
        sw.Graph("g", table_of([]) >> enrich.table, sw.Replay("items", []) >> enrich >> sw.Count("n"))


def test_a_view_resumes_on_another_python_whose_code_looks_different(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    def run_with(keeps: Any, *items: Any) -> Any:
        graph = sw.Graph("g", table_of(items) >> sw.Filter("some", keeps) >> sw.Latest("out"))
        return graph.run_to_end(store=tmp_path / "state.db", resume=True, at_end="suspend")

    run_with(lambda each: each["id"] > 0, row(1))
    monkeypatch.setattr(views, "PYTHON", "another")
    assert [*run_with(lambda each: each["id"] >= 1, row(1), row(2))["out"].items] == [1, 2]


@pytest.mark.anyio
async def test_a_reduce_of_changes_names_its_hot_keys():
    rows = table_of((row(n, shop="big") for n in count()), every=0.001)
    run = sw.Graph("g", rows >> sw.Reduce("sizes", sw.count(), key="shop") >> sw.Latest("out")).start()
    assert "big" in str(await run.hot_keys("sizes", seconds=0.2))
    await run.stop()
