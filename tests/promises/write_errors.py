"""Writes `stored/VERSION/errors.tar.xz`: the checkpoint of a run that has collected errors of libraries and users.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_errors VERSION`.
"""

import sys
from contextlib import closing

import streamweave_lab as sw
from tests.promises.write_jobs import packing
from tests.state.real_errors import fail

NAMES = ["httpx status", "aiohttp status", "yaml scanner", "pydantic", "group", "keywords", "os"]


def graph():
    step = sw.Map("step", fail)
    return sw.Graph("errors", sw.Replay("names", NAMES) >> step >> sw.Count("out"), step.error >> sw.Collect("bad"))


if __name__ == "__main__":
    with packing(sys.argv[1], "errors"), closing(sw.SqliteStore("state.db")) as store:
        graph().run_to_end(store=store, record=False)
