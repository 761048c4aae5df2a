from __future__ import annotations

import re
from importlib.resources import files
from pathlib import Path

import pytest

from streamweave_lab.ops.metrics.otel import LAST_SECONDS
from streamweave_lab.ops.metrics.series_limit import FOLDED, PORTS, VARIABLE
from streamweave_lab.status.metrics import FAMILIES, Family
from tests.messages import mentions

REFERENCE = Path(__file__).parents[3] / "docs/reference"
PAGE = (REFERENCE / "metrics.md").read_text()
ALERTS = (REFERENCE / "alerts.md").read_text()
RULES = (files("streamweave_lab.ops") / "alerts" / "streamweave.rules.yml").read_text()
SUFFIX = {"counter": "_total", "info": "_info"}


@pytest.mark.parametrize("family", [*FAMILIES, FOLDED], ids=lambda family: str(family.name))
def test_the_page_describes_every_family_as_it_is(family: Family) -> None:
    name = family.metric + SUFFIX.get(family.kind, "")
    otel = f"`{family.instrument}` {family.unit}".strip()
    labels = ", ".join(family.labels) or "–"
    assert f"| `{name}` | {family.kind} | {labels} | {otel} | {family.what} |" in PAGE


def test_the_page_has_no_family_that_is_gone() -> None:
    assert len(re.findall(r"^\| `streamweave_", PAGE, re.MULTILINE)) == len(FAMILIES) + 1


def test_the_page_has_every_alert_and_no_other() -> None:
    assert re.findall(r"^\| (Streamweave\w+) \|", ALERTS, re.MULTILINE) == re.findall(r"- alert: (\w+)", RULES)


def test_the_page_has_the_limits_as_they_are() -> None:
    assert mentions(PAGE, "at most so many ports in the metrics", ports=PORTS, variable=VARIABLE)
    assert mentions(" ".join(PAGE.split()), "how long the last push may take", last_seconds=f"{LAST_SECONDS:g}")
