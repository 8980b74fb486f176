"""An in-memory order pipeline for domain tests, advanced one decision at a time.

Like a worker, it begins a scheduled job, appends its events, calls the fake service and appends the result. A test can
kill the worker or issue commands between any two of these. Every appended event is checked against the invariants.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from random import Random

from orderwright.domain import order as orders
from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain import process as processes
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process import OrderView, Policy, is_stuck, react, steps
from orderwright.domain.process.core.context import Changes, StreamEvent, on_payment
from orderwright.domain.process.core.jobs import DesiredJob, Job, JobKey, Step
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.process.payments import refunds, unpaid_parcels
from orderwright.domain.process.payments.earlier_refunds import awaits_decision
from orderwright.domain.process.steps.manual_resolution import is_rejected_refund
from orderwright.domain.process.stock import stock_losses
from orderwright.domain.values import Units
from tests.kit.domain.fake_services import WITHOUT_INTENT, FakeServices
from tests.kit.domain.invariants import check_change, check_order, check_stock
from tests.kit.orders import example_personal_data

START = datetime(2026, 5, 1, tzinfo=UTC)
WAREHOUSES = (Warehouse(id="north", countries=("NO", "SE")), Warehouse(id="south", countries=("IT",)))
SKUS = ("cup", "pot", "tea")
WITH_INTENT = frozenset(
    {Step.AUTHORIZE, Step.CAPTURE, Step.VOID, Step.REFUND, Step.LABEL, Step.REFUND_LABEL}
    | {Step.HAND_OVER, Step.PICK, Step.STAND_DOWN}
)


@dataclass
class Call:
    """An in-flight request: its run is claimed and its intent recorded, but there is no response yet."""

    run: Job
    result: steps.StepResult

    @property
    def request(self) -> outside.Request:
        assert self.result.request is not None
        return self.result.request


@dataclass
class Pipeline:
    """The state of all orders and stock. `appended` lists the events of all order streams in append order."""

    rng: Random = field(default_factory=lambda: Random(0))
    now: datetime = START
    policy: Policy = field(default_factory=Policy)
    services: FakeServices = field(default_factory=FakeServices)
    views: dict[str, OrderView] = field(default_factory=dict)
    log: dict[str, list[object]] = field(default_factory=dict)
    appended: list[tuple[str, object]] = field(default_factory=list)
    deferred: dict[JobKey, datetime] = field(default_factory=dict)
    calls: dict[JobKey, Call] = field(default_factory=dict)
    dead: set[JobKey] = field(default_factory=set)

    def __post_init__(self) -> None:
        for warehouse in WAREHOUSES:
            for sku in SKUS:
                self.log[processes.stock_stream(warehouse.id, sku)] = []

    # --- worker actions ---

    def desired_jobs(self, order_id: str) -> frozenset[DesiredJob]:
        return react(self.views[order_id], self.policy)

    def due(self, order_id: str) -> list[JobKey]:
        """Return the runs that can be claimed now."""
        due = [desired.key for desired in self.desired_jobs(order_id) if desired.due is None or desired.due <= self.now]
        return sorted(
            (key for key in due if self.deferred.get(key, self.now) <= self.now and key not in self.dead), key=str
        )

    def all_due(self) -> list[JobKey]:
        return [key for order_id in sorted(self.views) for key in self.due(order_id)]

    def begin(self, key: JobKey) -> None:
        """Claim and begin a run, dropping any in-flight call of its previous owner."""
        view, run = self.views[key.order_id], Job(key, 1, 1)
        lost, scheduled = self.calls.pop(key, None), self.desired_jobs(key.order_id)
        needed = steps.stock_to_begin(view, key, WAREHOUSES)
        result = steps.begin(view, run, self._context(needed))
        self._append(key.order_id, result)
        if result.failed:
            self.dead_letter(key)
            return
        if result.request is None:
            self._assert_finished_or_deferred(key, result)
            return
        if scheduled == {DesiredJob(key)}:
            assert self.desired_jobs(key.order_id) == scheduled, f"{key}: the intent changed the scheduled runs"
        self._check_intent(key, result, lost)
        self.calls[key] = Call(run, result)

    def conclude(self, key: JobKey, *, lost: bool = False) -> None:
        """Complete a call, or lose its response. Dead-letter the run if its key has expired and the lookup fails."""
        call = self.calls.pop(key)
        response = self.services.inquire(call.request, self.now) if call.result.inquire else None
        if response is None and not call.result.may_resend:
            self.dead_letter(key)
            return
        response = response or self.services.send(call.request, self.rng, self.now)
        view = self.views[key.order_id]
        if lost:
            self._append(key.order_id, steps.record_unknown_outcome(view, call.run, "timed out", self.now))
            return
        needed = steps.stock_to_conclude(view, key)
        result = steps.conclude(view, call.run, response, self._context(needed))
        self._append(key.order_id, result)
        if result.failed:
            self.dead_letter(key)
        else:
            self._assert_finished_or_deferred(key, result)
        repeated = steps.conclude(self.views[key.order_id], call.run, response, self._context(needed))
        if key.step in WITH_INTENT:
            assert not repeated.changes, f"{key}: a duplicate response produced events: {repeated.changes}"

    def kill(self) -> None:
        """Kill all workers. Each in-flight request may or may not have reached its service."""
        for call in self.calls.values():
            status = self.services.inquire(call.request, self.now) if call.result.inquire else None
            if status is None and call.result.may_resend and self.rng.random() < 0.5:
                self.services.send(call.request, self.rng, self.now)
        self.calls.clear()

    def dead_letter(self, key: JobKey) -> None:
        """Dead-letter a run as if it had used up its attempts."""
        self.calls.pop(key, None)
        self.dead.add(key)
        failed = processes.StepFailed(
            step=key.step, part=key.part, ordinal=key.ordinal, attempts=9, reason="too many attempts", at=self.now
        )
        self._append_to(key.order_id, processes.process_stream(key.order_id), [failed])

    def retry_dead_letters(self) -> None:
        for key in sorted(self.dead, key=str):
            self._record_decision(processes.StepRetried, key)
        self.dead.clear()

    def discard(self, key: JobKey) -> None:
        """Record that an operator discarded the run."""
        self._record_decision(processes.StepDiscarded, key)

    def restore(self, key: JobKey) -> None:
        """Record that an operator restored the run."""
        self._record_decision(processes.StepRestored, key)

    def resolve_dead_letters(self) -> None:
        """Resolve dead letters with an unknown outcome manually, and retry the others."""
        for key in sorted(self.dead, key=str):
            self.resolve_manually(key)
        self.retry_dead_letters()

    def _record_decision(self, kind: Callable[..., processes.ProcessEvent], key: JobKey) -> None:
        event = kind(step=key.step, part=key.part, ordinal=key.ordinal, by="ann", note="", at=self.now)
        self._append_to(key.order_id, processes.process_stream(key.order_id), [event])

    def resolve_manually(self, key: JobKey) -> None:
        """Resolve a run from the service's permanent records, as an operator would."""
        view = self.views[key.order_id]
        if awaits_decision(view, key[1:]):  # it can only be retried or withdrawn
            return
        if is_rejected_refund(view, key):
            self._append(key.order_id, steps.resolve_manually(view, key, True, "by bank", self._context(set())))
            self.dead.discard(key)
            return
        if not steps.can_resolve(view, key) or key.step is Step.DELIVER:
            return
        response = self.services.by_key.get(open_key(view, key))
        happened = response is not None and not isinstance(
            response, outside.Refused | outside.PaymentDeclined | outside.PickShort
        )
        needed = steps.stock_to_conclude(view, key)
        taken = key.step is Step.AUTHORIZE and isinstance(response, outside.PaymentCaptured)
        result = steps.resolve_manually(view, key, happened, reference_of(response), self._context(needed), taken=taken)
        self._append(key.order_id, result)
        self._assert_finished_or_deferred(key, steps.StepResult())
        self.dead.discard(key)

    def _check_intent(self, key: JobKey, result: steps.StepResult, lost: Call | None) -> None:
        """Check that a retry looks up the status first, records nothing new and builds the same request."""
        if key.step not in WITH_INTENT:
            return
        assert result.request is not None
        assert not isinstance(result.request, WITHOUT_INTENT)
        assert result.inquire or result.request.key not in self.services.by_key, f"{key} is resent without a lookup"
        assert result.inquire or result.may_resend, f"{key}: neither sent nor looked up"
        if lost is not None:
            assert result.inquire, f"{key}: the previous owner may have sent the request"
        view = self.views[key.order_id]
        repeated = steps.begin(view, Job(key, 2, 2), self._context(set()))
        assert repeated == steps.StepResult(
            request=result.request, inquire=True, may_resend=result.may_resend, resend_within=repeated.resend_within
        )
        assert (repeated.resend_within is not None) == result.may_resend, f"{key}: resend without a deadline"
        assert key in {desired.key for desired in self.desired_jobs(key.order_id)}, (
            f"{key}: a recorded intent is not scheduled"
        )

    def _assert_finished_or_deferred(self, key: JobKey, result: steps.StepResult) -> None:
        if result.again_after is not None:
            self.deferred[key] = self.now + result.again_after
            return
        assert key not in {desired.key for desired in self.desired_jobs(key.order_id)}, f"{key} is still scheduled"

    def _context(self, needed: set[str]) -> steps.Context:
        book = steps.StockBook({stream: (self.stock(stream), len(self.log[stream])) for stream in needed})
        return steps.Context(now=self.now, policy=self.policy, warehouses=WAREHOUSES, stock=book)

    def _append(self, order_id: str, result: steps.StepResult) -> None:
        for stream, events in result.changes:
            assert events, f"{stream}: an empty change"
            self._append_to(order_id, stream, events)

    def _append_to(self, order_id: str, stream: str, events: Sequence[StreamEvent]) -> None:
        if stream not in self.log or not stream.startswith("stock-"):
            view = self.views[order_id]
            for event in events:
                check_change(view, stream, event)
                view = processes.extend(view, stream, [event])  # type: ignore[list-item]
            self.views[order_id] = view
            self.appended += [(stream, event) for event in events]
        self.log.setdefault(stream, []).extend(events)

    # --- operator and customer actions ---

    def stock(self, stream: str) -> stocks.Stock:
        return stocks.fold(self.log[stream])  # type: ignore[arg-type]

    def place(self, placed: orders.OrderPlaced) -> None:
        self.views[placed.order_id] = OrderView(order_id=placed.order_id)
        self.command(placed.order_id, orders.PlaceOrder(placed=placed))

    def command(self, order_id: str, command: orders.OrderCommand) -> None:
        """Apply an order command, ignoring a rejection."""
        try:
            events = orders.decide(command, self.views[order_id].order)
        except CommandRefused:
            return
        if events:
            self._append_to(order_id, processes.order_stream(order_id), events)

    def hold(self, order_id: str, reason: orders.HoldReason, until: datetime | None) -> None:
        self.command(order_id, orders.PlaceHold(reason=reason, note="", by="ann", at=self.now, until=until))

    def release(self, order_id: str, reason: orders.HoldReason | None = None) -> None:
        """Release the hold with this reason, or else each unnamed hold in turn."""
        holds = self.views[order_id].order.holds
        for name in [reason] if reason else [name for name, hold in holds.items() if not hold.is_named]:
            self.command(order_id, orders.ReleaseHold(reason=None, name=name, note="", by="ann", at=self.now))

    def cancel(self, order_id: str) -> None:
        handed_over = self.views[order_id].handed_over()
        reason = orders.CancelReason.CUSTOMER
        self.command(
            order_id,
            orders.RequestCancellation(reason=reason, note="", by="bob", at=self.now, handed_over=handed_over),
        )

    def cancel_line(self, order_id: str, line: int, quantity: int) -> None:
        view = self.views[order_id]
        units = Units(line=line, sku="", quantity=quantity)
        request = orders.RequestCancellation(
            reason=orders.CancelReason.CUSTOMER,
            note="",
            by="bob",
            at=self.now,
            handed_over=view.handed_over(),
            units=(units,),
        )
        self.command(order_id, request)

    def change_address(self, order_id: str, country: str) -> None:
        """Change the shipping address."""
        view = self.views[order_id]
        change = orders.ChangeShippingAddress(
            person=example_personal_data(country),
            country=country,
            by="ann",
            at=self.now,
            handed_over=view.handed_over(),
        )
        self.command(order_id, change)

    def change_payment_token(self, order_id: str) -> None:
        token = f"tok{self.rng.random()}"
        self.command(order_id, orders.ChangePaymentToken(token=token, by="ann", at=self.now))

    def collect(self, order_id: str, how: payments.Settlement | None) -> None:
        """Settle unpaid parcels as `how`, or reauthorize if it is None."""
        view, by = self.views[order_id], {"by": "ann", "note": "", "now": self.now}
        try:
            changes = unpaid_parcels.reauthorize(view, **by) if how is None else unpaid_parcels.settle(view, how, **by)
        except CommandRefused:
            return
        self._append(order_id, steps.StepResult(changes=changes))

    def refund(self, order_id: str, **options: object) -> None:
        try:
            changes = refunds.approve_refund(
                self.views[order_id],
                refunds.RefundRequest(reason="goodwill", by="ann", note="", at=self.now, **options),
            )
        except CommandRefused:
            return
        self._append(order_id, steps.StepResult(changes=changes))

    def fail_refund(self, order_id: str, reference: str) -> None:
        """Fail an issued refund because the customer's account is closed."""
        bounced = payments.RecordBounced(reference=reference, code="closed_account", at=self.now)
        changes = on_payment(self.views[order_id], bounced)
        if changes[0][1]:
            self.services.sql("DELETE FROM refunds WHERE reference = ?", reference)
        self._append(order_id, steps.StepResult(changes=changes))

    def report(self, order_id: str, number: int, handler: Callable[..., Changes], **details: object) -> None:
        """Apply a shipment or short pick report, ignoring a rejection."""
        view = self.views[order_id]
        streams = {stream for stream in self.log if stream.startswith("stock-")}
        try:
            changes = handler(view, number, context=self._context(streams), by="joe", **details)
        except CommandRefused:
            return
        self._append(order_id, steps.StepResult(changes=changes))

    def lose(self, stream: str, quantity: int) -> None:
        """Write off stock, removing allocations if necessary."""
        loss = stocks.Adjust(quantity=-quantity, reason="fire", by="eve", at=self.now)
        stock = self.stock(stream)
        progress = {parcel_id: stock_losses.progress_of(*self._parcel(parcel_id)) for parcel_id in stock.allocations}
        try:
            removed = stock_losses.allocations_to_remove(stock, loss, progress)
        except CommandRefused:
            return
        context = self._context({stream})
        for fulfillment_id, count in removed.items():
            view, number = self._parcel(fulfillment_id)
            sku = stream.rpartition("+")[2]
            changes = stock_losses.short_pick(view, number, sku, count, loss, context)
            self._append(view.order_id, steps.StepResult(changes=changes))
        self.log[stream].extend(stocks.decide(loss, context.stock[stream]))

    def _parcel(self, fulfillment_id: str) -> tuple[OrderView, int]:
        order_id, _, number = fulfillment_id.rpartition("+")
        return self.views[order_id], int(number)

    def on_stock(self, stream: str, command: stocks.StockCommand) -> None:
        """Apply a stock command and wake the backorders that can now be filled."""
        try:
            events = stocks.decide(command, self.stock(stream))
        except CommandRefused:
            return
        self.log[stream].extend(events)
        for order_id in self.stock(stream).backorders:
            for key in self.due(order_id):
                self.deferred.pop(key, None)

    # --- time ---

    def work(self, steps_: int) -> None:
        """Begin or complete up to this many randomly chosen runs."""
        for _ in range(steps_):
            in_flight, due = sorted(self.calls, key=str), self.all_due()
            if in_flight and (not due or self.rng.random() < 0.6):
                self.conclude(self.rng.choice(in_flight), lost=self.services.random_faults and self.rng.random() < 0.1)
            elif due:
                self.begin(self.rng.choice(due))
            else:
                return
            self.check()

    def wait(self, hours: int) -> None:
        """Advance the clock. No call lasts over an hour, so a longer wait kills the workers first."""
        if hours > 1:
            self.kill()
        self.now += timedelta(hours=hours)

    def run_until_idle(self) -> None:
        """Run until idle, including delivery tracking. Fail if the pipeline never becomes idle."""
        for _ in range(2000):
            if not self.calls and not self.all_due():
                if not self._advance_clock():
                    return
                continue
            self.work(1)
        raise AssertionError(f"the pipeline did not become idle: {[str(key) for key in self.all_due()]}")

    def _advance_clock(self) -> bool:
        """Advance to the next poll of an external service, if any. Do not wait for stock or operators.

        Deferred handovers and picks poll every second for a payment result, so other polls take priority.
        """
        steps_ = WITH_INTENT | {Step.DELIVER} | ({Step.SHIP} if self.policy.sender == "service" else set())
        polls = [(key.step, at) for key, at in self.deferred.items() if key.step in steps_ and at > self.now]
        if polls:
            others = [at for step, at in polls if step not in {Step.HAND_OVER, Step.PICK}]
            self.now = min(others or [at for _, at in polls])
        return bool(polls)

    def check(self) -> None:
        """Check all invariants."""
        for order_id, view in self.views.items():
            check_order(view, self.log)
            if not view.order.to_plan():
                assert JobKey(order_id, Step.RISK) not in {desired.key for desired in self.desired_jobs(order_id)}
            assert not is_stuck(view, self.policy) or view.process.discarded, f"{order_id} is stuck"
            assert self.desired_jobs(order_id) == react(refold(order_id, self.log), self.policy), (
                "the scheduled runs differ after a replay"
            )
        check_stock(self.log, self.views)


def refold(order_id: str, log: dict[str, list[object]]) -> OrderView:
    """Rebuild an order's view from its events."""
    view = OrderView(order_id=order_id)
    stream_names = [processes.order_stream, processes.payment_stream, processes.process_stream]
    for stream in [name(order_id) for name in stream_names]:
        view = processes.extend(view, stream, log.get(stream, []))  # type: ignore[arg-type]
    for stream in sorted(log):
        if stream.startswith(f"fulfillment-{order_id}+"):
            view = processes.extend(view, stream, log[stream])  # type: ignore[arg-type]
    return view


def open_key(view: OrderView, key: JobKey) -> str:
    """Return the idempotency key of the run's pending call."""
    parcel = view.fulfillments.get(key.part)
    if parcel and parcel.open == key.step:
        return parcel.open_key
    return view.payment.open.key if view.payment.open else ""


def reference_of(response: object) -> str:
    """Return the service's reference from a response."""
    names = ("reference", "tracking", "scan_id")
    return next((getattr(response, name) for name in names if hasattr(response, name)), "")
