"""The timeline of a record, and its moments: thinning keeps every incident, edit and peak."""

import random
import struct
from itertools import pairwise

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from streamweave_lab.recording import in_memory
from streamweave_lab.recording.archive import RunArchive
from streamweave_lab.recording.entries import EVENT, MOMENT, PIN, RecordEntry
from streamweave_lab.recording.in_memory import RecordInMemory
from streamweave_lab.recording.points import Point, PointMaker, merged, points_in
from streamweave_lab.recording.reading import Record, RecordedRun, read_from_storage
from streamweave_lab.recording.segments import SegmentLog
from streamweave_lab.recording.thinning import thin_by_half
from streamweave_lab.recording.timeline import WEEK_SECONDS, moment_in, timeline_of
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.run_end import RunEnd
from tests.recording import night
from tests.recording.night import DAY, HOUR, INCIDENTS, MINUTE, MONDAY, PEAK, PEAK_AT, RATE
from tests.recording.shop import shop


@pytest.fixture(scope="module")
def record(tmp_path_factory):
    return sw.read_record(night.record_two_days(tmp_path_factory.mktemp("night") / "store"))


def point(at, seconds=1.0, rate=1.0):
    return Point(at, at, seconds, *[rate] * 12)


def test_the_thinned_points_still_add_up_to_all_items_and_errors(record):
    points = timeline_of(record).points
    items = RATE * (2 * DAY - HOUR) + (PEAK - RATE) * MINUTE
    assert sum(each.seconds for each in points) == 2 * DAY
    assert sum(each.rate * each.seconds for each in points) == pytest.approx(items)
    assert sum(each.errors * each.seconds for each in points) == pytest.approx(2 * MINUTE * RATE)
    assert sum(each.delivered * each.seconds for each in points) == pytest.approx(items - 2 * MINUTE * RATE)
    assert len(points) < 2 * DAY / MINUTE / 4


def test_a_peak_of_one_minute_keeps_its_height_its_time_and_its_moment(record):
    highest = max(timeline_of(record).points, key=lambda each: each.peak_rate)
    assert (highest.peak_rate, highest.peak_at, highest.rate < PEAK / 2) == (PEAK, PEAK_AT, True)
    shown = moment_in(record, PEAK_AT + 1)
    assert (shown.last.taken_at, shown.moments[-1].taken_at) == (PEAK_AT, PEAK_AT - MINUTE)


@pytest.mark.parametrize("incident", INCIDENTS, ids=lambda each: each.cause)
def test_each_incident_keeps_its_first_moment_and_the_one_before(record, incident):
    assert sum(at < MONDAY + DAY for at in record.runs[0].times) < DAY / MINUTE / 10
    shown = moment_in(record, incident.began, incident.id)
    assert [each.id for each in shown.last.incidents] == [incident.id]
    assert (shown.moments[-1].taken_at, shown.last.taken_at) == (incident.began, incident.began + MINUTE)
    assert [each.uptime for each in shown.moments] == sorted(each.uptime for each in shown.moments)


def test_a_moment_has_only_the_events_up_to_it_and_the_timeline_has_the_edits(record):
    assert moment_in(record, MONDAY).last.events == ()
    assert [each.subject for each in moment_in(record, MONDAY + DAY).last.events] == ["limit: 1 → 40"]
    timeline = timeline_of(record)
    assert ([each.by for each in timeline.edits], [each.number for each in timeline.runs]) == (["anna"], [1])


def test_an_unknown_incident_or_a_time_outside_leads_to_the_nearest_moment(record):
    assert moment_in(record, PEAK_AT, "read").last.taken_at == PEAK_AT  # a word that every moment has
    assert moment_in(record, -1e12).last.taken_at == record.runs[0].times[0]
    assert moment_in(record, 1e12, "\ud800").last.taken_at == MONDAY + 2 * DAY
    with pytest.raises(StateError, match="no moment"):
        moment_in(Record("shop", "memory", ()), 0.0)


def test_an_incident_is_shown_with_the_root_that_it_had_in_the_end():
    status, first = shop({"price": 1}).run_to_end().status(), INCIDENTS[0]
    roots = [None, "out", "read", "read"]
    moments = [
        status.model_copy(update={"uptime": at, "incidents": [vars(first) | {"node": root}] if root else []})
        for at, root in enumerate(roots)
    ]
    entries = [RecordEntry.of(MOMENT, at, each) for at, each in enumerate(moments)]
    assert moment_in(Record("shop", "", (RecordedRun(entries, RunEnd("killed")),)), 0, first.id).last.uptime == 2


def test_the_timeline_reaches_back_a_week_with_some_hundred_points_for_each_span():
    now = 9 * DAY
    entries = [point(at, 10.0).entry() for at in range(10, now + 1, 10)]
    entries += [
        RecordEntry.of(EVENT, at, EventStatus(at=at, event="config.applied", level="info", message=""))
        for at in (DAY, 3 * DAY)
    ]
    runs = (RecordedRun([], RunEnd("killed", heard_at=1.0)), RecordedRun(entries, RunEnd("killed", heard_at=now)))
    timeline = timeline_of(Record("shop", "", runs))
    assert (len(timeline.runs), sum(each.seconds for each in timeline.points)) == (1, WEEK_SECONDS)
    assert [each.at for each in timeline.edits] == [3 * DAY]
    for span in (HOUR, DAY, WEEK_SECONDS):
        assert 250 < sum(each.at > now - span for each in timeline.points) < 2000


def test_without_a_store_a_day_stays_within_its_memory(monkeypatch):
    monkeypatch.setattr(in_memory, "MEMORY_BYTES", 400_000)
    kept = RecordInMemory("shop")
    night.live_through(DAY, in_memory=kept)
    assert 300_000 < sum(kept.storage.sizes().values()) <= 400_000
    record = read_from_storage(kept.storage, "shop")
    assert sum(each.seconds for each in timeline_of(record).points) == DAY
    assert all(moment_in(record, each.began, each.id).last.incidents for each in INCIDENTS)


def test_a_live_run_has_its_stored_past_and_its_newest_minutes_once_each():
    def entries(*times):
        return [each for at in times for each in (RecordEntry(MOMENT, at, b""), point(at).entry())]

    archive = RunArchive("shop", lambda: RecordedRun(entries(6, 7, 8), RunEnd("running", number=2)))
    for times in ((1, 2), (4, 6), (11,)):  # the last is of a run that has taken over
        SegmentLog(archive.in_memory.storage, "shop", 10**6).add(entries(*times))
    assert [[each.at for each in run._points()] for run in archive.record().runs] == [[1, 2], [4, 6, 7, 8]]


def test_a_record_in_memory_can_follow_that_of_the_run_before():
    first, second = RecordInMemory("shop"), RecordInMemory("shop")
    for kept, at in ((first, 1.0), (second, 2.0)):
        kept.add([point(at).entry()], RunEnd("stopped", heard_at=at))
    for _ in range(2):
        second.follow(first)
    second.add([point(3.0).entry()], RunEnd("running", heard_at=3.0))
    runs = read_from_storage(second.storage, "shop").runs
    assert [(run.end.number, [each.at for each in run._points()]) for run in runs] == [(1, [1]), (2, [2, 3])]


def test_an_incident_that_flaps_all_the_time_cannot_stop_the_thinning():
    chance = random.Random(1)
    entries = [
        each
        for at in range(400)
        for each in (RecordEntry(MOMENT, at, chance.randbytes(100)), RecordEntry(PIN, at, b""))
    ]
    for _ in range(8):
        entries = thin_by_half(entries, 1000)
    assert 10 < sum(each.kind == MOMENT for each in entries) <= 34


def test_a_pinned_moment_keeps_the_second_before_and_one_for_slow_streams():
    entries = [RecordEntry(PIN, 51, b""), *(RecordEntry(MOMENT, at, b"x") for at in range(100))]
    for _ in range(9):
        entries = thin_by_half(entries, 1000)
    assert [each.at for each in entries if each.kind == MOMENT] == [43, 50, 51, 99]


def test_a_pinned_event_stays_in_a_flood_of_others():
    entries = [RecordEntry(PIN, 50, b""), *(RecordEntry(EVENT, at, b"x" * 100) for at in range(100))]
    assert [each.at for each in thin_by_half(entries, 1000) if each.kind == EVENT and 25 <= each.at < 75] == [50]


def test_a_long_idle_time_does_not_swallow_the_busy_time_beside_it():
    points = [*(point(at) for at in range(1, 21)), point(9020, 9000, 0.0), *(point(at) for at in range(9021, 9041))]
    thinner = points_in(thin_by_half([each.entry() for each in points], 1000))
    assert [(each.seconds, each.rate) for each in thinner] == [*[(2, 1)] * 10, (9000, 0), *[(2, 1)] * 10]


def test_merging_keeps_the_highest_of_each_level_and_the_mean_of_each_rate():
    (both,) = merged([point(3, 3, 8.0), point(4, 1, 4.0)], lambda _: 4)
    assert both == Point(4, 3, 4, 7, 7, 7, *[8] * 9)


def test_a_damaged_point_is_left_out_and_a_longer_one_is_read():
    whole = point(1).entry()
    assert points_in([whole._replace(content=b"short"), whole._replace(content=whole.content + b"more")]) == [point(1)]


@pytest.mark.parametrize(("is_on_workers", "gaps"), [(False, {1.0}), (True, {4.5})])
def test_samples_that_follow_closely_make_no_false_peak(is_on_workers, gaps):
    status = shop({"price": 1}).run_to_end().status().model_copy(update={"shards": (None,) * is_on_workers})
    points = PointMaker().follow(status.model_copy(update={"uptime": i / 4, "taken_at": i / 4}) for i in range(60))
    assert {each.seconds for each in points} == {b.at - a.at for a, b in pairwise(points)} == gaps


def test_a_point_has_the_levels_of_its_status():
    status = sw.Graph("g", sw.Replay("a", [1, 9], time=float) >> sw.Count("out")).run_to_end().status()
    source, sink = status.nodes
    nodes = (source.model_copy(update={"backlog": 7, "newest": 1e300}), sink.model_copy(update={"data_age": 5.0}))
    later = status.model_copy(update={"nodes": nodes, "uptime": status.uptime + 2, "frontier": 0.0})
    (made,) = points_in(each.entry() for each in PointMaker().follow([status, later]))
    assert (made.backlog, made.age, made.lag, made.rate) == (7, 5, pytest.approx(1e30), 0)


def test_a_point_is_stored_as_it_has_always_been():
    stored = struct.pack("<d13f", *range(1, 15))
    (read,) = points_in([RecordEntry(b"c", 0, stored)])
    names = "peak_at seconds rate delivered errors peak_rate peak_errors backlog"
    names += " latency median_latency age lag memory state"
    assert ([getattr(read, name) for name in names.split()], read.entry().content) == ([*range(1, 15)], stored)
