-- `ShopOrderRead` and `ShopConflictDetected` gain fields about the payment, which older processes cannot read. An unpaid
-- order of a connected shop no longer lists money as owed, so the connector reads the orders with such an item again,
-- and the projector recomputes their advice.

SELECT end_older_processes();

UPDATE shop_orders SET due_at = clock_timestamp()
WHERE order_id IN (SELECT order_id FROM attention_items_v1 WHERE kind = 'money_owed');

UPDATE checkpoints SET position = 0
WHERE model = 'attention' AND position IS NOT NULL
  AND EXISTS (SELECT FROM attention_items_v1 JOIN shop_orders USING (order_id) WHERE kind = 'money_owed');
