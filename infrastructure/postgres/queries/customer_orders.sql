-- Finds orders by the pseudonym of their customer.

-- One statement, so that the rows and the checkpoint come from the same snapshot.
-- name: projected
-- The read model is complete only up to the first event that it has set aside.
SELECT least((SELECT coalesce(min(c.position), 0) FROM checkpoints c WHERE c.model = 'order_summary'),
        (SELECT min(a.position) - 1 FROM order_summary_set_aside_v1 a)),
    ARRAY(SELECT s.order_id FROM order_summary_v1 s WHERE s.customer_id = ANY (%(owners)s::text[])
        ORDER BY s.placed_position)

-- Reads one page of old orders. Returns the checkpoint, their customers who have no newer order, and the page's end.
-- name: without_recent_orders
WITH page AS MATERIALIZED (
    SELECT s.customer_id, (s.placed_at AT TIME ZONE 'UTC')::date AS day, s.placed_position
    FROM order_summary_v1 s
    WHERE ((s.placed_at AT TIME ZONE 'UTC')::date, s.placed_position) > (%(day)s::date, %(position)s::bigint)
        AND (s.placed_at AT TIME ZONE 'UTC')::date <= (%(before)s::timestamptz AT TIME ZONE 'UTC')::date
    ORDER BY 2, 3
    LIMIT %(limit)s)
SELECT (SELECT coalesce(min(c.position), 0) FROM checkpoints c WHERE c.model = 'order_summary'),
    ARRAY(SELECT p.customer_id FROM page p GROUP BY p.customer_id
        HAVING (SELECT max(s.placed_at) FROM order_summary_v1 s WHERE s.customer_id = p.customer_id) < %(before)s),
    (SELECT max(p.day) FROM page p),
    (SELECT p.placed_position FROM page p ORDER BY p.day DESC, p.placed_position DESC LIMIT 1)

-- name: placed
-- This finds an order by its stream, because its first event may be damaged.
SELECT substr(e.stream, 7), coalesce(e.data ->> 'customer', e.data ->> 'customer_id') -- the latter in schema 1
FROM events e
WHERE e.position > %(after)s AND e.position <= %(up_to)s AND e.version = 1 AND left(e.stream, 6) = 'order-'
    AND (%(before)s::timestamptz IS NULL OR (e.data ->> 'placed_at')::timestamptz < %(before)s)
ORDER BY e.position
