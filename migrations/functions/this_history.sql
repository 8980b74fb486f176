-- Returns the database's system identifier and timeline. If the server hides them, the system is 0, and a hash of the
-- recovery target stands in for the timeline, so that each point-in-time recovery is still recorded once.

CREATE OR REPLACE FUNCTION this_history(OUT system bigint, OUT timeline bigint) LANGUAGE plpgsql AS $$
BEGIN
    system := (SELECT c.system_identifier FROM pg_control_system() AS c);
    timeline := ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint;
EXCEPTION WHEN insufficient_privilege OR undefined_function OR feature_not_supported OR object_not_in_prerequisite_state THEN
    system := 0;
    timeline := coalesce(hashtext(recovery_target()), 0);
END $$;
