"""Writes `stored/VERSION/secret_names.tar.xz`: a suspended Reduce whose function has defaults with telling names.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_secret_names VERSION`.
"""

import sys

import streamweave_lab as sw
from tests.promises.write_jobs import as_earlier_host, packing


def add(total, n, db_pass="a", signing_key="b", tokenizer="c", author_name="d", password="e"):
    """The first two names count as secret in today's views but not in fingerprints, and the next two the other way."""
    return total + n


def graph_of(length):
    return sw.Graph("names", sw.Replay("rows", range(length)) >> sw.Reduce("sum", add, initial=0) >> sw.Latest("out"))


if __name__ == "__main__":
    with as_earlier_host(), packing(sys.argv[1], "secret_names"):
        graph_of(5).run_to_end(store="state.db", at_end="suspend")
