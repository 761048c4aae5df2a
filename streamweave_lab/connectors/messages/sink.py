"""MessageSink: the base of sinks that send items as messages to a live system: Kafka, MQTT, Redis or the web.

`DestinationSink` buffers and retries, and `Served` knows the server. This class adds the encoding that `format=` asks
for. Each subclass makes a destination: an object that talks to the server, and encodes with `_payload` or `_payloads`.

An item may be a `Message`: a value with a key and headers. A Message without a value is a *tombstone*.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import is_dataclass
from itertools import chain
from typing import Any

import msgspec

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.json_values import to_json_line
from streamweave_lab.connector_base.server import S, Served, ServerArgument
from streamweave_lab.connectors.messages.formats import Format, as_server_error, check_format, takes_context
from streamweave_lab.connectors.messages.message import Message, is_tombstone
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.items.plain_values import PLAIN_TYPES
from streamweave_lab.graph.values.node_warnings import warn_once

_encode = msgspec.json.Encoder().encode


class MessageSink(Served[S], DestinationSink):
    """A sink whose destination sends messages to a server.

    With the guarantee "effectively once", rows are written after their checkpoint. With any other they are written at
    once, and a checkpoint waits until they are.
    """

    guarantee = "at least once"

    _checks_each_start = True  # the destination's `check` tests the connection also in a resumed run
    _has_place_for: tuple[str, ...] = ()
    """Which of "keys", "headers" and "tombstones" the system supports. Other parts of a Message are left out."""

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        *,
        config: type[Config] | None = None,
        format: Format = "json",  # noqa: A002 - the field's word
    ) -> None:
        super().__init__(name)
        self._set_server(server, config)
        check_format(self, format)
        self.format = format
        self._takes_context = callable(format) and takes_context(format)

    def __streamweave_facts__(self) -> Facts:
        return Facts(reads=(Read(self.format),) if callable(self.format) else ())

    @property
    def _is_away(self) -> bool:
        """Whether the sink waits for its server. From any thread."""
        # `_link` ties the sink to its run, and is None outside one. `outage.why` is the reason for a present wait.
        return self._link is not None and bool(self._link.outage.why)

    @property
    def _is_reachable(self) -> bool | None:
        """Whether the last check or write reached the server; None before the first. From any thread."""
        if self._is_away:
            return False
        driver = getattr(self, "_driver", None)  # DestinationSink makes it when opened, and starts it after the check
        return True if driver is not None and driver._is_started else None

    def _context(self, item: Any) -> Any:
        """Return the second argument for a `format` function that takes one."""
        return None

    def _value_of(self, item: Any) -> Any:
        """Return an item, or the value of a Message. Warn once of each part of a Message that cannot be written."""
        if not isinstance(item, Message):
            return item
        # A key that is not bytes was picked from the value by the source, so writing the value loses nothing.
        parts = {"keys": type(item.key) is bytes, "headers": item.headers, "tombstones": is_tombstone(item)}
        for part, is_there in parts.items():
            if is_there and part not in self._has_place_for:
                self._warn_of_left_out(f"{self.kind} cannot write the {part} of messages")
        return item.value

    def _warn_of_left_out(self, sentence: str) -> None:
        """Report a warning event, once in a run."""
        warn_once("sink.left_out", f"{sentence}; draw a Map before it that puts what you need into the value")

    def _payload(self, item: Any) -> bytes:
        """Return the content of an item's message.

        Raises: ValueError or TypeError for the item; AwayError or ServerError if a `format` function could not use a
        server of its own.
        """
        format_, value = self.format, self._value_of(item)
        if format_ == "json":
            # Sources read the bytes fields of dataclasses and Structs as base64. Testing for dict first is only faster.
            base64 = type(value) is not dict and (is_dataclass(value) or isinstance(value, msgspec.Struct))
            return to_json_line(value, base64=base64).encode(errors="backslashreplace")
        if callable(format_):
            try:
                value = format_(value, self._context(item)) if self._takes_context else format_(value)
            except Exception as error:
                if (server_error := as_server_error(error)) is None:
                    raise
                raise server_error from error
        if isinstance(value, str) and format_ != "bytes":
            return value.encode()
        if isinstance(value, bytes | bytearray | memoryview) and format_ != "text":
            return bytes(value)
        if callable(format_):
            raise TypeError(f"the function in format= must return bytes or text, not a {type(value).__name__}")
        raise TypeError(f'format="{format_}" cannot write a {type(value).__name__}; convert it, or give format="json"')

    def _payloads(self, items: list[Any]) -> list[bytes] | None:
        """Encode a batch of plain items in one fast pass. Return None if `_payload` must be called for each item."""
        kinds = set(map(type, items))
        if self.format == "bytes" and kinds == {bytes}:
            return items[:]
        with suppress(ValueError, TypeError):
            if self.format == "text" and kinds == {str}:
                return list(map(str.encode, items))
            if self.format == "json" and kinds == {dict}:
                return _plain_payloads(items)
        return None

    def _counts_rows(self) -> bool:
        """Return whether the destination remembers row numbers, so that it writes no row twice."""
        return self.guarantee == "effectively once"

    def _needs_commits(self, *, has_store: bool) -> bool:
        """Return whether rows must wait for the commit of a checkpoint before they are written."""
        return self._counts_rows() and super()._needs_commits(has_store=has_store)


def _plain_payloads(items: list[dict[Any, Any]]) -> list[bytes] | None:
    """Return dicts as JSON; None if some value is nested, of a special type, NaN or infinite."""
    if not PLAIN_TYPES.issuperset(map(type, chain.from_iterable(map(dict.values, items)))):
        return None
    payloads = list(map(_encode, items))
    if b":null" in b"".join(payloads):  # msgspec writes null also for NaN, which must be refused
        floats = (value for value in chain.from_iterable(map(dict.values, items)) if type(value) is float)
        if any(value - value for value in floats):  # a fast test: the difference is 0 unless it is NaN or infinite
            return None
    return payloads
