"""Ask the providers which of an order's calls they executed, after the database may have lost the records.

An order's idempotency keys are predictable, so the search looks up the keys that would have come next. An adapter whose
provider has no lookup by key implements `PaymentHistory` or `LabelHistory` instead.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from itertools import count, islice
from typing import Protocol, TypeVar, runtime_checkable

from msgspec.structs import replace

from orderwright.application.pipeline.engine.service_messages import separate_message
from orderwright.application.support.concurrency.greenlets import run_blocking
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain import outside
from orderwright.domain.errors import Incident, InvalidResult, Poison, Transient
from orderwright.domain.outside import FindLostCalls, ListedCall, LostCall, LostCalls, Pending
from orderwright.domain.payment.surcharge import capture_id, edit_of, key_of
from orderwright.domain.personal import Person
from orderwright.domain.process.core.providers import warehouse_service
from orderwright.domain.streams import fulfillment_id, subject_of_key
from orderwright.domain.values import NO_ADDRESS, Money
from orderwright.infrastructure.gateways.offline_adapters import ManualLabelCarrier

log = get_logger()
T = TypeVar("T")

MAX_GAP = 1
"""How many consecutive keys or parcels can be unused, for example after an operator withdrew a refund."""
MAX_SERIES = 50
"""The most lost calls of one kind for one payment or parcel. Equal answers prove nothing, because rejections repeat."""
MAX_NUMBERS = 1000
"""The most lost parcels, returns, refunds or edits of one order."""
RETRY_AFTER = timedelta(seconds=1)
OUTAGE_RETRY_AFTER = timedelta(seconds=10)
ASSUMED_AUTHORIZATION_LIFE = timedelta(days=7)
_NO_PERSON = Person(ship_to=NO_ADDRESS)
_NO_MONEY = Money(amount=0, currency="XXX")


@runtime_checkable
class PaymentHistory(Protocol):
    """A payment gateway that finds past operations without a lookup by key."""

    def list_calls(self, since: datetime) -> Iterator[ListedCall]:
        """Yield at least one operation of each order whose payment was created or refunded since then."""

    def calls_of(self, request: FindLostCalls) -> Iterable[LostCall]:
        """Return the order's operations."""


@runtime_checkable
class LabelHistory(Protocol):
    """A carrier that finds past labels without a lookup by key."""

    def list_calls(self, since: datetime) -> Iterator[ListedCall]:
        """Yield the labels bought since then, and make `find_label` find them."""

    def link_labels(self, since: datetime, until: datetime) -> bool:
        """Do a short part of the work of `list_calls`. Return whether the whole period is covered."""

    def find_label(self, key: str) -> LostCall | None:
        """Return the label that was bought with this key."""


class Providers(Protocol):
    """The parts of `GatewayRouter` that the search uses."""

    @property
    def payments(self) -> outside.PaymentGateway: ...
    @property
    def carrier(self) -> outside.Carrier: ...
    @property
    def warehouse(self) -> outside.Warehouse | None: ...
    @property
    def own_warehouses(self) -> Mapping[str, outside.Warehouse]: ...
    @property
    def cooperative_services(self) -> frozenset[str]: ...
    @property
    def checkouts(self) -> object: ...
    def inquire(self, request: outside.Request) -> outside.Answer | None: ...
    def read_payments(self, request: outside.ReadPayments) -> outside.PaymentStates: ...


class _NotYet(Exception):
    """The search cannot finish now, through no fault of the payment gateway."""

    def __init__(self, reason: str, after: timedelta) -> None:
        self.pending = Pending(reference=reason, after=after)


def find_lost_calls(providers: Providers, request: FindLostCalls) -> LostCalls | Pending:
    """Return what the providers know, or `Pending` with the reason as its reference. No call has a side effect."""
    try:
        return _Search(providers, request).run()
    except _NotYet as delay:
        log.info("recovery check postponed", order_id=request.order_id, reason=delay.pending.reference)
        return delay.pending


def services_without_history(providers: Providers, controls: Mapping[str, str]) -> Iterator[str]:
    """Yield the services whose lookup does not find the key of a call that they are known to have executed."""
    if (key := controls.get("payment")) and not isinstance(providers.payments, PaymentHistory):
        yield from () if providers.inquire(authorization_lookup(key)) else ("payment",)
    has_lookup = not isinstance(providers.carrier, LabelHistory | ManualLabelCarrier)
    if (key := controls.get("carrier")) and has_lookup and not _ask(providers, "carrier", label_lookup(key)):
        yield "carrier"
    for name in _warehouses(providers):
        service = warehouse_service(name)
        if (key := controls.get(service)) and not _ask(providers, service, pick_lookup(key, name)):
            yield service


@dataclass(slots=True)
class _Search:
    providers: Providers
    request: FindLostCalls
    calls: dict[str, LostCall] = field(default_factory=dict)
    shipped: dict[int, tuple[str, str]] = field(default_factory=dict)
    picked_by: dict[int, tuple[str, ...]] = field(default_factory=dict)
    picking: list[int] = field(default_factory=list)
    reports: dict[int, dict[str, outside.PickStatus]] = field(default_factory=dict)
    boxes: int = 0

    def run(self) -> LostCalls:
        request, gateway = self.request, self.providers.payments
        unverifiable = set(services_without_history(self.providers, request.controls))
        if "payment" in unverifiable:  # a service that cannot be tested may keep its keys no longer
            unverifiable |= self._services_with_lookup() - request.controls.keys()
        if isinstance(gateway, PaymentHistory):
            self.calls |= {call.key: call for call in gateway.calls_of(request)}
        else:
            self._series(f"{request.order_id}:auth", self._authorization)
            if request.next_edit:
                _until_gap(request.next_edit, self._find_surcharge)
            if self._add_listed():  # the gateway's lookups have expired, so those of the others may have too
                unverifiable |= self._services_with_lookup()
        # Nothing else happens before the authorization. After a declined one, the customer may have paid elsewhere.
        was_attempted = self.calls or request.next_ordinals.get(f"{request.order_id}:auth", 1) > 1
        if was_attempted or self._references() or not request.due.amount:
            parcels = self._find_parcels()
            if self._references() and not isinstance(gateway, PaymentHistory):
                self._find_payment_operations(parcels)
        captures = self._captures() | self._possible_checkout_captures()
        if captures and not (self._references() or isinstance(gateway, PaymentHistory)):
            self._find_refunds(sorted(captures), "")  # only an edit or the checkout was paid
        self._name_refunded_checkouts()
        refunded = [call.payment for call in self._checkout_refunds() if call.payment]
        references = (
            tuple(dict.fromkeys([*self._references(with_unknown=True), *refunded])) if request.read_payments else ()
        )
        read = outside.ReadPayments(order_id=request.order_id, references=references)
        return LostCalls(
            restored_at=request.restored_at,
            calls=tuple(self.calls.values()),
            shipped=self.shipped,
            picked_by=self.picked_by,
            picking=tuple(self.picking),
            reports=self.reports,
            states=self.providers.read_payments(read).states if references else {},
            unverifiable=tuple(sorted(unverifiable - ({"payment"} if request.payments_listed else set()))),
            manual_labels=request.staff_buy_labels or isinstance(self.providers.carrier, ManualLabelCarrier),
        )

    def _series(self, series: str, look_up: Callable[[str], LostCall | None], gap: int = MAX_GAP) -> list[LostCall]:
        """Look up consecutive keys until more than `gap` of them are unknown."""
        found, misses = list[LostCall](), 0
        for ordinal in count(self.request.next_ordinals.get(series, 1)):
            key = f"{series}:{ordinal}"
            if (call := look_up(key) or self.calls.get(key)) is None:
                if (misses := misses + 1) > gap:
                    break
            elif isinstance(call.answer, Pending):
                raise _NotYet(f"the provider has not finished request {key}", max(call.answer.after, RETRY_AFTER))
            elif len(found) == MAX_SERIES:
                raise _endless_search(f"{MAX_SERIES} keys of the form {series}:N")
            else:
                found, misses, self.calls[key] = [*found, call], 0, call
        return found

    # --- payments ---

    def _references(self, *, with_unknown: bool = False) -> tuple[str, ...]:
        """Return the references of the recorded and the lost authorizations. An unknown one may be of a new token."""
        found = [
            call.answer.reference
            for key, call in self.calls.items()
            if ":auth:" in key and isinstance(call.answer, outside.PaymentAuthorized | outside.PaymentCaptured)
            if not edit_of(call) and (with_unknown or not call.other_payment)
        ]
        return tuple(dict.fromkeys([*self.request.payments, *found]))

    def _add_listed(self) -> bool:
        """Add the entries of the gateway's ledger. Return whether the lookups missed an authorization among them."""
        listed = [call for call in self.request.listed if call.amount and call.key not in self.calls]
        self.calls |= {call.key: LostCall(key=call.key, answer=_listed_result(call)) for call in listed}
        first = self.request.next_ordinals.get(f"{self.request.order_id}:auth", 1)
        return any(call.key == f"{self.request.order_id}:auth:{first}" for call in listed)

    def _services_with_lookup(self) -> set[str]:
        carrier = set() if isinstance(self.providers.carrier, LabelHistory | ManualLabelCarrier) else {"carrier"}
        return carrier | set(map(warehouse_service, _warehouses(self.providers)))

    def _find_payment_operations(self, parcels: Iterable[str]) -> None:
        request, reference = self.request, self._references()[-1]
        parcels = list(dict.fromkeys([*request.uncaptured, *parcels]))
        for parcel in parcels:
            self._series(
                f"{parcel}:capture",
                lambda key: self._payment(outside.CapturePayment(key=key, authorization=reference, amount=request.due)),
            )
        self._series(
            f"{request.order_id}:void", lambda key: self._payment(outside.VoidPayment(key=key, authorization=reference))
        )
        captured = self._captures()
        if request.order_id in captured:  # the checkout captured the payment, which the order divides among its parcels
            captured = {fulfillment_id(request.order_id, 0), *parcels}
        if captured := captured | set(request.captured) | self._possible_checkout_captures():
            self._find_refunds(sorted(captured), reference)

    def _captures(self) -> set[str]:
        """Return the IDs of the lost captures, as the keys of their refunds have them."""
        return {
            capture_id(self.request.order_id, edit) if (edit := edit_of(call)) else subject_of_key(key)
            for key, call in self.calls.items()
            if isinstance(call.answer, outside.PaymentCaptured)
        }

    def _tokens(self) -> tuple[str, ...]:
        return tuple(filter(None, (*self.request.tokens, self.request.edit_token)))

    def _possible_checkout_captures(self) -> set[str]:
        """Return the IDs that a lost sync would have given to checkout payments. No authorization reveals those."""
        if not self.providers.checkouts:
            return set()
        ids = (fulfillment_id(f"{self.request.order_id}+e{number}", 0) for number in count(1))
        return set(islice((capture for capture in ids if capture not in self.request.captured), len(self._tokens())))

    def _checkout_refunds(self) -> list[LostCall]:
        """Return the refunds of the payments that a sync recorded as captured."""
        prefix = f"{self.request.order_id}+e"
        return [call for key, call in self.calls.items() if key.startswith(prefix) and ":refund:" in key]

    def _name_refunded_checkouts(self) -> None:
        """Set the `payment` of those refunds, which a lookup by key does not report."""
        refunds = {
            call.answer.reference: call
            for call in self._checkout_refunds()
            if isinstance(call.answer, outside.PaymentRefunded)
        }
        if not (refunds and self.providers.checkouts):
            return
        references = self._references()
        read = outside.ReadPayments(
            order_id=self.request.order_id, references=references, tokens=self._tokens(), is_abandoned=not references
        )
        for state in self.providers.read_payments(read).states.values():
            for refund in state.refunds:
                if call := refunds.get(refund.reference):
                    self.calls[call.key] = replace(call, payment=state.reference)

    def _find_surcharge(self, edit: int) -> bool:
        """Search the calls for one edit's payment. Return whether there are any."""
        order_id, amount = self.request.order_id, self.request.due
        token = self.request.edit_token if edit == self.request.next_edit else ""
        first = outside.AuthorizePayment(
            key=key_of(order_id, edit, "authorize"),
            order_id=order_id,
            amount=amount,
            token=token or self.request.tokens[-1],
        )
        found = self._payment(first)
        if found is None or isinstance(found.answer, Pending):  # the job of a pending call finishes it
            return found is not None
        self.calls[found.key] = found
        if isinstance(found.answer, outside.PaymentAuthorized):
            reference, amount = found.answer.reference, found.answer.amount
            for request in (
                outside.CapturePayment(key=key_of(order_id, edit, "capture"), authorization=reference, amount=amount),
                outside.VoidPayment(key=key_of(order_id, edit, "void"), authorization=reference),
            ):
                if (call := self._payment(request)) and not isinstance(call.answer, Pending):
                    self.calls[call.key] = call
        return True

    def _find_refunds(self, captures: list[str], reference: str) -> None:
        def look_up(key: str) -> LostCall | None:
            return self._payment(
                outside.RefundPayment(key=key, authorization=reference, capture="", amount=self.request.due)
            )

        def is_used(ordinal: int) -> bool:
            return any(self._series(f"{capture}:refund:{ordinal}", look_up, gap=0) for capture in captures)

        *approved, first = self.request.refund_ordinals
        for ordinal in approved:
            is_used(ordinal)
        _until_gap(first, is_used)

    def _authorization(self, key: str) -> LostCall | None:
        request = self.request
        return self._payment(
            outside.AuthorizePayment(key=key, order_id=request.order_id, amount=request.due, token=request.tokens[-1])
        )

    def _payment(self, request: outside.PaymentRequest) -> LostCall | None:
        return _lost_call(request.key, self.providers.inquire(request))

    # --- parcels ---

    def _find_parcels(self) -> list[str]:
        """Search the calls of the unshipped parcels and of new ones. Return the IDs of the parcels that may be new."""
        request, carrier = self.request, self.providers.carrier
        if isinstance(carrier, LabelHistory) and (period := request.lost_period):
            is_linked = _guarded(self.providers, "carrier", lambda: carrier.link_labels(*period))
            if not is_linked:
                raise _NotYet("the carrier's labels are being listed", RETRY_AFTER)
        for parcel in request.parcels:
            self._find_parcel(parcel)
        if request.next_return:
            _until_gap(
                request.next_return,
                lambda n: bool(self._series(f"{request.order_id}:return:{n}:label", self._label, gap=0)),
            )
        if not request.next_parcel:
            return []
        with_calls = []

        def is_used(number: int) -> bool:
            if self._find_parcel(outside.ParcelToCheck(number=number)):
                with_calls.append(number)
            # A box takes a parcel number too, but neither the carrier nor the warehouse gets a call for it.
            return number in with_calls or number < request.next_parcel + len(with_calls) + self.boxes

        end = _until_gap(request.next_parcel, is_used)
        return [fulfillment_id(request.order_id, number) for number in range(request.next_parcel, end)]

    def _find_parcel(self, parcel: outside.ParcelToCheck) -> bool:
        """Search one parcel's calls and whether it has shipped. Return whether there are any calls."""
        parcel_id, before = fulfillment_id(self.request.order_id, parcel.number), len(self.calls)
        bought = self._series(f"{parcel_id}:label", self._label, gap=0 if parcel.tracking else MAX_GAP)
        labels = [call.answer for call in bought if isinstance(call.answer, outside.LabelBought)]
        tracking = self._unrefunded(parcel_id, [parcel.tracking, *(label.tracking for label in labels)])
        names = [name for name in _warehouses(self.providers) if parcel.service_name in {None, name}]
        picking = [name for name in names if self._find_picks(parcel_id, parcel, name)]
        if tracking and self.request.sender == "carrier":
            self._series(
                f"{parcel_id}:scan", lambda key: self._carrier(outside.HandOverParcel(key=key, tracking=tracking))
            )
        if tracking and self.request.sender != "service" and not picking and self._is_scanned(tracking):
            self.shipped[parcel.number] = ("", "")
        return len(self.calls) > before

    def _is_scanned(self, tracking: str) -> bool:
        request = outside.TrackParcel(tracking=tracking)
        try:
            status = _guarded(self.providers, "carrier", lambda: self.providers.carrier.track(request))
        except InvalidResult:
            raise
        except Poison:  # the label is from a carrier that the shop used earlier
            return False
        return status.scanned or status.status in {"delivered", "lost", "returned"}

    def _unrefunded(self, parcel_id: str, labels: list[str]) -> str:
        """Search the refund of each label in turn. Return the tracking number of the label that has none, or ""."""
        first = self.request.next_ordinals.get(f"{parcel_id}:label-refund", 1)
        for ordinal, tracking in enumerate(filter(None, labels), first):
            key = f"{parcel_id}:label-refund:{ordinal}"
            call = self._carrier(outside.RefundLabel(key=key, tracking=tracking))
            if call is None or isinstance(call.answer, Pending):
                return tracking
            self.calls[key] = call
        return ""

    def _find_picks(self, parcel_id: str, parcel: outside.ParcelToCheck, name: str) -> bool:
        """Search the parcel's calls at one warehouse service. Return whether that service reports what has left."""
        service = warehouse_service(name)

        def look_up(request: outside.PickRequest) -> LostCall | None:
            call = _lost_call(request.key, _ask(self.providers, service, request))
            if call and isinstance(request, outside.PickParcel):
                self.picked_by[parcel.number] = (*self.picked_by.get(parcel.number, ()), name)
            return call

        picks = self._series(f"{parcel_id}:pick", lambda key: look_up(pick_lookup(key, name)))
        own = picks if name in self.picked_by.get(parcel.number, ()) else []
        references = [parcel.pick, *(c.answer.reference for c in own if isinstance(c.answer, outside.PickAccepted))]
        if not (reference := next(filter(None, reversed(references)), "")):
            return False
        cancellations = self._series(
            f"{parcel_id}:stand-down",
            lambda key: look_up(outside.StandDownPick(key=key, reference=reference, service_name=name)),
        )
        answers = [call.answer for call in cancellations]
        cancelled = {item.reference: item.boxes for item in answers if isinstance(item, outside.PickStoodDown)}
        self.boxes += sum(map(len, cancelled.values()))
        for pick in references:
            if pick and pick not in cancelled:
                self._follow(parcel.number, outside.FollowPick(reference=pick, service_name=name))
        return reference not in cancelled or bool(cancelled[reference])

    def _follow(self, number: int, request: outside.FollowPick) -> None:
        """Note the state of a pick that was not cancelled."""
        name = request.service_name
        warehouse = _warehouses(self.providers)[name]
        report = _guarded(self.providers, warehouse_service(name), lambda: warehouse.follow(request))
        self.boxes += len(report.boxes)
        if report.status == "picking":
            self.picking.append(number)
        if report.status == "shipped" and not report.boxes:
            self.shipped[number] = (report.tracking, report.carrier)
        elif report.boxes or report.status != "picking":
            self.reports.setdefault(number, {})[request.reference] = report

    def _label(self, key: str) -> LostCall | None:
        if isinstance(carrier := self.providers.carrier, LabelHistory):
            return _guarded(self.providers, "carrier", lambda: carrier.find_label(key))
        return self._carrier(label_lookup(key))

    def _carrier(self, request: outside.ParcelRequest) -> LostCall | None:
        return _lost_call(request.key, _ask(self.providers, "carrier", request))


def _warehouses(providers: Providers) -> dict[str, outside.Warehouse]:
    """Return the warehouse services by `service_name`."""
    return {**({"": providers.warehouse} if providers.warehouse else {}), **providers.own_warehouses}


def _until_gap(first: int, is_used: Callable[[int], bool]) -> int:
    """Test consecutive numbers until more than `MAX_GAP` are unused. Return the first number that was not tested."""
    number = last_used = first - 1
    while number - last_used <= MAX_GAP:
        number += 1
        last_used = number if is_used(number) else last_used
        if last_used - first >= MAX_NUMBERS:
            raise _endless_search(f"{MAX_NUMBERS} parcels, returns, refunds or edits")
    return number + 1


def _endless_search(keys: str) -> Incident:
    return Incident(
        f"the provider's status lookup reports results for over {keys}; it must answer `unknown` (None from "
        "`inquire`) for a key that it never received. Test it with `orderwright services check`"
    )


def _ask(providers: Providers, service: str, request: outside.Request) -> outside.Answer | None:
    return _guarded(providers, service, lambda: providers.inquire(request))


def _guarded(providers: Providers, service: str, call: Callable[[], T]) -> T:
    """Call the carrier or warehouse from the payment gateway's pool, without blocking it or tripping its breaker."""
    try:
        return call() if service in providers.cooperative_services else run_blocking(call)
    except Transient as error:
        loggable, _ = separate_message(error)
        raise _NotYet(f"the {service} service did not respond: {loggable}", OUTAGE_RETRY_AFTER) from None


def _lost_call(key: str, answer: outside.Answer | None) -> LostCall | None:
    return None if answer is None else LostCall(key=key, answer=answer)  # type: ignore[arg-type]  # the router checks the type


def authorization_lookup(key: str) -> outside.AuthorizePayment:
    """Return a request for a lookup, in which only the key is meaningful. The next two functions work alike."""
    return outside.AuthorizePayment(key=key, order_id=subject_of_key(key), amount=_NO_MONEY, token="")


def label_lookup(key: str) -> outside.BuyLabel:
    return outside.BuyLabel(
        key=key, fulfillment_id=key.rpartition(":label:")[0], warehouse="", person=_NO_PERSON, units=1
    )


def pick_lookup(key: str, service_name: str) -> outside.PickParcel:
    parcel, never = subject_of_key(key), datetime.max.replace(tzinfo=UTC)
    return outside.PickParcel(
        key=key,
        fulfillment_id=parcel,
        warehouse="",
        person=_NO_PERSON,
        units=(),
        service="",
        tracking="",
        due=never,
        service_name=service_name,
    )


def _listed_result(call: ListedCall) -> outside.PaymentAnswer:
    """Convert a ledger entry to the response that its request got."""
    amount = call.amount or _NO_MONEY
    match call.operation:
        case "authorize":
            return outside.PaymentAuthorized(
                reference=call.reference, amount=amount, expires_at=call.at + ASSUMED_AUTHORIZATION_LIFE
            )
        case "capture":
            return outside.PaymentCaptured(reference=call.reference, amount=amount)
        case "refund":
            return outside.PaymentRefunded(reference=call.reference, amount=amount)
        case _:
            return outside.PaymentVoided(reference=call.reference)
