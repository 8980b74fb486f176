-- Claims the due runs of these orders and steps. The attempt is counted at claim time.
-- Only release 0.10.0 calls this function. Drop it in the migration that ends that release.
--
-- Looks up each order separately and avoids `state = 'ready'`, so that the planner cannot choose to scan all ready runs
-- (see append_batch).

CREATE OR REPLACE FUNCTION claim_runs(
    orders text[], steps text[], only_dependency text, excluded text[], by_holder integer
) RETURNS TABLE (
    order_id text, step text, part integer, ordinal integer, attempts integer, epoch bigint, crashes integer,
    failing_since timestamptz, dependency text, at timestamptz
) LANGUAGE plpgsql SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    RETURN QUERY
    WITH due AS (
        SELECT w.*
        FROM unnest(orders) AS o(id)
        CROSS JOIN LATERAL (
            SELECT r.order_id, r.step, r.part, r.ordinal
            FROM step_runs r
            WHERE r.order_id = o.id AND r.step = ANY (steps)
              AND job_is_selected(r.step, r.dependency, only_dependency, excluded)
              AND r.state NOT IN ('running', 'dead') AND r.crashes < 2 AND r.due_at <= clock_timestamp()
            FOR UPDATE SKIP LOCKED
        ) AS w
    )
    UPDATE step_runs r
    SET state = 'running', attempts = r.attempts + 1, holder = by_holder, epoch = nextval('epochs'),
        first_tried_at = coalesce(r.first_tried_at, clock_timestamp()), parked_on = NULL, lost_by = NULL
    FROM due
    WHERE (r.order_id, r.step, r.part, r.ordinal) = (due.order_id, due.step, due.part, due.ordinal)
    RETURNING r.order_id, r.step, r.part, r.ordinal, r.attempts, r.epoch, r.crashes, r.failed_at[1], r.dependency,
        clock_timestamp();
END $$;
