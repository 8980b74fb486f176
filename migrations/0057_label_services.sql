-- Older processes cannot read schema 2 of ParcelDetailsSet, and would buy labels without the price limit.

SELECT end_older_processes();

UPDATE attention_items_v1 SET action = replace(action, 'parcel''s details with', 'parcel''s details or service with')
WHERE tag = 'hold SHIPPING_LABEL';

-- An address hold now shows the carrier's code, which only the events have. The projector recomputes the items.
UPDATE checkpoints SET position = 0
WHERE model = 'attention' AND position IS NOT NULL
  AND EXISTS (SELECT FROM attention_items_v1 WHERE tag = 'hold INCORRECT_ADDRESS');
