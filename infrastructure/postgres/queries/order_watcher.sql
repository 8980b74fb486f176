-- The changes for which clients wait.

-- name: notify
SELECT pg_notify(%(channel)s, id) FROM unnest(%(orders)s::text[]) AS id

-- name: positions
-- The position of each order's latest event, or 0. The streams are those of `events_of_orders`. `+ 0` keeps the planner
-- from searching the whole log backward for the maximum.
SELECT o.id, greatest(0,
    (SELECT max(e.position + 0) FROM events e
     WHERE e.stream = ANY (ARRAY['order-' || o.id, 'payment-' || o.id, 'process-' || o.id, 'returns-' || o.id])),
    (SELECT max(e.position + 0) FROM events e
     WHERE e.stream > 'fulfillment-' || o.id || '+' AND e.stream < 'fulfillment-' || o.id || ','))
FROM unnest(%(orders)s::text[]) AS o(id)
