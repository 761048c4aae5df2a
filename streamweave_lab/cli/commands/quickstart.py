"""The command `streamweave-lab quickstart`: open the first notebook in JupyterLab, or run its graph in the terminal.

The graph is the example in `examples/flights.py`, which computes the delays of airlines from a year of departures. The
result in the terminal is read from that graph's nodes by their names: "year" has the totals of each airline,
"cancelled" the flights that never left, and "too_late" counts those that came after their hour was summed up.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import click
from rich.table import Column, Table

from streamweave_lab.cli.exit_codes import Exit, exit_code, sentence
from streamweave_lab.cli.open_lab import open_lab
from streamweave_lab.cli.output import say
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.examples.flights import MINUTE, AirlineSoFar
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.jupyter.lab.quickstart import find, place


@click.command()
@click.option("--headless", is_flag=True, help="Run the graph in this terminal instead, as fast as possible.")
@click.option(
    "--config",
    "settings",
    type=click.Path(path_type=Path),
    help="TOML or JSON file with the graph's settings; needs --headless.",
)
@click.option(
    "--folder", type=click.Path(path_type=Path), default=Path(), help="Where to put the notebook; default: here."
)
@click.option("--fresh", is_flag=True, help="Replace your copy of the notebook with a new one.")
@click.option("--no-browser", is_flag=True, help="Only print the address; open it yourself.")
@click.option(
    "--port", type=click.IntRange(1, 65535), help="Port for JupyterLab; default: the first free one from 8888."
)
def quickstart(
    headless: bool, settings: Path | None, folder: Path, fresh: bool, no_browser: bool, port: int | None
) -> None:
    """Open the quickstart notebook in JupyterLab, with a running graph and its live console.

    The notebook is copied into the current folder. Its first cells run by themselves, up to the console. The other
    lessons are copied into the folder streamweave-course next to it. Nothing is downloaded.
    For root, as in a container, JupyterLab gets the option --allow-root.

    With --headless a similar graph runs in the terminal. Ctrl-C or SIGTERM drains it, a second one stops it, and
    SIGHUP reloads --config. Exit codes: 0 finished or drained, 3 items were dropped, 70 failed, 78 bad settings.
    STREAMWEAVE_LOG=info[:PATH] writes events as JSON lines.
    """
    if settings is not None and not headless:
        raise click.UsageError("--config needs --headless; in JupyterLab, the notebook names its own file")
    if headless:
        sys.exit(_run_in_terminal(settings))
    sys.exit(_open_in_lab(folder, fresh=fresh, browser=not no_browser, port=port))


def _run_in_terminal(settings: Path | None) -> int:
    """Run the graph in this terminal, print its result, and return the exit code."""
    from rich.console import Console

    from streamweave_lab.cli.service.service import run_headless
    from streamweave_lab.examples.flights import FlightsConfig, flights_graph
    from streamweave_lab.ops.logs.logs import from_environment

    log = from_environment(sys.stderr)  # None unless STREAMWEAVE_LOG is set
    # This returns when the run has ended. Unpaced, the graph reads the year as fast as it can.
    run = run_headless(flights_graph(paced=False), FlightsConfig.load(settings), Console(stderr=True))
    if log is not None:
        log.close()
    status = run.status()
    out = Console()
    if status.state != "failed":
        out.print(table(run))
        for line in counts(run):
            out.print(line, highlight=False)
    say(sentence(status), err=True)  # how the run has ended
    return exit_code(status)


def _open_in_lab(folder: Path, *, fresh: bool, browser: bool, port: int | None) -> int:
    """Copy the notebook into `folder`, serve it until the user stops JupyterLab, and return the exit code."""
    packaged_notebook = find()
    copy = place(packaged_notebook, folder.resolve(), fresh=fresh)  # keeps a copy that the user has changed
    if copy.changed:
        say(
            f"{copy.path} already exists and has been changed, so it opens as it is and nothing runs by itself; "
            f"--fresh replaces it",
            err=True,
        )
    try:
        open_lab(copy.path, run=not copy.changed, browser=browser, port=port)
    except SystemExit as ended:  # Jupyter's server has printed why; its own exit would be blamed on the user's code
        sys.exit(ended.code)
    return Exit.DRAINED  # 0, success


# --- The result in the terminal ---


def table(run: LocalRun) -> Table:
    """Return a table of each airline's mean delay, the worst first."""
    delays = Table(
        Column("airline"),
        Column("flights", justify="right"),
        Column("mean delay (min)", justify="right"),
        title="How late airlines left New York in 2013",
        title_justify="left",
    )
    airlines: list[AirlineSoFar] = sorted(run["year"].items.values(), key=lambda airline: -airline.mean_delay)
    for airline in airlines:
        delays.add_row(airline.carrier, f"{airline.flights:,}", f"{airline.mean_delay:.1f}")
    return delays


def counts(run: LocalRun) -> Iterator[str]:
    """Yield sentences that say how many rows went where, and why some were late."""
    status = run.status()
    rows = status.node("departures").items_out["out"]  # what the node has sent through its main port
    flights = status.node("parse").items_out["out"]
    yield f"{how_many(rows, 'row')}: {how_many(flights, 'flight')} and {len(run['cancelled'].items):,} cancelled"
    hours = status.node("hourly").items_out["out"]
    too_late = how_many(run["too_late"].count, "flight")
    yield f"{how_many(hours, 'hour')} of airlines; {too_late} came too late for their hour"
    if run["too_late"].count:
        minutes = run["departures"].lag / MINUTE  # --config may have tuned it
        yield f"They left after their scheduled hour had closed: it waits {minutes:g} min (the lag)"
    if status.uptime > 0:
        yield f"{status.uptime:.1f} s, {rows / status.uptime:,.0f} rows per second"
