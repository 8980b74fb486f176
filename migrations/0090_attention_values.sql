-- A needs-attention item now stores the SKUs, amounts and times of its sentences. The projector recomputes the items.

ALTER TABLE attention_items_v1 ADD COLUMN parts jsonb;

UPDATE checkpoints SET position = 0
WHERE model = 'attention' AND position IS NOT NULL AND EXISTS (SELECT FROM attention_items_v1);
