"""Check that a shipping carrier integration buys labels, refunds labels and tracks parcels correctly."""

from collections.abc import Callable

from msgspec.structs import replace

from orderwright.application.back_office.conformance.check import (
    Check,
    CheckFailed,
    CheckRunner,
    CheckSkipped,
    Observation,
)
from orderwright.application.pipeline.ports.shipping_labels import RateSurvey
from orderwright.domain import outside
from orderwright.domain.errors import InvalidResult, Poison, Transient, Unavailable
from orderwright.domain.outside_results import check_shipment_status
from orderwright.domain.shipping import ParcelItem

_FILE_SIGNATURES = {
    "application/pdf": b"%PDF-",
    "image/png": b"\x89PNG",
    "image/svg+xml": b"<svg",
    "application/zpl": b"^XA",
}


def _label_request(runner: CheckRunner) -> outside.BuyLabel:
    parcel = f"{runner.new_order_id()}+1"
    item = ParcelItem(
        line=1, sku=runner.sku, description="Test item", quantity=3, value=runner.money(3000), weight_g=450
    )
    return outside.BuyLabel(
        key=f"{parcel}:label:1",
        fulfillment_id=parcel,
        warehouse=runner.warehouse,
        person=runner.person(),
        units=3,
        items=(item,),
    )


def _buy_label(runner: CheckRunner) -> str:
    return runner.expect(_label_request(runner), outside.LabelBought).tracking


def _refund_request(runner: CheckRunner, tracking: str) -> outside.RefundLabel:
    return outside.RefundLabel(key=f"{runner.new_order_id()}+1:label-refund:1", tracking=tracking)


def _handover_request(runner: CheckRunner, tracking: str) -> outside.HandOverParcel:
    if not runner.hands_over:
        raise CheckSkipped("applies only if the carrier has `hand_over` and warehouse_service is not set")
    return outside.HandOverParcel(key=f"{runner.new_order_id()}+1:scan:1", tracking=tracking)


def _hand_over(runner: CheckRunner, tracking: str) -> outside.ParcelAccepted:
    request = _handover_request(runner, tracking)
    try:
        accepted = runner.expect(request, outside.ParcelAccepted)
    except CheckFailed as failure:
        if not failure.is_pending:
            raise
        advice = "if the carrier accepts a parcel only at its first scan, omit `hand_over` and set warehouse_service"
        raise CheckFailed(f"{failure.expected}; {advice}", failure.actual) from None
    runner.expect_next_key_unknown(request)
    return accepted


def _check_purchase(runner: CheckRunner) -> None:
    document = runner.expect(_label_request(runner), outside.LabelBought).document
    if document and _FILE_SIGNATURES[document.media_type] not in document.content[:1024]:
        raise CheckFailed(f"a label file of type {document.media_type}", "a file in another format")


def _check_return_label(runner: CheckRunner) -> None:
    request = replace(_label_request(runner), is_return=True)
    first = runner.send(request)
    if first == outside.Refused(code=outside.NOT_OFFERED):
        raise CheckSkipped("the carrier does not offer return labels")
    if not isinstance(first, outside.LabelBought):
        raise CheckFailed("bought", first)
    runner.expect_same(request, first)
    runner.expect_known(request, first)


def _check_unique_tracking(runner: CheckRunner) -> None:
    first, second = _buy_label(runner), _buy_label(runner)
    if first == second:
        raise CheckFailed("a different tracking number for the second parcel", f"{second} again")


def _check_key_reuse(runner: CheckRunner) -> None:
    request = _label_request(runner)
    runner.expect(request, outside.LabelBought)
    runner.expect_key_conflict(replace(request, units=4))


def _check_refund(runner: CheckRunner) -> None:
    request = _refund_request(runner, _buy_label(runner))
    runner.expect_same(request, runner.expect(request, outside.LabelRefunded))


def _check_tracking(runner: CheckRunner) -> None:
    tracking = _buy_label(runner)
    if not runner.hands_over:
        _track_unscanned(runner, tracking)  # fails only for a result of the wrong type
    _hand_over(runner, tracking)
    check_shipment_status(runner.expect(outside.TrackParcel(tracking=tracking), outside.ParcelStatus))


def _check_duplicate_handover(runner: CheckRunner) -> None:
    tracking = _buy_label(runner)
    first = _hand_over(runner, tracking)
    runner.expect_same(_handover_request(runner, tracking), first)


def _check_handover_after_refund(runner: CheckRunner) -> None:
    tracking = _buy_label(runner)
    runner.expect(_refund_request(runner, tracking), outside.LabelRefunded)
    runner.expect_refused(_handover_request(runner, tracking), "the label was refunded")


def _check_refund_after_handover(runner: CheckRunner) -> None:
    tracking = _buy_label(runner)
    _hand_over(runner, tracking)
    runner.expect_refused(_refund_request(runner, tracking), "the parcel has shipped")


def _check_unknown_parcel(runner: CheckRunner) -> None:
    status = _track_unscanned(runner, runner.new_order_id())
    if status is not None:
        raise CheckFailed("an error, because the tracking number does not exist", status)


def _track_unscanned(runner: CheckRunner, tracking: str) -> outside.Answer | None:
    """Return None if the carrier reports an error, because it need not know a parcel before its first scan."""
    try:
        return runner.service.call(outside.TrackParcel(tracking=tracking), inquire_first=False)
    except (Unavailable, InvalidResult):
        raise
    except (Poison, Transient):
        return None


def allowed_rates_check(survey_rates: Callable[[outside.BuyLabel], RateSurvey]) -> Check:
    """Build the check for a carrier that chooses among allowed rates.

    An unmatched entry does not fail the check, because its service may exist only on other routes.
    """

    def run(runner: CheckRunner) -> Observation | None:
        survey = survey_rates(_label_request(runner))
        report = f"offered: {', '.join(survey.offered)}"
        if survey.messages:
            report += f"; carriers' messages: {survey.messages}"
        if survey.unmatched:
            raise CheckSkipped(f"the test parcel got no rate for {', '.join(survey.unmatched)}; {report}")
        return Observation(report) if survey.offered else None

    return Check("Each allowed carrier or service matches a rate", run)


CARRIER = (
    Check("A label can be purchased", _check_purchase),
    Check.idempotency("Label purchases are idempotent", _label_request),
    Check("Each parcel gets a unique tracking number", _check_unique_tracking),
    Check("Reusing an idempotency key for a different parcel is an error", _check_key_reuse),
    Check.status_lookup(_label_request),
    Check("A return label can be purchased, and the purchase is idempotent", _check_return_label),
    Check("An unused label can be refunded, and the refund is idempotent", _check_refund),
    Check("A parcel can be tracked after handover", _check_tracking),
    Check("A parcel is accepted only once, even with two idempotency keys", _check_duplicate_handover),
    Check("A parcel with a refunded label is rejected", _check_handover_after_refund),
    Check("The label of a shipped parcel cannot be refunded", _check_refund_after_handover),
    Check("Tracking an unknown parcel is an error", _check_unknown_parcel),
    Check.authentication(_label_request),
)
