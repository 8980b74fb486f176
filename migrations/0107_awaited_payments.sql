-- Money that a customer has only promised is now awaited, and both accounts follow the same refund rules. SQL cannot
-- compute a balance, so `migrate up` or a projector refills the order list and recomputes the needs-attention items.
-- Older processes would apply the old rules, and would ship an order that must wait for its payment.

SELECT end_older_processes();

LOCK TABLE checkpoints IN EXCLUSIVE MODE; -- waits for a projector's transaction

TRUNCATE order_summary_v1, pipeline_counts_v1;

-- The column has no default, so an older projector that still has its lease in etcd cannot insert a row.
ALTER TABLE order_summary_v1 ADD COLUMN awaited bigint NOT NULL;

CREATE INDEX ON order_summary_v1 (placed_position) WHERE awaited > 0;

UPDATE checkpoints SET position = 0 WHERE model IN ('order_summary', 'attention') AND position IS NOT NULL;
