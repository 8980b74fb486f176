-- The time is part of the version because positions can repeat after a database restore.
-- name: order_versions
SELECT order_id, position || ' ' || extract(epoch FROM updated_at)
FROM order_summary_v1
WHERE order_id = ANY (%(orders)s::text[])
