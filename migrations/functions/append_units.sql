-- Writes many units in one call: locks, fences, versions, events and the work that follows. Nothing else inserts events.
--
-- Every argument whose name starts with u_, c_, e_, s_, w_, d_, v_ or n_ is one column of a table passed as arrays:
--   u units (group, command or NULL, metadata)     c version checks        e events         s settled runs
--   w wanted runs       d dropped runs             v revived runs          n orders whose waiting plans are due now
-- Units that write to the same stream share a group; a refused unit takes its group with it. Returns a row for each refused unit
-- and a last row (unit -1) with the time.
--
-- Statements are separate on purpose: at READ COMMITTED each sees what was committed while the locks before it were waited for. The
-- shared advisory lock is taken before the sequence gives out positions, which is how readers know that no hole is left behind them.
-- Versions are compared in one plan and metadata are parsed once a unit: an order's seven units look at some 27 versions, which take 3.5 us
-- each in this way and 6 us by calls of stream_version.
--
-- What is looked up is looked up by its whole key, row by row. The planner may think otherwise: it keeps plans that it made while the tables
-- were small, and the next statistics are a minute and many thousand events away. So it is told to take the indexes, and conditions that
-- would let it walk through one of the small indexes of step_runs instead are left out or written so that it does not see it.
-- There is nothing else to choose, so each statement is planned once a session: for a single order that took longer than all the rest.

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
    by_holder integer, by_epoch bigint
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

    INSERT INTO commands (id)
    SELECT u.command FROM unnest(u_command) WITH ORDINALITY AS u(command, n)
    WHERE u.command IS NOT NULL AND (good IS NULL OR u.n - 1 = ANY (good));

    PERFORM change_work(
        good, s_unit, s_order, s_step, s_part, s_ordinal, s_state, s_due, s_keep, s_error, s_park,
        w_unit, w_order, w_step, w_part, w_ordinal, w_due, w_carried,
        d_unit, d_order, d_step, d_part, d_ordinal, v_unit, v_order, v_step, v_part, v_ordinal, n_unit, n_order,
        by_holder, by_epoch);

    RETURN QUERY SELECT -1, '', '', 0, 0, clock_timestamp();
END $$;
