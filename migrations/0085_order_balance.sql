-- Payment events have new types and schemas, which older workers cannot read. The needs-attention rules now read the
-- order's balance and can find problems in orders that had none, so the projector recomputes all items.

UPDATE checkpoints SET position = 0 WHERE model = 'attention' AND position IS NOT NULL;

SELECT end_older_processes();
