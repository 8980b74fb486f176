-- The predecessor of change_jobs. Only append_units calls it.

CREATE OR REPLACE FUNCTION change_work(
    good integer[],
    s_unit integer[], s_order text[], s_step text[], s_part integer[], s_ordinal integer[],
    s_state text[], s_due double precision[], s_keep boolean[], s_error text[], s_park text[],
    w_unit integer[], w_order text[], w_step text[], w_part integer[], w_ordinal integer[], w_due timestamptz[],
    w_carried boolean[],
    d_unit integer[], d_order text[], d_step text[], d_part integer[], d_ordinal integer[],
    v_unit integer[], v_order text[], v_step text[], v_part integer[], v_ordinal integer[],
    n_unit integer[], n_order text[],
    by_holder integer, by_epoch bigint, w_dependency text[]
) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    t timestamptz := clock_timestamp();
BEGIN
    IF cardinality(s_unit) > 0 THEN
        DELETE FROM step_runs r
        USING unnest(s_unit, s_order, s_step, s_part, s_ordinal, s_state) AS s(unit, order_id, step, part, ordinal, state)
        WHERE s.state = 'done' AND (good IS NULL OR s.unit = ANY (good))
          AND r.order_id = s.order_id AND r.step = s.step AND r.part = s.part AND r.ordinal = s.ordinal;
    END IF;

    IF s_state && ARRAY['ready', 'answered', 'dead'] THEN
        UPDATE step_runs r
        SET state = CASE s.state WHEN 'dead' THEN 'dead' ELSE 'ready' END, holder = NULL, epoch = NULL,
            attempts = CASE WHEN s.state = 'answered' THEN 0 WHEN s.keep THEN r.attempts ELSE r.attempts - 1 END,
            failed_at = CASE WHEN s.state = 'answered' THEN '{}' WHEN s.keep THEN r.failed_at || t ELSE r.failed_at END,
            crashes = CASE WHEN s.park = '' THEN 0 ELSE r.crashes END,
            parked_on = nullif(s.park, ''),
            due_at = CASE WHEN s.park = '' THEN t + make_interval(secs => s.due) ELSE r.due_at END,
            wake_at = CASE WHEN s.park = '' THEN t + make_interval(secs => s.due) ELSE r.due_at END,
            last_error = coalesce(nullif(s.error, ''), r.last_error)
        FROM unnest(s_unit, s_order, s_step, s_part, s_ordinal, s_state, s_due, s_keep, s_error, s_park)
            AS s(unit, order_id, step, part, ordinal, state, due, keep, error, park)
        WHERE s.state IN ('ready', 'answered', 'dead') AND (good IS NULL OR s.unit = ANY (good))
          AND r.order_id = s.order_id AND r.step = s.step AND r.part = s.part AND r.ordinal = s.ordinal;

        INSERT INTO dead_letters AS d (kind, order_id, step, part, ordinal, attempts, reason, first_tried_at)
        SELECT 'run', r.order_id, r.step, r.part, r.ordinal, r.attempts, s.error, r.first_tried_at
        FROM unnest(s_unit, s_order, s_step, s_part, s_ordinal, s_state, s_error)
            AS s(unit, order_id, step, part, ordinal, state, error)
        JOIN step_runs r
            ON r.order_id = s.order_id AND r.step = s.step AND r.part = s.part AND r.ordinal = s.ordinal
        WHERE s.state = 'dead' AND (good IS NULL OR s.unit = ANY (good))
        ON CONFLICT (order_id, step, part, ordinal) WHERE kind = 'run' DO UPDATE
        SET state = 'open', attempts = excluded.attempts, reason = excluded.reason, deaths = d.deaths + 1, died_at = excluded.died_at;
    END IF;

    IF cardinality(d_unit) > 0 THEN
        WITH gone AS (
            DELETE FROM step_runs r
            USING unnest(d_unit, d_order, d_step, d_part, d_ordinal) AS d(unit, order_id, step, part, ordinal)
            WHERE r.state <> 'running' AND (good IS NULL OR d.unit = ANY (good))
              AND r.order_id = d.order_id AND r.step = d.step AND r.part = d.part AND r.ordinal = d.ordinal
            RETURNING r.order_id, r.step, r.part, r.ordinal, r.state
        )
        UPDATE dead_letters l SET state = 'obsolete'
        FROM gone g
        WHERE g.state = 'dead' AND l.kind = 'run' AND l.state = 'open'
          AND l.order_id = g.order_id AND l.step = g.step AND l.part = g.part AND l.ordinal = g.ordinal;
    END IF;

    IF cardinality(v_unit) > 0 THEN
        UPDATE step_runs r
        SET state = 'ready', attempts = 0, crashes = 0, failed_at = '{}', parked_on = NULL, due_at = t, wake_at = t
        FROM unnest(v_unit, v_order, v_step, v_part, v_ordinal) AS v(unit, order_id, step, part, ordinal)
        WHERE r.state = 'dead' AND (good IS NULL OR v.unit = ANY (good))
          AND r.order_id = v.order_id AND r.step = v.step AND r.part = v.part AND r.ordinal = v.ordinal;
    END IF;

    IF cardinality(w_unit) > 0 THEN
        INSERT INTO step_runs (
            order_id, step, part, ordinal, state, attempts, holder, epoch, due_at, wake_at, first_tried_at, dependency)
        SELECT w.order_id, w.step, w.part, w.ordinal,
            CASE WHEN w.carried THEN 'running' ELSE 'ready' END,
            CASE WHEN w.carried THEN 1 ELSE 0 END,
            CASE WHEN w.carried THEN by_holder END,
            CASE WHEN w.carried THEN by_epoch END,
            coalesce(w.due, t),
            coalesce(w.due, t + interval '5 s'),
            CASE WHEN w.carried THEN t END,
            coalesce(w.dependency, '')
        FROM unnest(w_unit, w_order, w_step, w_part, w_ordinal, w_due, w_carried, w_dependency)
            AS w(unit, order_id, step, part, ordinal, due, carried, dependency)
        WHERE good IS NULL OR w.unit = ANY (good)
        ON CONFLICT DO NOTHING;
    END IF;

    IF cardinality(n_unit) > 0 THEN
        UPDATE step_runs r SET due_at = t, wake_at = t + w.place * interval '1 us' -- in the order in which they have waited
        FROM (
            SELECT n.place, plan.*
            FROM unnest(n_unit, n_order) WITH ORDINALITY AS n(unit, order_id, place)
            CROSS JOIN LATERAL (
                SELECT p.order_id, p.step, p.part, p.ordinal FROM step_runs p
                WHERE p.order_id = n.order_id AND p.step = 'allocate' OFFSET 0) AS plan
            WHERE good IS NULL OR n.unit = ANY (good)
        ) AS w
        WHERE r.order_id = w.order_id AND r.step = w.step AND r.part = w.part AND r.ordinal = w.ordinal
          AND r.state NOT IN ('running', 'dead') AND r.due_at > t;
    END IF;
END $$;
