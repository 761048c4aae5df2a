"""Sources can be divided among shards, sent to workers, and resumed there."""

import cloudpickle
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, HostMetrics, JSONLines, Lines, NYCFlights, NYCWeather


def sent(source):
    there = cloudpickle.loads(cloudpickle.dumps(source))
    return there.on_epoch(0, 1) if hasattr(there, "on_epoch") else there


def write_files(folder, files, head=""):
    folder.mkdir(exist_ok=True, parents=True)
    for file in files:
        (folder / f"{file:02}.txt").write_text(head + "".join(f"{10 * file + n}\n" for n in range(10)))


def number(item):
    return int(item["n"] if isinstance(item, dict) else item)


@pytest.mark.parametrize("shards", [1, 2, 7, 16])
@pytest.mark.parametrize(("kind", "files"), [(Lines, 1), (CSV, 3), (JSONLines, 20)])
def test_each_line_is_read_once_and_reaches_its_window(tmp_path, kind, files, shards):
    write_files(tmp_path, range(files), "n\n" * (kind is CSV))
    source = kind("lines", tmp_path / "*.txt", time=number)
    windows = source >> sw.Window("window", sw.count(), sw.Tumbling(seconds=15)) >> sw.Collect("counts")
    graph = sw.Graph("files", windows, source >> sw.Collect("all"))
    run = graph.run_to_end(shards=shards)
    assert sorted(map(number, run["all"].items)) == list(range(10 * files))
    assert run["counts"].items == graph.run_to_end()["counts"].items


@pytest.mark.parametrize("shards", [1, 2, 7, 16])
def test_parts_resume_after_files_were_added_and_removed_and_their_folder_was_moved(tmp_path, polled, shards):
    folder, states, seen = tmp_path / "in", {}, []
    for turn in range(4):
        write_files(folder, range(4 * turn, 4 * turn + 4), "n\n")
        for shard, part in enumerate(CSV("rows", folder).parts(shards)):
            drive = polled(sent(part))
            if shard in states:
                drive.node.restore(states[shard])
            seen += drive.now()
            states[shard] = drive.node.snapshot()
            assert drive.events == []
        for file in sorted(folder.iterdir())[1::2]:
            file.unlink()
        folder = folder.rename(tmp_path / f"in{turn}")
    assert sorted(map(number, seen)) == list(range(160))


@pytest.mark.parametrize(("gone", "rest"), [("00.txt", [*range(10, 30)]), ("01.txt", [*range(4, 10), *range(20, 30)])])
def test_a_resumed_source_names_a_removed_file_that_it_had_not_finished(tmp_path, polled, gone, rest):
    write_files(tmp_path, range(3))
    before = polled(JSONLines("lines", tmp_path))
    before.node.poll(4)
    state = before.node.snapshot()
    (tmp_path / gone).unlink()
    after = polled(JSONLines("lines", tmp_path))
    after.node.restore(state)
    assert after.to_end() == rest
    assert [(event, gone in text) for event, text, _ in after.events] == [("source.file_removed", True)]


@pytest.mark.parametrize("path", ["in", "in/*.txt", "*/00.txt", "in/../in/*", "**/**/*.txt", "in/00.txt"])
def test_a_relative_path_means_the_same_files_in_another_working_directory(tmp_path, polled, monkeypatch, path):
    write_files(tmp_path / "[home]" / "in", [0])
    monkeypatch.chdir(tmp_path / "[home]")
    parts = JSONLines("lines", path).parts(3)
    monkeypatch.chdir(tmp_path)
    assert [n for part in parts for n in polled(sent(part)).to_end()] == list(range(10))


@pytest.mark.parametrize("kind", [NYCFlights, NYCWeather])
def test_recorded_data_resumes_on_a_worker_that_has_it_in_another_folder(polled, tmp_path, kind):
    source = kind("rows", limit=20)
    whole = polled(source).to_end()
    source._path = tmp_path / "only on the first machine"
    there = polled(sent(source))
    there.node.seek(12)
    assert there.to_end() == whole[12:]


def test_host_metrics_resume_on_a_worker(polled):
    there = polled(sent(HostMetrics("host", limit=3)))
    there.node.restore(2)
    assert len(there.to_end()) == 1
