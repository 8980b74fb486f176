"""Intake: from submissions to accepted orders. An order is accepted when its first event is committed, and not before.

Accepting is idempotent by the order's key. Whoever got no answer submits again: the same content under the same key is told to be
known already, other content is refused, and there is one order either way. So no outcome here is ever dangerous to repeat, and a
`StoreUnavailable` may simply be tried again by the caller.

After the commit the first step is announced to the workers. A broker that is away costs nothing but time: the relay announces what
was not, so its errors are logged and it is left alone for a while.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from time import monotonic

import structlog
from msgspec.structs import replace

from orderwright.application.ports.encryption import KeyStore
from orderwright.application.ports.store import NO_STREAM, AppendRequest, EventStore, Meta
from orderwright.application.submission import FieldError, OrderSubmission, content_hash, to_placed, who
from orderwright.application.support.failpoints import reach
from orderwright.domain import keys
from orderwright.domain import order as orders
from orderwright.domain.errors import CommandRefused, IntakeClosed, Poison, StoreUnavailable
from orderwright.domain.order import Order, OrderPlaced, PlaceOrder
from orderwright.domain.process import OrderView, Policy, order_stream, react
from orderwright.domain.process.runs import Step
from orderwright.domain.values import Money

log = structlog.get_logger()

Announce = Callable[[Sequence[tuple[Step, str]]], None]

QUIET_S = 5.0
KEY_TRUST_S = 5.0
"""So long after a key was given out nothing is sealed with it any more: whoever destroys one waits for that."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Accepted:
    """The order is new and stored."""

    order_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class AlreadyKnown:
    """The very same order was accepted before."""

    order_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Refused:
    """Nothing was stored. `is_known`: the key belongs to an order that was accepted with other content."""

    order_id: str | None
    errors: tuple[FieldError, ...]
    is_known: bool = False


Outcome = Accepted | AlreadyKnown | Refused


class Intake:
    """May be shared between threads. Without a `safe` nothing is sealed: for trials that hold no real people.

    `insist_on_payable` raises `CommandRefused` if the payment service can never take this amount by this token. `before_storing` is called when a
    batch is ready to be stored, and may wait.
    """

    def __init__(  # noqa: PLR0913 - most can be left out
        self,
        store: EventStore,
        announce: Announce,
        policy: Policy | None = None,
        *,
        safe: KeyStore | None = None,
        actor: str = "intake",
        clock: Callable[[], float] = monotonic,
        is_open: Callable[[], bool] = lambda: True,
        insist_on_payable: Callable[[Money, str], object] = lambda _amount, _token: None,
        before_storing: Callable[[], object] = lambda: None,
    ) -> None:
        self._store = store
        self._is_open = is_open
        self._insist_on_payable = insist_on_payable
        self._before_storing = before_storing
        self._announce = announce
        self._policy = policy or Policy()
        self._safe = safe
        self._actor = actor
        self._clock = clock
        self._quiet_until = float("-inf")

    def accept(self, batch: Sequence[OrderSubmission]) -> list[Outcome]:
        """One outcome a submission, in their order. Raises `StoreUnavailable` and `IntakeClosed`; then submitting again is safe."""
        if not self._is_open():
            raise IntakeClosed
        try:
            return self._accept(batch)
        except (CommandRefused, Poison) as error:
            if len(batch) > 1:
                return [outcome for one in batch for outcome in self.accept([one])]
            return [_refused_alone(batch[0], error)]

    def _accept(self, batch: Sequence[OrderSubmission]) -> list[Outcome]:
        for order in batch:
            self._look_at_payment(order)
        began = self._clock()
        asked = self._sealed(batch)
        firsts: dict[str, OrderPlaced] = {}
        for placed in asked:
            firsts.setdefault(placed.order_id, placed)
        fresh = self._append(list(firsts.values()), began)
        known = self._stored([order_id for order_id in firsts if order_id not in fresh]) | fresh
        return [
            self._outcome(order, placed, known[placed.order_id], fresh)
            for order, placed in zip(batch, asked, strict=True)
        ]

    def _look_at_payment(self, order: OrderSubmission) -> None:
        """Whoever submits again what was accepted before is told so, whatever the payment service takes by now."""
        due = order.total - sum([part.amount for part in order.settled])
        if order.payment is None or not due:
            return
        try:
            self._insist_on_payable(Money(amount=due, currency=order.currency), order.payment.token)
        except CommandRefused:
            if not self._store.read({order_stream(keys.encode_id(order.order_id)): NO_STREAM}):
                raise

    def _sealed(self, batch: Sequence[OrderSubmission]) -> list[OrderPlaced]:
        """Their events, sealed with keys that are stored already."""
        now = self._store.now()
        people = [None] * len(batch) if self._safe is None else self._safe.keys_of([who(order) for order in batch])
        letters = self._policy.letters
        return [to_placed(order, now, key, letters) for order, key in zip(batch, people, strict=True)]

    def _append(self, placed: Sequence[OrderPlaced], began: float) -> dict[str, Order]:
        """Those orders of the batch that were new. Their keys were asked for when it `began`."""
        units = [self._unit(one) for one in placed]
        self._before_storing()
        if self._clock() - began > KEY_TRUST_S:
            raise StoreUnavailable("the keys of these orders are too old to be used; try again")
        reach("before_accept")
        verdicts = self._store.append(units)
        reach("after_accept_before_announce")
        new = [
            pair
            for pair, verdict in zip(zip(placed, units, strict=True), verdicts, strict=True)
            if verdict.outcome == "appended"
        ]
        self._wake([(want.key.step, one.order_id) for one, unit in new for want in unit.wanted if want.due is None])
        return {one.order_id: Order(placed=one, holds={}) for one, _ in new}

    def _unit(self, placed: OrderPlaced) -> AppendRequest:
        stream = order_stream(placed.order_id)
        events = orders.decide(PlaceOrder(placed=placed), orders.DECIDER.initial)
        view = OrderView(
            order_id=placed.order_id, order=orders.DECIDER.fold(events), versions={stream: NO_STREAM + len(events)}
        )
        command = f"place:{placed.order_id}"
        return AppendRequest(
            lock=placed.order_id,
            expected={stream: NO_STREAM},
            events=[(stream, event) for event in events],
            meta=Meta(command_id=command, causation_id=command, correlation_id=placed.order_id, actor=self._actor),
            wanted=tuple(react(view, self._policy)),
        )

    def _stored(self, order_ids: Sequence[str]) -> dict[str, Order]:
        """The orders that were accepted before."""
        if not order_ids:
            return {}
        found = dict.fromkeys(order_ids, orders.DECIDER.initial)
        for recorded in self._store.read({order_stream(order_id): NO_STREAM for order_id in order_ids}):
            order_id = recorded.stream.removeprefix("order-")
            found[order_id] = orders.DECIDER.evolve(found[order_id], recorded.event)
        if any(order.placed is None for order in found.values()):
            raise StoreUnavailable("an order was neither appended nor found; try again")
        return found

    def _outcome(
        self, order: OrderSubmission, placed: OrderPlaced, known: Order, fresh: Mapping[str, Order]
    ) -> Outcome:
        order_id = keys.decode_id(placed.order_id)
        if placed.order_id in fresh and known.placed is placed:
            return Accepted(order_id=order_id)
        former = known.placed.person if known.placed else placed.person
        if former.owner != placed.person.owner:
            hashed = self._hashed_for(former.owner, order)
            if hashed is None:
                return AlreadyKnown(order_id=order_id)
            placed = replace(placed, content_hash=hashed)
        try:
            orders.decide(PlaceOrder(placed=placed), known)
        except CommandRefused as refusal:
            return _refused(order_id, refusal, is_known=True)
        return AlreadyKnown(order_id=order_id)

    def _hashed_for(self, owner: str, order: OrderSubmission) -> str | None:
        """What the stored hash would be if the order is the same. None: its key was destroyed, so nobody can say what it was, only that it was."""
        if not owner or self._safe is None:
            return content_hash(order)
        key = self._safe.key(owner)
        return None if key is None else key.digest(content_hash(order))

    def _wake(self, steps: Sequence[tuple[Step, str]]) -> None:
        if not steps or self._clock() < self._quiet_until:
            return
        try:
            self._announce(steps)
        except Exception as error:  # noqa: BLE001 - the orders are accepted, whatever the broker says
            self._quiet_until = self._clock() + QUIET_S
            log.warning("orders accepted but not announced; the relay will", orders=len(steps), reason=str(error))


def _refused(order_id: str, refusal: CommandRefused, *, is_known: bool = False) -> Refused:
    error = FieldError(field=refusal.field or "order", reason=refusal.reason)
    return Refused(order_id=order_id, errors=(error,), is_known=is_known)


def _refused_alone(order: OrderSubmission, error: CommandRefused | Poison) -> Refused:
    """What the schema let through and the domain or the store did not."""
    if isinstance(error, CommandRefused):
        return _refused(order.order_id, error)
    log.warning("an order cannot be stored", order_id=keys.encode_id(order.order_id), reason=type(error).__name__)
    reason = "cannot be stored, or not compared with what is stored under its key"
    return Refused(order_id=order.order_id, errors=(FieldError(field="order", reason=reason),))
