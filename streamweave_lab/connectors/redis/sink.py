"""RedisStream: the sink that adds each item to a Redis stream once.

This class checks and keeps the arguments, and turns an item into an entry. For each run, the engine calls
`destination()` and gets the object that writes the entries.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing
from typing import Any

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.checks import check_choice
from streamweave_lab.connector_base.destination import Destination, Pending, optional_method
from streamweave_lab.connector_base.server import ServerArgument
from streamweave_lab.connectors.messages.formats import Format
from streamweave_lab.connectors.messages.sink import MessageSink
from streamweave_lab.connectors.messages.source import OnGap
from streamweave_lab.connectors.redis.entries import Fields, entry_of
from streamweave_lab.connectors.redis.server import RedisServer, check_field
from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import show


class RedisStream(MessageSink[RedisServer]):
    """Adds an entry to a Redis stream for each item, exactly once. The stream is made if it does not exist.

    The entry has the item's fields. Texts and bytes are written as they are, and dates as text. Other values are JSON,
    and one more field names them, so that the source `Redis` reads them back. With `field`, the entry has only that
    field, with the whole item in `format`:

        {"user": "ada", "n": 3}          user ada n 3 _json ["n"]
        [1, 2]                           _item [1,2]
        {"n": 3} with field="data"       data {"n":3}

    `max_length` removes the oldest entries, also those that nobody has read. If the server loses rows that it has
    confirmed, the next write fails the run. A resume is refused then, and also if the stream was deleted, which it
    notices from Redis 7 on if the user may run `XINFO`. With `on_gap="continue"`, both go on, and warn with `sink.gap`.

    The sink counts its entries in a hash, such as `{copies}:streamweave` for the stream
    `copies`. So the Redis user needs `EVAL` and access to both keys. A count that has not been used for 30 days may be
    removed.
    """

    guarantee = "effectively once"

    _server_type = RedisServer  # the base class turns an address into this

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        stream: str,
        *,
        max_length: int | None = None,
        field: str | None = None,
        format: Format = "json",  # noqa: A002 - the usual name for this argument
        on_gap: OnGap = "fail",
        config: type[Config] | None = None,
    ) -> None:
        with needing("RedisStream", "redis"):
            import redis  # noqa: F401 - only to say at once that it is missing
        super().__init__(name, server, config=config, format=format)
        check_field(self, field, format)
        if not isinstance(stream, str) or not stream:
            raise GraphError(f"{self!r}: stream must be a name, not {show(stream)}")
        # Redis's Lua scripts count in floats, which are exact only up to 2**53.
        if max_length is not None and (type(max_length) is not int or not 0 < max_length < 2**53):
            raise GraphError(f"{self!r}: max_length must be a whole number above 0, not {show(max_length)}")
        check_choice(self, "on_gap", on_gap, ("fail", "continue"))
        self.stream = stream
        self.max_length = max_length
        self.field = field
        self.on_gap = on_gap

    def destination(self) -> Destination:
        """Return the object that writes for one run. It does not connect yet."""
        from streamweave_lab.connectors.redis.destination import StreamDestination  # it needs the extra

        return StreamDestination(self)

    def _accepts_gone_rows(self) -> bool:
        """Return whether the user has chosen to go on without rows that the server has lost."""
        return self.on_gap == "continue"

    def _give_up_gone_rows(self, state: Mapping[str, Any]) -> None:
        """Let the writer of this state go on without the rows that are gone."""
        with closing(self.destination()) as destination:
            if (give_up := optional_method(destination, "give_up_gone_rows")) is not None:
                give_up(Pending(**state))

    def _entry(self, item: Any) -> Fields:
        """Return an item's entry as [name, value, name, value, …]. The destination calls this."""
        if self.field is not None:
            return [self.field.encode(), self._payload(item)]  # encoded by the user's format=
        return entry_of(self._value_of(item))  # of a Message, only its value
