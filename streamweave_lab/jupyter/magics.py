"""The IPython magic %weave: look at the runs of a kernel and control them from a cell.

A line is parsed into a `Command` and carried out. The result is an object that the cell shows: a `TextTable`, or for a
verb such as `drain` an `Asked`, which can be awaited. The file has three parts: the magic, the parser, and these
results.
"""

from __future__ import annotations

import asyncio
import re
import shlex
from collections.abc import Collection, Generator, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from difflib import get_close_matches
from html import escape
from math import inf, nan
from typing import TYPE_CHECKING, Any

from IPython.core.error import UsageError
from IPython.core.magic import Magics, line_magic, magics_class

from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.registry import runs
from streamweave_lab.engine.verbs import table as verbs
from streamweave_lab.errors import StreamweaveError
from streamweave_lab.helpers.actor import acting
from streamweave_lab.helpers.durations import parse_duration
from streamweave_lab.helpers.showing import how_many, printable, printable_line
from streamweave_lab.http.client.attached import attached
from streamweave_lab.state.savepoints import check_name
from streamweave_lab.status.document import NodeStatus, Status
from streamweave_lab.status.ending import ENDED, ended_text
from streamweave_lab.status.explain import Explained
from streamweave_lab.status.findings import USUAL_TIMEOUT, alarming_roots, drain_warning, findings, marks
from streamweave_lab.status.incidents.texts import lines_of
from streamweave_lab.status.text.graph_lines import aligned_lines
from streamweave_lab.status.text.summary import shards_text, shown_incidents

if TYPE_CHECKING:
    from streamweave_lab.http.client.remote_run import RemoteRun

NO_RUN = "there is no run in this kernel; start one with graph.start()"


@magics_class
class WeaveMagics(Magics):
    """The magic that `%load_ext streamweave_lab` adds to IPython."""

    @line_magic
    def weave(self, line: str) -> Asked | Explained | TextTable:
        """Look at the runs of this kernel and control them.

            %weave runs                           list the runs of this kernel, and those it is attached to
            %weave status [name]                  show the state of a run, its incidents, and what it waits for
            %weave explain [name]                 say what holds its frontier, what slows it, why it is not ready
            %weave drain  [name] [--timeout 30]   take in nothing new, finish the items in flight, and end
            %weave suspend [name] [--timeout 30]  finish the items in flight, save the rest in a checkpoint, and end
            %weave checkpoint [name]              save the state of the whole graph, and continue
            %weave savepoint [name] LABEL         save it as the savepoint LABEL, to go back to with resume=
            %weave reload [name]                  read the configuration again and apply it
            %weave tune [name] NODE lag=70s       change arguments of a node, such as its concurrency or lag
            %weave preview [name] minimum=40      show what other settings would do to the next items
            %weave stop   [name]                  end now; items in flight are dropped and counted

        You can leave out the name if there is only one run. A run in another process, to which `sw.attach` has
        attached this kernel, has its own name too, or name@host:port if that name is taken.

        The cell does not wait: `drain`, `reload` and the others return at once while the run does the work. Use
        `await _` in the next cell to get the report, and `await run.done()` to wait for the end.
        """
        try:
            return _carry_out(parse(line))
        except (NotUnderstoodError, StreamweaveError) as error:
            raise UsageError(printable(str(error))) from None


def _carry_out(command: Command) -> Asked | Explained | TextTable:
    if command.verb == "runs":
        here = runs()
        elsewhere = {name: run.status() for name, run in attached(here).items()}  # runs of other processes
        return runs_table([run.status() for run in here.values()], elsewhere)
    run = _find_run(command)
    if command.verb == "status":
        return StatusTable(run.status())
    if command.verb == "explain":
        return run.explain()
    if why := _reason_to_refuse(command.verb, run):
        raise NotUnderstoodError(f"run {run.name!r} cannot {command.verb}: {why}")
    options: dict[str, Any] = {} if command.timeout is None else {"timeout": command.timeout}
    if command.savepoint is not None:
        options["name"] = check_name(command.savepoint)
    if command.tuning is not None:
        options["node"] = command.tuning
    if command.change is not None:
        options["change"] = command.change
    warning = drain_warning(run.status(), options.get("timeout", USUAL_TIMEOUT)) if command.verb == "drain" else None
    with acting("magic"):  # the run's events say who has asked
        future = run.ask(verbs.row_of(command.verb).name, **options)
    return Asked(command.verb, run.name, future, warning)


def _find_run(command: Command) -> LocalRun | RemoteRun:
    known = _known_runs()
    if not known:
        raise NotUnderstoodError(NO_RUN)
    if command.name is not None:
        if command.name not in known:
            raise NotUnderstoodError(f"there is no run {command.name!r} in this kernel; {suggest(command.name, known)}")
        return known[command.name]
    # An ended run can still be looked at, but it is rarely the one that is meant.
    active = [name for name, run in known.items() if run.status().state not in ENDED]
    candidates = active if active else list(known)
    if len(candidates) > 1:
        raise NotUnderstoodError(f"which run? use %weave {command.verb} " + " or ".join(candidates))
    return known[candidates[0]]


def _known_runs() -> dict[str, LocalRun | RemoteRun]:
    """Return by name the runs of this kernel, and those in other processes to which it has attached."""
    here = runs()
    return {**here, **attached(here)}


def _reason_to_refuse(verb: str, run: LocalRun | RemoteRun) -> str | None:
    """Return why a run is certain to refuse a verb, if that is known beforehand."""
    state = run.status().state
    if state in ENDED:
        return f"it has {state}; start it again with graph.start()"
    if isinstance(run, BaseRun):  # a run of this kernel; of an attached one, too little is known
        # Only a LocalRun may have nowhere to put a checkpoint: a run on workers has at least a temporary store.
        needs_store = verb in ("savepoint", "suspend") or (verb == "checkpoint" and isinstance(run, LocalRun))
        if needs_store and not run._has_store:
            return "it was started without a store; pass store= to graph.start()"
        if verb == "reload" and run.changes.has_only_tuning():
            return "it was started without a configuration; pass one to graph.start()"
    return None


# --- Parse and complete a line ---

VERBS = (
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
)

_VERBS_WITH_TIMEOUT = [name for name, verb in verbs.VERBS.items() if verb.takes("timeout")]
"""The verbs that take --timeout."""
_LINE = re.compile(r"^\s*(?:\w[\w, ]*=\s*)?%?weave\s+(.*)$")
"""Matches a line such as `%weave drain` or `report = %weave drain`, and captures the words after `weave`."""


class NotUnderstoodError(ValueError):
    """A %weave line that cannot be carried out. The message says what to write instead."""


@dataclass(frozen=True)
class Command:
    """A parsed %weave line."""

    verb: str
    name: str | None = None
    timeout: float | None = None
    savepoint: str | None = None
    tuning: dict[str, dict[str, str]] | None = None
    """For `tune`: the texts of the new values, by node and argument."""
    change: dict[str, str] | None = None
    """For `preview`: the texts of the values to try, by name."""


def parse(line: str) -> Command:
    """Return the command in a line after `%weave`. Raises: NotUnderstoodError."""
    try:
        words = shlex.split(line)
    except ValueError as error:
        raise NotUnderstoodError(f"{line!r}: {error}") from None
    verb, *rest = words or ["runs"]
    if verb not in VERBS:
        raise NotUnderstoodError(f"%weave has no command {verb!r}; {suggest(verb, VERBS)}")
    names, timeout = _names_and_timeout(verb, rest)
    if verb == "savepoint" and not names:
        raise NotUnderstoodError("%weave savepoint needs a name for the savepoint, as in %weave savepoint before-1.5")
    savepoint = names.pop() if verb == "savepoint" else None
    names, tuning = _split_off_tuning(names) if verb == "tune" else (names, None)
    names, change = _split_off_change(names) if verb == "preview" else (names, None)
    max_names = 0 if verb == "runs" else 1
    if len(names) > max_names:
        takes = "the name of one run" if max_names else "no name"
        raise NotUnderstoodError(f"%weave {verb} takes {takes}, not {' '.join(names)!r}")
    return Command(verb, names[0] if names else None, timeout, savepoint, tuning, change)


def _split_off_change(words: list[str]) -> tuple[list[str], dict[str, str]]:
    """Split the words after `preview` into the name of a run, if there is one, and the values to try."""
    names = [word for word in words if "=" not in word]
    values = dict(word.split("=", 1) for word in words if "=" in word)
    if not values or len(names) + len(values) != len(words):
        raise NotUnderstoodError("%weave preview needs each new value once, as in %weave preview minimum=40")
    return names, values


def _split_off_tuning(words: list[str]) -> tuple[list[str], dict[str, dict[str, str]]]:
    """Split the words after `tune` into the name of a run, if there is one, and the node with its new values."""
    names = [word for word in words if "=" not in word]
    values = dict(word.split("=", 1) for word in words[len(names) :] if "=" in word)
    if not names or not values or len(names) + len(values) != len(words):
        raise NotUnderstoodError(
            "%weave tune needs a node, and then each new value once, as in %weave tune tax concurrency=16"
        )
    return names[:-1], {names[-1]: values}


def _names_and_timeout(verb: str, words: list[str]) -> tuple[list[str], float | None]:
    names: list[str] = []
    timeout: float | None = None
    rest = iter(words)
    for word in rest:
        option, equals_sign, value = word.partition("=")
        if not word.startswith("-"):
            names.append(word)
        elif option == "--timeout" and verb in _VERBS_WITH_TIMEOUT:
            timeout = _parse_timeout(value if equals_sign else next(rest, ""))
        else:
            known = "its only option is --timeout" if verb in _VERBS_WITH_TIMEOUT else "it takes no options"
            raise NotUnderstoodError(f"%weave {verb} has no option {option}; {known}")
    return names, timeout


def _parse_timeout(text: str) -> float:
    try:
        seconds = float(text)
    except ValueError:
        try:
            seconds = parse_duration(text)
        except ValueError:
            seconds = nan
    if not 0 <= seconds < inf:  # also true of NaN
        raise NotUnderstoodError(f"--timeout takes a number of seconds, not {text!r}; it may have a unit, as in 2min")
    return seconds


def suggest(word: str, known: Collection[str]) -> str:
    """Return a hint for an unknown word: the closest known one, or all of them."""
    close = get_close_matches(word, known, n=1, cutoff=0.5)
    return f"did you mean {close[0]!r}?" if close else f"use one of {', '.join(known)}"


def complete(before_cursor: str, runs: Collection[str]) -> tuple[str, list[str]]:
    """Return the word at the end of a line of code, and all words that it could become."""
    match = _LINE.match(before_cursor)
    if match is None:
        return "", []
    *done, partial_word = re.split(r"\s+", match[1])
    return partial_word, [word for word in _next_words(done, runs) if word.startswith(partial_word)]


def _next_words(done: list[str], runs: Collection[str]) -> list[str]:
    """Return the words that may follow the complete words `done`: a verb, then one run's name and --timeout."""
    if not done:
        return list(VERBS)
    verb, *rest = done
    if verb not in VERBS or verb == "runs" or rest[-1:] == ["--timeout"]:
        return []
    names = [] if set(rest) & set(runs) else sorted(runs)
    return names + (["--timeout"] if verb in _VERBS_WITH_TIMEOUT and "--timeout" not in rest else [])


def complete_here(before_cursor: str) -> tuple[str, list[str]]:
    """Return the same as `complete`, for the runs that this kernel knows."""
    return complete(before_cursor, _known_runs())


# --- What a cell shows ---


class Asked:
    """A request to a run. `await` it for the report.

    It looks the same before and after the run has answered, so that a saved notebook does not depend on timing.
    """

    def __init__(self, verb: str, run: str, future: Future[Any], warning: str | None = None) -> None:
        self.verb, self.run = verb, run
        self._future, self._warning = future, warning

    def __await__(self) -> Generator[Any, None, Any]:
        # Interrupting the cell that waits must not cancel the request.
        return asyncio.shield(asyncio.wrap_future(self._future)).__await__()

    @property
    def done(self) -> bool:
        """Whether the report is there."""
        return self._future.done()

    @property
    def report(self) -> Any:
        """The report; None until it is there. Raises the error of the request, if it failed."""
        return self._future.result() if self._future.done() else None

    def __repr__(self) -> str:
        first = "" if self._warning is None else f"{printable_line(self._warning)}\n"
        return f"{first}run {self.run!r} was asked to {self.verb}; await this for its report"

    def _repr_html_(self) -> str:
        text = f"Run <b>{escape(self.run)}</b> was asked to {escape(self.verb)}."
        first = "" if self._warning is None else f"<p><b>Warning: {escape(self._warning)}.</b></p>"
        return f"{first}<p>{text} <code>await _</code> gives its report.</p>"


class TextTable:
    """Sentences, one per line, and below them a table of text. Rows whose first cell is in `bold` stand out."""

    def __init__(
        self, sentence: str, headings: Sequence[str], rows: Sequence[Sequence[str]], bold: Collection[str] = ()
    ) -> None:
        self.sentence, self.headings, self.rows, self._bold = sentence, headings, rows, bold

    def __repr__(self) -> str:
        if not self.rows:
            return printable(self.sentence)
        lines = [self.headings, *([printable_line(cell) for cell in row] for row in self.rows)]
        return "\n".join([printable(self.sentence), *aligned_lines(lines)])

    def _repr_html_(self) -> str:
        head = "".join(f"<th>{escape(cell)}</th>" for cell in self.headings)
        body = "".join(map(self._html_row, self.rows))
        table = f"<table><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table>" if self.rows else ""
        return f"<p>{'<br>'.join(map(escape, self.sentence.splitlines()))}</p>{table}"

    def _html_row(self, row: Sequence[str]) -> str:
        style = ' style="font-weight:bold"' if row[0] in self._bold else ""
        return f"<tr{style}>{''.join(f'<td>{escape(cell)}</td>' for cell in row)}</tr>"


class StatusTable(TextTable):
    """The nodes of a run at one moment. `.status` is the whole document."""

    def __init__(self, status: Status) -> None:
        self.status = status
        headings = ("node", "kind", "state", "in", "out", "errors", "late")
        marked = marks(status)  # by node, a word such as "bottleneck", which is shown in place of its state
        rows = [
            (n.name, n.kind, marked.get(n.name, n.state), *_counts(n), f"{n.errors:,}", f"{n.late:,}")
            for n in status.nodes
        ]
        incidents = [f"{label}: {text}" for each in shown_incidents(status) for label, text in lines_of(each)]
        lines = [sentence(status), shards_text(status), *incidents, *findings(status)]
        bold = [name for name in marked if name == status.bottleneck_node or name in alarming_roots(status)]
        super().__init__("\n".join(filter(None, lines)), headings, rows, bold)


def _counts(node: NodeStatus) -> tuple[str, str]:
    """Return the items received and sent; sources receive none, and sinks send none."""
    received = "" if node.role == "source" else f"{sum(node.items_in.values()):,}"
    return received, "" if node.role == "sink" else f"{node.sent:,}"


def sentence(status: Status) -> str:
    """Return one sentence with the state of a run, or with how it ended."""
    run = f"run {status.graph!r}"
    if status.state in ENDED:
        return f"{run} {ended_text(status)}"
    if status.stale_seconds is not None:
        return f"{run} was {status.state} when it was last heard of, {status.stale_seconds:.0f} s ago"
    if status.ready:
        return f"{run} is {status.state} and ready"
    return f"{run} is not ready: {'; '.join(status.reasons)}"


def runs_table(here: Sequence[Status], elsewhere: Mapping[str, Status] | None = None) -> TextTable:
    """Return a table of the runs of this process, and of the attached runs of others, by name."""
    others = elsewhere or {}
    if not here and not others:
        return TextTable(NO_RUN, (), ())
    rows: list[tuple[str, ...]] = [(s.graph, s.state, "yes" if s.ready else "no", s.host) for s in here]
    rows += [(name, _last_state(s), "yes" if s.ready else "no", "another process") for name, s in others.items()]
    count = f"{how_many(len(here), 'run') if here else 'no runs'} in this kernel"
    attached_to = f", attached to {len(others)} in other processes" if others else ""
    return TextTable(count + attached_to, ("run", "state", "ready", "runs on"), rows)


def _last_state(status: Status) -> str:
    """Return the state of an attached run, with its age if the run no longer answers."""
    return status.state if status.stale_seconds is None else f"{status.state}, {status.stale_seconds:.0f} s ago"
