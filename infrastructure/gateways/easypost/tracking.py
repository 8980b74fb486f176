"""Convert EasyPost's tracking data to a parcel status, such as in transit or delivered."""

from datetime import datetime, timedelta

from orderwright.domain.outside import ParcelStatus
from orderwright.infrastructure.gateways.easypost.objects import Shipment, Tracker

IN_TRANSIT_POLL_FACTOR = 12


def parcel_status(shipment: Shipment, now: datetime, poll_interval: timedelta) -> ParcelStatus:
    """Return the status. `failure` and `error` do not prove a loss, so such a parcel stays in transit."""
    tracker = shipment.tracker or Tracker(status="unknown")
    scans = tracker.tracking_details
    at = max((scan.datetime for scan in scans if scan.datetime), default=now)
    if tracker.status in {"delivered", "return_to_sender"}:
        # A returned parcel is also "delivered" when it reaches the sender.
        returned = "return_to_sender" in {tracker.status, *(scan.status for scan in scans)}
        return ParcelStatus(status="returned" if returned else "delivered", at=min(at, now))
    unscanned = tracker.status in {"unknown", "pre_transit"}
    slow_interval = poll_interval * IN_TRANSIT_POLL_FACTOR
    if tracker.status == "cancelled" or (unscanned and shipment.is_voided):
        return ParcelStatus(status="voided", at=now, poll_after=slow_interval)
    return ParcelStatus(status="in_transit", at=at, poll_after=poll_interval if unscanned else slow_interval)
