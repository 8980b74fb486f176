-- A change to a parcel that is still in the warehouse is now a question for its packer instead of a needs-attention item,
-- and the items no longer name commands or codes. The projector recomputes them.

UPDATE checkpoints SET position = 0
WHERE model = 'attention' AND position IS NOT NULL AND EXISTS (SELECT FROM attention_items_v1);
