"""`Delta` reads one version of a table, follows its appends, and stops where rows would be wrong."""

import json
import shutil
from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from itertools import pairwise
from operator import itemgetter
from types import SimpleNamespace

import polars as pl
import pyarrow as pa
import pytest
from deltalake import DeltaTable, write_deltalake
from pyarrow import parquet

import streamweave_lab as sw
from streamweave_lab.connectors import Delta, JSONLinesFile
from streamweave_lab.connectors.lakes import delta_read_files, delta_read_log
from streamweave_lab.errors import GapError, GraphError, RunFailedError, ServerError, StateError
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.source import Since
from streamweave_lab.state.codec.codec import decode, encode
from streamweave_lab.testing import check_source

NOON = datetime(2024, 6, 1, 12, 0, 0, 5)
VALUES = {
    "text": "a b%20/é=?",
    "number": -7,
    "share": 1.5,
    "flag": True,
    "day": date(2024, 2, 29),
    "price": Decimal("1.50"),
    "local": NOON,
    "at": NOON.replace(tzinfo=UTC),
}


@pytest.fixture
def table(tmp_path):
    """A table whose versions 0 and 1 have added the ids 0 to 2, and 3 to 5."""
    append(tmp_path / "t", range(3))
    append(tmp_path / "t", range(3, 6))
    return tmp_path / "t"


def append(path, numbers, **options):
    write_deltalake(path, pa.table({"id": pa.array(numbers, pa.int64())}), **{"mode": "append", **options})


def commit_file(path, number):
    return path / f"_delta_log/{number:020}.json"


def action_in(path, number, kind):
    actions = map(json.loads, commit_file(path, number).read_text().splitlines())
    return next(action[kind] for action in actions if kind in action)


def commit(path, **actions):
    """Write a commit that deltalake cannot make, as another engine would."""
    lines = "".join(json.dumps({kind: action}) + "\n" for kind, action in actions.items())
    commit_file(path, DeltaTable(path).version() + 1).write_text(lines)


def new_file(path, rows, **options):
    parquet.write_table(rows, path / "new.parquet", **options)
    size = (path / "new.parquet").stat().st_size
    return {"path": "new.parquet", "partitionValues": {}, "size": size, "modificationTime": 2**42, "dataChange": True}


def compact_and_vacuum(path):
    DeltaTable(path).optimize.compact()
    DeltaTable(path).vacuum(0, dry_run=False, enforce_retention_duration=False)


def clean_log(path, *numbers):
    DeltaTable(path).create_checkpoint()
    for number in numbers:
        commit_file(path, number).unlink()


def read(source):
    return list(sw.Graph("read", source >> sw.Collect("out")).run_to_end()["out"].items)


def ids(rows):
    return [row["id"] for row in rows]


def by_id(rows):
    return sorted(rows, key=itemgetter("id"))


def take(drive, count):
    rows = []
    while len(rows) < count:
        rows += drive.node.poll(1)
    return rows


def saved(drive):
    return decode(encode(drive.node.snapshot()))


@pytest.fixture
def resumed(polled):
    def resumed(source, state):
        (drive := polled(source)).node.restore(state)
        return drive

    return resumed


# --- One version ---


def test_it_reads_the_rows_that_polars_reads_after_deletions_and_updates(table):
    DeltaTable(table).delete("id = 1")
    DeltaTable(table).update({"id": "40"}, predicate="id = 4")
    assert by_id(read(Delta("rows", table))) == by_id(pl.read_delta(str(table)).to_dicts())
    assert ids(read(Delta("rows", table, version=0))) == [0, 1, 2]
    assert ids(read(Delta("rows", table.as_uri(), version=1))) == [0, 1, 2, 3, 4, 5]
    assert set(map(str, Delta("rows", table).files)) == set(DeltaTable(table).file_uris())


def test_it_keeps_the_promises_of_a_source(table):
    assert ids(check_source(lambda: Delta("rows", table))) == [0, 1, 2, 3, 4, 5]


def test_a_table_without_rows_ends_at_once(tmp_path):
    DeltaTable.create(tmp_path, pa.schema([("id", pa.int64())]))
    assert read(source := Delta("rows", tmp_path)) == []
    assert not source.check_outside()


def test_it_declares_its_folder_and_its_variables_for_a_bundle(table):
    assert list(facts_of(Delta("rows", table)).inputs()) == [table]
    assert "AWS_SECRET_ACCESS_KEY" in facts_of(Delta("rows", "s3://bucket/sales")).variables  # it connects to nothing


def test_partition_columns_have_the_types_of_the_table_in_a_version_and_in_a_commit(tmp_path, polled):
    rows = [{"id": 1, **VALUES}, {"id": 2, **dict.fromkeys(VALUES)}]
    write_deltalake(tmp_path, pa.Table.from_pylist(rows), partition_by=list(VALUES))
    drive = polled(Delta("rows", tmp_path, follow=True))
    first = drive.now()
    write_deltalake(tmp_path, pa.Table.from_pylist(rows), mode="append")
    for got in (first, drive.now()):
        assert by_id(got) == rows
        assert list(map(type, by_id(got)[0].values())) == list(map(type, rows[0].values()))


def test_an_empty_text_in_a_partition_column_is_missing_in_a_version_and_in_a_commit(tmp_path, polled):
    write_deltalake(tmp_path, rows := pa.table({"id": [1], "shop": [""]}), partition_by="shop")
    write_deltalake(tmp_path, rows, mode="append")
    assert polled(Delta("rows", tmp_path, version=0, follow=True)).now() == [{"id": 1, "shop": None}] * 2


def test_a_graph_on_columns_gets_partition_columns_and_new_columns(tmp_path):
    rows = pa.table({"n": range(9000), "shop": ["a", "b", "c"] * 3000, "price": [Decimal("1.50")] * 9000})
    write_deltalake(tmp_path, rows, partition_by=["price"])
    write_deltalake(tmp_path, rows.append_column("more", rows["n"]), mode="append", schema_mode="merge")
    sums = sw.Reduce("sums", {"n": sw.sum("n"), "more": sw.sum("more")}, key="shop")
    large = sw.Filter("large", sw.col("n") > 10)
    run = sw.Graph("g", Delta("rows", tmp_path) >> large >> sums >> sw.Collect("out")).run_to_end()
    expected = pl.read_delta(str(tmp_path)).filter(pl.col("n") > 10).group_by("shop").agg(pl.sum("n", "more"))
    last = {row["shop"]: row for row in run["out"].items}
    assert last == {row["shop"]: row for row in expected.to_dicts()}
    assert run.status().node("rows").on_columns
    assert read(Delta("rows", tmp_path, columns=["price"])) == [{"price": Decimal("1.50")}] * 18_000


def test_columns_and_fields_that_were_added_later_are_none_in_older_rows(tmp_path, polled):
    write_deltalake(tmp_path, pa.table({"id": [1], "who": [{"a": 1}]}))
    drive = polled(Delta("rows", tmp_path, follow=True))
    assert drive.now() == [{"id": 1, "who": {"a": 1}}]
    new = {"id": 2, "who": {"a": 2, "b": "x"}, "note": "y"}
    write_deltalake(tmp_path, pa.Table.from_pylist([new]), mode="append", schema_mode="merge")
    append(tmp_path, [3], schema_mode="merge")
    assert drive.now() == [new, {"id": 3, "who": None, "note": None}]
    assert read(Delta("rows", tmp_path))[:2] == [{"id": 1, "who": {"a": 1, "b": None}, "note": None}, new]


def test_a_file_of_spark_gets_the_zone_and_the_names_of_the_table(tmp_path):
    DeltaTable.create(tmp_path, pa.schema([("at", pa.timestamp("us", "UTC"))]))
    commit(tmp_path, add=new_file(tmp_path, pa.table({"AT": [NOON]}), use_deprecated_int96_timestamps=True))
    assert read(Delta("rows", tmp_path)) == [{"at": VALUES["at"]}]


def test_a_time_without_a_zone_in_the_partition_values_of_a_commit_is_in_utc(tmp_path, polled):
    DeltaTable.create(tmp_path, pa.schema([("id", pa.int64()), ("at", pa.timestamp("us", "UTC"))]), partition_by="at")
    add = new_file(tmp_path, pa.table({"id": [1], "at": [NOON.replace(year=2000)]}))  # the log's value counts
    commit(tmp_path, add=add | {"partitionValues": {"at": "2024-06-01 12:00:00.000005"}})
    assert polled(Delta("rows", tmp_path, version=0, follow=True)).now() == [{"id": 1, "at": VALUES["at"]}]


def test_a_file_whose_column_does_not_fit_the_table_is_named(table):
    commit(table, add=new_file(table, pa.table({"id": ["seven"]})))
    with pytest.raises(RunFailedError, match=r"new\.parquet: the column 'id' does not fit"):
        read(Delta("rows", table))


def test_types_and_columns_are_as_for_parquet(table):
    @dataclass
    class Row:
        id: int

    assert read(Delta("rows", table, types=Row)) == list(map(Row, range(6)))
    with pytest.raises(RunFailedError, match="has no column 'ID'"):
        read(Delta("rows", table, columns=["ID"]))


def test_partitions_that_overlap_in_time_are_merged_so_that_no_row_is_late(tmp_path):
    write_deltalake(tmp_path, pa.table({"id": range(6000), "shop": ["a", "b", "c"] * 2000}), partition_by="shop")
    counts = sw.Window("counts", sw.count(), sw.Tumbling(seconds=100))
    source = Delta("rows", tmp_path, time="id")
    run = sw.Graph("g", source >> counts >> sw.Collect("out"), source >> sw.Collect("all")).run_to_end()
    assert ids(run["all"].items) == list(range(6000))
    assert [each.value for each in run["out"].items] == [100] * 60


def test_a_remote_file_gives_each_range_of_its_bytes_and_keeps_few_blocks(monkeypatch):
    monkeypatch.setattr(delta_read_files, "_BLOCK_BYTES", 4)
    data = bytes(range(18))
    content = SimpleNamespace(fetch=lambda start, end: data[start:end], is_among_few=False)
    with delta_read_files._RemoteFile(content, len(data)) as file:
        for start in range(20):
            for size in range(20):
                file.seek(start)
                assert file.read(size) + file.read() == data[start:]
                assert len(file._block_by_start) <= 2


def test_on_shards_each_row_comes_once(table):
    run = sw.Graph("g", Delta("rows", table) >> sw.Collect("out")).run_to_end(shards=3)
    assert sorted(ids(run["out"].items)) == [0, 1, 2, 3, 4, 5]


@pytest.mark.parametrize("version", [-1, 1.0, "1", True])
def test_a_version_must_be_a_whole_number(table, version):
    with pytest.raises(GraphError, match="version must be a whole number"):
        Delta("rows", table, version=version)


def test_a_wrong_place_or_version_is_named(table, tmp_path):
    with pytest.raises(GraphError, match="folder or URL of one table"):
        Delta("rows", [table])
    with pytest.raises(FileNotFoundError, match="there is no folder"):
        Delta("rows", tmp_path / "typo")
    assert list(Delta("rows", tmp_path).check_outside()) == [f"there is no Delta table at {tmp_path}"]
    with pytest.raises(RunFailedError, match="there is no Delta table at"):
        read(Delta("rows", tmp_path))
    with pytest.raises(RunFailedError, match="has no version 2; give version= up to 1"):
        read(Delta("rows", table, version=2))
    clean_log(table, 0)
    with pytest.raises(RunFailedError, match="no longer has version 0"):
        read(Delta("rows", table, version=0))


# --- What is refused ---

VECTOR = {"storageType": "u", "pathOrInlineDv": "ab^-aqEH.-t@S}K{vb[*k^", "sizeInBytes": 40, "cardinality": 1}


def with_features(*features):
    return {"minReaderVersion": 3, "minWriterVersion": 7, "readerFeatures": features, "writerFeatures": features}


@pytest.mark.parametrize("follow", [False, True])
@pytest.mark.parametrize("what", ["deletion vectors", "files outside its folder", "the feature typeWidening"])
def test_a_table_that_would_give_wrong_rows_is_refused(table, polled, what, follow):
    add = new_file(table, pa.table({"id": [6, 7]}))
    if what == "deletion vectors":
        commit(table, protocol=with_features("deletionVectors"), add=add | {"deletionVector": VECTOR})
    elif what == "files outside its folder":
        commit(table, add=add | {"path": (table.parent / "new.parquet").as_uri()})
    else:
        commit(table, protocol=with_features("typeWidening"))
    with pytest.raises(ServerError, match=f"version 2 has {what}"):
        polled(Delta("rows", table, version=1 if follow else None, follow=follow)).now()


def test_a_table_that_allows_deletion_vectors_and_has_none_is_read(tmp_path):
    append(tmp_path, [1], configuration={"delta.enableDeletionVectors": "true"})
    assert ids(read(Delta("rows", tmp_path))) == [1]


def test_column_mapping_and_binary_partitions_are_refused(tmp_path, polled):
    append(tmp_path / "mapped", [1], configuration={"delta.columnMapping.mode": "name"})
    with pytest.raises(ServerError, match="has column mapping"):
        polled(Delta("rows", tmp_path / "mapped")).now()
    write_deltalake(tmp_path / "binary", pa.table({"id": [1], "key": [b"\1"]}), partition_by="key")
    with pytest.raises(ServerError, match="has a binary partition column"):
        polled(Delta("rows", tmp_path / "binary")).now()


def test_column_mapping_that_is_turned_on_later_is_refused(table, polled):
    commit(table, metaData=action_in(table, 0, "metaData") | {"configuration": {"delta.columnMapping.mode": "name"}})
    with pytest.raises(ServerError, match="version 2 has column mapping"):
        polled(Delta("rows", table, version=1, follow=True)).now()


def test_too_many_files_lead_to_a_compaction(table, polled, monkeypatch):
    monkeypatch.setattr(delta_read_log, "MAX_FILES", 1)
    with pytest.raises(ServerError, match=r"2 files, which is more than 1; .*optimize\.compact"):
        polled(Delta("rows", table)).now()
    DeltaTable(table).optimize.compact()
    assert len(read(Delta("rows", table))) == 6


# --- Following ---


def test_appends_come_once_in_the_order_of_their_commits_and_compactions_are_ignored(table, polled):
    drive = polled(Delta("rows", table, follow=True))
    assert ids(drive.now()) == [0, 1, 2, 3, 4, 5]
    compact_and_vacuum(table)
    append(table, [9, 8])
    DeltaTable(table).optimize.compact()
    DeltaTable(table).delete("id = 100")
    DeltaTable(table).alter.set_table_description("sales")
    DeltaTable(table).merge(pa.table({"id": [7, 8]}), "s.id = t.id", "s", "t").when_not_matched_insert_all().execute()
    assert ids(drive.now()) == [9, 8, 7]
    assert drive.now() == []
    assert saved(drive)["files"] == []
    assert not drive.node._splits.all
    assert drive.node.detected_format == {"version": str(DeltaTable(table).version())}


def set_schema(path, *fields, **more):
    fields = [{"name": name, "type": kind, "nullable": True, "metadata": {}} for name, kind in fields]
    schema = json.dumps({"type": "struct", "fields": fields})
    commit(path, metaData=action_in(path, 0, "metaData") | {"schemaString": schema} | more)


def merge_into(path):
    DeltaTable(path).merge(pa.table({"id": [1]}), "s.id = t.id", "s", "t").when_matched_update({"id": "9"}).execute()


CHANGES = {
    "DELETE has changed earlier rows": lambda path: DeltaTable(path).delete("id = 1"),
    "UPDATE has changed earlier rows": lambda path: DeltaTable(path).update({"id": "9"}, predicate="id = 1"),
    "MERGE has changed earlier rows": merge_into,
    "an overwrite has changed earlier rows": lambda path: append(path, [9], mode="overwrite"),
    "RESTORE has changed earlier rows": lambda path: DeltaTable(path).restore(0),
    "RESTORE has changed": lambda path: commit(
        path, commitInfo={"operation": "RESTORE"}, add=new_file(path, pa.table({"id": [9]}))
    ),
    "the column 'id' was removed, or has another type": lambda path: set_schema(path, ("id", "string")),
    "the column 'id' was removed": lambda path: set_schema(path, ("other", "long")),
    "its partition columns have changed": lambda path: set_schema(
        path, ("id", "long"), ("day", "long"), partitionColumns=["day"]
    ),
}


@pytest.mark.parametrize("reason", CHANGES)
def test_a_change_that_cannot_be_followed_stops_it_after_the_earlier_rows(table, polled, resumed, reason):
    CHANGES[reason](table)
    drive = polled(source := Delta("rows", table, version=0, follow=True))
    assert ids(take(drive, 6)) == [0, 1, 2, 3, 4, 5]
    with pytest.raises(GapError, match=f"{table} cannot be followed into version 2: {reason}.*start without resume="):
        drive.now()
    with pytest.raises(GapError, match="into version 2"):
        resumed(source, saved(drive)).now()


def test_a_field_inside_a_list_that_gets_another_type_stops_it(tmp_path, polled):
    write_deltalake(tmp_path, pa.table({"lines": [[{"n": 1}]]}))
    about = action_in(tmp_path, 0, "metaData")
    commit(tmp_path, metaData=about | {"schemaString": about["schemaString"].replace("long", "double")})
    with pytest.raises(GapError, match=r"'lines\.element\.n' was removed, or has another type"):
        polled(Delta("rows", tmp_path, version=0, follow=True)).now()


def make_anew(path, commits):
    shutil.rmtree(path)
    for number in range(commits):
        append(path, [100 + number])


def vacuum_unread(path):
    append(path, [6])
    compact_and_vacuum(path)


def clean_unread(path):
    append(path, [6])
    append(path, [7])
    clean_log(path, 0, 1, 2)


LOSSES = [
    (shutil.rmtree, "was dropped after version 1"),
    (lambda path: make_anew(path, 1), "was made anew after version 1"),
    (lambda path: make_anew(path, 3), "was made anew after version 1"),
    (lambda path: set_schema(path, ("id", "long"), id="another"), "was made anew"),
    (lambda path: commit_file(path, 1).unlink(), "ends at version 0, but version 1 was read"),
    (vacuum_unread, r"has lost the file part-\S+ of version 2, probably to a vacuum"),
    (clean_unread, "no longer has version 2, because its log was cleaned up"),
]


@pytest.mark.parametrize(("lose", "reason"), LOSSES)
def test_a_loss_stops_it_both_while_it_runs_and_at_a_resume(table, polled, resumed, lose, reason):
    drive = polled(source := Delta("rows", table, follow=True))
    drive.now()
    state = saved(drive)
    lose(table)
    for each in (drive, resumed(source, state)):
        with pytest.raises(GapError, match=reason):
            take(each, 1)


def test_it_goes_on_when_only_commits_that_it_has_read_are_cleaned_up(table, polled, resumed):
    drive = polled(source := Delta("rows", table, follow=True))
    drive.now()
    state = saved(drive)
    append(table, [6])
    clean_log(table, 0, 1)
    assert ids(drive.now()) == ids(resumed(source, state).now()) == [6]


def test_a_table_whose_newest_version_is_only_in_a_checkpoint_is_watched_too(table, polled):
    behind = polled(Delta("rows", table, version=0, follow=True))
    take(behind, 3)
    clean_log(table, 0, 1)
    with pytest.raises(GapError, match="no longer has version 1"):
        behind.now()
    drive = polled(Delta("rows", table, follow=True))
    assert len(drive.now()) == 6
    shutil.rmtree(table)
    with pytest.raises(GapError, match="was dropped"):
        drive.now()


def test_a_damaged_commit_is_named(table, polled):
    (drive := polled(Delta("rows", table, follow=True))).now()
    commit_file(table, 2).write_text('{"add": {"pa')
    with pytest.raises(ServerError, match=r"damaged commit _delta_log/0+2\.json"):
        drive.now()


# --- Resuming ---


@pytest.mark.parametrize("time", [None, "id"])
def test_a_resume_after_any_row_sends_the_rest_once_also_across_a_compaction(table, polled, resumed, time):
    drive = polled(source := Delta("rows", table, follow=True, time=time))
    take(drive, 1)
    append(table, [6, 7])
    DeltaTable(table).optimize.compact()
    append(table, [8, 9])
    for sent in range(1, 11):
        assert ids(resumed(source, saved(drive)).now()) == list(range(sent, 10))
        take(drive, min(1, 10 - sent))


def test_a_resume_keeps_its_version_and_its_event_time(table, polled, resumed):
    take(drive := polled(source := Delta("rows", table, time="id")), 2)
    state = saved(drive)
    DeltaTable(table).delete("id > 0")
    assert ids((later := resumed(source, state)).to_end()) == [2, 3, 4, 5]
    assert resumed(source, saved(later)).node._splits.high == 5
    assert ids(resumed(Delta("rows", table, version=1, time="id"), state).to_end()) == [2, 3, 4, 5]
    with pytest.raises(StateError, match=r"began at version 1 of .*, not at version=2"):
        resumed(Delta("rows", table, version=2), state)


@pytest.mark.parametrize("sent", [1, 4])
def test_a_resume_in_the_middle_of_a_version_notices_another_table(table, polled, resumed, sent):
    take(drive := polled(source := Delta("rows", table, version=0, follow=True)), sent)
    make_anew(table, 2)
    with pytest.raises(GapError, match="was made anew"):
        take(resumed(source, saved(drive)), 1)


def test_a_resume_notices_a_file_that_was_replaced(table, polled, resumed):
    take(drive := polled(source := Delta("rows", table)), 1)
    parquet.write_table(pa.table({"id": [7, 8, 9]}), table / action_in(table, 0, "add")["path"])
    with pytest.raises(GapError, match="was replaced"):
        resumed(source, saved(drive)).now()


def test_the_checkpoint_of_another_source_is_refused(table, polled, resumed):
    take(drive := polled(sw.connectors.Parquet("rows", Delta("rows", table).files)), 1)
    with pytest.raises(StateError, match="not that of a Delta table"):
        resumed(Delta("rows", table), saved(drive))


def test_a_finished_run_is_resumed_without_new_rows(table, tmp_path):
    graph = sw.Graph("g", Delta("rows", table) >> JSONLinesFile("out", tmp_path / "out.jsonl"))
    for _ in range(2):
        graph.run_to_end(store=tmp_path / "state.db", resume=True, at_end="suspend")
        append(table, [6])
    assert pl.read_ndjson(tmp_path / "out.jsonl")["id"].to_list() == [0, 1, 2, 3, 4, 5]


# --- Whether it can send its rows again ---


def why_not(source, state, later=None):
    return source._why_not_again(Since([state], [later] if later else [], 0, 0, was_committed=True))


@pytest.fixture
def history(table, polled):
    """A source, and its states at the start, in the second file, after version 1, and after version 2."""
    drive = polled(source := Delta("rows", table, follow=True))
    states = [saved(drive)]
    for step in (lambda: take(drive, 4), drive.now, lambda: (append(table, [6]), drive.now())):
        step()
        states.append(saved(drive))
    return source, states


def test_rows_can_come_again_after_appends_and_compactions(table, history):
    source, states = history
    append(table, [7])
    DeltaTable(table).optimize.compact()
    assert {why_not(source, *pair) for pair in [*pairwise(states), *zip(states)]} == {""}


@pytest.mark.parametrize("few_files", [0, 16])
@pytest.mark.parametrize(("number", "needing_it"), [(0, [0]), (1, [0, 1]), (2, [0, 1, 2])])
def test_only_states_before_the_end_of_a_lost_file_need_it(table, history, monkeypatch, number, needing_it, few_files):
    monkeypatch.setattr(delta_read_log, "_FEW_FILES", few_files)
    source, states = history
    (table / action_in(table, number, "add")["path"]).unlink()
    for later in (states[-1], None):
        answers = [why_not(source, state, later) for state in states]
        assert [index for index, why in enumerate(answers) if why] == needing_it
        assert answers[0].endswith("probably to a vacuum")


def test_the_next_commit_is_looked_for_although_none_of_its_rows_were_committed(table, history):
    source, states = history
    (table / action_in(table, 2, "add")["path"]).unlink()
    assert "has lost the file" in source._why_not_again(Since([states[2]], [], 6, 6, was_committed=False))


def test_a_deletion_takes_rows_only_from_a_state_that_has_no_version_yet(table, history):
    source, (start, middle, _, end) = history
    DeltaTable(table).delete("id = 1")
    assert "DELETE has changed earlier rows" in why_not(source, start, end)
    assert why_not(source, middle, end) == why_not(source, middle) == ""


@pytest.mark.parametrize("lose", [shutil.rmtree, lambda path: make_anew(path, 4)])
def test_no_row_comes_again_from_a_table_that_was_dropped(table, history, lose):
    source, states = history
    lose(table)
    assert all(why_not(source, state, states[-1]) for state in states[:-1])
