"""Test that every event type is either handled by the order summary projection or explicitly listed as ignored."""

from typing import get_args

from orderwright.application.pipeline.projections import order_summary
from orderwright.domain.custom_steps.events import CustomStepEvent
from orderwright.domain.process import OrderStreamEvent
from orderwright.domain.returns import ReturnEvent

IGNORED = {
    *("OutsideRefundWithdrawn", "EarlierRefundsDecided"),
    *("AttentionDismissed", "OutsideRefundApproved", "ShopChangeDetected", "ParcelReported", "ShopConflictDetected"),
    "ShopConflictResolved",
    "ShopRefundRequested",
    *("ProviderAssigned", "ProviderChangeDetected"),
    *("RecoveryRequested", "RecoveryChecked", "CommentAdded", "BankDetailsRecorded", "ServiceMessageReceived"),
    *(event.__name__ for event in (*get_args(ReturnEvent), *get_args(CustomStepEvent))),
    *("AuthorizationExpiryEstimated", "AuthorizationExpiryWarned"),
    *("AuthorizationStarted", "AuthorizationExpiring", "PaymentTokenChanged"),
    *("CaptureStarted", "VoidStarted", "VoidFailed", "FraudAlertOpened", "FraudAlertClosed"),
    *("RefundStarted", "PaymentSyncRequested", "PaymentSynced"),
    "StockReserved",
    "ReservationLinked",
    "PaymentRetriesStopped",
    *("AssignmentReduced", "PickRefused", "StandDownStarted", "StandDownRefused", "HandOverStarted", "HandOverRefused"),
    "UnexpectedBoxReported",
    *("LabelVoided", "ParcelDetailsSet", "CheckRequested", "ContentsConfirmed", "ParcelPacked", "ParcelUnpacked"),
    *("ParcelPrinted", "PrintoutsDiscarded", "ContactChanged", "EmailResendRequested", "LabelRateRefused"),
    *("EditRequested", "EditRefused", "LabelOutdated", "UnitsRenumbered", "DelayEmailPrepared", "AmountNoticePrepared"),
    *("LabelStarted", "LabelFailed", "LabelRefundStarted", "LabelRefundFailed", "LabelRefunded"),
    *("CallNotDone", "OutcomeUnknown", "StepDiscarded", "StepRestored", "StepSucceeded"),
}


def test_every_order_event_has_a_summary_handler_or_is_listed_as_ignored() -> None:
    unhandled = set(get_args(OrderStreamEvent)) - order_summary.DECODED_EVENT_TYPES
    assert {event.__name__ for event in unhandled} == IGNORED
