"""What a carrier promises."""

from msgspec.structs import replace

from orderwright.application.conformance.check import Check
from orderwright.application.conformance.common import guard, inquiry, once
from orderwright.application.conformance.runner import CheckFailed, CheckRunner, CheckSkipped
from orderwright.domain.errors import Poison, Transient, Unavailable
from orderwright.domain.outside import (
    BuyLabel,
    HandOverParcel,
    LabelBought,
    LabelRefunded,
    ParcelAccepted,
    ParcelStatus,
    RefundLabel,
    TrackParcel,
)


def _buy(trial: CheckRunner) -> BuyLabel:
    parcel = f"{trial.order()}+1"
    return BuyLabel(key=f"{parcel}:label:1", fulfillment_id=parcel, warehouse="MAIN", person=trial.person(), units=3)


def _tracking(trial: CheckRunner) -> str:
    return trial.expect(_buy(trial), LabelBought).tracking


def _take_back(trial: CheckRunner, tracking: str) -> RefundLabel:
    return RefundLabel(key=f"{trial.order()}+1:label-refund:1", tracking=tracking)


def _hand_over(trial: CheckRunner, tracking: str) -> HandOverParcel:
    if not trial.hands_over:
        raise CheckSkipped("warehouse_service is set, so nobody asks the carrier to take parcels")
    return HandOverParcel(key=f"{trial.order()}+1:scan:1", tracking=tracking)


def _sells(trial: CheckRunner) -> None:
    _tracking(trial)


def _one_label_a_parcel(trial: CheckRunner) -> None:
    one, other = _tracking(trial), _tracking(trial)
    if one == other:
        raise CheckFailed("a label of its own for the second parcel", f"{other} again")


def _tells_mix_ups(trial: CheckRunner) -> None:
    request = _buy(trial)
    trial.expect(request, LabelBought)
    trial.expect_mix_up(replace(request, units=4))


def _takes_labels_back(trial: CheckRunner) -> None:
    request = _take_back(trial, _tracking(trial))
    trial.expect_same(request, trial.expect(request, LabelRefunded))


def _carries(trial: CheckRunner) -> None:
    tracking = _tracking(trial)
    trial.expect(_hand_over(trial, tracking), ParcelAccepted)
    trial.expect(TrackParcel(tracking=tracking), ParcelStatus)


def _scans_once(trial: CheckRunner) -> None:
    tracking = _tracking(trial)
    first = trial.expect(_hand_over(trial, tracking), ParcelAccepted)
    trial.expect_same(_hand_over(trial, tracking), first)


def _ships_nothing_without_label(trial: CheckRunner) -> None:
    tracking = _tracking(trial)
    trial.expect(_take_back(trial, tracking), LabelRefunded)
    trial.expect_refused(_hand_over(trial, tracking), "the label was taken back")


def _keeps_the_label_of_what_left(trial: CheckRunner) -> None:
    tracking = _tracking(trial)
    trial.expect(_hand_over(trial, tracking), ParcelAccepted)
    trial.expect_refused(_take_back(trial, tracking), "the parcel has left")


def _knows_its_parcels(trial: CheckRunner) -> None:
    try:
        status = trial.outside.call(TrackParcel(tracking=trial.order()), inquire_first=False)
    except Unavailable:
        raise
    except (Poison, Transient):
        return
    raise CheckFailed("an error, since nobody has such a parcel", status)


CARRIER = (
    Check("A label is sold", _sells),
    once("It is bought once, however often the same key asks", _buy),
    Check("Every parcel has a label of its own", _one_label_a_parcel),
    Check("A key that comes with another parcel is an error", _tells_mix_ups),
    inquiry(_buy),
    Check("A label that is not needed is taken back, once", _takes_labels_back),
    Check("A parcel that was handed over can be followed", _carries),
    Check("A parcel is accepted once, also under two keys", _scans_once),
    Check("A label that was taken back ships nothing", _ships_nothing_without_label),
    Check("The label of a parcel that has left is not taken back", _keeps_the_label_of_what_left),
    Check("Where nobody's parcel is, is an error", _knows_its_parcels),
    guard(_buy),
)
