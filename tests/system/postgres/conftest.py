"""Fixture for a local PostgreSQL primary with a streaming replica."""

from collections.abc import Iterator

import pytest

from tests.kit.servers.postgres import memory_directory
from tests.kit.servers.postgres_pair import PrimaryAndReplica


@pytest.fixture
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PrimaryAndReplica]:
    with memory_directory(tmp_path_factory.mktemp("pair")) as directory, PrimaryAndReplica(directory) as pair:
        yield pair
