-- Applies a batch of append requests ("units"): takes locks, checks fencing tokens and versions, inserts events and
-- updates the job queue. This is the only code that inserts events.
--
-- `AppendCall` in event_rows.py builds the document and omits empty lists. `groups` and `metas` have one item per
-- request. The rows of the other lists name their request by its index, `unit`. Requests that write to the same stream
-- share a group and are rejected together. Returns one row per rejected request and a final row (unit -1) with the
-- current time.
--
-- The statements are separate so that, at READ COMMITTED, each sees what was committed while earlier locks were
-- awaited. The shared advisory lock is taken before positions are allocated, which lets readers compute the low-water
-- mark. Versions are compared in one query: an order's seven requests check about 27 versions, at 3.5 us each instead
-- of 6 us with stream_version.
--
-- Every lookup must use its full key. The planner caches plans made while the tables were small, and new statistics can
-- be a minute and thousands of events away. The function therefore forces index scans, and omits or hides conditions
-- that would allow a scan of a partial index on step_runs. With only one possible plan, each statement is planned once
-- per session; for a single order, planning would otherwise take longer than execution.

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

    -- A reservation has a row while its last event is ReservationPlaced.
    IF batch ? 'has_reservations' THEN
        WITH last AS (
            SELECT DISTINCT ON (e.stream) e.type, e.data ->> 'reservation' AS reference, e.data ->> 'until' AS until
            FROM jsonb_to_recordset(batch -> 'events') AS e(unit integer, stream text, version integer, type text, data jsonb)
            WHERE starts_with(e.stream, 'reservation-') AND (good IS NULL OR e.unit = ANY (good))
            ORDER BY e.stream, e.version DESC
        ), ended AS (
            DELETE FROM stock_reservations r
            WHERE r.reference = ANY (ARRAY(SELECT l.reference FROM last l WHERE l.type <> 'ReservationPlaced'))
        )
        INSERT INTO stock_reservations (reference, until)
        SELECT l.reference, l.until::timestamptz FROM last l WHERE l.type = 'ReservationPlaced'
        ON CONFLICT (reference) DO UPDATE SET until = excluded.until;
    END IF;

    IF batch ? 'commands' THEN
        INSERT INTO commands (id)
        SELECT u.id FROM jsonb_to_recordset(batch -> 'commands') AS u(unit integer, id text)
        WHERE good IS NULL OR u.unit = ANY (good);
    END IF;

    PERFORM change_jobs(batch, good);

    RETURN QUERY SELECT -1, '', '', 0, 0, clock_timestamp();
END $$;
