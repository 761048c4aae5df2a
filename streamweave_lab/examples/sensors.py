"""A table of made-up sensor readings, for the README and the lessons."""

from __future__ import annotations

import math
from datetime import datetime, timedelta
from random import Random
from typing import TYPE_CHECKING, Any

from streamweave_lab.helpers.extras import needing

if TYPE_CHECKING:
    import pandas as pd

_START = datetime.fromisoformat("2024-06-01 06:00")
_DOOR_OPEN = [(1.0, 10), (3.6, 5), (6.5, 20), (12.7, 12), (15.2, 6)]
"""When the fridge is opened, in hours after the start, and for how many minutes."""
_FAULT = -999.0


def sensor_readings() -> pd.DataFrame:
    """Return the `sensor_rows` as a DataFrame, with the columns `at`, `sensor` and `temp`. A missing value is NaN.

    Raises: MissingExtraError if pandas is not installed.
    """
    with needing("sensor_readings", "pandas"):
        import pandas as pd

    return pd.DataFrame(sensor_rows())


def sensor_rows() -> list[dict[str, Any]]:
    """Return a day of temperatures from three sensors, as dicts with `at`, `sensor` and `temp`. It never changes.

    Each sensor reports every 30 seconds, in UTC without a zone. The rows are in the order of their arrival, which
    takes up to a minute. About 2 in 100 temperatures are None, and 1 in 100 is -999, which stands for a fault.
    """
    random = Random(3)  # noqa: S311 - made-up data, the same each time
    arrivals = []
    for second in range(0, 24 * 3600, 30):
        for sensor, temp in _temperatures(second / 3600).items():
            measured = round(random.gauss(temp, 0.4), 1)
            [reported] = random.choices([measured, None, _FAULT], weights=[97, 2, 1])
            arrives_at = second + random.uniform(0, 60)
            arrivals.append((arrives_at, _START + timedelta(seconds=second), sensor, reported))
    return [{"at": at, "sensor": sensor, "temp": temp} for _arrives_at, at, sensor, temp in sorted(arrivals)]


def _temperatures(hour: float) -> dict[str, float]:
    """Return the true temperature at each sensor, `hour` hours after the start."""
    sun = math.sin((hour - 2) * math.pi / 12)
    clouds = math.sin(hour * 3.1) * math.sin(hour * 1.3)
    door = sum(_warmth((hour - opened) * 60, minutes) for opened, minutes in _DOOR_OPEN)
    return {"fridge": 4 + door, "garden": 19 + 8 * sun + 1.5 * clouds, "office": 21 + 1.5 * sun}


def _warmth(since: float, minutes: float) -> float:
    """Return the degrees that the fridge has gained, `since` minutes after its door was opened for `minutes`."""
    if since < 0:
        return 0.0
    # It warms towards 9 degrees more with a time constant of 5 minutes, and cools with one of 4 minutes.
    gained_while_open = 9 * (1 - math.exp(-min(since, minutes) / 5))
    share_left_after_closing = math.exp(-max(since - minutes, 0) / 4)
    return gained_while_open * share_left_after_closing
