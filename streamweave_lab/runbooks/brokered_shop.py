"""The graph for the drills with a broker: a shop that reads its orders from the partitions of a topic."""

from __future__ import annotations

import json
import socket
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from threading import Event
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.server import AwayError, Server
from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connectors.messages.message import Origin
from streamweave_lab.connectors.messages.source import MessageSource
from streamweave_lab.graph.graph import Graph
from streamweave_lab.runbooks.orders import numbered_rows
from streamweave_lab.runbooks.programs import broker
from streamweave_lab.runbooks.troubled_shops import audit

if TYPE_CHECKING:
    from streamweave_lab.runbooks.drill import FireDrill

_ADDRESS = "broker.address"


async def start_with_broker(drill: FireDrill) -> None:
    """Start the program "broker", and then the service that reads from it."""
    port = drill.reserve_port()
    drill.write(_ADDRESS, f"127.0.0.1:{port}")
    drill.define("broker", sys.executable, "-I", broker.__file__, str(port))
    await drill.do(drill.command("start", "broker"))
    await drill.start(f"{__name__}:graph")


def graph() -> Graph:
    """Return a shop that audits the orders of the drill's broker."""
    return Graph("shop", numbered_rows(OrderTopic("orders", Path(_ADDRESS).read_text()) >> audit()))


class OrderTopic(MessageSource[int, Server]):
    """The orders of the drill's broker."""

    guarantee = "effectively once"
    _server_type = Server

    def splits(self) -> list[str]:
        """Return the names of the partitions."""
        return [f"orders-{number}" for number in range(broker.PARTITIONS)]

    def reader(self) -> SplitReader:
        """Connect. Raises: AwayError."""
        return _Reader(self)


class _Reader(SplitReader):
    def __init__(self, topic: OrderTopic) -> None:
        self._topic, self._offsets = topic, dict[str, int]()
        host, _, port = topic.server.address.partition(":")
        try:
            with socket.create_connection((host, int(port)), timeout=5) as connection:
                self._lines = connection.makefile("rw")
        except OSError as error:
            raise AwayError(f"the broker does not answer: {error.strerror or error}") from error

    def add(self, split: str, position: int | None) -> None:
        self._offsets[split] = position or 0

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterator[Chunk]:
        Event().wait(timeout)  # the broker answers at once
        for split, (messages, end, is_complete) in self._ask(splits, limit).items():
            self._offsets[split] = offset = self._offsets[split] + len(messages)
            items = self._topic._items([text for _, text in messages], lambda _: Origin("orders"))
            written_at = (messages[0][0], messages[-1][0]) if messages else None
            yield Chunk(split, items, offset, is_complete and offset >= end, end - offset, written_at)

    def backlogs(self) -> Mapping[str, int]:
        return {split: end - self._offsets[split] for split, (_, end, _) in self._ask([*self._offsets], 0).items()}

    def close(self) -> None:
        self._lines.close()

    def _ask(self, splits: Sequence[str], limit: int) -> dict[str, Any]:
        asked = {split.removeprefix("orders-"): (self._offsets[split], limit) for split in splits}
        print(json.dumps(asked), file=self._lines, flush=True)
        if not (line := self._lines.readline()).endswith("\n"):
            raise AwayError("the broker has closed the connection")
        return {f"orders-{number}": answer for number, answer in json.loads(line).items()}
