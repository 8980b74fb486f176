"""The `shop` fixture of the ordinary shops' weeks."""

from collections.abc import Iterator
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta

import pytest

from orderwright.entrypoints.bootstrap.testing import temporary_database
from tests.kit.fixtures.cli import keep_logging_configuration  # noqa: F401
from tests.kit.fixtures.shops import orderwright_server, orderwright_template  # noqa: F401
from tests.kit.web.users import CHEAP_HASHER
from tests.system.ordinary_shops.clock import Clock
from tests.system.ordinary_shops.installation import Installation


@pytest.fixture
def shop(orderwright_server, orderwright_template, tmp_path, monkeypatch) -> Iterator[Installation]:  # noqa: F811
    """Return an installation before `init`. Its clock starts next Monday at 06:00 UTC."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("orderwright.entrypoints.web.dashboard.passwords._HASHER", CHEAP_HASHER)
    today = datetime.now(UTC).replace(hour=6, minute=0, second=0, microsecond=0)
    monday = today + timedelta(days=7 - today.weekday())
    with ExitStack() as stack:
        url = stack.enter_context(temporary_database(orderwright_server, orderwright_template))
        yield Installation(url, Clock(url, monday, stack), stack)
