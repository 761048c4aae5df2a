from __future__ import annotations

import re
from importlib.resources import files
from pathlib import Path

from streamweave_lab.ops.metrics.otel import LAST_SECONDS
from streamweave_lab.ops.metrics.series_limit import FOLDED, PORTS, VARIABLE
from streamweave_lab.status.metrics import FAMILIES
from tests.messages import mentions

REFERENCE = Path(__file__).parents[3] / "docs/reference"
PAGE = (REFERENCE / "metrics.md").read_text()
ALERTS = (REFERENCE / "alerts.md").read_text()
RULES = (files("streamweave_lab.ops") / "alerts" / "streamweave.rules.yml").read_text()


def test_the_page_names_only_metrics_that_exist() -> None:
    named = {re.sub(r"_(total|info|bucket)$", "", name) for name in re.findall(r"\bstreamweave_(?!lab)\w+", PAGE)}
    assert named
    assert named <= {family.metric for family in (*FAMILIES, FOLDED)}


def test_the_page_has_every_alert_and_no_other() -> None:
    assert re.findall(r"^\| (Streamweave\w+) \|", ALERTS, re.MULTILINE) == re.findall(r"- alert: (\w+)", RULES)


def test_the_page_has_the_limits_as_they_are() -> None:
    assert mentions(PAGE, "at most so many ports in the metrics", ports=PORTS, variable=VARIABLE)
    assert mentions(" ".join(PAGE.split()), "how long the last push may take", last_seconds=f"{LAST_SECONDS:g}")
