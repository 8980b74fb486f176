-- Counts the due, unclaimed runs of one step or of all steps. The result is zero while workers keep up. Runs that wait
-- for a circuit breaker are counted; runs scheduled for later or awaiting an operator are not.
--
-- This is a public interface for KEDA and alerting: its name, argument and meaning are stable. It is SECURITY DEFINER,
-- so a caller needs only EXECUTE, which PUBLIC does not have. The count is capped at 100,000 to limit its cost. It can
-- use the wake-up index because a due run's next wake-up is at most ten seconds away.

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
