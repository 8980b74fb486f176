"""The question that a packer must answer about a parcel that changed after staff could have picked or printed it."""

from typing import NamedTuple

from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.check_requests import CONTENT_CAUSES, TEXT_CAUSES
from orderwright.domain.process.shipping import printouts
from orderwright.domain.process.shipping.blockers import reason_not_to_ship
from orderwright.domain.process.shipping.corrections import correction_cause, correction_steps
from orderwright.domain.process.shipping.goods_checks import replaced_parcels
from orderwright.domain.process.shipping.parcel_state import parcel_state
from orderwright.domain.text import join


class Question(NamedTuple):
    """What the packer confirms: that the box has exactly `contents`, and that the `replaced` parcels have no box.

    `cause` says what has changed, and `steps` how to correct the box. All are whole sentences.
    """

    revision: str
    cause: str
    steps: tuple[str, ...]
    contents: str
    replaced: tuple[int, ...]
    has_old_paper: bool

    def instruction(self) -> str:
        """Return the cause and all steps as one text."""
        return join(" ", (self.cause, *self.steps))

    def texts(self) -> list[str]:
        return [*self.steps, self.contents]


def question_for_packer(view: OrderView, number: int) -> Question | None:
    """Return the question for the packer, or None if there is none or the parcel must not leave."""
    if reason_not_to_pack(view, number) or parcel_state(view, number).stage != "needs_correction":
        return None
    return Question(
        revision=question_revision(view, number),
        cause=correction_cause(view, number),
        steps=tuple(correction_steps(view, number)),
        contents=format_units(view.fulfillments[number].units, view.placed.lines),
        replaced=tuple(replaced_parcels(view, number)),
        has_old_paper=bool(printouts.old_printouts(view, number)),
    )


def may_have_old_paper(view: OrderView, number: int) -> bool:
    """Return whether the box may carry an outdated document, or one of a cancelled parcel that this one replaces."""
    replaced = [view.fulfillments[other] for other in replaced_parcels(view, number)]
    return bool(printouts.old_printouts(view, number)) or any(map(printouts.is_on_paper, replaced))


def reason_not_to_pack(view: OrderView, number: int) -> str:
    """Return why staff must not pack or ship a parcel now, or an empty string."""
    parcel = view.fulfillments[number]
    if parcel.has_left():
        return "the parcel was already collected" if parcel.is_pickup() else "the parcel has already shipped"
    if reason := reason_not_to_ship(view, number):
        return reason
    return "" if parcel.picking and parcel.may_be_packed() else "the parcel is not on the pick list"


def parcel_revision(view: OrderView, number: int) -> str:
    """Return a text that changes with the label and address and, after its slash, with the contents and their texts."""
    parcel = view.fulfillments[number]
    contents = [f"{units.line}x{units.quantity}" for units in parcel.units]
    if text_checks := sum(check.cause in TEXT_CAUSES for check in parcel.checks):
        contents.append(f"t{text_checks}")
    return f"{parcel.labels}.{view.order.address}/" + ".".join(contents)


def question_revision(view: OrderView, number: int) -> str:
    """Extend `parcel_revision` by a swap back to the same contents, other parcels, and the amount to collect."""
    changes = sum(check.cause in CONTENT_CAUSES for parcel in view.fulfillments.values() for check in parcel.checks)
    collect = printouts.current_printout(view, number, "slip").collect
    return f"{parcel_revision(view, number)}/{changes}" + (f"/{collect}" if collect else "")
