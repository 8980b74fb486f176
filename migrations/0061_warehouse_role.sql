-- The dashboard role `warehouse`, and storage format 12. Older processes know neither the role nor the events for
-- packed parcels, stock counts, transfers and expected deliveries.

ALTER TABLE web_users
    DROP CONSTRAINT web_users_role_check,
    ADD CONSTRAINT web_users_role_check CHECK (role IN ('look', 'warehouse', 'operate', 'administer'));

-- The removals and additions of a parcel are now one item. The projector recomputes the items.
UPDATE checkpoints SET position = 0
WHERE model = 'attention' AND position IS NOT NULL
  AND EXISTS (SELECT FROM attention_items_v1 WHERE kind = 'parcel_check');

SELECT end_older_processes();
