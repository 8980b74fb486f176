-- Returns true if the lease has not expired and its owner is not known to be dead. An `outside` lease protects a
-- resource that cannot check fencing tokens, so it always counts as held until it expires.

CREATE OR REPLACE FUNCTION lease_is_held(wanted text) RETURNS boolean LANGUAGE sql VOLATILE AS $$
    SELECT EXISTS (
        SELECT FROM leases l
        WHERE l.name = wanted AND l.holder IS NOT NULL AND l.expires_at > clock_timestamp()
          AND (l.outside OR NOT holder_is_gone(l.holder)))
$$;
