"""Read what the configured providers have done, for the recovery after a restore."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import chain

from orderwright.domain.outside import Answer, FindLostCalls, ListedCall
from orderwright.domain.reconciliation.ledgers import LedgerEntry
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.gateways.lost_calls import LabelHistory, PaymentHistory, services_without_history
from orderwright.infrastructure.gateways.payment_ledger import NoLedger
from orderwright.infrastructure.gateways.router import GatewayRouter


@dataclass(frozen=True, slots=True)
class ProviderRecords:
    """Implements `Providers`. `statement` reads the payment service's statement, if the service has one."""

    router: GatewayRouter
    gateway: DecryptingGateway
    statement: Callable[[], Iterator[Sequence[LedgerEntry]]] | None

    def list_payments(self, since: datetime) -> Iterable[ListedCall] | None:
        if isinstance(self.router.payments, PaymentHistory):
            return self.router.payments.list_calls(since)
        if self.statement is None:
            return None
        pages = self.statement()
        try:
            first = next(pages)
        except NoLedger:
            return None
        return (
            ListedCall(
                key=entry.key, operation=entry.operation, reference=entry.reference, amount=entry.amount, at=entry.at
            )
            for entry in chain(first, chain.from_iterable(pages))
            if entry.at >= since
        )

    def list_labels(self, since: datetime) -> Iterable[ListedCall]:
        return self.router.carrier.list_calls(since) if isinstance(self.router.carrier, LabelHistory) else ()

    def find(self, request: FindLostCalls) -> Answer:
        return self.gateway.call(request, inquire_first=False, before_acting=lambda: None)

    def without_history(self, controls: Mapping[str, str]) -> Iterator[str]:
        return services_without_history(self.router, controls)
