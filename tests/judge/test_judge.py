"""Random questions have DuckDB's answers, and the judge notices when one has not."""

from __future__ import annotations

import runpy
from decimal import Decimal
from pathlib import Path

import pytest

from streamweave_lab.graph.values import casting
from streamweave_lab.operators.combining.on_columns.held import HeldColumns
from tests.examples import examples
from tests.judge.cases import Case, draw_case
from tests.judge.command import main
from tests.judge.showing import as_program, shrunk
from tests.judge.troubles import TROUBLES
from tests.judge.verdicts import Outcome, compare, judge, verdict_on
from tests.judge.ways import Answer, ask_duckdb

SEEDS = range(examples(100))


def first_case(pattern: str) -> Case:
    return next(case for case in map(draw_case, range(5000)) if case.mentions(pattern))


def check(case: Case) -> None:
    failed = {way: verdict for way, verdict in judge(case).items() if not verdict.outcome.passes}
    assert not failed, f"see `python -m tests.judge --show {case.seed}`"


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("seed", SEEDS)
def test_a_random_question_has_the_answer_of_duckdb_on_rows_columns_and_shards(seed: int) -> None:
    check(draw_case(seed))


@pytest.mark.parametrize("seed", [702902, 701312], ids=["clip of a decimal minus a float", "no JSON reaches a join"])
def test_a_rare_question_has_the_answer_of_duckdb(seed: int) -> None:
    check(draw_case(seed))


def test_a_warning_of_a_silent_input_is_needless_if_duckdb_has_rows_there() -> None:
    case = first_case(r'(?s)"windowjoin2".*flat=True.*\nclean\nas_json_lines\n')
    rows = ask_duckdb(case.question)
    assert verdict_on(case, Answer(rows, ["windowjoin2 has had no item on left"]), rows).outcome is Outcome.NEEDLESS


@pytest.mark.parametrize("trouble", [each.name for each in TROUBLES])
def test_a_planted_trouble_does_no_harm_or_is_named(trouble: str) -> None:
    check(first_case(f"\n{trouble}\n"))


@pytest.mark.parametrize("pattern", [r"previous.*over=\d", "over='"])
def test_rolling_values_are_those_of_window_functions(pattern: str) -> None:
    check(first_case(f"Rolling.*{pattern}"))


def test_small_files_really_travel_as_columns() -> None:
    for saved in ("as_parquet", "as_csv"):
        cases = (case for case in map(draw_case, range(500)) if case.mentions(rf"(?s)Window.*\nclean\n{saved}$"))
        assert any(judge(case, ("columns",))["columns"].columns == "always" for case in cases)


@pytest.mark.parametrize("kind", ["IntervalJoin", "WindowJoin", "Enrich"])
def test_small_joins_really_work_on_columns(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    senders = []
    sending = HeldColumns.sending
    monkeypatch.setattr(HeldColumns, "sending", lambda held, *rest: senders.append(held.node) or sending(held, *rest))
    for case in (case for case in map(draw_case, range(500)) if case.mentions(rf"(?s){kind}[^\n]*flat.*\nclean\n")):
        if judge(case, ("columns",))["columns"].outcome is Outcome.EQUAL and senders:
            break
    assert kind in {node.kind for node in senders}


@pytest.mark.parametrize(
    ("ours", "theirs", "kind"),
    [
        ([1, 1], [1], "int"),
        ([], [1], "int"),
        ([True], [1], "int"),
        (["7"], [7], "int"),
        ([7.0], [7], "int"),
        ([None], [0], "int"),
        ([0.5], [Decimal("0.5")], "decimal"),
        ([0.1 + 0.2], [0.3], "float"),
        ([1.00000001], [1.0], "rough"),
        ([None], [0.0], "rough"),
    ],
)
def test_answers_differ_by_a_row_a_type_or_a_digit(ours: list[object], theirs: list[object], kind: str) -> None:
    assert compare([{"v": each} for each in ours], [{"v": each} for each in theirs], {"v": kind})


def test_only_a_message_about_the_planted_cause_excuses_an_answer() -> None:
    dirty, clean = first_case("weeks from thursday"), first_case("\nclean\n")
    right, wrong = [{"rows": 2}], [{"rows": 1}]
    assert verdict_on(dirty, Answer(wrong, ["window1: they begin on Thursday"]), right).outcome is Outcome.NAMED
    assert verdict_on(dirty, Answer(wrong, ["window2: they begin on Thursday"]), right).outcome is Outcome.UNEXPLAINED
    assert verdict_on(dirty, Answer(wrong, ["an item is late"]), right).outcome is Outcome.UNEXPLAINED
    assert verdict_on(dirty, Answer(wrong), right).outcome is Outcome.WRONG
    assert verdict_on(clean, Answer([], ["they begin on Thursday"]), []).outcome is Outcome.NEEDLESS


@pytest.mark.long
def test_a_planted_fault_is_found_and_shown_as_a_small_program(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setitem(casting.CASTS, "str", lambda value: "planted")
    cases = (case for case in map(draw_case, range(5000)) if case.mentions(r"(?s)Assign[^\n]*cast\(str\).*\nclean\n"))
    case = shrunk(next(case for case in cases if judge(case, ("rows",))["rows"].outcome is Outcome.WRONG))
    assert len(case.question.inputs[0].table) <= 2
    (program := tmp_path / "case.py").write_text(as_program(case), encoding="utf-8")
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    assert "planted" in str(runpy.run_path(str(program))["graph"].run_to_end()["out"].items)


def test_the_command_prints_the_share_of_each_outcome(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--cases", "1", "--seed", str(first_case("\nclean\n").seed)]) == 0
    assert "clean cases on shards: 1\n   100.00%       1  equal, no message\n" in capsys.readouterr().out
