"""Handle the dashboard form in which staff enter a parcel's weight, size and customs data for its shipping label."""

import re

from orderwright.application.shipping.commands import SetParcelDetails
from orderwright.domain.errors import CommandRefused
from orderwright.domain.shipping import CustomsEntry
from orderwright.entrypoints.web.dashboard.confirmation import confirm_command
from orderwright.entrypoints.web.dashboard.request_context import Redirect, RequestContext, ViewResult

_LENGTH = r"([0-9]{1,4}(?:\.[0-9]{1,2})?)"


def submit(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Save the entered values. If the order is on hold because they were missing, release the hold."""
    form = {name: text.strip() for name, text in context.request.form.items() if text.strip()}
    size = re.fullmatch(r"\s*[xX]\s*".join([_LENGTH] * 3), form.get("size_cm", ""))
    if "size_cm" in form and not size:
        raise CommandRefused(
            "enter the length, width and height in centimeters, such as 30 x 20 x 10.5", field="size_cm"
        )
    lines = {int(match[1]) for name in form if (match := re.fullmatch(r"(?:hs|origin|value)-([0-9]{1,9})", name))}
    command = SetParcelDetails(
        order_id,
        parcel=number,
        weight_g=_whole_number(form, "weight_g"),
        size_cm=(float(size[1]), float(size[2]), float(size[3])) if size else None,
        customs=[
            CustomsEntry(
                line=line,
                hs_code=form.get(f"hs-{line}", ""),
                origin_country=form.get(f"origin-{line}", "").upper(),
                unit_value=_whole_number(form, f"value-{line}") or 0,
            )
            for line in sorted(lines)
        ],
    )
    done = Redirect(f"The details of parcel {number} were saved.", "order", {"order_id": order_id})
    return confirm_command(
        context, command, done, subject=f"Parcel {number} of order {order_id}", action="Save and buy the label"
    )


def _whole_number(form: dict[str, str], name: str) -> int | None:
    if name in form and not re.fullmatch(r"[0-9]{1,12}", form[name]):
        raise CommandRefused("must be a whole number", field=name)
    return int(form[name]) if name in form else None
