-- The orders that built-in projections have set aside. {table} is the table of one projection.

-- name: orders
SELECT a.order_id FROM {table} AS a

-- name: reasons
SELECT a.order_id, a.reason FROM {table} AS a ORDER BY a.position

-- name: now
SELECT clock_timestamp()

-- name: projections
SELECT 'order_summary' WHERE EXISTS (SELECT FROM order_summary_set_aside_v1)
UNION ALL SELECT 'overview' WHERE EXISTS (SELECT FROM overview_set_aside_v1)
UNION ALL SELECT 'attention' WHERE EXISTS (SELECT FROM attention_set_aside_v1)

-- name: remove_for_retry
DELETE FROM {table} WHERE order_id = ANY (ARRAY(
    SELECT a.order_id FROM {table} AS a WHERE partition_of(a.order_id, %(partitions)s) = %(partition)s
    ORDER BY a.tried_at LIMIT %(limit)s))
RETURNING order_id, position
