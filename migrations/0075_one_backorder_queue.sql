-- The backorder queues of a SKU's warehouses now form one queue, in the sequence of `since`, and a `ship-complete` order
-- reserves all its units. Orders that already wait come first. Their `allocate` jobs run now, which records their true
-- time and reservation, and ships those whose stock has arrived.

LOCK TABLE stock_levels_v1 IN SHARE MODE; -- waits for a projector's transaction

ALTER TABLE stock_queue_v1
    ADD COLUMN since timestamptz NOT NULL DEFAULT '1970-01-01 00:00+00',
    ADD COLUMN local bigint NOT NULL DEFAULT 0;

ALTER TABLE stock_queue_blocks_v1
    ADD COLUMN local bigint NOT NULL DEFAULT 0,
    ADD COLUMN first_since timestamptz NOT NULL DEFAULT '1970-01-01 00:00+00',
    ADD COLUMN last_since timestamptz NOT NULL DEFAULT '1970-01-01 00:00+00';

DELETE FROM stock_queue_blocks_v1;

INSERT INTO stock_queue_blocks_v1 (warehouse, sku, block, claimed)
SELECT warehouse, sku, block, sum(backordered) FROM stock_queue_v1 WHERE backordered > 0 GROUP BY warehouse, sku, block;

-- The first job of an order has the ordinal 1, and waits only for the release date of a preorder.
UPDATE step_runs r SET due_at = now(), wake_at = now() + w.place * interval '1 us'
FROM (
    SELECT p.order_id, row_number() OVER (ORDER BY e.position) AS place
    FROM step_runs p JOIN events e ON e.stream = 'order-' || p.order_id AND e.version = 1
    WHERE p.step = 'allocate' AND p.ordinal > 1) AS w
WHERE r.order_id = w.order_id AND r.step = 'allocate' AND r.state = 'ready' AND r.due_at > now();
