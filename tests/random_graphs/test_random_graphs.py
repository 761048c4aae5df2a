"""The seeds that the suites run, and checks of the tester itself."""

import pytest

import streamweave_lab as sw
from tests.random_graphs.__main__ import main
from tests.random_graphs.previews import PreviewCase
from tests.random_graphs.scales import changed
from tests.random_graphs.trial import Trial


def cases(scale: str, way: str, *, daily: int = 0, in_all: int) -> list[object]:
    return [pytest.param(scale, way, seed, marks=() if seed < daily else pytest.mark.long) for seed in range(in_all)]


@pytest.mark.parametrize(
    ("scale", "way", "seed"),
    [
        *cases("tiny", "counted", daily=15, in_all=250),
        *cases("tiny", "shards", daily=4, in_all=60),
        *cases("tiny", "real", in_all=80),
        *cases("large", "real", in_all=20),
        *cases("large", "counted", in_all=4),
        *cases("large", "shards", in_all=4),
    ],
)
def test_a_random_graph_gives_the_results_of_plain_python(scale: str, way: str, seed: int) -> None:
    trial = Trial(seed, scale, way)
    assert trial.problems() == [], trial.command


@pytest.mark.parametrize("seed", [pytest.param(n, marks=() if n < 4 else pytest.mark.long) for n in range(100)])
def test_a_preview_equals_two_real_runs_from_the_same_checkpoint_and_leaves_the_run_untouched(seed: int) -> None:
    case = PreviewCase(seed)
    assert case.problems() == []
    assert seed >= 4 or (case.preview.items and case.preview.differs), "the quick seeds must have something to compare"


def test_a_seed_has_the_same_operations_at_the_same_moments_each_time(capsys: pytest.CaptureFixture[str]) -> None:
    shown = []
    for _ in range(2):
        assert main(["--show", "5"]) == 0
        shown.append(capsys.readouterr().out)
    assert shown[0].count(" s: ") > 3
    assert shown[0] == shown[1]


def test_the_command_names_a_seed_that_loses_rows(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sw, "setting", lambda *_: 10**9)  # a Filter of each graph then drops all rows
    monkeypatch.setattr("tests.random_graphs.on_one_loop.Operator._script", lambda *_, **__: [])
    assert main(["--seed", "5", "--cases", "1"]) == 1
    command, problem, *_ = capsys.readouterr().out.splitlines()
    assert command == Trial(5).command
    assert " lacks " in problem


def test_a_threshold_that_was_renamed_is_an_error() -> None:
    with pytest.raises(AttributeError, match="_OLD_NAME"), changed({"engine.core.runners.long_work": {"_OLD_NAME": 1}}):
        pass
