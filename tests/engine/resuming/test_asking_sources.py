"""No sink removes a row before its sources have shown that they can send the items again."""

import asyncio
import gzip
import json
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.files.read.resharding import redistribute_states
from streamweave_lab.engine.resuming.stored_state import WholeState
from streamweave_lab.engine.resuming.trials.asking import ask_rollback_in_place
from streamweave_lab.errors import RunFailedError, StateError
from streamweave_lab.state.savepoints import write_savepoint
from streamweave_lab.state.savepoints_offline import restore_savepoint
from streamweave_lab.testing.loop import run_virtual

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("in").mkdir()


def copying(source, *steps):
    path = source
    for step in steps:
        path >>= step
    return sw.Graph("g", path >> c.JSONLinesFile("out", "out.jsonl"))


def written():
    return [json.loads(line) for line in Path("out.jsonl").read_text().splitlines()]


def checkpoints():
    return [info.id for info in sw.FolderStore("state").list("g")]


def play(graph, *acts, end="suspend", **options):
    """Run for a while before and after each act. A text is the name of a savepoint to take, or "checkpoint"."""

    async def main():
        run = graph.start(store=sw.FolderStore("state"), at_end="suspend", **options)
        for act in acts:
            await asyncio.sleep(3)
            if isinstance(act, str):
                await (run.checkpoint() if act == "checkpoint" else run.savepoint(act))
            else:
                act()
        await asyncio.sleep(3)
        if not run.settled:
            await getattr(run, end)()
        run.raise_failure()
        return {each.event: each.message for each in run.events}

    return run_virtual(main())


def assert_refused(graph, match, resume="before"):
    before = written(), checkpoints()
    with pytest.raises(StateError, match=f"rows of out for good.*{match}.*allow_changed=True"):
        play(graph, resume=resume)
    assert (written(), checkpoints()) == before


# --- Readers of users ---


class Server:
    def __init__(self, **splits):
        self.splits, self.oldest, self.error, self.asked = splits or {"log": [1]}, 0, None, []

    def __deepcopy__(self, _):
        return self

    def adding(self, *items, split="log"):
        return lambda: self.splits.setdefault(split, []).extend(items)


class Believed(sw.SplitReader):
    def __init__(self, server):
        self.server, self.at = server, {}

    def add(self, split, position):
        self.at[split] = position or 0

    def read(self, splits, limit, timeout):
        for split in splits:
            start = max(self.at[split], self.server.oldest)
            if items := self.server.splits[split][start:]:
                self.at[split] = start + len(items)
                yield sw.Chunk(split, items, self.at[split])


class Forgetting(Believed):
    def acknowledge(self, positions):
        self.server.oldest = max(self.server.oldest, positions["log"])


class Answering(Believed):
    def acknowledge(self, positions):
        pass

    def why_not_replayable(self, positions):
        server = self.server
        server.asked.append(dict(positions))
        if server.error:
            raise server.error
        if any((at or 0) > len(server.splits[split]) for split, at in positions.items()):
            return "it was cut back"
        return f"it begins at {server.oldest}" if min(at or 0 for at in positions.values()) < server.oldest else None


class Feed(sw.SplitSource):
    follow = True

    def __init__(self, server, kind):
        super().__init__("feed")
        self.server, self.reader_kind = server, kind

    def splits(self):
        return list(self.server.splits)

    def reader(self):
        return self.reader_kind(self.server)


def past_a_savepoint(kind):
    server = Server()
    graph = copying(Feed(server, kind))
    play(graph, "before", server.adding(2, 3))
    return server, graph


@pytest.mark.parametrize("kind", [Believed, Answering])
def test_a_reader_that_has_its_items_or_says_nothing_is_rolled_back(kind):
    _, graph = past_a_savepoint(kind)
    assert "removed 2 rows" in play(graph, resume="before")["sink.rows_removed"]
    assert written() == [1, 2, 3]


def test_a_reader_that_acknowledges_is_not_rolled_back_by_any_way():
    _, graph = past_a_savepoint(Forgetting)
    assert_refused(graph, "acknowledged")
    assert_refused(graph, "acknowledged", resume=checkpoints()[-2])
    store = sw.FolderStore("state")
    assert "acknowledged" in sw.rehearse(graph, "before", store=store).problems[-1]
    assert "keeps the rows" in sw.rehearse(graph, "before", store=store, allow_changed=True).going_back["out"]
    restore_savepoint(store, "g", "before")
    assert not sw.rehearse(graph, store=store).ready
    assert_refused(graph, "acknowledged", resume=True)


def test_a_reader_that_acknowledges_is_believed_as_long_as_no_later_item_was_committed():
    server = Server()
    graph = copying(Feed(server, Forgetting))
    play(graph, "before")
    play(graph, server.adding(2, 3), resume="before", end="stop")
    assert "removed 2 rows" in play(graph, resume=True)["sink.rows_removed"]
    assert written() == [1, 2, 3]


@pytest.mark.parametrize("next_resume", [True, "before"])
def test_the_rows_that_an_allowed_rollback_has_kept_also_survive_a_crash_right_after_it(next_resume):
    _, graph = past_a_savepoint(Forgetting)
    said = play(graph, resume="before", allow_changed=True, end="stop")
    assert "acknowledged" in said["source.going_back"]
    assert "acknowledged" in said["sink.rows_kept"]
    play(graph, resume=next_resume, allow_changed=True)
    assert written() == [1, 2, 3]


def test_those_rows_also_survive_a_second_rollback_but_do_not_hinder_one_to_a_later_savepoint():
    server, graph = past_a_savepoint(Forgetting)
    play(graph, resume="before", allow_changed=True)
    assert_refused(graph, "acknowledged")
    graph = copying(Feed(server, Believed))
    play(graph, "later", server.adding(4), resume=True)
    assert "removed 1 row" in play(graph, resume="later")["sink.rows_removed"]


def test_the_rows_that_a_rollback_keeps_for_a_source_that_never_goes_far_back_survive_a_crash_too(monkeypatch):
    _, graph = past_a_savepoint(Forgetting)
    monkeypatch.setattr(Feed, "_goes_far_back", lambda _: False)
    play(graph, resume="before", end="stop")
    play(graph, resume=True)
    assert written() == [1, 2, 3]


def test_a_damaged_checkpoint_refuses_nothing_and_the_rows_of_acknowledged_items_stay():
    _, graph = past_a_savepoint(Forgetting)
    store = sw.FolderStore("state")
    older = replace(store.read("g", checkpoints()[-2]), passed_over=("the newest is damaged",))
    assert ask_rollback_in_place(store, graph, WholeState.of_one_loop(older), None, allow_changed=False) == {}
    with patch.object(sw.FolderStore, "latest", lambda *_: older):
        assert "acknowledged" in play(graph, resume=True)["sink.rows_kept"]
    assert written() == [1, 2, 3]


def test_a_corrected_run_continues_at_its_failure_if_going_back_would_lose_rows():
    def graph(parse):
        return copying(Feed(server, Forgetting), sw.Map("parse", parse), sw.Map("check", int))

    server = Server()
    with pytest.raises(RunFailedError):
        play(graph(lambda n: "?" if n == 3 else n), "checkpoint", server.adding(2, 3))
    with pytest.raises(RunFailedError, match="check"):
        play(graph(abs), resume=True)
    assert written() == [1, 2]


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"oldest": 2}, "begins at 2"),
        ({"splits": {"log": [1, 2]}}, "cut back"),
        ({"splits": {"other": []}}, "'log' is gone"),
        ({"error": ConnectionError("no route")}, "cannot be reached.*no route"),
        ({"error": KeyError("oops")}, "fails when it is asked"),
    ],
)
def test_a_rollback_is_refused_with_the_answer_of_the_reader(change, why):
    server, graph = past_a_savepoint(Answering)
    vars(server).update(change)
    assert_refused(graph, why)


def test_a_split_that_began_after_the_savepoint_is_asked_for_its_beginning():
    server = Server()
    graph = copying(Feed(server, Answering))
    play(graph, "before", server.adding(2, split="new"))
    play(graph, resume="before")
    assert server.asked == [{"log": 1, "new": None}, {"log": 1, "new": 1}]


def after_a_crash():
    server = Server()
    graph = copying(Feed(server, Answering))
    play(graph, "checkpoint", server.adding(2, 3), end="stop")
    return server, graph


def test_a_resume_after_a_crash_keeps_the_rows_that_cannot_come_again_and_says_why():
    server, graph = after_a_crash()
    server.oldest = 3
    assert "feed (it begins at 3)" in play(graph, resume=True)["sink.rows_kept"]
    assert written() == [1, 2, 3]


def test_a_resume_after_a_crash_waits_for_the_server_before_it_removes_a_row():
    server, graph = after_a_crash()
    server.error, seen = ConnectionError(), []
    said = play(graph, lambda: seen.extend(written()), lambda: setattr(server, "error", None), int, int, resume=True)
    assert seen == written() == [1, 2, 3]
    assert "sink.rows_removed" in said


def test_a_sink_that_removes_nothing_has_no_source_asked():
    server = Server()
    graph = sw.Graph("g", Feed(server, Answering) >> sw.Count("n"))
    play(graph, "before", server.adding(2))
    play(graph, resume="before")
    play(graph, resume=True)
    assert not server.asked


def test_a_failed_run_without_a_store_goes_back_without_removing_acknowledged_rows():
    server = Server()

    class Fragile(sw.Step):
        def on_item(self, item):
            self.emit(self.out, item)

        def on_watermark(self, time):
            pass

        def woken(self, now):
            if 3 in server.splits["log"] and not server.error:
                server.error = True
                raise ValueError("not about an item")
            self.wake_at(now + 5)

        def opened(self):
            self.wake_at(self.clock.now() + 5)

    async def main():
        graph = copying(Feed(server, Forgetting), Fragile("fragile"))
        graph.start()
        await asyncio.sleep(1)
        run = graph.start(resume=True)
        server.adding(2, 3)()
        with pytest.raises(RunFailedError):
            await run.done()
        server.oldest = 3
        run = graph.start(resume=True)
        await asyncio.sleep(1)
        await run.drain()

    run_virtual(main())
    assert written() == [1, 2, 3]


# --- Replay ---


def test_a_rollback_is_refused_if_a_list_has_become_shorter():
    def graph(count):
        return copying(sw.Replay("n", list(range(count)), every=2))

    play(graph(4), "before", int)
    assert_refused(graph(3), "only 3 items, and had sent 4")
    play(graph(4), int, resume="before")
    assert written() == [0, 1, 2, 3]


# --- Files ---


def put(name, *numbers, mode="w"):
    rows = [{"n": n} for n in numbers]
    if name.endswith(".parquet"):
        pa, pq = pytest.importorskip("pyarrow"), pytest.importorskip("pyarrow.parquet")
        pq.write_table(pa.Table.from_pylist(rows), name)
    elif name.endswith(".json"):
        Path(name).write_text(json.dumps(rows))
    else:
        lines = ["n", *numbers] if name.endswith(".csv") else map(json.dumps, rows)
        with (gzip.open if name.endswith(".gz") else open)(name, f"{mode}t") as file:
            file.writelines(f"{line}\n" for line in lines)


def numbers():
    return [int(row["n"]) for row in written()]


def savepoint_of_the_newest(name="before"):
    store = sw.FolderStore("state")
    write_savepoint(store, name, store.latest("g"))


READERS = {"jsonl": c.JSONLines, "jsonl.gz": c.JSONLines, "csv": c.CSV, "parquet": c.Parquet, "json": c.JSONArray}
HARMS = {
    "deleted": lambda name: Path(name).unlink(),
    "shortened": lambda name: put(name, 2),
    "replaced": lambda name: put(name, 7, 8, 9),
}


def folder_past_a_savepoint(suffix):
    put(f"in/a.{suffix}", 1)
    graph = copying(READERS[suffix]("files", "in"))
    play(graph)
    savepoint_of_the_newest()
    put(f"in/b.{suffix}", 2, 3)
    put(f"in/c.{suffix}", 4)
    play(graph, resume=True)
    return graph


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("harm", HARMS)
@pytest.mark.parametrize("suffix", READERS)
def test_a_file_that_was_first_read_after_the_savepoint_must_be_as_it_was(suffix, harm):
    graph = folder_past_a_savepoint(suffix)
    HARMS[harm](f"in/b.{suffix}")
    assert_refused(graph, f"in/b.{suffix}")


@pytest.mark.parametrize("suffix", READERS)
def test_a_file_that_was_finished_before_the_savepoint_may_be_gone(suffix):
    graph = folder_past_a_savepoint(suffix)
    Path(f"in/a.{suffix}").unlink()
    put(f"in/b.{suffix}", 2, 3)  # the same, with another time
    play(graph, resume="before")
    assert numbers() == [1, 2, 3, 4]


def test_a_file_that_the_newest_checkpoint_has_forgotten_is_missed_by_the_count():
    graph = folder_past_a_savepoint("jsonl")
    Path("in/b.jsonl").unlink()
    play(graph, resume=True)
    assert_refused(graph, "files with 2 items are gone")


@pytest.mark.parametrize("follow", [False, True])
def test_a_single_file_that_has_lost_its_later_lines_is_not_rolled_back(follow):
    put("a.jsonl", 1)
    graph = copying(c.JSONLines("file", "a.jsonl", follow=follow))
    play(graph)
    savepoint_of_the_newest()
    put("a.jsonl", 2, 3, mode="a")
    play(graph, resume=True)
    play(graph, resume="before")
    put("a.jsonl", 1, 2)
    assert_refused(graph, "a.jsonl")
    assert numbers() == [1, 2, 3]


def rotate():
    Path("in/app.jsonl").rename("in/app.jsonl.1")
    put("in/app.jsonl", 3)


@pytest.mark.parametrize("end", ["suspend", "stop"])
@pytest.mark.parametrize("is_rotated_away", [False, True])
def test_a_rotated_log_is_read_again_only_while_it_is_there(end, is_rotated_away):
    put("in/app.jsonl", 1)
    graph = copying(c.JSONLines("log", "in/*.jsonl", follow=True))
    play(graph, "checkpoint", "before", lambda: put("in/app.jsonl", 2, mode="a"), rotate, end=end)
    if is_rotated_away:
        Path("in/app.jsonl.1").unlink()
    if end == "suspend" and is_rotated_away:
        assert_refused(graph, "rotated away")
    else:
        said = play(graph, resume="before" if end == "suspend" else True)
        assert ("rotated away" in said.get("sink.rows_kept", "")) == is_rotated_away
        assert numbers() == ([1, 2, 3, 3] if is_rotated_away else [1, 2, 3])


@pytest.mark.parametrize("suffix", ["jsonl", "parquet"])
def test_a_cleaner_of_delivered_files_does_not_double_rows_after_a_crash(suffix):
    put(f"in/a.{suffix}", 1)
    graph = copying(READERS[suffix]("files", "in", follow=True))
    play(graph, "checkpoint", lambda: put(f"in/b.{suffix}", 2), end="stop")
    Path(f"in/a.{suffix}").unlink()
    play(graph, resume=True)
    assert numbers() == [1, 2]


@pytest.mark.parametrize("suffix", ["jsonl", "csv"])
def test_after_a_crash_the_rows_of_a_file_that_is_gone_are_kept(suffix):
    async def slowly(row):
        await asyncio.sleep(2.5)
        return row

    for name, number in zip("abc", (1, 2, 3), strict=True):
        put(f"in/{name}.{suffix}", number)
    graph = copying(READERS[suffix]("files", "in"), sw.MapAsync("slow", slowly, concurrency=1))
    play(graph, int, end="stop")
    Path(f"in/b.{suffix}").unlink()
    assert f"b.{suffix} is gone" in play(graph, int, resume=True)["sink.rows_kept"]
    assert numbers() == [1, 2, 1, 3]


def test_what_identifies_a_finished_file_moves_with_it_to_other_shards():
    state = {"names": ["a", "b"], "sent": [1, 1], "done": [True, True], "places": {}, "position": 2}
    moved = redistribute_states([state | {"wholes": ["1:x", "2:y"]}], 2, "ab".index)
    assert [each["wholes"] for each in moved] == [["1:x"], ["2:y"]]
