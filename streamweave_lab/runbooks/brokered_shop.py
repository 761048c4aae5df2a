"""The graph for the fire drills that need a message broker: a shop that reads its orders from a topic.

A fire drill is a throwaway service on which a runbook is practised. In place of Kafka it runs `programs/broker.py`,
whose protocol is one line of JSON each way. `OrderTopic` is the source for that broker. Each partition of the topic is
one of its splits: a part of the input that has its own offset.
"""

from __future__ import annotations

import json
import socket
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from threading import Event
from typing import NamedTuple

from streamweave_lab.connector_base.server import AwayError, ServerSettings
from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connectors.messages.message import Origin
from streamweave_lab.connectors.messages.source import MessageSource
from streamweave_lab.graph.graph import Graph
from streamweave_lab.runbooks.drill import FireDrill
from streamweave_lab.runbooks.orders import numbered_rows
from streamweave_lab.runbooks.programs import broker
from streamweave_lab.runbooks.troubled_shops import audit

_ADDRESS_FILE = "broker.address"
"""The file in the drill's folder from which the service learns the broker's host and port."""


async def start_with_broker(drill: FireDrill) -> None:
    """Start the program "broker", and then the service that reads from it."""
    port = drill.reserve_port()
    drill.write(_ADDRESS_FILE, f"127.0.0.1:{port}")
    drill.define("broker", sys.executable, "-I", broker.__file__, str(port))  # the command line of that program
    await drill.do(drill.command("start", "broker"))
    await drill.start(f"{__name__}:graph")


def graph() -> Graph:
    """Return a shop that audits the orders of the drill's broker, counts them by customer, and writes rows."""
    return Graph("shop", numbered_rows(OrderTopic("orders", Path(_ADDRESS_FILE).read_text()) >> audit()))


class OrderTopic(MessageSource[int, ServerSettings]):
    """The orders of the drill's broker. It is made with a node name and the broker's address."""

    guarantee = "effectively once"
    _server_type = ServerSettings  # the base class makes `self.server` of this type from the address

    def splits(self) -> list[str]:
        """Return the names of the partitions."""
        return [f"orders-{number}" for number in range(broker.PARTITIONS)]

    def reader(self) -> SplitReader:
        """Connect to the broker. Raises: AwayError if it does not answer."""
        return _Reader(self)


class _Answer(NamedTuple):
    """The broker's answer for one partition."""

    messages: list[tuple[float, str]]
    """The wall time at which each was written, and its text."""
    end: int
    """The offset after the partition's last message."""
    is_complete: bool
    """Whether the partition will get no more messages."""


class _Reader(SplitReader):
    """One connection to the broker. The engine assigns splits to it with `add`, and then calls `read` in a loop."""

    def __init__(self, topic: OrderTopic) -> None:
        self._topic = topic
        self._offsets: dict[str, int] = {}
        """For each split, the offset of the next message to read."""
        host, _, port = topic.server.address.partition(":")
        try:
            with socket.create_connection((host, int(port)), timeout=5) as connection:
                self._stream = connection.makefile("rw")
        except OSError as error:
            raise AwayError(f"the broker does not answer: {error.strerror or error}") from error

    def add(self, split: str, position: int | None) -> None:
        self._offsets[split] = position or 0

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterator[Chunk]:
        Event().wait(timeout)  # sleep, because the broker answers at once and the loop would spin
        for split, (messages, end, is_complete) in self._fetch(splits, limit).items():
            self._offsets[split] = offset = self._offsets[split] + len(messages)
            # MessageSource._items parses the texts. The Origin would name a message that cannot be parsed.
            items = self._topic._items([text for _, text in messages], lambda _: Origin("orders"))
            written_at = (messages[0][0], messages[-1][0]) if messages else None
            has_ended = is_complete and offset >= end
            backlog = end - offset
            yield Chunk(split, items, offset, has_ended, backlog, written_at)

    def backlogs(self) -> Mapping[str, int]:
        answers = self._fetch([*self._offsets], limit=0)
        return {split: answer.end - self._offsets[split] for split, answer in answers.items()}

    def close(self) -> None:
        self._stream.close()

    def _fetch(self, splits: Sequence[str], limit: int) -> dict[str, _Answer]:
        """Request up to `limit` messages of each split, from its present offset. Raises: AwayError."""
        request = {split.removeprefix("orders-"): (self._offsets[split], limit) for split in splits}
        print(json.dumps(request), file=self._stream, flush=True)
        if not (line := self._stream.readline()).endswith("\n"):
            raise AwayError("the broker has closed the connection")
        return {f"orders-{number}": _Answer(*answer) for number, answer in json.loads(line).items()}
