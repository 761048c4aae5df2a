"""One broker for all tests of Kafka."""

from collections.abc import Iterator

import pytest

from tests.systems.servers.kafka import KafkaBroker


@pytest.fixture(scope="session")
def kafka() -> Iterator[KafkaBroker]:
    """Shared: make topics with new names, and start a broker of your own for an outage."""
    with KafkaBroker() as broker:
        yield broker
