-- The needs-attention rules have changed, so the projector recomputes the items. This also resumes a list that one
-- order's data had stopped. Older processes would apply the old rules, and cannot read the new kinds of item.

SELECT end_older_processes();

LOCK TABLE checkpoints IN EXCLUSIVE MODE; -- waits for a projector's transaction

UPDATE checkpoints SET position = 0, state = 'running', stopped_at = NULL, reason = '', traceback = ''
WHERE model = 'attention' AND position IS NOT NULL;
