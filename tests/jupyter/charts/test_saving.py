"""A chart as an HTML file."""

from pathlib import Path

import pytest
from bokeh.embed import file_html
from pydantic import SecretStr

import streamweave_lab as sw
from tests.jupyter.charts.page import Page, holding
from tests.jupyter.charts.test_live import Fed
from tests.jupyter.tables.test_sink_widget import on_a_loop


def test_a_saved_chart_has_its_values_but_no_secret_and_nothing_that_is_redacted(tmp_path: Path) -> None:
    class Settings(sw.Config):
        pin: SecretStr = SecretStr("987654")

    rows = [{"card": "card-1", "note": "pin 987654", "v": 987654}, {"card": "card-2", "note": "<u>x", "v": 12.75}]
    node = holding(rows, sw.Latest("t", key="card"), Settings(), redact=lambda _, row: row | {"card": ""})
    page = node.plot("note", "v").save(tmp_path / "chart.html").read_text(encoding="utf-8")
    body = page[page.rindex("<body") :]
    assert '"12.75"' in body
    assert "Left out: 1 value" in body
    assert not [text for text in ("card-", "987654", "<u>") if text in body]


def test_a_figure_that_bokeh_saves_says_how_to_save_the_chart_and_a_live_one_does_not_change() -> None:
    page = Page(holding([1, 2]).plot()).look()
    assert "write chart.save" in file_html(page.chart.figure)
    assert len(page.look().said) == 1


@on_a_loop
async def test_a_chart_that_cannot_be_drawn_or_a_name_that_is_not_html_writes_no_file(tmp_path: Path) -> None:
    fed = Fed()
    chart = fed.run["t"].plot(y="tmep")
    await fed.give({"temp": 1})
    with pytest.raises(ValueError, match=r"cannot be saved.*did you mean 'temp'"):
        chart.save(tmp_path / "chart.html")
    with pytest.raises(ValueError, match=r"must end in \.html"):
        chart.save(tmp_path / "chart.png")
    assert not [*tmp_path.iterdir()]  # noqa: ASYNC240 - nothing else waits for this loop
    await fed.run.stop()
