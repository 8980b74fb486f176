-- Counts the due and running runs of one step or of all steps. Use it for autoscaling: it follows the order rate,
-- whereas an empty backlog would scale down workers that are only just keeping up. Stability, privileges and cap are
-- the same as for orderwright_backlog.

CREATE OR REPLACE FUNCTION orderwright_load(of_step text DEFAULT NULL) RETURNS bigint LANGUAGE sql STABLE SECURITY DEFINER AS $$
    SELECT least(100000, orderwright_backlog(of_step) + (
        SELECT count(*)
        FROM (
            SELECT
            FROM step_runs r
            WHERE r.state = 'running' AND (of_step IS NULL OR r.step = of_step)
            LIMIT 100000
        ) AS carried
    ))
$$;

COMMENT ON FUNCTION orderwright_load(text) IS 'runs of a step (or of all) that are due or in the hands of a worker';
REVOKE EXECUTE ON FUNCTION orderwright_load(text) FROM PUBLIC;

-- Who may make temporary tables must not be able to put one in place of ours.
DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION orderwright_load(text) SET search_path = %I, pg_temp', current_schema());
END $$;
