"""A tiny stand-in for Kafka, for the fire drills in which runbooks are practised. Run it as `python broker.py PORT`.

It has one topic, which gets fifty orders a second, also while this script does not run. An order is just its number,
and order n is in partition n % 4. Nothing is stored: the messages are computed from the time since the first start.

A client sends a line of JSON, `{partition: [offset, limit]}`, and gets one, `{partition: [messages, end,
is_complete]}`. A message is the time at which it was written, and its text. `end` is the number of messages in the
partition, and `is_complete` says that no more will come.
"""

from __future__ import annotations

import json
import sys
from datetime import UTC, datetime
from pathlib import Path
from socketserver import StreamRequestHandler, ThreadingTCPServer

PARTITIONS = 4
_ORDERS_PER_SECOND = 50
_BEGAN_FILE = Path("broker.began")
"""Has the wall time of the first order, so that a restarted broker continues the same topic."""
_TOTAL_FILE = Path("total")
"""The drill creates this file to end the topic. It has the final number of orders."""


def _answer(partition: int, offset: int, limit: int) -> tuple[list[tuple[float, str]], int, bool]:
    """Return up to `limit` messages of a partition from `offset` on, its `end`, and whether it is complete."""
    began = float(_BEGAN_FILE.read_text())
    now = datetime.now(UTC).timestamp()
    is_complete = _TOTAL_FILE.exists()
    written = int(_TOTAL_FILE.read_text()) if is_complete else int((now - began) * _ORDERS_PER_SECOND)
    orders = range(partition, written, PARTITIONS)
    messages = [(min(now, began + order / _ORDERS_PER_SECOND), str(order)) for order in orders[offset : offset + limit]]
    return messages, len(orders), is_complete


class _Connection(StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            request = json.loads(line)
            answers = {name: _answer(int(name), offset, limit) for name, (offset, limit) in request.items()}
            self.wfile.write(json.dumps(answers).encode() + b"\n")


class _Broker(ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True


if __name__ == "__main__":
    if not _BEGAN_FILE.exists():
        _BEGAN_FILE.write_text(str(datetime.now(UTC).timestamp()))
    _Broker(("127.0.0.1", int(sys.argv[1])), _Connection).serve_forever()
