"""Many or large files are read back and finished in the sink's thread, and the run's end waits for that."""

import threading

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors.files.write.partitioned import journal as partitioned
from streamweave_lab.connectors.files.write.spooled import journal
from streamweave_lab.connectors.files.write.spooled.recovery import Recovery
from streamweave_lab.connectors.files.write.spooled.spools import Spools
from tests.connectors.files.write.between_runs.jobs import BadRowError, row_of
from tests.engine.checkpoints.diary import in_real_time
from tests.waiting import until


@pytest.fixture
def threads(monkeypatch):
    """The threads in which files are finished or recovered. Two files or 20 bytes count as much."""
    seen = set()
    monkeypatch.setattr(partitioned, "_MANY_FILES", 1)
    monkeypatch.setattr(journal, "MUCH_BYTES", 20)
    for owner, name in ((Spools, "publish"), (Recovery, "check"), (Recovery, "take_back")):

        def noting(*arguments, real=getattr(owner, name), **options):  # noqa: B008 - binds the method of this turn
            seen.add(threading.current_thread().name)
            return real(*arguments, **options)

        monkeypatch.setattr(owner, name, noting)
    return seen


async def paused(job, **settings):
    run = job.graph(range(40), **settings).start(store=job.store, resume=True)
    await run.pause(when=sw.col("n") == 25, at="rows.out")
    await run.breakpoint_hit()
    return run


async def failing_after(job, count, **settings):
    """Return a run that gets a bad row once its sink has the good ones. A failure drops those still on their way."""
    rows = sw.Queue("rows")
    for n in range(count):
        rows.put_nowait(row_of(n))
    run = job.graph_from(rows, **settings).start()
    await until(lambda: run.status().node("out").items_in["in"] == count)
    rows.put_nowait(row_of(-1))
    return run


@pytest.mark.parametrize("kind", ["one file", "folders", "named files"])
@in_real_time
async def test_a_suspend_and_its_resume_leave_the_files_to_the_thread(job, threads):
    await (await paused(job)).suspend()
    assert job.numbers()[:25] == [*range(25)]
    await job.graph(range(40)).start(store=job.store, resume=True).done()
    assert (job.numbers(), threads) == ([*range(40)], {"sink out"})


@pytest.mark.parametrize("kind", ["folders"])
@in_real_time
async def test_the_files_of_a_failed_run_are_there_when_it_is_done(job, threads):
    run = await failing_after(job, 40)
    with pytest.raises(sw.errors.RunFailedError, match=BadRowError.__name__):
        await run.done()
    assert (job.numbers(), threads) == ([*range(40)], {"sink out"})


@pytest.mark.parametrize("kind", ["folders"])
@pytest.mark.filterwarnings("ignore::RuntimeWarning")
@in_real_time
async def test_the_warning_and_the_error_of_that_thread_are_reported(job, threads, monkeypatch):
    await job.graph(range(10)).start().done()
    run = await failing_after(job, 25, mode="replace partitions")
    monkeypatch.setattr(Spools, "publish", lambda *_, **__: 1 / 0)
    with pytest.raises(sw.errors.RunFailedError):
        await run.done()
    assert {"sink.old_output_kept", "node.close_failed"} <= {event.event for event in run.events}
