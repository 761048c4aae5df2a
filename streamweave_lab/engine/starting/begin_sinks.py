"""The steps by which the sinks of a run begin, so that a start that fails changes nothing.

All sinks are checked before any is changed. New ones then begin, because the first checkpoint needs their marks. Rows
from after an earlier checkpoint are removed last, when no newer checkpoint counts on them any more.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.senders import with_senders

if TYPE_CHECKING:
    from streamweave_lab.connector_base.driver.common import Driver
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.core.turns import Core
    from streamweave_lab.engine.execution_parts import Resume
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.state.store import Checkpoint


class Step(NamedTuple):
    """One call of a sink's driver. It may be repeated until it succeeds."""

    node: str
    driver: Driver
    call: Callable[[], None]


class StartSteps:
    """The steps that are left, in their order. All nodes must be open."""

    def __init__(self, core: Core, resume: Resume | None) -> None:
        self.sinks = [state for state in reversed(core.runners) if isinstance(state, DestinationRunner)]
        self.checks: deque[Step] = deque()
        self.beginnings: deque[Step] = deque()
        self.undoings: deque[Step] = deque()
        for state in self.sinks:
            name, driver = state.node.name, state.attach()
            if (handover := state.node._handover) is not None:
                self.checks.append(Step(name, driver, handover.check))
                self.beginnings.append(Step(name, driver, handover.finish))
            self.checks.append(Step(name, driver, driver.check))
            if resume is not None and driver.is_resumed:
                lost = [each.node.name for each in _sources_of(core, state) if not _comes_again(each, resume)]
                self.undoings.append(Step(name, driver, partial(driver.go_back, lost)))
                if resume.way_back is not None:
                    driver.write_anew()
            else:
                self.beginnings.append(Step(name, driver, driver.begin))


def needs_first_checkpoint(core: Core, resume: Resume) -> bool:
    """Return whether a resumed run must save its state before the first item.

    A final checkpoint must not stay the newest if a crash may lose items: the next resume would not warn of them.
    """
    sinks = (state.node for state in core.runners if isinstance(state, DestinationRunner))
    if any(sink._handover or not sink._driver.is_resumed for sink in sinks):  # no checkpoint knows their writers
        return True
    return not resume.secured or (resume.is_final and not all(_comes_again(each, resume) for each in core.sources))


def gaps_of(core: Core, resume: Resume) -> Iterator[tuple[str, str, str]]:
    """Yield an event, a node and a sentence for each way in which a resume may lose items."""
    yield from ((each.event, each.node, each.sentence) for each in resume.effects)
    for state in core.runners:
        name = state.node.name
        if name not in resume.kept or state.is_complete:
            continue
        if (
            isinstance(state, SourceRunner)
            and (resume.is_older or not resume.is_final)
            and not _comes_again(state, resume)
        ):
            said = f"{name} cannot send again the items that came after checkpoint {resume.id}"
            yield "source.not_replayed", name, f"{said}; unless a sink had written them, they are lost"
        elif isinstance(state, DestinationRunner) and resume.is_older and state.node._skips_rows():
            said = f"{name} keeps the rows from after checkpoint {resume.id}, and skips as many of the next ones"
            yield "sink.rows_skipped", name, f"{said}; that is right only if the same rows come in the same order"


def left_behind(graph: Graph, earlier: Checkpoint | None) -> str:
    """Return a warning for a run that may have been meant to resume from `earlier`, or ""."""
    if earlier is None:
        return ""
    appending = [node.name for node in graph if isinstance(node, DestinationSink) and node._adds_rows()]
    if not appending and earlier.reason in ("end", "drain"):
        return ""
    twice = f", so {', '.join(appending)} may get rows twice" if appending else ""
    anew = f"but this run does not resume and begins anew{twice}"
    if earlier.graph != graph.name:
        return f"the store has the state of an earlier run on workers, {anew}"
    staying = "; the rows of both runs then stay" if appending else ""
    return f"the store has checkpoint {earlier.id}, {anew}; to go back, start again with resume={earlier.id}{staying}"


def _comes_again(source: SourceRunner, resume: Resume) -> bool:
    is_far = resume.is_older or resume.way_back is not None
    return source.node.name in resume.kept and (source.source._goes_far_back if is_far else source.source._goes_back)()


def _sources_of(core: Core, sink: NodeRunner) -> list[SourceRunner]:
    return [state for state in with_senders(core.runners, sink) if isinstance(state, SourceRunner)]
