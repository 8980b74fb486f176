-- The predecessor of append_batch, which takes each column as an array. Only releases up to 0.3.0 call it. It stays
-- unchanged, because their intake and clients keep appending during an upgrade.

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
