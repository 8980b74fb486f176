-- migrate:no-transaction
-- Finds an order by any tracking number that its parcels or returns have had, ignoring case and punctuation.

CREATE INDEX CONCURRENTLY IF NOT EXISTS events_by_tracking_number ON events (
    left(upper(regexp_replace((data ->> 'tracking') COLLATE "C", '[^0-9A-Za-z]', '', 'g')), 100), position)
WHERE type IN ('LabelPurchased', 'TrackingNamed', 'TrackingCorrected', 'SentAnyway', 'ReturnLabelPurchased');
