"""The command `streamweave-lab diagnose`: name the cause of a run's trouble, its evidence, and the next runbook.

A runbook is a notebook that leads an operator through one kind of fault. The diagnosis itself is in
`runbooks/diagnose/`. It looks at whatever is given: the live run over HTTP, the store with its checkpoints and
history, and the log. This file checks the options, prints the result, and chooses the exit code.
"""

from __future__ import annotations

import asyncio
import shlex
import sys
from pathlib import Path
from typing import TextIO

import click

from streamweave_lab.cli.errors import as_cli_options
from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.find_store import PLACES, store_at
from streamweave_lab.cli.offers import offer_lines
from streamweave_lab.cli.options import json_option, process_options, usage_errors
from streamweave_lab.cli.output import put_json, say
from streamweave_lab.ops.service_store import refuse_if_left
from streamweave_lab.runbooks import diagnose as diagnosis


@click.command(
    help=f"""Name the cause of a trouble, its evidence and the next runbook.

Give the address of the run, its store, or both. The store also tells of a run that is down. It is {PLACES}. This
changes nothing.

Exit codes: 0 the run is healthy or was ended on purpose; 70 something is wrong, or has made results wrong; 75 the cause
is unknown.
"""
)
@process_options
@click.option("--store", metavar="STORE", help="The run's --checkpoint.")
@click.option("--graph", "name", metavar="NAME", help="The graph's name; default: the only one in the store.")
@click.option(
    "--log",
    type=click.File(encoding="utf-8", errors="replace"),
    metavar="FILE",
    help="The log of the service, or - to read it from a pipe, as from journalctl or kubectl logs.",
)
@json_option
def diagnose(
    url: str | None,
    token_file: Path | None,
    ca: Path | None,
    store: str | None,
    name: str | None,
    log: TextIO | None,
    as_json: bool,
) -> None:
    """Diagnose a run."""  # `--help` shows the text above
    if not (url or store or log):
        raise click.UsageError("say which run: --url http://127.0.0.1:8080, --store STORE, or both")
    if url and "://" not in url:
        url = f"http://{url}"
    if store and "://" in store:
        store_at(store).close()  # only to refuse a URL with a password, which others could read
    # Refuse a folder of checkpoints that its service has left for a SQLite file next to it, because it is outdated.
    refuse_if_left(store or "")
    diagnosing = diagnosis.diagnose(
        url or "",
        store or "",
        log=log.read() if log else "",
        graph=name or "",
        token_file=token_file or "",
        ca_file=ca or "",
    )
    with usage_errors():  # for a wrong address or certificate
        result = asyncio.run(diagnosing)
    if as_json:
        put_json(result.as_json())
    else:
        say(as_cli_options(str(result)))
        if result.advice:
            say("\n".join(["", *offer_lines(result.advice, are_described=True)]))
        if result.runbook:
            value_by_flag = {"--url": url, "--token-file": token_file, "--ca": ca, "--store": store, "--graph": name}
            options = []
            for flag, value in value_by_flag.items():
                if value:
                    options += [flag, str(value)]
            fault = result.cause.fault  # the name of the procedure for this cause
            say(f"\nRead what to do in the manual: docs/failures.md#{fault.replace('_', '-')}")
            say(f"Or open the runbook with: {shlex.join(['streamweave-lab', 'runbook', fault, *options])}")
    if result.cause == diagnosis.Cause.UNKNOWN:
        sys.exit(Exit.TRY_AGAIN)
    sys.exit(Exit.FAILED if result.is_trouble else Exit.DRAINED)  # DRAINED is 0, the code for success
