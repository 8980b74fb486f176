-- Nobody may have the lease now: somebody does whose time is not over and who is not seen to be gone. An outside lease protects what cannot
-- check an epoch, so it is held until its time is over in any case.

CREATE OR REPLACE FUNCTION lease_is_held(wanted text) RETURNS boolean LANGUAGE sql VOLATILE AS $$
    SELECT EXISTS (
        SELECT FROM leases l
        WHERE l.name = wanted AND l.holder IS NOT NULL AND l.expires_at > clock_timestamp()
          AND (l.outside OR NOT holder_is_gone(l.holder)))
$$;
