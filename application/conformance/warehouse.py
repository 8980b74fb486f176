"""Check that a warehouse integration correctly accepts, tracks and cancels pick requests.

A pick request asks the warehouse to prepare a parcel for shipping.
"""

from datetime import UTC, datetime, timedelta

from msgspec.structs import replace

from orderwright.application.conformance.check import Check, CheckFailed, CheckRunner
from orderwright.domain import outside
from orderwright.domain.values import Units


def _pick_request(runner: CheckRunner) -> outside.PickParcel:
    order = runner.new_order_id()
    return outside.PickParcel(
        key=f"{order}+1:pick:1",
        fulfillment_id=f"{order}+1",
        warehouse=runner.warehouse,
        person=runner.person(),
        units=(Units(line=1, sku=runner.sku, quantity=1),),
        service="standard",
        tracking=f"label-of-{order}",
        due=datetime.now(UTC).replace(microsecond=0) + timedelta(days=2),
        buy_label=runner.buys_labels,
    )


def _create_pick(runner: CheckRunner) -> str:
    return runner.expect(_pick_request(runner), outside.PickAccepted).reference


def _cancel_request(runner: CheckRunner, reference: str) -> outside.StandDownPick:
    return outside.StandDownPick(key=f"{runner.new_order_id()}+1:stand-down:1", reference=reference)


def _check_key_reuse(runner: CheckRunner) -> None:
    request = _pick_request(runner)
    runner.expect(request, outside.PickAccepted)
    runner.expect_key_conflict(replace(request, units=(Units(line=1, sku=runner.sku, quantity=2),)))


def _check_status(runner: CheckRunner) -> None:
    runner.expect(outside.FollowPick(reference=_create_pick(runner)), outside.PickStatus)


def _check_cancellation(runner: CheckRunner) -> None:
    reference = _create_pick(runner)
    request = _cancel_request(runner, reference)
    response = runner.send(request)
    runner.expect_next_key_unknown(request)
    if isinstance(response, outside.PickStoodDown):
        runner.expect_same(request, response)
        return
    if not isinstance(response, outside.Refused):
        raise CheckFailed("stood_down, or refused if the parcel has shipped", response)
    status = runner.expect(outside.FollowPick(reference=reference), outside.PickStatus)
    if status.status == "picking":
        raise CheckFailed("stood_down, because the parcel has not shipped", response)


def _check_unknown_pick(runner: CheckRunner) -> None:
    runner.expect_failure(_cancel_request(runner, runner.new_order_id()), "the pick does not exist")


WAREHOUSE = (
    Check("A pick request is accepted", _create_pick),
    Check.idempotency("Pick requests are idempotent", _pick_request),
    Check("Reusing an idempotency key for a different parcel is an error", _check_key_reuse),
    Check.status_lookup(_pick_request),
    Check("The status of a pick can be queried", _check_status),
    Check("A pick can be cancelled unless the parcel has shipped", _check_cancellation),
    Check("An unknown pick cannot be cancelled", _check_unknown_pick),
    Check.authentication(_pick_request),
)
