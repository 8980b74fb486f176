"""Format an external service's responses and errors as text for the report of `orderwright services check`."""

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


def describe(outcome: object) -> str:
    """Describe a response, an exception or any other value in one line."""
    if outcome is None:
        return "unknown idempotency key"
    if isinstance(outcome, BaseException):
        return f"{type(outcome).__name__}: {outcome}"
    if isinstance(outcome, str) or not isinstance(outcome, Struct):
        return str(outcome)
    fields = {name: value for name, value in structs.asdict(outcome).items() if value not in ("", (), False, None)}
    result = RESULTS.get(type(outcome)) or fields.pop("status", type(outcome).__name__)
    return f"{result} ({', '.join(f'{name} {_format_value(value)}' for name, value in fields.items())})"


def _format_value(value: object) -> str:
    match value:
        case Money():
            return f"{value.amount} {value.currency}"
        case datetime():
            return value.isoformat(timespec="seconds")
        case timedelta():
            return f"{value.total_seconds():g} s"
        case tuple():
            return " and ".join(map(_format_value, value))
        case Units():
            return f"{value.quantity} x {value.sku}"
        case _:
            return str(value)
