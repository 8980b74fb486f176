-- Acquires a lease and returns its new fencing token, or NULL if it is unavailable. Callers poll, so a held lease is
-- checked without locking and a locked row is skipped. The token is allocated under the row lock, so a lease's tokens
-- always increase.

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
