"""Plain words for what the program has names for, in commands and on pages."""

from collections.abc import Mapping

STEPS: Mapping[str, str] = {
    "risk": "judge the risk",
    "authorize": "reserve the money",
    "allocate": "plan which warehouse sends what",
    "label": "buy a label",
    "pick": "ask the warehouse to send a parcel",
    "ship": "ask whether the warehouse has sent a parcel",
    "stand_down": "take a parcel out of work",
    "hand_over": "give a parcel to the carrier",
    "capture": "take the money for a parcel",
    "deliver": "ask whether a parcel has arrived",
    "notify": "write to the customer",
    "cancel": "carry out the cancellation",
    "void": "give back the reserved money",
    "refund": "give money back",
    "refund_label": "get the price of a label back",
    "expire": "end a wait",
    "close": "close the order",
}
"""What a step does."""
SERVICES: Mapping[str, str] = {
    "risk": "the risk service",
    "payment": "the payment gateway",
    "carrier": "the carrier",
    "warehouse": "the warehouse service",
    "mail": "the mail service",
}

_UNITS = (("d", 86_400), ("h", 3_600), ("min", 60), ("s", 1))


def format_duration(seconds: float | None) -> str:
    """A duration in its greatest unit and the next one: nobody counts the seconds of hours."""
    left = int(seconds or 0)
    for place, (unit, size) in enumerate(_UNITS):
        if left >= size:
            rest = [f"{left % size // smaller} {name}" for name, smaller in _UNITS[place + 1 : place + 2]]
            return " ".join([f"{left // size} {unit}", *[one for one in rest if not one.startswith("0 ")]])
    return "0 s"


def spaced(name: str) -> str:
    """A name of the program as people write it."""
    return name.replace("_", " ")
