"""Writes `stored/VERSION/partitions.tar.xz`: interrupted sinks with partitions and an added column, and their states.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_partitions VERSION`.
"""

import shutil
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from streamweave_lab.connectors import CSVFile, ParquetFile
from streamweave_lab.testing import Drive
from tests.connectors.driven import kill
from tests.connectors.on_worker import OnWorker
from tests.promises.stored import STORED

NARROW = {"n": int, "day": str}
WIDE = NARROW | {"coupon": str}


def resumed(folder, columns, states):
    """Return a sink on one loop, and one on a worker."""
    loop = Drive(CSVFile("loop", Path(folder, "loop"), columns, partition_by="day", max_rows=3))
    if states[0] is not None:
        loop.node.restore(states[0])
    return loop, OnWorker(
        ParquetFile("shard", Path(folder, "shard"), columns, partition_by="day", max_rows=3), states[1]
    )


def rows(*span):
    return [{"n": n, "day": f"1970-01-0{1 + n % 2}"} for n in range(*span)]


if __name__ == "__main__":
    with TemporaryDirectory() as scratch:
        saved = None, None
        for names, batch in ((NARROW, rows(4)), (WIDE, rows(4, 9))):
            on_loop, on_worker = (each.batch(batch, [0.0] * len(batch)) for each in resumed(scratch, names, saved))
            saved = on_loop.node.snapshot(), on_worker.commit()
            kill(on_loop.batch(rows(100, 108)))
        Path(scratch, "states").write_text(repr(saved).replace("-inf", "-1e999"))  # a literal for that number
        (STORED / sys.argv[1]).mkdir(exist_ok=True)
        shutil.make_archive(str(STORED / sys.argv[1] / "partitions"), "xztar", scratch, owner="root", group="root")
