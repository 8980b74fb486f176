"""Answers and errors in the words of whoever has made the service: the `result` of our protocol, and its fields."""

from datetime import datetime, timedelta

from msgspec import Struct, structs

from orderwright.domain import outside
from orderwright.domain.values import Money, Units

RESULTS: dict[type[Struct], str] = {
    outside.RiskVerdict: "assessed",
    outside.PaymentAuthorized: "authorized",
    outside.PaymentDeclined: "declined",
    outside.PaymentCaptured: "captured",
    outside.PaymentVoided: "voided",
    outside.PaymentRefunded: "refunded",
    outside.LabelBought: "bought",
    outside.LabelRefunded: "refunded",
    outside.ParcelAccepted: "accepted",
    outside.PickAccepted: "accepted",
    outside.PickShort: "short",
    outside.PickStoodDown: "stood_down",
    outside.CustomerNotified: "sent",
    outside.Refused: "refused",
    outside.Pending: "pending",
}


def told(what: object) -> str:
    """One line, whatever came."""
    if what is None:
        return "nothing is known of the key"
    if isinstance(what, BaseException):
        return f"{type(what).__name__}: {what}"
    if isinstance(what, str) or not isinstance(what, Struct):
        return str(what)
    fields = {name: value for name, value in structs.asdict(what).items() if value not in ("", (), False)}
    result = RESULTS.get(type(what)) or fields.pop("status", type(what).__name__)
    return f"{result} ({', '.join(f'{name} {_value(value)}' for name, value in fields.items())})"


def _value(value: object) -> str:
    match value:
        case Money():
            return f"{value.amount} {value.currency}"
        case datetime():
            return value.isoformat(timespec="seconds")
        case timedelta():
            return f"{value.total_seconds():g} s"
        case tuple():
            return " and ".join(map(_value, value))
        case Units():
            return f"{value.quantity} x {value.sku}"
        case _:
            return str(value)
