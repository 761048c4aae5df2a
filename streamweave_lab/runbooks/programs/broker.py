"""The broker of a fire drill, as a script: `python broker.py PORT`, in the drill's folder.

Its topic gets fifty orders a second, also while this script does not run, and order n is in partition n % 4. A client
sends a line of JSON, `{partition: [offset, limit]}`, and gets one, `{partition: [messages, end, is_complete]}`. A
message is the time at which it was written, and its text.
"""

from __future__ import annotations

import json
import sys
from datetime import UTC, datetime
from pathlib import Path
from socketserver import StreamRequestHandler, ThreadingTCPServer

PARTITIONS, _PER_SECOND = 4, 50
_BEGAN, _TOTAL = Path("broker.began"), Path("total")
"""Files with the time of the first order, and with the number at which the drill ends."""


def _answer(partition: int, offset: int, limit: int) -> tuple[list[tuple[float, str]], int, bool]:
    began, now, is_complete = float(_BEGAN.read_text()), datetime.now(UTC).timestamp(), _TOTAL.exists()
    written = int(_TOTAL.read_text()) if is_complete else int((now - began) * _PER_SECOND)
    orders = range(partition, written, PARTITIONS)
    messages = [(min(now, began + order / _PER_SECOND), str(order)) for order in orders[offset : offset + limit]]
    return messages, len(orders), is_complete


class _Connection(StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            answers = {name: _answer(int(name), *asked) for name, asked in json.loads(line).items()}
            self.wfile.write(json.dumps(answers).encode() + b"\n")


class _Broker(ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


if __name__ == "__main__":
    if not _BEGAN.exists():
        _BEGAN.write_text(str(datetime.now(UTC).timestamp()))
    _Broker(("127.0.0.1", int(sys.argv[1])), _Connection).serve_forever()
