-- Returns the last time at which the installation is known to have run: its last order event, or the end of a process's
-- registration. A process renews its registration even if the shop is idle, and `keep_sign_of_life` keeps the end of a
-- deleted one.

CREATE OR REPLACE FUNCTION last_sign_of_life() RETURNS timestamptz LANGUAGE sql AS $$
    SELECT greatest(
        (last_known_state()).since,
        (SELECT max(h.expires_at) FROM holders h),
        (SELECT i.last_alive_at FROM installation i))
$$;
