-- For a migration that processes of the releases before must not outlive: `SELECT end_older_processes();` in its last line is all. Whoever does
-- not know that migration can be no holder from then on and claims nothing, and ends by the error that he gets. What he had in hand is due once
-- he cannot believe any more that it is his; whoever has it next asks the outside first, and it costs neither an attempt nor a suspicion.
--
-- A process registers with the number of the newest migration that it knows. Whoever registered before has a smaller id than all who follow.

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
