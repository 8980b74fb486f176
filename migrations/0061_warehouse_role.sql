-- The dashboard role `warehouse`, and storage format 12. Older processes know neither the role nor the events for
-- packed parcels, stock counts, transfers and expected deliveries.

ALTER TABLE web_users
    DROP CONSTRAINT web_users_role_check,
    ADD CONSTRAINT web_users_role_check CHECK (role IN ('look', 'warehouse', 'operate', 'administer'));

SELECT end_older_processes();
