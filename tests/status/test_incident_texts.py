"""What the table, `print(status)`, `explain()`, `status`, `top`, systemd, the log and a script say of incidents."""

from __future__ import annotations

import json
import re
import warnings
from dataclasses import replace

import pytest
from rich.console import Console

from streamweave_lab.cli.commands.status import _as_table, _as_text
from streamweave_lab.cli.commands.top.rates import RatedStatus
from streamweave_lab.cli.commands.top.view import frame
from streamweave_lab.cli.service.service import _event_line, _is_printed
from streamweave_lab.engine.readings.read_losses import warn_if_unwatched
from streamweave_lab.ops.logs.records import WaitingEvent, fields
from streamweave_lab.ops.systemd import summary
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.explain import explain
from streamweave_lab.status.incidents.incident import Edit, IncidentStatus, Mute
from streamweave_lab.status.incidents.texts import Incidents
from streamweave_lab.status.signals.figures import Finding

AT = 1_700_000_100.0
DRY = Finding("dry sink", "spill", "spill gets no items", AT)
TROUBLE = IncidentStatus(
    "a1",
    "refused items",
    "parse",
    "trouble",
    "parse refuses all items, with ValueError('<b>4111\x1b[2J'), after version 2 of the settings",
    AT,
    effects=(DRY,),
    after=Edit("settings", AT - 5, "version 2 of the settings"),
    runbook="items_are_refused",
    quotes="ValueError('<b>4111\x1b[2J')",
)
CHANGE = IncidentStatus("b2", "changed volume", "departures", "change", "departures sends a tenth", AT - 50)
MUTED = replace(TROUBLE, muted=Mute(AT, AT + 3600, "anna", "known"))


@pytest.fixture
def troubled(document):
    root = Finding(TROUBLE.cause, "parse", "parse refuses all items", AT)
    return document(incidents=(TROUBLE, CHANGE), findings=(root, DRY))


def orange_lines(drawing) -> list[str]:
    """Return the first word of each line that has bold yellow text."""
    console = Console(width=140, color_system="standard", force_terminal=True, no_color=False)
    with console.capture() as caught:
        console.print(drawing, highlight=False)
    assert "\x1b[2J" not in caught.get()
    lines = [re.sub(r"\x1b\[[\d;]*m|│", "", line) for line in caught.get().splitlines() if "1;33m" in line]
    return [line.split()[0] for line in lines]


def test_the_list_is_a_sequence_that_prints_as_a_table():
    past = Incidents((MUTED, replace(CHANGE, ended=AT + 12)))
    assert (len(past), past[-1].id, past[:1], MUTED in past) == (2, "b2", Incidents((MUTED,)), True)
    head, _, first, second = repr(past).splitlines()
    assert head == "2 incidents, 1 open"
    assert first.endswith("; effects at spill; muted until 2023-11-14 23:15:00 UTC by anna: known")
    assert re.split("  +", second)[:5] == ["b2", "2023-11-14 22:14:10 UTC", "1:02", "change", "departures"]
    assert "\x1b" not in repr(past)
    assert "<b>" not in past._repr_html_()
    assert [len(past.since(AT + seconds)) for seconds in (12, 13)] == [2, 1]
    assert repr(Incidents()) == "no incidents"


def test_a_printed_status_counts_them_and_has_a_steady_line_for_each(troubled, document):
    assert str(troubled).splitlines()[:3] == [
        "flights: running, ready, 1 incident, 1 change, configuration version 3",
        "  trouble: refused items at parse, after version 2 of the settings; effects at spill",
        "  change: changed volume at departures",
    ]
    assert "ready, 1 muted, " in str(document(incidents=(MUTED,)))


def test_explain_begins_with_the_root_and_repeats_no_finding_but_keeps_it_for_programs(troubled):
    explained = explain(troubled)
    words = [line.split()[0] for line in str(explained).splitlines()[1:]]
    assert words[:5] == ["incident", "effect", "runbook", "incident", "frontier"]
    assert "finding" not in words
    assert [each.facts["cause"] for each in explained.of("finding")] == ["refused items", "dry sink"]
    facts = json.loads(json.dumps(explained.of("incident")[0].facts))
    assert (facts["id"], facts["node"], facts["after"]) == ("a1", "parse", "version 2 of the settings")


def test_the_command_status_has_the_root_its_effects_and_the_runbook(troubled):
    lines = _as_text(troubled).splitlines()[-5:]
    assert [line.partition(":")[0] for line in lines] == ["trouble", "  effect", "  id", "change", "  id"]
    assert lines[2].endswith("streamweave-lab runbook items_are_refused")


def test_only_the_root_of_trouble_that_is_not_muted_is_orange(troubled, document):
    assert orange_lines(frame(RatedStatus.first(troubled), 140, 40)) == ["flights", "trouble", "parse"]
    assert orange_lines(_as_table(troubled)) == ["trouble:", "parse"]
    quiet = document(incidents=(CHANGE, MUTED))
    assert orange_lines(frame(RatedStatus.first(quiet), 140, 40)) == orange_lines(_as_table(quiet)) == []


def test_systemd_hears_of_trouble_without_its_data(troubled, document):
    assert summary(troubled).startswith("running; trouble: refused items at parse; 1,000 items in")
    assert summary(document(incidents=(CHANGE, MUTED))) == summary(document())


def event(name="incident.began", level="warning", **changes) -> EventStatus:
    told = {"message": TROUBLE.sentence, "error": TROUBLE.quotes, "node": "parse", "code": TROUBLE.cause}
    return EventStatus(at=AT, event=name, level=level, subject="a1", **told | changes)


@pytest.mark.parametrize(
    ("changes", "logged"),
    [
        ({}, "parse refuses all items, with ValueError, after version 2 of the settings"),
        ({"message": "the key '4111' is hot", "error": "'4111'"}, "the key … is hot"),
        ({"message": "give it timeout=; its item is 4111", "error": "; its item is 4111"}, "give it timeout="),
        ({"message": "masked ***** 4111"}, "parse: refused items"),
    ],
)
@pytest.mark.parametrize("name", ["incident.began", "incident.ended"])
def test_a_log_has_the_id_and_no_quote_unless_it_keeps_items(name, changes, logged):
    record = WaitingEvent("flights", event(name, **changes), AT)
    line = fields(record, items=False)
    assert (line["message"], line["incident"], line["code"]) == (logged, "a1", "refused items")
    assert "4111" in fields(record, items=True)["message"]


@pytest.mark.parametrize(
    ("told", "is_heard"),
    [
        (event(), True),
        (event("incident.worsened", code="failed attempts"), True),
        (event(level="info", code="changed share"), False),
        (event("incident.returned", level="info"), False),
        (event(code="broken rule"), False),  # data.broken_rule tells of it
        (event(code="run failed"), False),
    ],
)
def test_a_script_and_a_service_hear_of_trouble_once_and_not_of_changes(told, is_heard):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        warn_if_unwatched("flights", told)
    assert len(caught) == _is_printed(told) == is_heard
    assert "4111" not in _event_line(told) or not is_heard
