-- Trigger function that keeps the end of a deleted registration, so that a clean stop, a cleanup or a migration does not
-- erase the last sign of life. An expired registration counts only until its expiry, because it may be from a backup.
-- The function is SECURITY DEFINER, because no process may update `installation`.

CREATE OR REPLACE FUNCTION keep_sign_of_life() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
BEGIN
    UPDATE installation SET last_alive_at = greatest(last_alive_at, least(OLD.expires_at, clock_timestamp()))
    WHERE single_row;
    RETURN NULL;
END $$;

REVOKE EXECUTE ON FUNCTION keep_sign_of_life() FROM PUBLIC;

-- A role that can create temporary tables must not be able to substitute them for ours.
DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION keep_sign_of_life() SET search_path = %I, pg_temp', current_schema());
END $$;
