"""Put a deployed service through restarts, reloads, upgrades, returns to a savepoint, resizes and kills.

Its output must equal that of plain Python, and the deployed alerts must fire only when they have a cause. The seed
decides the events, but not what the processes are doing at that moment. After a failure, all files are kept.
"""

from __future__ import annotations

import argparse
import random
import shlex
import shutil
import signal
import sys
import tempfile
from functools import partial
from pathlib import Path

from tests.systems.life.life import WEIGHTS, live
from tests.systems.life.service import Size

say = partial(print, flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.systems.life", description=__doc__)
    parser.add_argument("--events", type=int, default=20, help="how many to draw")
    parser.add_argument("--only", nargs="+", choices=WEIGHTS, metavar="KIND", help=f"of these: {', '.join(WEIGHTS)}")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    parser.add_argument("--workers", type=int, default=0, help="at the beginning; 0 is one loop")
    parser.add_argument("--shards", type=int, default=0, help="at the beginning")
    parser.add_argument("--on-term", choices=("drain", "suspend"), help="for `deploy`; a drain must cut windows")
    asked = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that no process is left behind
    folder = Path(tempfile.mkdtemp(prefix="streamweave-life-"))
    try:
        live(
            folder,
            asked.only or asked.events,
            seed=asked.seed,
            size=Size(asked.workers, asked.shards),
            options=["--on-term", asked.on_term] if asked.on_term else [],
            say=say,
        )
    except AssertionError as error:
        say(f"FAILED: {error}\nThe service's log is {folder / 'journal'}, and its other files are next to it.")
        seed = [] if "--seed" in sys.argv else ["--seed", str(asked.seed)]
        say(f"To repeat it: {parser.prog} {shlex.join([*sys.argv[1:], *seed])}")
        return 1
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
