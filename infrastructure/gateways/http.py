"""HTTP adapters for five external services: fraud check, payment gateway, carrier, warehouse and email.

Each adapter has its own connection pool. The adapters send the shop's IDs, such as order IDs, unchanged. They also send
idempotency keys unchanged. The job queue schedules all retries of failed requests.
"""

from collections.abc import Callable
from datetime import UTC, datetime
from http import HTTPStatus

from msgspec.structs import replace

from orderwright.domain import id_encoding, outside
from orderwright.domain.carrier_names import common_carrier_name
from orderwright.domain.errors import Unavailable
from orderwright.domain.personal import require_decrypted
from orderwright.domain.values import Address
from orderwright.infrastructure.gateways import http_endpoints, requests
from orderwright.infrastructure.gateways.checkout_payments import UnreturnedPayment
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.response_classification import has_error_code, parse
from orderwright.infrastructure.gateways.responses import CHECKOUT_STATE, Health
from orderwright.infrastructure.gateways.tracking_links import TrackingLinks

_OPTIONAL_FACTS = frozenset({"carrier", "tracking_url"})


class _HttpAdapter:
    def __init__(self, pool: http_endpoints.Transport) -> None:
        self._pool = pool


class HttpRiskAssessor(_HttpAdapter):
    def assess(self, request: outside.AssessRisk) -> outside.RiskVerdict:
        body = requests.Assess(
            order_id=id_encoding.decode_id(request.order_id),
            customer_id=require_decrypted(request.person).customer_id,
            amount=request.total.amount,
            currency=request.total.currency,
            country=request.country,
        )
        return http_endpoints.ASSESS.call(self._pool, request.key, body).to_domain()


class HttpPaymentGateway(_HttpAdapter):
    _health: Health | None = None

    def checkout_prefixes(self) -> tuple[str, ...] | None:
        """Return the prefixes that the service declares in its health check, or None. The first answer is kept."""
        if self._health is None:
            response = self._pool.get("/healthz")
            if response.status != 200 and response.status not in http_endpoints.NO_HEALTH_CHECK:
                raise Unavailable(
                    f"the payment service answers `GET /healthz` with status {response.status}, so its checkout tokens "
                    "are unknown; make that path accept `service_token` and return 200, or 404 to declare nothing"
                )
            self._health = Health.parse(response.body)
        prefixes = self._health.checkout_prefixes
        return None if prefixes is None else tuple(prefixes)

    def read_token(self, order_id: str, token: str) -> outside.PaymentState | None:
        """Read the payment that a token names. Only a service that declares checkout tokens verifies its order."""
        is_declared = self.checkout_prefixes() is not None
        query = {"order_id": id_encoding.decode_id(order_id)} if is_declared else None
        response = http_endpoints.PAYMENT_STATE.get(self._pool, token, query)
        if response.status == 404 or (response.status in {400, 422} and not is_declared):
            return None
        if is_declared:
            checkout = parse(response, CHECKOUT_STATE)
            return replace(checkout.to_domain(checkout.reference), awaiting_customer=checkout.awaiting_customer)
        state = parse(response, http_endpoints.PAYMENT_STATE.response_type).to_domain(token)
        refunded = sum(refund.amount.amount for refund in state.refunds if refund.status != "failed")
        if state.capturable or state.captured.amount > refunded:
            raise UnreturnedPayment(
                "the token of this cancelled order names a payment that holds money. Unless it pays for another order, "
                "refund or void it at the provider, then retry this step. Workers do this themselves if the service "
                "declares `checkout_prefixes`"
            )
        return None

    def authorize(
        self, request: outside.AuthorizePayment
    ) -> outside.PaymentAuthorized | outside.PaymentCaptured | outside.PaymentDeclined | outside.Pending:
        body = requests.Authorize(
            order_id=id_encoding.decode_id(request.order_id),
            amount=request.amount.amount,
            currency=request.amount.currency,
            token=request.token,
        )
        return http_endpoints.AUTHORIZE.call(self._pool, request.key, body).to_domain()

    def capture(self, request: outside.CapturePayment) -> outside.PaymentCaptured | outside.Refused | outside.Pending:
        body = requests.Capture(
            authorization=request.authorization, amount=request.amount.amount, currency=request.amount.currency
        )
        return http_endpoints.CAPTURE.call(self._pool, request.key, body).to_domain()

    def void(self, request: outside.VoidPayment) -> outside.PaymentVoided | outside.Refused | outside.Pending:
        body = requests.Void(authorization=request.authorization)
        return http_endpoints.VOID.call(self._pool, request.key, body).to_domain()

    def refund(self, request: outside.RefundPayment) -> outside.PaymentRefunded | outside.Refused | outside.Pending:
        """Refund a capture. If the gateway has no refund endpoint, return `Refused` so that an operator refunds it."""
        body = requests.Refund(
            authorization=request.authorization,
            capture=request.capture,
            amount=request.amount.amount,
            currency=request.amount.currency,
        )
        headers = {"request-digest": request.request_digest}
        response = http_endpoints.REFUND.send(self._pool, request.key, body, headers=headers)
        if response.status in http_endpoints.NOT_OFFERED:
            return outside.Refused(code=outside.NOT_OFFERED)
        return parse(response, http_endpoints.REFUND.response_type).to_domain()

    def read_payment(self, _order_id: str, reference: str) -> outside.PaymentState:
        return http_endpoints.PAYMENT_STATE.call(self._pool, reference).to_domain(reference)

    def inquire(self, request: outside.PaymentRequest) -> outside.PaymentAnswer | None:
        result = http_endpoints.PAYMENT.find(self._pool, request.key)
        return None if result is None else result.to_domain()


class HttpCarrier(_HttpAdapter):
    def __init__(
        self, pool: http_endpoints.Transport, *, clock: Callable[[], datetime] = lambda: datetime.now(UTC)
    ) -> None:
        super().__init__(pool)
        self._clock = clock

    def buy_label(self, request: outside.BuyLabel) -> outside.LabelBought | outside.Refused | outside.Pending:
        return http_endpoints.BUY_LABEL.call(self._pool, request.key, _label_body(request)).to_domain()

    def buy_return_label(self, request: outside.BuyLabel) -> outside.LabelBought | outside.Refused | outside.Pending:
        response = http_endpoints.BUY_RETURN_LABEL.send(self._pool, request.key, _label_body(request))
        if response.status in http_endpoints.NOT_OFFERED:
            return outside.Refused(code=outside.NOT_OFFERED)
        return parse(response, http_endpoints.BUY_RETURN_LABEL.response_type).to_domain()

    def refund_label(self, request: outside.RefundLabel) -> outside.LabelRefunded | outside.Refused | outside.Pending:
        body = requests.RefundLabel(tracking=request.tracking)
        return http_endpoints.REFUND_LABEL.call(self._pool, request.key, body).to_domain()

    def hand_over(self, request: outside.HandOverParcel) -> outside.ParcelAccepted | outside.Refused | outside.Pending:
        body = requests.HandOver(tracking=request.tracking)
        return http_endpoints.HAND_OVER.call(self._pool, request.key, body).to_domain()

    def track(self, request: outside.TrackParcel) -> outside.ParcelStatus:
        response = http_endpoints.TRACK.get(self._pool, request.tracking)
        if has_error_code(response, http_endpoints.NOT_SCANNED.status, http_endpoints.NOT_SCANNED.error):
            return outside.ParcelStatus(status="in_transit", at=self._clock())
        return parse(response, http_endpoints.TRACK.response_type).to_domain()

    def inquire(self, request: outside.ParcelRequest) -> outside.ParcelAnswer | None:
        result = http_endpoints.PARCEL.find(self._pool, request.key)
        return None if result is None else result.to_domain()


class HttpWarehouse(_HttpAdapter):
    def pick(
        self, request: outside.PickParcel
    ) -> outside.PickAccepted | outside.PickShort | outside.Refused | outside.Pending:
        body = requests.Pick(
            fulfillment_id=id_encoding.decode_id(request.fulfillment_id),
            warehouse=request.warehouse,
            ship_to=_ship_to(require_decrypted(request.person).ship_to),
            units=[
                requests.PickUnits(line=item.line, sku=id_encoding.decode_id(item.sku), quantity=item.quantity)
                for item in request.units
            ],
            service=request.service,
            tracking=request.tracking,
            due=request.due,
        )
        if request.buy_label:
            body["buy_label"] = True
        response = http_endpoints.PICK.send(self._pool, request.key, body, headers={"order-id": request.order_id})
        return parse(response, http_endpoints.PICK.response_type).to_domain()

    def follow(self, request: outside.FollowPick) -> outside.PickStatus:
        return http_endpoints.FOLLOW.call(self._pool, request.reference).to_domain()

    def stand_down(self, request: outside.StandDownPick) -> outside.PickStoodDown | outside.Refused | outside.Pending:
        body = requests.StandDown(reference=request.reference)
        return http_endpoints.STAND_DOWN.call(self._pool, request.key, body).to_domain()

    def inquire(self, request: outside.PickRequest) -> outside.PickAnswer | None:
        result = http_endpoints.PICKING.find(self._pool, request.key)
        return None if result is None else result.to_domain()


class HttpNotifier(_HttpAdapter):
    def __init__(self, pool: http_endpoints.Transport, *, links: TrackingLinks | None = None) -> None:
        super().__init__(pool)
        self._links = links or TrackingLinks()

    def notify(self, request: outside.NotifyCustomer) -> outside.CustomerNotified | outside.Refused:
        """Send an email. If the service has stored this key without the optional facts, return its stored response.

        An attempt whose response was lost can lack those facts, for example if staff name the carrier only afterward.
        A key conflict does not show whether the service accepted that attempt, but repeating its body does. Both
        requests have the same key, so the service sends at most one email.
        """
        facts = self._facts(request)
        required = {name: text for name, text in facts.items() if name not in _OPTIONAL_FACTS}
        response = self._send(request, facts)
        if response.status == HTTPStatus.CONFLICT and required != facts:
            response = self._send(request, required)
        return parse(response, http_endpoints.NOTIFY.response_type).to_domain()

    def _facts(self, request: outside.NotifyCustomer) -> dict[str, str]:
        """Return the template variables, with the same carrier name and tracking link as in a built-in email."""
        facts = dict(request.facts)
        carrier = facts.get("carrier", "")
        url = self._links.url_for(carrier, facts.get("tracking", ""), facts.get("tracking_url", ""))
        if carrier:
            facts["carrier"] = common_carrier_name(carrier)
        if url:
            facts["tracking_url"] = url
        return facts

    def _send(self, request: outside.NotifyCustomer, facts: dict[str, str]) -> HttpResponse:
        body = requests.Notify(
            order_id=id_encoding.decode_id(request.order_id),
            customer_id=require_decrypted(request.person).customer_id,
            template=request.template,
            facts=facts,
        )
        return http_endpoints.NOTIFY.send(self._pool, request.key, body)


def _label_body(request: outside.BuyLabel) -> requests.BuyLabel:
    """Build the body. `shipment` is opt-in, because existing services may reject unknown fields."""
    person = require_decrypted(request.person)
    body = requests.BuyLabel(
        fulfillment_id=id_encoding.decode_id(request.fulfillment_id),
        warehouse=request.warehouse,
        ship_to=_ship_to(person.ship_to),
        units=request.units,
    )
    if request.ship_from:
        body["shipment"] = requests.Shipment(
            ship_from=_ship_to(request.ship_from.address),
            sender_phone=request.ship_from.phone or None,
            recipient_phone=person.phone or None,
            service=request.service,
            weight_g=request.weight_g or None,
            size_cm=list(request.size_cm) if request.size_cm else None,
            needs_customs=request.needs_customs(),
            items=[
                requests.ParcelItem(
                    sku=item.sku,
                    description=item.description,
                    quantity=item.quantity,
                    value=item.value.amount,
                    currency=item.value.currency,
                    weight_g=item.weight_g or None,
                    hs_code=item.hs_code or None,
                    origin_country=item.origin_country or None,
                )
                for item in request.items
            ],
        )
        if request.chosen_service:
            body["shipment"]["chosen_service"] = request.chosen_service
        if request.export_exemption:
            body["shipment"]["export_exemption"] = request.export_exemption
    return body


def _ship_to(destination: Address) -> requests.Address:
    address = requests.Address(
        name=destination.name,
        street=destination.street,
        city=destination.city,
        country=destination.country,
        region=destination.region,
        postal_code=destination.postal_code,
    )
    if destination.company:
        address["company"] = destination.company
    if destination.street2:
        address["street2"] = destination.street2
    return address
