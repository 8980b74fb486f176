-- A confirmed copy must stay away from live services, a process that cannot start must send only one alert, and `doctor`
-- must list the orders that a restore has lost after the outbox has pruned their rows.

ALTER TABLE restores ADD COLUMN is_copy boolean NOT NULL DEFAULT false, ADD COLUMN alerted boolean NOT NULL DEFAULT false;
COMMENT ON COLUMN restores.is_copy IS 'set by orderwright resume --copy; any such row makes the database a copy';
COMMENT ON COLUMN restores.alerted IS 'whether orderwright run has emailed that the database waits';

CREATE TABLE lost_orders (
    order_id text PRIMARY KEY,
    dismissed boolean NOT NULL DEFAULT false
);
COMMENT ON TABLE lost_orders IS 'orders that left the outbox after the backup, which orderwright recover did not find';
