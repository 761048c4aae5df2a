"""The commands `streamweave-lab status` and `explain`, which look at a run in another process and change nothing.

They reach the run at --url over HTTP. `status` prints its Status, the document that describes the whole run, in one of
three forms: as tables in a terminal, as plain text in a pipe, or as JSON.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from pathlib import Path
from threading import Event
from typing import TYPE_CHECKING, Any

import click

from streamweave_lab.cli.offers import offer_lines
from streamweave_lab.cli.options import (
    Seconds,
    json_option,
    process_options,
    remote_run,
)
from streamweave_lab.cli.output import on_terminal, put_document, put_json, say
from streamweave_lab.cli.shard_table import framed_shards
from streamweave_lab.helpers.showing import printable, printable_line
from streamweave_lab.status.advice import advice_in
from streamweave_lab.status.diagnosis.conditions import sentences_on
from streamweave_lab.status.explain import explain as explain_status
from streamweave_lab.status.findings import alarming_roots, findings, marks, slots_text
from streamweave_lab.status.incidents.standing import incidents_of
from streamweave_lab.status.incidents.texts import lines_of
from streamweave_lab.status.losses import (
    with_advice,
)
from streamweave_lab.status.shards.parts import stands_by
from streamweave_lab.status.signals.overview import checkpoint_cost, overview
from streamweave_lab.status.text.summary import findings_clause, shards_text

if TYPE_CHECKING:
    from rich.console import RenderableType

    from streamweave_lab.http.client.remote_run import RemoteRun
    from streamweave_lab.status.document import NodeStatus, Status


@click.command()
@process_options
@click.option("--watch", is_flag=True, help="Keep showing it until the run ends, or Ctrl-C.")
@click.option(
    "--interval",
    type=Seconds(min=0.1),
    default=1.0,
    show_default=True,
    metavar="SECONDS",
    help="How often to update with --watch.",
)
@json_option
def status(
    url: str | None, token_file: Path | None, ca: Path | None, watch: bool, interval: float, as_json: bool
) -> None:
    """Show whether a run is ready, its progress, and what each node has done.

    With --watch and --json, each line is one document. Outside a terminal, --watch prints only changes.

    Exit codes: 0 the run has answered, 75 it does not answer.
    """
    run = remote_run(url, token_file, ca)
    if not watch:
        _show(run.status(), as_json)
        return
    with contextlib.suppress(KeyboardInterrupt):
        if on_terminal() and not as_json:
            _show_live(run, interval)
        else:
            _print_changes(run, interval, as_json)


@click.command()
@process_options
@json_option
def explain(url: str | None, token_file: Path | None, ca: Path | None, as_json: bool) -> None:
    """Explain what a run waits for, what slows it down, and why it is not ready.

    With --json each answer comes with its facts. Exit codes: 0 the run has answered, 75 it does not answer.
    """
    status = remote_run(url, token_file, ca).status()
    explained = explain_status(status)
    if as_json:
        put_json(explained)
    else:
        say("\n".join([str(explained), *offer_lines(advice_in(status), are_described=True)]))


def _show(status: Status, as_json: bool) -> None:
    if as_json:
        put_document(status.model_dump_json(indent=2))
    elif on_terminal():
        from rich.console import Console

        Console().print(_as_table(status))
    else:
        say(_as_text(status, _figure_lines(status)))


def _as_text(status: Status, figures: Sequence[str] = ()) -> str:
    """Return the Status as plain text, followed by the diagnosis of what holds the run up, and its cure."""
    diagnosis = (line for line, _ in _diagnosis(status))
    return "\n".join([str(status), *figures, *diagnosis, *offer_lines(advice_in(status))])


def _diagnosis(status: Status) -> Iterator[tuple[str, bool]]:
    """Yield the lines of each incident, and then what else holds the run up; each with whether it is orange."""
    for incident in incidents_of(status):
        for index, (label, text) in enumerate(lines_of(incident)):
            yield printable_line(f"{label}: {text}"), incident.is_alarming and index == 0
    yield from ((printable_line(text), False) for text in findings(status))


def _figure_lines(status: Status) -> list[str]:
    """Return latency, data age, memory and state. They change all the time, so `_print_changes` leaves them out."""
    return [printable_line(f"{each.name}: {each.text}") for each in overview(status)]


def _print_changes(run: RemoteRun, interval: float, as_json: bool) -> None:
    """Print the Status whenever its text has changed, until the run ends."""
    put = put_document if as_json else say
    previous = ""
    for each in _statuses(run, interval):
        text = each.model_dump_json() if as_json else _as_text(each)
        if text != previous:
            put(text)
        previous = text


def _statuses(run: RemoteRun, interval: float) -> Iterator[Status]:
    """Yield the Status every `interval` seconds, and once more when the run has ended."""
    ended = Event()
    run.on_end(ended.set)
    while not run.settled:  # "settled": it has ended completely
        yield run.status()
        ended.wait(interval)
    yield run.status()


def _show_live(run: RemoteRun, interval: float) -> None:
    """Redraw the tables in place until the run ends."""
    from rich.live import Live

    with Live(_as_table(run.status()), auto_refresh=False) as live:
        for each in _statuses(run, interval):
            live.update(_as_table(each), refresh=True)


def _as_table(status: Status) -> RenderableType:
    """Return the Status for a terminal: headlines, the diagnosis, a table of nodes, and one of shards, if any."""
    from rich.console import Group
    from rich.table import Table
    from rich.text import Text

    from streamweave_lab.cli.commands.top.header import CAUSE_STYLE

    table = Table()
    for head in ("node", "kind", "state"):
        table.add_column(head)
    for head in ("in", "out", "errors", "late", "held", "busy", "blocked"):
        table.add_column(head, justify="right")
    marked = marks(status)  # a few words, such as "bottleneck", for each node that stands out
    roots = alarming_roots(status)
    for node in status.nodes:
        cells = _row(node, marked.get(node.name, node.state))
        table.add_row(
            *(Text(printable_line(cell)) for cell in cells), style=CAUSE_STYLE if node.name in roots else None
        )
    lines = [Text(printable(line)) for line in _headlines(status)]
    lines += [Text(line, CAUSE_STYLE if is_root else "") for line, is_root in _diagnosis(status)]
    lines += map(Text, offer_lines(advice_in(status)))
    if status.shards:  # the graph is divided among worker processes
        return Group(*lines, table, framed_shards(status))
    return Group(*lines, table)


def _headlines(status: Status) -> Iterator[str]:
    """Yield the lines above the table: state, progress, main figures, losses, shards and checkpoint."""
    from streamweave_lab.cli.service.progress_bar import facts

    reasons = "; ".join(status.reasons)
    readiness = f"ready{findings_clause(status)}" if status.ready else f"not ready{findings_clause(status)}: {reasons}"
    yield f"{status.graph}: {reasons}" if stands_by(status) else f"{status.graph}: {status.state}, {readiness}"
    yield facts(status)  # its progress
    yield from _figure_lines(status)
    if losses := status.losses:
        yield with_advice(losses)
    if status.shards:
        yield shards_text(status)
        yield from sentences_on(status, "shards")
    if status.checkpoint is not None:
        last = status.checkpoint.last_id
        yield f"newest checkpoint: {last}{checkpoint_cost(status.checkpoint)}" if last else "no checkpoint yet"
        yield from sentences_on(status, "checkpoint")


def _row(node: NodeStatus, state: str) -> list[str]:
    """Return the cells of one node in the table."""
    counts: list[Any] = [sum(node.items_in.values()), node.sent, node.errors, node.late, node.held]
    total_seconds = node.busy_seconds + node.idle_seconds + node.blocked_seconds
    # `busy_seconds` is the time in which the node had work, and `run_seconds` that in which it really worked.
    busy = node.run_seconds / total_seconds if total_seconds else 0
    blocked = node.blocked_seconds / total_seconds if total_seconds else 0
    return [
        node.name,
        node.kind,
        state,
        *(f"{count:,}" if count else "" for count in counts),
        slots_text(node) or f"{busy:.0%}",  # a node that works on several items at once shows how many
        f"{blocked:.0%}",
    ]
