"""Seeded bugs in the handling of a warehouse service's reports. The goods model and the simulation must find each."""

from itertools import count
from unittest.mock import patch

from msgspec.structs import replace

from orderwright.domain.process.shipping import short_picks


def _with_new_ids(record_boxes):
    numbers = count()

    def record(view, number, pick, boxes, context):
        return record_boxes(view, number, pick, [replace(box, id=f"new-{next(numbers)}") for box in boxes], context)

    return record


def _without_cancelled_boxes(record_boxes):
    def record(view, number, pick, boxes, context):
        return record_boxes(view, number, pick, boxes if view.fulfillments[number].picking else (), context)

    return record


def _without_rejections(record_late_refusal):
    def record(view, number, report, context):
        return () if report.status == "rejected" else record_late_refusal(view, number, report, context)

    return record


def _with_empty_shelf(apply_reported_shortage):
    record_short_pick = short_picks.record_short_pick

    def apply(*arguments):
        with patch.object(short_picks, "record_short_pick", lambda *given, **_: record_short_pick(*given)):
            return apply_reported_shortage(*arguments)

    return apply


REPORT_BUGS = {
    "a known box is recorded again": ("record_boxes", _with_new_ids),
    "a cancellation's boxes are ignored": ("record_boxes", _without_cancelled_boxes),
    "a late rejection is ignored": ("record_late_refusal", _without_rejections),
    "a short pick writes off the whole shelf": ("apply_reported_shortage", _with_empty_shelf),
}
"""Each bug names a function in `domain.process.shipping.picking`, and has a decorator that breaks it."""
