-- The new epoch, or NULL if the lease is not to be had. Who waits asks often, so a lease that is held is looked at without a lock, and nobody
-- waits for a locked row: who finds one comes again. The sequence is asked while the row is locked, so that epochs of a name only grow.

CREATE OR REPLACE FUNCTION take_lease(wanted text, by_holder integer, for_time interval, is_outside boolean) RETURNS bigint
LANGUAGE plpgsql AS $$
DECLARE
    new_epoch bigint;
BEGIN
    IF lease_is_held(wanted) OR holder_is_gone(by_holder) THEN
        RETURN NULL;
    END IF;
    INSERT INTO leases (name) VALUES (wanted) ON CONFLICT DO NOTHING;
    PERFORM FROM leases l WHERE l.name = wanted FOR UPDATE SKIP LOCKED;
    IF FOUND AND NOT lease_is_held(wanted) THEN
        UPDATE leases l
        SET holder = by_holder, epoch = nextval('epochs'), outside = is_outside,
            since = clock_timestamp(), expires_at = clock_timestamp() + for_time
        WHERE l.name = wanted
        RETURNING l.epoch INTO new_epoch;
    END IF;
    RETURN new_epoch;
END $$;
