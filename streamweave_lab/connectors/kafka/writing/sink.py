"""KafkaTopic: the sink that writes to Kafka.

This class checks and keeps the arguments. The writing is done by its destination, which depends on the guarantee:
`AtLeastOnce` or `EffectivelyOnce`. The second keeps a count of written rows in Kafka, which a broker forgets unless it
is renewed. So the sink has a timer, and asks for a checkpoint when that is due.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from math import inf
from typing import Any, Literal

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.checks import check_choice
from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.server import ServerArgument
from streamweave_lab.connectors.kafka.server import KAFKA_NAME, KafkaServer
from streamweave_lab.connectors.messages.formats import Format
from streamweave_lab.connectors.messages.sink import MessageSink
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.picking import Names, picker
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import show

_RENEWAL_CHECK_SECONDS = 600.0
"""How often the sink checks whether the count in Kafka must be renewed."""


class KafkaTopic(MessageSink[KafkaServer]):
    """Writes each item as a message to a topic of Kafka. The topic must exist.

    `server` is an address such as "localhost:9092", a `KafkaServer`, or a function that finds one in your `config`.
    `format` is "json", "text", "bytes", or a function that returns bytes, such as a schema registry's serializer.

    `key` is a field name or a function. Equal keys go to the same partition, the one that Java's client chooses.
    `headers` is a dict, or a field name or function that gives one. Keys and the values of headers are written as
    they are if they are bytes or text, and else as JSON. A `Message` keeps its own key and headers unless you give
    others. With the value None it is a tombstone, unless its source has read JSON's null. It also keeps its time, from
    which the topic's retention counts; for the present time, write `message._replace(time=None)`.

    With `guarantee="at least once"`, messages are sent at once, and some come twice after a crash. With "effectively
    once" they are sent in a transaction after their checkpoint; readers need `isolation.level=read_committed`. The
    transaction also stores how many were written. The names of its id and of the group with that count begin with
    `prefix`, for your ACLs. A resume fails if the count does not fit the checkpoint; with `on_doubt="repeat"` it goes
    on, and may write messages twice.

    The user needs these rights:

    - Write on the topic, and for "effectively once" also Read.
    - DescribeConfigs on the topic, if possible. Otherwise the sink finds refused messages by slow trials, which may
      repeat their neighbours.
    - For "effectively once": Write on transactional ids, and Read on groups, that begin with `prefix`.

    An item that cannot be encoded, or that the topic refuses, leaves by the port `error`. While the broker is away,
    the sink holds up its senders and the run says why.

    **The count of written messages** is stored as an offset. Exclude the groups that begin with `prefix` ("streamweave"
    by default) from alerts on consumer lag. A resume is refused if the count is ahead of its checkpoint, or if the
    count is needed and gone. Kafka forgets it after 7 days without a run.

    With either guarantee, a resume is refused if the topic was deleted and made again. Retention does not count.

    **Avoid Kafka 4.3.0 to 4.4.0** for "effectively once". When a broker goes down, a hanging transaction may block the
    sink and the topic's consumers (KAFKA-20734). Find the transaction with `kafka-transactions.sh find-hanging`. Then
    `abort` it in `__consumer_offsets` and in each partition with its producer id. Some messages may then arrive twice.

    Raises: GraphError for an invalid argument. The run fails with ServerError for a wrong topic or password.
    """

    _server_type = KafkaServer  # the base class turns an address into this
    # Kafka can carry these parts of a Message, so the base class does not warn that they are lost.
    _has_place_for = ("keys", "headers", "tombstones")
    _next_renewal_check = inf
    """When to check next; inf if there is no count to renew."""

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        topic: str,
        *,
        key: Callable[[Any], Any] | Names | None = None,
        headers: Mapping[str, Any] | Callable[[Any], Any] | str | None = None,
        format: Format = "json",  # noqa: A002 - the usual name for this argument
        guarantee: Literal["at least once", "effectively once"] = "at least once",
        prefix: str = "streamweave",
        on_doubt: Literal["fail", "repeat"] = "fail",
        config: type[Config] | None = None,
    ) -> None:
        super().__init__(name, server, config=config, format=format)
        with needing("KafkaTopic", "kafka"):
            import confluent_kafka  # noqa: F401 - a missing extra shows here, and not in the run
        self.topic = topic
        self.guarantee = guarantee
        self.prefix = prefix
        self.on_doubt = on_doubt
        self._key = picker(self, "key", key)
        self._headers = (
            partial(_always, dict(headers)) if isinstance(headers, Mapping) else picker(self, "headers", headers)
        )
        self._check_arguments()

    def __streamweave_facts__(self) -> Facts:
        return Facts(reads=(*super().__streamweave_facts__().reads, Read(self._key, Use.KEY), Read(self._headers)))

    def _check_arguments(self) -> None:
        for argument, given in (("topic", self.topic), ("prefix", self.prefix)):
            if not isinstance(given, str) or not KAFKA_NAME.fullmatch(given):
                raise GraphError(
                    f"{self!r}: {argument} must be a name of letters, digits, '.', '_' and '-', not {show(given)}"
                )
        check_choice(self, "guarantee", self.guarantee, ("at least once", "effectively once"))
        check_choice(self, "on_doubt", self.on_doubt, ("fail", "repeat"))

    def destination(self) -> Destination:
        """Return the object that writes for one run. It does not connect yet."""
        from streamweave_lab.connectors.kafka.writing.at_least_once import AtLeastOnce
        from streamweave_lab.connectors.kafka.writing.once import EffectivelyOnce

        return EffectivelyOnce(self) if self.guarantee == "effectively once" else AtLeastOnce(self)

    def opened(self) -> None:
        """Make the destination, and start the timer."""
        super().opened()
        self._schedule_renewal_check()

    def woken(self, now: float) -> None:
        """Handle a timer. If the count must be renewed, ask for a checkpoint, because an idle run may take none."""
        super().woken(now)
        if now >= self._next_renewal_check:
            self._schedule_renewal_check()
            if self._is_commit_due():  # the destination says whether its count must be renewed
                self.ask_for_checkpoint()

    def _schedule_renewal_check(self) -> None:
        has_store = self._link is not None and self._link.has_store  # `_link` is the sink's view of its run
        if self._needs_commits(has_store=has_store):  # only effectively once, and with checkpoints
            self._next_renewal_check = self.clock.now() + _RENEWAL_CHECK_SECONDS
            self.wake_at(self._next_renewal_check)

    def _skips_rows(self) -> bool:
        """Return False: a resume from an older checkpoint fails or repeats rows, but never skips any."""
        return False

    def _can_write_anew(self) -> bool:
        """Return True: the destination's `layout` only identifies the topic."""
        return True

    def _context(self, item: Any) -> Any:
        """Return the second argument that a schema registry's serializer expects."""
        from confluent_kafka.serialization import MessageField, SerializationContext

        return SerializationContext(self.topic, MessageField.VALUE)


def _always(headers: Mapping[str, Any], _: Any) -> Mapping[str, Any]:
    """Return the same headers for every item."""
    return headers
