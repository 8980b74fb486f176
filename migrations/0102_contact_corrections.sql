-- Staff can correct an order's contact details and resend emails (`ContactChanged`, `EmailResendRequested`). Older
-- processes can read neither event. The item for a rejected email has new advice.

UPDATE checkpoints SET position = 0
WHERE model = 'attention' AND position IS NOT NULL AND EXISTS (SELECT FROM attention_items_v1 WHERE kind = 'failed_email');

SELECT end_older_processes();
