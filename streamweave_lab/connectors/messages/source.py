"""MessageSource: the base of sources that receive messages from a live system: Kafka, MQTT, Redis or the web.

`SplitSource` does the reading: in a thread, it calls a reader of all *splits* (partitions or streams). It saves
positions, and retries while the server is unreachable ("away"). `Served` knows the server. This class adds:

- decoding, as `format=`, `types=` and `envelope=` say; the reader of each subclass calls `_items` for that;
- `on_gap=`, which says what happens if messages are missing, for example because the server has deleted them;
- warnings when received messages are lost at the end of a run, and when `run_to_end()` would wait for ever.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime
from math import inf
from typing import Any, Generic, Literal, TypeVar
from warnings import warn

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.checks import check_choice
from streamweave_lab.connector_base.server import S, Served, ServerArgument
from streamweave_lab.connector_base.splits.source import SplitSource
from streamweave_lab.connectors.formats.record_types import check_types
from streamweave_lab.connectors.messages.decoding import Decoder, OriginOf, Payload
from streamweave_lab.connectors.messages.formats import Format, check_format
from streamweave_lab.connectors.messages.message import Origin
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.showing import how_many, show

T = TypeVar("T")

OnGap = Literal["fail", "continue"]

MAX_BYTES = 16 * 2**20
"""How large a message may be, unless `max_bytes` is given."""
_ENDLESS_AFTER = 15.0
"""Seconds after which a caller who waits for the end of an endless source is warned."""
_BYTES_PER_READ = 16 * 2**20
"""About how much is asked for in one read, of all splits together."""


class MessageSource(Served[S], SplitSource[T], Generic[T, S]):
    """A source in splits whose reader gets messages from a server, and turns them into items with `_items`."""

    guarantee: str = "at least once"
    """How often a message takes effect if a run resumes from a checkpoint."""

    _can_be_bounded = False
    """Whether the source accepts `follow=False`, which ends it after the messages that are there."""
    _lives_in_real_time = True  # a read waits for the real server, even if the run's clock is simulated
    _longest_silence = 10.0  # seconds without an answer that count as an outage
    _longest_acknowledging = 3.0  # seconds for which a checkpoint waits for the acknowledgement of its messages

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        *,
        config: type[Config] | None = None,
        format: Format = "json",  # noqa: A002 - the field's word
        types: Any = None,
        envelope: bool = False,
        max_bytes: int = MAX_BYTES,
        on_gap: OnGap = "fail",
        time: Callable[[T], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration | None = None,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
    ) -> None:
        super().__init__(name, time=time, zone=zone, lag=lag, idle_after=idle_after)
        self._set_server(server, config)
        check_format(self, format)
        if types is not None and format in ("text", "bytes"):
            raise GraphError(f'{self!r}: types= needs messages with fields, and format="{format}" has none')
        if types not in (list, dict):  # any other class must have fields to convert to
            check_types(self, types)
        check_choice(self, "on_gap", on_gap, ("fail", "continue"))
        if type(max_bytes) is not int or max_bytes < 1:
            raise GraphError(f"{self!r}: max_bytes must be a whole number above 0, not {show(max_bytes)}")
        self.format = format
        self.envelope = envelope
        self.max_bytes = max_bytes
        self.on_gap = on_gap
        self.types = None if types is dict else types  # JSON objects are dicts anyway
        self.ahead = seconds_if_duration(self, "ahead", ahead)

    def opened(self) -> None:
        """Begin without a connection. The reader makes one in its thread."""
        types = self.types if isinstance(self.types, type) else None
        self._decoder = Decoder(self.format, types, self._context, envelope=self.envelope, max_bytes=self.max_bytes)
        # Only `run_to_end()` has a simulated clock. `_link` is None outside a run.
        is_run_to_end = self._link is not None and isinstance(self.clock, VirtualClock)
        waits_for_ever = is_run_to_end and self._is_endless
        self._warn_of_no_end_at = SYSTEM_CLOCK.now() + _ENDLESS_AFTER if waits_for_ever else inf
        super().opened()

    def closed(self) -> None:
        """Close the reader, and warn if messages were received that never entered the graph and will not come again."""
        was_open = self._steps is not None  # the base class has this generator only while it reads
        super().closed()
        is_in_run = self._outbox is not None  # only a run gives a node an outbox
        if was_open and is_in_run and self._loses_unread():
            # `_places` has the base class's record of each split. A split has a buffer of decoded `items`, and a
            # `backlog` that its reader has not returned yet.
            splits = (place.split for place in self._places.values())
            if lost := sum(len(split.items) + (split.backlog or 0) for split in splits):
                problem = f"{how_many(lost, 'message')} had arrived and not entered the graph when the run ended"
                self.tell("source.gap", f"{self.name}: {problem}; its server does not send messages again", "warning")

    def committed(self, state: dict[str, Any]) -> None:
        """Let the reader acknowledge the messages of a checkpoint, unless its server is away and would hold us up."""
        if not self._is_away:
            super().committed(state)

    def _items(self, payloads: Sequence[Payload], origin: OriginOf) -> list[Any]:
        """Decode each payload to an item, or to an entry for the port `error`. `origin(index)` describes a message."""
        return self._decoder.items(payloads, origin)

    def _context(self, origin: Origin) -> Any:
        """Return the second argument for a `format` function that takes one."""
        return origin

    def _reader(self) -> Any:
        """Return the present reader, for example to list the splits with its connection. Only in its thread."""
        assert self._calls is not None  # noqa: S101 - the source is open
        return self._calls.reader()  # `_calls` makes the calls of the reader in its thread

    def _limit_for(self, split_count: int) -> int:
        """Return how many messages to ask of each split in one read: fewer if they are large."""
        messages_that_fit = _BYTES_PER_READ // split_count // self._decoder.usual_bytes
        return max(1, min(super()._limit_for(split_count), messages_that_fit))

    @property
    def _is_endless(self) -> bool:
        return self.follow or not self._can_be_bounded

    def _is_known_to_end(self) -> bool:
        return not self._is_endless

    def _report(self) -> None:
        """After each read, also warn once if `run_to_end()` has waited long for a source without an end."""
        super()._report()
        if SYSTEM_CLOCK.now() >= self._warn_of_no_end_at and not self._is_away:
            self._warn_of_no_end_at = inf
            bounded = "give follow=False, " if self._can_be_bounded else ""
            problem = f"run_to_end() waits for the end of {self.name}, which has none"
            # This is a Python warning and not an event, because such a run has no console.
            with suppress(RuntimeWarning):  # raised if warnings are errors
                warn(f"{problem}; {bounded}put a Take behind it, or use start()", RuntimeWarning, stacklevel=1)

    def _note_back(self) -> None:
        """End an outage, because the server has answered."""
        # An answer of the broker does not end the outage of a server that `format=` needs, such as a schema registry.
        if not self._decoder.is_format_server_away:
            super()._note_back()

    def _may_refuse(self) -> bool:
        """Return whether the reader's items may include entries for the port `error`."""
        return self._decoder.has_refused

    def _loses_unread(self) -> bool:
        """Return whether the messages that have arrived are gone if the run ends now."""
        return not self._goes_back()

    def _goes_back(self) -> bool:
        """Return whether a resumed run gets the messages from after its checkpoint again."""
        return self.guarantee != "at most once"

    @property
    def _is_reachable(self) -> bool | None:
        """Whether the server answers; None until the first answer or failure. From any thread."""
        if self._is_away:
            return False
        return True if self._has_answered else None

    def _note_beginning(self) -> None:
        """Save the position at which a new split begins, as soon as the reader reports it."""
        if self._link is not None and self._link.has_store:  # the run saves checkpoints
            self.ask_for_checkpoint()  # after a crash, "begin at the latest message" would skip some

    def _note_gap(self, sentence: str) -> None:
        """Fail or warn, as `on_gap` says, because the reader has found that messages are missing."""
        if self.on_gap == "fail":
            # Raises GapError.
            super()._note_gap(f'{sentence}; to go on without what is missing, give on_gap="continue"')
        self.tell("source.gap", f"{self.name}: {sentence}", "warning")
