-- A needs-attention item now names its actions, and several rules have changed. The projector recomputes all items.

ALTER TABLE attention_items_v1 ADD COLUMN actions jsonb NOT NULL DEFAULT '[]';

UPDATE checkpoints SET position = 0 WHERE model = 'attention' AND position IS NOT NULL;
