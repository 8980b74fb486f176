-- Cash on delivery that a lost or refused parcel did not collect is neither paid nor owed. If an order can be affected,
-- `migrate up` or a projector refills the order list and recomputes the needs-attention items.

SELECT end_older_processes();

LOCK TABLE checkpoints IN EXCLUSIVE MODE; -- waits for a projector's transaction

DO $$
BEGIN
    IF EXISTS (SELECT FROM order_summary_v1 WHERE NOT is_payment_routine) THEN
        TRUNCATE order_summary_v1, pipeline_counts_v1;
        UPDATE checkpoints SET position = 0 WHERE model IN ('order_summary', 'attention') AND position IS NOT NULL;
    END IF;
END $$;
