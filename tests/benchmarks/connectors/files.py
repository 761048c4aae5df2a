"""Files through a whole run (`source >> Count`), against plain loops that only count. All times are processor time.

The CSV baseline is `for row in csv.DictReader(file)`. It converts nothing, also where the source has `types=`.
The JSON baseline calls one `msgspec.json.Decoder` on each line of a file that is opened as bytes.
"""

from __future__ import annotations

import csv
import gc
import random
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from time import process_time
from typing import Any, TypedDict, get_type_hints

import msgspec
import pydantic

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, JSONLines
from tests.benchmarks.report import Result, alone, answer, median, sized, told

ROWS = sized(300_000, quick=100_000)
GROUP = f"Files of {ROWS:,} rows and 8 columns: speed of a whole run / speed of a plain loop"


@dataclass
class Flight:
    id: int
    time: float
    carrier: str
    origin: str
    tailnum: str
    delay: int | None
    distance: int
    price: float


FlightStruct = msgspec.defstruct("FlightStruct", list(Flight.__annotations__.items()), module=__name__)
FlightDict = TypedDict("FlightDict", get_type_hints(Flight))
FlightModel = pydantic.create_model(
    "FlightModel", **{name: (kind, ...) for name, kind in get_type_hints(Flight).items()}
)


def flights(count: int) -> Iterator[dict[str, Any]]:
    """Yield made-up flights; 3 % have no delay."""
    chance = random.Random(1)
    for n in range(count):
        texts = chance.choice(["UA", "AA", "B6"]), chance.choice(["EWR", "JFK"]), f"N{chance.randrange(99999)}"
        delay = None if chance.random() < 0.03 else chance.randrange(-20, 300)
        yield vars(Flight(n, 1.7e9 + n / 4, *texts, delay, chance.randrange(5000), chance.randrange(99999) / 100))


def write_csv(path: Path, rows: list[dict[str, Any]], quoting: Any = csv.QUOTE_MINIMAL) -> None:
    """Write rows as Python's csv module does, with CRLF."""
    with path.open("w", newline="") as file:
        csv.writer(file, quoting=quoting).writerows([list(rows[0]), *(row.values() for row in rows)])


def counted(source: sw.Source[Any]) -> int:
    """Run the source to its end, and return the number of items."""
    return sw.Graph("files", source >> sw.Count("count")).run_to_end()["count"].count


def _dict_reader(path: Path) -> int:
    count = 0
    with path.open(newline="") as file:
        for _ in csv.DictReader(file):
            count += 1
    return count


def _msgspec_loop(path: Path) -> int:
    count, decode = 0, msgspec.json.Decoder().decode
    with path.open("rb") as file:
        for line in file:
            decode(line)
            count += 1
    return count


CASES: dict[str, tuple[str, Any, float | None]] = {
    "CSV as text / DictReader": ("plain.csv", None, 1),
    "CSV as text, texts in quotes / DictReader": ("quoted.csv", None, 1),
    "CSV as Structs / DictReader": ("plain.csv", FlightStruct, 2),
    "CSV as dataclasses / DictReader": ("plain.csv", Flight, 2),
    "CSV with types='guess' / DictReader": ("plain.csv", "guess", 2),
    "CSV as TypedDicts / DictReader": ("plain.csv", FlightDict, 2),
    "CSV as pydantic models / DictReader": ("plain.csv", FlightModel, None),
    "CSV as Structs, texts in quotes / DictReader": ("quoted.csv", FlightStruct, None),
    "JSONLines / msgspec": ("rows.jsonl", None, 0.8),
    "JSONLines as Structs / msgspec without types": ("rows.jsonl", FlightStruct, None),
}


def _seconds(count: Callable[[Any], int], what: Any) -> float:
    gc.collect()
    began = process_time()
    assert count(what) == ROWS
    return process_time() - began


def measured(folder: Path, rounds: int) -> dict[str, float]:
    """Return the median ratio of each case. Source and baseline take turns, so that both meet the same noise."""
    rows = list(flights(ROWS))
    write_csv(folder / "plain.csv", rows)
    write_csv(folder / "quoted.csv", rows, csv.QUOTE_NONNUMERIC)
    (folder / "rows.jsonl").write_bytes(msgspec.json.Encoder().encode_lines(rows))
    del rows
    ratios: dict[str, list[float]] = {name: [] for name in CASES}
    for _ in range(rounds):
        for name, (file, types, _) in CASES.items():
            source, baseline = (CSV, _dict_reader) if file.endswith(".csv") else (JSONLines, _msgspec_loop)
            path = folder / file
            ratios[name].append(_seconds(baseline, path) / _seconds(counted, source("rows", path, types=types)))
    return {name: median(each) for name, each in ratios.items()}


def measure(rounds: int) -> list[Result]:
    """Measure all cases in a process of their own."""
    told("files")
    ratios = alone("files", rounds)
    return [Result(GROUP, name, ratio, "×", CASES[name][2], at_least=True) for name, ratio in ratios.items()]


if __name__ == "__main__":
    with TemporaryDirectory() as scratch:
        answer(measured(Path(scratch), int(sys.argv[1])))
