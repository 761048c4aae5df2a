"""The colours of lines can be told apart, also by colour-blind people, and do not look like trouble."""

import re
from colorsys import rgb_to_hsv
from itertools import combinations
from math import dist
from pathlib import Path

import numpy as np
import pytest

from streamweave_lab.jupyter.charts.canvas import COLOURS

# Machado, Oliveira and Fernandes (2009), at full severity, for linear RGB.
SIGHTS = {
    "usual": np.eye(3),
    "protanopia": [[0.1523, 1.0526, -0.2049], [0.1145, 0.7863, 0.0992], [-0.0039, -0.0481, 1.0520]],
    "deuteranopia": [[0.3673, 0.8606, -0.2280], [0.2801, 0.6725, 0.0474], [-0.0118, 0.0429, 0.9689]],
    "tritanopia": [[1.2555, -0.0767, -0.1788], [-0.0784, 0.9308, 0.1476], [0.0047, 0.6914, 0.3039]],
}
TO_CONES = [[0.4122, 0.5363, 0.0514], [0.2119, 0.6807, 0.1074], [0.0883, 0.2817, 0.6300]]
TO_OKLAB = [[0.2105, 0.7936, -0.0041], [1.9780, -2.4286, 0.4506], [0.0259, 0.7828, -0.8087]]
NOTICEABLE = 0.02
"""The least distance in Oklab that people see."""


def rgb(colour):
    return np.array([*bytes.fromhex(colour[1:])]) / 255


def as_seen(colour, sight):
    shares = rgb(colour)
    linear = np.where(shares <= 0.04045, shares / 12.92, ((shares + 0.055) / 1.055) ** 2.4)
    return TO_OKLAB @ np.cbrt(TO_CONES @ np.clip(SIGHTS[sight] @ linear, 0, 1))


@pytest.mark.parametrize("sight", SIGHTS)
def test_the_first_eight_colours_differ_clearly(sight):
    seen = [as_seen(colour, sight) for colour in COLOURS[:8]]
    assert min(dist(*pair) for pair in combinations(seen, 2)) > 4 * NOTICEABLE


def test_no_colour_is_orange_or_red():
    assert [colour for colour in COLOURS if not 50 < 360 * rgb_to_hsv(*rgb(colour))[0] < 330] == []


def test_the_console_has_the_same_colours():
    source = (Path(__file__).parents[3] / "frontend/src/shared/lines.ts").read_text(encoding="utf-8")
    assert re.findall(r"#\w{6}", source) == [*COLOURS[:8]]
