"""Find the requests that Orderwright made to Stripe from the metadata that they set, for recovery after a restore.

Stripe keeps only the key of a payment's last capture, and no key for a void. The payment's state shows those.
"""

from collections.abc import Iterator
from datetime import UTC, datetime
from itertools import chain, product

from msgspec.structs import replace

from orderwright.domain import outside
from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import Incident, Poison
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.outside import FindLostCalls, ListedCall, LostCall
from orderwright.domain.payment.surcharge import capture_id, key_of
from orderwright.domain.streams import fulfillment_id, order_of_key
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.stripe import metadata as tags
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe, to_stripe
from orderwright.infrastructure.gateways.stripe.authorization import saved_method_of, was_rejected
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, Fields, intent_path
from orderwright.infrastructure.gateways.stripe.intent_status import to_authorization
from orderwright.infrastructure.gateways.stripe.objects import Intent, IntentSummary, Page, Refund, Session
from orderwright.infrastructure.gateways.stripe.payment_listing import with_retries
from orderwright.infrastructure.gateways.stripe.payment_state import intent_of
from orderwright.infrastructure.gateways.stripe.payment_token import SavedMethod, parse_token

_HASHED = "sha256:"
_MAX_NUMBER, _MAX_ATTEMPT = 50, 5  # the range in which to search the original of a hashed key


def list_calls(client: Client, since: datetime) -> Iterator[ListedCall]:
    """Yield the authorizations and refunds that this installation has made since then."""
    created = {"created[gte]": int(since.timestamp())}
    filters: Fields = {**created, "expand[]": "data.latest_charge"}
    for intent in client.list("payment_intents", Page[Intent], filters, with_retries):
        if (
            tags.KEY in intent.metadata
            and not client.installation.is_foreign(intent.metadata)
            and not was_rejected(intent)
        ):
            key = _original(intent.metadata[tags.KEY], encode_id(intent.metadata.get(tags.ORDER, "")))
            at = datetime.fromtimestamp(intent.created, UTC)
            is_open_or_paid = intent.status in {"requires_capture", "succeeded"}
            amount = _listed_amount(intent.amount, intent.currency) if is_open_or_paid else None
            captured = _listed_amount(intent.amount_received, intent.currency)
            yield ListedCall(
                key=key, operation="authorize", reference=intent.id, amount=amount, at=at, captured=captured
            )
    for refund in client.list("refunds", Page[Refund], created, with_retries):
        if (key := refund.metadata.get(tags.KEY, "")) and not client.installation.is_foreign(refund.metadata):
            if key.startswith(_HASHED) and refund.payment_intent:
                order = client.find(intent_path(refund.payment_intent), IntentSummary).metadata.get(tags.ORDER, "")
                key = _original(key, encode_id(order))
            amount = None if refund.failure else _listed_amount(refund.amount, refund.currency)
            yield ListedCall(key=key, operation="refund", reference=refund.id, amount=amount, at=since)


def calls_of(client: Client, request: FindLostCalls, now: datetime) -> Iterator[LostCall]:
    """Yield the order's authorizations, the last capture of each, and its refunds."""
    intents = dict(_intents_of_tokens(client, request))
    listed = [call.reference for call in request.listed if call.operation == "authorize"]
    reachable = {*intents, *request.payments}
    for reference in dict.fromkeys([*request.payments, *listed]):
        if reference not in intents and (found := client.find_optional(intent_path(reference), Intent, WITH_CHARGE)):
            intents[reference] = found
    for intent in intents.values():
        if tags.KEY not in intent.metadata and intent.latest_charge and intent.latest_charge.amount_refunded:
            # An order that is cancelled before its authorization refunds the checkout payment without tagging it.
            refunds = _refunds(client, intent, request.order_id)
            yield from (call for call in refunds if order_of_key(call.key) == request.order_id)
        if was_rejected(intent) or not _is_tagged_for(client, intent.metadata, request.order_id):
            continue
        key = _original(intent.metadata[tags.KEY], request.order_id)
        answer = _authorization(intent, key, request, now)
        yield LostCall(key=key, answer=answer, other_payment=intent.id not in reachable)
        if intent.amount_received:
            yield from _last_capture(intent, request.order_id)
            yield from _refunds(client, intent, request.order_id)


def _listed_amount(amount: int, currency: str) -> Money | None:
    return from_stripe(amount, currency) if amount and currency.upper() in EXPONENTS else None


def _intents_of_tokens(client: Client, request: FindLostCalls) -> Iterator[tuple[str, Intent]]:
    """Yield the checkout payments that the tokens name, and the order's charges on the saved cards behind them."""
    customers, seen = set(), set()
    for text in filter(None, [*(request.tokens if request.due.amount else ()), request.edit_token]):
        try:
            token = parse_token(text)
        except Poison:  # the token is for a gateway that the shop used earlier
            continue
        intent = None if isinstance(token, SavedMethod) else _checkout_intent(client, token)
        if intent:
            seen.add(intent.id)
            yield intent.id, intent
        if method := token if isinstance(token, SavedMethod) else intent and saved_method_of(intent):
            customers.add(method.customer)
    for customer in sorted(customers):
        filters = {"customer": customer, "expand[]": "data.latest_charge"}
        for intent in client.list("payment_intents", Page[Intent], filters):
            if intent.id not in seen and _is_tagged_for(client, intent.metadata, request.order_id):
                yield intent.id, intent


def _checkout_intent(client: Client, token: str) -> Intent | None:
    if token.startswith("cs_"):
        session = client.find_optional(f"checkout/sessions/{token}", Session)
        intent = intent_of(client, session) if session else None
        token = intent if isinstance(intent, str) else ""
    return client.find_optional(intent_path(token), Intent, WITH_CHARGE) if token else None


def _is_tagged_for(client: Client, metadata: dict[str, str], order_id: str) -> bool:
    is_ours = tags.KEY in metadata and not client.installation.is_foreign(metadata)
    return is_ours and metadata.get(tags.ORDER) == decode_id(order_id)


def _authorization(intent: Intent, key: str, request: FindLostCalls, now: datetime) -> outside.PaymentAnswer:
    """Return the response that the authorization got, whatever has happened to the payment since."""
    is_checkout = any(not token.startswith("cus_") for token in request.tokens) and key == f"{request.order_id}:auth:1"
    amount = from_stripe(intent.amount, intent.currency)
    if is_checkout and amount.currency == request.due.currency and amount.amount > request.due.amount:
        amount = request.due  # the checkout may authorize more than the order needs
    was_authorized = intent.latest_charge is not None and intent.last_payment_error is None
    if was_authorized and (intent.status == "canceled" or tags.CAPTURE in intent.metadata):
        intent = intent.model_copy(update={"status": "requires_capture", "amount_capturable": to_stripe(amount)})
    authorize = outside.AuthorizePayment(key=key, order_id=request.order_id, amount=amount, token="")
    answer = to_authorization(intent, authorize, now)
    if isinstance(answer, outside.PaymentAuthorized) and is_checkout and saved_method_of(intent) is None:
        return replace(answer, one_use=True)
    return answer


def _last_capture(intent: Intent, order_id: str) -> Iterator[LostCall]:
    if tag := intent.metadata.get(tags.CAPTURE):
        key, minor_units, currency = tag.rsplit(" ", 2)
        amount = Money(amount=int(minor_units), currency=currency)
        if to_stripe(amount) <= intent.amount_received:  # a rejected capture can also set the tag
            reference = intent.latest_charge.id if intent.latest_charge else intent.id
            answer = outside.PaymentCaptured(reference=reference, amount=amount)
            yield LostCall(key=_original(key, order_id), answer=answer, payment=intent.id)


def _refunds(client: Client, intent: Intent, order_id: str) -> Iterator[LostCall]:
    """Yield the refunds. A pending one counts as paid, because a payment sync notices if it fails."""
    for refund in client.list("refunds", Page[Refund], {"payment_intent": intent.id}):
        if (key := refund.metadata.get(tags.KEY)) and not client.installation.is_foreign(refund.metadata):
            paid = outside.PaymentRefunded(
                reference=refund.id,
                amount=from_stripe(refund.amount, refund.currency),
                request_digest=refund.metadata.get(tags.REQUEST, ""),
            )
            answer = outside.Refused(code=refund.failure) if refund.failure else paid
            yield LostCall(key=_original(key, order_id), answer=answer, payment=intent.id)


def _original(tag: str, order_id: str) -> str:
    """Return the idempotency key for a tag, which is a hash if the key is too long for Stripe."""
    if not tag.startswith(_HASHED):
        return tag
    numbers, attempts = range(_MAX_NUMBER + 1), range(1, _MAX_ATTEMPT + 1)
    candidates = chain(
        (f"{order_id}:auth:{number}" for number in numbers),
        (key_of(order_id, edit, operation) for edit in numbers for operation in ("authorize", "capture")),
        (
            f"{capture}:refund:{n}:{attempt}"
            for attempt, e, n in product(attempts, range(1, 11), numbers)
            for capture in (capture_id(order_id, e), fulfillment_id(f"{order_id}+e{e}", 0))  # an edit's, or external
        ),
        (f"{fulfillment_id(order_id, parcel)}:capture:{attempt}" for parcel, attempt in product(numbers, attempts)),
        (
            f"{fulfillment_id(order_id, p)}:refund:{n}:{attempt}"
            for attempt, p, n in product(attempts, numbers, numbers)
        ),
    )
    if key := next((key for key in candidates if tags.to_stripe_key(key) == tag), ""):
        return key
    raise Incident(f"cannot tell which request of order {decode_id(order_id)} has the Stripe key {tag}")
