-- A job can name the external service that it calls, so that workers leave the jobs of one failing warehouse service
-- or custom step in the queue and still claim the other jobs of that step. Older workers cannot claim jobs afterwards.

SELECT end_older_processes();

ALTER TABLE step_runs ADD COLUMN dependency text COLLATE "C" NOT NULL DEFAULT '';
COMMENT ON COLUMN step_runs.dependency IS 'the named service that the job calls, or empty for that of its step';

DROP FUNCTION append_units, change_work, claim_runs;

CREATE OR REPLACE FUNCTION job_is_selected(step text, dependency text, only_dependency text, excluded text[])
RETURNS boolean LANGUAGE sql IMMUTABLE AS $$
    SELECT (only_dependency IS NULL OR dependency = only_dependency)
        AND CASE WHEN dependency = '' THEN step ELSE dependency END <> ALL (excluded)
$$;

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

CREATE OR REPLACE FUNCTION append_units(
    locks text[],
    u_group integer[], u_command text[], u_meta text[],
    c_unit integer[], c_stream text[], c_expected integer[],
    e_unit integer[], e_stream text[], e_version integer[], e_type text[], e_schema integer[], e_data text[],
    s_unit integer[], s_order text[], s_step text[], s_part integer[], s_ordinal integer[], s_epoch bigint[],
    s_state text[], s_due double precision[], s_keep boolean[], s_error text[], s_park text[],
    w_unit integer[], w_order text[], w_step text[], w_part integer[], w_ordinal integer[], w_due timestamptz[],
    w_carried boolean[],
    d_unit integer[], d_order text[], d_step text[], d_part integer[], d_ordinal integer[],
    v_unit integer[], v_order text[], v_step text[], v_part integer[], v_ordinal integer[],
    n_unit integer[], n_order text[],
    by_holder integer, by_epoch bigint,
    w_dependency text[] DEFAULT '{}' -- last and optional, because the clients of earlier releases omit it
) RETURNS TABLE (unit integer, outcome text, stream text, expected integer, current integer, at timestamptz)
LANGUAGE plpgsql SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off SET jit = off
SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    fenced integer[] := '{}';
    repeated integer[];
    conflicting integer[];
    refused integer[];
    good integer[];
    metas jsonb[];
BEGIN
    PERFORM lock_keys(locks);

    IF cardinality(s_unit) > 0 THEN
        SELECT coalesce(array_agg(DISTINCT s.unit) FILTER (WHERE (held.epoch = s.epoch) IS NOT TRUE), '{}') INTO fenced
        FROM unnest(s_unit, s_order, s_step, s_part, s_ordinal, s_epoch) AS s(unit, order_id, step, part, ordinal, epoch)
        LEFT JOIN LATERAL (
            SELECT r.epoch FROM step_runs r
            WHERE r.order_id = s.order_id AND r.step = s.step AND r.part = s.part AND r.ordinal = s.ordinal
            FOR UPDATE) AS held ON true;
    END IF;

    SELECT coalesce(array_agg(u.n::integer - 1), '{}') INTO repeated
    FROM unnest(u_command) WITH ORDINALITY AS u(command, n)
    JOIN commands k ON k.id = u.command;

    SELECT coalesce(array_agg(DISTINCT c.unit), '{}') INTO conflicting
    FROM unnest(c_unit, c_stream, c_expected) AS c(unit, stream, expected)
    LEFT JOIN LATERAL (
        SELECT e.version FROM events e WHERE e.stream = c.stream ORDER BY e.version DESC LIMIT 1) AS e ON true
    WHERE c.expected <> coalesce(e.version, 0) AND c.unit <> ALL (fenced) AND c.unit <> ALL (repeated);

    refused := fenced || repeated || conflicting;
    IF cardinality(refused) > 0 THEN
        RETURN QUERY SELECT f.unit, 'fenced', '', 0, 0, NULL::timestamptz FROM unnest(fenced) AS f(unit);
        RETURN QUERY SELECT r.unit, 'repeated', '', 0, 0, NULL::timestamptz FROM unnest(repeated) AS r(unit)
        WHERE r.unit <> ALL (fenced);
        RETURN QUERY SELECT DISTINCT ON (c.unit)
            c.unit, 'conflict', c.stream, c.expected, stream_version(c.stream), NULL::timestamptz
        FROM unnest(c_unit, c_stream, c_expected) AS c(unit, stream, expected)
        WHERE c.unit = ANY (conflicting) AND c.expected <> stream_version(c.stream);

        RETURN QUERY
        SELECT u.n::integer - 1, 'conflict', '', 0, 0, NULL::timestamptz
        FROM unnest(u_group) WITH ORDINALITY AS u(grp, n)
        WHERE u.n - 1 <> ALL (refused)
          AND u.grp IN (SELECT u_group[r.unit + 1] FROM unnest(refused) AS r(unit));

        SELECT coalesce(array_agg(u.n::integer - 1), '{}') INTO good
        FROM unnest(u_group) WITH ORDINALITY AS u(grp, n)
        WHERE u.grp NOT IN (SELECT u_group[r.unit + 1] FROM unnest(refused) AS r(unit));
    END IF;

    PERFORM pg_advisory_xact_lock_shared(7301, 1);

    metas := u_meta::jsonb[];
    INSERT INTO events (stream, version, type, schema, data, meta)
    SELECT e.stream, e.version, e.type, e.schema, e.data::jsonb, metas[e.unit + 1]
    FROM unnest(e_unit, e_stream, e_version, e_type, e_schema, e_data) WITH ORDINALITY
        AS e(unit, stream, version, type, schema, data, n)
    WHERE good IS NULL OR e.unit = ANY (good)
    ORDER BY e.n;

    -- The first order to name a payment keeps it. Sorting prevents deadlocks between concurrent batches.
    IF e_type && '{OrderPlaced,PaymentTokenChanged,Authorized}'::text[] THEN
        INSERT INTO payment_bindings (payment, order_id)
        SELECT p.payment, substr(e.stream, strpos(e.stream, '-') + 1)
        FROM unnest(e_unit, e_stream, e_type, e_data) WITH ORDINALITY AS e(unit, stream, type, data, n),
            payment_in_event(e.type, e.data::jsonb) AS p(payment)
        WHERE (strpos(e.data, '"pi_') > 0 OR strpos(e.data, '"cs_') > 0) -- avoids parsing the other events
          AND p.payment IS NOT NULL AND (good IS NULL OR e.unit = ANY (good))
        ORDER BY p.payment, e.n
        ON CONFLICT DO NOTHING;
    END IF;

    INSERT INTO commands (id)
    SELECT u.command FROM unnest(u_command) WITH ORDINALITY AS u(command, n)
    WHERE u.command IS NOT NULL AND (good IS NULL OR u.n - 1 = ANY (good));

    PERFORM change_work(
        good, s_unit, s_order, s_step, s_part, s_ordinal, s_state, s_due, s_keep, s_error, s_park,
        w_unit, w_order, w_step, w_part, w_ordinal, w_due, w_carried,
        d_unit, d_order, d_step, d_part, d_ordinal, v_unit, v_order, v_step, v_part, v_ordinal, n_unit, n_order,
        by_holder, by_epoch, w_dependency);

    RETURN QUERY SELECT -1, '', '', 0, 0, clock_timestamp();
END $$;
