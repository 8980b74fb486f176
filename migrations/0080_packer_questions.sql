-- A change to a parcel that is still in the warehouse is now a question for its packer instead of a needs-attention item,
-- and some items for holds and shop changes are reworded. The projector recomputes the items.

UPDATE checkpoints SET position = 0
WHERE model = 'attention' AND position IS NOT NULL
  AND EXISTS (SELECT FROM attention_items_v1 WHERE kind IN ('parcel_check', 'hold', 'shop_change'));
