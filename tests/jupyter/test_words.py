from __future__ import annotations

import pytest

from streamweave_lab.jupyter.magics import VERBS, Command, NotUnderstoodError, complete, parse
from tests.messages import wording

RUNS = ["flights", "host-metrics", "flights.late"]


@pytest.mark.parametrize(
    ("line", "order"),
    [
        ("", Command("runs")),
        ("runs", Command("runs")),
        ("status", Command("status")),
        ("status flights", Command("status", "flights")),
        ("explain", Command("explain")),
        ("drain", Command("drain")),
        ("drain flights --timeout 30", Command("drain", "flights", 30.0)),
        ("drain --timeout=0.5 flights", Command("drain", "flights", 0.5)),
        ("suspend --timeout 5", Command("suspend", None, 5.0)),
        ("checkpoint flights", Command("checkpoint", "flights")),
        ("  stop   host-metrics ", Command("stop", "host-metrics")),
        ("tune tax concurrency=16", Command("tune", tuning={"tax": {"concurrency": "16"}})),
        ("tune shop rows lag='1 min'", Command("tune", "shop", tuning={"rows": {"lag": "1 min"}})),
        ("reload 'flights'", Command("reload", "flights")),
    ],
)
def test_a_line_is_an_order(line: str, order: Command) -> None:
    assert parse(line) == order


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("drian", wording("did you mean drain")),
        (
            "fly",
            wording("fly is not a command of %weave", join=", ".join(VERBS)),
        ),
        ("status a b", wording("%weave status takes one run")),
        ("runs a", wording("%weave runs takes no name, not 'a'")),
        ("drain --timeout soon", wording("--timeout soon")),
        ("drain --timeout", wording("timeout takes a number of seconds, not ''")),
        ("drain --timeout -1", wording("timeout takes a number of seconds, not '-1'")),
        ("drain --timeout nan", wording("--timeout nan")),
        ("drain --force", wording("%weave drain takes only --timeout")),
        ("stop --timeout 3", wording("%weave stop has no options, and no --timeout")),
        ("status 'flights", wording('"status \'flights": No closing quotation')),
    ],
)
def test_what_cannot_be_done_is_refused_with_what_could(line: str, said: str) -> None:
    with pytest.raises(NotUnderstoodError) as caught:
        parse(line)
    assert str(caught.value) == said


@pytest.mark.parametrize("line", ["tune", "tune tax", "tune lag=1", "tune a lag=1 b", "tune a lag=1 lag=2"])
def test_tune_needs_one_node_and_each_value_once(line: str) -> None:
    with pytest.raises(NotUnderstoodError, match="as in %weave tune tax concurrency=16"):
        parse(line)


@pytest.mark.parametrize(
    ("code", "begun", "words"),
    [
        (
            "%weave ",
            "",
            [
                "runs",
                "status",
                "explain",
                "drain",
                "suspend",
                "checkpoint",
                "savepoint",
                "reload",
                "tune",
                "preview",
                "stop",
            ],
        ),
        ("%weave s", "s", ["status", "suspend", "savepoint", "stop"]),
        ("weave dr", "dr", ["drain"]),
        ("report = %weave re", "re", ["reload"]),
        ("%weave runs ", "", []),
        ("%weave status fl", "fl", ["flights", "flights.late"]),
        ("%weave status host-m", "host-m", ["host-metrics"]),
        ("%weave status flights ", "", []),
        ("%weave drain ", "", ["flights", "flights.late", "host-metrics", "--timeout"]),
        ("%weave drain flights ", "", ["--timeout"]),
        ("%weave drain flights --timeout ", "", []),
        ("%weave drain --timeout 3 f", "f", ["flights", "flights.late"]),
        ("%weave nonsense ", "", []),
        ("%weaver s", "", []),
        ("print('weave", "", []),
    ],
)
def test_a_line_can_go_on_with_verbs_names_of_runs_and_options(code: str, begun: str, words: list[str]) -> None:
    assert complete(code, RUNS) == (begun, words)
