"""The file sinks write to a real S3 server, and touch only what is their own."""

import gzip
import io
import json
from contextlib import closing
from datetime import UTC, date, datetime
from random import Random
from uuid import uuid4

import fsspec
import polars as pl
import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.errors import RunFailedError, StateError
from tests.connectors.lakes.outputs import DeltaOutput, IcebergOutput, Objects
from tests.systems.lakes.job import Steady
from tests.systems.lakes.scene import drained, job, short_pauses  # noqa: F401 - a fixture
from tests.systems.mqtt.runs import events, running, wait_in
from tests.systems.servers.seaweed import S3Relay, SeaweedProcess
from tests.waiting import wait_until

pytestmark = [pytest.mark.filterwarnings("ignore:run '.*:RuntimeWarning"), pytest.mark.usefixtures("short_pauses")]
SUFFIXES = [*Objects.KINDS]
SCANS = {"jsonl": pl.scan_ndjson, "csv": pl.scan_csv, "parquet": pl.scan_parquet, "arrow": pl.scan_ipc}
REFUSALS = (RunFailedError, FileExistsError, StateError)


def rows(*span):
    return [{"id": number, "day": number % 2} for number in range(*span)]


class Folder:
    """A new folder on the server."""

    def __init__(self, s3):
        self.s3, self.url = s3, s3.new_url()

    def at(self, name):
        return {"Bucket": "bucket", "Key": f"{self.url}/{name}".removeprefix("s3://bucket/")}

    def sink(self, name, suffix=None, **options):
        kind = Objects.KINDS[suffix or name.split(".")[1]]
        return kind("out", f"{self.url}/{name}", **{"storage_options": self.s3.options} | options)

    def write(self, name, items, suffix=None, **options):
        return sw.Graph("g", sw.Replay("in", items) >> self.sink(name, suffix, **options)).run_to_end()

    def visible(self):
        return [name for name in self.s3.keys(self.url) if not name.startswith(".")]

    def get(self, name):
        with closing(self.s3.client.get_object(**self.at(name))["Body"]) as body:
            return body.read()

    def put(self, name, content=b"not ours"):
        self.s3.client.put_object(**self.at(name), Body=content)

    def scan(self, name, suffix="parquet", **options):
        found = SCANS[suffix](f"{self.url}/{name}", storage_options=self.s3.delta_options, **options)
        return found.sort("id").collect().to_dicts()

    def ids(self, suffix):
        contents = filter(None, map(self.get, self.visible()))
        return sorted(n for each in contents for n in Objects.READERS[suffix](io.BytesIO(each))["id"])


@pytest.fixture
def folder(s3):
    return Folder(s3)


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("suffix", SUFFIXES)
def test_a_file_has_the_name_that_was_given_and_the_mode_decides_about_a_second_run(folder, suffix):
    folder.write(name := f"report.{suffix}", rows(3))
    assert folder.visible() == [name]
    assert folder.scan(name, suffix) == rows(3)
    with pytest.raises(REFUSALS, match="exists already"):
        folder.write(name, rows(3, 5))
    folder.write(name, rows(3, 5), mode="append")
    assert folder.ids(suffix) == [*range(5)]
    folder.write(name, rows(7, 9), mode="replace")
    assert folder.visible() == [name]
    assert folder.scan(name, suffix) == rows(7, 9)


@pytest.mark.one_case_in(5)
@pytest.mark.parametrize("suffix", SUFFIXES)
@pytest.mark.parametrize("name", ["sales", "sales/"])
def test_polars_scans_a_folder_of_partitions_after_runs_in_each_mode(folder, suffix, name):
    def write(items, **options):
        folder.write(name, items, suffix, partition_by="day", **options)
        return [row["id"] for row in folder.scan("sales/", suffix)]

    assert write(rows(4)) == [0, 1, 2, 3]
    with pytest.raises(REFUSALS, match="exists already"):
        write(rows(4))
    assert write(rows(4, 6), mode="append") == [0, 1, 2, 3, 4, 5]
    assert write(rows(7, 8), mode="replace partitions") == [0, 2, 4, 7]
    assert write(rows(8, 9), mode="replace") == [8]


def test_files_that_their_partitions_name_are_replaced_one_by_one(folder):
    folder.write("sales-{day}.csv", rows(4), partition_by="day")
    folder.write("sales-{day}.csv", rows(4, 6), partition_by="day", mode="append")
    folder.write("sales-{day}.csv", rows(7, 8), partition_by="day", mode="replace partitions")
    assert folder.ids("csv") == [0, 2, 4, 7]
    assert {"sales-0.csv", "sales-1.csv"} < set(folder.visible())


def test_replacing_the_partition_1_keeps_the_partition_10(folder):
    folder.write("sales-{id}.csv", rows(12), partition_by="id", max_seconds=60)
    folder.write("sales-{id}.csv", rows(1, 2), partition_by="id", mode="replace partitions")
    assert folder.ids("csv") == [*range(12)]


def test_a_name_that_ends_in_gz_is_compressed(folder):
    folder.write(name := "report.csv.gz", rows(3))
    folder.write(name, rows(3, 5), mode="append")
    contents = [gzip.decompress(folder.get(each)) for each in folder.visible()]
    assert sorted(n for each in contents for n in pl.read_csv(each)["id"]) == [*range(5)]
    folder.write(name, rows(1), mode="replace")
    assert folder.visible() == [name]


def test_a_partition_appears_when_event_time_has_passed_it_while_the_run_goes_on(folder, tmp_path):
    def add(*days):
        with (tmp_path / "in.jsonl").open("a") as file:
            file.writelines(json.dumps({"id": day, "at": f"2024-03-{day:02}T12:00:00Z"}) + "\n" for day in days)

    add(1, 1, 2)
    source = c.JSONLines("in", tmp_path / "in.jsonl", follow=True, time="at")
    dated = sw.Map("dated", lambda row: {"id": row["id"], "day": date(2024, 3, row["id"])})
    graph = sw.Graph("g", source >> dated >> folder.sink("sales", "parquet", partition_by="day"))
    with running(graph, store=tmp_path / "state.db") as run:
        wait_in(run, folder.visible)
        assert folder.scan("sales/") == [{"id": 1, "day": date(2024, 3, 1)}] * 2
        add(3)
        wait_in(run, lambda: len(folder.visible()) == 2)
    assert [row["id"] for row in folder.scan("sales/")] == [1, 1, 2]


@pytest.mark.parametrize(
    "values",
    [
        ["a b", "a+b", "a/b", "a%2Fb", "a=b", "é😀", "a?versionId=1", "a#b", "*", "[x]", "{x}", "..", "a\\b", None],
        [datetime(2024, 3, 1, 12, 30, tzinfo=UTC), None],
    ],
)
def test_odd_values_of_partitions_come_back_and_are_replaced(folder, values):
    items = [{"id": number, "shop": value} for number, value in enumerate(values)]
    for mode in ("new", "replace partitions", "replace"):
        folder.write("sales", items, "parquet", partition_by="shop", mode=mode)
        assert folder.scan("sales/") == items


@pytest.mark.parametrize("name", ["a b+c%20é.csv", "re[p]ort*.csv", "deep/er/report.csv"])
def test_an_odd_name_is_taken_as_it_is(folder, name):
    for mode in ("new", "append", "replace"):
        folder.write(name, rows(2), mode=mode)
    assert [each for each in folder.visible() if ".commits" not in each] == [name]


@pytest.mark.parametrize("name", ["report.parquet", "report.arrow", "report.csv"])
def test_appending_keeps_the_old_columns_and_their_order(folder, name):
    folder.write(name, [{"id": 1, "price": 2.5, "note": "a"}])
    folder.write(name, [{"price": 3, "id": 2}], mode="append")
    frames = [Objects.READERS[name.split(".")[1]](io.BytesIO(folder.get(each))) for each in folder.visible()]
    assert [frame.columns for frame in frames] == [["id", "price", "note"]] * 2
    assert sorted(row for frame in frames for row in frame.rows()) == [(1, 2.5, "a"), (2, 3.0, None)]


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize(
    ("name", "options"),
    [
        ("sales", {"partition_by": "day"}),
        ("sales", {}),
        ("sales.csv", {"max_seconds": 60}),
        ("sales.csv", {}),
        ("sales-{day}.csv", {"partition_by": "day"}),
    ],
)
def test_objects_and_uploads_of_others_are_never_touched(folder, s3, name, options):
    folder.write(name, rows(4), "csv", **options)
    ours = folder.visible()[0]
    path, _, last = ours.rpartition("/")
    mark = "-20240301T120000-3fa9c2d1e0ab-000001-2"
    names = [f"sales{mark}.csv", f"sales/day=0/part{mark}.csv", "sales/day=0/part.csv", "sales-7.csv", "sales2/a.csv"]
    others = dict.fromkeys([*names, f"{ours}.bak"], b"id\n-1\n")
    copies = [f"archive/{ours}", f"sales/archive/{last}", f"{path or 'sales'}/old/{last}", f"{path}/copy of {last}"]
    copies += [ours.replace("sales", "sales_backup", 1), f"sales/kept=yes/{last}"]
    others |= dict.fromkeys((each.lstrip("/") for each in copies), folder.get(ours))
    for each, content in others.items():
        folder.put(each, content)
    for each in names:
        s3.client.create_multipart_upload(**folder.at(each))
    for mode in ("append", "replace"):
        folder.write(name, rows(4), "csv", mode=mode, **options)
    assert set(others) <= set(folder.visible())
    assert {each: folder.get(each) for each in others} == others
    assert s3.uploads(folder.url) == sorted(names)


def test_replacing_removes_our_files_of_other_partitions_and_formats(folder):
    for suffix, fields in (("csv", "day"), ("parquet", ["id", "day"]), ("jsonl", None), ("parquet", "day")):
        folder.write("sales", [{"id": 1, "day": 2, "n": 3}], suffix, partition_by=fields, mode="replace")
        assert [name.rpartition(".")[2] for name in folder.visible()] == [suffix]


def test_an_upload_of_another_program_under_the_plain_name_is_not_aborted(folder, s3):
    folder.write("report.csv", rows(2))
    s3.client.create_multipart_upload(**folder.at("report.csv"))
    folder.write("report.csv", rows(2, 4), mode="append")
    assert s3.uploads(folder.url) == ["report.csv"]


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("mode", ["new", "append", "replace", "replace partitions"])
def test_a_foreign_object_under_the_name_of_a_partition_stays(folder, mode):
    folder.put("sales-0.csv", b"id,day\n-2,0\n")
    folder.write("sales-{day}.csv", rows(4), partition_by="day", mode=mode)
    assert folder.ids("csv") == [-2, 0, 1, 2, 3]


def test_a_file_that_another_program_has_overwritten_is_no_longer_ours(folder):
    folder.write("sales-{day}.csv", rows(2), partition_by="day")
    folder.put("sales-0.csv", b"id,day\n-2,0\n")
    folder.write("sales-{day}.csv", rows(2, 4), partition_by="day", mode="replace")
    assert folder.ids("csv") == [-2, 2, 3]


def test_a_foreign_object_under_the_only_name_is_refused_or_kept_unless_it_is_replaced(folder):
    folder.put("report.csv", b"id,day\n-2,0\n")
    with pytest.raises(REFUSALS, match="exists already"):
        folder.write("report.csv", rows(2))
    folder.write("report.csv", rows(2), mode="append")
    assert folder.ids("csv") == [-2, 0, 1]
    folder.write("report.csv", rows(2, 3), mode="replace")
    assert folder.ids("csv") == [2]


def large_rows():
    random = Random(1)
    return [{"id": number, "noise": random.randbytes(2**16)} for number in range(280)]


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("name", ["large.parquet", "large"])
@pytest.mark.parametrize("request_line", [rb"POST \S*parquet\?uploadId", rb"POST \S*parquet\?uploads"])
def test_a_lost_answer_to_an_upload_in_parts_leaves_one_file_and_no_upload(folder, s3, s3_relay, name, request_line):
    s3_relay.lose_answer(request_line)
    folder.write(name, large_rows(), "parquet", storage_options=s3_relay.options)
    assert s3_relay.lost == 1
    assert folder.ids("parquet") == [*range(280)]
    assert s3.uploads(folder.url) == []


@pytest.mark.long
@pytest.mark.parametrize("resumes", [True, False])
@pytest.mark.parametrize("name", ["large.jsonl", "large"])
def test_an_upload_in_parts_that_a_kill_has_left_is_removed_by_the_next_run(folder, s3_relay, tmp_path, name, resumes):
    s3, is_plain = folder.s3, "." in name
    options = {"storage_options": s3_relay.options, "max_bytes": None if is_plain else 17 * 2**20}
    plan = {"kind": "JSONLinesFile", "arguments": [f"{folder.url}/{name}"], "options": options}

    def staged_bytes():
        listed = s3.client.list_objects_v2(Bucket="bucket", Prefix=folder.at(".")["Key"])
        return sum(each["Size"] for each in listed.get("Contents", ()))

    with job(tmp_path, plan) as process:
        if is_plain:
            wait_until(lambda: staged_bytes() > 17 * 2**20, during=process, every=0.2)
            process.stdin.close()
        wait_until(lambda: any(b"partNumber" in each for each in s3_relay.requests[-3:]), every=0.001)
    assert s3.uploads(folder.url)
    if resumes:
        with job(tmp_path, plan) as process:
            wait_until(folder.visible, during=process)
            sent = drained(process)
    else:
        folder.write(name, rows(sent := 2), "jsonl", mode="replace")
    assert folder.ids("jsonl") == [*range(sent)]
    assert s3.uploads(folder.url) == []
    assert not [each for each in s3.keys(folder.url) if "/staged/" in each]


@pytest.mark.long
def test_more_objects_and_uploads_than_one_page_has_are_all_found(folder, s3):
    folder.write("sales", rows(1050), "parquet", max_rows=1)
    assert len(folder.visible()) == 1050
    for number in range(1010):
        s3.client.create_multipart_upload(**folder.at(f"a-{number}"))
    s3.client.create_multipart_upload(**folder.at(folder.visible()[0]))
    folder.write("sales", rows(2), "parquet", mode="replace")
    assert folder.scan("sales/") == rows(2)
    assert s3.uploads(folder.url) == sorted(f"a-{number}" for number in range(1010))


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("output", [DeltaOutput, IcebergOutput])
def test_a_url_in_a_table_is_refused_and_nothing_is_written(s3, tmp_path, output):
    sw.Graph("g", sw.Replay("in", rows(2)) >> (table := output(s3=s3)).make(tmp_path)).run_to_end()
    root = table.place(tmp_path) if output is DeltaOutput else table.table(tmp_path).location()
    before = table.names(tmp_path)
    for path, options in (("", {}), ("", {"partition_by": "day"}), ("/a.parquet", {}), ("/day=1/b/c.parquet", {})):
        sink = c.ParquetFile("out", root + path, mode="replace", storage_options=s3.options, **options)
        with pytest.raises(REFUSALS, match=r"use c\.(Delta|Iceberg)Table"):
            sw.Graph("g", sw.Replay("in", rows(2)) >> sink).run_to_end()
    assert table.names(tmp_path) == before


def test_a_start_lists_no_parent_because_that_may_have_millions_of_objects(folder, s3_relay):
    folder.write("deep/sales", rows(2), "csv", storage_options=s3_relay.options)
    listings = [each for each in s3_relay.requests if b"list-type" in each]
    assert listings
    assert [each for each in listings if not any(name in each for name in (b"sales", b"_delta_log", b"metadata"))] == []


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("suffix", SUFFIXES)
def test_a_run_without_rows_replaces_the_old_ones(folder, suffix):
    folder.write(name := f"report.{suffix}", rows(2))
    folder.write(name, [], mode="append")
    assert folder.visible() == [name]
    folder.write(name, [], mode="replace")
    assert folder.ids(suffix) == []
    folder.write("sales", rows(2), suffix, partition_by="day")
    folder.write("sales", [], suffix, partition_by="day", mode="replace")
    assert folder.ids(suffix) == []


def test_a_run_without_rows_writes_a_file_with_the_columns_of_its_schema(folder):
    folder.write("report.parquet", [], schema={"id": int})
    assert pl.read_parquet(folder.get("report.parquet")).schema == {"id": pl.Int64}


@pytest.mark.parametrize(("name", "options"), [("report.csv", {}), ("sales", {"partition_by": "day"})])
def test_another_file_system_of_fsspec_serves_too(name, options):
    memory, root = fsspec.filesystem("memory"), uuid4().hex
    for mode, span, wanted in (("new", (2,), [0, 1]), ("append", (2, 3), [0, 1, 2]), ("replace", (5, 6), [5])):
        sink = c.CSVFile("out", f"memory://{root}/{name}", mode=mode, **options)
        sw.Graph("g", sw.Replay("in", rows(*span)) >> sink).run_to_end()
        files = [each for each in memory.find(root) if each.endswith(".csv")]
        assert sorted(n for each in files for n in pl.read_csv(memory.cat(each))["id"]) == wanted
    memory.rm(root, recursive=True)


def test_a_suspend_finishes_the_file_and_the_resume_adds_another(folder, tmp_path):
    graph = sw.Graph("g", Steady("rows") >> folder.sink("report.csv"))
    for _ in range(2):
        with running(graph, store=tmp_path / "state.db", resume=True, ends_by="suspend") as run:
            wait_in(run, lambda run=run: run.status().node("rows").position > 2000 * len(folder.visible()) + 100)
        assert folder.ids("csv") == [*range(run.status().node("rows").position)]


@pytest.mark.long
def test_a_login_that_may_use_only_its_own_folder_is_enough():
    server = SeaweedProcess()
    users = json.loads((file := server.folder / "users.json").read_text())
    rights = [f"{verb}:bucket/team/*" for verb in ("Read", "Write", "List")]
    login = {"accessKey": "team", "secretKey": "team-secret"}
    users["identities"].append({"name": "team", "credentials": [login], "actions": rights})
    file.write_text(json.dumps(users))
    with server, S3Relay(server.port) as line:
        line.key, line.secret = login.values()
        with pytest.raises(line.client.exceptions.ClientError, match="AccessDenied"):
            line.client.list_objects_v2(Bucket="bucket", Prefix="_delta_log/")
        for mode in ("new", "replace"):
            sink = c.CSVFile("out", "s3://bucket/team/a/report.csv", mode=mode, storage_options=line.options)
            run = sw.Graph("g", sw.Replay("in", rows(2)) >> sink).run_to_end()
            assert not events(run, "sink.waiting")
        assert "a/report.csv" in server.keys("s3://bucket/team")


def test_polars_reads_a_delta_table_whose_partitions_are_not_ascii(s3, tmp_path):
    delta = DeltaOutput("partitioned", s3)
    sales = [{"id": 1, "day": "Zürich/1 %"}, {"id": 2, "day": "東京" * 30}]
    sw.Graph("cities", sw.Replay("rows", sales) >> delta.make(tmp_path)).run_to_end()
    assert sorted(delta.read_by_polars(tmp_path), key=lambda row: row["id"]) == sales
