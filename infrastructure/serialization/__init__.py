"""Convert events and snapshots to and from their stored JSON."""
