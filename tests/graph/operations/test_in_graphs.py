"""If and else, texts and times in whole runs: with files, settings, shards and bad rows."""

from collections import Counter
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, ParquetFile
from streamweave_lab.errors import ConfigError
from streamweave_lab.graph.fields.settings import bound
from streamweave_lab.state.codec.codec import decode, encode
from tests.graph.operations.samples import on_columns, run_of, stayed_on_columns

a, b, at = sw.col("a"), sw.col("b"), sw.col("at")
BERLIN = ZoneInfo("Europe/Berlin")
NIGHT = [datetime(2024, 10, 26, 20, tzinfo=UTC) + timedelta(minutes=n) for n in range(600)]


def column(run, name="v"):
    return [row[name] for row in run["out"].items]


def test_a_branch_that_is_not_taken_refuses_no_row_and_stays_on_columns():
    table = pa.table({"a": [0, 4, None] * 200, "b": ["7", "x", None] * 200})
    value = sw.when(a != 0).then(2 / a).when(b.cast(int) > 0).then(b.cast(float))
    step = sw.Assign("step", v=value, w=sw.coalesce(a, b.cast(int), -1))
    for given in table.to_pylist(), table:
        run = run_of(sw.Replay("rows", given), step)
        assert (column(run), column(run, "w")) == ([7.0, 0.5, None] * 200, [0, 4, -1] * 200)
    assert stayed_on_columns(run, "step")


def test_an_item_need_not_have_the_fields_of_another_branch():
    assert sw.when(a > 0).then(b * 2).otherwise(0)({"a": 0}) == 0


@pytest.mark.parametrize("price", [2.5, Decimal("2.5")])
def test_a_constant_gets_the_type_of_the_other_branch(price):
    for expression in sw.when(a > 9).then(a * 1.19).otherwise(0), a.clip(3), a.clip(0, 0.5):
        assert type(expression({"a": price})) is type(price)


@pytest.mark.parametrize(
    ("branch", "kind"),
    [
        *((each, float) for each in (a - b, a / b, a - b.cast(int) / 2, a * (b.cast(int) * 0.5), a + a.sqrt())),
        *((each, Decimal) for each in (a / 2, a * 0.5, a / b.cast(int), sw.coalesce(a, 0.5) * 2)),
    ],
    ids=str,
)
def test_a_constant_gets_the_type_that_a_calculation_with_a_decimal_has(branch, kind):
    guarded = sw.when(b != 0).then(branch).otherwise(0)
    rows = [{"a": Decimal("2.5"), "b": 2.0}, {"a": Decimal("2.5"), "b": 0.0}]
    assert [type(guarded(row)) for row in rows] == [kind, kind]
    assert type(branch.clip(100)(rows[0])) is kind


def test_a_file_whose_first_rows_all_take_the_whole_constant_still_holds_floats(tmp_path):
    rows = sw.Replay("rows", [{"a": -1.5}] * 3000 + [{"a": 0.25}])
    step = sw.Assign("step", v=sw.when(a > 0).then(a).otherwise(0))
    sw.Graph("g", rows >> step >> ParquetFile("out", tmp_path / "out.parquet")).run_to_end()
    assert sum(pq.read_table(tmp_path / "out.parquet")["v"].to_pylist()) == 0.25


@pytest.mark.parametrize(
    ("expression", "good", "bad", "remedy"),
    [
        (a.str.to_date("%d.%m.%Y"), "01.03.2024", "31.02.2024", "strict=False"),
        (a.str.split("-").list.get(1), "a-b", "a", "null_on_oob=True"),
        (a.dt.hour(), "2024-03-01 12:00", "noon", ".str.to_datetime("),
        (a.dt.replace_time_zone(BERLIN), datetime(2024, 1, 1), datetime(2024, 10, 27, 2), "ambiguous="),
        (a.dt.replace_time_zone(BERLIN), datetime(2024, 1, 1), datetime(2024, 3, 31, 2), "non_existent="),
        (a.str.len_chars(), None, 7, ".cast(str)"),
        (a.clip(0), None, "7", ".cast(float)"),
        (a.sqrt(), None, "7", ".cast(float)"),
    ],
    ids=str,
)
def test_a_bad_row_leaves_by_error_alone_with_the_expression_and_a_remedy(expression, good, bad, remedy):
    step = sw.Assign("step", v=expression)
    rows = sw.Replay("rows", pa.table({"a": [good] * 300 + [bad] + [good] * 300}))
    run = sw.Graph("g", rows >> step >> sw.Count("out"), step.error >> sw.Collect("bad")).run_to_end()
    (failure,) = run["bad"].items
    assert run["out"].count == 600
    assert repr(expression) in str(failure.error)
    assert remedy in str(failure.error)


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        (sw.col("zip").str.slice(0, 2), ["10", "20", None]),
        (sw.col("zip").str.slice(0, a), ["1011", "20095", None]),
        (a.sqrt(), [2.0, 3.0, None]),
        (a.clip(5), [5, 9, None]),
        (at.dt.hour(), [23, 7, None]),
        (sw.col("day").str.to_date("%Y%m%d"), [date(2024, 3, 1), date(2024, 3, 2), None]),
        (sw.when("b").then(a).otherwise(0), [4, 0, 0]),
        (sw.when("b").then(sw.col("zip")).otherwise("none"), ["10115", "none", "none"]),
        (sw.coalesce("a", -1), [4, 9, -1]),
    ],
    ids=str,
)
def test_the_cells_of_a_csv_file_without_types_are_read_as_the_operation_needs(tmp_path, expression, expected):
    lines = "1,10115,4,yes,2024-03-01T23:00+02:00,20240301\n2,20095,9,no,2024-03-02T07:00+02:00,20240302\n3,,,,,\n"
    (file := tmp_path / "in.csv").write_text("id,zip,a,b,at,day\n" + lines)
    assert run_of(CSV("rows", file), sw.Map("step", expression))["out"].items == expected
    assert column(run_of(CSV("rows", file), sw.Assign("step", v=expression))) == expected


@pytest.mark.parametrize("zone", [ZoneInfo("Asia/Kolkata"), BERLIN])
def test_a_time_in_a_large_csv_file_has_the_hour_of_its_own_offset(tmp_path, zone):
    times = [each.astimezone(zone) for each in NIGHT for _ in range(20)]
    (file := tmp_path / "in.csv").write_text("at\n" + "".join(f"{each.isoformat()}\n" for each in times))
    window = sw.Window("window", {"n": sw.count()}, sw.Tumbling("1h"), key="v")
    run = run_of(CSV("rows", file, time="at"), sw.Assign("step", v=at.dt.hour()) >> window)
    assert sum((Counter({row["v"]: row["n"]}) for row in run["out"].items), Counter()) == Counter(t.hour for t in times)
    assert zone is BERLIN or stayed_on_columns(run, "step")


@pytest.mark.parametrize("given", [pa.Table.to_pylist, pa.table, pa.Table.to_pandas, pl.from_arrow])
def test_a_later_node_finds_the_midnight_before_the_hour_that_the_clocks_repeat(given):
    rows = sw.Replay("rows", given(pa.table({"at": NIGHT})), time="at")
    local = sw.Assign("local", a=at.dt.convert_time_zone("Europe/Berlin"))
    window = sw.Window("window", sw.count(), sw.Tumbling("1h"), key=a.dt.truncate("1d").dt.strftime("%d %R %Z"))
    assert {each.key for each in run_of(rows, local >> window)["out"].items} == {"26 00:00 CEST", "27 00:00 CEST"}


def test_a_time_in_that_hour_keeps_its_zone_in_stored_state_and_its_instant_in_other_libraries():
    instant = datetime(2024, 10, 27, 1, 30, tzinfo=UTC)
    row = decode(encode({"a": a.dt.convert_time_zone("Europe/Berlin")({"a": instant})}))
    assert a.dt.truncate("1d")(row).isoformat() == "2024-10-27T00:00:00+02:00"
    for table in pa.Table.from_pylist([row]), pa.table(pd.DataFrame([row])), pl.DataFrame([row]).to_arrow():
        assert table["a"][0].as_py().timestamp() == instant.timestamp()
    assert pl.Series([row["a"]])[0].timestamp() == instant.timestamp()


def test_settings_work_as_arguments_and_an_unfit_value_is_refused():
    value = sw.when(a.str.contains(sw.setting("pattern", "^x"))).then(b.clip(0, sw.setting("most", 5))).otherwise(-1)
    table = pa.table({"a": ["xy", "yx"] * 300, "b": [9] * 600})
    run = run_of(sw.Replay("rows", table), sw.Assign("step", v=value))
    assert column(run) == [5, -1] * 300
    assert stayed_on_columns(run, "step")
    first = bound(value, {"pattern": "^x", "most": 5})
    assert on_columns(bound(first, {"pattern": "x$", "most": 7}), table) == [-1, 7] * 300
    with pytest.raises(ConfigError, match=r"pattern: .*no regular expression"):
        bound(first, {"pattern": "(", "most": 7})


@pytest.mark.parametrize(
    ("written", "options"),
    [
        ("%d/%m/%Y %H:%M:%S", {"time": "at", "date_format": "%d/%m/%Y %H:%M:%S", "zone": "Asia/Tokyo"}),
        ("%d/%b/%Y:%H:%M %z", {"time": "at", "date_format": "%d/%b/%Y:%H:%M %z"}),
        ("%Y-%m-%dT%H:%M:%S.%f%z", {"time": "at"}),
        ("[%Y%m%dT%H%M]", {"time": at.str.slice(1, 13), "zone": "Asia/Tokyo"}),
        ("%H%M %d.%m.%Y", {"time": at.str.to_datetime("%H%M %d.%m.%Y", time_zone="Asia/Tokyo")}),
    ],
)
def test_set_time_reads_texts_on_columns_and_refuses_only_the_wrong_ones(written, options):
    texts = [each.astimezone(ZoneInfo("Asia/Tokyo")).strftime(written) for each in NIGHT]
    for wrong in [texts[-1].replace("27", "32"), None], []:
        step = sw.SetTime("step", **options)
        path = sw.Replay("rows", pa.table({"at": texts + wrong})) >> step
        window = sw.Window("window", {"n": sw.count()}, sw.Tumbling("1h"))
        run = sw.Graph("g", path >> window >> sw.Collect("out"), step.error >> sw.Count("bad")).run_to_end()
        assert (column(run, "start"), column(run, "n"), run["bad"].count) == (NIGHT[::60], [60] * 10, len(wrong))
    assert stayed_on_columns(run, "step")


def test_lists_and_durations_are_calculated_on_rows():
    assert column(run_of(sw.Replay("rows", pa.table({"a": ["x,y"]})), sw.Assign("step", v=a.str.split(",")))) == [
        ["x", "y"]
    ]
    assert [a.dt.total_seconds()({"a": timedelta(seconds=each)}) for each in (1.5, -1.5)] == [1, -1]


def test_a_long_chain_of_choices_calculates_each_step_once():
    level, name = a, sw.when(a == 0).then("0")
    for _ in range(40):
        level = (level + 1).clip(0, 100)
    for number in range(1, 300):
        name = name.when(a == number).then(str(number))
    for expression, expected in (level, [41, 100]), (name, ["1", "299"]):
        assert on_columns(expression, pa.table({"a": [1, 299]})) == [expression({"a": n}) for n in (1, 299)] == expected


@pytest.mark.parametrize(
    "time", [(a + " " + b).str.to_datetime("%d/%m/%Y %H%M"), at.str.to_datetime("%Y%m%d%H%M")], ids=["joined", "digits"]
)
def test_a_csv_file_keeps_the_texts_from_which_its_event_time_is_read(tmp_path, time):
    (file := tmp_path / "in.csv").write_text("a,b,at,zip\n01/03/2024,0930,202403010930,10115\n")
    window = sw.Window("window", {"v": sw.max(sw.col("zip").str.slice(0, 2))}, sw.Tumbling("1min"))
    run = run_of(CSV("rows", file, time=time, zone="UTC", types={"a": str, "zip": str}), window)
    assert (column(run, "start"), column(run)) == ([datetime(2024, 3, 1, 9, 30, tzinfo=UTC)], ["10"])


def test_offsets_that_split_a_day_get_a_warning_whose_advice_works(tmp_path):
    (tmp_path / "a.csv").write_text("at\n" + "2024-10-27T01:00+02:00\n" * 300 + "2024-10-27T05:00+01:00\n" * 300)

    def days(at):
        path = sw.connectors.CSV("rows", tmp_path / "a.csv") >> sw.Assign("more", day=at.dt.truncate("1d"))
        return {row["day"] for row in sw.Graph("g", path >> sw.Collect("out")).run_to_end()["out"].items}

    with pytest.warns(RuntimeWarning, match="one day two starts.*convert_time_zone"):
        assert len(days(sw.col("at"))) == 2
    assert len(days(sw.col("at").dt.convert_time_zone("Europe/Berlin"))) == 1
