"""A chart that is updated in steps agrees with all its rows, however few points it draws."""

import random
from collections import Counter
from math import floor
from typing import Any

import numpy as np
import pytest

from streamweave_lab.config.secrets import Secrets
from streamweave_lab.tables_and_charts.charts import thinning
from streamweave_lab.tables_and_charts.charts.changes import SentMarks
from streamweave_lab.tables_and_charts.charts.drawing import Drawing, DrawingMaker
from streamweave_lab.tables_and_charts.charts.plan import ChartPlan
from streamweave_lab.tables_and_charts.charts.points import Points

MOST = 60


@pytest.fixture(autouse=True)
def few_points(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(thinning, "MOST_POINTS", MOST)
    monkeypatch.setattr(thinning, "_STEP", 100)


def fed(kind: str, seed: int, scale: Any = "number") -> tuple[Any, Drawing, dict[tuple[int, int], float]]:
    """Draw results in disorder, of which many come again. Return the last result of each series and x too."""
    chance, newest = random.Random(seed), {}
    maker = DrawingMaker(Points(ChartPlan(kind, "x", scale, ("y",), ("k",)), Secrets()), str, bins=12, ranked=False)
    for step in range(25):
        keys = [(0, 0), (1, 0)] + [
            (chance.randrange(2), 20 * step + chance.randrange(-60, 20)) for _ in range(chance.randrange(60))
        ]
        keys = [(k, x % 30) for k, x in keys] if scale == "label" else keys
        ys = [chance.gauss(0, 1) ** 5 for _ in keys]
        columns = {"k": [k for k, _ in keys], "x": [x for _, x in keys], "y": ys}
        maker.points.add(len(keys), columns.__getitem__, keys)
        newest |= dict(zip(keys, ys, strict=True))
        drawing = maker.draw(None)
    return maker, drawing, newest


@pytest.mark.parametrize("kind", ["line", "points"])
@pytest.mark.parametrize("seed", range(5))
def test_each_cell_keeps_its_points_and_nothing_that_was_replaced(kind: str, seed: int) -> None:
    maker, drawing, newest = fed(kind, seed)
    width, height = maker._reducer._width, maker._reducer._height or np.inf
    cells: dict[Any, list[Any]] = {}
    for (k, x), y in newest.items():
        cells.setdefault((k, floor(x / width), floor(y / height)), []).append((y, x, k))
    drawn = {(y, x, k) for k, x, y, _ in drawing.marks.T.tolist()}
    if kind == "line":
        assert drawn == {pick(cell) for cell in cells.values() for pick in (min, max)}
    assert all(drawn & set(cell) for cell in cells.values())
    assert drawn <= {point for cell in cells.values() for point in cell}
    assert MOST / 4 < len(drawn) <= MOST


def test_a_zoom_has_every_point_of_a_small_range() -> None:
    maker, _, newest = fed("line", 1)
    within = {(k, x): y for k, x, y, _ in maker.draw((100, 120)).marks.T.tolist() if 100 <= x <= 120}
    assert within == {(k, x): y for (k, x), y in newest.items() if 100 <= x <= 120}


@pytest.mark.parametrize("seed", range(5))
def test_a_histogram_counts_the_newest_results(seed: int) -> None:
    _, drawing, newest = fed("hist", seed)
    width = drawing.marks[3, 0]
    counted = {(k, floor(x / width)): y for k, x, y, _ in drawing.marks.T.tolist()}
    assert counted == Counter((k, floor(y / width + 1e-9)) for (k, _), y in newest.items())
    assert len({place for _, place in counted}) <= 12


def test_bars_show_the_newest_results() -> None:
    _, drawing, newest = fed("bar", 1, "label")
    assert {(k, int(drawing.labels[round(x)])): y for k, x, y, _ in drawing.marks.T.tolist()} == newest


def test_a_thinned_line_has_a_gap_only_where_a_whole_cell_has_no_value() -> None:
    maker = DrawingMaker(Points(ChartPlan("line", None, "number", ("y",), ()), Secrets()), str, bins=2, ranked=False)
    maker.points.add(1000, lambda _: [None if n % 2 or 400 < n < 600 else n for n in range(1000)], None)
    _, x, y, _ = maker.draw(None).marks
    assert 400 < x[np.isnan(y)].min() < x[np.isnan(y)].max() < 600


@pytest.mark.parametrize("kind", ["line", "points", "bar", "hist"])
@pytest.mark.parametrize("values", [[7.5], [0], [1e300, -1e300], [1e-320, 0], [1e18, 1e18 + 256], [None]])
def test_odd_numbers_can_be_drawn(kind: str, values: list[Any]) -> None:
    maker = DrawingMaker(Points(ChartPlan(kind, "v", "number", ("v",), ()), Secrets()), str, bins=2, ranked=False)
    for value in values:
        maker.points.add(200, {"v": [value] * 200}.__getitem__, None)
        drawing = maker.draw(None)
    assert np.isfinite(drawing.marks).all()
    assert bool(drawing.marks.size) == (values != [None])


def test_a_view_gets_exactly_the_marks_that_it_lacks() -> None:
    chance, shown = np.random.default_rng(1), SentMarks()
    had: dict[float, tuple[float, ...]] = {}
    for count in (0, 5000, 5200, 3, 3, 0):
        marks = np.vstack([chance.integers(0, 20, (3, count)), np.zeros(count)])
        removed, added = shown.change_to(marks)
        assert not {mark[0] for mark in added.tolist()} & set(had)
        had = {key: had[key] for key in set(had) - set(removed.tolist())} | {m[0]: (*m[1:],) for m in added.tolist()}
        assert set(had.values()) == set(map(tuple, marks.T.tolist()))
