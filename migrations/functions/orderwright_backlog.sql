-- Runs of a step (or of all) that are due and that nobody has: zero in a fleet that keeps up, however busy it is. What waits for its time or
-- for a person is not counted; what waits for a breaker is.
--
-- A contract with the world outside (KEDA, alarms): name, argument and meaning stay. It has the rights of its owner, so such a role needs
-- EXECUTE on it and nothing else; PUBLIC does not have it. It counts to 100,000, so that a question cannot slow down what it is about.
-- Announcements lie ahead by at most ten seconds of what is due, so their index serves to find it.

CREATE OR REPLACE FUNCTION orderwright_backlog(of_step text DEFAULT NULL) RETURNS bigint LANGUAGE sql STABLE SECURITY DEFINER AS $$
    SELECT count(*)
    FROM (
        SELECT
        FROM step_runs r
        WHERE r.state = 'ready' AND r.wake_at <= statement_timestamp() + interval '10 s' AND r.due_at <= statement_timestamp()
          AND (of_step IS NULL OR r.step = of_step)
        LIMIT 100000
    ) AS due
$$;

COMMENT ON FUNCTION orderwright_backlog(text) IS 'runs of a step (or of all) that are due and that nobody has';
REVOKE EXECUTE ON FUNCTION orderwright_backlog(text) FROM PUBLIC;

-- Who may make temporary tables must not be able to put one in place of ours.
DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION orderwright_backlog(text) SET search_path = %I, pg_temp', current_schema());
END $$;
