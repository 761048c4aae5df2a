"""Plan how the sinks of a run begin, so that a start that fails changes no file or table; and warn of what may be lost.

A sink that writes to a file or table does so through its *driver*. The scheduler of checkpoints calls the drivers in
three phases, which StartSteps lists:

1. *Checks*: all sinks are checked before any is changed, and the sources are asked whether their items come again.
2. *Beginnings*: sinks without saved state create their output. The first checkpoint records where it begins.
3. *Undoings*: sinks that resume remove the rows from after their checkpoint, which the sources will send again. That
   comes last, when no newer checkpoint counts on those rows any more.

A `Resume` describes the checkpoint from which a run continues. `kept` has the saved state of each node that continues.
It `is_final` if the earlier run ended with it, and `is_older` if a later checkpoint was committed. It has a `way_back`
if it is a savepoint, that is, a named checkpoint.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from streamweave_lab.connector_base.destination_sink import destination_sinks
from streamweave_lab.connector_base.driver.after_commit import AfterCommit
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.senders import with_senders
from streamweave_lab.engine.resuming.edits.edited_sinks import former_place
from streamweave_lab.engine.resuming.trials.asking import FORGOTTEN, why_not_again, with_answer
from streamweave_lab.graph.source import ACKNOWLEDGED

if TYPE_CHECKING:
    from streamweave_lab.connector_base.driver.common import Driver
    from streamweave_lab.engine.core.interfaces import NodeSnapshot
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.core.turns import Core
    from streamweave_lab.engine.execution_parts import Resume
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.state.store import Checkpoint


class DriverCall(NamedTuple):
    """One call of a sink's driver. It may be repeated until it succeeds."""

    node: str
    driver: Driver
    call: Callable[[], None]


class StartSteps:
    """The steps that are left in each of the three phases. Create this when all nodes are open."""

    def __init__(self, core: Core, resume: Resume | None) -> None:
        self.sinks = [runner for runner in reversed(core.runners) if isinstance(runner, DestinationRunner)]
        self.checks: deque[DriverCall] = deque()
        self.beginnings: deque[DriverCall] = deque()
        self.undoings: deque[DriverCall] = deque()
        self.questions: dict[str, Callable[[], None]] = {}
        """By source: a call that asks it, and may block. They belong to the checks."""
        self.answers = {} if resume is None else dict(resume.answers)
        """By source: why it cannot send its items again; "" if it can."""
        self._goes_far = resume is not None and _goes_far(resume)
        for runner in self.sinks:
            name, driver = runner.node.name, runner.take_driver()  # this creates the driver
            sources = _sources_of(core, runner)
            runner.node._gets_rows_again = all(each.source._goes_back() for each in sources)
            handover = runner.node._handover  # set if the sink takes over what other writers of it have left
            if resume is not None:
                place = former_place(runner.node, resume.kept[name].marks) if name in resume.kept else ""
                look = partial(driver.check_output, accepts_loss=resume.allow_changed, former_place=place)
                self.checks.append(DriverCall(name, driver, look))
                self.beginnings.append(DriverCall(name, driver, driver.give_up_gone_rows))
            if handover is not None:
                self.checks.append(DriverCall(name, driver, handover.check))
                self.beginnings.append(DriverCall(name, driver, handover.finish))
            self.checks.append(DriverCall(name, driver, driver.check))
            if resume is not None and driver.is_resumed:
                if runner.node._removes_rows() and driver.cuts_output:
                    self._plan_questions(sources, resume)
                self.undoings.append(DriverCall(name, driver, partial(self._go_back, driver, sources, resume)))
                if resume.way_back is not None:  # the run goes back to a savepoint
                    driver.write_anew()  # number the rows from 0 again, so that none is skipped as written already
                elif isinstance(driver, AfterCommit) and not resume.is_older:
                    self.undoings.append(DriverCall(name, driver, driver.check_not_ahead))
            else:
                self.beginnings.append(DriverCall(name, driver, driver.begin))
            if resume is not None:
                self.undoings.append(DriverCall(name, driver, runner.count_lost_output))

    def _plan_questions(self, sources: list[SourceRunner], resume: Resume) -> None:
        """Ask the sources before a sink that may remove rows: later if they look outside, and else at once."""
        for runner in sources:
            name = runner.node.name
            if name in self.answers or name not in resume.kept:
                continue
            if not _can_send_again(runner, resume):
                if runner.source._goes_back():  # a later resume would not know that
                    self.answers[name] = ACKNOWLEDGED
            elif runner.source._looks_outside():
                self.questions[name] = partial(self._ask, runner, resume)
            else:
                self._ask(runner, resume)

    def _ask(self, runner: SourceRunner, resume: Resume) -> None:
        name = runner.node.name
        later = None
        if self._goes_far:
            later = [resume.later[name]] if resume.later and name in resume.later else []
        self.answers[name] = why_not_again(runner.source, [resume.kept[name]], later)

    def _go_back(self, driver: Driver, sources: list[SourceRunner], resume: Resume) -> None:
        """Start a resumed sink. It keeps its later rows if they would not all come again."""
        stuck = [each for each in sources if self.answers.get(each.node.name) or not _can_send_again(each, resume)]
        driver.go_back([with_answer(each.node.name, self.answers) for each in stuck])

    def note_answers(self, first: Mapping[str, NodeSnapshot]) -> None:
        """Add to the snapshots of the `first` checkpoint what a resume from it could not find out by asking."""
        for name, why in self.answers.items():
            if why:
                first[name].marks[FORGOTTEN] = why


def needs_first_checkpoint(core: Core, resume: Resume) -> bool:
    """Return whether a resumed run must save its state before the first item."""
    sinks = (runner.node for runner in core.runners if isinstance(runner, DestinationRunner))
    if any(sink._handover or not sink._driver.is_resumed for sink in sinks):
        return True  # no checkpoint knows yet where the output of such a sink begins
    if not resume.secured:
        return True  # the newest checkpoint is another one, or has other nodes
    # A checkpoint with which a run has ended says that nothing came after it. If it stayed the newest, the resume after
    # a crash would not warn of the items that a source cannot send again.
    return resume.is_final and not all(_can_send_again(source, resume) for source in core.sources)


def loss_warnings(core: Core, resume: Resume) -> Iterator[tuple[str, str, str]]:
    """Yield an event, a node and a sentence for each way in which a resume may lose items."""
    for effect in resume.effects:  # what becomes of rows that workers have written after the checkpoint
        yield effect.event, effect.node, effect.sentence
    may_have_read_on = resume.is_older or not resume.is_final  # the earlier run, after this checkpoint
    for runner in core.runners:
        name = runner.node.name
        if name not in resume.kept or runner.is_complete:  # the node starts anew, or had ended
            continue
        if isinstance(runner, SourceRunner) and not _can_send_again(runner, resume):
            if may_have_read_on:
                message = f"{name} cannot send again the items that came after checkpoint {resume.id}"
                yield "source.not_replayed", name, f"{message}; unless a sink had written them, they are lost"
            elif resume.reason == "failure" and not runner.refuses_between_runs:  # nobody has planned this gap
                message = f"{name} was not read between the failure and this start, and cannot go back"
                yield "source.not_replayed", name, f"{message}; the items of that time are lost"
        elif isinstance(runner, DestinationRunner) and resume.is_older and runner.node._skips_rows():
            message = f"{name} keeps the rows from after checkpoint {resume.id}, and skips as many of the next ones"
            yield "sink.rows_skipped", name, f"{message}; that is right only if the same rows come in the same order"


def fresh_start_warning(graph: Graph, earlier: Checkpoint | None) -> str:
    """Return a warning for a run that begins anew although its store has the checkpoint `earlier`, or ""."""
    if earlier is None:
        return ""
    appending = [node.name for node in destination_sinks(graph) if node._adds_rows()]
    if not appending and earlier.reason in ("end", "drain"):
        return ""  # the earlier run was complete, and no sink adds to its rows
    twice = f", so {', '.join(appending)} may get rows twice" if appending else ""
    anew = f"but this run does not resume and begins anew{twice}"
    if earlier.graph != graph.name:  # a shard saves its checkpoints under a name of its own
        return f"the store has the state of an earlier run on workers, {anew}"
    staying = "; the rows of both runs then stay" if appending else ""
    return f"the store has checkpoint {earlier.id}, {anew}; to go back, start again with resume={earlier.id}{staying}"


def _can_send_again(source: SourceRunner, resume: Resume) -> bool:
    """Return whether a source may be able to send again the items that it had read after the state of `resume`."""
    if source.node.name not in resume.kept or resume.answers.get(source.node.name):
        return False
    if _goes_far(resume):
        return source.source._goes_far_back()  # to before its last commit; a server may have deleted those items
    return source.source._goes_back()


def _goes_far(resume: Resume) -> bool:
    """Return whether a later state was committed."""
    return resume.is_older or resume.way_back is not None or resume.later is not None


def _sources_of(core: Core, sink: NodeRunner) -> list[SourceRunner]:
    """Return the sources whose items can reach `sink`."""
    return [runner for runner in with_senders(core.runners, sink) if isinstance(runner, SourceRunner)]
