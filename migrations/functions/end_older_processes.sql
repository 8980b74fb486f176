-- Locks out processes of earlier releases. An incompatible migration ends with `SELECT end_older_processes();`. A
-- process that does not know that migration can then neither register nor claim runs, and exits with an error. Its runs
-- become due when its lease expires. The next worker starts with a status lookup, and the runs neither lose an attempt
-- nor become suspected poison runs.
--
-- Each process registers with the newest migration number that it knows. Owner IDs increase in registration order.

CREATE OR REPLACE FUNCTION end_older_processes() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    newest_before integer := (SELECT coalesce(max(m.version), 0) FROM orderwright_migrations m);
    last_before integer;
    free_at timestamptz;
BEGIN
    LOCK TABLE step_runs, holders, leases;
    last_before := nextval(pg_get_serial_sequence('holders', 'id'));
    free_at := greatest((SELECT max(h.expires_at) FROM holders h), clock_timestamp());
    UPDATE step_runs
    SET state = 'ready', attempts = attempts - 1, crashes = greatest(crashes, 1), holder = NULL, epoch = NULL,
        due_at = free_at, wake_at = free_at
    WHERE state = 'running';
    UPDATE leases SET holder = NULL, since = NULL, expires_at = NULL WHERE NOT outside;
    DELETE FROM holders;
    EXECUTE format(
        'ALTER TABLE holders DROP CONSTRAINT IF EXISTS of_this_release, ADD CONSTRAINT of_this_release CHECK (migration > %s)',
        newest_before);
    EXECUTE format(
        'ALTER TABLE step_runs DROP CONSTRAINT IF EXISTS of_this_release, ADD CONSTRAINT of_this_release CHECK (holder > %s)',
        last_before);
END $$;
