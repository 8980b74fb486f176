"""Timeouts and business settings for order processing."""

from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime, time, timedelta, tzinfo
from math import ceil

from msgspec import Struct

from orderwright.domain.fulfillment import Sender
from orderwright.domain.order.events import OptionalEmail
from orderwright.domain.order.holds import RuleHold
from orderwright.domain.order.state import Order
from orderwright.domain.process.core.warehouse_selection import Warehouse, WarehouseSetup


class ReturnWindow(Struct, frozen=True, kw_only=True):
    """The calendar days after its delivery, in the shop's time zone, in which a parcel's goods can be returned."""

    days: int = 30
    zone: tzinfo = UTC

    def end(self, delivered_at: datetime) -> datetime:
        """Return the last moment of the last day. A window of 0 days ends with the delivery."""
        if not self.days:
            return delivered_at
        next_day = delivered_at.astimezone(self.zone).date() + timedelta(days=self.days + 1)
        return datetime.combine(next_day, time.min, self.zone).astimezone(UTC) - timedelta.resolution


class Policy(Struct, frozen=True, kw_only=True):
    """Settings used by the process manager and the steps.

    - `backorder_recheck`, `backorder_wait`: how often a backorder looks for stock, and how long until it is cancelled.
    - `payment_answer`: how long the customer has to replace a declined payment, make a transfer or pay for an edit.
    - `consolidation_window`: how long a backordered order waits for its other SKUs after one SKU is restocked.
    - `reserve_paid_preorders`: a paid preorder reserves its stock from its order date.
    - `labels_are_duty_paid`: the carrier adapter buys duty-paid (DDP) labels for every destination.
    - `duty_paid_countries`: the destinations for which it buys them otherwise.
    - `label_keys_expire`: whether `key_window` also applies to label purchases.
    - `key_window`: how long services retain an idempotency key. After 90% of it, only status lookups are sent; the rest
      is a margin for latency and clock skew.
    - `authorization_life`: the assumed lifetime of an authorization that an operator confirmed manually.
    - `authorization_margin`: how long an authorization must remain valid at a handover.
    - `hold_rule`, `warehouse_rule`: the shop's business rules. Only steps call them, so a replay never does.
    - `has_custom_steps`: the risk assessment also asks which of the shop's custom steps apply.
    - `one_capture`: the gateway releases the remainder of an authorization on the first capture.
    - `amount_steps`: the smallest amount increment that the gateway accepts, by currency, where it is not 1.
    - `cancel_unpaid`: cancel what could not ship under a single-use authorization, instead of asking the customer to
      pay again.
    - `sender`: who dispatches new parcels, such as the carrier, a warehouse service or staff.
    - `warehouse_setups`: by ID, the warehouses that name their own service or whose stock Orderwright does not count.
    - `sender_countries`: by warehouse ID, the country of the sender on its labels.
    - `letters`: the optional customer emails enabled for new orders.
    - `amount_emails`: customers get an email when the amount to pay changes.
    - `pick_within`: the time a warehouse has to ship a parcel.
    - `unheard_of`: how long after its shipment an untracked parcel without cash to collect counts as delivered.
    - `return_window`: how long after its delivery a parcel's goods can be returned.
    - `paid_before`: prefixes of payment tokens that the checkout has already authorized or captured.
    - `reads_encrypted_tokens`: any other token may name such a payment too, which only a sync can tell.
    - `has_gateway`: false if the shop takes every payment itself.
    - `sync_payments`: the gateway can report a payment's current state.
    - `polls_payment_events`: workers also poll the gateway's events, which report every change of that state.
    - `zone`: the shop's time zone, which determines when a delivery is overdue and when a return window ends.
    """

    backorder_recheck: timedelta = timedelta(hours=1)
    backorder_wait: timedelta = timedelta(days=30)
    consolidation_window: timedelta = timedelta(0)
    reserve_paid_preorders: bool = False
    payment_answer: timedelta = timedelta(days=3)
    key_window: timedelta = timedelta(hours=24)
    label_keys_expire: bool = True
    labels_are_duty_paid: bool = False
    duty_paid_countries: tuple[str, ...] = ()
    authorization_life: timedelta = timedelta(days=7)
    authorization_margin: timedelta = timedelta(hours=1)
    hold_rule: Callable[[Order], Sequence[RuleHold]] | None = None
    warehouse_rule: Callable[[Order, Sequence[Warehouse]], list[Warehouse]] | None = None
    has_custom_steps: bool = False
    one_capture: bool = False
    amount_steps: tuple[tuple[str, int], ...] = ()
    cancel_unpaid: bool = False
    sender: Sender = "carrier"
    warehouse_setups: Mapping[str, WarehouseSetup] = {}
    sender_countries: Mapping[str, str] = {}
    letters: tuple[OptionalEmail, ...] = ()
    amount_emails: bool = True
    pick_within: timedelta = timedelta(days=2)
    unheard_of: timedelta = timedelta(days=14)
    return_window: timedelta = timedelta(days=30)
    paid_before: tuple[str, ...] = ()
    reads_encrypted_tokens: bool = False
    has_gateway: bool = True
    sync_payments: bool = False
    polls_payment_events: bool = False
    zone: tzinfo = UTC

    def setup_of(self, warehouse: str) -> WarehouseSetup:
        """Return how the warehouse ships new parcels."""
        return self.warehouse_setups.get(warehouse) or WarehouseSetup(sender=self.sender)

    def calendar_return_window(self) -> ReturnWindow:
        """Return `return_window` as whole days in the shop's time zone."""
        return ReturnWindow(days=ceil(self.return_window / timedelta(days=1)), zone=self.zone)

    def senders(self) -> set[Sender]:
        """Return every way in which new parcels can be dispatched."""
        return {self.sender, *(setup.sender for setup in self.warehouse_setups.values())}

    def may_act_for(self, since: datetime, now: datetime) -> timedelta:
        """Return how much longer a request whose key was first used at or after `since` can be safely resent.

        A result of zero or less means that the idempotency key may have expired.
        """
        return self.key_window * 0.9 - (now - since)
