"""Reconcile recorded payments with a file exported from the payment gateway's dashboard.

This module holds the export in memory, as one small record per payment, and reads the event log in batches. The export
covers a limited period. A payment that the pipeline recorded outside that period is not reported as missing from the
export.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime

from orderwright.application.feed.reader import LogReader, Progress
from orderwright.application.ports.store import EventReader
from orderwright.application.reconcile.payments import CLOCK_SKEW, payment_histories
from orderwright.domain.errors import CommandRefused
from orderwright.domain.payment import Authorized
from orderwright.domain.reconciliation import exported_payments
from orderwright.domain.reconciliation.exported_payments import ExportedPayment, RecordedAuthorization
from orderwright.domain.reconciliation.ledgers import Difference
from orderwright.domain.streams import order_of_key


@dataclass(slots=True)
class ExportReconciler:
    """One reconciliation against an export. After `compare` finishes, `compared` is the number of exported payments.

    With `skip_older_events`, the events before the export's period are read only if a payment is still unmatched.
    """

    store: EventReader
    export: Iterable[ExportedPayment]
    on_progress: Progress = lambda _done, _total: None
    skip_older_events: bool = False
    compared: int = 0
    _has_intent_ids: bool = False
    _matched: set[ExportedPayment] = field(default_factory=set)

    def compare(self) -> Iterator[Difference]:
        """Yield differences for recorded payments, then for payments that exist only in the export."""
        log = LogReader(self.store, self.on_progress)
        by_reference = {reference: exported for exported in self.export for reference in exported.references}
        self._has_intent_ids = any(reference.startswith("pi_") for reference in by_reference)
        times = [exported.at for exported in by_reference.values()]
        if not times:
            return
        oldest, newest, payments = min(times), max(times), dict.fromkeys(by_reference.values())
        unmatched = [payment for payment in payments if payment.has_money()]
        start = log.position_before(oldest - CLOCK_SKEW) if self.skip_older_events else 0
        for reader, after in ((log, start), (LogReader(self.store, self.on_progress, up_to=start), 0)):
            for authorization in self._authorizations(reader, after):
                yield from self._compare_payment(authorization, by_reference, oldest, newest)
            unmatched = [payment for payment in unmatched if payment not in self._matched]
            if not unmatched:
                break
        self.compared = len(payments)
        yield from map(exported_payments.missing_from_events, unmatched)

    def _compare_payment(
        self,
        authorization: RecordedAuthorization,
        by_reference: Mapping[str, ExportedPayment],
        oldest: datetime,
        newest: datetime,
    ) -> Iterator[Difference]:
        exported = next(
            (by_reference[reference] for reference in authorization.references() if reference in by_reference), None
        )
        if exported is None:
            if (
                authorization.authorized.reference.startswith("pi_")
                and not self._has_intent_ids
                and oldest <= authorization.authorized.at
            ):
                raise CommandRefused(
                    "the export has no PaymentIntent ID column: export the payments from Stripe again and include "
                    "this column. Alternatively, omit --statement to fetch the payments from Stripe's API"
                )
            if oldest <= authorization.authorized.at <= newest:
                yield exported_payments.missing_from_export(authorization)
            return
        self._matched.add(exported)
        if difference := exported_payments.compare_payment(exported, authorization, newest=newest):
            yield difference

    def _authorizations(self, log: LogReader, after: int) -> Iterator[RecordedAuthorization]:
        """Yield the authorizations that were recorded after a position, reading their payments page by page."""
        for page in log.pages("payment", after=after):
            keys = [recorded.event.key for recorded in page if isinstance(recorded.event, Authorized)]
            requested = set(keys)
            for events in payment_histories(self.store, map(order_of_key, keys)) if keys else ():
                authorizations = exported_payments.recorded_authorizations(events)
                yield from (item for item in authorizations if item.authorized.key in requested)
