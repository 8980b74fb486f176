"""Label file invariant (K46): a recorded label has the file that the carrier returned."""

from datetime import timedelta

from tests.kit.checker.evidence import Event, Evidence, parse_timestamp
from tests.kit.checker.verdict import Findings

RETENTION = timedelta(days=90)
FIRST_SCHEMA_WITH_FILES = {"LabelPurchased": 3, "ReturnLabelPurchased": 1}


def labels_have_their_files(evidence: Evidence) -> Findings:
    """K46: if the carrier returned a file for a recorded label, the file is stored under the label's key."""
    if "label_documents" not in evidence.tables:
        return
    stored = {row["key"] for row in evidence.rows("label_documents")}
    returned = {row["key"] for row in evidence.ledger_rows("requests") if "label_document" in (row["answer"] or "")}
    for event in evidence.of_type(*FIRST_SCHEMA_WITH_FILES):
        key = event.data["key"]
        # EasyPost's labels are voidable and always have a file. A recovery does not download that of a used label.
        from_easypost = event.data.get("voidable", False) and not evidence.rows("restores")
        if (key in returned or from_easypost) and key not in stored and _must_keep_file(evidence, event):
            yield event.stream, f"the label {key} has no file"


def _must_keep_file(evidence: Evidence, event: Event) -> bool:
    placed = evidence.orders[event.order_id][0].data
    is_erased = placed.get("person", {}).get("owner") in evidence.keys.erased
    is_expired = evidence.snapshot_time - parse_timestamp(event.recorded_at) > RETENTION
    is_entered_by_staff = event.data["carrier"] == "by hand"
    predates_files = event.schema < FIRST_SCHEMA_WITH_FILES[event.type]
    return not (is_erased or is_expired or is_entered_by_staff or predates_files)
