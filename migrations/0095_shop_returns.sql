-- `ReturnRefundedInShop`, `ReturnRestockedInShop` and schema 3 of `ShopOrderRead` are new, and older processes cannot read
-- them. The connector reads the orders with an item about a return, a parcel or money again, which records their refunds
-- and their address in the shop. The projector recomputes the items.

SELECT end_older_processes();

UPDATE shop_orders SET due_at = clock_timestamp()
WHERE order_id IN (SELECT order_id FROM attention_items_v1 WHERE kind IN ('money_owed', 'return', 'undelivered'));

UPDATE checkpoints SET position = 0
WHERE model = 'attention' AND position IS NOT NULL
  AND EXISTS (SELECT FROM attention_items_v1 JOIN shop_orders USING (order_id));
