-- The changes for which clients wait.

-- name: notify
SELECT pg_notify(%(channel)s, id) FROM unnest(%(orders)s::text[]) AS id

-- name: positions
SELECT p.order_id, p.position FROM positions_of_orders(%(orders)s::text[]) AS p
