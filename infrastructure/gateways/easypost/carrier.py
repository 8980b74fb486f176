"""Buy shipping labels, request label refunds and track parcels through the EasyPost API.

EasyPost has no idempotency keys, but it sells only one label per Shipment object. Before buying a label, the adapter
creates a Shipment at no cost and saves its ID in Orderwright's database. A retry reuses the saved Shipment and
therefore cannot buy a second label.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from urllib.parse import urlencode

from msgspec.structs import replace

from orderwright.application.pipeline.ports.shipping_labels import CarrierShipments, RateSurvey
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain import outside
from orderwright.domain.errors import Incident, OutcomeUnknown, Poison, StoreUnavailable
from orderwright.domain.outside_text import ExplainedRefusal, is_address_code, is_code, quote
from orderwright.domain.shipping import LabelDocument
from orderwright.domain.values import format_money
from orderwright.infrastructure.gateways.easypost.client import Client, Rejected
from orderwright.infrastructure.gateways.easypost.label_history import ShipmentLinker, units_in
from orderwright.infrastructure.gateways.easypost.objects import Rate, RateList, Shipment, TrackerList
from orderwright.infrastructure.gateways.easypost.rates import RateRules, describe_messages
from orderwright.infrastructure.gateways.easypost.shipment_body import (
    REFERENCE_KEY_LENGTH,
    enters_eu,
    reference,
    shipment_body,
)
from orderwright.infrastructure.gateways.easypost.tracking import PollSchedule, parcel_status

REFUND_RETRY_PERIOD = timedelta(minutes=15)
"""EasyPost may wrongly reject the refund of a new label, so the request is repeated until the label is this old."""
FORM_RETRY_PERIOD = timedelta(seconds=30)

log = get_logger()


@contextmanager
def _database_errors() -> Iterator[None]:
    """Make the worker retry after a database failure without counting it as an outage at EasyPost."""
    try:
        yield
    except StoreUnavailable as error:
        raise OutcomeUnknown(f"cannot access the table of shipments: {error.reason}", remembered=True) from None


@dataclass(frozen=True, slots=True, kw_only=True)
class EasyPostCarrier:
    """Implements `Carrier`, `ReturnLabelCarrier` and `LabelHistory`."""

    client: Client
    shipments: CarrierShipments
    linker: ShipmentLinker
    rates: RateRules
    label_format: str
    label_size: str
    duties_paid: bool | tuple[str, ...]
    poll_schedule: PollSchedule

    def mode(self) -> str:
        return self.client.check()

    def close(self) -> None:
        self.client.close()

    @_database_errors()
    def buy_label(self, request: outside.BuyLabel) -> outside.LabelBought | outside.Refused | outside.Pending:
        recorded = self._recorded_shipment(request)
        shipment = self._rerate_if_waiting(recorded, request) if recorded else self._create_shipment(request)
        if not isinstance(shipment, Shipment):
            return shipment
        return self._label(request.key, shipment) if shipment.postage_label else self._buy(shipment, request)

    buy_return_label = buy_label

    def survey_rates(self, request: outside.BuyLabel) -> RateSurvey:
        """Rate a parcel without buying."""
        shipment = self._create_shipment(request)
        rates = shipment.rates if isinstance(shipment, Shipment) else []
        messages = shipment.messages if isinstance(shipment, Shipment) else []
        offered = {name.casefold() for rate in rates for name in (rate.carrier, rate.name)}
        entries = {entry for level in self.rates.allowed.values() for entry in level}
        return RateSurvey(
            offered=sorted({rate.name for rate in rates}),
            unmatched=sorted(entry for entry in entries if entry.casefold() not in offered),
            messages=describe_messages(messages),
        )

    @_database_errors()
    def refund_label(self, request: outside.RefundLabel) -> outside.LabelRefunded | outside.Refused | outside.Pending:
        """Request a refund. A submitted refund counts as done, because the carrier can take weeks to decide."""
        if (shipment := self._by_tracking(request.tracking)) is None:
            return outside.Refused(code="unknown_label")
        code = "refund_rejected"
        if not shipment.is_voided:
            try:
                shipment = self.client.post(f"/shipments/{shipment.id}/refund", {}, Shipment)
            except Rejected as error:
                shipment, code = self._get(shipment.id), error.code
        if shipment.is_voided:
            return outside.LabelRefunded(tracking=request.tracking)
        label = shipment.postage_label
        is_new = label is not None and datetime.now(UTC) < label.created_at + REFUND_RETRY_PERIOD
        if shipment.refund_status == "rejected" and is_new:
            return outside.Pending(reference=shipment.id, after=timedelta(minutes=2))
        return outside.Refused(code=code)

    @_database_errors()
    def track(self, request: outside.TrackParcel) -> outside.ParcelStatus:
        if (shipment := self._by_tracking(request.tracking)) is None:
            raise Poison(f"the EasyPost account has no label {request.tracking}: record the delivery manually")
        return parcel_status(shipment, datetime.now(UTC), self.poll_schedule)

    @_database_errors()
    def inquire(self, request: outside.ParcelRequest) -> outside.ParcelAnswer | None:
        if isinstance(request, outside.BuyLabel):
            shipment = self._recorded_shipment(request)
            return self._label(request.key, shipment) if shipment and shipment.postage_label else None
        shipment = self._by_tracking(request.tracking) if isinstance(request, outside.RefundLabel) else None
        return outside.LabelRefunded(tracking=request.tracking) if shipment and shipment.is_voided else None

    def list_calls(self, since: datetime) -> Iterator[outside.ListedCall]:
        return self.linker.link_all(since)

    @_database_errors()
    def link_labels(self, since: datetime, until: datetime) -> bool:
        return self.linker.link_next_page(since, until)

    @_database_errors()
    def find_label(self, key: str) -> outside.LostCall | None:
        shipment = self._get(shipment_id) if (shipment_id := self._shipment_id(key)) else None
        if shipment is None or not shipment.postage_label:
            return None
        # Nobody prints a used or voided label again, and the URL of an old file expires.
        is_needed = not (shipment.is_voided or parcel_status(shipment, datetime.now(UTC), self.poll_schedule).scanned)
        label = self._label(key, shipment, with_file=is_needed)
        return outside.LostCall(key=key, answer=label, units=units_in(shipment.reference))

    def _shipment_id(self, key: str) -> str | None:
        """Return the key's shipment. One that was linked after a restore has only the end of a long key."""
        if (shipment_id := self.shipments.by_key(key)) or len(key) <= REFERENCE_KEY_LENGTH:
            return shipment_id
        linked = self.shipments.by_key(key[-REFERENCE_KEY_LENGTH:])
        return linked and self.shipments.bind(key, linked)

    def _recorded_shipment(self, request: outside.BuyLabel) -> Shipment | None:
        if (shipment_id := self._shipment_id(request.key)) is None:
            return None
        shipment = self._get(shipment_id)
        if shipment.reference != reference(request):
            raise Incident(
                f"the idempotency key {request.key} belongs to EasyPost shipment {shipment_id}, which is for a "
                "different parcel"
            )
        return shipment

    def _create_shipment(self, request: outside.BuyLabel) -> Shipment | outside.Refused:
        if missing := request.missing_data(with_product_ids=enters_eu(request)):
            return missing
        assert request.ship_from is not None  # noqa: S101 - checked by `missing_data`
        body = shipment_body(
            request, request.ship_from, self.label_format, self.label_size, duties_paid=self.duties_paid
        )
        try:
            shipment = self.client.post("/shipments", body, Shipment)
        except Rejected as error:
            return _refusal(error.code, error.detail)
        recorded = self.shipments.bind(request.key, shipment.id)  # a concurrent attempt may have been first
        return shipment if recorded == shipment.id else self._get(recorded)

    def _rerate_if_waiting(self, shipment: Shipment, request: outside.BuyLabel) -> Shipment:
        if shipment.postage_label or not self.rates.needs_rerate(shipment, request, datetime.now(UTC)):
            return shipment
        try:
            rates = self.client.post(f"/shipments/{shipment.id}/rerate", {}, RateList).rates
        except Rejected:
            return self._get(shipment.id)
        return shipment.model_copy(update={"rates": rates})

    def _buy(
        self, shipment: Shipment, request: outside.BuyLabel
    ) -> outside.LabelBought | outside.Refused | outside.Pending:
        """Try one carrier after another. An unknown outcome raises, so only a definite refusal leads to the next."""
        rates = self.rates.choose(shipment, request, datetime.now(UTC))
        if not isinstance(rates, list):
            return rates
        refused: list[outside.RefusedRate] = []
        for rate in rates:
            try:
                bought = self.client.post(f"/shipments/{shipment.id}/buy", {"rate": {"id": rate.id}}, Shipment)
            except Rejected as error:
                bought = self._get(shipment.id)  # an earlier attempt may have bought it in the meantime
                if not (bought.postage_label or error.code == "SHIPMENT.POSTAGE.EXISTS"):
                    _log_refusal(request.key, rate, error.code)
                    refused.append(
                        outside.RefusedRate(service=rate.name, price=rate.cost, code=error.code, message=error.detail)
                    )
                    continue
            return replace(self._label(request.key, bought), refused_rates=tuple(refused))
        return _refusal(refused[0].code, refused[0].message)

    def _label(self, key: str, shipment: Shipment, *, with_file: bool = True) -> outside.LabelBought:
        label, rate, tracking = shipment.postage_label, shipment.selected_rate, shipment.tracking_code
        if not (label and rate and tracking):
            raise OutcomeUnknown(f"shipment {shipment.id} was bought, but has no label, rate or tracking number yet")
        self.shipments.set_tracking(key, tracking)
        return outside.LabelBought(
            tracking=tracking,
            carrier=rate.carrier,
            cost=rate.cost,
            tracking_url=(shipment.tracker.public_url if shipment.tracker else None) or "",
            document=self.client.download(label.label_url) if with_file else None,
            voidable=True,
            paper_forms=len(shipment.paper_forms),
            forms=tuple(self._download_forms(shipment, label.created_at)) if with_file else (),
        )

    def _download_forms(self, shipment: Shipment, bought_at: datetime) -> Iterator[LabelDocument]:
        """Yield the available files. Staff can print a form at EasyPost, so a lasting failure does not stop the label."""
        for url in filter(None, (form.form_url for form in shipment.paper_forms)):
            try:
                yield self.client.download(url)
            except OutcomeUnknown:
                if datetime.now(UTC) < bought_at + FORM_RETRY_PERIOD:
                    raise

    def _by_tracking(self, tracking: str) -> Shipment | None:
        shipment_id = self.shipments.by_tracking(tracking) or self._link_by_tracking(tracking)
        return self._get(shipment_id) if shipment_id else None

    def _link_by_tracking(self, tracking: str) -> str | None:
        """Find and store the shipment of a number that an operator entered to resolve a dead letter."""
        query = {  # without both dates, the list covers only one month
            "tracking_code": tracking,
            "start_datetime": "2020-01-01T00:00:00Z",
            "end_datetime": f"{datetime.now(UTC) + timedelta(days=1):%Y-%m-%dT%H:%M:%SZ}",
        }
        trackers = self.client.get(f"/trackers?{urlencode(query)}", TrackerList).trackers
        if shipment_id := next(filter(None, (tracker.shipment_id for tracker in trackers)), None):
            key = self.shipments.key_of(shipment_id) or f":{shipment_id}"  # a key that names no order
            self.shipments.bind(key, shipment_id)
            self.shipments.set_tracking(key, tracking)
        return shipment_id

    def _get(self, shipment_id: str) -> Shipment:
        try:
            return self.client.get(f"/shipments/{shipment_id}", Shipment)
        except Rejected as error:
            raise Poison(
                f"cannot read shipment {shipment_id} ({error.code}): check that easypost_api_key belongs to the "
                "account and mode that created it"
            ) from None


def _log_refusal(key: str, rate: Rate, code: str) -> None:
    """Log a refused purchase without EasyPost's text, which may quote the address."""
    log.warning(
        "label_rate_refused",
        name=key,
        service=rate.name,
        detail=format_money(rate.cost),
        reason=code if is_code(code) else "",
    )


def _refusal(code: str, detail: str) -> outside.Refused:
    """Convert a rejection. The text of an address error is dropped, because it may quote the address."""
    if is_address_code(code):
        return outside.Refused(code=code)
    return ExplainedRefusal(code=f"{outside.LABEL_UNAVAILABLE}{code}: {quote(detail)}")
