"""The families of needs-attention keys, by the rule or source that owns them. `N` is a number, and `*` is any text."""

import re
from functools import cache

from orderwright.domain.process.attention.order_problems import items_of, order_rules

FAMILIES = {
    "failure_item": ["internal-error"],
    "money_owed": ["refund-N", "overpayment-N", "external_refund-N", "outside-N", "shop-refunding-N"],
    "question_items": ["invoice-N", "cash-N", "reshipped-N-N"],
    "_unpaid_items": ["unpaid"],
    "unbilled_items": ["unbilled-N", "unbilled-N-N"],
    "_check_items": ["check-N-*"],
    "shortfall_items": ["shortfall-N"],
    "deducted_refund_items": ["cancelled-N", "credit-N-N", "deducted-N"],
    "dispute_items": ["dispute-N", "dispute-N-appeal-N"],
    "payment_check_items": ["fraud-N", "unverified-payment"],
    "expiry_items": ["expiring-N-N"],
    "failed_dispute_refund_items": ["dispute-N-refund"],
    "refund_after_appeal_items": ["settled-refund-N-N"],
    "refund_paid_twice_items": ["refunded-twice-N-N"],
    "undelivered_items": ["parcel-N"],
    "returned_goods_items": ["restock-claim-N", "restock-parcel-N"],
    "kept_charges_items": ["kept-charges"],
    "found_parcel_items": ["found-N", "found-original"],
    "unexpected_box_items": ["box-N-N"],
    "incomplete_bundle_items": ["bundle-N"],
    "voided_label_items": ["voided-label-N"],
    "label_file_items": ["label-file-N-N"],
    "change_items": ["shop-N"],
    "conflict_items": ["conflict-N"],
    "shop_payment_items": ["shop-total-N", "shop-refund-pending", "shop-uncaptured"],
    "restock_items": ["return-N-restocked"],
    "return_items": ["return-N-label-N", "return-N-requested", "return-N-received"],
    "cancelled_replacement_items": ["replacement-cancelled"],
    "refused_edit_items": ["edit-N"],
    "assumed_download_items": ["download-*"],
    "stopped_step_items": ["step-*"],
    "provider_change_items": ["provider-N"],
    "_hold_items": ["hold-N"],
    "failed_email_items": ["email-N"],
    "OrderRules": [],  # its rules own the keys
    "Breakers": ["shop:*"],  # any other key is the name of a service
    "DamagedOrders": ["damaged-data"],
    "LateParcels": ["in-transit-N", "late-pick-N", "late-handover-N"],
    "DeadLetters": ["dead-letter-N"],
    "OverdueCalls": ["overdue-*-N-N"],
    "MissingSteps": ["missing-*-N-N"],
    "MissingCode": ["hold_rule", "warehouse_rule", "settings_file", "step:*"],
    "StalledAllocations": ["plan-N"],
    "UnknownSkus": ["sku-*"],
    "NeededTransfers": ["transfer-*"],
    "TransferCounts": ["count-*+*"],
    "LateDeliveries": ["delivery-*"],
    "ShopOrders": ["shop-N-N"],  # the first number stands for the shop's name
    "ShopCounts": ["shop-stock-*+*"],
}


@cache
def owners_of(key):
    return [owner for owner, families in FAMILIES.items() if any(_matches(family, key) for family in families)]


def check_key_owners(view):
    """Assert that each of the order's items comes from the rule that owns its key."""
    for rule in order_rules():
        for item in items_of(rule, view):
            assert owners_of(item.key) in ([rule.__name__], ["failure_item"]), (
                f"{rule.__name__} does not own {item.key}"
            )


def _matches(family, key):
    return re.fullmatch(re.escape(family).replace("N", r"-?\d+").replace(r"\*", ".+"), key)
