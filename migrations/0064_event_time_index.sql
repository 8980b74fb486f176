-- migrate:no-transaction
-- Finds the positions of a period's events without reading the older ones. A binary search over the positions would
-- miss events, because `recorded_at` can decrease: transactions overlap, and a database clock can be set back.

CREATE INDEX CONCURRENTLY IF NOT EXISTS events_by_time ON events (recorded_at, position);
