"""Generate realistic event histories by driving the domain code with random actions in memory.

The histories contain the event sequences, declines, holds, splits, backorders and cancellations of a real pipeline.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from random import Random
from typing import Any

from orderwright.application.pipeline.ports.store import AppendRequest, AppendResult, Meta
from orderwright.application.pipeline.projections.envelope import EventEnvelope, make_envelope
from orderwright.domain import order as orders
from orderwright.domain import outside
from orderwright.domain import process as processes
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import CancelReason, HoldReason, ShippingPolicy
from orderwright.domain.personal import Sealed
from orderwright.domain.process import OrderView, Policy, steps
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.values import Money, OrderLine
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.orders import an_order

START = datetime(2026, 1, 1, 12, 0, tzinfo=UTC)
WAREHOUSES = (Warehouse(id="berlin", countries=("DE",)), Warehouse(id="leeds", countries=("GB",)))
SKUS = ("mug", "lamp+shade", "desk")


@dataclass
class HistoryGenerator:
    """Generate a history one random action at a time. `appended` holds (stream, event) in global order."""

    random: Random
    appended: list[tuple[str, Any]] = field(default_factory=list)
    views: dict[str, OrderView] = field(default_factory=dict)
    stock: dict[str, tuple[stocks.Stock, int]] = field(default_factory=dict)
    now: datetime = START
    prefix: str = "order."

    def generate(self, actions: int) -> "HistoryGenerator":
        """Perform the given number of random actions."""
        for _ in range(actions):
            self.now += timedelta(seconds=self.random.randint(1, 5000))
            roll = self.random.random()
            if roll < 0.12 or not self.views:
                self.place()
            elif roll < 0.18:
                self.receive()
            elif roll < 0.23:
                self.operator_action(self.random.choice(list(self.views)))
            else:
                self.work(self.random.choice(list(self.views)))
        return self

    def finish(self) -> "HistoryGenerator":
        """Process runs until none remain, advancing the clock to each timer."""
        while sum(self.work(order_id) for order_id in self.views):
            self.now += timedelta(hours=1)
        return self

    def place(self, *, quantities: Sequence[int] | None = None) -> str:
        order_id = f"{self.prefix}{len(self.views) + 1}"
        amounts = quantities or [self.random.randint(1, 4) for _ in range(self.random.randint(1, 3))]
        lines = tuple(
            OrderLine(number=n, sku=self.random.choice(SKUS), quantity=quantity, amount=quantity * 999)
            for n, quantity in enumerate(amounts, start=1)
        )
        placed = an_order(
            *lines,
            order_id=order_id,
            customer=f"customer-{self.random.randint(1, 9)}",
            person=Sealed(
                owner="",
                text='{"ship_to":{"name":"Ada Private","street":"Secret Lane 1","city":"Leeds","country":"GB"}}',
            ),
            country="GB",
            shipping=490,
            payment_token="tok_secret",
            policy=self.random.choice(list(ShippingPolicy)),
            content_hash=order_id,
            placed_at=self.now,
        )
        self.views[order_id] = OrderView(order_id=order_id)
        self.append(processes.order_stream(order_id), (placed,))
        return order_id

    def receive(self, *, warehouse: str | None = None, sku: str | None = None, quantity: int = 5) -> None:
        warehouse_id, chosen_sku = warehouse or self.random.choice(WAREHOUSES).id, sku or self.random.choice(SKUS)
        stream = processes.stock_stream(warehouse_id, chosen_sku)
        commands: list[stocks.StockCommand] = [stocks.Receive(quantity=quantity, delivery="d", at=self.now)]
        if self.random.random() < 0.2:
            commands.append(stocks.Adjust(quantity=self.random.randint(-2, 2), reason="count", by="x", at=self.now))
        for command in commands:
            state = self.stock.get(stream, (stocks.Stock(), 0))[0]
            try:
                self.append(stream, tuple(stocks.decide(command, state)))
            except CommandRefused:
                continue

    def operator_action(self, order_id: str) -> None:
        """Apply a random hold, release or cancellation, or record a step failure or retry."""
        view = self.views[order_id]
        failed = processes.StepFailed(
            step=Step.NOTIFY, part=0, ordinal=9, attempts=3, reason="Ada Private moved", at=self.now
        )
        retried = processes.StepRetried(step=failed.step, part=0, ordinal=9, by="eve", note="n", at=self.now)
        if self.random.random() < 0.2:
            self.append(processes.process_stream(order_id), (self.random.choice([failed, retried]),))
            return
        by = {"note": "Ada Private called", "by": "eve", "at": self.now}
        commands: list[orders.OrderCommand] = [
            orders.PlaceHold(reason=HoldReason.OTHER, **by),  # type: ignore[arg-type]
            orders.ReleaseHold(reason=None, name=next(iter(view.order.holds), "OTHER"), **by),  # type: ignore[arg-type]
            orders.RequestCancellation(reason=CancelReason.CUSTOMER, handed_over=view.handed_over(), **by),  # type: ignore[arg-type]
        ]
        try:
            events = orders.decide(self.random.choice(commands), view.order)
        except CommandRefused:
            return
        self.append(processes.order_stream(order_id), tuple(events))

    def work(self, order_id: str) -> bool:
        """Process one of the order's runs. Return False if it has none."""
        runs = sorted(processes.react(self.views[order_id], Policy()), key=lambda desired: str(desired.key))
        if not runs:
            return False
        desired = self.random.choice(runs)
        if desired.due is not None:
            self.now = max(self.now, desired.due)
        self._run(desired.key)
        return True

    def _run(self, key: JobKey) -> None:
        run = Job(key=key, attempts=1, epoch=1)
        needed = steps.stock_to_begin(self.views[key.order_id], key, WAREHOUSES)
        result = steps.begin(self.views[key.order_id], run, self._context(needed))
        self._apply(result)
        if result.request is None:
            return
        if self.random.random() < 0.1:
            self._apply(steps.record_unknown_outcome(self.views[key.order_id], run, "silence", self.now))
        response = self._respond(result.request)
        needed = steps.stock_to_conclude(self.views[key.order_id], key)
        self._apply(steps.conclude(self.views[key.order_id], run, response, self._context(needed)))

    def _context(self, needed: set[str]) -> steps.Context:
        book = steps.StockBook({stream: self.stock.get(stream, (stocks.Stock(), 0)) for stream in needed})
        return steps.Context(now=self.now, warehouses=WAREHOUSES, stock=book)

    def _apply(self, result: steps.StepResult) -> None:
        for stream, events in result.changes:
            self.append(stream, events)

    def append(self, stream: str, events: Sequence[Any]) -> None:
        self.appended += [(stream, event) for event in events]
        category, _, subject = stream.partition("-")
        if category == "stock":
            state, version = self.stock.get(stream, (stocks.Stock(), 0))
            self.stock[stream] = (stocks.fold(events, state), version + len(events))
            return
        order_id = subject.rpartition("+")[0] if category == "fulfillment" else subject
        self.views[order_id] = processes.extend(self.views[order_id], stream, events)

    def _respond(self, request: outside.Request) -> outside.Answer:
        match request:
            case outside.AssessRisk():
                decision = self.random.choices(("approve", "review", "reject"), (85, 8, 7))[0]
                return outside.RiskVerdict(decision=decision, score=7, reasons=("velocity",))  # type: ignore[arg-type]
            case outside.AuthorizePayment(amount=amount) if self.random.random() < 0.85:
                expires = self.now + timedelta(days=7)
                return outside.PaymentAuthorized(reference="auth", amount=amount, expires_at=expires)
            case outside.AuthorizePayment():
                return outside.PaymentDeclined(code="no_funds", hard=self.random.random() < 0.5)
            case outside.TrackParcel():
                return outside.ParcelStatus(status="delivered", at=self.now)
            case _:
                return self._succeed_or_reject(request)

    def _succeed_or_reject(self, request: outside.Request) -> outside.Answer:
        if self.random.random() < 0.15 and not isinstance(request, outside.NotifyCustomer):
            return outside.Refused(code="no")
        return success_response(request, self.now)


def success_response(request: outside.Request, now: datetime) -> outside.Answer:
    """Return a successful response to the request."""
    match request:
        case outside.CapturePayment(amount=amount):
            return outside.PaymentCaptured(reference="cap", amount=amount)
        case outside.VoidPayment():
            return outside.PaymentVoided(reference="void")
        case outside.BuyLabel():
            return outside.LabelBought(tracking="T1", carrier="UPS", cost=Money(amount=390, currency="EUR"))
        case outside.RefundLabel():
            return outside.LabelRefunded(tracking="T1")
        case outside.HandOverParcel():
            return outside.ParcelAccepted(scan_id="S1", at=now)
        case _:
            return outside.CustomerNotified(message_id="m1")


def generate_history(seed: int, actions: int) -> HistoryGenerator:
    """Return a generator with initial stock, after the given number of random actions."""
    generator = HistoryGenerator(random=Random(seed))
    for sku in SKUS:
        generator.receive(warehouse="berlin", sku=sku, quantity=3)
    return generator.generate(actions)


def envelopes(appended: Sequence[tuple[str, Any]]) -> Iterator[EventEnvelope]:
    """Yield the history as event envelopes."""
    versions: dict[str, int] = {}
    for position, (stream, event) in enumerate(appended, start=1):
        versions[stream] = versions.get(stream, 0) + 1
        yield make_envelope(position, stream, versions[stream], event, START + timedelta(seconds=position))


def store_events(dsn: str, appended: Sequence[tuple[str, Any]]) -> None:
    """Append a history to the database, continuing any streams that already exist."""
    store = PostgresStore(dsn, size=1)
    try:
        versions = {stream: 0 for stream, _ in appended}
        for event in store.read(versions):
            versions[event.stream] = max(versions[event.stream], event.version)
        for start in range(0, len(appended), 500):
            results = store.append([_append_request(versions, *change) for change in appended[start : start + 500]])
            assert set(results) == {AppendResult(outcome="appended")}
    finally:
        store.close()


def _append_request(versions: dict[str, int], stream: str, event: Any) -> AppendRequest:
    expected = {stream: versions[stream]}
    versions[stream] += 1
    command = f"{stream} {versions[stream]}"
    return AppendRequest(lock=stream, expected=expected, events=[(stream, event)], meta=Meta(command_id=command))
