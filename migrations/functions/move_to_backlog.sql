-- Moves a checkout queue's jobs that were due before a time to the backlog. The limit keeps the statement short, and
-- the next sweep moves the rest.
--
-- The settings leave only the plan that reads this queue's part of `step_runs_queue` (see claim_jobs).

CREATE OR REPLACE FUNCTION move_to_backlog(of_step text, of_dependency text, due_before timestamptz) RETURNS void
LANGUAGE plpgsql SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off
SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    UPDATE step_runs SET is_checkout = false
    WHERE ctid = ANY (ARRAY(
        SELECT r.ctid
        FROM step_runs r
        WHERE r.state = 'ready' AND r.crashes < 2
          AND (r.step, r.dependency, r.is_checkout) = (of_step, of_dependency, true) AND r.due_at < due_before
        ORDER BY least(r.queued_at, r.due_at), r.order_position
        LIMIT 10000
        FOR UPDATE SKIP LOCKED));
END $$;
