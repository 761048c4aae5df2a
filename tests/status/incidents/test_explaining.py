"""Which symptom explains which, and how the ledger follows them. Both are given made-up symptoms."""

from dataclasses import replace

import pytest

import streamweave_lab as sw
from streamweave_lab.status.document import EventStatus, ShardStatus, Standstill
from streamweave_lab.status.incidents.edits import RecentEdits
from streamweave_lab.status.incidents.inputs import Inputs
from streamweave_lab.status.incidents.ledger import IncidentLedger
from streamweave_lab.status.incidents.roots import Group, groups_of
from streamweave_lab.status.incidents.standing import incident_of
from streamweave_lab.status.incidents.symptom import Symptom
from streamweave_lab.status.run_end import RunEnd
from streamweave_lab.status.signals.look import RulesMemory, StatusLook
from tests.status.signals.looks import around, causes, feed, node, status_of


def graph():
    """Return a >> keep >> join.left, b >> join.right, join >> out, keep >> side, and c >> far."""
    join, keep = sw.IntervalJoin("join", on="id", within=(5, 5)), sw.Filter("keep", bool)
    paths = feed("a") >> keep >> join.left, feed("b") >> join.right, join >> sw.Count("out"), keep >> sw.Count("side")
    return sw.Graph("shop", *paths, feed("c") >> sw.Count("far"))


def look_at(events=(), of_nodes=None, **fields):
    drawn = graph()
    nodes = [node(name, items_in={"in": 0}, **(of_nodes or {}).get(name, {})) for name in drawn.nodes]
    nodes = [each.model_copy(update={"items_in": {"l": 0, "r": 0}}) if each.name == "join" else each for each in nodes]
    return StatusLook(RulesMemory(drawn), status_of(*nodes, **fields), 100, 100, 2, set(), [*events])


def at(cause, name, since=100, **details):
    return Symptom(cause, name, "", since, **details)


STOP, HELD, SUSPECT = {"is_total": True}, {"is_held_back": True}, {"weight": "suspect"}


@pytest.mark.parametrize(
    ("cause", "effect", "explains"),
    [
        (at("silent source", "a", **STOP), at("dry sink", "out", 9000), True),
        (at("silent source", "a", **STOP), at("dry sink", "out", 80), False),
        (at("silent source", "a", **STOP), at("dry sink", "far"), False),
        (at("changed volume", "a"), at("dry sink", "out", 300), False),
        (at("changed volume", "a"), at("changed share", "keep", 110), True),
        (at("changed volume", "a"), at("changed share", "keep", 111), False),
        (at("same time", "a", **STOP), at("changed share", "keep"), False),
        (at("changed volume", "a"), at("changed share", "join", 130), True),
        (at("changed volume", "a"), at("changed share", "join", 150), False),
        (at("silent source", "a", **STOP), at("changed share", "join", 200), True),
        (at("silent source", "a", **STOP), at("changed share", "join", 300), False),
        (at("changed volume", "a"), at("refused items", "keep"), False),
        (at("changed share", "keep"), at("refused items", "side"), True),
        (at("changed share", "keep"), at("refused items", "side", 95), False),
        (at("changed share", "keep", has_risen=True), at("slow node", "side", 120), True),
        (at("changed share", "keep"), at("slow node", "side", 120), False),
        (at("changed share", "join", has_risen=True), at("slow node", "out", 120), False),
        (at("slow node", "out", **SUSPECT), at("changed volume", "a", **HELD), True),
        (at("slow node", "out"), at("changed volume", "a"), False),
        (at("slow node", "out"), at("growing lag", "b"), True),
        (at("slow node", "far"), at("growing lag", "b"), False),
        (at("slow node", "side"), at("changed share", "join"), True),
        (at("slow node", "side"), at("changed share", "keep"), False),
        (at("slow node", "far"), at("changed share", "join"), False),
        (at("hanging item", "keep", **STOP), at("silent source", "b", **HELD), True),
        (at("hanging item", "keep", **STOP), at("silent source", "b"), False),
        (at("hanging item", "keep", **STOP), at("same time", "a"), False),
        (at("hanging item", "join", **STOP), at("growing state", "join"), True),
        (at("refused items", "join"), at("growing state", "join"), False),
        (at("quiet split", "a", **STOP), at("growing state", "join"), True),
        (at("refused items", "keep", **STOP), at("growing state", "join"), False),
        (at("old items", "a"), at("late items", "join", 900), True),
        (at("silent source", "a", **STOP), at("late items", "join"), False),
        (at("falling behind", "a"), at("old data", "out", 900), True),
        (at("hot key", "side", quotes="7"), at("hot key", "out", quotes="7"), True),
        (at("hot key", "side", quotes="7"), at("hot key", "out", quotes="8"), False),
        (at("hot key", "join"), at("changed share", "join"), True),
        (at("hot key", "out"), at("dry sink", "out"), False),
        (at("starved process", None, **SUSPECT), at("blocked loop", None), True),
        (at("starved process", None, **SUSPECT), at("changed volume", "c"), True),
        (at("starved process", None), at("changed volume", "c", 200), False),
        (at("starved process", None), at("refused items", "keep"), False),
        (at("blocked loop", "keep"), at("slow checkpoint", None), True),
        (at("server away", "out"), at("slow checkpoint", None), True),
        (at("missing shard", None), at("checkpoint fails", None), True),
        (at("missing shard", None), at("configuration skew", None), False),
        (at("store away", None, **STOP), at("dry sink", "far", 900), True),
        (at("store away", None, **STOP), at("same time", "a"), False),
        (at("slow checkpoint", None), at("dry sink", "far", 900), False),
    ],
)
def test_less_input_or_backpressure_explains_a_symptom_and_nothing_else_does(cause, effect, explains):
    look = look_at()
    look.held_back = {"a", "c"}
    groups = groups_of(look, [cause, effect])
    assert (groups == [Group(cause, (effect,))]) == explains
    assert explains or {each.root for each in groups} == {cause, effect}


def test_on_workers_a_hang_anywhere_explains_that_event_time_stands():
    hang, stand = at("hanging item", "keep", **STOP), at("same time", "a")
    assert groups_of(look_at(shards=(0,)), [hang, stand]) == [Group(hang, (stand,))]


def test_a_usual_silence_excuses_a_dry_sink_but_not_a_declared_age():
    night, old = at("silent source", "a", weight="usual", **STOP), at("old data", "out")
    assert groups_of(look_at(), [night, at("dry sink", "side"), old]) == [Group(old, ())]


def test_a_suspect_alone_is_nothing_and_a_lag_prefers_the_slow_node_to_a_nearer_cause():
    slow, clock, lag = at("slow node", "out", 50, **SUSPECT), at("time in the future", "a"), at("growing lag", "a")
    assert groups_of(look_at(), [slow]) == []
    assert {*groups_of(look_at(), [slow, clock, lag])} == {Group(slow, (lag,)), Group(clock, ())}


class Books:
    """A ledger that is shown groups of symptoms."""

    def __init__(self):
        self.ledger = IncidentLedger()

    def at(self, now, *groups):
        groups = [Group(replace(root, seen_at=now), tuple(others)) for root, *others in groups]
        news = self.ledger.follow(groups, RecentEdits(), status_of(taken_at=now))
        return [(what, each.cause) for what, each in news]


SILENT, DRY, LESS = at("silent source", "a"), at("dry sink", "out"), at("changed volume", "a")


def test_an_effect_that_outlasts_its_root_gets_a_minute_before_it_is_an_incident():
    books = Books()
    assert books.at(110, [SILENT, DRY]) == [("began", "silent source")]
    assert [books.at(now, [DRY]) for now in (120, 169, 170, 174)] == [
        [("ended", "silent source")],
        [],
        [],
        [("began", "dry sink")],
    ]


def test_a_root_that_is_found_later_takes_the_incident_over():
    books = Books()
    books.at(110, [at("refused items", "side")])
    assert books.at(112, [at("changed share", "keep"), at("refused items", "side")]) == []
    assert [(each.node, each.severity) for each in books.ledger.incidents] == [("keep", "trouble")]


@pytest.mark.parametrize(("first", "incidents"), [([SILENT, LESS], 1), ([SILENT], 2)])
def test_a_change_goes_on_with_trouble_at_its_node_only_if_it_was_part_of_it(first, incidents):
    books = Books()
    books.at(110, first)
    books.at(112, [LESS])
    assert len(books.ledger.incidents) == incidents


def test_an_open_incident_shows_its_present_effects_and_an_ended_one_all():
    books = Books()
    books.at(110, [SILENT, DRY])
    books.at(112, [SILENT])
    assert books.ledger.incidents[0].effects == ()
    books.at(130)
    assert (books.ledger.incidents[0].effects, books.ledger.incidents[0].ended) == ((DRY.finding(),), 112)


@pytest.mark.parametrize(("again", "is_same"), [(410, True), (411, False)])
def test_an_outage_has_its_id_before_a_look_and_the_old_one_within_five_minutes(again, is_same):
    books, away = Books(), at("server away", "a", again)
    books.at(110, [replace(away, since=100)])
    books.at(120)
    old, early = books.ledger.incidents[0], books.ledger.adopted(incident_of("", away))
    assert books.at(again, [away]) == [("returned" if is_same else "began", "server away")]
    assert (early.id == old.id, books.ledger.incidents[0].id) == (is_same, early.id)


@pytest.mark.parametrize(
    ("event", "previous", "kind"),
    [
        ("run.started", RunEnd("killed"), "restart"),
        ("run.started", None, None),
        ("node.retrying", RunEnd("killed"), None),
    ],
)
def test_a_start_is_an_edit_only_after_an_earlier_run(event, previous, kind):
    edits = RecentEdits()
    edits.follow(look_at([EventStatus(at=90, event=event, level="info", message="")], previous_run=previous))
    assert getattr(edits.before(SILENT), "kind", None) == kind


@pytest.mark.parametrize(
    ("expected", "bottleneck", "is_history"), [(9, "slow", True), (None, "slow", False), (9, None, False)]
)
def test_only_the_branches_of_a_finite_input_at_full_speed_are_spared(expected, bottleneck, is_history):
    look = look_at(of_nodes={"c": {"role": "source", "expected": expected}}, bottleneck=bottleneck)
    Inputs().follow(look)
    assert look.in_history == ({"c", "far"} if is_history else set())


def test_old_items_are_trouble_after_six_seconds_and_20_items_and_explain_the_old_data_behind_them():
    watch, old = around(), Standstill(source="feed", cause="old items", sentence="feed sends only old items")
    seen = [watch.look(3, standstill=old, feed={"items_out": {"out": n}}) for n in (0, 19, 19, 20)]
    assert [*map(causes, seen)] == [[], [], [], ["old items"]]
    status = watch.look(200, standstill=old, feed={"items_out": {"out": 99}}, out={"max_age": 100, "data_age": 200})
    assert [(each.cause, len(each.effects)) for each in status.incidents] == [("old items", 1)]


@pytest.mark.parametrize(("slowest", "cause"), [("out", "slow node"), (None, "slow exchange")])
def test_a_growing_lag_is_blamed_on_the_bottleneck(slowest, cause):
    watch, slow = around(), {"bottleneck": "slow", "bottleneck_edge": "e", "bottleneck_node": slowest}
    slow["shards"] = () if slowest else (ShardStatus(shard=0, state="running", worker="w", epoch=1),)
    for n in range(1, 12):
        status = watch.look(4, feed={"backlog": 100 * n, "backlog_seconds": 5.0 * n, "quiet_seconds": 0.0}, **slow)
    assert [(each.cause, each.node, each.effects[0].cause) for each in status.incidents] == [
        (cause, slowest, "growing lag")
    ]
