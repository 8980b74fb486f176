-- Read model statements for the projector, the CLI and the dashboard.

-- name: summaries
SELECT s.order_id, s.customer_id, s.country, s.currency, s.payment, s.fulfillment, s.holds, s.stage, s.outcome, s.risk,
    s.cancelling, s.cancel_reason, s.failed_steps, s.total, s.authorized, s.captured, s.voided, s.refunded, s.lines,
        s.units,
    s.units_cancelled, s.units_backordered, s.units_shipped, s.units_delivered, s.parcels, s.parcel_details,
    s.placed_at, s.updated_at, s.placed_position, s.position, s.last_event,
    s.paid, s.returned, s.payment_phase, s.is_payment_routine, s.awaited, s.decline_code, s.channel, s.tags
FROM order_summary_v1 s
WHERE s.order_id = ANY (%(orders)b::text[])

-- OFFSET forces one index lookup for each stream.
-- name: streams
SELECT e.stream, e.position, e.type, e.schema, e.data::text
FROM unnest(%(streams)b::text[]) AS s(stream)
CROSS JOIN LATERAL (SELECT * FROM events WHERE stream = s.stream OFFSET 0) AS e
WHERE e.position <= %(up_to)s
ORDER BY e.stream, e.version

-- name: add_counts
INSERT INTO pipeline_counts_v1 AS counts (stage, orders)
SELECT n.stage, n.change FROM unnest(%(stages)b::text[], %(change)b::bigint[]) AS n(stage, change)
ON CONFLICT (stage) DO UPDATE SET orders = counts.orders + excluded.orders

-- name: add_rates
INSERT INTO order_rates_v1 AS rates (minute, accepted, closed, died)
SELECT n.minute, n.accepted, n.closed, n.died
FROM unnest(%(minutes)b::timestamptz[], %(accepted)b::bigint[], %(closed)b::bigint[], %(died)b::bigint[])
    AS n(minute, accepted, closed, died)
ON CONFLICT (minute) DO UPDATE
SET accepted = rates.accepted + excluded.accepted, closed = rates.closed + excluded.closed,
    died = rates.died + excluded.died

-- Indexes the SKUs that edits added. The order may already have them.
-- name: add_skus
INSERT INTO order_articles_v1 (sku, placed_position)
SELECT n.sku, e.position
FROM unnest(%(streams)s::text[], %(skus)s::text[]) AS n(stream, sku)
JOIN events e ON e.stream = n.stream AND e.version = 1
ON CONFLICT DO NOTHING

-- name: levels
SELECT l.warehouse, l.sku, l.on_hand, l.allocated, l.backordered, l.received, l.shipped, l.adjusted, l.position,
    l.updated_at, l.transferred, l.known, l.count_requested_at, l.count_requested_for, l.reserved, l.sold
FROM unnest(%(warehouses)b::text[], %(skus)b::text[]) AS k(warehouse, sku)
JOIN stock_levels_v1 l USING (warehouse, sku)

-- name: queued
SELECT q.warehouse, q.sku, q.order_id, q.quantity
FROM unnest(%(warehouses)b::text[], %(skus)b::text[], %(orders)b::text[]) AS k(warehouse, sku, order_id)
JOIN stock_backorders_v1 q USING (warehouse, sku, order_id)

-- Parcels that await picking or shipment, oldest first, except those that a warehouse's own service ships.
-- name: picking
SELECT s.order_id, (p ->> 'number')::int, s.placed_position
FROM order_summary_v1 s CROSS JOIN jsonb_array_elements(s.parcel_details) AS p
WHERE s.stage = ANY (%(stages)s::text[]) AND p ->> 'state' = 'picking' AND NOT s.cancelling AND s.holds = '{}'
  AND (p ? 'ready_for_pickup') = %(ready)s
  AND (%(ready)s OR NOT EXISTS (
      SELECT FROM events e
      WHERE e.stream = 'fulfillment-' || s.order_id || '+' || (p ->> 'number') AND e.version = 1
        AND e.data ->> 'own_service' = 'true' AND e.data ->> 'sender' = 'service'))
  AND (%(warehouse)s::text IS NULL OR p ->> 'warehouse' = %(warehouse)s)
  AND (s.placed_position, (p ->> 'number')::int) > (%(after)s, %(after_number)s)
ORDER BY s.placed_position, 2
LIMIT %(limit)s

-- name: stock
SELECT l.warehouse, l.sku, l.on_hand, l.allocated, l.backordered, greatest(l.available, 0), l.received, l.shipped,
    l.adjusted, l.updated_at, l.transferred, coalesce(d.incoming, 0), coalesce(d.in_transit, 0), l.known,
    l.reserved, l.sold
FROM stock_levels_v1 l
CROSS JOIN LATERAL (
    SELECT sum(outstanding)::bigint AS incoming, sum(outstanding) FILTER (WHERE origin <> '')::bigint AS in_transit
    FROM stock_deliveries_v1 WHERE warehouse = l.warehouse AND sku = l.sku) AS d
WHERE (%(sku)s::text IS NULL OR l.sku = %(sku)s) AND (%(warehouse)s::text IS NULL OR l.warehouse = %(warehouse)s)
  AND (%(skus)s::text[] IS NULL OR l.sku IN (SELECT unnest(%(skus)s::text[])))
  AND (%(after_warehouse)s::text IS NULL OR (l.warehouse, l.sku) > (%(after_warehouse)s, %(after_sku)s))
ORDER BY l.warehouse, l.sku
LIMIT %(limit)s

-- name: deliveries
SELECT d.warehouse, d.sku, d.delivery, d.quantity, d.outstanding, d.expected_on, d.origin, d.announced_at
FROM stock_deliveries_v1 d
WHERE (%(sku)s::text IS NULL OR d.sku = %(sku)s) AND (%(warehouse)s::text IS NULL OR d.warehouse = %(warehouse)s)
  AND (%(skus)s::text[] IS NULL OR d.sku IN (SELECT unnest(%(skus)s::text[])))
  AND (%(delivery)s::text IS NULL OR d.delivery = %(delivery)s)
  AND (d.warehouse, d.sku, d.delivery) > (%(after_warehouse)s, %(after_sku)s, %(after_delivery)s)
ORDER BY d.warehouse, d.sku, d.delivery
LIMIT %(limit)s

-- The path skips the lines of a damaged order, which must not stop the stock levels.
-- name: ordered_complete
SELECT line ->> 'sku', o.id, sum((line ->> 'quantity')::numeric)::bigint
FROM unnest(%(orders)s::text[]) AS o(id)
CROSS JOIN LATERAL (SELECT data FROM events WHERE stream = 'order-' || o.id AND version = 1 LIMIT 1) AS e
CROSS JOIN jsonb_path_query(e.data, '$.lines[*] ? (@.quantity.abs() < 1e15)') AS line
WHERE e.data ->> 'policy' = 'ship-complete'
GROUP BY 1, 2

-- name: block_totals
SELECT k.warehouse, k.sku, k.block, t.*
FROM unnest(%(warehouses)s::text[], %(skus)s::text[], %(blocks)s::bigint[]) AS k(warehouse, sku, block)
CROSS JOIN LATERAL (
    SELECT sum(q.backordered)::bigint AS claimed, sum(q.local)::bigint, min(q.since), max(q.since)
    FROM stock_queue_v1 q
    WHERE q.block = k.block AND q.sku = k.sku AND q.warehouse = k.warehouse AND q.backordered > 0) AS t
WHERE t.claimed > 0

-- One statement, so that the levels, queues and deliveries are from the same moment. The arrays are in subqueries, so
-- that PostgreSQL reuses the plan; planning takes longer than execution.
-- name: supplies
SELECT l.sku, l.warehouse, l.on_hand - l.allocated - l.reserved,
    (SELECT json_build_array(coalesce(sum(b.claimed - b.local), 0), coalesce(sum(b.local), 0)) FROM stock_queue_blocks_v1 b
     WHERE b.sku = l.sku AND b.warehouse = l.warehouse),
    (SELECT json_agg(json_build_array(d.expected_on, d.outstanding)) FROM stock_deliveries_v1 d
     WHERE d.sku = l.sku AND d.warehouse = l.warehouse AND d.expected_on IS NOT NULL),
    (SELECT json_object_agg(q.order_id, json_build_array(
        ahead.flexible, ahead.local, CASE WHEN q.warehouse = l.warehouse THEN q.backordered ELSE 0 END))
     FROM stock_queue_v1 q
     CROSS JOIN LATERAL (
        SELECT coalesce(sum(part.claimed - part.local), 0) AS flexible, coalesce(sum(part.local), 0) AS local
        FROM stock_queue_blocks_v1 b
        CROSS JOIN LATERAL (
            SELECT b.claimed, b.local WHERE b.last_since < q.since
            UNION ALL
            SELECT a.backordered, a.local FROM stock_queue_v1 a
            WHERE b.last_since >= q.since AND a.block = b.block AND a.sku = b.sku AND a.warehouse = b.warehouse
              AND (a.since, a.warehouse, a.place) < (q.since, q.warehouse, q.place)) AS part
        WHERE b.sku = l.sku AND b.warehouse = l.warehouse AND b.first_since <= q.since) AS ahead
     WHERE q.order_id = ANY ((SELECT %(orders)b::text[])::text[]) AND q.sku = l.sku)
FROM stock_levels_v1 l
WHERE l.sku = ANY ((SELECT %(skus)b::text[])::text[])

-- name: rates
SELECT r.minute, r.accepted, r.closed, r.died
FROM order_rates_v1 r
WHERE r.minute > date_trunc('minute', now()) - make_interval(mins => %(minutes)s)
ORDER BY r.minute

-- name: decisions
SELECT d.at, d.who, d.stream, d.type FROM decisions_v1 d ORDER BY d.position DESC LIMIT %(limit)s

-- name: counts
SELECT c.stage, c.orders FROM pipeline_counts_v1 c

-- name: totals
SELECT s.payment, s.fulfillment, coalesce(s.outcome, ''), s.currency, count(*), sum(s.total)::bigint,
    sum(s.authorized)::bigint, sum(s.captured)::bigint, sum(s.voided)::bigint, sum(s.refunded)::bigint
FROM order_summary_v1 s
GROUP BY 1, 2, 3, 4
ORDER BY 5 DESC, 1, 2, 3, 4

-- name: returns
SELECT r.order_id, r.number, r.position
FROM unnest(%(statuses)s::text[]) AS s(status)
CROSS JOIN LATERAL (
    SELECT * FROM returns_v1 r
    WHERE r.status = s.status AND r.position < coalesce(%(before)s::bigint, 9223372036854775807)
    ORDER BY r.position DESC LIMIT %(limit)s) AS r
ORDER BY r.position DESC LIMIT %(limit)s

-- `min` reads one index entry. With EXISTS, the planner could scan a table for an early match.
-- name: match_sku_and_prefix
SELECT coalesce((SELECT min(sku) FROM order_articles_v1 WHERE sku >= %(text)s) = %(text)s, false),
    coalesce(starts_with((SELECT min(order_id) FROM order_summary_v1 WHERE order_id >= %(text)s), %(text)s), false)

-- name: set_aside_in_order_summary
SELECT a.order_id FROM order_summary_set_aside_v1 a ORDER BY a.position

-- name: set_aside_in_overview
SELECT a.order_id FROM overview_set_aside_v1 a ORDER BY a.position
