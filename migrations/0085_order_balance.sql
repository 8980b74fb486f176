-- Payment events have new types and schemas, which older workers cannot read. The needs-attention rules now read the
-- order's balance and can find problems in orders that had none, so the projector recomputes all items.

UPDATE checkpoints SET position = 0 WHERE model = 'attention' AND position IS NOT NULL;

SELECT end_older_processes();

-- Earlier releases refunded cancelled goods only after the last parcel. Queue the job that approves such a refund for each
-- open order that was reduced. A worker drops the job if nothing is due.

INSERT INTO step_runs (order_id, step, part, ordinal, state, attempts, due_at, wake_at)
SELECT o.order_id, 'void', 1, p.refunds + 1, 'ready', 0, now(), now()
FROM (
    SELECT DISTINCT substr(stream, length('order-') + 1) AS order_id FROM events
    WHERE type IN ('LinesCancelled', 'OrderEdited', 'EditRefused')) AS o
CROSS JOIN LATERAL (
    SELECT count(*) FILTER (WHERE type = 'RefundPromised') AS refunds,
        bool_or(type IN ('Captured', 'CapturedExternally') OR data ? 'taken') AS has_money
    FROM events WHERE stream = 'payment-' || o.order_id) AS p
WHERE p.has_money AND NOT EXISTS (SELECT FROM events WHERE stream = 'order-' || o.order_id AND type = 'OrderClosed')
ON CONFLICT DO NOTHING;
