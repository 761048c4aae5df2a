"""The graphs of the documents, and every operator, give on 1, 2 and 7 shards what they give on one loop."""

from __future__ import annotations

import ast
import json
import re
import subprocess
import sys
from operator import itemgetter
from pathlib import Path
from random import Random
from types import ModuleType
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab import operators
from streamweave_lab.connectors import JSONLinesFile
from tests.manual.blocks import ROOT, blocks_of
from tests.manual.cells import outputs_of
from tests.on_shards import SHARDS, Comparison, results
from tests.shard_exemptions import EXEMPTIONS, NOT_REPEATED, Clock, Exemption, MergeOrder, Outcome, Refused, Warned


@pytest.fixture
def names(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> dict[str, Any]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(sys.modules, "document", module := ModuleType("document"))
    return vars(module)


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("page", ["operators", "time", "own-nodes", "errors", "windows", "joins"])
def test_the_graphs_of_a_page_give_the_same(page: str, monkeypatch: pytest.MonkeyPatch) -> None:
    comparison = Comparison(monkeypatch)
    outputs_of(blocks_of(f"docs/explore/{page}.md"))
    assert comparison.compared
    assert comparison.differences == []


def classes_in(code: str) -> str:
    return "\n".join(ast.unparse(each) for each in ast.parse(code).body if isinstance(each, ast.ClassDef))


@pytest.mark.one_case_in(6)
@pytest.mark.parametrize("notebook", sorted((ROOT / "notebooks/teach").glob("*.ipynb")), ids=lambda path: path.stem)
def test_the_graphs_of_a_notebook_give_the_same(
    notebook: Path, names: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    comparison = Comparison(monkeypatch)
    skipped = set() if notebook.stem == "12_a_bad_day" else {"exercise", "check"}  # its exercises have all its nodes
    for cell in json.loads(notebook.read_text(encoding="utf-8"))["cells"]:
        source = re.sub(r"(?m)^%.*", "", "".join(cell["source"]))
        code = re.sub(r"await asyncio.to_thread\((.*)\)", r"\1()", source)
        code = code.replace('NYCFlights("departures")', 'NYCFlights("departures", limit=1000)')
        is_live = (
            re.search(r"(?m)^(\S.*)?await |\.start\(|run\.status|run\[.*\.table\(", code) and "run_to_end" not in code
        )
        tags = set(cell["metadata"].get("tags", ()))
        comparison.is_on = "one-loop" not in tags  # such a cell has side effects, or goes by the clock
        if cell["cell_type"] != "code" or tags & skipped:
            continue
        if is_live or "live" in tags:
            code = classes_in(source)  # later cells may need them
        exec(re.sub(r"limit=[\d_]{4,}", "limit=1000", code), names)
    if "scratch" in names:
        names["scratch"].cleanup()
    assert comparison.compared
    assert comparison.differences == []


FOLDERS = ("operators", "engine", "graph", "connectors", "promises", "state", "status", "testing")
SHARES = 21
"""So many that none holds up its part of the long suite."""


@pytest.mark.long
@pytest.mark.parametrize("share", range(SHARES))
def test_the_graphs_of_other_tests_give_the_same(share: int) -> None:
    every = sorted(path for folder in FOLDERS for path in (ROOT / "tests" / folder).rglob("test_*.py"))
    files = [path for path in every if b"run_to_end" in path.read_bytes()][share::SHARES]
    repeated = "test_stored.py and systems"  # the same graphs, for each earlier version
    command = [sys.executable, "-m", "pytest", "-q", "-m", "not long", "-k", f"not ({repeated})", "--on-shards=3"]
    command += files
    assert files
    assert subprocess.run(command, cwd=ROOT, check=False).returncode == 0


def test_each_test_with_an_exemption_still_has_that_name() -> None:
    texts = (path.read_text(encoding="utf-8") for path in (ROOT / "tests").rglob("test_*.py"))
    defined = {name for text in texts for name in re.findall(r"def (test_\w+)", text)}
    assert {name.partition("[")[0] for name in EXEMPTIONS | NOT_REPEATED} - defined == set()


WARNING = Outcome({}, [["it", "data.shard_order"]])
SILENCE = Outcome({}, [])


@pytest.mark.parametrize(
    ("exemption", "differing", "divided", "is_excused"),
    [
        (Warned("it"), "out", WARNING, True),
        (Warned("it"), "out", SILENCE, False),
        (Warned("it"), "rows", WARNING, False),
        (Warned("out"), "out", WARNING, False),
        (Warned("it", "node.late_dropped"), "out", WARNING, False),
        (Refused("it"), "failed", Outcome({}, [], "failed in node 'it'"), True),
        (Refused("it"), "failed", Outcome({}, [], "failed in node 'out'; connect it"), False),
        (Refused("it"), "out", SILENCE, False),
        (MergeOrder("it"), "out", SILENCE, False),
        (Clock("it"), "out", SILENCE, True),
        (Clock("it"), "failed", Outcome({}, [], "failed in node 'it'"), False),
    ],
)
def test_an_exemption_holds_only_for_its_node_and_if_its_reason_does(
    exemption: Exemption, differing: str, divided: Outcome, is_excused: bool
) -> None:
    graph = sw.Graph("g", sw.Replay("rows", [1]) >> sw.Take("it", 1) >> sw.Collect("out"))
    assert exemption.excuses(graph, differing, SILENCE, divided) == is_excused


key, time, value = itemgetter(0), itemgetter(1), itemgetter(2)


def rows(name: str, disorder: int, *, as_dicts: bool = False) -> sw.Replay[Any]:
    dice = Random(name)
    made = [(dice.choice("abcdefgh"), n - dice.randint(0, disorder), n) for n in range(150)]
    if as_dicts:
        return sw.Replay(name, [{"key": k, "at": at, "value": n} for k, at, n in made], time="at", lag=2)
    return sw.Replay(name, made, time=time, lag=2)


class Sums(sw.KeyedStep[str, Any, Any]):
    in_order = True
    total = sw.PerKey(0)

    def on_item(self, item: Any) -> None:
        self.total += value(item)
        self.at(self.time + 5)

    def on_timer(self, time: float) -> None:
        self.emit(self.out, (self.key, time, self.total))


async def awaited(row: Any) -> Any:
    return row


async def inverse(row: Any) -> Any:
    return 1 / (value(row) % 9)


TENS = sw.Tumbling(seconds=10)
NODES: list[sw.Node] = [
    sw.Map("map", lambda row: 1 / (value(row) % 9)),
    sw.MapAsync("awaited", awaited, concurrency=3),
    sw.Filter("filter", lambda row: value(row) % 2),
    sw.Expect("expect", odd=lambda row: value(row) % 2, at_least=0),
    sw.FlatMap("flat", list),
    sw.Route("route", odd=lambda row: value(row) % 2),
    sw.Iterate("iterate", lambda row: (*row, 0), until=lambda row: len(row) > 4, limit=5),
    sw.Reduce("reduce", lambda total, row: total * 3 % 1009 + value(row), initial=0, key=key),
    sw.TopK("top", 3, time, key=key),
    sw.Take("take", 20),
    sw.Sample("sample", 0.5),
    sw.Sample("sample_keys", 0.5, key=key),
    sw.Deduplicate("new", key, within=7),
    sw.Throttle("throttle", 2, 60, key=key),
    sw.Debounce("debounce", 60, key=key),
    sw.Merge("merge", every=3),
    Sums("sums", key=key),
    sw.Window("tumbling", sw.sum(value), TENS, key=key),
    sw.Window("patient", sw.sum(value), TENS, key=key, allowed_lateness=4),
    sw.Window("sliding", sw.count(), sw.Sliding(seconds=10, every=5), key=key),
    sw.Window("session", sw.count(), sw.Session(gap=4), key=key),
    sw.Window("counting", sw.sum(value), sw.Counting(4), key=key),
    sw.Zip("zip"),
    operators.Batches("batches", 4, 60, key=key),
    operators.Delay("delay", 5),
    operators.Retry("retry", lambda row: 1 / (value(row) % 9)),
    operators.Retry("retry_awaited", inverse, delay=0.01, concurrency=3),
    operators.Call("call", inverse, concurrency=3, attempts=2, delay=0.001),
    operators.CombineLatest("combined", "a", "b", "c", key=key, in_order=True),
    sw.Latest("expiring", key=key, expire_after=3600),
    sw.IntervalJoin("interval", key, key, within=(-3, 3)),
    sw.WindowJoin("joined", key, key, TENS),
    sw.Enrich("enrich", lambda row, other: (row, other), key=key, table_key=key),
    sw.Collect("collect"),
    sw.Count("count"),
    sw.Latest("latest", key=key),
    sw.ForEach("each", len),
    sw.Lookup("lookup", [{"key": "a", "name": "first"}], on="key"),
    sw.Assign("assign", inverse=1 / (sw.col("value") % 9)),
    sw.Select("select", "key", number="value"),
    sw.SetTime("set_time", "value"),
    sw.TopK("top_unique", 2, value, key=key, unique=lambda row: time(row) % 4),
    sw.Rolling("rolling", {"sum": sw.sum("value"), "before": sw.previous("value")}, "9s", key="key"),
    sw.Table("table", key=key, delete=lambda row: value(row) % 4 == 0),
    sw.MapBatches("map_batches", lambda frame: frame.assign(twice=frame["value"] * 2)),
]


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("node", NODES, ids=lambda node: node.name)
def test_an_operator_gives_the_same(node: sw.Node) -> None:
    disorder = 12 if len(node.inputs) == 1 else 2  # behind two sources, what is late depends on their speed
    as_dicts = isinstance(node, sw.Lookup | sw.Assign | sw.Select | sw.SetTime | sw.Rolling)
    inputs = [rows(f"to_{name}", disorder, as_dicts=as_dicts) >> port for name, port in node.inputs.items()]
    graph = sw.Graph("one", *inputs, *(port >> sw.Collect(f"of_{name}") for name, port in node.outputs.items()))
    alone = results(graph.run_to_end())
    for shards in SHARDS:
        assert results(graph.run_to_end(shards=shards)) == alone


def test_every_operator_is_compared() -> None:
    exported = [getattr(operators, name) for name in operators.__all__]
    kinds = [kind for kind in exported if isinstance(kind, type) and issubclass(kind, sw.Node)]
    lacking = {kind for kind in kinds if not any(isinstance(node, kind) for node in NODES)}
    assert lacking == {sw.DeadLetters, sw.Replay, sw.Join, sw.ChangeLog}  # the last two are in the random views


def test_the_dead_letters_of_all_shards_are_those_of_one_loop() -> None:
    def letters(**options: int) -> list[str]:
        invert = sw.Map("invert", lambda row: 1 / (value(row) % 9))
        paths = rows("in", 9) >> invert >> sw.Count("out"), invert.error >> sw.DeadLetters("dead")
        return sorted(map(repr, sw.Graph("g", *paths).run_to_end(**options)["dead"].items))

    assert letters(shards=7) == letters() != []


def test_a_keyed_step_shows_the_keys_of_all_shards() -> None:
    graph = sw.Graph("kept", rows("rows", 0) >> Sums("sums", key=key) >> sw.Count("count"))
    assert graph.run_to_end(shards=7)["sums"].kept == graph.run_to_end()["sums"].kept != {}


def test_the_files_of_all_shards_have_the_rows_of_one_loop(tmp_path: Path) -> None:
    def lines(name: str, **options: int) -> list[str]:
        window = sw.Window("window", sw.count(), TENS, key=key)
        sw.Graph("g", rows("in", 9) >> window >> JSONLinesFile("out", tmp_path / f"{name}.jsonl")).run_to_end(**options)
        return sorted(line for path in tmp_path.glob(f"{name}*.jsonl") for line in path.read_text().splitlines())

    assert lines("divided", shards=7) == lines("alone") != []
