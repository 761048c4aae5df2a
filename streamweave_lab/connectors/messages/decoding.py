"""Decoder: turns the payloads of messages from a live system, such as Kafka, into the items of a source.

The source's reader calls `items` in its thread, with a batch of payloads. The whole batch is first decoded in one fast
pass. If that fails for any payload, the batch is decoded again one by one, with good error messages. A payload that
cannot be decoded becomes an `UndecodedInput`, which the source later sends to its port `error`.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any

from streamweave_lab.connector_base.splits.split import UndecodedInput
from streamweave_lab.connectors.formats.json_rows import ERRORS, JSONRows
from streamweave_lab.connectors.formats.typed_rows import TypedRows
from streamweave_lab.connectors.messages.formats import Format, as_server_error, takes_context
from streamweave_lab.connectors.messages.message import Message, NullMessage, Origin
from streamweave_lab.errors import user_failure

Payload = bytes | str | None
OriginOf = Callable[[int], Origin]
"""Returns topic, position and so on for the message with an index in the batch. It is called only when needed."""

_INITIAL_SIZE_GUESS = 2**15
"""Bytes of a message, until some were seen."""


class Decoder:
    """Decodes each payload to one item, or to an `UndecodedInput`.

    `format_` is "json", "text", "bytes" or a user's function. `context` makes the second argument for a function that
    takes one. `types` is the class to convert each value to, or None. With `envelope`, each item is a `Message`; for
    JSON's null it is a `NullMessage`, to tell it from a message without a value.
    """

    def __init__(
        self, format_: Format, types: Any, context: Callable[[Origin], Any], *, envelope: bool, max_bytes: int
    ) -> None:
        self._format = format_
        self._types = types
        self._envelope = envelope
        self._max_bytes = max_bytes
        self._make_context = context if callable(format_) and takes_context(format_) else None
        self._json = JSONRows(types, added={})
        self.has_refused = False
        """Whether any payload so far has become an `UndecodedInput`."""
        self.is_format_server_away = False
        """Whether the last message could not be decoded, because the user's function cannot reach its server."""
        self.usual_bytes = _INITIAL_SIZE_GUESS
        """About how large the recent messages were. The source asks for fewer messages at once if they are large."""

    def items(self, payloads: Sequence[Any], origin_of: OriginOf) -> list[Any]:
        """Return the items for payloads.

        Raises: AwayError or ServerError if a user's function cannot use its server, such as a schema registry.
        """
        sizes = list(map(len, filter(None, payloads)))
        if sizes:
            self.usual_bytes = max(1, sum(sizes) // len(sizes), self.usual_bytes // 8)  # it falls only gradually
        has_oversized = max(sizes, default=0) > self._max_bytes
        values = None if has_oversized else self._decode_batch(payloads)
        if values is None:
            return self.one_by_one(
                payloads, origin_of, lambda index: self._decode_one(payloads[index], index, origin_of)
            )
        return self.wrapped(values, origin_of)

    def items_of_values(self, values: Sequence[Any], origin_of: OriginOf) -> list[Any]:
        """Return the items for values of JSON that are parsed already."""
        if self._types is None:
            return self.wrapped(list(values), origin_of)
        return self.one_by_one(values, origin_of, lambda index: self._json_converter.convert(values[index]))

    def refused(self, raw: Any, error: Exception, origin: Origin) -> UndecodedInput:
        """Return what stands for a message that leaves by the port `error`."""
        self.has_refused = True
        return UndecodedInput(Message(raw, *origin) if self._envelope else raw, error)

    @cached_property
    def _json_converter(self) -> TypedRows:
        """Converts parsed JSON to `types`. Giving a `spelling` for numbers selects the stricter rules for JSON."""
        return TypedRows(self._types, added={}, spelling=lambda value: value)

    @cached_property
    def _object_converter(self) -> TypedRows:
        """Converts the results of a user's function to `types`."""
        return TypedRows(self._types, added={})

    def wrapped(self, values: list[Any], origin_of: OriginOf) -> list[Any]:
        """Return the items for values that are decoded and converted: with `envelope`, each in a Message."""
        if not self._envelope:
            return values
        return [(NullMessage if value is None else Message)(value, *origin_of(n)) for n, value in enumerate(values)]

    def _decode_batch(self, payloads: Sequence[Any]) -> list[Any] | None:
        """Return the values the fast way; None if the payloads must be decoded one by one."""
        if not payloads or callable(self._format):
            return None
        with suppress(TypeError, *ERRORS):  # TypeError: a payload is None, or of another type than the first
            is_text = isinstance(payloads[0], str)
            if self._format == "json":
                # With `types`, the choice of a decoder depends on what is in the payloads.
                separator = " " if is_text else b" "
                sample = b"" if self._types is None else separator.join(payloads)
                return list(map(self._json.fast_decoder(sample), payloads))
            if self._format == "text":  # `str.__str__` returns a text as it is, and refuses other types
                return list(map(str.__str__ if is_text else bytes.decode, payloads))
            return list(map(str.encode if is_text else bytes, payloads))
        return None

    def one_by_one(self, raws: Sequence[Any], origin_of: OriginOf, value_at: Callable[[int], Any]) -> list[Any]:
        """Return an item for each of `raws`, decoded by `value_at(index)`. A failure gives an `UndecodedInput`."""
        items: list[Any] = []
        for index, raw in enumerate(raws):
            try:
                value = value_at(index)
            except user_failure() as error:
                if (server_error := as_server_error(error)) is not None:
                    self.is_format_server_away = True
                    raise server_error from error
                origin = origin_of(index)
                problem = ValueError(f"the message of {origin}: {str(error) or type(error).__name__}")
                problem.__cause__ = error
                items.append(self.refused(raw, problem, origin))
                continue
            is_json_null = value is None and raw is not None and self._format == "json"
            kind = NullMessage if is_json_null else Message
            items.append(kind(value, *origin_of(index)) if self._envelope else value)
        if items:
            self.is_format_server_away = False
        return items

    def _decode_one(self, payload: Payload, index: int, origin_of: OriginOf) -> Any:
        format_ = self._format
        if payload is None:
            if self._envelope:
                return None
            raise ValueError("it has no value; give envelope=True to get such messages")
        if len(payload) > self._max_bytes:
            raise ValueError(f"it has {len(payload):,} bytes; raise max_bytes={self._max_bytes:_} to read it")
        if format_ == "json":
            return self._from_json(payload)
        if format_ == "text":
            return payload if isinstance(payload, str) else _decode_text(payload, "utf-8")
        data = payload.encode() if isinstance(payload, str) else payload
        if format_ == "bytes":
            return data
        value = format_(data) if self._make_context is None else format_(data, self._make_context(origin_of(index)))
        if self._types is None or isinstance(value, self._final_class):
            return value
        return self._object_converter.convert(value)

    @cached_property
    def _final_class(self) -> Any:
        """The class whose instances need no conversion. For a TypedDict it is (), which `isinstance` never matches."""
        return () if issubclass(self._types, dict) else self._types

    def _from_json(self, payload: bytes | str) -> Any:
        try:
            text = payload if isinstance(payload, str) else _decode_text(payload, json.detect_encoding(payload))
            return self._json.item(text.removeprefix("\ufeff"))
        except ValueError as error:
            if payload[:2] == b"\0\0":  # a schema registry's magic byte, and the beginning of a schema's id
                problem = "it seems to be written with a schema registry; give its deserializer as format="
            elif isinstance(error, json.JSONDecodeError):
                problem = f'it is not JSON ({error}); other content needs format="text" or "bytes"'
            else:
                raise
            raise ValueError(problem) from None


def _decode_text(payload: bytes, encoding: str) -> str:
    try:
        return payload.decode(encoding)
    except UnicodeDecodeError as error:
        raise ValueError(f'byte {error.start} is not {encoding}; give format="bytes", or a function') from None
