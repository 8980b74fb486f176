"""Choose the cheapest EasyPost shipping rate that meets the order's service level, such as standard or express."""

from collections.abc import Sequence

from orderwright.domain.outside import LABEL_UNAVAILABLE, Refused
from orderwright.infrastructure.gateways.easypost.client import flatten
from orderwright.infrastructure.gateways.easypost.objects import Rate, Shipment

EXPRESS_DAYS = 2


def choose_rate(shipment: Shipment, level: str, allowed: Sequence[str]) -> Rate | Refused:
    """Return the cheapest eligible rate. Each entry of `allowed` is `Carrier` or `Carrier:Service`.

    An express rate must arrive within `EXPRESS_DAYS`, unless `allowed` names its service.
    """
    names = {name.casefold() for name in allowed}

    def is_eligible(rate: Rate) -> bool:
        fast_enough = level != "express" or (rate.delivery_days is not None and rate.delivery_days <= EXPRESS_DAYS)
        return rate.name.casefold() in names or (fast_enough and (not names or rate.carrier.casefold() in names))

    rates = list(filter(is_eligible, shipment.rates))
    if not rates:
        offered = ", ".join(sorted({rate.name for rate in shipment.rates})) or "none"
        reasons = "".join(f"; {flatten([message.carrier, message.message])}" for message in shipment.messages[:3])
        return Refused(code=f"{LABEL_UNAVAILABLE}no {level} rate; offered: {offered}{reasons}")
    if len({rate.currency for rate in rates}) > 1:
        return Refused(code=f"{LABEL_UNAVAILABLE}the rates have different currencies; set easypost_{level}_rates")
    return min(rates, key=lambda rate: (rate.cost.amount, rate.name))
