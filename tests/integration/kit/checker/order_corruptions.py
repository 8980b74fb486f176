"""Deliberate corruptions of a valid recorded order history. Each imitates a bug that a named invariant must detect."""

import json
from collections.abc import Callable

from tests.kit.checker.mutable_evidence import MutableEvidence

Corruption = Callable[[MutableEvidence], object]


def an_acknowledged_order_is_lost(run: MutableEvidence) -> None:
    run.tables["events"] = [row for row in run.tables["events"] if "A1-simple" not in row["stream"]]


def a_stored_order_was_never_submitted(run: MutableEvidence) -> None:
    run.history = [line for line in run.history if line.get("order_id") != "A1-simple"]


def a_rejected_order_was_stored(run: MutableEvidence) -> None:
    run.history[0]["outcome"] = "refused"


def a_stored_quantity_differs(run: MutableEvidence) -> None:
    run.history[0]["order"]["lines"][0]["quantity"] += 1


def the_content_hash_is_wrong(run: MutableEvidence) -> None:
    run.event("OrderPlaced", "A1-simple")["data"]["content_hash"] = "0" * 64


def a_version_is_missing(run: MutableEvidence) -> None:
    run.tables["events"].remove(run.event("LabelStarted", "A1-simple+1"))


def a_version_exists_twice(run: MutableEvidence) -> None:
    run.event("Delivered", "A1-simple+1")["version"] -= 1


def a_stream_does_not_begin_with_its_first_event(run: MutableEvidence) -> None:
    run.remove_event(run.event("OrderPlaced", "A1-simple"))


def two_events_share_a_position(run: MutableEvidence) -> None:
    run.event("Delivered", "A1-simple+1")["position"] = 1


def the_global_order_contradicts_a_stream(run: MutableEvidence) -> None:
    first, second = run.event("LabelStarted", "A1-simple+1"), run.event("LabelPurchased", "A1-simple+1")
    first["position"], second["position"] = second["position"], first["position"]


def money_is_a_float(run: MutableEvidence) -> None:
    run.event("Captured", "A1-simple")["data"]["amount"]["amount"] = 30.80


def an_event_lost_a_field(run: MutableEvidence) -> None:
    del run.event("HandedOver", "A1-simple+1")["data"]["scan_id"]


def an_event_has_an_unknown_field(run: MutableEvidence) -> None:
    run.event("HandedOver", "A1-simple+1")["data"]["card"] = "4111"


def an_event_has_an_unknown_schema_version(run: MutableEvidence) -> None:
    run.event("HandedOver", "A1-simple+1")["schema"] = 2


def a_parcel_was_handed_over_without_a_label(run: MutableEvidence) -> None:
    run.remove_event(run.event("LabelPurchased", "A1-simple+1"))


def a_payment_was_voided_and_captured(run: MutableEvidence) -> None:
    run.insert_event(run.event("CaptureStarted", "A3-remainder"), run.event("Voided", "A3-remainder"))


def a_result_has_the_wrong_key(run: MutableEvidence) -> None:
    run.event("Authorized", "A1-simple")["data"]["key"] = "A1-simple:auth:7"


def an_order_was_planned_while_it_was_held(run: MutableEvidence) -> None:
    run.remove_event(run.event("HoldReleased", "A5-review"))


def _name_hold(run: MutableEvidence, placed: str, released: str) -> None:
    for kind, name in (("HoldPlaced", placed), ("HoldReleased", released)):
        event = run.event(kind, "A5-review")
        event["schema"], event["data"]["name"] = 3, name


def an_unnamed_release_ended_a_named_hold(run: MutableEvidence) -> None:
    _name_hold(run, "legal", "")


def a_worker_released_a_named_hold(run: MutableEvidence) -> None:
    _name_hold(run, "legal", "legal")
    run.event("HoldReleased", "A5-review")["data"]["by"] = "payment"


def an_order_was_closed_twice(run: MutableEvidence) -> None:
    run.insert_event(run.event("OrderClosed", "A1-simple"), run.last_event())


def an_open_order_has_no_job(run: MutableEvidence) -> None:
    run.tables["step_runs"] = []


def an_event_follows_the_close(run: MutableEvidence) -> None:
    run.insert_event(run.event("Delivered", "A1-simple+1"), run.last_event())


def a_sample_does_not_add_up(run: MutableEvidence) -> None:
    run.history[-1]["sample"]["orders"] += 1


def a_note_contains_the_customer_name(run: MutableEvidence) -> None:
    run.event("HoldPlaced", "A5-review")["data"]["note"] = "asked Ada Byron about it"


def an_order_was_not_encrypted(run: MutableEvidence) -> None:
    run.event("OrderPlaced", "A1-simple")["data"]["person"]["text"] = json.dumps(run.history[0]["order"])


def a_key_was_never_stored(run: MutableEvidence) -> None:
    owner = run.event("OrderPlaced", "A1-simple")["data"]["customer"]
    run.tables["person_keys"].remove(run.row("person_keys", owner=owner))


def the_lines_do_not_add_up_to_the_total(run: MutableEvidence) -> None:
    for placed in (run.event("OrderPlaced", "A1-simple")["data"], run.history[0]["order"]):
        placed["lines"][0]["amount"] -= 1


def a_part_of_a_bundle_shipped(run: MutableEvidence) -> None:
    """Declare the lines of the order that shipped in two parcels to be the components of one bundle."""
    placed = run.event("OrderPlaced", "A2-split")["data"]
    number, parts = len(placed["lines"]) + 1, [{"sku": n["sku"], "quantity": n["quantity"]} for n in placed["lines"]]
    line = {"number": number, "sku": "set", "quantity": 1, "amount": sum(n["amount"] for n in placed["lines"])}
    placed["lines"] = [{**component, "bundle": number} for component in placed["lines"]]
    placed["bundles"] = [{"line": line, "components": parts, "first": 1}]


def a_parcel_was_captured_twice(run: MutableEvidence) -> None:
    row = run.ledger_row("captures", order_id="A1-simple")
    run.ledger["captures"].append({**row, "reference": "cap_again", "key": "A1-simple+1:capture:2"})


def a_capture_never_reached_the_gateway(run: MutableEvidence) -> None:
    run.ledger["captures"].remove(run.ledger_row("captures", order_id="A1-simple"))


def the_gateway_captured_another_amount(run: MutableEvidence) -> None:
    run.ledger_row("captures", order_id="A1-simple")["amount"] += 1


def the_gateway_captured_another_currency(run: MutableEvidence) -> None:
    run.ledger_row("captures", order_id="A1-simple")["currency"] = "USD"


def the_gateway_charged_an_unknown_order(run: MutableEvidence) -> None:
    row = run.ledger_row("captures", order_id="A1-simple")
    run.ledger["captures"].append({**row, "reference": "cap_x", "order_id": "X1", "key": "X1+1:capture:1"})


def a_capture_has_no_gateway_reference(run: MutableEvidence) -> None:
    run.event("Captured", "A1-simple")["data"]["reference"] = ""


def an_authorization_never_reached_the_gateway(run: MutableEvidence) -> None:
    run.event("Authorized", "A1-simple")["data"]["reference"] = "auth_of_nobody"


def two_authorizations_are_active(run: MutableEvidence) -> None:
    row = run.ledger_row("authorizations", order_id="A1-simple")
    run.ledger["authorizations"].append({**row, "reference": "auth_again", "captured": 0})


def parcels_were_captured_at_the_wrong_price(run: MutableEvidence) -> None:
    for index, delta in ((0, 7), (1, -7)):
        capture = [row for row in run.ledger["captures"] if row["order_id"] == "A2-split"][index]
        capture["amount"] += delta
        for event in run.tables["events"]:
            if event["data"].get("key") == capture["key"]:
                event["data"]["amount"]["amount"] += delta


def a_closed_order_still_holds_money(run: MutableEvidence) -> None:
    run.ledger_row("authorizations", order_id="A8-cancelled")["voided"] = 0


def the_sums_differ(run: MutableEvidence) -> None:
    run.ledger["voids"].clear()


def money_was_captured_before_the_hand_over(run: MutableEvidence) -> None:
    events = sorted(
        (row for row in run.tables["events"] if row["type"] in ("HandedOver", "CaptureStarted", "Captured")),
        key=lambda row: row["position"],
    )
    handed, started, captured = (row for row in events if "A1-simple" in row["stream"])
    positions = (captured["position"], handed["position"], started["position"])
    handed["position"], started["position"], captured["position"] = positions


def a_parcel_shipped_without_an_allocation(run: MutableEvidence) -> None:
    run.remove_event(run.event("StockAllocated", "EAST+TEA"))


def an_order_was_closed_with_units_left(run: MutableEvidence) -> None:
    run.remove_event(run.event("LinesCancelled", "A3-remainder"))


def a_parcel_was_never_planned(run: MutableEvidence) -> None:
    run.event("FulfillmentCreated", "A1-simple+1")["data"]["warehouse"] = "WEST"


def more_was_allocated_than_is_on_hand(run: MutableEvidence) -> None:
    run.event("StockReceived", "EAST+TEA")["data"]["quantity"] = 1


def more_was_shipped_than_allocated(run: MutableEvidence) -> None:
    run.event("StockShipped", "EAST+TEA")["data"]["quantity"] += 1


def a_cancellation_kept_its_allocation(run: MutableEvidence) -> None:
    run.remove_event(run.event("AllocationReleased", "EAST+TEA"))


def a_closed_order_still_waits_in_the_queue(run: MutableEvidence) -> None:
    row = run.event("StockBackordered", "EAST+RARE")
    run.insert_event(row, run.last_event(), data={"order_id": "A1-simple"})


def an_order_reserves_units_that_it_does_not_need(run: MutableEvidence) -> None:
    row = run.event("StockBackordered", "EAST+RARE")
    run.insert_event(row, run.last_event(), data={"order_id": "A1-simple", "quantity": 1, "reserved": 1})


def a_plan_covers_more_than_was_ordered(run: MutableEvidence) -> None:
    planned = run.event("FulfillmentPlanned", "A1-simple")["data"]["assignments"][0]
    planned["units"][0]["quantity"] += 1


def two_parcels_have_one_tracking_number(run: MutableEvidence) -> None:
    first, second = run.event("LabelPurchased", "A1-simple+1"), run.event("LabelPurchased", "A2-split+1")
    first["data"]["tracking"] = second["data"]["tracking"]


def a_projection_counted_twice(run: MutableEvidence) -> None:
    run.row("order_summary_v1", order_id="A1-simple")["units_shipped"] *= 2


def a_projection_missed_an_event(run: MutableEvidence) -> None:
    run.tables["stock_levels_v1"].pop()


def a_projection_has_an_extra_row(run: MutableEvidence) -> None:
    run.tables["stock_backorders_v1"].append({"warehouse": "EAST", "sku": "CUP", "order_id": "A4", "quantity": 1})


def the_pipeline_counts_are_off(run: MutableEvidence) -> None:
    run.row("pipeline_counts_v1", stage="closed")["orders"] += 1


def the_stock_level_is_off(run: MutableEvidence) -> None:
    run.row("stock_levels_v1", warehouse="EAST", sku="TEA")["on_hand"] += 1


def the_checkpoint_is_ahead_of_its_rows(run: MutableEvidence) -> None:
    run.tables["order_summary_v1"].remove(run.row("order_summary_v1", order_id="B1-open"))


def a_projection_has_stopped(run: MutableEvidence) -> None:
    run.row("checkpoints", name="stock_levels").update(state="stopped", stopped_at=9, reason="unknown event")


def a_closed_order_has_work_left(run: MutableEvidence) -> None:
    run.tables["step_runs"].append({**run.row("step_runs", order_id="B1-open"), "order_id": "A1-simple"})


def a_dead_run_has_no_dead_letter(run: MutableEvidence) -> None:
    run.row("step_runs", order_id="B1-open")["state"] = "dead"


def a_run_has_an_unknown_lease_owner(run: MutableEvidence) -> None:
    run.row("step_runs", order_id="B1-open").update(state="running", holder=999, epoch=1)


def a_job_belongs_to_an_unknown_order(run: MutableEvidence) -> None:
    run.row("step_runs", order_id="B1-open")["order_id"] = "X1"


def an_event_was_caused_by_another_order(run: MutableEvidence) -> None:
    run.event("Delivered", "A1-simple+1")["meta"]["correlation_id"] = "A2-split"


def an_email_was_sent_twice(run: MutableEvidence) -> None:
    row = run.ledger_row("mails", order_id="A1-simple")
    run.ledger["mails"].append({**row, "message_id": "msg_again"})


def an_email_was_never_sent(run: MutableEvidence) -> None:
    run.ledger["mails"].remove(run.ledger_row("mails", order_id="A1-simple"))


def a_label_lost_its_file(run: MutableEvidence) -> None:
    purchased = run.event("LabelPurchased", "")
    purchased["schema"] = 4
    purchased["data"]["voidable"] = True  # as from EasyPost, which always returns a file
    run.tables["label_documents"] = []


def a_label_was_bought_twice(run: MutableEvidence) -> None:
    row = run.ledger_row("labels", fulfillment_id="A1-simple+1")
    run.ledger["labels"].append({**row, "tracking": "trk_again", "key": "A1-simple+1:label:2"})


ORDER_CORRUPTIONS: list[tuple[str, Corruption]] = [
    ("K1", an_acknowledged_order_is_lost),
    ("K2", a_stored_order_was_never_submitted),
    ("K2", a_rejected_order_was_stored),
    ("K3", a_stored_quantity_differs),
    ("K3", the_content_hash_is_wrong),
    ("K4", a_version_is_missing),
    ("K4", a_version_exists_twice),
    ("K4", a_stream_does_not_begin_with_its_first_event),
    ("K5", two_events_share_a_position),
    ("K5", the_global_order_contradicts_a_stream),
    ("K6", money_is_a_float),
    ("K6", an_event_lost_a_field),
    ("K6", an_event_has_an_unknown_field),
    ("K6", an_event_has_an_unknown_schema_version),
    ("K7", a_parcel_was_handed_over_without_a_label),
    ("K7", a_payment_was_voided_and_captured),
    ("K7", a_result_has_the_wrong_key),
    ("K7", an_order_was_planned_while_it_was_held),
    ("K7", an_unnamed_release_ended_a_named_hold),
    ("K7", a_worker_released_a_named_hold),
    ("K8", an_order_was_closed_twice),
    ("K8", an_open_order_has_no_job),
    ("K8", an_event_follows_the_close),
    ("K9", a_sample_does_not_add_up),
    ("K38", a_note_contains_the_customer_name),
    ("K38", an_order_was_not_encrypted),
    ("K39", a_key_was_never_stored),
    ("K37", the_lines_do_not_add_up_to_the_total),
    ("K10", a_parcel_was_captured_twice),
    ("K10", a_capture_never_reached_the_gateway),
    ("K10", the_gateway_captured_another_amount),
    ("K10", the_gateway_captured_another_currency),
    ("K10", the_gateway_charged_an_unknown_order),
    ("K10", a_capture_has_no_gateway_reference),
    ("K10", an_authorization_never_reached_the_gateway),
    ("K10", two_authorizations_are_active),
    ("K10", parcels_were_captured_at_the_wrong_price),
    ("K11", a_closed_order_still_holds_money),
    ("K11", the_sums_differ),
    ("K12", money_was_captured_before_the_hand_over),
    ("K12", a_parcel_shipped_without_an_allocation),
    ("K12", an_order_was_closed_with_units_left),
    ("K12", a_parcel_was_never_planned),
    ("K13", more_was_allocated_than_is_on_hand),
    ("K13", more_was_shipped_than_allocated),
    ("K14", a_cancellation_kept_its_allocation),
    ("K14", a_closed_order_still_waits_in_the_queue),
    ("K14", an_order_reserves_units_that_it_does_not_need),
    ("K15", a_plan_covers_more_than_was_ordered),
    ("K15", two_parcels_have_one_tracking_number),
    ("K45", a_part_of_a_bundle_shipped),
    ("K16", a_projection_counted_twice),
    ("K16", a_projection_missed_an_event),
    ("K16", a_projection_has_an_extra_row),
    ("K16", the_pipeline_counts_are_off),
    ("K16", the_stock_level_is_off),
    ("K16", the_checkpoint_is_ahead_of_its_rows),
    ("K16", a_projection_has_stopped),
    ("K18", a_closed_order_has_work_left),
    ("K18", a_dead_run_has_no_dead_letter),
    ("K19", a_run_has_an_unknown_lease_owner),
    ("K19", a_job_belongs_to_an_unknown_order),
    ("K19", an_event_was_caused_by_another_order),
    ("K20", an_email_was_sent_twice),
    ("K20", an_email_was_never_sent),
    ("K20", a_label_was_bought_twice),
    ("K46", a_label_lost_its_file),
]
