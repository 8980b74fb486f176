-- The hourly payment check during picking is now a job of its own. Queue it for the parcels that are already being picked.
-- Its ordinal is the number of payment events. A worker drops the job if the order does not need it.

INSERT INTO step_runs (order_id, step, part, ordinal, state, attempts, due_at, wake_at)
SELECT o.order_id, 'sync', 1, (SELECT count(*) FROM events WHERE stream = 'payment-' || o.order_id), 'ready', 0, now(), now()
FROM (SELECT DISTINCT order_id FROM step_runs WHERE step IN ('ship', 'stand_down')) AS o
ON CONFLICT DO NOTHING;

-- Workers now refund the payment that a cancelled order's token names at a custom provider, unless it is bound to another
-- order. Earlier releases bound only Stripe's payments. The length limit keeps each row within the limit of the index.

INSERT INTO payment_bindings (payment, order_id)
SELECT data ->> 'reference', substr(stream, length('payment-') + 1)
FROM events
WHERE type = 'Authorized' AND octet_length(data ->> 'reference') BETWEEN 1 AND 1000
ORDER BY position
ON CONFLICT DO NOTHING;
