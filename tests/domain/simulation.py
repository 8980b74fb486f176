"""The pipeline without a machine: orders, stock and an outside world, moved one decision at a time.

It does what the shell does and no more: it takes a run that `react` wants, begins it, appends the turn, asks the outside, appends
the conclusion. Between any two of these it may be killed, and anybody may command. What it appends it checks.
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
from orderwright.domain.process.routing import Warehouse
from orderwright.domain.process.runs import DesiredRun, Run, RunKey, Step
from orderwright.domain.process.steps import refunds, stock_losses, unpaid_parcels
from orderwright.domain.process.steps.context import on_payment
from orderwright.domain.process.steps.manual_resolution import refused_refund
from orderwright.domain.values import Units
from tests.domain.examples import ada
from tests.domain.laws import check_change, check_order, check_stock
from tests.domain.outside_world import WITHOUT_INTENT, OutsideWorld

START = datetime(2026, 5, 1, tzinfo=UTC)
WAREHOUSES = (Warehouse(id="north", countries=("NO", "SE")), Warehouse(id="south", countries=("IT",)))
SKUS = ("cup", "pot", "tea")
WITH_INTENT = frozenset(
    {Step.AUTHORIZE, Step.CAPTURE, Step.VOID, Step.REFUND, Step.LABEL, Step.REFUND_LABEL}
    | {Step.HAND_OVER, Step.PICK, Step.STAND_DOWN}
)


@dataclass
class Call:
    """A request under way: the run is claimed, its intent recorded, the answer not there yet."""

    run: Run
    turn: steps.StepResult

    @property
    def request(self) -> outside.Request:
        assert self.turn.request is not None
        return self.turn.request


@dataclass
class Pipeline:
    """All orders, all stock. `told` holds what the orders' streams were given, in its order."""

    chance: Random = field(default_factory=lambda: Random(0))
    now: datetime = START
    policy: Policy = field(default_factory=Policy)
    world: OutsideWorld = field(default_factory=OutsideWorld)
    views: dict[str, OrderView] = field(default_factory=dict)
    log: dict[str, list[object]] = field(default_factory=dict)
    told: list[tuple[str, object]] = field(default_factory=list)
    later: dict[RunKey, datetime] = field(default_factory=dict)
    calls: dict[RunKey, Call] = field(default_factory=dict)
    dead: set[RunKey] = field(default_factory=set)

    def __post_init__(self) -> None:
        for warehouse in WAREHOUSES:
            for sku in SKUS:
                self.log[processes.stock_stream(warehouse.id, sku)] = []

    # --- what the shell does ---

    def wants(self, order_id: str) -> frozenset[DesiredRun]:
        return react(self.views[order_id], self.policy)

    def due(self, order_id: str) -> list[RunKey]:
        """The runs that may be claimed now."""
        due = [want.key for want in self.wants(order_id) if want.due is None or want.due <= self.now]
        return sorted(
            (key for key in due if self.later.get(key, self.now) <= self.now and key not in self.dead), key=str
        )

    def all_due(self) -> list[RunKey]:
        return [key for order_id in sorted(self.views) for key in self.due(order_id)]

    def begin(self, key: RunKey) -> None:
        """Claim a run and begin it; a call of a former holder is fenced off."""
        view, run = self.views[key.order_id], Run(key, 1, 1)
        lost, wanted = self.calls.pop(key, None), self.wants(key.order_id)
        needed = steps.stock_to_begin(view, key, WAREHOUSES)
        turn = steps.begin(view, run, self._context(needed))
        self._append(key.order_id, turn)
        if turn.failed:
            self.give_up(key)
            return
        if turn.request is None:
            self._must_be_over(key, turn)
            return
        if wanted == {DesiredRun(key)}:
            assert self.wants(key.order_id) == wanted, f"{key}: asking changed what is wanted"
        self._check_intent(key, turn, lost)
        self.calls[key] = Call(run, turn)

    def conclude(self, key: RunKey, *, lost: bool = False) -> None:
        """The outside acts, unless it may only be asked and knows nothing; its answer is heard, or lost."""
        call = self.calls.pop(key)
        answer = self.world.inquire(call.request, self.now) if call.turn.inquire else None
        if answer is None and not call.turn.act:
            self.give_up(key)
            return
        answer = answer or self.world.ask(call.request, self.chance, self.now)
        view = self.views[key.order_id]
        if lost:
            self._append(key.order_id, steps.unknown(view, call.run, "timed out", self.now))
            return
        needed = steps.stock_to_conclude(view, key)
        turn = steps.conclude(view, call.run, answer, self._context(needed))
        self._append(key.order_id, turn)
        if turn.failed:
            self.give_up(key)
        else:
            self._must_be_over(key, turn)
        again = steps.conclude(self.views[key.order_id], call.run, answer, self._context(needed))
        if key.step in WITH_INTENT:
            assert not again.changes, f"{key}: the same answer twice changed something: {again.changes}"

    def kill(self) -> None:
        """Every worker is gone, some of them between the act of the outside and its answer."""
        for call in self.calls.values():
            known = self.world.inquire(call.request, self.now) if call.turn.inquire else None
            if known is None and call.turn.act and self.chance.random() < 0.5:
                self.world.ask(call.request, self.chance, self.now)
        self.calls.clear()

    def give_up(self, key: RunKey) -> None:
        """The run has used up its attempts: it is a dead letter, and its order knows."""
        self.calls.pop(key, None)
        self.dead.add(key)
        failed = processes.StepFailed(
            step=key.step, part=key.part, ordinal=key.ordinal, attempts=9, reason="worn out", at=self.now
        )
        self._append_to(key.order_id, processes.process_stream(key.order_id), [failed])

    def retry_the_dead(self) -> None:
        """A person has mended the cause."""
        for key in sorted(self.dead, key=str):
            self._decide(processes.StepRetried, key)
        self.dead.clear()

    def discard(self, key: RunKey) -> None:
        """A person does not want the run tried again; nobody who retries the others retries it."""
        self._decide(processes.StepDiscarded, key)

    def restore(self, key: RunKey) -> None:
        """The person has thought better of it."""
        self._decide(processes.StepRestored, key)

    def attend(self) -> None:
        """A person goes through the list: what may have happened is looked up and concluded, all else is tried again."""
        for key in sorted(self.dead, key=str):
            self.conclude_by_hand(key)
        self.retry_the_dead()

    def _decide(self, kind: Callable[..., processes.ProcessEvent], key: RunKey) -> None:
        event = kind(step=key.step, part=key.part, ordinal=key.ordinal, by="ann", note="", at=self.now)
        self._append_to(key.order_id, processes.process_stream(key.order_id), [event])

    def conclude_by_hand(self, key: RunKey) -> None:
        """A person has looked into the books of the other side, which are never forgotten, and tells what became of it."""
        view = self.views[key.order_id]
        if refused_refund(view, key):
            self._append(key.order_id, steps.by_hand(view, key, True, "by bank", self._context(set())))
            self.dead.discard(key)
            return
        if not steps.can_conclude(view, key) or key.step is Step.DELIVER:
            return
        answer = self.world.by_key.get(open_key(view, key))
        happened = answer is not None and not isinstance(
            answer, outside.Refused | outside.PaymentDeclined | outside.PickShort
        )
        needed = steps.stock_to_conclude(view, key)
        taken = key.step is Step.AUTHORIZE and isinstance(answer, outside.PaymentCaptured)
        turn = steps.by_hand(view, key, happened, reference_of(answer), self._context(needed), taken=taken)
        self._append(key.order_id, turn)
        self._must_be_over(key, steps.StepResult())
        self.dead.discard(key)

    def _check_intent(self, key: RunKey, turn: steps.StepResult, lost: Call | None) -> None:
        """What may have been asked before is inquired; what is begun again changes nothing and asks the same."""
        if key.step not in WITH_INTENT:
            return
        assert turn.request is not None
        assert not isinstance(turn.request, WITHOUT_INTENT)
        assert turn.inquire or turn.request.key not in self.world.by_key, f"{key} is asked twice"
        assert turn.inquire or turn.act, f"{key}: only asked, and not even that"
        if lost is not None:
            assert turn.inquire, f"{key}: a former holder may have asked"
        view = self.views[key.order_id]
        again = steps.begin(view, Run(key, 2, 2), self._context(set()))
        assert again == steps.StepResult(request=turn.request, inquire=True, act=turn.act, act_within=again.act_within)
        assert (again.act_within is not None) == turn.act, f"{key}: a repeat that is bounded by nothing"
        assert key in {want.key for want in self.wants(key.order_id)}, f"{key}: a recorded intent is not wanted"

    def _must_be_over(self, key: RunKey, turn: steps.StepResult) -> None:
        if turn.again_after is not None:
            self.later[key] = self.now + turn.again_after
            return
        assert key not in {want.key for want in self.wants(key.order_id)}, f"{key} goes round in circles"

    def _context(self, needed: set[str]) -> steps.Context:
        book = steps.StockBook({stream: (self.stock(stream), len(self.log[stream])) for stream in needed})
        return steps.Context(now=self.now, policy=self.policy, warehouses=WAREHOUSES, stock=book)

    def _append(self, order_id: str, turn: steps.StepResult) -> None:
        for stream, events in turn.changes:
            assert events, f"{stream}: an empty change"
            self._append_to(order_id, stream, events)

    def _append_to(self, order_id: str, stream: str, events: Sequence[steps.StreamEvent]) -> None:
        if stream not in self.log or not stream.startswith("stock-"):
            view = self.views[order_id]
            for event in events:
                check_change(view, stream, event)
                view = processes.extend(view, stream, [event])  # type: ignore[list-item]
            self.views[order_id] = view
            self.told += [(stream, event) for event in events]
        self.log.setdefault(stream, []).extend(events)

    # --- what people do ---

    def stock(self, stream: str) -> stocks.Stock:
        return stocks.fold(self.log[stream])  # type: ignore[arg-type]

    def place(self, placed: orders.OrderPlaced) -> None:
        self.views[placed.order_id] = OrderView(order_id=placed.order_id)
        self.command(placed.order_id, orders.PlaceOrder(placed=placed))

    def command(self, order_id: str, command: orders.OrderCommand) -> None:
        """An operator's command; a refusal is an answer."""
        try:
            events = orders.decide(command, self.views[order_id].order)
        except CommandRefused:
            return
        if events:
            self._append_to(order_id, processes.order_stream(order_id), events)

    def hold(self, order_id: str, reason: orders.HoldReason, until: datetime | None) -> None:
        self.command(order_id, orders.PlaceHold(reason=reason, note="", by="ann", at=self.now, until=until))

    def release(self, order_id: str, reason: orders.HoldReason | None = None) -> None:
        self.command(order_id, orders.ReleaseHold(reason=reason, note="", by="ann", at=self.now))

    def cancel(self, order_id: str) -> None:
        handed_over = self.views[order_id].handed_over()
        reason = orders.CancelReason.CUSTOMER
        self.command(
            order_id,
            orders.RequestCancellation(reason=reason, note="", by="bob", at=self.now, handed_over=handed_over),
        )

    def cancel_line(self, order_id: str, line: int, quantity: int) -> None:
        view = self.views[order_id]
        some = Units(line=line, sku="", quantity=quantity)
        request = orders.RequestCancellation(
            reason=orders.CancelReason.CUSTOMER,
            note="",
            by="bob",
            at=self.now,
            handed_over=view.handed_over(),
            units=(some,),
        )
        self.command(order_id, request)

    def move(self, order_id: str, country: str) -> None:
        """The customer lives somewhere else."""
        view = self.views[order_id]
        change = orders.ChangeShippingAddress(
            person=ada(country), country=country, by="ann", at=self.now, handed_over=view.handed_over()
        )
        self.command(order_id, change)

    def pay_otherwise(self, order_id: str) -> None:
        token = f"tok{self.chance.random()}"
        self.command(order_id, orders.ChangePaymentToken(token=token, by="ann", at=self.now))

    def collect(self, order_id: str, how: payments.Settlement | None) -> None:
        """Something was sent and is not paid: ask the gateway again, or do not."""
        view, by = self.views[order_id], {"by": "ann", "note": "", "now": self.now}
        try:
            changes = unpaid_parcels.ask_again(view, **by) if how is None else unpaid_parcels.settle(view, how, **by)
        except CommandRefused:
            return
        self._append(order_id, steps.StepResult(changes=changes))

    def refund(self, order_id: str, **what: object) -> None:
        """The customer gets money back."""
        try:
            changes = refunds.promise(self.views[order_id], reason="goodwill", by="ann", note="", now=self.now, **what)
        except CommandRefused:
            return
        self._append(order_id, steps.StepResult(changes=changes))

    def bounce(self, order_id: str, reference: str) -> None:
        """The account is closed; the money comes back to us."""
        bounced = payments.RecordBounced(reference=reference, code="closed_account", at=self.now)
        changes = on_payment(self.views[order_id], bounced)
        if changes[0][1]:
            self.world.sql("DELETE FROM refunds WHERE reference = ?", reference)
        self._append(order_id, steps.StepResult(changes=changes))

    def report(self, order_id: str, number: int, what: Callable[..., steps.Changes], **said: object) -> None:
        """The warehouse, or a person who is it, tells what became of a parcel."""
        view = self.views[order_id]
        streams = {stream for stream in self.log if stream.startswith("stock-")}
        try:
            changes = what(view, number, context=self._context(streams), by="joe", **said)
        except CommandRefused:
            return
        self._append(order_id, steps.StepResult(changes=changes))

    def lose(self, stream: str, quantity: int) -> None:
        """Goods are gone, whoever they were promised to."""
        loss = stocks.Adjust(quantity=-quantity, reason="fire", by="eve", at=self.now)
        stock = self.stock(stream)
        spared = {one for one in stock.allocations if stock_losses.is_spared(*self._parcel(one))}
        try:
            losers = stock_losses.losers(stock, loss, spared)
        except CommandRefused:
            return
        context = self._context({stream})
        for fulfillment_id, fewer in losers.items():
            view, number = self._parcel(fulfillment_id)
            sku = stream.rpartition("+")[2]
            changes = stock_losses.short_pick(view, number, sku, fewer, loss, context)
            self._append(view.order_id, steps.StepResult(changes=changes))
        self.log[stream].extend(stocks.decide(loss, context.stock[stream]))

    def _parcel(self, fulfillment_id: str) -> tuple[OrderView, int]:
        order_id, _, number = fulfillment_id.rpartition("+")
        return self.views[order_id], int(number)

    def on_stock(self, stream: str, command: stocks.StockCommand) -> None:
        """Goods arrive, or are counted; whoever waits for them is woken."""
        try:
            events = stocks.decide(command, self.stock(stream))
        except CommandRefused:
            return
        self.log[stream].extend(events)
        for order_id in self.stock(stream).fillable():
            for key in self.due(order_id):
                self.later.pop(key, None)

    # --- time ---

    def work(self, steps_: int) -> None:
        """So many random pieces of work: begun, answered, lost, or left behind by a kill."""
        for _ in range(steps_):
            under_way, due = sorted(self.calls, key=str), self.all_due()
            if under_way and (not due or self.chance.random() < 0.6):
                self.conclude(self.chance.choice(under_way), lost=self.world.moody and self.chance.random() < 0.1)
            elif due:
                self.begin(self.chance.choice(due))
            else:
                return
            self.check()

    def wait(self, hours: int) -> None:
        """Time passes. No call takes hours: those under way are lost, or rather their workers are."""
        if hours > 1:
            self.kill()
        self.now += timedelta(hours=hours)

    def settle(self) -> None:
        """Work until there is none, following the parcels; a pipeline that does not come to rest is broken."""
        for _ in range(2000):
            if not self.calls and not self.all_due():
                if not self._pass_time():
                    return
                continue
            self.work(1)
        raise AssertionError(f"no end in sight: {[str(key) for key in self.all_due()]}")

    def _pass_time(self) -> bool:
        """Move on to the next delivery or decision; waiting for goods and people is not waited for.

        What may not leave yet looks every second whether its money has come, so the money is waited for first.
        """
        steps_ = WITH_INTENT | {Step.DELIVER} | ({Step.SHIP} if self.policy.sender == "service" else set())
        answers = [(key.step, at) for key, at in self.later.items() if key.step in steps_ and at > self.now]
        if answers:
            others = [at for step, at in answers if step not in {Step.HAND_OVER, Step.PICK}]
            self.now = min(others or [at for _, at in answers])
        return bool(answers)

    def check(self) -> None:
        """Every law, on everything."""
        for order_id, view in self.views.items():
            check_order(view, self.log)
            if not view.order.to_plan():
                assert RunKey(order_id, Step.RISK) not in {want.key for want in self.wants(order_id)}
            assert not is_stuck(view, self.policy) or view.process.discarded, (
                f"{order_id} is open and nothing will move it"
            )
            assert self.wants(order_id) == react(refold(order_id, self.log), self.policy), (
                "wants are not a function of the events"
            )
        check_stock(self.log, self.views)


def refold(order_id: str, log: dict[str, list[object]]) -> OrderView:
    """The view of an order, from all of its events."""
    view = OrderView(order_id=order_id)
    named = [processes.order_stream, processes.payment_stream, processes.process_stream]
    for stream in [name(order_id) for name in named]:
        view = processes.extend(view, stream, log.get(stream, []))  # type: ignore[arg-type]
    for stream in sorted(log):
        if stream.startswith(f"fulfillment-{order_id}+"):
            view = processes.extend(view, stream, log[stream])  # type: ignore[arg-type]
    return view


def open_key(view: OrderView, key: RunKey) -> str:
    """The idempotency key of the operation of a run."""
    parcel = view.fulfillments.get(key.part)
    if parcel and parcel.open == key.step:
        return parcel.open_key
    return view.payment.open.key if view.payment.open else ""


def reference_of(answer: object) -> str:
    """What the other side calls its act."""
    names = ("reference", "tracking", "scan_id")
    return next((getattr(answer, name) for name in names if hasattr(answer, name)), "")
