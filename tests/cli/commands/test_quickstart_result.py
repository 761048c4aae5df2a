"""The headless quickstart says how many flights are late and why. pandas checks that this reason gives that number."""

from pathlib import Path

import pandas as pd
import pytest

from streamweave_lab.cli.commands.quickstart import counts
from streamweave_lab.connectors.samples.nycflights import find_table
from streamweave_lab.examples.flights import FlightsConfig, flights_graph

ROWS = 3000
MINUTE = pd.Timedelta("1min")


def printed(folder: Path, settings: str) -> str:
    file = folder / "flights.toml"
    file.write_text(settings)
    graph = flights_graph(paced=False)
    graph.nodes["departures"].limit = ROWS
    return "\n".join(counts(graph.run_to_end(FlightsConfig.load(file, environ={}))))


def left_after_their_hour_closed(lag: int) -> int:
    table = pd.read_csv(find_table(), nrows=2 * ROWS, parse_dates=["time_hour"])
    table["scheduled"] = table["time_hour"] + table["minute"] * MINUTE
    table["left"] = table["scheduled"] + table["dep_delay"].fillna(0) * MINUTE
    table = table.sort_values("left", kind="stable").head(ROWS)
    is_closed = table["scheduled"].cummax() >= table["time_hour"] + (60 + lag) * MINUTE
    return table.loc[is_closed, "dep_delay"].count()  # a cancelled flight has no delay


@pytest.mark.parametrize(("settings", "lag"), [("", 30), ("tune.departures.lag = '2h'", 120)])
def test_the_late_flights_are_explained_by_the_lag_that_the_run_has(tmp_path: Path, settings: str, lag: int) -> None:
    text = printed(tmp_path, settings)
    assert f"; {left_after_their_hour_closed(lag)} flights came too late" in text
    assert f" {lag} min (the lag)" in text


def test_without_late_flights_no_reason_is_given(tmp_path: Path) -> None:
    text = printed(tmp_path, "tune.departures.lag = '24h'")
    assert "; 0 flights came too late" in text
    assert "lag" not in text
