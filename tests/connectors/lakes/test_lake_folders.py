"""File sources recognise the folders of Delta and Iceberg tables, and lead to the right node."""

import json
import re
from pathlib import Path

import deltalake
import fsspec
import pyarrow as pa
import pytest
from pyarrow import parquet
from pyiceberg.catalog.sql import SqlCatalog

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.files.lake_folders import (
    LakeFolder,
    local_table_around,
    remote_table_around,
    table_around,
)
from streamweave_lab.errors import RunFailedError

COMMIT = f"{0:020}.json"
ROWS = pa.table({"id": range(6), "day": range(6)})


@pytest.fixture
def lake(tmp_path):
    """A folder with the Delta table `sales`, which has six partitions, and a plain Parquet file beside it."""
    deltalake.write_deltalake(tmp_path / "lake/sales", ROWS, partition_by="day")
    (tmp_path / "lake/sales_plain").mkdir()
    parquet.write_table(ROWS, tmp_path / "lake/sales_plain/a.parquet")
    return tmp_path / "lake"


@pytest.fixture(params=["local", "bucket"])
def top(request, lake):
    """That folder as a path, or its copy as a URL."""
    if request.param == "local":
        return str(lake)
    fsspec.filesystem("memory").put(str(lake), f"/{lake.parent.name}", recursive=True)
    return f"memory://{lake.parent.name}"


def read(source):
    return list(sw.Graph("read", source >> sw.Collect("out")).run_to_end()["out"].items)


@pytest.mark.parametrize(
    "path", ["sales/", "sales/**/*.parquet", "sales/day=1/", "sales/day=1/*", "", "**/*.parquet", "s*/day=1/*"]
)
def test_a_folder_or_pattern_with_files_of_a_delta_table_leads_to_the_delta_source(top, path):
    with pytest.raises(RunFailedError, match=re.escape(f"use c.Delta('rows', '{top}/sales')")):
        read(c.Parquet("rows", f"{top}/{path}"))


@pytest.mark.parametrize("path", ["sales_plain/", "*/a.parquet"])
def test_parquet_files_beside_a_table_are_read(top, path):
    assert len(read(c.Parquet("rows", f"{top}/{path}"))) == 6


def test_a_table_without_partitions_is_found_among_many_plain_folders(tmp_path):
    store = fsspec.filesystem("memory")
    top = f"/{tmp_path.name}"
    store.pipe({f"{top}/{n}/a.parquet": b"" for n in range(9)} | {f"{top}/7/_delta_log/{COMMIT}": b""})
    assert remote_table_around(store, top, [f"{top}/{n}" for n in range(9)]) == LakeFolder("Delta", f"{top}/7")


def test_files_that_are_named_one_by_one_are_read(lake):
    files = deltalake.DeltaTable(lake / "sales").file_uris()
    assert len(read(c.Parquet("rows", files[0]))) == 1
    assert len(read(c.Parquet("rows", files))) == 6


def test_the_log_and_text_files_in_the_folder_of_a_table_are_read(lake):
    deltalake.DeltaTable(lake / "sales").create_checkpoint()
    (lake / "sales/notes.csv").write_text("n\n1\n")
    lines = (lake / "sales/_delta_log" / COMMIT).read_text().splitlines()
    assert read(c.JSONLines("log", lake / "sales/_delta_log/*.json")) == list(map(json.loads, lines))
    assert read(c.Parquet("log", lake / "sales/_delta_log/*.parquet", columns=["protocol"]))
    assert read(c.CSV("notes", lake / "sales/*.csv")) == [{"n": "1"}]


def test_a_text_source_that_meets_the_data_files_leads_to_the_delta_source_too(lake):
    with pytest.raises(ValueError, match=r"use c\.Delta"):
        c.CSV("rows", lake / "sales")


def test_data_files_without_a_suffix_are_recognised_also_through_a_link(lake, tmp_path):
    next((lake / "sales/day=1").iterdir()).rename(lake / "sales/day=1/20240601_0001")
    (tmp_path / "link").symlink_to(lake / "sales/day=1")
    with pytest.raises(RunFailedError, match="Delta table"):
        read(c.Parquet("rows", tmp_path / "link"))


def test_a_table_that_appears_in_a_followed_folder_is_refused(lake, polled):
    drive = polled(c.Parquet("rows", lake / "sales_plain", follow=True))
    assert len(drive.now()) == 6
    deltalake.write_deltalake(lake / "sales_plain", ROWS)
    drive.node.clock.move_to(drive.node.clock.now() + 2)
    with pytest.raises(ValueError, match="Delta table"):
        drive.now()


@pytest.mark.parametrize("path", ["", "data", "data/*.parquet"])
def test_an_iceberg_table_leads_to_a_scan(tmp_path, path):
    with SqlCatalog("lake", uri="sqlite:///:memory:", warehouse=tmp_path.as_uri()) as catalog:
        catalog.create_namespace("shop")
        (table := catalog.create_table("shop.sales", ROWS.schema)).append(ROWS)
    with pytest.raises(RunFailedError, match=r"Iceberg table .*sales, .*pyiceberg.*sw\.Replay"):
        read(c.Parquet("rows", Path(table.location().removeprefix("file://")) / path))
    assert read(sw.Replay("rows", table.scan().to_arrow())) == ROWS.to_pylist()


@pytest.mark.parametrize(
    ("file", "kind"),
    [
        (f"_delta_log/{COMMIT}", "Delta"),
        (f"_delta_log/{10:020}.checkpoint.parquet", "Delta"),
        ("metadata/v3.metadata.json", "Iceberg"),
        ("metadata/00001-0b1c7f0e-52c1-4c0e-9d5b-3f6f5a0f8a11.gz.metadata.json", "Iceberg"),
        ("_delta_log/notes.txt", None),
        ("metadata/survey.metadata.json", None),
        ("metadata", None),
    ],
)
def test_only_a_file_that_records_a_commit_shows_a_table(tmp_path, file, kind):
    (tmp_path / file).parent.mkdir(exist_ok=True)
    (tmp_path / file).touch()
    assert local_table_around(tmp_path / "not/there") == (kind and LakeFolder(kind, str(tmp_path)))


def test_a_folder_that_may_not_be_listed_is_no_table_but_an_outage_is_raised():
    def names_in(folder, error=PermissionError):
        if folder != "bucket/a/_delta_log":
            raise error
        return [COMMIT]

    assert table_around("bucket/a/b/", names_in) == LakeFolder("Delta", "bucket/a")
    assert table_around("bucket/c", names_in) is None
    with pytest.raises(ConnectionError):
        table_around("bucket/c", lambda folder: names_in(folder, ConnectionError))


def test_a_thousand_partitions_need_few_requests():
    requests = []

    class Store:
        def ls(self, folder, **_):
            requests.append(folder)
            return []

        find = isdir = ls

    assert remote_table_around(Store(), "bucket/a", [f"bucket/a/day={day}" for day in range(1000)]) is None
    assert requests == ["bucket/a", "bucket/_delta_log", "bucket/metadata"]


@pytest.mark.parametrize(("kind", "remedy"), [("Delta", "c.DeltaTable('out', '/a')"), ("Iceberg", "c.IcebergTable(")])
def test_the_refusal_for_a_sink_names_the_sink_for_that_table(kind, remedy):
    assert remedy in LakeFolder(kind, "/a").refusal_to_write("/a/b.parquet", "out")
