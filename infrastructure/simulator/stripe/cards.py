"""What becomes of a payment with each of Stripe's test payment methods (docs.stripe.com/testing)."""

from dataclasses import dataclass
from typing import Literal


@dataclass(frozen=True, slots=True, kw_only=True)
class Card:
    """What to expect of it.

    `asks`: the bank wants the customer himself. `debit`: no card, and decided days later. `refund`: what a refund comes to in the end.
    `disputed`: the customer denies the payment as soon as it is captured.
    """

    decline: str = ""
    advice: str = "try_again_later"
    asks: bool = False
    debit: bool = False
    refund: Literal["succeeds", "takes_time", "fails_later"] = "succeeds"
    disputed: bool = False


FOR_GOOD = "do_not_try_again"

CARDS = {
    "pm_card_visa": Card(),
    "pm_card_mastercard": Card(),
    "pm_card_authenticationRequired": Card(asks=True),
    "pm_card_chargeCustomerFail": Card(decline="generic_decline"),
    "pm_card_visa_chargeDeclined": Card(decline="generic_decline"),
    "pm_card_visa_chargeDeclinedInsufficientFunds": Card(decline="insufficient_funds"),
    "pm_card_visa_chargeDeclinedLostCard": Card(decline="lost_card", advice=FOR_GOOD),
    "pm_card_visa_chargeDeclinedStolenCard": Card(decline="stolen_card", advice=FOR_GOOD),
    "pm_card_createDispute": Card(disputed=True),
    "pm_card_pendingRefund": Card(refund="takes_time"),
    "pm_card_refundFail": Card(refund="fails_later"),
    "pm_usBankAccount_success": Card(debit=True),
}
