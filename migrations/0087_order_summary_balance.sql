-- The payment status now follows the order's balance, which includes prepayments and money outside the gateway. SQL cannot
-- compute a balance, so `migrate up` or a projector refills the `order_summary` read model. Older projectors must not.

SELECT end_older_processes();

LOCK TABLE checkpoints IN EXCLUSIVE MODE; -- waits for a projector's transaction

TRUNCATE order_summary_v1, pipeline_counts_v1;

-- The columns have no defaults, so an older projector that still has its lease in etcd cannot insert a row.
ALTER TABLE order_summary_v1
    ADD COLUMN paid bigint NOT NULL,
    ADD COLUMN returned bigint NOT NULL,
    ADD COLUMN payment_phase text NOT NULL,
    ADD COLUMN is_payment_routine boolean NOT NULL;

UPDATE checkpoints SET position = 0 WHERE model = 'order_summary' AND position IS NOT NULL;
