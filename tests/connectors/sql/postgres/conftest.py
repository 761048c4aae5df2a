from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from tests.connectors.sql.postgres.schema import Schema


@pytest.fixture
def schema(postgres: str) -> Iterator[Schema]:
    with ExitStack() as stack:
        yield Schema(postgres, stack)
