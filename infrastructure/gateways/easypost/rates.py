"""Decide which EasyPost shipping rates may be bought for a parcel, and whether to wait for more rates.

An acceptable rate is bought at once. Without one, the label waits only for a carrier that may still quote. EasyPost
bills more than three ratings per label, so a shipment is rated when it is created, early in the wait, and at its end.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from orderwright.domain.outside import LABEL_UNAVAILABLE, BuyLabel, Refused
from orderwright.domain.outside_text import ExplainedPending, ExplainedRefusal, is_code, quote
from orderwright.domain.values import Money, format_money
from orderwright.infrastructure.gateways.easypost.client import flatten
from orderwright.infrastructure.gateways.easypost.objects import CarrierMessage, Rate, Shipment

EXPRESS_DAYS = 2
DEFAULT_PRICE_LIMITS = {
    **dict.fromkeys(("USD", "EUR", "GBP", "CHF"), 10_000),
    **dict.fromkeys(("CAD", "AUD", "NZD"), 15_000),
    **dict.fromkeys(("SEK", "NOK", "DKK"), 100_000),
    "JPY": 15_000,
}
"""In minor units. In any other currency, the limit is the value of the goods."""
_FIRST_RERATE_SHARE = 1 / 12  # five minutes of the default wait
# EasyPost gives outages and permanent causes the same type, `rate_error`, so only the text distinguishes them.
_OUTAGE = re.compile(
    r"(not|n't) respond|no response|timed? ?out|temporar|try again (later|in)|server error|bad gateway"
    r"|too many requests|(service|system|server) (is )?(currently )?unavailable(?! (for|to|in|from|between) )",
    re.IGNORECASE,
)
_PERMANENT_ERROR = re.compile(
    r"not (support|permit|allow)|unsupported|only support|originating outside|(must|should) be|required|invalid",
    re.IGNORECASE,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class RateRules:
    """The shop's rules. `allowed` lists `Carrier` or `Carrier:Service` entries by service level."""

    allowed: Mapping[str, Sequence[str]]
    max_price: int | None
    max_wait: timedelta

    def choose(self, shipment: Shipment, request: BuyLabel, now: datetime) -> list[Rate] | Refused | ExplainedPending:
        """Return each carrier's cheapest acceptable rate, cheapest first. A wait lasts until the next rating."""
        names = self._names(request)
        result = self._acceptable(shipment, request, names)
        age = _age(shipment, now)
        awaited = _awaited(shipment, names)
        if isinstance(result, list) or not awaited or age >= self.max_wait:
            return result
        first_rerate = self.max_wait * _FIRST_RERATE_SHARE
        next_rerate = first_rerate if age < first_rerate else self.max_wait
        carriers = sorted({message.carrier for message in awaited if message.carrier and is_code(message.carrier)})
        reason = f"{LABEL_UNAVAILABLE}waiting for a rate from {', '.join(carriers) or 'a carrier'}"
        return ExplainedPending(
            reference=shipment.id, after=next_rerate - age, reason=f"{reason}; {quote(describe_messages(awaited))}"
        )

    def needs_rerate(self, shipment: Shipment, request: BuyLabel, now: datetime) -> bool:
        """Return whether to ask the carriers again. Acceptable rates are final, because a purchase may be running."""
        names = self._names(request)
        is_due = bool(self.max_wait) and _age(shipment, now) >= self.max_wait * _FIRST_RERATE_SHARE
        has_no_rate = isinstance(self._acceptable(shipment, request, names), Refused)
        return is_due and has_no_rate and bool(_awaited(shipment, names))

    def _names(self, request: BuyLabel) -> list[str]:
        entries = [request.chosen_service] if request.chosen_service else self.allowed.get(request.service, ())
        return [name.casefold() for name in entries]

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
        goods = sum(item.value.amount for item in request.items if item.value.currency == currency)
        limit = max(DEFAULT_PRICE_LIMITS.get(currency, 0), goods)
        return Money(amount=limit, currency=currency) if limit else None


def describe_messages(messages: Sequence[CarrierMessage]) -> str:
    """Return each carrier with its reason for offering no rate, in one line."""
    return "; ".join(f"{flatten(message.carrier) or 'EasyPost'}: {flatten(message.message)}" for message in messages)


def _age(shipment: Shipment, now: datetime) -> timedelta:
    return max(now - shipment.created_at, timedelta(0))


def _is_eligible(rate: Rate, level: str, names: Sequence[str]) -> bool:
    """Unless its service is named, a rate needs a real price, and an express rate must arrive in `EXPRESS_DAYS`."""
    if rate.name.casefold() in names:
        return True
    fast_enough = level != "express" or (rate.delivery_days is not None and rate.delivery_days <= EXPRESS_DAYS)
    return fast_enough and not rate.is_nominal and (not names or rate.carrier.casefold() in names)


def _awaited(shipment: Shipment, names: Sequence[str]) -> list[CarrierMessage]:
    """Return the messages of the allowed carriers that have no rate, but may offer one later.

    An ordinary account has carriers that never serve the route. A message of unknown meaning therefore counts only if
    the shop has named its carrier.
    """
    named = {name.partition(":")[0] for name in names}
    quoting = {rate.carrier.casefold() for rate in shipment.rates}
    awaited = []
    for message in shipment.messages:
        carrier = (message.carrier or "").casefold()
        if carrier in quoting or (named and carrier not in named):
            continue
        text = flatten(message.message)
        if _OUTAGE.search(text) or (named and not _PERMANENT_ERROR.search(text)):
            awaited.append(message)
    return awaited


def _refused(reason: str, shipment: Shipment) -> Refused:
    errors = describe_messages(shipment.messages)
    return ExplainedRefusal(code=LABEL_UNAVAILABLE + reason + (f"; {quote(errors)}" if errors else ""))
