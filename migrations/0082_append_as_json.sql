-- An append is now one JSON document instead of 46 parameters, which costs the client less CPU time. The stored rows are
-- the same. Processes of earlier releases keep calling append_units.

CREATE OR REPLACE FUNCTION change_jobs(batch jsonb, good integer[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    t timestamptz := clock_timestamp();
    by_holder integer := batch ->> 'holder';
    by_epoch bigint := batch ->> 'epoch';
BEGIN
    IF batch ? 'settled' THEN
        DELETE FROM step_runs r
        USING jsonb_to_recordset(batch -> 'settled')
            AS s(unit integer, order_id text, step text, part integer, ordinal integer, state text)
        WHERE s.state = 'done' AND (good IS NULL OR s.unit = ANY (good))
          AND r.order_id = s.order_id AND r.step = s.step AND r.part = s.part AND r.ordinal = s.ordinal;
    END IF;

    IF batch ? 'rescheduled' THEN
        UPDATE step_runs r
        SET state = CASE s.state WHEN 'dead' THEN 'dead' ELSE 'ready' END, holder = NULL, epoch = NULL,
            attempts = CASE WHEN s.state = 'answered' THEN 0 WHEN s.keep THEN r.attempts ELSE r.attempts - 1 END,
            failed_at = CASE WHEN s.state = 'answered' THEN '{}' WHEN s.keep THEN r.failed_at || t ELSE r.failed_at END,
            crashes = CASE WHEN s.park = '' THEN 0 ELSE r.crashes END,
            parked_on = nullif(s.park, ''),
            due_at = CASE WHEN s.park = '' THEN t + make_interval(secs => s.due) ELSE r.due_at END,
            wake_at = CASE WHEN s.park = '' THEN t + make_interval(secs => s.due) ELSE r.due_at END,
            last_error = coalesce(nullif(s.error, ''), r.last_error)
        FROM jsonb_to_recordset(batch -> 'rescheduled') AS s(
            unit integer, order_id text, step text, part integer, ordinal integer,
            state text, due double precision, keep boolean, error text, park text)
        WHERE s.state IN ('ready', 'answered', 'dead') AND (good IS NULL OR s.unit = ANY (good))
          AND r.order_id = s.order_id AND r.step = s.step AND r.part = s.part AND r.ordinal = s.ordinal;

        INSERT INTO dead_letters AS d (kind, order_id, step, part, ordinal, attempts, reason, first_tried_at)
        SELECT 'run', r.order_id, r.step, r.part, r.ordinal, r.attempts, s.error, r.first_tried_at
        FROM jsonb_to_recordset(batch -> 'rescheduled')
            AS s(unit integer, order_id text, step text, part integer, ordinal integer, state text, error text)
        JOIN step_runs r
            ON r.order_id = s.order_id AND r.step = s.step AND r.part = s.part AND r.ordinal = s.ordinal
        WHERE s.state = 'dead' AND (good IS NULL OR s.unit = ANY (good))
        ON CONFLICT (order_id, step, part, ordinal) WHERE kind = 'run' DO UPDATE
        SET state = 'open', attempts = excluded.attempts, reason = excluded.reason, deaths = d.deaths + 1, died_at = excluded.died_at;
    END IF;

    IF batch ? 'dropped' THEN
        WITH gone AS (
            DELETE FROM step_runs r
            USING jsonb_to_recordset(batch -> 'dropped')
                AS d(unit integer, order_id text, step text, part integer, ordinal integer)
            WHERE r.state <> 'running' AND (good IS NULL OR d.unit = ANY (good))
              AND r.order_id = d.order_id AND r.step = d.step AND r.part = d.part AND r.ordinal = d.ordinal
            RETURNING r.order_id, r.step, r.part, r.ordinal, r.state
        )
        UPDATE dead_letters l SET state = 'obsolete'
        FROM gone g
        WHERE g.state = 'dead' AND l.kind = 'run' AND l.state = 'open'
          AND l.order_id = g.order_id AND l.step = g.step AND l.part = g.part AND l.ordinal = g.ordinal;
    END IF;

    IF batch ? 'revived' THEN
        UPDATE step_runs r
        SET state = 'ready', attempts = 0, crashes = 0, failed_at = '{}', parked_on = NULL, due_at = t, wake_at = t
        FROM jsonb_to_recordset(batch -> 'revived')
            AS v(unit integer, order_id text, step text, part integer, ordinal integer)
        WHERE r.state = 'dead' AND (good IS NULL OR v.unit = ANY (good))
          AND r.order_id = v.order_id AND r.step = v.step AND r.part = v.part AND r.ordinal = v.ordinal;
    END IF;

    IF batch ? 'new_jobs' THEN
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
            w.dependency
        FROM jsonb_to_recordset(batch -> 'new_jobs') AS w(
            unit integer, order_id text, step text, part integer, ordinal integer,
            due timestamptz, carried boolean, dependency text)
        WHERE good IS NULL OR w.unit = ANY (good)
        ON CONFLICT DO NOTHING;
    END IF;

    IF batch ? 'due_now' THEN
        UPDATE step_runs r SET due_at = t, wake_at = t + w.place * interval '1 us' -- in the order in which they have waited
        FROM (
            SELECT n.place, plan.*
            FROM ROWS FROM (jsonb_to_recordset(batch -> 'due_now') AS (unit integer, order_id text))
                WITH ORDINALITY AS n(unit, order_id, place)
            CROSS JOIN LATERAL (
                SELECT p.order_id, p.step, p.part, p.ordinal FROM step_runs p
                WHERE p.order_id = n.order_id AND p.step = 'allocate' OFFSET 0) AS plan
            WHERE good IS NULL OR n.unit = ANY (good)
        ) AS w
        WHERE r.order_id = w.order_id AND r.step = w.step AND r.part = w.part AND r.ordinal = w.ordinal
          AND r.state NOT IN ('running', 'dead') AND r.due_at > t;
    END IF;
END $$;

CREATE OR REPLACE FUNCTION append_batch(batch jsonb)
RETURNS TABLE (unit integer, outcome text, stream text, expected integer, current integer, at timestamptz)
LANGUAGE plpgsql SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off SET jit = off
SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    metas jsonb := batch -> 'metas';
    fenced integer[] := '{}';
    repeated integer[] := '{}';
    conflicting integer[];
    refused integer[];
    groups integer[];
    good integer[];
BEGIN
    PERFORM lock_keys(ARRAY(SELECT jsonb_array_elements_text(batch -> 'locks')));

    IF batch ? 'settled' THEN
        SELECT coalesce(array_agg(DISTINCT s.unit) FILTER (WHERE (held.epoch = s.epoch) IS NOT TRUE), '{}') INTO fenced
        FROM jsonb_to_recordset(batch -> 'settled')
            AS s(unit integer, order_id text, step text, part integer, ordinal integer, epoch bigint)
        LEFT JOIN LATERAL (
            SELECT r.epoch FROM step_runs r
            WHERE r.order_id = s.order_id AND r.step = s.step AND r.part = s.part AND r.ordinal = s.ordinal
            FOR UPDATE) AS held ON true;
    END IF;

    IF batch ? 'commands' THEN
        SELECT coalesce(array_agg(u.unit), '{}') INTO repeated
        FROM jsonb_to_recordset(batch -> 'commands') AS u(unit integer, id text)
        CROSS JOIN LATERAL (SELECT FROM commands k WHERE k.id = u.id LIMIT 1) AS known;
    END IF;

    SELECT coalesce(array_agg(DISTINCT c.unit), '{}') INTO conflicting
    FROM jsonb_to_recordset(batch -> 'checks') AS c(unit integer, stream text, expected integer)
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
        FROM jsonb_to_recordset(batch -> 'checks') AS c(unit integer, stream text, expected integer)
        WHERE c.unit = ANY (conflicting) AND c.expected <> stream_version(c.stream);

        groups := ARRAY(SELECT jsonb_array_elements(batch -> 'groups')::integer);
        RETURN QUERY
        SELECT u.n::integer - 1, 'conflict', '', 0, 0, NULL::timestamptz
        FROM unnest(groups) WITH ORDINALITY AS u(grp, n)
        WHERE u.n - 1 <> ALL (refused)
          AND u.grp IN (SELECT groups[r.unit + 1] FROM unnest(refused) AS r(unit));

        SELECT coalesce(array_agg(u.n::integer - 1), '{}') INTO good
        FROM unnest(groups) WITH ORDINALITY AS u(grp, n)
        WHERE u.grp NOT IN (SELECT groups[r.unit + 1] FROM unnest(refused) AS r(unit));
    END IF;

    PERFORM pg_advisory_xact_lock_shared(7301, 1);

    IF batch ? 'events' THEN
        INSERT INTO events (stream, version, type, schema, data, meta)
        SELECT e.stream, e.version, e.type, e.schema, e.data, metas -> e.unit
        FROM ROWS FROM (jsonb_to_recordset(batch -> 'events')
                AS (unit integer, stream text, version integer, type text, schema integer, data jsonb))
            WITH ORDINALITY AS e(unit, stream, version, type, schema, data, n)
        WHERE good IS NULL OR e.unit = ANY (good)
        ORDER BY e.n;
    END IF;

    -- The first order to name a payment keeps it. Sorting prevents deadlocks between concurrent batches.
    IF batch ? 'may_name_payments' THEN
        INSERT INTO payment_bindings (payment, order_id)
        SELECT p.payment, substr(e.stream, strpos(e.stream, '-') + 1)
        FROM ROWS FROM (jsonb_to_recordset(batch -> 'events') AS (unit integer, stream text, type text, data jsonb))
                WITH ORDINALITY AS e(unit, stream, type, data, n),
            payment_in_event(e.type, e.data) AS p(payment)
        WHERE p.payment IS NOT NULL AND (good IS NULL OR e.unit = ANY (good))
        ORDER BY p.payment, e.n
        ON CONFLICT DO NOTHING;
    END IF;

    IF batch ? 'commands' THEN
        INSERT INTO commands (id)
        SELECT u.id FROM jsonb_to_recordset(batch -> 'commands') AS u(unit integer, id text)
        WHERE good IS NULL OR u.unit = ANY (good);
    END IF;

    PERFORM change_jobs(batch, good);

    RETURN QUERY SELECT -1, '', '', 0, 0, clock_timestamp();
END $$;
