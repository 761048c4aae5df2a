"""Any text can be reworded: programs decide by codes, never by the words of an event, a reason or an error."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from streamweave_lab import Status
from streamweave_lab.cli.errors import code_of
from streamweave_lab.cli.exit_codes import exit_code
from streamweave_lab.engine.any_run import _failure
from streamweave_lab.engine.readings.summary import summary_of
from streamweave_lab.errors import (
    ConfigError,
    GraphError,
    NotAllowedError,
    RunFailedError,
    StateError,
    StoreHeldError,
    UnreachableError,
)
from streamweave_lab.http.client import decoding
from streamweave_lab.jupyter.frames import summary_message
from streamweave_lab.status import health
from streamweave_lab.status.ending import ShownEnding, ending, how_ended
from streamweave_lab.status.explain import explain
from streamweave_lab.testing.loop import run_virtual
from tests.status.runs import all_of_them

TEXTS = frozenset({"message", "error", "reasons", "problem", "bottleneck"})
"""The fields of a Status that are for people only."""

ENDS = {
    "finished": "finished", "refused": "finished", "drained": "drained", "drain timed out": "timed_out",
    "stopped while draining": "stopped", "suspended": "suspended", "not suspended": "not_suspended",
    "stopped": "stopped", "stopped with items": "stopped", "replaced": "stopped", "failed": "failed",
    "held": None, "paused": None,
}  # fmt: skip


@pytest.fixture(scope="module")
def documents(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    found = run_virtual(all_of_them(tmp_path_factory.mktemp("stores")))
    return {name: json.loads(text) for name, text in found.items()}


@pytest.fixture(scope="module")
def older() -> dict[str, Any]:
    """The same runs as a release without causes showed them."""
    return dict(map(json.loads, Path(__file__).with_name("older_release.jsonl").read_text().splitlines()))


def scrambled(value: Any, *, is_text: bool = False) -> Any:
    """The same document with all its texts in words that nobody knows."""
    if isinstance(value, dict):
        return {name: scrambled(each, is_text=is_text or name in TEXTS) for name, each in value.items()}
    if isinstance(value, list):
        return [scrambled(each, is_text=is_text) for each in value]
    return f"Zyx {value[::-1].swapcase()}" if is_text and isinstance(value, str) else value


def read(document: Any) -> Status:
    return decoding.status(document, "http://a.run", None)


def decided(status: Status) -> dict[str, Any]:
    """All that programs conclude from a Status, without the words in which it is told."""
    failure = _failure(status) if how_ended(status) else None
    end = ending(status)
    return {
        "how": how_ended(status),
        "codes": end and [exit_code(status, to_end=to_end) for to_end in (False, True)],
        "ending": end and replace(end, sentence=""),
        "failure": failure and (type(failure), failure.node),
        "explained": [
            (each.question, {name: fact for name, fact in each.facts.items() if name != "reasons"})
            for each in explain(status).explanations
        ],
        "healthy": [health.ready(status).ok, health.startup(status).ok, health.flow(status).ok],
        "console": {name: summary_message(summary_of(status))[name] for name in ("causes", "slow_edge")},
    }


@pytest.mark.parametrize("name", ENDS)
def test_scrambled_texts_change_no_exit_code_no_ending_and_no_explanation(name: str, documents: dict[str, Any]) -> None:
    document = documents[name]
    changed = scrambled(document)
    assert changed["events"][0]["message"] != document["events"][0]["message"]
    assert decided(read(changed)) == decided(read(document))
    assert how_ended(read(changed)) == ENDS[name]


@pytest.mark.parametrize("name", ENDS)
def test_a_status_of_an_older_release_is_understood_by_its_texts(name: str, older: dict[str, Any]) -> None:
    assert "causes" not in older[name]
    assert how_ended(read(older[name])) == ENDS[name]


def test_what_an_older_release_says_only_in_its_texts_is_found_there(older: dict[str, Any]) -> None:
    assert read(older["held"]).bottleneck_edge == "n.out -> db.in"
    timed_out = ending(read(older["drain timed out"]))
    assert isinstance(timed_out, ShownEnding)
    assert timed_out.sentence == "5 items dropped, held by db after 0.1 s"
    refused = next(event for event in read(older["refused"]).events if event.event == "node.item_refused")
    assert refused.error == "ZeroDivisionError('division by zero')"
    older["refused"]["events"][2]["message"] += " (and 7 more since the last such event)"
    again = read(older["refused"]).events[2]
    assert (again.suppressed, again.message) == (7, refused.message)


def test_reasons_of_an_older_release_have_their_causes(older: dict[str, Any]) -> None:
    paused = older["paused"] | {"reasons": ["paused", "a falls behind", "b has items in hand that it cannot send"]}
    found = read(paused)
    assert found.causes == ("state", "pause", "pause")
    assert found.pause is not None
    assert found.pause.held == ("b",)
    starting = older["held"] | {"reasons": ["starting: the run it replaces has not ended"], "ready": False}
    assert read(starting).causes == ("starting",)


@pytest.mark.parametrize(
    "make",
    [
        lambda said: StateError(said),
        lambda said: StoreHeldError(said),
        lambda said: ConfigError(said, (said,)),
        lambda said: GraphError([said]),
        lambda said: NotAllowedError(said),
        lambda said: UnreachableError(said),
        lambda said: OSError(said),
        lambda said: PermissionError(said),
        lambda said: RunFailedError("g", "n", None, TimeoutError(said)),
    ],
)
def test_the_exit_code_of_an_error_does_not_depend_on_its_words(make: Any) -> None:
    usual = "a run of 'g' keeps its state there already; pass store= to start"
    assert code_of(make(usual)) is code_of(make("Zyx"))
