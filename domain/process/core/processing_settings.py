"""Timeouts and business settings for order processing."""

from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime, time, timedelta, tzinfo
from math import ceil

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.fulfillment import Sender
from orderwright.domain.order import OrderPlaced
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

    The last 10% of `key_window` is a margin for latency and clock skew.
    """

    backorder_recheck: timedelta = timedelta(hours=1)
    """How often a backorder looks for stock."""
    backorder_wait: timedelta = timedelta(days=30)
    """How long a backorder waits until it is cancelled."""
    consolidation_window: timedelta = timedelta(0)
    """How long a backordered order waits for its other SKUs after one SKU is restocked."""
    payment_answer: timedelta = timedelta(days=3)
    """How long the customer has to replace a declined payment, make a transfer or pay for an edit."""
    key_window: timedelta = timedelta(hours=24)
    """How long services retain an idempotency key. After 90% of it, workers send only status lookups."""
    label_keys_expire: bool = True
    """Whether `key_window` also applies to label purchases."""
    labels_are_duty_paid: bool = False
    """Whether the carrier adapter buys duty-paid (DDP) labels for every destination."""
    duty_paid_countries: tuple[str, ...] = ()
    """The destinations that get duty-paid labels even if `labels_are_duty_paid` is false."""
    labels_omit_cash: bool = False
    """Whether a carrier adapter buys the labels. Its request has no amount for cash on delivery."""
    authorization_life: timedelta = timedelta(days=7)
    """The assumed lifetime of an authorization with an unknown expiry, such as one that an operator confirmed."""
    authorization_margin: timedelta = timedelta(hours=1)
    """How long an authorization must remain valid at a handover."""
    hold_rule: Callable[[Order], Sequence[RuleHold]] | None = None
    """The shop's rule that selects an order's holds. Only steps call it, so a replay never does."""
    warehouse_rule: Callable[[Order, Sequence[Warehouse]], list[Warehouse]] | None = None
    """The shop's rule that selects an order's warehouses. Only steps call it, so a replay never does."""
    has_custom_steps: bool = False
    """Whether the risk assessment also asks which of the shop's custom steps apply."""
    one_capture: bool = False
    """Whether the gateway releases the remainder of an authorization on the first capture."""
    amount_steps: tuple[tuple[str, int], ...] = ()
    """The smallest amount increment that the gateway accepts, by currency, where it is not 1."""
    cancel_unpaid: bool = False
    """Whether to cancel what could not ship under a single-use authorization, instead of asking for a new payment."""
    sender: Sender = "carrier"
    """Who dispatches new parcels by default, such as the carrier, a warehouse service or staff."""
    warehouse_setups: Mapping[str, WarehouseSetup] = {}
    """The warehouses with a setup of their own, such as their own service or uncounted stock, by ID."""
    sender_countries: Mapping[str, str] = {}
    """The country of the sender on each warehouse's labels, by warehouse ID."""
    letters: tuple[OptionalEmail, ...] = ()
    """The optional customer emails that are enabled for new orders."""
    amount_emails: bool = True
    """Whether customers get an email when the amount to pay changes."""
    pick_within: timedelta = timedelta(days=2)
    """The time that a warehouse has to ship a parcel."""
    unheard_of: timedelta = timedelta(days=14)
    """How long after its shipment an untracked parcel without cash to collect counts as delivered."""
    return_window: timedelta = timedelta(days=30)
    """How long after its delivery a parcel's goods can be returned."""
    paid_before: tuple[str, ...] = ()
    """The prefixes of payment tokens that the checkout has already authorized or captured."""
    reads_encrypted_tokens: bool = False
    """Whether a token without a `paid_before` prefix may also name a checkout payment, which only a sync can tell."""
    has_gateway: bool = True
    """Whether a payment gateway is configured. Without one, the shop takes every payment itself."""
    storefront_repays: bool = False
    """Whether the storefront, instead of staff, repays what new orders come to owe outside the gateway."""
    sync_payments: bool = False
    """Whether the gateway can report a payment's current state."""
    polls_payment_events: bool = False
    """Whether workers also poll the gateway's events, which report every change of a payment's state."""
    zone: tzinfo = UTC
    """The shop's time zone, which determines when a delivery is overdue and when a return window ends."""

    def setup_of(self, warehouse: str) -> WarehouseSetup:
        """Return how the warehouse ships new parcels."""
        return self.warehouse_setups.get(warehouse) or WarehouseSetup(sender=self.sender)

    def setup_for(self, placed: OrderPlaced, warehouse: str) -> WarehouseSetup:
        """Return how the warehouse ships this order's new parcels. Staff buy the labels that must collect cash."""
        setup = self.setup_of(warehouse)
        is_label_left_to_staff = placed.cash_on_delivery and self.labels_omit_cash and setup.sender == "person"
        return replace(setup, buys_label=True) if is_label_left_to_staff else setup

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
