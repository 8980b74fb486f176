"""Run the gateway contract against the HTTP adapters and a simulator process."""

from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest

from orderwright.domain.outside import CustomerNotified
from tests.kit.contracts.gateways import GatewayContract, Harness, mail, pick
from tests.kit.servers.http_gateways import HttpGateways, http_gateways
from tests.kit.servers.simulator import Simulator

_FAULTS = {"lost_answer": "drop_after", "error_before": "error_before", "too_many": "too_many"}


class HttpHarness(Harness):
    outside: HttpGateways

    def __init__(self, simulator: Simulator) -> None:
        self.outside = http_gateways(simulator.url, threads=8, deadline_s=10, warehouse_url=simulator.url)
        self._simulator = simulator

    def behave(self, **changes: Any) -> None:
        faults = {_FAULTS[name]: changes.pop(name) for name in list(changes) if name in _FAULTS}
        self._simulator.behave(**changes, faults=faults)

    def summary(self) -> dict[str, dict[str, int]]:
        return self._simulator.summary()


@pytest.fixture
def harness(shared_simulator: Simulator) -> Iterator[HttpHarness]:
    harness = HttpHarness(shared_simulator)
    yield harness
    harness.outside.close()


def test_zero_threads_still_provides_a_connection(shared_simulator: Simulator) -> None:
    with closing(http_gateways(shared_simulator.url, threads=0, deadline_s=10)) as router:
        request = mail("order-without-threads")
        assert isinstance(router.call(request, inquire_first=False), CustomerNotified)


def test_warehouse_request_fails_without_a_warehouse_url(shared_simulator: Simulator) -> None:
    with closing(http_gateways(shared_simulator.url, threads=0, deadline_s=10)) as router:
        for inquire_first in (False, True):
            with pytest.raises(RuntimeError, match="no warehouse service is configured"):
                router.call(pick("order-without-warehouse"), inquire_first=inquire_first)


class TestHttpGateways(GatewayContract):
    """The gateway contract over HTTP."""
