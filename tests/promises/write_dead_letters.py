"""Writes `stored/VERSION/dead_letters.tar.xz`: a suspended run whose DeadLetters has the letters of two errors.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_dead_letters VERSION`.
"""

import sys
from decimal import Decimal

import streamweave_lab as sw
from tests.promises.write_jobs import as_earlier_host, packing

ROWS = [{"at": n, "price": f"{n},5" if n % 3 else f"{n}.5", "tax": Decimal(n)} for n in range(9)] + [{"at": 9}]


def graph_of(parser):
    parse = sw.Map("parse", parser)
    path = sw.Replay("orders", ROWS, time="at") >> parse >> sw.Collect("out")
    return sw.Graph("shop", path, parse.error >> sw.DeadLetters("dead"))


if __name__ == "__main__":
    with as_earlier_host(), packing(sys.argv[1], "dead_letters"):
        graph_of(lambda row: float(row["price"])).run_to_end(store="state.db", at_end="suspend")
