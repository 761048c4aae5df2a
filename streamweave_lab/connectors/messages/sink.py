"""MessageSink: what the sinks of all live systems share."""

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
from streamweave_lab.connectors.messages.formats import Format, check_format, takes_context, trouble_of_server
from streamweave_lab.connectors.messages.message import Message, is_tombstone
from streamweave_lab.graph.items.plain_values import PLAIN_TYPES
from streamweave_lab.graph.values.doubts import doubt

_encode = msgspec.json.Encoder().encode


class MessageSink(Served[S], DestinationSink):
    """A sink whose destination sends messages to a server.

    With the guarantee "effectively once", rows are written after their checkpoint. With any other they are written at
    once, and a checkpoint waits until they are.
    """

    guarantee = "at least once"

    _checks_each_start = True
    _has_place_for: tuple[str, ...] = ()
    """Which of "keys", "headers" and "tombstones" its system has."""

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

    @property
    def _is_away(self) -> bool:
        """Whether the sink waits for its server. From any thread."""
        return self._link is not None and bool(self._link.outage.why)

    @property
    def _is_reachable(self) -> bool | None:
        """Whether the last check or write reached the server; None before the first. From any thread."""
        driver = getattr(self, "_driver", None)
        return False if self._is_away else (driver is not None and driver._is_started) or None

    def _context(self, item: Any) -> Any:
        """Return the second argument for a `format` function that takes one."""
        return None

    def _value_of(self, item: Any) -> Any:
        """Return an item, or the value of a Message. Warn once of each part that its copy will lack."""
        if not isinstance(item, Message):
            return item
        # A key that is not bytes was picked from the value, and so it is not lost.
        has = {"keys": type(item.key) is bytes, "headers": item.headers, "tombstones": is_tombstone(item)}
        for part, is_there in has.items():
            if is_there and part not in self._has_place_for:
                self._warn_of_left_out(f"{self.kind} cannot write the {part} of messages")
        return item.value

    def _warn_of_left_out(self, sentence: str) -> None:
        doubt("sink.left_out", f"{sentence}; draw a Map before it that puts what you need into the value")

    def _payload(self, item: Any) -> bytes:
        """Return the content of an item's message.

        Raises: ValueError or TypeError for the item; AwayError or ServerError for the server of a user's function.
        """
        how, value = self.format, self._value_of(item)
        if how == "json":
            base64 = type(value) is not dict and (is_dataclass(value) or isinstance(value, msgspec.Struct))
            return to_json_line(value, base64=base64).encode(errors="backslashreplace")
        if callable(how):
            try:
                value = how(value, self._context(item)) if self._takes_context else how(value)
            except Exception as error:
                if (trouble := trouble_of_server(error)) is None:
                    raise
                raise trouble from error
        if isinstance(value, str) and how != "bytes":
            return value.encode()
        if isinstance(value, bytes | bytearray | memoryview) and how != "text":
            return bytes(value)
        if callable(how):
            raise TypeError(f"the function in format= must return bytes or text, not a {type(value).__name__}")
        raise TypeError(f'format="{how}" cannot write a {type(value).__name__}; convert it, or give format="json"')

    def _payloads(self, items: list[Any]) -> list[bytes] | None:
        """Return the payloads of a batch, sooner if its items are plain; None if `_payload` must see each item."""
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
        return self.guarantee == "effectively once"

    def _needs_commits(self, *, has_store: bool) -> bool:
        return self._counts_rows() and super()._needs_commits(has_store=has_store)


def _plain_payloads(items: list[dict[Any, Any]]) -> list[bytes] | None:
    if not PLAIN_TYPES.issuperset(map(type, chain.from_iterable(map(dict.values, items)))):
        return None
    payloads = list(map(_encode, items))
    if b":null" in b"".join(payloads):  # msgspec also writes that for NaN, which must be refused
        floats = (value for value in chain.from_iterable(map(dict.values, items)) if type(value) is float)
        if any(value - value for value in floats):
            return None
    return payloads
