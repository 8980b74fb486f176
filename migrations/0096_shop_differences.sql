-- The connector keeps a refused edit of a shop's order pending, lists older orders for a decision, and reads the shop's
-- order numbers. `ShopOrderRead` and `ShopConflictDetected` gain fields and `ShopConflictResolved` is new, which older
-- processes cannot read.

SELECT end_older_processes();

ALTER TABLE shop_orders
    ADD COLUMN decision text NOT NULL DEFAULT '',
    ADD COLUMN number text NOT NULL DEFAULT '';

CREATE INDEX shop_orders_by_number ON shop_orders (ltrim(regexp_replace(number, '[^0-9]', '', 'g'), '0'))
WHERE number <> '';

-- Earlier releases advised shipping these orders by hand, so only an operator may import them.
UPDATE shop_orders SET decision = 'pending' WHERE order_id = '' AND problem LIKE '%older than the start date%';

-- Read the unfinished orders again, for their numbers and conflicts.
UPDATE shop_orders SET due_at = clock_timestamp()
WHERE due_at IS NOT NULL OR order_id IN (SELECT order_id FROM attention_items_v1 WHERE kind = 'shop_change');

-- The advice now names the goods that a release ships.
UPDATE checkpoints SET position = 0
WHERE model = 'attention' AND position IS NOT NULL
  AND EXISTS (SELECT FROM attention_items_v1 JOIN shop_orders USING (order_id));
