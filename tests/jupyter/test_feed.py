"""When the console sends what."""

from __future__ import annotations

from itertools import pairwise
from struct import pack
from typing import Any

from streamweave_lab import Status
from streamweave_lab.jupyter.feed import LEASE_SECONDS, Feed
from streamweave_lab.jupyter.frames import frame, numbers_of, packed_counters
from streamweave_lab.jupyter.history import HISTORY_BYTES, HISTORY_SECONDS, FrameHistory
from streamweave_lab.status.document import MAX_EVENTS, EventStatus, NodeStatus
from streamweave_lab.status.signals.figures import ProcessStatus
from tests.jupyter.incidents import incident


def seen(items: int = 0, **more: Any) -> Status:
    node = NodeStatus(name="n", kind="Map", role="step", state="idle", items_in={"in": items}, items_out={"out": items})
    given = {"graph": "g", "state": "running", "ready": True, "reasons": (), "host": "loop", "taken_at": 0.0}
    return Status(**{**given, **more}, nodes=(node,), edges=())


def counters(status: Status) -> bytes:
    return packed_counters(status, numbers_of(status))


def event(number: int) -> EventStatus:
    return EventStatus(at=float(number), event="run.started", level="info", message=f"event {number}")


def watched(now: float = 0.0) -> Feed:
    feed = Feed()
    feed.viewers.note("page", True, now)
    return feed


def test_nothing_is_sent_while_nobody_looks() -> None:
    feed = Feed()
    assert [feed.next_message(seen(items), now=items * 0.25) for items in range(100)] == [None] * 100
    assert feed.interval(30.0) == 1.0


def test_a_frame_is_one_buffer_while_something_moves() -> None:
    feed = watched()
    assert feed.interval(0.0) == 0.25
    for items in range(1, 20):
        message = feed.next_message(seen(items), now=items * 0.25)
        assert message is not None
        content, buffers = message
        assert content["frame"] is True
        assert len(buffers) == 1


def test_frames_cease_when_nothing_moves_and_a_beat_goes_on() -> None:
    feed = watched()
    messages = [feed.next_message(seen(1), now=tick * 0.25) for tick in range(60)]  # a quarter of a minute
    kinds = ["frame" if m and "frame" in m[0] else "beat" if m else "" for m in messages]
    assert kinds[:11] == ["frame"] * 11  # rates and shares come to rest
    assert "frame" not in kinds[11:]
    assert kinds.count("beat") == 6  # one in two seconds, without numbers
    assert all(m[1] == [] for m in messages if m and "beat" in m[0])


def test_frames_begin_again_with_the_next_item() -> None:
    feed = watched()
    for tick in range(60):
        feed.next_message(seen(1), now=tick * 0.25)
    message = feed.next_message(seen(2), now=15.0)
    assert message is not None
    assert message[0]["frame"] is True


def test_words_are_sent_only_when_they_change() -> None:
    feed = watched()
    first, second, third = (
        feed.next_message(status, now)
        for now, status in enumerate([seen(1), seen(2), seen(3, state="paused", ready=False, reasons=("paused",))])
    )
    assert first is not None
    assert second is not None
    assert third is not None
    assert first[0]["summary"]["state"] == "running"
    assert "summary" not in second[0]
    assert third[0]["summary"]["reasons"] == ["paused"]


def test_only_new_events_are_sent() -> None:
    feed = watched()
    one, two, three = event(1), event(2), event(3)
    feed.next_message(seen(events=(one,)), now=0.0)
    message = feed.next_message(seen(events=(three, two, one)), now=0.25)
    assert message is not None
    assert [told["message"] for told in message[0]["events"]] == ["event 3", "event 2"]
    again = feed.next_message(seen(events=(three, two, one)), now=0.5)
    assert again is not None
    assert "events" not in again[0]


def test_the_end_is_told_once_even_if_nobody_looks() -> None:
    feed = Feed()
    over = seen(5, state="stopped", ready=False, reasons=("stopped",))
    message = feed.next_message(over, now=1.0)
    assert message is not None
    assert message[0]["summary"]["state"] == "stopped"
    assert feed.next_message(over, now=2.0) is None


def test_history_is_a_frame_a_second_for_ten_minutes() -> None:
    feed = watched()
    for tick in range(4 * 700):
        feed.next_message(seen(tick), now=tick * 0.25)
    assert len(feed.history) == HISTORY_SECONDS + 1
    whole = feed.everything(seen(1200))
    assert len(whole["history"]) == len(frame(seen())) * (HISTORY_SECONDS + 2)


def test_the_history_of_a_large_graph_is_thinned_evenly_to_its_size() -> None:
    history = FrameHistory()
    for second in range(2000):
        history.add(second, second.to_bytes(48_000, "little"), {}, ())
    kept = [int.from_bytes(each, "little") for each in history]
    assert sum(map(len, history)) <= HISTORY_BYTES
    assert max(later - earlier for earlier, later in pairwise([1999 - HISTORY_SECONDS, *kept])) <= 16
    assert kept[-3:] == [1997, 1998, 1999]


def test_a_new_page_learns_when_the_state_changed_and_when_events_came() -> None:
    feed = Feed()
    for second, status in enumerate([seen(), seen(), seen(state="paused", events=(event(2), event(1))), seen()]):
        feed.next_message(status, now=second)
    past = feed.everything(seen())["present"]["past"]
    assert {i: then["summary"]["state"] for i, then in past.items()} == {"0": "running", "2": "paused", "3": "running"}
    assert [told["message"] for told in past["2"]["events"]] == ["event 2", "event 1"]


def test_refused_items_push_no_other_event_out_of_the_history() -> None:
    feed = Feed()
    feed.next_message(seen(events=(event(0),)), now=0.0)
    for second in range(1, 900):
        refused = EventStatus(at=second, event="node.item_refused", level="warning", message="no", node=str(second))
        feed.next_message(seen(events=(refused,)), now=second)
    kept = [told["event"] for then in feed.history.replay()[1].values() for told in then.get("events", ())]
    assert (kept.count("run.started"), len(kept)) == (1, 501)


def test_events_that_a_remote_run_reports_again_are_not_sent_again() -> None:
    feed = watched()
    feed.next_message(seen(events=(event(1),)), now=0.0)
    assert feed.next_message(seen(events=(event(1),)), now=0.25) == ({"frame": True}, [counters(seen())])


def test_history_is_kept_while_nobody_looks() -> None:
    feed = Feed()
    for second in range(30):
        feed.next_message(seen(second), now=float(second))
    assert len(feed.history) == 30


def test_a_page_that_begins_gets_everything_that_is_said() -> None:
    feed = watched()
    many = tuple(event(n) for n in range(300))
    present = feed.everything(seen(events=many))["present"]
    assert present["summary"]["state"] == "running"
    assert len(present["events"]) == MAX_EVENTS
    assert present["config"] is None


def test_two_pages_look_until_both_have_gone() -> None:
    viewers = Feed().viewers
    assert viewers.note("one", True, 0.0) is True
    assert viewers.note("two", True, 0.0) is True
    viewers.note("one", False, 1.0)
    assert viewers.watching(1.0)
    viewers.note("two", False, 1.0)
    assert not viewers.watching(1.0)


def test_a_page_that_goes_without_a_word_is_forgotten() -> None:
    viewers = Feed().viewers
    viewers.note("closed", True, 0.0)
    assert viewers.watching(LEASE_SECONDS - 1)
    assert not viewers.watching(LEASE_SECONDS + 1)


def test_pages_are_told_the_uptime_of_the_last_resume_whatever_the_clock_says() -> None:
    feed = watched()
    resumed = EventStatus(at=-3600.0, event="run.resumed", level="info", message="flowing again")
    first = feed.next_message(seen(1, uptime=5.0, started_at=1.0), now=0.0)
    second = feed.next_message(seen(2, uptime=6.0, started_at=1.0, events=(resumed,)), now=1.0)
    third = feed.next_message(seen(3, uptime=7.0, started_at=1.0, events=(event(1), resumed)), now=2.0)
    assert first is not None
    assert second is not None
    assert third is not None
    assert (first[0]["summary"]["resumed"], second[0]["summary"]["resumed"]) == (None, 6.0)
    assert "summary" not in third[0]


def test_frames_of_an_earlier_run_are_kept_apart_when_its_process_was_started_again() -> None:
    feed = watched()
    for second in range(5):
        feed.next_message(seen(second, uptime=50.0 + second, started_at=1.0), now=float(second))
    again = seen(1, uptime=1.0, started_at=100.0)
    feed.next_message(again, now=5.0)
    assert len(feed.history) == 1
    whole = feed.everything(again)
    assert len(whole["history"]) == 8 * len(frame(seen()))
    assert whole["present"]["past"]["6"]["run"] == 1


def using(memory: int, age: float = 0.0, **more: Any) -> Status:
    status = seen(processes=(ProcessStatus("here:1", memory, age),), **more)
    return status.model_copy(update={"nodes": (status.nodes[0].model_copy(update={"role": "sink", "data_age": age}),)})


def test_data_that_ages_and_memory_that_wavers_send_no_frames_but_memory_that_grows_does() -> None:
    feed = watched()
    for second in range(0, 40, 2):
        old = incident("old data", "n", f"n is {second} s old")
        message = feed.next_message(using(1000 + second, second, incidents=(old,)), now=second)
        assert message is not None
        if second > 2:
            assert (message[0]["incidents"][0]["sentence"], message[1]) == (old.sentence, [])
    message = feed.next_message(using(1200, incidents=(old,)), now=40.0)
    assert message is not None
    assert message[0]["frame"]


def test_a_frame_has_only_the_signals_that_changed_until_another_page_comes() -> None:
    feed, status = watched(), using(1001)
    feed.next_message(using(1000), now=0.0)
    assert feed.next_message(status, now=0.25) == ({"frame": True}, [counters(status) + pack("2d", 2, 1001)])
    feed.viewers.note("another", True, 0.3)
    assert feed.next_message(status, now=0.5) == ({"frame": True}, [frame(status)])
