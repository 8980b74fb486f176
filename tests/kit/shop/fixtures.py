"""The `shop` fixture: an in-process pipeline on a PostgreSQL test database."""

from collections.abc import Iterator

import pytest

from tests.kit.shop.faulty_stores import FaultyPostgres
from tests.kit.shop.pipeline import InProcessPipeline, PostgresPipeline, RecordingGateway


@pytest.fixture
def shop(database: str) -> Iterator[PostgresPipeline]:
    shop = InProcessPipeline(FaultyPostgres(database), RecordingGateway())
    yield shop
    shop.close()
    shop.store.close()
