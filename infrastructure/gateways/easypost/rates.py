"""Decide which EasyPost shipping rates may be bought for a parcel, and whether to wait for more rates."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from orderwright.domain.outside import LABEL_UNAVAILABLE, BuyLabel, Pending, Refused
from orderwright.domain.outside_text import ExplainedRefusal, quote
from orderwright.domain.values import Money, format_money
from orderwright.infrastructure.gateways.easypost.client import flatten
from orderwright.infrastructure.gateways.easypost.objects import Rate, Shipment

EXPRESS_DAYS = 2
CHEAPER_RATE_WAIT = timedelta(minutes=5)
"""The longest wait for a failed carrier if another carrier's rate is acceptable."""
DEFAULT_PRICE_LIMITS = dict.fromkeys(("USD", "EUR", "GBP", "CHF"), 10_000) | dict.fromkeys(
    ("CAD", "AUD", "NZD"), 15_000
)
_MIN_RERATE_DELAY = timedelta(seconds=10)
# EasyPost gives outages and permanent causes the same type, `rate_error`. Any other text is treated as an outage.
_PERMANENT_ERROR = re.compile(r"not (support|permit|allow)|unsupported|must be|is required", re.IGNORECASE)


@dataclass(frozen=True, slots=True, kw_only=True)
class RateRules:
    """The shop's rules. `allowed` lists `Carrier` or `Carrier:Service` entries by service level."""

    allowed: Mapping[str, Sequence[str]]
    max_price: int | None
    max_wait: timedelta

    def choose(self, shipment: Shipment, request: BuyLabel, now: datetime) -> list[Rate] | Refused | Pending:
        """Return each carrier's cheapest acceptable rate, cheapest first, or `Pending` to wait for a failed carrier."""
        entries = [request.chosen_service] if request.chosen_service else self.allowed.get(request.service, ())
        names = [name.casefold() for name in entries]
        result = self._acceptable(shipment, request, names)
        wait = self.max_wait if isinstance(result, Refused) else min(self.max_wait, CHEAPER_RATE_WAIT)
        age = max(now - shipment.created_at, timedelta(0))
        if age < wait and _has_failed_carrier(shipment, names):
            return Pending(reference=shipment.id, after=max(age / 5, _MIN_RERATE_DELAY))
        return result

    def _acceptable(self, shipment: Shipment, request: BuyLabel, names: list[str]) -> list[Rate] | Refused:
        def position(rate: Rate) -> int:
            return names.index(rate.name.casefold()) if rate.name.casefold() in names else len(names)

        eligible = [rate for rate in shipment.rates if _is_eligible(rate, request.service, names)]
        rates = sorted(eligible, key=lambda rate: (rate.cost.amount, position(rate), rate.name))
        if not rates:
            wanted = f"rate for {request.chosen_service}" if request.chosen_service else f"{request.service} rate"
            offered = {rate.name + (" (no price)" if rate.is_nominal else "") for rate in shipment.rates}
            return _refused(f"no {wanted}; offered: {', '.join(sorted(offered)) or 'none'}", shipment)
        if len({rate.currency for rate in rates}) > 1:
            return _refused(f"the rates have different currencies; set easypost_{request.service}_rates", shipment)
        limit, cheapest = self._price_limit(request, rates[0].currency), rates[0]
        if limit and cheapest.cost.amount > limit.amount:
            price = f"{cheapest.name} costs {format_money(cheapest.cost)}, above the limit of {format_money(limit)}"
            return _refused(f"{price}; choose a service for the parcel or set easypost_max_price", shipment)
        by_carrier: dict[str, Rate] = {}
        for rate in rates:
            if not limit or rate.cost.amount <= limit.amount:
                by_carrier.setdefault(rate.carrier, rate)
        return list(by_carrier.values())

    def _price_limit(self, request: BuyLabel, currency: str) -> Money | None:
        """Return the highest price. By default, goods that are worth more than the currency's limit raise it."""
        if request.chosen_service:
            return None
        if self.max_price:
            return Money(amount=self.max_price, currency=currency)
        if currency not in DEFAULT_PRICE_LIMITS:
            return None
        goods = sum(item.value.amount for item in request.items if item.value.currency == currency)
        return Money(amount=max(DEFAULT_PRICE_LIMITS[currency], goods), currency=currency)


def _is_eligible(rate: Rate, level: str, names: Sequence[str]) -> bool:
    """Unless its service is named, a rate needs a real price, and an express rate must arrive in `EXPRESS_DAYS`."""
    if rate.name.casefold() in names:
        return True
    fast_enough = level != "express" or (rate.delivery_days is not None and rate.delivery_days <= EXPRESS_DAYS)
    return fast_enough and not rate.is_nominal and (not names or rate.carrier.casefold() in names)


def _has_failed_carrier(shipment: Shipment, names: Sequence[str]) -> bool:
    """Return whether an allowed carrier offered no rate because of an error that may be temporary."""
    failed = {
        (message.carrier or "").casefold()
        for message in shipment.messages
        if not _PERMANENT_ERROR.search(flatten(message.message))
    } - {rate.carrier.casefold() for rate in shipment.rates}
    return bool(failed & {name.partition(":")[0] for name in names} if names else failed)


def _refused(reason: str, shipment: Shipment) -> Refused:
    errors = "; ".join(flatten([message.carrier, message.message]) for message in shipment.messages[:3])
    return ExplainedRefusal(code=LABEL_UNAVAILABLE + reason + (f"; {quote(errors)}" if errors else ""))
