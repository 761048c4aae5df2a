"""A resume looks for the rows that its checkpoint counts. If they are gone, it is refused or counts them as lost."""

import shutil

import pytest

import streamweave_lab as sw
from streamweave_lab.connector_base.driver.handover import handed_over
from streamweave_lab.errors import RunFailedError, StateError
from streamweave_lab.state.committing import CommitLink
from streamweave_lab.state.outages import Outage
from streamweave_lab.status.losses import Loss
from streamweave_lab.testing import Drive
from tests.connectors.files.write.between_runs.jobs import each_sink
from tests.connectors.on_worker import OnWorker
from tests.engine.checkpoints.diary import in_real_time
from tests.waiting import until

REFUSED = (StateError, RunFailedError)


def clear(job):
    shutil.rmtree(job.out)
    job.out.mkdir()


@each_sink
@pytest.mark.parametrize("shards", [0, pytest.param(2, marks=pytest.mark.long)])
def test_a_cleared_folder_refuses_the_resume_unless_the_user_accepts_the_loss_once(job, shards):
    job.resume(range(15), at_end="suspend")
    clear(job)
    with pytest.raises(REFUSED, match=r"lacks (15 )?rows that the checkpoint counts.*allow_changed=True"):
        job.resume(range(20), shards=shards)
    assert not list(job.out.iterdir())
    run = job.resume(range(20), allow_changed=True, **({"shards": shards} if shards else {"at_end": "suspend"}))
    assert run.status().losses == (Loss("out", "output", 15, is_earlier=True),)
    assert any("out has lost 15 rows" in event.message for event in run.events)
    assert job.resume(range(22)).status().losses == run.status().losses
    assert job.numbers() == [*range(15, 22)]


@each_sink
@pytest.mark.parametrize("after", [2, 0])
@pytest.mark.long
def test_shards_go_on_without_their_lost_rows_if_the_user_insists(job, after):
    job.resume(range(8), shards=2)
    job.resume(range(15), shards=2)
    clear(job)
    with pytest.raises(REFUSED, match="that the checkpoint counts"):
        job.resume(range(30), shards=after)
    run = job.resume(range(30), shards=after, allow_changed=True)
    (loss,) = run.status().losses
    job.resume(range(34), shards=after)
    # The rows that were still in the checkpoint are written again.
    assert (loss.cause, loss.items + len(job.numbers()), job.numbers()[-19:]) == ("output", 34, [*range(15, 34)])


@pytest.mark.parametrize("kind", ["one file", "rolling", "folders", "named files"])
def test_a_shard_writes_on_behind_a_lost_spool(job):
    def rows(*numbers):
        return [{"n": n, "day": "d0"} for n in numbers]

    worker = OnWorker(job.sink())
    worker.commit(rows(0, 1))
    state = worker.saved(rows(2))
    clear(job)
    worker = OnWorker(job.sink(), state)
    driver = worker.node._driver
    with pytest.raises(StateError, match="lacks 2 rows"):
        driver.check_output(accepts_loss=False)
    driver.check_output(accepts_loss=True)
    driver.give_up_gone_rows()
    OnWorker(job.sink(), state).node._driver.check_output(accepts_loss=False)
    worker.node.committed(state)
    worker.commit(rows(3))
    worker.finish().node.committed(worker.saved())
    assert job.numbers() == [2, 3]


@pytest.mark.parametrize("kind", ["lines", "one file", "folders"])
def test_the_only_file_or_folder_is_missed_although_the_hidden_notes_are_there(job):
    job.resume(range(15), at_end="suspend")
    (visible,) = job.out.glob("rows*")
    away = visible.rename(job.out.parent / "far") if visible.is_dir() else None
    content = None if away else visible.read_bytes()
    visible.unlink(missing_ok=True)
    with pytest.raises(REFUSED, match="lacks 15 rows"):
        job.resume(range(20))
    away.rename(visible) if away else visible.write_bytes(content)
    assert not job.resume(range(20)).status().losses
    assert job.numbers() == [*range(20)]


@pytest.mark.parametrize("kind", ["rolling", "folders", "named files"])
def test_finished_files_that_a_reader_may_have_taken_are_only_named(job):
    job.resume(range(15), at_end="suspend")
    (first := job.files()[0]).unlink()
    assert not job.resume(range(20)).status().losses
    assert any("1 finished file" in text and first.name in text for text in job.said)


@each_sink
def test_a_resume_of_whole_output_says_nothing(job):
    job.resume(range(15), at_end="suspend")
    job.resume(range(20))
    assert (job.said, job.numbers()) == ([], [*range(20)])


@pytest.mark.parametrize("kind", ["lines"])
def test_lines_that_a_later_run_has_replaced_are_gone(job):
    job.resume(range(5), at_end="suspend")
    job.run(range(5), "replace")
    with pytest.raises(REFUSED, match='a later run with mode="replace" has replaced'):
        job.resume(range(8))
    job.resume(range(8), allow_changed=True, at_end="suspend")
    job.resume(range(9))


@pytest.mark.parametrize("kind", ["one file"])
def test_the_rows_that_waited_to_replace_a_file_are_not_taken_for_those_in_it(job):
    job.run([110, 120])
    job.run([110, 120, -1], "replace", store=job.store)
    for spool in job.out.rglob("*.spool"):
        spool.unlink()
    with pytest.raises(REFUSED, match=r"unfinished files .* lacks 2 rows"):
        job.resume([110, 120, -1], "replace")


@pytest.mark.parametrize("kind", ["folders"])
@pytest.mark.parametrize("mode", ["replace", "replace partitions"])
@pytest.mark.filterwarnings("ignore::RuntimeWarning")
@in_real_time
async def test_an_edit_that_would_replace_the_rows_so_far_is_refused_or_counts_them(job, mode):
    run = job.graph(range(20), every=3600, mode=mode).start()
    await until(lambda: run["rows"].position)
    edited = job.graph(range(20), mode="replace", partition_by=["day", "n"])
    with pytest.raises(StateError, match="would replace the rows so far"):
        edited.start(resume=True)
    assert not run.settled
    edited = job.graph(range(20), mode="replace", partition_by=["n"]).start(resume=True, allow_changed=True)
    await edited.done()
    assert edited.status().losses == (Loss("out", "output", 1, is_earlier=True),)


@pytest.mark.parametrize("kind", ["lines", "one file", "folders"])
@pytest.mark.parametrize("shards", [0, pytest.param(2, marks=pytest.mark.long)])
def test_a_renamed_sink_counts_the_rows_that_it_replaces(job, shards):
    job.resume(range(15), "replace", shards=shards)
    job.name = "report"
    with pytest.raises(StateError, match='report would replace the rows of out, unless it gets mode="append"'):
        job.resume(range(20), "replace", shards=shards)
    run = job.resume(range(20), "replace", shards=shards, allow_changed=True)
    assert (run.status().losses, job.numbers()) == ((Loss("report", "output", 15, is_earlier=True),), [*range(15, 20)])


@pytest.mark.parametrize("kind", ["lines", "one file"])
def test_a_sink_with_a_new_path_continues_there_and_says_where_its_earlier_rows_are(job):
    job.resume(range(15), at_end="suspend")
    old, job.out = job.out, job.out.with_name("elsewhere")
    job.out.mkdir()
    assert not job.resume(range(20), at_end="suspend").status().losses
    (said,) = job.said
    assert f"and wrote to {old}" in said
    job.resume(range(22))
    assert (job.said, job.numbers()) == ([], [*range(15, 22)])


@pytest.mark.parametrize("kind", ["one file"])
def test_an_emptied_file_is_gone_too(job):
    job.resume(range(15), at_end="suspend")
    job.files()[0].write_text("")
    with pytest.raises(REFUSED, match="emptied, so the output lacks 15 rows"):
        job.resume(range(20))
    job.resume(range(20), allow_changed=True)
    assert (job.numbers(), [text for text in job.said if "moved or deleted" in text]) == ([*range(15, 20)], [])


@pytest.mark.parametrize("kind", ["folders"])
def test_a_run_whose_waiting_rows_a_later_one_has_given_up_is_told_of_that_run(job):
    job.run(range(15))
    job.run([110, -1], "replace partitions", store=job.store)
    job.run([150], "replace partitions")
    assert any("given up" in text for text in job.said)
    with pytest.raises(REFUSED, match="another run has begun to write"):
        job.resume([110, -1], "replace partitions")


@pytest.mark.parametrize("kind", ["one file"])
@in_real_time
async def test_another_spelling_of_the_path_is_no_edit(job):
    run = job.graph(range(20), every=3600, mode="replace").start()
    await until(lambda: run["rows"].position)
    job.out = job.out / ".." / "out"
    await job.graph(range(20), mode="replace").start(resume=True).done()
    assert job.numbers() == [*range(20)]


@pytest.mark.parametrize("kind", ["folders"])
@in_real_time
async def test_with_a_store_other_partitions_are_refused_while_the_old_run_goes_on(job):
    run = job.graph(range(20), every=3600, mode="replace").start(store=job.store)
    await until(lambda: run["rows"].position)
    with pytest.raises(StateError, match="was begun with another partition_by="):
        job.graph(range(20), mode="replace", partition_by="n").start(store=job.store, resume=True, allow_changed=True)
    assert not run.settled
    await run.suspend()


@pytest.mark.parametrize("kind", ["rolling folders"])
def test_the_rows_that_still_wait_in_spools_are_not_counted_as_gone(job):
    worker = OnWorker(job.sink())
    worker.commit([{"n": n, "day": "d0"} for n in range(4)])
    state = worker.commit()
    shutil.rmtree(job.out / "rows")
    with pytest.raises(StateError, match="lacks 3 rows"):
        OnWorker(job.sink(), state).node._driver.check_output(accepts_loss=False)


@pytest.mark.parametrize("kind", ["one file"])
def test_a_shard_misses_the_only_file_that_it_has_finished(job):
    worker = OnWorker(job.sink())
    worker.node._link = CommitLink(list, list, Outage("sink", "out", str, print), True, 1.0, print)
    worker.commit([{"n": 1, "day": "d0"}])
    worker.node.finished()
    worker.commit()
    state = worker.saved()
    (notes,) = job.out.glob(".*")
    notes.rename(job.out.parent / "notes")
    OnWorker(job.sink(), state).node._driver.check_output(accepts_loss=False)  # the file alone is enough
    (job.out.parent / "notes").rename(notes)
    job.files()[0].unlink()
    with pytest.raises(StateError, match="lacks 1 row"):
        OnWorker(job.sink(), state).node._driver.check_output(accepts_loss=False)


@pytest.mark.parametrize("kind", ["rolling", "one file"])
def test_files_that_were_copied_without_their_hidden_notes_are_not_gone(job):
    job.resume(range(8), at_end="suspend")
    for hidden in job.out.glob(".*"):
        shutil.rmtree(hidden)
    assert not job.resume(range(12)).status().losses
    assert job.numbers() == [*range(12)]


class Forgetful:
    def __init__(self, answer):
        self.answer = answer

    def row(self, item):
        return item

    def write(self, pending):
        pass

    def rows_gone(self, pending):
        return self.answer

    def close(self):
        pass


class Own(sw.DestinationSink):
    def __init__(self, answer):
        super().__init__("out")
        self.answer = answer

    def destination(self):
        return Forgetful(self.answer)


@pytest.mark.parametrize(
    ("answer", "message"),
    [
        (sw.Gone("the list was cleared"), "the list was cleared, so the output lacks 3 rows"),
        (sw.Gone("some were deleted", rows=1), "lacks 1 row that"),
        (True, r"Forgetful.rows_gone must return None or sw.Gone\(why\), not a bool"),
    ],
)
def test_a_users_destination_can_say_that_rows_are_gone(tmp_path, answer, message):
    def run(answer):
        return sw.Graph("own", sw.Replay("rows", range(3)) >> Own(answer)).run_to_end(
            store=tmp_path / "s.db", resume=True
        )

    run(None)
    run(None)
    with pytest.raises(REFUSED, match=message):
        run(answer)


@pytest.mark.parametrize("kind", ["one file", "named files"])
def test_a_start_that_dies_after_finishing_the_files_of_shards_is_not_taken_for_lost_commits(job):
    state = OnWorker(job.sink()).commit([{"n": 1, "day": "d0"}])
    (moved,) = handed_over(job.sink(), {0: state}, before=[0], after=[], unreplayable_sources=()).values()
    for _ in range(2):
        drive = Drive(job.sink())
        drive.node._take_over(moved)
        drive.node._handover.finish()
    assert (drive.finish().events, job.numbers()) == ([], [1])
