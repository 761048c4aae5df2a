"""The states with which a sink moves to other shards or goes back, and the work that they leave to its next start."""

from copy import deepcopy

import pytest

import streamweave_lab as sw
from streamweave_lab.connector_base import lineage
from streamweave_lab.connector_base.driver.handover import (
    SinkHandover,
    cut_back_to,
    handed_over,
    states_of_writers,
    taken_back,
    with_new_writer,
    writers_in,
)
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.testing import Drive
from tests.connectors.base.driver.by_hand import BuiltIn
from tests.messages import wording


@pytest.fixture(autouse=True)
def _generations_count_from_one(monkeypatch):
    monkeypatch.setattr(lineage, "SYSTEM_CLOCK", VirtualClock())


class Noted:
    """A destination or Undoable that notes each call in its sink's log."""

    def __init__(self, sink, kind):
        self.sink, self.kind = sink, kind

    def note(self, call, *arguments):
        shard = self.sink._placement and self.sink._placement.shard
        self.sink.log.append((call, shard, *arguments))
        if error := self.sink.errors.pop((call, shard), None):
            raise error

    def close(self):
        self.note(f"close {self.kind}")


class Bare(Noted):
    def row(self, item):
        return item

    def write(self, pending):
        self.note("write", pending)
        refused = {number: ValueError(f"no {row}") for number, row in pending.since(0) if row.islower()}
        return sw.Written(refused, self.sink.warnings)

    def is_ahead_of(self, pending):
        return self.sink.is_ahead


class WithEnd(Bare):
    def end(self):
        self.note("end")


class Full(WithEnd):
    def restore(self, pending):
        self.note("restore", pending)

    def layout(self, pending):
        return f"up to {pending.end}"

    def item(self, row):
        return {"row": row}


class Undoing(Noted):
    def check(self, mark):
        self.note("check", mark, self.sink.mode)

    def check_taking_back(self, mark):
        self.note("check_taking_back", mark)

    def go_back(self, mark, *, keep):
        self.note("go_back", mark, keep)
        return 2

    def take_back(self, given_up):
        self.note("take_back", given_up)
        return self.sink.taken


class Service(BuiltIn):
    """A sink that cannot remove rows."""

    kind_of_destination, is_ahead, warnings, continued = Bare, False, (), ()

    def __init__(self, **traits):
        super().__init__("sink")
        self.log, self.errors = [], {}
        vars(self).update(traits)

    def destination(self):
        return self.kind_of_destination(self, "destination")

    def _was_continued(self, writer):
        return writer in self.continued

    def _needs_commits(self, *, has_store):
        return True


class File(Service):
    """A sink that can."""

    _can_undo, mode, taken = True, "replace", TakenBack(0)

    def _undoable(self, destination):
        return Undoing(self, "undoable")

    def _cut_back(self, lengths):
        self.log.append(("cut back", lengths))


def rows(writer, *rows, begun=True):
    return {"writer": writer, "begun": begun, "first": 5, "rows": list(rows), "layout": None}


def former(state, shard=None, *, appends=False, lost=()):
    return {"state": state, "shard": shard, "appends": appends, "lost": list(lost)}


def given_up(*fields):
    return former({"given up": list(fields)}, appends=True)


def cut(**lengths):
    return former({"lengths of files": lengths}, appends=True)


def moved(*formers, refused=(), **more):
    return {"moved": {"former": list(formers), "refused": list(refused), **more}}


A, B, C = rows("a_r_1", "A"), rows("b_r_1", "B"), rows("c_r_1", "C")
MARK = {"writer": "m_r_1", "length": 7}

# --- Other shards ---


@pytest.mark.parametrize(
    ("states", "before", "after", "expected"),
    [
        pytest.param({0: A, 1: B}, [0, 1], [0, 1], {0: A, 1: B}, id="the same shards"),
        pytest.param({0: rows("a")}, [], [0], {0: rows("a")}, id="a first writer"),
        pytest.param({0: A, 1: B}, [0, 1], [0, 1, 2], {0: A, 1: B, 2: moved()}, id="one more"),
        pytest.param({0: A, 1: B, 2: C}, [0, 1, 2], [1, 2], {1: B | moved(former(A, 0)), 2: C}, id="one less"),
        pytest.param({3: A}, [3], [4], {4: A}, id="an only writer keeps its files on any shard"),
        pytest.param({3: A}, [3], [], {0: A}, id="and on one loop"),
        pytest.param({0: A}, [], [0, 1], {0: moved(former(A)), 1: moved()}, id="but not among others"),
        pytest.param({0: A, 1: B}, [0, 1], [1], {1: moved(former(A, 0), former(B, 1))}, id="nor others alone"),
        pytest.param(
            {0: A, 1: rows("b", begun=False)},
            [0, 1],
            [0, 1],
            {0: A, 1: moved(former(rows("b", begun=False), 1))},
            id="a writer that has not begun is ended on its own shard",
        ),
        pytest.param(
            {0: A, 1: B | moved(refused=["x"]), 2: moved(refused=["y"])},
            [0, 1, 2],
            [0, 1],
            {0: A | moved(refused=["x", "y"]), 1: B},
            id="refused items are kept once",
        ),
        pytest.param(
            {0: B | moved(former(A, 1))},
            [],
            [0, 1],
            {0: moved(former(B, appends=True)), 1: moved(former(A, 1))},
            id="unfinished work goes with its files",
        ),
        pytest.param(
            {0: moved(former(A, 0)), 1: moved(cut(f=1)), 2: moved(cut(f=1))},
            [0, 1, 2],
            [0, 1],
            {0: moved(cut(f=1), former(A, 0)), 1: moved(cut(f=1))},
            id="each shard does a rollback, once and first",
        ),
    ],
)
def test_a_writer_continues_if_its_files_keep_their_names_and_else_is_left_to_another(states, before, after, expected):
    saved = deepcopy(states)
    assert handed_over(Service(), states, before, after, ()) == expected
    assert states == saved


NEWER = rows("c_r_4")


@pytest.mark.parametrize(
    ("states", "after", "expected"),
    [
        pytest.param({0: A}, [], {0: moved(former(A), line="r_2")}, id="on one loop it writes in another way"),
        pytest.param({0: MARK}, [0], {0: moved(former(MARK), line="r_2")}, id="and so from one loop"),
        pytest.param({0: A}, [0], {0: A}, id="on a shard it continues"),
        pytest.param({0: {"length": 7}}, [0], {0: moved(former({"length": 7}))}, id="a mark without a name"),
        pytest.param(
            {0: A, 1: B, 2: NEWER},
            [0, 1],
            {0: moved(former(A, 0), former(NEWER, 2), line="r_5"), 1: B},
            id="if the newest writer ends, one starts anew",
        ),
        pytest.param(
            {0: A, 1: B, 2: NEWER},
            [0, 1, 3],
            {0: A | moved(former(NEWER, 2), line="r_5"), 1: B, 3: moved(line="r_5")},
            id="unless there is a new one anyway",
        ),
        pytest.param(
            {0: A, 1: NEWER, 2: B},
            [0, 1],
            {0: A | moved(former(B, 2), line="r_5"), 1: NEWER},
            id="or the newest continues",
        ),
    ],
)
def test_a_sink_that_can_undo_always_has_a_writer_of_the_newest_generation(states, after, expected):
    assert handed_over(File(), states, list(states), after, ()) == expected


def test_a_former_writer_remembers_the_sources_that_cannot_send_again():
    assert handed_over(Service(), {0: MARK}, [], [0], ("pipe",)) == {0: moved(former(MARK, lost=["pipe"]))}


# --- Going back ---


@pytest.mark.parametrize(("before", "after", "shard"), [([], [], 0), ([0], [2], 2)])
def test_a_rollback_of_an_only_writer_is_newer_than_all_that_it_gives_up(before, after, shard):
    rollback = given_up([(None, A)], ["a_r_1"], "r_5")
    assert taken_back({0: A}, before, after, [NEWER]) == {shard: moved(rollback, line="r_5")}


def test_each_shard_gets_a_rollback_to_all_writers_and_the_first_gets_the_refused_items():
    states = {0: A | moved(cut(f=1), former(C, 2), refused=["x"]), 1: moved(cut(f=1), refused=["y"], line="r_3")}
    rollback = given_up([(2, C), (0, A)], ["a_r_1", "c_r_1", "r_3"], "r_4")
    assert taken_back(states, [0, 1], [3, 4], []) == {
        3: moved(rollback, cut(f=1), refused=["x", "y"], line="r_4"),
        4: moved(rollback, cut(f=1), line="r_4"),
    }


@pytest.mark.parametrize(("shards", "keys"), [([], [0]), ([2, 3], [2, 3])])
def test_each_shard_cuts_the_files_back_to_the_lengths_of_an_old_savepoint(shards, keys):
    assert cut_back_to({"f": 1}, shards) == dict.fromkeys(keys, moved(cut(f=1)))


def test_a_state_names_its_present_and_former_writers_and_those_to_which_it_goes_back():
    state = C | moved(former(B), given_up([(0, A), (1, {})], ["a_r_1"], "r_2"), line="r_2")
    assert states_of_writers(state) == [C, B, A]
    assert states_of_writers(moved(former(B))) == [B]
    assert writers_in([state, moved(line="r_7"), B, {}]) == ["b_r_1", "c_r_1", "r_7"]


# --- Lost commits ---


def after_lost_commits(*formers, refused=(), line):
    return moved(*formers, refused=refused, line=line, **{"owes mode": False, "lost commits": True})


@pytest.mark.parametrize("state", [None, MARK, moved(former(A))])
def test_lost_commits_change_no_state_without_numbered_rows(state):
    assert with_new_writer(File(), state, 1, keeps_rows=False) == state


def test_after_lost_commits_the_writer_of_a_service_is_ended_after_the_unfinished_ones():
    assert with_new_writer(Service(), A, None, keeps_rows=True) == after_lost_commits(former(A), line="")
    assert with_new_writer(Service(), A | moved(former(B), refused=["x"]), 1, keeps_rows=True) == after_lost_commits(
        former(B), former(A, 1, appends=True), refused=["x"], line=""
    )


@pytest.mark.parametrize("keeps_rows", [False, True])
def test_after_lost_commits_a_sink_that_can_undo_rolls_back_its_own_writer_only(keeps_rows):
    rollback = given_up([(1, A)], ["a_r_1", "r_2"], "r_2", keeps_rows)
    assert with_new_writer(File(), A, 1, keeps_rows=keeps_rows) == after_lost_commits(rollback, line="r_2")


@pytest.mark.parametrize(
    ("state", "mode", "next_mode"),
    [
        pytest.param(rows("a", begun=False), "replace", "replace", id="nothing is replaced yet"),
        pytest.param(rows("a", begun=False) | moved(**{"owes mode": True}), "replace", "replace", id="nor this time"),
        pytest.param(rows("a", begun=False) | moved(), "replace", "append", id="it continues other writers"),
        pytest.param(rows("a"), "replace", "append", id="it has replaced the old rows"),
        pytest.param(rows("a", begun=False), "new", "append", id="its own rows may be there"),
    ],
)
def test_after_lost_commits_the_new_writer_appends_unless_it_has_yet_to_replace_old_rows(state, mode, next_mode):
    sink = File(mode=mode)
    SinkHandover(sink, with_new_writer(sink, state, None, keeps_rows=False)["moved"])
    assert sink.mode == next_mode


# --- The next start ---


def taking_over(sink, *formers, **more):
    drive = Drive(sink)
    return drive, SinkHandover(drive.node, moved(*formers, **more)["moved"])


def rejected_by(drive, handover):
    handover.reject()
    return [(failure.item, str(failure.error)) for failure in drive.failures]


def test_a_sink_that_cannot_undo_keeps_its_own_attribute_mode():
    assert taking_over(Service(mode="fast"), former(A))[0].node.mode == "fast"


@pytest.mark.parametrize(
    ("formers", "goes_back"),
    [([], False), ([former(A)], False), ([former(A), cut()], True), ([given_up([], [], "r_2")], True)],
)
def test_a_handover_goes_back_if_it_has_a_rollback(formers, goes_back):
    assert taking_over(File(), *formers)[1].goes_back is goes_back


def test_what_is_left_to_do_stays_in_the_state_until_it_is_done_and_the_new_writer_has_begun():
    more = {"line": "r_2", "lost commits": True}
    state = moved(former(rows("a", "x") | {"first": 0}), **more)
    saved, drive = deepcopy(state), Drive(Service())
    handover = SinkHandover(drive.node, state["moved"])
    before = handover.added_to(B)
    handover.finish()
    finished = handover.added_to(B)
    assert state == saved
    assert rejected_by(drive, handover) == [("x", "no x")]
    assert (before, finished) == (B | saved, B | moved(refused=[["x", "no x"]], **more))
    assert (handover.added_to(B), handover.added_to(MARK)) == (B, MARK)
    assert handover.added_to(rows("b", begun=False)) == rows("b", begun=False) | moved(**more)


def test_refused_items_of_former_writers_leave_once_and_in_their_order():
    drive, handover = taking_over(Service(), refused=[["x", "too long"], ["y", "too short"]])
    handover.reject()
    assert rejected_by(drive, handover) == [("x", "too long"), ("y", "too short")]


def test_the_check_asks_only_about_marks_that_are_still_to_go_back_to_in_the_mode_of_their_writers():
    done = {"writer": "done"}
    formers = former(A, 1), cut(f=1), former(done, 2), former(MARK, 3), former({"length": 1}, 4, appends=True)
    taking_over(sink := File(continued=["done"]), *formers)[1].check()
    assert sink.log == [
        ("check", 3, MARK, "replace"),
        ("close undoable", 3),
        ("check", 4, {"length": 1}, "append"),
        ("close undoable", 4),
    ]


@pytest.mark.parametrize(("kind", "restoring"), [(Bare, []), (Full, [("restore", 1, tuple(A.values()))])])
def test_the_check_of_a_rollback_tries_each_state_to_which_it_returns(kind, restoring):
    taking_over(sink := File(kind_of_destination=kind), given_up([(1, A), (2, MARK)], ["a_r_1"], "r_2"))[1].check()
    assert sink.log == [
        *restoring,
        ("close destination", 1),
        ("check_taking_back", 2, MARK),
        ("close undoable", 2),
        ("close destination", 2),
    ]


def test_a_mark_leaves_no_work_to_a_sink_that_cannot_undo():
    _, handover = taking_over(sink := Service(), former(MARK))
    handover.check()
    handover.finish()
    assert (sink.log, handover.added_to(B)) == ([], B)


@pytest.mark.parametrize(("lost", "event"), [([], "sink.rows_removed"), (["pipe"], "sink.rows_kept")])
def test_the_rows_after_a_former_mark_are_removed_unless_they_cannot_come_again(lost, event):
    drive, handover = taking_over(sink := File(), former(MARK, 3, lost=lost))
    handover.finish()
    assert sink.log == [("go_back", 3, MARK, bool(lost)), ("close undoable", 3)]
    assert [event for event, _, _ in drive.events] == [event]


def test_after_an_error_the_next_call_does_the_rest_and_no_writer_is_finished_twice():
    sink = File(continued=["b_r_1"], errors={("write", 2): ConnectionError()})
    _, handover = taking_over(sink, cut(f=1), former(A, 0), former(B, 1), former(C, 2))
    with pytest.raises(ConnectionError):
        handover.finish()
    assert handover.added_to({})["moved"]["former"] == [former(C, 2)]
    handover.finish()
    calls = [call[:2] for call in sink.log if call[0] != "close destination"]
    assert calls == [("cut back", {"f": 1}), ("write", 0), ("write", 2), ("write", 2)]


LAST = ("a", False, 5, ["A", None, "x"], None)


@pytest.mark.parametrize(
    ("kind", "before", "after", "item"),
    [
        (Bare, [], [], "x"),
        (WithEnd, [], [("end", 1), ("write", 1, ("a", True, 8, [], None))], "x"),
        (Full, [("restore", 1, LAST)], [("end", 1), ("write", 1, ("a", True, 8, [], "up to 8"))], {"row": "x"}),
    ],
)
def test_the_last_rows_of_a_former_writer_are_written_and_its_output_is_completed(kind, before, after, item):
    sink = Service(kind_of_destination=kind, warnings=["it was moved"])
    drive, handover = taking_over(sink, former(rows("a", "A", None, "x", begun=False), 1))
    handover.finish()
    closing = ("close destination", 1)
    assert sink.log == [closing, *before, ("write", 1, LAST), *after, closing]
    assert drive.events == [("sink.file_changed", "it was moved", "warning")]
    assert rejected_by(drive, handover) == [(item, "no x")]


@pytest.mark.parametrize(
    ("kind", "call"),
    [
        (Service, ("write", 1, tuple(A.values()))),
        (File, ("take_back", None, GivenUp([(1, A)], ["a_r_1", "r_2"], "r_2", keeps_rows=True))),
    ],
)
def test_a_former_writer_that_is_ahead_of_its_checkpoint_keeps_its_rows_with_a_warning(kind, call):
    drive, handover = taking_over(sink := kind(is_ahead=True), former(A, 1))
    handover.finish()
    assert [each for each in sink.log if not each[0].startswith("close")] == [call]
    assert drive.events == [("sink.rows_kept", wording("rows of lost commits stay"), "warning")]


def test_a_rollback_reports_what_it_has_removed_and_each_reason_for_what_is_left():
    fields = [(1, A)], ["a_r_1"], "r_2"
    sink = File(taken=TakenBack(2, kept=["a file is gone"] * 2, refused=[["x", "too long"]]))
    drive, handover = taking_over(sink, given_up(*fields))
    handover.finish()
    assert sink.log == [("take_back", None, GivenUp(*fields)), ("close undoable", None)]
    assert drive.events == [
        ("sink.rows_kept", wording("a rollback leaves some rows"), "warning"),
        ("sink.rows_removed", wording("a sink removed its later rows"), "info"),
    ]
    assert rejected_by(drive, handover) == [("x", "too long")]
