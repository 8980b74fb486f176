"""Stripe's test payment methods and their simulated outcomes (docs.stripe.com/testing)."""

from dataclasses import dataclass
from typing import Literal


@dataclass(frozen=True, slots=True, kw_only=True)
class Card:
    """The simulated behavior of a payment method.

    `max_digits` limits the amount. `refund` is the final outcome of refunds. `disputed` opens a
    dispute as soon as the payment is captured. `reviewed` places the payment in a Radar review, and `warned` gives it an
    early fraud warning. `hold_days` is the lifetime of its authorizations, if that differs from a card's.
    """

    decline: str = ""
    advice: str = "try_again_later"
    requires_authentication: bool = False
    code: str = "card_declined"
    type: str = "card"
    hold_days: int = 0
    max_digits: int = 12
    refund: Literal["succeeds", "takes_time", "fails_later"] = "succeeds"
    disputed: bool = False
    reviewed: bool = False
    warned: bool = False

    @property
    def debit(self) -> bool:
        """Whether this is a bank debit, which settles days later."""
        return self.type == "us_bank_account"


DO_NOT_RETRY = "do_not_try_again"

CARDS = {
    "pm_card_visa": Card(),
    "pm_card_mastercard": Card(),
    "pm_card_authenticationRequired": Card(requires_authentication=True),
    "pm_card_chargeCustomerFail": Card(decline="generic_decline"),
    "pm_card_visa_chargeDeclined": Card(decline="generic_decline"),
    "pm_card_visa_chargeDeclinedInsufficientFunds": Card(decline="insufficient_funds"),
    "pm_card_visa_chargeDeclinedLostCard": Card(decline="lost_card", advice=DO_NOT_RETRY),
    "pm_card_visa_chargeDeclinedStolenCard": Card(decline="stolen_card", advice=DO_NOT_RETRY),
    "pm_card_createDispute": Card(disputed=True),
    "pm_card_riskLevelElevated": Card(reviewed=True),
    "pm_card_createIssuerFraudRecord": Card(warned=True),
    "pm_card_pendingRefund": Card(refund="takes_time"),
    "pm_card_refundFail": Card(refund="fails_later"),
    "pm_usBankAccount_success": Card(type="us_bank_account", max_digits=8),
    "pm_card_amex": Card(max_digits=9),
    "pm_card_chargeDeclinedIncorrectCvc": Card(
        code="incorrect_cvc", decline="incorrect_cvc", advice="confirm_card_data"
    ),
    # The following IDs exist only in the fake.
    "pm_link": Card(type="link", max_digits=8),
    "pm_affirm": Card(type="affirm", max_digits=8, hold_days=30),
    "pm_afterpay": Card(type="afterpay_clearpay", max_digits=8, hold_days=13),
    "pm_cashapp": Card(type="cashapp", max_digits=8, hold_days=7),
    "pm_klarna": Card(type="klarna", max_digits=8, hold_days=28),
    "pm_paypal": Card(type="paypal", max_digits=8, hold_days=10),
    "pm_paypal_extended": Card(type="paypal", max_digits=8, hold_days=20),
}
