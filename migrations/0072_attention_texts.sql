-- A requested return now names a bundle instead of its components, and a stock check after a write-off names the
-- write-off. The projector recomputes the items.

UPDATE checkpoints SET position = 0
WHERE model = 'attention' AND position IS NOT NULL
  AND EXISTS (SELECT FROM attention_items_v1 WHERE kind = 'stock_check' OR tag LIKE 'return % requested');
