"""The command `streamweave-lab top`: watch a run of another process, live in the terminal.

One loop does everything. It reads the run's Status, the document that describes the whole run, over HTTP. It computes
rates from the last two of these (`RatedStatus`), draws a frame (`view.py`), and passes key presses to `KeyControls`,
which sends requests to the run.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from threading import Event
from typing import TYPE_CHECKING

import click

from streamweave_lab.cli.commands.top.controls import KeyControls
from streamweave_lab.cli.commands.top.keyboard import keyboard
from streamweave_lab.cli.commands.top.rates import RatedStatus
from streamweave_lab.cli.commands.top.view import frame
from streamweave_lab.cli.options import Seconds, process_options, remote_run
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from rich.console import Console

    from streamweave_lab.engine.protocol import Run

KEY_SECONDS = 0.1
"""How long to wait for a key before the screen is drawn again: its size or the answer to a key may have changed."""
MAX_READS = 5
"""How many times `--once` tries to get a second Status that is clearly newer than the first."""
EPILOG = "Exit codes: 0 quit, 75 the run does not answer, 78 it refuses the token, 2 there is no terminal to draw on."


@click.command(epilog=EPILOG)
@process_options
@click.option(
    "--every",
    type=Seconds(min=0.1),
    default=1.0,
    show_default=True,
    metavar="SECONDS",
    help="How often to read the run's status.",
)
@click.option("--once", is_flag=True, help="Print one frame, with rates over --every seconds, and exit. For scripts.")
@click.option(
    "--drain-timeout",
    type=Seconds(min=0),
    default=30.0,
    show_default=True,
    metavar="SECONDS",
    help="How long a drain started here may take.",
)
def top(
    url: str | None, token_file: Path | None, ca: Path | None, every: float, once: bool, drain_timeout: float
) -> None:
    """Watch a run in another process: health, throughput, bottlenecks and progress, live.

    Keys: d drain, p pause or resume, r reload the configuration, c checkpoint, q or Esc quit. Quitting leaves the run
    as it is. Drain, pause and reload ask first: press y for yes, any other key for no. If a drain would drop items,
    w gives it the time that it needs.
    """
    from rich.console import Console

    console = Console()
    if not once and not console.is_terminal:
        raise click.UsageError("there is no terminal to draw on; --once prints one frame")
    run = remote_run(url, token_file, ca)
    if once:
        print_once(run, console, every)
    else:
        watch(run, console, every, drain_timeout)


def print_once(run: Run, console: Console, every: float) -> None:
    """Print one frame in full, with rates over `every` seconds, or over the whole run if it has ended."""
    start = rated = RatedStatus.first(run.status())
    for _ in range(MAX_READS):
        # A Status is fetched in the background, so two of them may be closer in time than our wait. Half of the
        # interval is enough for rates.
        seconds_covered = rated.status.uptime - start.status.uptime
        if run.settled or seconds_covered >= every / 2:  # "settled": it has ended
            break
        Event().wait(every)  # sleep
        rated = start.next(run.status())  # the new Status, with rates since `start`
    console.print(frame(rated, console.width), highlight=False)


def watch(run: Run, console: Console, every: float, drain_timeout: float) -> None:
    """Draw until the user quits. When the run has ended, the last frame stays to be read."""
    from rich.live import Live

    controls = KeyControls(run, drain_timeout)
    rated = RatedStatus.first(run.status())
    read_at = SYSTEM_CLOCK.now()
    with (
        suppress(KeyboardInterrupt),
        keyboard() as keys,
        Live(console=console, screen=True, auto_refresh=False) as live,
    ):
        while True:
            width, height = console.size
            live.update(frame(rated, width, height, controls.footer()), refresh=True)
            key = keys.key(KEY_SECONDS)
            if key is not None and not controls.press(key):
                return  # the user has quit
            if SYSTEM_CLOCK.now() - read_at >= every:
                rated = rated.next(run.status())
                read_at = SYSTEM_CLOCK.now()
