"""Kill a job that reads from a broker and writes to it, restart the broker, and count what is lost or doubled.

The seed decides the order and the delays of the faults, but not what the processes are doing at that moment. A job
gets no further fault until it has answered new messages of all keys, except that one fault in five hits its start.
After a failure, the log and the store are kept.
"""

from __future__ import annotations

import argparse
import random
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from streamweave_lab.cluster.plan.spread import DEFAULT_SHARDS
from tests.systems.kills.scene import play
from tests.systems.kills.traffic import SYSTEMS


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.systems.kills", description=__doc__)
    parser.add_argument("system", choices=SYSTEMS, help="`kafka` writes effectively once")
    parser.add_argument("where", choices=("loop", "workers"))
    parser.add_argument("--shards", type=int, default=DEFAULT_SHARDS, help="of the two workers; fewer need less time")
    parser.add_argument("--kills", type=int, default=20)
    parser.add_argument("--restarts", type=int, default=5, help="of the server")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    asked = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that no process is left behind
    folder, shards = (
        Path(tempfile.mkdtemp(prefix="streamweave-kills-")),
        asked.shards if asked.where == "workers" else 0,
    )
    found = play(asked.system, shards, folder, seed=asked.seed, kills=asked.kills, restarts=asked.restarts)
    if found.breaks(SYSTEMS[asked.system].promise):
        return 1
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
