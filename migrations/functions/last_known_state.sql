-- Returns the position of the last order event, and a time at which the database is known to have been up to date. Right after
-- a restore or failover, only commits since that time can be lost. Stock and reservations do not count, because the
-- operator repeats lost deliveries before running `orderwright recover`, and a storefront goes on reserving.
--
-- An idle shop writes no events, but its processes renew their registrations. The margin is for the lease, which
-- a registration's expiry includes.

CREATE OR REPLACE FUNCTION last_known_state(OUT since timestamptz, OUT head bigint) LANGUAGE plpgsql AS $$
BEGIN
    SELECT e.recorded_at, e.position INTO since, head FROM events e
    WHERE e.stream NOT LIKE 'stock-%' AND e.stream NOT LIKE 'reservation-%' ORDER BY e.position DESC LIMIT 1;
    since := greatest(
        since,
        (SELECT max(h.expires_at) FROM holders h) - interval '1 minute',
        (SELECT min(h.noticed_at) FROM histories h));
    head := coalesce(head, 0);
END $$;
