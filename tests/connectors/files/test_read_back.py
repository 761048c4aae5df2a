"""What a sink writes from a class is read back with that class, in every format."""

import dataclasses
import json
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from pathlib import Path
from typing import Any, Literal, NamedTuple, NotRequired
from uuid import UUID

import msgspec
import pyarrow as pa
import pydantic
import pytest
from typing_extensions import TypedDict

from streamweave_lab.connectors import Arrow, ArrowFile, JSONArray, JSONLines, JSONLinesFile, Parquet, ParquetFile
from streamweave_lab.testing import Drive


class Colour(Enum):
    RED = "red"
    BLUE = "blue"


class Rate(Enum):
    LOW = 0.5
    HIGH = 2.0


class Point(NamedTuple):
    x: int
    y: float


@dataclasses.dataclass
class Part:
    counts: dict[str, int]
    data: bytes
    parts: list["Part"] | None = None


class Note(pydantic.BaseModel):
    data: bytes
    at: date


ID = UUID(int=7)
VALUES = [
    (dict[str, int], [{"a": 1}, {}, {"b": 2, "c": 3}]),
    (dict[int, str], [{1: "a"}, {2: "b"}]),
    (dict[str, int | None], [{}, {"a": None, "b": 1}, {"c": 2}]),
    (dict[str, list[int]], [{"a": [1], "b": []}, {"a": [2]}, {}]),
    (dict[str, dict[str, Decimal]], [{"a": {"b": Decimal("1.5")}}, {"c": {}}]),
    (dict[str, datetime], [{}, {"a": datetime(2024, 1, 2)}, {"b": datetime(2024, 1, 3)}]),
    (dict[str, Point], [{"a": Point(1, 2.5)}, {"b": Point(2, 3.0)}]),
    (dict[str, int | str], [{"a": 1, "b": "x"}]),
    (dict[str, Any], [{"a": 1, "b": [1.5]}]),
    (list[dict[str, float]], [[{"a": 1.5}, {}], []]),
    (tuple[int, ...], [(), (1, 2)]),
    (tuple[float, int], [(1.5, 2)]),
    (set[str], [set(), {"a", "b"}]),
    (frozenset[Colour], [frozenset(Colour)]),
    (Point, [Point(1, 2.5)]),
    (Part, [Part({"a": 1}, b"abcd", [Part({"b": 2}, b"")])]),
    (Note, [Note(data=b"abcd", at=date(2024, 1, 2))]),
    (Colour, list(Colour)),
    (Rate, list(Rate)),
    (Literal["a", "b"], ["a", "b"]),
    (Decimal, [Decimal("12345678901234567890.123456789012345678"), Decimal("-0.10")]),
    (UUID, [ID]),
    (Path, [Path("a/b")]),
    (date, [date.min, date.max]),
    (time, [time(1, 2, 3, 4)]),
    (datetime, [datetime.min, datetime.max]),
    (datetime, [datetime(2024, 1, 2, 3, 4, 5, 6, UTC)]),
    (timedelta, [timedelta(0), timedelta(-1, 5, 6), timedelta(365), timedelta(-800, 1)]),
    (bytes, [b"abcd", b"hello", b"", "é".encode()]),
    (int, [2**63 - 1, -(2**63)]),
    (float, [0.1, float("inf"), 1e308]),
    (str, ["null", "1", "\n\u2028"]),
    (bool, [True, False]),
]
CLASSES = {
    "dataclass": lambda kind: dataclasses.make_dataclass("Row", [("value", kind)]),
    "TypedDict": lambda kind: TypedDict("Row", {"value": kind}),
    "Struct": lambda kind: msgspec.defstruct("Row", [("value", kind)]),
    "model": lambda kind: pydantic.create_model("Row", value=(kind, ...)),
    "strict model": lambda kind: pydantic.create_model("Row", value=(kind, ...), __config__={"strict": True}),
}


@pytest.fixture(params=[Parquet, Arrow, JSONLines, JSONArray], ids=lambda kind: kind.__name__)
def read_back(request, polled, tmp_path):
    def read_back(types, items):
        path, source = tmp_path / f"rows{len(list(tmp_path.iterdir()))}", request.param
        sink = {Parquet: ParquetFile, Arrow: ArrowFile}.get(source)
        written = Drive(sink("rows", path, types) if sink else JSONLinesFile("rows", path)).batch(items).finish()
        assert not written.failures
        if source is JSONArray:
            path.write_bytes(b"[%b]" % b",".join(path.read_bytes().splitlines()))
        drive = polled(source("rows", path, types=types))
        got = drive.to_end()
        assert not drive.failures
        return got

    return read_back


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("family", CLASSES)
def test_each_kind_of_field_is_read_back(read_back, family):
    for kind, values in VALUES:
        if (family, kind) == ("Struct", Rate):  # msgspec has no Enum of floats
            continue
        types = CLASSES[family](kind | None)
        items = [types(value=value) for value in (None, *values)]
        assert read_back(types, items) == items, kind


class Camel(msgspec.Struct, rename="camel"):
    order_id: int = 0
    unit_price: float | msgspec.UnsetType = msgspec.UNSET


class Listed(msgspec.Struct, array_like=True):
    camel: Camel
    data: bytes


class Aliased(pydantic.BaseModel):
    order_id: int = pydantic.Field(0, alias="orderId")


@pytest.mark.parametrize("item", [Camel(1), Camel(1, 2.5), Listed(Camel(1), b"\xff\0"), Aliased(orderId=1)], ids=repr)
def test_a_field_with_another_name_in_files_is_read_back(read_back, item):
    assert read_back(type(item), [item] * 2) == [item] * 2


class Sparse(TypedDict):
    n: int
    note: NotRequired[str]


def test_a_key_that_is_not_required_stays_away(read_back):
    items = [{"n": 1, "note": "a"}, {"n": 2}]
    assert read_back(Sparse, items) == items


def test_other_names_and_base64_from_other_programs_are_read(polled, tmp_path):
    (path := tmp_path / "rows").write_text(json.dumps([{"orderId": 1, "order_id": 2}, "/wA="]) + "\n")
    assert polled(JSONLines("rows", path, types=Listed)).to_end() == [Listed(Camel(1), b"\xff\0")]


def test_a_checkpoint_that_left_the_type_of_a_map_open_is_resumed(tmp_path):
    before = Drive(ParquetFile("rows", tmp_path / "rows", {"value": pa.null()})).batch([{"value": {"a": [1]}}])
    state = before.node.snapshot()
    before.node.closed()
    after = Drive(ParquetFile("rows", tmp_path / "rows", {"value": dict[str, list[int]]}))
    after.node.restore(state)
    assert not after.batch([{"value": {"a": [2]}}]).finish().failures
