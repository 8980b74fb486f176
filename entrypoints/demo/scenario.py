"""The demo scenario: which stock arrives, how the fake services behave, and what the simulated users do.

An order's ID or its position in the order list determines what the simulated users do with that order. Every demo run
therefore performs the same actions, although their timing varies.
"""

import json
from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any
from zlib import crc32

AMERICAS = ("AR", "BR", "CA", "MX", "US", "VE")
EUROPE = ("AT", "BE", "CH", "DE", "DK", "ES", "FI", "FR", "GB", "IE", "IT", "NO", "PL", "PT", "SE")
ROTTERDAM, SEATTLE = "ROTTERDAM", "SEATTLE"
WAREHOUSES: Mapping[str, tuple[str, ...]] = {ROTTERDAM: EUROPE, SEATTLE: AMERICAS}

BUNDLES: Mapping[str, Mapping[str, int]] = {"NW-19": {"BISCUIT-TIN": 1, "BISCUIT-PACK": 2}}
"""The demo sells one Northwind product as a bundle. Its components are not part of the Northwind data."""

BROKER_ORDERS = 30
"""The first orders go through the broker. Nobody edits or cancels them, because they may still be in its queue."""
FAILING_ORDER = BROKER_ORDERS
"""The index of the order whose risk check becomes a dead letter."""
FIRST_SHARE = 0.7
SECOND_SHARE = 0.4
CANCEL_EVERY = 97
EDIT_EVERY = 37
EDITS = ("edited at the same price", "edited to a lower total", "edited to a higher total")
EDIT_SKU = "GIFT-BOX"
"""The product that edits add. No order contains it, because a worker refuses an edit whose stock another order takes."""
EDIT_STOCK = 1_000
PAYMENTS = ("card", "checkout", "marketplace", "checkout", "card", "checkout", "gift card")
AFTER_SALES_EVERY = 41
AFTER_SALES = ("refunded", "returned", "returned", "exchanged", "reshipped")

# Shortened timers, so that waits of days take seconds.
SETTINGS: Mapping[str, Any] = {
    "payment_update_timeout_s": 6.0,
    "backorder_recheck_s": 2.0,
    "call_deadline_s": 3.0,
    "backoff_s": 0.2,
    "backoff_cap_s": 2.0,
    "attempts": 20,
    "retries": "risk:attempts=8,backoff_cap_s=0.2;payment:backoff_cap_s=2",
    "retry_share": 1.0,
    "breaker_open_s": 0.5,
    "breaker_open_cap_s": 2.0,
    "breaker_release_floor": 500.0,
    "visibility_timeout_s": 10,
    "sweep_s": 1.0,
    "grace_s": 10.0,
    "one_capture": True,
    "log_format": "json",
}

BEHAVIOUR = json.dumps(
    {
        "sample_labels": False,
        "drop_offs": False,
        "prepaid_share": 0.6,
        "review_share": 0.03,
        "reject_share": 0.012,
        "hard_decline_share": 0.015,
        "soft_decline_share": 0.04,
        "refused_label_share": 0.004,
        "transit_ms": 500,
        "transit_jitter_ms": 2_000,
        "label_currency": "USD",
        "one_capture": True,
        "pick_ms": 100,
        "pick_jitter_ms": 400,
        "short_share": 0.01,
        "latency": {"fixed_ms": 5, "jitter_ms": 20},
        "faults": {"error_before": 0.01, "error_after": 0.005, "drop_before": 0.005, "drop_after": 0.01},
    }
)

Delivery = Mapping[tuple[str, str], int]


def settings_file(data_dir: str) -> str:
    """Return the demo's settings as TOML."""
    lines = [
        f"data_dir = {json.dumps(data_dir)}",
        *(f"{name} = {json.dumps(value)}" for name, value in SETTINGS.items()),
    ]
    for warehouse, countries in WAREHOUSES.items():
        lines += ["", "[[warehouses]]", f'id = "{warehouse}"', f"countries = {json.dumps(countries)}"]
    return "\n".join(lines) + "\n"


def first_delivery(orders: Iterable[Mapping[str, Any]]) -> Delivery:
    """Return the initial stock, which is deliberately too small so that later orders are backordered."""
    for_edits = {(warehouse, EDIT_SKU): EDIT_STOCK for warehouse in WAREHOUSES}
    return {**_share_of_demand(orders, FIRST_SHARE), **for_edits}


def second_delivery(orders: Iterable[Mapping[str, Any]]) -> Delivery:
    """Return a delivery that covers the remaining demand."""
    return _share_of_demand(orders, SECOND_SHARE)


def payment(index: int) -> str:
    """Return how this order is paid: one of `PAYMENTS`. The simulator draws its checkout payments by itself."""
    needs_card = edit_action(index) == "edited to a higher total"
    return "card" if needs_card else PAYMENTS[index % len(PAYMENTS)]


def customer_cancels(index: int) -> bool:
    """Return whether the customer cancels this order right after submitting it."""
    return index % CANCEL_EVERY == CANCEL_EVERY - 1


def edit_action(index: int) -> str | None:
    """Return how staff edit this order right after its submission: one of `EDITS`, or not at all."""
    case, position = divmod(index, EDIT_EVERY)
    return EDITS[case % len(EDITS)] if position == EDIT_EVERY - 1 else None


def after_sales_action(index: int) -> str | None:
    """Return what happens to this order after its delivery: one of `AFTER_SALES`, or nothing."""
    case, position = divmod(index, AFTER_SALES_EVERY)
    return AFTER_SALES[case % len(AFTER_SALES)] if position == AFTER_SALES_EVERY - 1 else None


def hold_action(order_id: str, hold: str) -> str:
    """Return the operator's action on a held order: `release`, `cancel`, or `wait` until the hold expires."""
    percentile = crc32(f"{hold} {order_id}".encode()) % 100
    match hold:
        case "HIGH_RISK_OF_FRAUD":
            return "release" if percentile < 70 else "cancel"
        case "AWAITING_PAYMENT":
            return "release" if percentile < 75 else "wait"
        case "INCORRECT_ADDRESS":
            return "cancel"
        case _:
            return "release"


def _share_of_demand(orders: Iterable[Mapping[str, Any]], share: float) -> Delivery:
    demand: Counter[tuple[str, str]] = Counter()
    for order in orders:
        warehouse = SEATTLE if order["ship_to"]["country"] in AMERICAS else ROTTERDAM
        for line in order["lines"]:
            for sku, quantity in BUNDLES.get(line["sku"], {line["sku"]: 1}).items():
                demand[warehouse, sku] += quantity * line["quantity"]
    return {key: max(1, round(units * share)) for key, units in sorted(demand.items())}
