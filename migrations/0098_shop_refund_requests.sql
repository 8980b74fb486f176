-- `ShopRefundRequested` is new, and `ShopOrderRead` gains fields about it. Older processes cannot read them. The item for
-- money owed now names the goods and links to the shop, so the projector recomputes it.

SELECT end_older_processes();

UPDATE checkpoints SET position = 0
WHERE model = 'attention' AND position IS NOT NULL
  AND EXISTS (SELECT FROM attention_items_v1 JOIN shop_orders USING (order_id) WHERE kind = 'money_owed');
