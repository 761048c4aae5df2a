"""The quickstart's job over all flights, against one pass over the same rows that somebody would write by hand.

Both read the same compressed table. For each airline: the mean delay by the hour of the scheduled departure, with 30
minutes of lag and late rows counted apart, and the mean so far; cancelled flights are counted.
"""

from __future__ import annotations

import asyncio
import csv
import io
import zipfile
from datetime import datetime
from importlib import import_module
from math import inf
from typing import NamedTuple

from streamweave_lab.connectors import NYCFlights
from streamweave_lab.examples.flights import FlightsConfig, flights_graph

LAG = 30 * 60


class Found(NamedTuple):
    """What both must agree on."""

    airline_hours: int
    late: int
    cancelled: int
    mean_delay_of_ev: float


OF_THE_YEAR = Found(airline_hours=58206, late=29690, cancelled=8255, mean_delay_of_ev=19.95539)


def graph(limit: int | None = None) -> Found:
    """The graph of the quickstart, all metrics on, over all flights or the first ones."""
    drawn = flights_graph(paced=False)
    drawn.nodes["departures"].limit = limit

    async def work() -> Found:
        run = drawn.start(FlightsConfig())
        await run.done()
        board = run.status().node("board")
        mean = round(run["year"].items["EV"].mean_delay, 6)
        return Found(board.items_in["in"], run["too_late"].count, len(run["cancelled"].items), mean)

    return asyncio.run(work())


def by_hand() -> Found:
    """One loop over rows that were sorted once."""
    hours: dict[str, float] = {}
    rows: list[tuple[float, float, str | None, int]] = []
    cancelled = 0
    find_table = import_module(NYCFlights.__module__).find_table  # other commits have it in another module
    with zipfile.ZipFile(find_table()) as archive, archive.open("flights.csv") as file:
        table = csv.reader(io.TextIOWrapper(file))
        next(table)
        for row in table:
            hour = hours.get(row[18])
            if hour is None:
                hour = hours[row[18]] = datetime.fromisoformat(row[18]).timestamp()
            scheduled = hour + 60 * int(row[17])
            if row[3] == "NA":
                cancelled += 1
                rows.append((scheduled, scheduled, None, 0))
            else:
                delay = int(row[5])
                rows.append((scheduled + 60 * delay, scheduled, row[9], delay))
    rows.sort(key=lambda row: row[0])
    newest, late = -inf, 0
    windows: dict[tuple[str, float], tuple[int, int]] = {}
    year: dict[str, tuple[int, int]] = {}
    for _, scheduled, carrier, delay in rows:
        newest = max(newest, scheduled)
        if carrier is None:
            continue
        number, total = year.get(carrier, (0, 0))
        year[carrier] = number + 1, total + delay
        hour = scheduled // 3600
        if (hour + 1) * 3600 <= newest - LAG:
            late += 1
        else:
            number, total = windows.get((carrier, hour), (0, 0))
            windows[carrier, hour] = number + 1, total + delay
    board = [(carrier, hour * 3600, number, total / number) for (carrier, hour), (number, total) in windows.items()]
    number, total = year["EV"]
    return Found(len(board), late, cancelled, round(total / number, 6))
