-- The needs-attention list: stored order items, and live items from the job queue. The order list uses both too.

-- LIMIT forces one index lookup per order, even if the statement was planned while the table was empty.
-- name: watched
SELECT w.order_id FROM unnest(%(orders)b::text[]) AS o(id)
CROSS JOIN LATERAL (SELECT a.order_id FROM attention_orders_v1 a WHERE a.order_id = o.id LIMIT 1) AS w

-- name: histories
SELECT e.position, e.stream, e.version, e.type, e.schema, e.data, e.recorded_at
FROM events_of_orders(%(orders)b::text[]) AS e
WHERE e.position <= %(up_to)s
ORDER BY e.position

-- name: clear
DELETE FROM attention_items_v1 WHERE order_id = ANY (%(orders)b::text[])

-- A discarded job blocks its open order, except for an email or a refund, which is listed as money owed.
-- name: job_items
SELECT 'dead_letter' AS kind, d.order_id, 'dead-letter-' || d.id AS key, d.died_at AS since,
    'dead letter of ' || d.step AS tag, d.id AS dead_letter
FROM dead_letters d WHERE d.state = 'open' AND d.kind = 'run'
UNION ALL
SELECT 'dead_letter', '', 'dead-letter-' || d.id, d.died_at, 'dead letter from ' || d.origin, d.id
FROM dead_letters d WHERE d.state = 'open' AND d.kind = 'message'
UNION ALL
SELECT 'discarded', d.order_id, 'dead-letter-' || d.id, d.died_at, 'dead letter of ' || d.step, d.id
FROM dead_letters d JOIN step_runs r USING (order_id, step, part, ordinal)
WHERE d.state = 'discarded' AND d.kind = 'run' AND r.state = 'dead' AND d.step NOT IN ('notify', 'refund')
  AND NOT (d.step = 'deliver' AND r.ordinal > 1)
  AND (SELECT bool_and(e.type <> 'OrderClosed') FROM events e WHERE e.stream = 'order-' || d.order_id)
UNION ALL
SELECT 'stalled', r.order_id, 'plan-' || r.ordinal, r.due_at, 'not planned', NULL
FROM step_runs r
WHERE %(stalled)s AND r.state <> 'dead' AND r.step = 'allocate' AND r.due_at <= now() - interval '1 min'

-- name: page
(SELECT i.kind, i.order_id, i.key, i.since, i.problem, i.action, i.command, i.amount, i.currency, NULL::bigint
FROM attention_items_v1 i {one_page})
UNION ALL
(SELECT i.kind, i.order_id, i.key, i.since, i.tag, '', '', NULL, NULL, i.dead_letter
FROM ({job_items}) AS i {one_page})
ORDER BY since DESC, order_id DESC, key DESC LIMIT %(limit)s

-- name: one_page
WHERE (%(kind)s::text IS NULL OR i.kind = %(kind)s)
  AND (%(since)s::timestamptz IS NULL OR (i.since, i.order_id, i.key COLLATE "C") < (%(since)s, %(order)s, %(key)s))
ORDER BY i.since DESC, i.order_id DESC, i.key COLLATE "C" DESC LIMIT %(limit)s

-- name: counts
SELECT i.kind, count(*) FROM attention_items_v1 i GROUP BY i.kind
UNION ALL
SELECT i.kind, count(*) FROM ({job_items}) AS i GROUP BY i.kind
