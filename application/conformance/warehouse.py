"""What a warehouse promises."""

from datetime import UTC, datetime, timedelta

from msgspec.structs import replace

from orderwright.application.conformance.check import Check
from orderwright.application.conformance.common import guard, inquiry, once
from orderwright.application.conformance.runner import CheckFailed, CheckRunner
from orderwright.domain.outside import (
    FollowPick,
    PickAccepted,
    PickParcel,
    PickStatus,
    PickStoodDown,
    Refused,
    StandDownPick,
)
from orderwright.domain.values import Units


def _pick(trial: CheckRunner) -> PickParcel:
    order = trial.order()
    return PickParcel(
        key=f"{order}+1:pick:1",
        fulfillment_id=f"{order}+1",
        warehouse="MAIN",
        person=trial.person(),
        units=(Units(line=1, sku=trial.sku, quantity=1),),
        service="standard",
        tracking=f"label-of-{order}",
        due=datetime.now(UTC).replace(microsecond=0) + timedelta(days=2),
    )


def _reference(trial: CheckRunner) -> str:
    return trial.expect(_pick(trial), PickAccepted).reference


def _stand_down(trial: CheckRunner, reference: str) -> StandDownPick:
    return StandDownPick(key=f"{trial.order()}+1:stand-down:1", reference=reference)


def _takes_orders(trial: CheckRunner) -> None:
    _reference(trial)


def _tells_mix_ups(trial: CheckRunner) -> None:
    request = _pick(trial)
    trial.expect(request, PickAccepted)
    trial.expect_mix_up(replace(request, units=(Units(line=1, sku=trial.sku, quantity=2),)))


def _can_be_followed(trial: CheckRunner) -> None:
    trial.expect(FollowPick(reference=_reference(trial)), PickStatus)


def _stands_down_or_has_sent(trial: CheckRunner) -> None:
    reference = _reference(trial)
    request = _stand_down(trial, reference)
    answer = trial.ask(request)
    if isinstance(answer, PickStoodDown):
        trial.expect_same(request, answer)
        return
    if not isinstance(answer, Refused):
        raise CheckFailed("stood_down, or refused since it has left", answer)
    status = trial.expect(FollowPick(reference=reference), PickStatus)
    if status.status == "picking":
        raise CheckFailed("stood_down, since the parcel has not left", answer)


def _knows_its_picks(trial: CheckRunner) -> None:
    trial.expect_not_done(_stand_down(trial, trial.order()), "nobody has asked for such a parcel")


WAREHOUSE = (
    Check("A parcel is accepted, to be picked and sent", _takes_orders),
    once("It is picked once, however often the same key asks", _pick),
    Check("A key that comes with another parcel is an error", _tells_mix_ups),
    inquiry(_pick),
    Check("Whether a parcel has left can be asked", _can_be_followed),
    Check("A parcel is not sent if it has not left, or that is refused", _stands_down_or_has_sent),
    Check("Nobody's parcel cannot be called back", _knows_its_picks),
    guard(_pick),
)
