"""What a payment gateway promises."""

from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

from msgspec.structs import replace

from orderwright.application.conformance.check import Check
from orderwright.application.conformance.common import guard, inquiry, once
from orderwright.application.conformance.formatting import told
from orderwright.application.conformance.runner import CheckFailed, CheckRunner, CheckSkipped
from orderwright.domain.errors import Transient, Unavailable
from orderwright.domain.outside import (
    Answer,
    AuthorizePayment,
    CapturePayment,
    PaymentAuthorized,
    PaymentCaptured,
    PaymentDeclined,
    PaymentRefunded,
    PaymentVoided,
    Pending,
    RefundPayment,
    VoidPayment,
)

AT_ONCE = 8


def _authorize(trial: CheckRunner, amount: int = 1000) -> AuthorizePayment:
    order = trial.order()
    return AuthorizePayment(key=f"{order}:auth:1", order_id=order, amount=trial.money(amount), token=trial.token)


def _held(trial: CheckRunner, amount: int = 1000) -> PaymentAuthorized:
    return trial.expect(_authorize(trial, amount), PaymentAuthorized)


def _capture(trial: CheckRunner, held: PaymentAuthorized, amount: int) -> CapturePayment:
    return CapturePayment(key=f"{trial.order()}+1:capture:1", authorization=held.reference, amount=trial.money(amount))


def _void(trial: CheckRunner, held: PaymentAuthorized) -> VoidPayment:
    return VoidPayment(key=f"{trial.order()}:void:1", authorization=held.reference)


def _frees_the_rest(trial: CheckRunner, held: PaymentAuthorized) -> bool:
    """With its first capture."""
    return trial.one_capture or held.one_capture


def _taken(trial: CheckRunner) -> tuple[str, str]:
    """The references of an authorization and of its capture."""
    held = _held(trial)
    return held.reference, trial.expect(_capture(trial, held, 1000), PaymentCaptured).reference


def _refund(trial: CheckRunner, taken: tuple[str, str], amount: int) -> RefundPayment:
    held, capture = taken
    return RefundPayment(
        key=f"{trial.order()}+1:refund:1:1", authorization=held, capture=capture, amount=trial.money(amount)
    )


def _holds(trial: CheckRunner) -> None:
    _held(trial)


def _holds_enough(trial: CheckRunner) -> None:
    held = _held(trial, 1234)
    if held.amount != trial.money(1234):
        raise CheckFailed("the amount that was asked for, 1234", held)
    if held.expires_at <= datetime.now(UTC):
        raise CheckFailed("money that is held for a while", held)


def _declines(trial: CheckRunner) -> None:
    if not trial.declined:
        raise CheckSkipped("name a payment that is declined: --declined TOKEN")
    order = trial.order()
    request = AuthorizePayment(key=f"{order}:auth:1", order_id=order, amount=trial.money(1000), token=trial.declined)
    trial.expect_same(request, trial.expect(request, PaymentDeclined))


def _takes_once(trial: CheckRunner) -> None:
    """Twice would be more than is held, so it cannot pass unseen."""
    request = _capture(trial, _held(trial, 1000), 600)
    taken = trial.expect(request, PaymentCaptured)
    if taken.amount != request.amount:
        raise CheckFailed("the amount that was asked for, 600", taken)
    for _ in range(2):
        trial.expect_same(request, taken)


def _takes_once_at_once(trial: CheckRunner) -> None:
    """Who is told to come later, as some gateways do, does so."""
    request = _capture(trial, _held(trial, 1000), 600)

    def ask(_: int) -> Answer | None:
        try:
            return trial.outside.call(request, inquire_first=False)
        except Unavailable:
            raise
        except Transient:
            return None

    with ThreadPoolExecutor(AT_ONCE) as pool:
        heard = list(pool.map(ask, range(AT_ONCE)))
    taken = trial.expect(request, PaymentCaptured)
    for answer in heard:
        if answer is not None and not isinstance(answer, Pending) and answer != taken:
            raise CheckFailed(f"one answer for all of them, {told(taken)}", answer)


def _parcel_by_parcel(trial: CheckRunner) -> None:
    held = _held(trial, 1000)
    trial.expect(_capture(trial, held, 600), PaymentCaptured)
    trial.expect_refused(_capture(trial, held, 401), "only 400 of 1000 are left")
    rest = _capture(trial, held, 400)
    if _frees_the_rest(trial, held):
        trial.expect_refused(rest, "the first capture frees the rest (one_capture)")
    else:
        trial.expect(rest, PaymentCaptured)


def _sets_free(trial: CheckRunner) -> None:
    held = _held(trial, 1000)
    if not _frees_the_rest(trial, held):
        trial.expect(_capture(trial, held, 300), PaymentCaptured)
    request = _void(trial, held)
    trial.expect_same(request, trial.expect(request, PaymentVoided))
    trial.expect_refused(_capture(trial, held, 100), "the money was set free")


def _has_nothing_to_free(trial: CheckRunner) -> None:
    held = _held(trial, 1000)
    trial.expect(_capture(trial, held, 1000), PaymentCaptured)
    trial.expect_refused(_void(trial, held), "all of it was taken")


def _gives_back_once(trial: CheckRunner) -> None:
    request = _refund(trial, _taken(trial), 600)
    back = trial.expect(request, PaymentRefunded)
    if back.amount != request.amount:
        raise CheckFailed("the amount that was asked for, 600", back)
    for _ in range(2):
        trial.expect_same(request, back)


def _gives_back_what_was_taken(trial: CheckRunner) -> None:
    taken = _taken(trial)
    trial.expect(_refund(trial, taken, 600), PaymentRefunded)
    trial.expect_refused(_refund(trial, taken, 401), "only 400 of 1000 are left")
    trial.expect(_refund(trial, taken, 400), PaymentRefunded)


def _tells_mix_ups(trial: CheckRunner) -> None:
    """There must be money for the second request: a refusal would hide the mix-up, and moves nothing."""
    refund = _refund(trial, _taken(trial), 500)
    trial.expect(refund, PaymentRefunded)
    trial.expect_mix_up(replace(refund, amount=trial.money(400)))
    held = _held(trial)
    if not _frees_the_rest(trial, held):
        capture = _capture(trial, held, 500)
        trial.expect(capture, PaymentCaptured)
        trial.expect_mix_up(replace(capture, amount=trial.money(400)))


def _remembers_all(trial: CheckRunner) -> None:
    held = _held(trial)
    taken = _taken(trial)
    for request in (_capture(trial, held, 1000), _refund(trial, taken, 500), _void(trial, _held(trial))):
        trial.expect_known(request, trial.ask(request))


def _knows_its_payers(trial: CheckRunner) -> None:
    request = _capture(trial, _held(trial), 500)
    trial.expect_not_done(replace(request, authorization="nobody"), "nobody has such an authorization")
    (_, taken), another = _taken(trial), _held(trial).reference
    trial.expect_not_done(_refund(trial, (another, taken), 500), "somebody else has paid that")


PAYMENT = (
    Check("Money is held", _holds),
    Check("It is all that was asked for, and held for a while", _holds_enough),
    once("It is held once, however often the same key asks", _authorize),
    Check("A declined payment is an answer, and stays one", _declines),
    Check("Money is taken once, however often the same key asks", _takes_once),
    Check("Who ask at the same moment under one key hear one answer", _takes_once_at_once),
    Check("Parcels are paid one by one, and no more is taken than is held", _parcel_by_parcel),
    Check("What is set free cannot be taken any more", _sets_free),
    Check("What was taken whole has nothing to set free", _has_nothing_to_free),
    Check("Money goes back once, however often the same key asks", _gives_back_once),
    Check("No more goes back than was taken", _gives_back_what_was_taken),
    Check("A key that comes with another amount is an error", _tells_mix_ups),
    Check("Nothing is taken from nobody, nor given back to somebody else", _knows_its_payers),
    inquiry(_authorize),
    Check("An inquiry tells what became of captures, refunds and voids", _remembers_all),
    guard(_authorize),
)
