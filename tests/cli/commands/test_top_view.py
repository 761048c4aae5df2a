"""Frames of `top`, drawn without a terminal."""

from dataclasses import replace

import pytest
from rich.console import Console

import streamweave_lab as sw
from streamweave_lab.cli.commands.status import _show
from streamweave_lab.cli.commands.top.cells import fill_bar, percent, rate, time_bar
from streamweave_lab.cli.commands.top.header import header
from streamweave_lab.cli.commands.top.rates import RatedStatus
from streamweave_lab.cli.commands.top.view import frame, most_urgent, share_lines
from streamweave_lab.helpers.showing import duration, printable_line
from streamweave_lab.status.document import CheckpointStatus
from tests.messages import mentions, wording
from tests.ops.metrics.signals import with_signals
from tests.status.example import on_cluster


@pytest.fixture(scope="module")
def status():
    """Of a run that has ended, with errors and a frontier."""

    def parse(n):
        if n == 3:
            raise ValueError("three\x1b[2J")
        return n

    numbers = sw.Replay("numbers", range(10), time=lambda n: 1e9 + n)
    parsed = sw.Map("parse", parse)
    return (
        sw.Graph("digits", numbers >> parsed >> sw.Count("all"), parsed.error >> sw.Count("bad")).run_to_end().status()
    )


first = RatedStatus.first


def drawn(seen, width=80, **how):
    console = Console(width=width, record=True, color_system=None, force_terminal=False)
    with console.capture() as caught:
        console.print(frame(seen, width, **how), highlight=False)
    return caught.get().splitlines()


def running(status, **changes):
    return status.model_copy(update={"state": "running", "ready": True, "reasons": (), **changes})


def test_the_header_says_whether_it_is_well_how_far_and_why_not(status):
    lines = drawn(
        first(
            running(
                status,
                ready=False,
                reasons=("nothing can move",),
                causes=("stuck",),
                frontier=1e9,
                lag=30.0,
                uptime=75.0,
            )
        )
    )
    assert [*lines[:2], lines[lines.index("") - 2]] == [
        " digits  ▲ not ready, 1 incident · up 1:15",
        wording("top shows a deadlock"),
        wording("top shows the frontier"),
    ]


def test_a_sentence_is_whole_where_there_is_room_for_it(status):
    why = "nothing can move: a.out -> b.in, c.out -> b.in wait for each other; give them more capacity"
    seen = first(
        running(
            status, ready=False, reasons=(why,), causes=("stuck",), frontier=None, lag=None, frontier_held_by="parse"
        )
    )
    lines = drawn(seen, 60)
    assert [*lines[1:3], lines[lines.index("") - 3]] == [
        wording("because of a deadlock"),
        wording("give the edges more capacity"),
        wording("top shows that there is no frontier"),
    ]
    assert drawn(seen, 60, height=12)[1].endswith("b.in w…")


def test_a_frame_that_is_for_no_screen_has_events_whole(status):
    event = status.events[0].model_copy(update={"message": "word " * 40 + "last"})
    seen = first(running(status, events=(event,)))
    assert drawn(seen)[-1].rstrip().endswith("last")
    assert "last" not in "".join(drawn(seen, height=30))


def test_a_run_that_has_written_no_checkpoint_yet_says_what_it_went_on_from(status):
    kept = CheckpointStatus(every=30, committed=0, failed=0, last_id=None, last_at=None, problem=None, resumed_from=118)
    assert mentions(drawn(first(running(status, checkpoint=kept))), "checkpoint none yet; the run resumed from 118")


def test_a_run_that_is_not_heard_of_says_for_how_long(status):
    lines = header(running(status, stale_seconds=12.4), 80)
    assert mentions(lines[0].plain, "no news for 12 s")


def test_a_process_that_escapes_into_the_terminal_is_shown_and_not_obeyed(status):
    event = status.events[0].model_copy(update={"message": "bad \x1b[2J\r\nworse"})
    text = "\n".join(drawn(first(running(status, events=(event,)))))
    assert "\x1b" not in text
    assert "bad  [2J  worse" in text


def test_rates_are_those_between_two_looks(status):
    node = status.node("parse")
    before = running(status, uptime=10.0, taken_at=10.0, nodes=(node,), edges=())
    more = node.model_copy(update={
        "items_in": {"in": node.items_in["in"] + 500},
        "run_seconds": node.run_seconds + 1.0,
        "blocked_seconds": node.blocked_seconds + 0.5,
    })  # fmt: skip
    seen = first(before).next(before.model_copy(update={"uptime": 12.0, "nodes": (more,)}))
    assert seen.node("parse").items_in == 250.0
    assert (seen.node("parse").busy, seen.node("parse").blocked) == (0.5, 0.25)


def rates_shown(status, total_at, seconds):
    """Return the rate of a node at a look in each of these seconds."""

    def at(second):
        node = status.node("parse").model_copy(update={"state": "idle", "items_in": {"in": total_at(second)}})
        return running(status, uptime=second, nodes=(node,), edges=())

    seen = first(at(seconds[0] - 1))
    return [rate((seen := seen.next(at(second))).node("parse").items_in) for second in seconds]


@pytest.mark.parametrize(("items", "gap", "shown"), [(1, 4, "15/min"), (1, 120, "30/h"), (500, 1, "500/s")])
def test_a_steady_stream_has_its_rate_at_every_look_and_zero_once_it_has_stopped(status, items, gap, shown):
    start, end = 1000 * gap + 1, 1003 * gap
    rates = rates_shown(status, lambda second: items * (min(second, end) // gap), range(start, end + 3 * gap + 2))
    assert (set(rates[: end - start + gap]), rates[-1]) == ({shown}, "0")


def test_bursts_are_spread_over_their_gaps(status):
    assert set(rates_shown(status, lambda second: 1000 * (second // 10), range(105, 160))[15:]) == {"100/s"}


def test_a_fast_stream_that_has_stopped_or_slowed_down_does_not_show_its_past(status):
    assert rates_shown(status, lambda _: 10**6, [100]) == ["0"]
    assert rates_shown(status, lambda second: 10**6 + 3 * second, [100, 101]) == ["3.0/s"] * 2


def with_incidents(status):
    """Each finding is an incident."""
    incidents = (sw.IncidentStatus("id", it.cause, it.node, "trouble", it.sentence, it.since) for it in status.findings)
    return status.model_copy(update={"incidents": tuple(incidents)})


def test_the_header_has_incidents_latency_age_memory_and_state(status):
    lines = drawn(first(with_incidents(with_signals(running(status)))), 140)
    assert "● ready, 2 incidents" in lines[0]
    entries = {line[:11].strip(): line[11:] for line in lines[1 : lines.index("")]}
    assert "3 h old" in entries["trouble"]
    assert entries["latency"] == "11 ms at bad, 99% within 2.2 s"
    assert entries["data age"].startswith("3 h at bad")
    assert entries["memory"].startswith("605.0 MB of 700.0 MB (86%)")
    assert entries["state"].startswith("40,000 keys, 480.0 MB in parse")
    assert any(line.startswith("parse") and "11 ms    2.2 s growing state" in line for line in lines)


@pytest.mark.parametrize("size", [(80, 24), (60, 14), (40, 10)])
def test_long_incidents_leave_room_for_nodes_and_keys(status, size):
    width, height = size
    troubled = with_signals(running(status, bottleneck="word " * 60))
    findings = (replace(troubled.findings[0], sentence="word " * 60),) * 5
    troubled = with_incidents(running(troubled, findings=findings))
    lines = drawn(first(troubled), width, height=height, footer=header(status, width)[0])
    assert len(lines) == height


def test_the_command_status_has_the_incidents_and_the_main_figures(status, capsys):
    troubled = with_incidents(with_signals(running(status)))
    _show(troubled, as_json=False)
    lines = capsys.readouterr().out.splitlines()
    assert lines[0].endswith("ready, 2 incidents")
    assert lines[-4::2] == [f"trouble: {each.sentence}" for each in troubled.findings]
    assert [line.partition(":")[0] for line in lines[-8:-4]] == ["latency", "data age", "memory", "state"]


def test_while_nothing_new_is_heard_rates_stay_and_another_run_begins_anew(status):
    now = running(status, uptime=10.0)
    seen = first(now)
    assert seen.next(now.model_copy(update={"stale_seconds": 3.0})).nodes == seen.nodes
    anew = seen.next(now.model_copy(update={"started_at": 99.0, "uptime": 1.0}))
    assert anew.node("parse").items_in == 10.0


@pytest.mark.parametrize("size", [(80, 24), (120, 40), (60, 14), (40, 10), (200, 60)])
def test_a_frame_fills_its_terminal_and_never_more(status, size):
    width, height = size
    many = tuple(status.node("parse").model_copy(update={"name": f"parse-{n}"}) for n in range(30))
    seen = first(running(status, nodes=many, events=status.events * 20, bottleneck="x" * 300))
    lines = drawn(seen, width, height=height, footer=header(status, width)[0])
    assert len(lines) == height
    assert max(map(len, lines)) <= width


def test_what_is_most_urgent_is_shown_where_not_all_can_be(status):
    failed = status.node("parse").model_copy(update={"name": "culprit", "state": "failed"})
    many = tuple(status.node("parse").model_copy(update={"name": f"calm-{n}", "errors": 0}) for n in range(30))
    lines = drawn(first(running(status, nodes=(*many, failed))), 80, height=20, footer=header(status, 80)[0])
    assert any(line.startswith("culprit") for line in lines)
    assert any("more nodes" in line for line in lines)


def test_lines_are_shared_out_so_that_each_table_has_some():
    assert share_lines(40, nodes=5, edges=4, events=100) == (6, 5, 29)
    assert share_lines(20, nodes=30, edges=30, events=30) == (13, 4, 3)
    assert share_lines(20, nodes=2, edges=1, events=0) == (3, 2, 1)
    assert share_lines(8, nodes=8, edges=6, events=30) == (6, 0, 2)


def test_shards_have_a_table_and_their_troubles_are_named(status):
    shards = on_cluster("running", "running", "missing", versions=(3, 2, 3))
    lines = drawn(first(running(status, taken_at=1_700_000_200.0, **shards)), 120)
    assert mentions(lines, "shard 2 is missing, in top")
    (heading,) = [place for place, line in enumerate(lines) if line.startswith("SHARD")]
    assert [line.split()[:3] for line in lines[heading + 1 : heading + 4]] == [
        ["0", "running", "host-0:4100"], ["1", "running", "host-1:4101"], ["2", "missing", "host-0:4100"],
    ]  # fmt: skip
    assert lines[heading + 1].split()[-6:] == ["5.0", "s", "ago", "0.5", "s", "ago"]


@pytest.mark.parametrize("size", [(80, 24), (120, 40), (60, 14), (40, 10), (200, 60)])
def test_a_frame_with_shards_fills_its_terminal_and_never_more(status, size):
    width, height = size
    many = running(status, events=status.events * 20, **on_cluster(*["running"] * 31, "missing"))
    lines = drawn(first(many), width, height=height, footer=header(status, width)[0])
    assert len(lines) == height
    assert max(map(len, lines)) <= width
    if height >= 40:
        assert any(line.startswith("31 ") for line in lines), "the missing shard is shown first"


def test_what_is_chosen_keeps_its_order():
    assert most_urgent([5, 1, 9, 3], 3, lambda n: n) == ([5, 9], 2)
    assert most_urgent([5, 1], 2, lambda n: n) == ([5, 1], 0)
    assert most_urgent([5, 1, 9], 1, lambda n: n) == ([9], 0)


def test_bars_tell_their_shares():
    assert fill_bar(0.5, 4, "green").plain == "██··"
    assert fill_bar(0.0001, 4, "green").plain == "▏···"
    assert fill_bar(2.0, 4, "green").plain == "████"
    assert time_bar(0.5, 0.25, 8).plain == "████▒▒··"


def test_numbers_are_short():
    assert [rate(n) for n in (0, 0.001, 0.25, 0.99, 42)] == ["0", "3.6/h", "15/min", "1.0/s", "42/s"]
    assert [rate(n) for n in (9_999, 12_345, 99_990, 3_000_000)] == ["9,999/s", "12.3k/s", "100k/s", "3.0M/s"]
    assert [percent(share) for share in (0, 0.001, 0.42, 1)] == ["", "<1%", "42%", "100%"]
    assert [duration(s) for s in (4.2, 42, 184, 7384, 439200)] == ["4.2 s", "42 s", "3:04", "2:03:04", "5 d 2:00"]


def test_what_a_terminal_would_obey_becomes_blank():
    assert printable_line("a\x1b[31mb\nc\u202ed") == "a [31mb c d"
