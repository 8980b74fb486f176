"""Deliberate corruptions of a recorded history with a restore, each with the invariant that must detect it."""

from tests.integration.kit.checker.order_corruptions import Corruption
from tests.kit.checker.mutable_evidence import MutableEvidence


def a_resubmitted_order_was_captured_again(run: MutableEvidence) -> None:
    run.ledger["captures"].append({**run.ledger_row("captures", order_id="LOST"), "reference": "cap_again"})


def a_lost_capture_was_repeated_under_a_new_key(run: MutableEvidence) -> None:
    row = run.ledger_row("captures", order_id="RESTOCKED")
    run.ledger["captures"].append({**row, "reference": "cap_again", "key": "RESTOCKED+1:capture:2"})


def a_lost_capture_has_another_amount(run: MutableEvidence) -> None:
    run.ledger_row("captures", order_id="RESTOCKED")["amount"] -= 1


def a_lost_capture_never_reached_the_gateway(run: MutableEvidence) -> None:
    run.ledger["captures"].remove(run.ledger_row("captures", order_id="RESTOCKED"))


def a_lost_refund_was_paid_again(run: MutableEvidence) -> None:
    run.ledger["refunds"].append({**run.ledger_row("refunds", key="REFUNDED+1:refund:2:1"), "reference": "ref_again"})


def a_lost_refund_was_retried_without_confirmation(run: MutableEvidence) -> None:
    run.ledger_row("refunds", key="REFUNDED+1:refund:3:1")["key"] = "REFUNDED+1:refund:2:2"
    for row in run.tables["events"]:
        if row["data"].get("key") == "REFUNDED+1:refund:3:1":
            row["data"]["key"] = "REFUNDED+1:refund:2:2"


def a_lost_refund_never_reached_the_gateway(run: MutableEvidence) -> None:
    run.ledger["refunds"].remove(run.ledger_row("refunds", key="REFUNDED+1:refund:2:1"))


def the_key_of_a_lost_refund_was_not_reserved(run: MutableEvidence) -> None:
    run.remove_event(run.event("PaymentKeysReserved", "payment-REFUNDED"))


def a_lost_label_was_bought_again(run: MutableEvidence) -> None:
    run.ledger["labels"].append({**run.ledger_row("labels", fulfillment_id="OPEN+1"), "tracking": "trk_again"})


def an_email_was_sent_twice_after_the_restore(run: MutableEvidence) -> None:
    run.ledger["mails"].append({**run.ledger_row("mails", order_id="NEW"), "message_id": "msg_again"})


def an_email_from_before_the_backup_was_sent_again(run: MutableEvidence) -> None:
    sent_at = run.ledger_row("mails", order_id="NEW")["at"]
    run.ledger["mails"].append({**run.ledger_row("mails", order_id="ERASED-EARLY"), "at": sent_at})


def emails_were_sent_again_without_a_restore(run: MutableEvidence) -> None:
    run.tables["restores"].clear()


def a_stale_token_was_used_after_the_recovery_check(run: MutableEvidence) -> None:
    run.event("AuthorizationStarted", "payment-NEW")["meta"]["command_id"] = "NEW/risk/0/1@1"


RESTORE_CORRUPTIONS: list[tuple[str, Corruption]] = [
    ("K10", a_resubmitted_order_was_captured_again),
    ("K10", a_lost_capture_was_repeated_under_a_new_key),
    ("K10", a_lost_capture_has_another_amount),
    ("K11", a_lost_capture_never_reached_the_gateway),
    ("K40", a_lost_refund_was_paid_again),
    ("K40", a_lost_refund_was_retried_without_confirmation),
    ("K11", a_lost_refund_never_reached_the_gateway),
    ("K40", the_key_of_a_lost_refund_was_not_reserved),
    ("K20", a_lost_label_was_bought_again),
    ("K20", an_email_was_sent_twice_after_the_restore),
    ("K20", an_email_from_before_the_backup_was_sent_again),
    ("K20", emails_were_sent_again_without_a_restore),
    ("K24", a_stale_token_was_used_after_the_recovery_check),
]
