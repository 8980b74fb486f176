"""Convert EasyPost's tracking data to a parcel status, such as in transit or delivered."""

from datetime import datetime, timedelta

from orderwright.domain.outside import ParcelStatus
from orderwright.infrastructure.gateways.easypost.objects import Shipment, Tracker

IN_TRANSIT_POLL_FACTOR = 12
_WITH_CARRIER = {"in_transit", "out_for_delivery", "available_for_pickup", "delivered", "return_to_sender"}
_TIME_ZONE_MARGIN = timedelta(days=1)  # carriers may report a scan in local time


def parcel_status(shipment: Shipment, now: datetime, poll_interval: timedelta) -> ParcelStatus:
    """Return the status. `failure` and `error` do not prove a loss, so such a parcel stays in transit."""
    tracker = _since_purchase(shipment)
    scans = tracker.tracking_details
    at = max((scan.datetime for scan in scans if scan.datetime), default=now)
    if shipment.postage_label:
        at = max(at, shipment.postage_label.created_at)
    scanned = tracker.status in _WITH_CARRIER or any(scan.datetime and scan.status in _WITH_CARRIER for scan in scans)
    if tracker.status in {"delivered", "return_to_sender"}:
        # A returned parcel is also "delivered" when it reaches the sender.
        returned = "return_to_sender" in {tracker.status, *(scan.status for scan in scans)}
        return ParcelStatus(status="returned" if returned else "delivered", at=min(at, now), scanned=scanned)
    slow_interval = poll_interval * IN_TRANSIT_POLL_FACTOR
    if tracker.status == "cancelled" or (shipment.is_voided and not scanned):
        return ParcelStatus(status="voided", at=now, poll_after=slow_interval, scanned=scanned)
    return ParcelStatus(
        status="in_transit", at=at, poll_after=slow_interval if scanned else poll_interval, scanned=scanned
    )


def _since_purchase(shipment: Shipment) -> Tracker:
    """Return the tracker without scans from before the label. Carriers reuse numbers, and EasyPost their trackers."""
    tracker = shipment.tracker or Tracker(status="unknown")
    if not shipment.postage_label:
        return tracker
    start = shipment.postage_label.created_at - _TIME_ZONE_MARGIN
    old = {scan.status for scan in tracker.tracking_details if scan.datetime and scan.datetime < start}
    if not old:
        return tracker
    scans = [scan for scan in tracker.tracking_details if scan.datetime and scan.datetime >= start]
    status = tracker.status
    if status in old | _WITH_CARRIER and status not in {scan.status for scan in scans}:
        status = (scans[-1].status if scans else None) or "unknown"  # EasyPost lists the oldest scan first
    return Tracker(status=status, tracking_details=scans)
