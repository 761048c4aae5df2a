from __future__ import annotations

from collections.abc import Iterator

import pytest

from streamweave_lab.jupyter.magics import VERBS
from tests.jupyter.conftest import Kernel
from tests.messages import mentions, wording

SETUP = """
async def ticks():
    tick = 0
    while True:
        yield tick
        tick += 1
        await asyncio.sleep(0.01)

def endless(name):
    return sw.Graph(name, sw.Replay("ticks", ticks()) >> sw.Count("counted"))

class Settings(sw.Config):
    speed: float = sw.live(1.0, gt=0)
"""

SETTINGS = """
open("settings.toml", "w").write("schema_version = 1\\nspeed = 2.0\\n")
"""

FORGET = """
from streamweave_lab.engine import registry
for each in sw.runs().values():
    await each.stop()
registry._RUNS.clear()
"""


@pytest.fixture(scope="module", autouse=True)
def graphs(kernel: Kernel) -> None:
    assert kernel.cell(SETUP + SETTINGS).status == "ok"


@pytest.fixture(autouse=True)
def _leaves_nothing(kernel: Kernel) -> Iterator[None]:
    """The tests share a kernel, and `%weave` also sees the runs that have ended there."""
    yield
    assert kernel.cell(FORGET + SETTINGS).status == "ok"


@pytest.fixture
def flights(kernel: Kernel) -> Kernel:
    """A kernel in which one run, `flights`, goes on."""
    assert kernel.cell('run = endless("flights").start(Settings.load("settings.toml"))').status == "ok"
    return kernel


def test_without_a_run_the_magic_says_how_to_start_one(kernel: Kernel) -> None:
    assert kernel.cell("%weave runs").text == wording("no run in this kernel")
    assert mentions(kernel.cell("%weave drain").complained, "no run in this kernel")


def test_runs_lists_every_run_in_words_that_stay_the_same(flights: Kernel) -> None:
    flights.cell('other = endless("other").start()\nawait other.stop()')
    shown = flights.cell("%weave")
    assert shown.text.splitlines() == [
        wording("2 runs in this kernel"),
        wording("the head of the table of runs"),
        "flights  running  yes    loop",
        "other    stopped  no     loop",
    ]
    assert "<td>flights</td><td>running</td>" in shown.html


def test_status_shows_the_only_run_without_a_name(flights: Kernel) -> None:
    shown = flights.cell("table = %weave status\nprint(table.status.graph)\ntable")
    assert shown.printed == "flights\n"
    first, headings, *rows = shown.text.splitlines()
    assert first == wording("flights is running")
    assert headings.split() == ["node", "kind", "state", "in", "out", "errors", "late"]
    assert [row.split()[:2] for row in rows] == [["ticks", "Replay"], ["counted", "Count"]]


def test_explain_says_why_the_only_run_is_as_it_is(flights: Kernel) -> None:
    flights.cell("await run.pause()")
    shown = flights.cell("%weave explain")
    assert mentions(shown.text.splitlines(), "top shows a paused run")
    assert "<th" in shown.html
    assert "<script" not in shown.html
    assert shown.complained == ""


def test_drain_is_started_at_once_and_the_next_cell_can_wait_for_the_end(flights: Kernel) -> None:
    shown = flights.cell("%weave drain flights --timeout 5")
    assert shown.text == wording("flights was asked to drain")
    assert "<b>flights</b>" in shown.html
    after = flights.cell("report = await _\nprint(report.complete, report.dropped, (await run.done()).state)")
    assert after.printed == "True {} stopped\n"


def test_what_was_asked_can_be_kept_and_awaited_twice_and_looks_the_same_afterwards(flights: Kernel) -> None:
    before = flights.cell("asked = %weave drain\nprint(asked.report)\nasked")
    assert before.printed == "None\n"
    after = flights.cell("print((await asked) is (await asked) is asked.report, asked.done)\nasked")
    assert (after.printed, after.text) == ("True True\n", before.text)


def test_the_magic_does_not_wait_for_a_drain_that_takes_long(kernel: Kernel) -> None:
    kernel.cell(
        "gate = asyncio.Event()\n"
        "async def hold(item): await gate.wait()\n"
        'slow = sw.Graph("slow", sw.Replay("one", [1]) >> sw.ForEach("hold", hold)).start()\n'
    )
    assert kernel.cell("%weave drain slow").status == "ok"
    assert kernel.cell("print(slow.status().state)").printed == "draining\n"
    assert kernel.cell("gate.set()\nprint((await slow.done()).state)").printed == "stopped\n"


def test_cancelling_the_wait_does_not_call_off_the_drain(flights: Kernel) -> None:
    cancelled = (
        "asked = %weave drain\n"
        "waiting = asyncio.ensure_future(asyncio.wait_for(asked, 0))\n"
        "try: await waiting\n"
        "except TimeoutError: print('gave up')\n"
        "print((await asked).complete)"
    )
    assert flights.cell(cancelled).printed == "gave up\nTrue\n"


def test_reload_applies_what_the_file_says_now(flights: Kernel) -> None:
    flights.cell('open("settings.toml", "w").write("schema_version = 1\\nspeed = 3.0\\n")')
    assert flights.cell("%weave reload").text == wording("flights was asked to reload")
    assert flights.cell("r = await _\nprint(r.applied, *r.changes)").printed == "True speed: 2.0 → 3.0\n"


def test_stop_stops(flights: Kernel) -> None:
    flights.cell("%weave stop")
    assert flights.cell("print((await run.done()).state)").printed == "stopped\n"
    assert flights.cell("%weave status").text.startswith("run 'flights' was stopped; nothing was dropped\n")


def test_of_several_runs_the_one_that_goes_on_is_meant(flights: Kernel) -> None:
    flights.cell('other = endless("other").start()')
    assert mentions(flights.cell("%weave drain").complained, "which run to drain")
    flights.cell("await other.stop()")
    assert mentions(flights.cell("%weave drain").text, "flights was asked to drain, in a text")


def test_unknown_names_and_verbs_name_the_nearest_without_a_traceback(flights: Kernel) -> None:
    shown = flights.cell("%weave drain flight")
    assert mentions(shown.complained, "no run named flight")
    assert mentions(flights.cell("%weave stats").complained, "did you mean 'status'?")


def test_names_are_escaped_where_they_meet_html(kernel: Kernel) -> None:
    shown = kernel.cell(
        "from streamweave_lab.jupyter.magics import Asked, TextTable\n"
        "from concurrent.futures import Future\n"
        "print(Asked('drain', '<b>', Future())._repr_html_(), TextTable('<i>', ['<u>'], [['<s>']])._repr_html_())"
    )
    assert "&lt;s&gt;" in shown.printed
    assert not [tag for tag in ("<i>", "<u>", "<s>", "<b><b>") if tag in shown.printed]


@pytest.mark.systems
def test_tab_completes_verbs_names_of_runs_and_options(flights: Kernel) -> None:
    assert flights.completions("%weave ") == [f"%weave {verb}" for verb in sorted(VERBS)]
    assert flights.completions("x = 1\n%weave drain fl") == ["x = 1\n%weave drain flights"]
    assert flights.completions("%weave drain flights --t") == ["%weave drain flights --timeout"]
    assert "sorted" in flights.completions("sorte"), "other completion goes on as it was"


def test_the_magic_explains_itself(kernel: Kernel) -> None:
    shown = kernel.cell("print(get_ipython().find_line_magic('weave').__doc__)")
    assert "%weave drain  [name] [--timeout 30]" in shown.printed


def test_a_verb_that_a_run_surely_refuses_is_refused_at_once_with_the_reason(flights: Kernel) -> None:
    assert mentions((flights.cell("%weave checkpoint flights").complained), "flights has no store")
    flights.cell('plain = endless("plain").start()')
    assert mentions(flights.cell("%weave reload plain").complained, "plain has no configuration")
    flights.cell("await plain.stop()")
    for verb in ("reload", "drain", "stop"):
        assert mentions(flights.cell(f"%weave {verb} plain").complained, "plain has stopped", verb=verb)


def test_savepoint_takes_its_name_last_and_needs_a_store(flights: Kernel) -> None:
    assert "pass store=" in flights.cell("%weave savepoint before").complained
    flights.cell('kept = endless("kept").start(store=sw.FolderStore("kept"))')
    assert "needs a name for the savepoint" in flights.cell("%weave savepoint").complained
    assert "'before-12'" in flights.cell("%weave savepoint kept 12").complained
    assert flights.cell("asked = %weave savepoint kept before-1.5\nprint((await asked).name)").printed == "before-1.5\n"
