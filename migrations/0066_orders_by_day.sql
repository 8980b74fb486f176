-- migrate:no-transaction
-- Finds the first and the last order of each day, so that a list with a date filter reads no other orders.
-- The name is the one that PostgreSQL gives this index in a rebuild of `order_summary`.

CREATE INDEX CONCURRENTLY IF NOT EXISTS order_summary_v1_timezone_placed_position_idx
ON order_summary_v1 (((placed_at AT TIME ZONE 'UTC')::date), placed_position);
