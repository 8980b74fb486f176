"""Build the HTTP adapters for a test server."""

from dataclasses import dataclass

from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.http import (
    HttpCarrier,
    HttpNotifier,
    HttpPaymentGateway,
    HttpRiskAssessor,
    HttpWarehouse,
)
from orderwright.infrastructure.gateways.router import GatewayRouter


@dataclass(frozen=True, slots=True, kw_only=True)
class HttpGateways(GatewayRouter):
    """A router that owns the connection pools of its adapters."""

    pools: list[ConnectionPool]

    def close(self) -> None:
        for pool in self.pools:
            pool.close()


def http_gateways(base_url: str, *, threads: int, deadline_s: float, warehouse_url: str | None = None) -> HttpGateways:
    """Create adapters for services that share a base URL, such as the simulator. Each gets its own connection pool.

    A warehouse is included only if `warehouse_url` is given. `threads=0` means a single caller and one connection.
    """
    urls = [base_url] * 4 + ([warehouse_url] if warehouse_url else [])
    pools = [ConnectionPool(url, threads=max(1, threads), deadline_s=deadline_s) for url in urls]
    risk, payments, carrier, mail, *warehouse = pools
    return HttpGateways(
        risk=HttpRiskAssessor(risk),
        payments=HttpPaymentGateway(payments),
        carrier=HttpCarrier(carrier),
        mail=HttpNotifier(mail),
        warehouse=HttpWarehouse(*warehouse) if warehouse else None,
        pools=pools,
        cooperative_services=frozenset({"risk", "payment", "carrier", "mail", "warehouse"}),
    )
