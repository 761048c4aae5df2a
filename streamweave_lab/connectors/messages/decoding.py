"""Decoder: turns the payloads of messages into items."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any

from streamweave_lab.connector_base.splits.split import Refused
from streamweave_lab.connectors.formats.json_rows import ERRORS, JSONRows
from streamweave_lab.connectors.formats.typed_rows import TypedRows
from streamweave_lab.connectors.messages.formats import Format, takes_context, trouble_of_server
from streamweave_lab.connectors.messages.message import Message, NullMessage, Origin
from streamweave_lab.errors import user_failure

Payload = bytes | str | None
OriginOf = Callable[[int], Origin]

_FIRST_GUESS = 2**15


class Decoder:
    """Each payload becomes one item, or a `Refused`. `context` makes the second argument of a user's function."""

    def __init__(
        self, how: Format, types: Any, context: Callable[[Origin], Any], *, envelope: bool, max_bytes: int
    ) -> None:
        self._how, self._types, self._envelope, self._max_bytes = how, types, envelope, max_bytes
        self._context = context if callable(how) and takes_context(how) else None
        self._json = JSONRows(types, {})
        self.has_refused = False
        self.is_held_up = False
        """Whether the last message could not be decoded, because the server of a user's function is away."""
        self.usual_bytes = _FIRST_GUESS
        """About how large the recent messages were."""

    def items(self, payloads: Sequence[Any], origin: OriginOf) -> list[Any]:
        """Return the items for payloads. Raises: AwayError or ServerError, for the server of a user's function."""
        sizes = list(map(len, filter(None, payloads)))
        if sizes:
            self.usual_bytes = max(1, sum(sizes) // len(sizes), self.usual_bytes // 8)
        if max(sizes, default=0) > self._max_bytes or (values := self._at_once(payloads)) is None:
            return self.one_by_one(payloads, origin, lambda place: self._value(payloads[place], place, origin))
        return self.wrapped(values, origin)

    def items_of_values(self, values: Sequence[Any], origin: OriginOf) -> list[Any]:
        """Return the items for values of JSON that are parsed already."""
        if self._types is None:
            return self.wrapped(list(values), origin)
        return self.one_by_one(values, origin, lambda place: self._of_json.convert(values[place]))

    def refused(self, raw: Any, error: Exception, origin: Origin) -> Refused:
        """Return what stands for a message that leaves by the port `error`."""
        self.has_refused = True
        return Refused(Message(raw, *origin) if self._envelope else raw, error)

    @cached_property
    def _of_json(self) -> TypedRows:
        return TypedRows(self._types, {}, lambda value: value)

    @cached_property
    def _of_objects(self) -> TypedRows:
        return TypedRows(self._types, {})

    def wrapped(self, values: list[Any], origin: OriginOf) -> list[Any]:
        """Return the items for values that are final."""
        if not self._envelope:
            return values
        return [(NullMessage if value is None else Message)(value, *origin(n)) for n, value in enumerate(values)]

    def _at_once(self, payloads: Sequence[Any]) -> list[Any] | None:
        """Return the values the fast way; None if some payload needs a closer look."""
        if not payloads or callable(self._how):
            return None
        with suppress(TypeError, *ERRORS):
            is_text = isinstance(payloads[0], str)
            if self._how == "json":
                sample = b"" if self._types is None else (" " if is_text else b" ").join(payloads)
                return list(map(self._json.fast_decoder(sample), payloads))
            if self._how == "text":
                return list(map(str.__str__ if is_text else bytes.decode, payloads))
            return list(map(str.encode if is_text else bytes, payloads))
        return None

    def one_by_one(self, raws: Sequence[Any], origin: OriginOf, value_at: Callable[[int], Any]) -> list[Any]:
        """Return the items for the values that `value_at` makes. Where it fails, the entry of `raws` is refused."""
        items: list[Any] = []
        for place, raw in enumerate(raws):
            try:
                value = value_at(place)
            except user_failure() as error:
                if (trouble := trouble_of_server(error)) is not None:
                    self.is_held_up = True
                    raise trouble from error
                said = ValueError(f"the message of {(where := origin(place))}: {error or type(error).__name__}")
                said.__cause__ = error
                items.append(self.refused(raw, said, where))
                continue
            kind = NullMessage if value is None and raw is not None and self._how == "json" else Message
            items.append(kind(value, *origin(place)) if self._envelope else value)
        self.is_held_up = self.is_held_up and not items
        return items

    def _value(self, payload: Payload, place: int, origin: OriginOf) -> Any:
        how = self._how
        if payload is None:
            if self._envelope:
                return None
            raise ValueError("it has no value; give envelope=True to get such messages")
        if len(payload) > self._max_bytes:
            raise ValueError(f"it has {len(payload):,} bytes; raise max_bytes={self._max_bytes:_} to read it")
        if how == "json":
            return self._from_json(payload)
        if how == "text":
            return payload if isinstance(payload, str) else _text(payload, "utf-8")
        data = payload.encode() if isinstance(payload, str) else payload
        if how == "bytes":
            return data
        value = how(data) if self._context is None else how(data, self._context(origin(place)))
        return value if self._types is None or isinstance(value, self._own_class) else self._of_objects.convert(value)

    @cached_property
    def _own_class(self) -> Any:
        """The class of `types=`, if objects can be of it. Those of a TypedDict are plain dicts."""
        return () if issubclass(self._types, dict) else self._types

    def _from_json(self, payload: bytes | str) -> Any:
        try:
            text = payload if isinstance(payload, str) else _text(payload, json.detect_encoding(payload))
            return self._json.item(text.removeprefix("\ufeff"))
        except ValueError as error:
            if payload[:2] == b"\0\0":  # a magic byte, and the beginning of a schema's id
                said = "it seems to be written with a schema registry; give its deserializer as format="
            elif isinstance(error, json.JSONDecodeError):
                said = f'it is not JSON ({error}); other content needs format="text" or "bytes"'
            else:
                raise
            raise ValueError(said) from None


def _text(payload: bytes, encoding: str) -> str:
    try:
        return payload.decode(encoding)
    except UnicodeDecodeError as error:
        raise ValueError(f'byte {error.start} is not {encoding}; give format="bytes", or a function') from None
