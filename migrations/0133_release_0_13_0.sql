-- The one migration of 0.13.0. It ends all earlier releases, which would run simulated services on a live database and
-- would start without the shop's settings file, and whose projectors would not know the orders that are set aside.

-- The first workers of this release record both facts.
CREATE TABLE live_since (
    single_row boolean PRIMARY KEY DEFAULT true CHECK (single_row),
    at timestamptz NOT NULL DEFAULT clock_timestamp()
);
COMMENT ON TABLE live_since IS 'has a row once a worker has used live services; simulated and test services are then refused';

ALTER TABLE shop_code ADD COLUMN description text NOT NULL DEFAULT '';
COMMENT ON TABLE shop_code IS 'what workers must have: hold_rule, warehouse_rule, step:NAME or settings_file';
COMMENT ON COLUMN shop_code.description IS 'from the latest worker; for settings_file, its path';

-- A breaker's recovery depends on the time for which it was open, and resumes near the rate that the workers had reached.
-- A breaker that is open during the upgrade counts that time from now.
ALTER TABLE breakers
    ADD COLUMN opened_at timestamptz NOT NULL DEFAULT now(),
    ADD COLUMN used_rate double precision NOT NULL DEFAULT 0;

ALTER TABLE installation ADD COLUMN last_alive_at timestamptz;
COMMENT ON COLUMN installation.last_alive_at IS 'the latest time at which a deleted row of holders was alive';

-- Earlier releases kept no sign of life after a clean stop, so a switchover around the upgrade would resemble a restore.
-- On a known timeline, this migration is such a sign. On a promoted standby, its last replayed commit is.
-- This statement needs the functions of the previous release, so it precedes their replacement.
UPDATE installation
SET last_alive_at = CASE
    WHEN EXISTS (SELECT FROM histories JOIN this_history() USING (system, timeline)) THEN now()
    ELSE pg_last_xact_replay_timestamp() END
WHERE sign_of_restore() IS NULL AND (this_history()).system <> 0;

-- The damaged orders that each projection of orders, and each webhook endpoint, has set aside.
CREATE TABLE order_summary_set_aside_v1 (
    order_id text PRIMARY KEY,
    position bigint NOT NULL,
    since timestamptz NOT NULL,
    reason text NOT NULL,
    tried_at timestamptz NOT NULL
);
COMMENT ON COLUMN order_summary_set_aside_v1.position IS 'the first event of the order that is not applied';
CREATE TABLE overview_set_aside_v1 (LIKE order_summary_set_aside_v1 INCLUDING ALL);
CREATE TABLE attention_set_aside_v1 (LIKE order_summary_set_aside_v1 INCLUDING ALL);
CREATE TABLE outgoing_webhook_set_aside (
    endpoint bigint NOT NULL REFERENCES outgoing_webhook_endpoints ON DELETE CASCADE,
    order_id text NOT NULL,
    position bigint NOT NULL,
    since timestamptz NOT NULL DEFAULT now(),
    reason text NOT NULL,
    PRIMARY KEY (endpoint, order_id)
);
COMMENT ON COLUMN outgoing_webhook_set_aside.position IS 'the webhooks of the order are not queued from this position on';

-- The version of a built-in projection replaces `refill_to`. A read model that an earlier migration has reset, and that
-- no replay has completed since, gets version 0. No process starts until `migrate up` has replayed it.
LOCK TABLE checkpoints; -- waits for a replay's switch
INSERT INTO projection_versions (name, slot, version, tables, fingerprint, positions)
SELECT model, 'live', 0, '{}', '', '{0}' FROM checkpoints GROUP BY model HAVING min(position) < max(refill_to)
ON CONFLICT (name, slot) DO UPDATE SET version = excluded.version;

ALTER TABLE checkpoints DROP COLUMN refill_to;

-- The checks of `doctor` are named by their titles. A stored alert follows, so that it is neither resolved nor sent again.
UPDATE watch_notes SET notes = jsonb_set(notes, '{known}', (
    SELECT jsonb_object_agg(coalesce(titles ->> name, name), alert)
    FROM jsonb_each(notes -> 'known') AS known (name, alert), CAST('{
        "append-only": "append-only events",
        "breakers": "circuit breakers",
        "dead messages": "unreadable messages",
        "discarded letters": "discarded dead letters",
        "etcd epochs": "etcd fencing tokens",
        "held money": "open authorizations",
        "hints": "incoming webhooks",
        "oldest run": "oldest job",
        "order rows": "order read model",
        "orphans": "orphaned jobs",
        "parcels under way": "parcels in transit",
        "planning": "stock allocation",
        "promises": "guarantees",
        "provider events": "payment provider events",
        "sent anyway": "shipped after cancellation",
        "sent, not paid": "shipped, not paid",
        "shortfalls": "payment shortfalls",
        "stopped": "running processes",
        "work": "jobs"
    }' AS jsonb) AS titles))
WHERE notes -> 'known' <> '{}';

-- A stock command asks before it creates a product whose SKU differs from a known one only in case or leading zeros.
CREATE INDEX events_by_sku_spelling ON events (ltrim(lower(split_part(stream, '+', 2)), '0'))
WHERE version = 1 AND stream > 'stock-' AND stream < 'stock.';

-- The relay finds the expired reservations here. Their streams have all the facts.
CREATE TABLE stock_reservations (
    reference text COLLATE "C" PRIMARY KEY,
    until timestamptz NOT NULL
);
CREATE INDEX stock_reservations_by_end ON stock_reservations (until);
COMMENT ON TABLE stock_reservations IS 'the end of each open reservation; `jobs rebuild` derives it from the events';

-- `available` now excludes the reserved units. Before PostgreSQL 17, another expression needs a new column, which the
-- shop's views on this one would prevent. The projector therefore writes it.
ALTER TABLE stock_levels_v1
    ALTER COLUMN available DROP EXPRESSION,
    ADD COLUMN reserved bigint NOT NULL DEFAULT 0,
    ADD COLUMN sold bigint NOT NULL DEFAULT 0;

-- The order list filters by these. An order without them is in none of the indexes.
ALTER TABLE order_summary_v1
    ADD COLUMN decline_code text,
    ADD COLUMN channel text,
    ADD COLUMN tags text[] NOT NULL DEFAULT '{}';
CREATE INDEX ON order_summary_v1 (decline_code, placed_position) WHERE decline_code IS NOT NULL;
CREATE INDEX ON order_summary_v1 (channel, placed_position) WHERE channel IS NOT NULL;
CREATE INDEX ON order_summary_v1 USING gin (tags) WHERE tags <> '{}';

-- Start of the functions that `make migration` copies from migrations/functions. It overwrites this block.
SET LOCAL check_function_bodies = off; -- they may call each other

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

CREATE OR REPLACE FUNCTION awaited_confirmation() RETURNS text LANGUAGE sql SECURITY DEFINER AS $$
    SELECT coalesce(sign_of_restore(), (SELECT max(r.waits_because) FROM restores r))
$$;

REVOKE EXECUTE ON FUNCTION awaited_confirmation() FROM PUBLIC;

-- A role that can create temporary tables must not be able to substitute them for ours.
DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION awaited_confirmation() SET search_path = %I, pg_temp', current_schema());
END $$;

CREATE OR REPLACE FUNCTION erase_product_names() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
DECLARE
    names regclass;
BEGIN
    FOR names IN
        SELECT c.oid FROM pg_class c JOIN pg_namespace s ON s.oid = c.relnamespace
        WHERE c.relname IN ('product_names_v1', 'product_languages_v1')
          AND s.nspname IN (current_schema(), 'orderwright_build', 'orderwright_previous')
          AND (pg_has_role(c.relowner, 'USAGE') -- or an administrator's table, whose triggers would gain no privilege here
              OR (pg_has_role(c.relowner, current_user, 'USAGE') AND has_table_privilege(c.oid, 'UPDATE')))
        ORDER BY s.nspname, c.relname
    LOOP
        EXECUTE format('LOCK TABLE %s IN SHARE ROW EXCLUSIVE MODE', names); -- waits for uncommitted names
        EXECUTE format($update$
            UPDATE %s n SET name = ''
            WHERE n.name <> '' AND (
                SELECT k.erased_at FROM events e JOIN person_keys k ON k.owner = e.data #>> '{person,owner}'
                WHERE e.position = n.position) IS NOT NULL$update$, names);
    END LOOP;
    RETURN NULL;
END $$;

REVOKE EXECUTE ON FUNCTION erase_product_names() FROM PUBLIC;

-- A role that can create temporary tables must not be able to substitute them for ours.
DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION erase_product_names() SET search_path = %I, pg_temp', current_schema());
END $$;

CREATE OR REPLACE FUNCTION is_erased(key_owner text) RETURNS boolean LANGUAGE sql STABLE SECURITY DEFINER AS $$
    SELECT EXISTS (SELECT FROM person_keys k WHERE k.owner = key_owner COLLATE "C" AND k.erased_at IS NOT NULL)
$$;

REVOKE EXECUTE ON FUNCTION is_erased(text) FROM PUBLIC;

-- A role that can create temporary tables must not be able to substitute them for ours.
DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION is_erased(text) SET search_path = %I, pg_temp', current_schema());
END $$;

CREATE OR REPLACE FUNCTION keep_sign_of_life() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
BEGIN
    UPDATE installation SET last_alive_at = greatest(last_alive_at, least(OLD.expires_at, clock_timestamp()))
    WHERE single_row;
    RETURN NULL;
END $$;

REVOKE EXECUTE ON FUNCTION keep_sign_of_life() FROM PUBLIC;

-- A role that can create temporary tables must not be able to substitute them for ours.
DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION keep_sign_of_life() SET search_path = %I, pg_temp', current_schema());
END $$;

CREATE OR REPLACE FUNCTION last_events(streams text[]) RETURNS TABLE (
    "position" bigint, stream text, version integer, type text, schema smallint, data text, meta text, recorded_at timestamptz
) LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    RETURN QUERY
    SELECT e.position, e.stream, e.version, e.type, e.schema, e.data::text, e.meta::text, e.recorded_at
    FROM unnest(streams) AS s(name)
    CROSS JOIN LATERAL (SELECT * FROM events own WHERE own.stream = s.name ORDER BY own.version DESC LIMIT 1) AS e;
END $$;

CREATE OR REPLACE FUNCTION last_known_state(OUT since timestamptz, OUT head bigint) LANGUAGE plpgsql AS $$
BEGIN
    SELECT e.recorded_at, e.position INTO since, head FROM events e
    WHERE e.stream NOT LIKE 'stock-%' AND e.stream NOT LIKE 'reservation-%' ORDER BY e.position DESC LIMIT 1;
    since := greatest(
        since,
        (SELECT max(h.expires_at) FROM holders h) - interval '1 minute',
        (SELECT min(h.noticed_at) FROM histories h));
    head := coalesce(head, 0);
END $$;

CREATE OR REPLACE FUNCTION last_sign_of_life() RETURNS timestamptz LANGUAGE sql AS $$
    SELECT greatest(
        (last_known_state()).since,
        (SELECT max(h.expires_at) FROM holders h),
        (SELECT i.last_alive_at FROM installation i))
$$;

CREATE OR REPLACE FUNCTION notice_history() RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER AS $$
DECLARE
    mine record;
    sign text := sign_of_restore();
    is_new_timeline boolean;
BEGIN
    SELECT * INTO mine FROM this_history();
    UPDATE installation SET database_id = this_database() WHERE database_id IS NULL;
    IF sign IS NULL AND EXISTS (SELECT FROM histories h WHERE h.system = mine.system AND h.timeline = mine.timeline) THEN
        RETURN false;
    END IF;
    INSERT INTO histories (system, timeline, head)
    SELECT mine.system, mine.timeline, coalesce(max(e.position), 0) FROM events e
    ON CONFLICT DO NOTHING;
    is_new_timeline := FOUND;
    UPDATE installation SET events_oid = to_regclass('events'), database_id = this_database()
    WHERE events_oid <> to_regclass('events') OR database_id <> this_database();
    IF NOT (is_new_timeline OR FOUND) THEN
        RETURN false;
    END IF;
    INSERT INTO restores (at, since, head, waits_because)
    SELECT clock_timestamp(), greatest(s.since, last_sign_of_life() - interval '1 minute'), s.head, sign
    FROM last_known_state() s; -- which explains the margin
    DELETE FROM web_sessions;
    -- Check the pick list and the backorders now, not at their next timer. These steps are safe to run early.
    UPDATE step_runs r SET due_at = clock_timestamp(), wake_at = clock_timestamp()
    WHERE r.ctid = ANY (ARRAY(
        SELECT s.ctid FROM step_runs s
        WHERE s.step IN ('ship', 'allocate') AND s.state = 'ready' AND s.due_at > clock_timestamp()
        FOR UPDATE SKIP LOCKED));
    PERFORM advance_counters('the database was restored or failed over; later changes of the settings may be lost');
    RETURN true;
END $$;

REVOKE EXECUTE ON FUNCTION notice_history() FROM PUBLIC;

-- Who may make temporary tables must not be able to put one in place of ours.
DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION notice_history() SET search_path = %I, pg_temp', current_schema());
END $$;

CREATE OR REPLACE FUNCTION positions_of_orders(orders text[]) RETURNS TABLE (order_id text, "position" bigint)
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    RETURN QUERY
    SELECT o.id, greatest(0,
        (SELECT max(own.position + 0) FROM events own
         WHERE own.stream = ANY (ARRAY['order-' || o.id, 'payment-' || o.id, 'process-' || o.id, 'returns-' || o.id])),
        (SELECT max(parcel.position + 0) FROM events parcel
         WHERE parcel.stream > 'fulfillment-' || o.id || '+' AND parcel.stream < 'fulfillment-' || o.id || ','))
    FROM unnest(orders) AS o(id);
END $$;

CREATE OR REPLACE FUNCTION recovery_target() RETURNS text LANGUAGE sql AS $$
    SELECT nullif(concat(current_setting('recovery_target'), current_setting('recovery_target_time'),
        current_setting('recovery_target_lsn'), current_setting('recovery_target_name'),
        current_setting('recovery_target_xid')), '')
$$;

CREATE OR REPLACE FUNCTION sign_of_restore() RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
    mine record := this_history();
BEGIN
    IF NOT EXISTS (SELECT FROM installation i WHERE i.events_oid = to_regclass('events')) THEN
        RETURN 'its tables were loaded from another database or a dump';
    ELSIF NOT EXISTS (SELECT FROM histories h WHERE h.system = mine.system) THEN
        -- A new server can repeat the object IDs. A dump writes all events in one transaction, and writes rows after it
        -- has created their table. pg_upgrade keeps the rows' transaction IDs, and creates the tables later.
        IF (SELECT e.xmin FROM events e ORDER BY e.position LIMIT 1)
            = (SELECT e.xmin FROM events e ORDER BY e.position DESC LIMIT 1)
            AND (SELECT bool_and(age(h.xmin) BETWEEN 0 AND age(t.xmin))
                FROM histories h JOIN pg_type t ON t.typrelid = h.tableoid)
        THEN
            RETURN 'its tables were loaded into another server';
        END IF;
    ELSIF EXISTS (SELECT FROM installation i WHERE i.database_id <> this_database()) THEN
        RETURN 'it was created from a template or as a branch';
    ELSIF NOT EXISTS (SELECT FROM histories h WHERE h.system = mine.system AND h.timeline = mine.timeline) THEN
        IF recovery_target() IS NOT NULL THEN
            RETURN 'it was recovered to a point in time';
        -- A standby was running while the installation was. A restored server starts after its data ends.
        ELSIF mine.system <> 0 AND pg_postmaster_start_time() > last_sign_of_life() + interval '10 minutes' THEN
            RETURN 'it is on a new timeline, and its server started over ten minutes after Orderwright last ran';
        END IF;
    END IF;
    RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION this_history(OUT system bigint, OUT timeline bigint) LANGUAGE plpgsql AS $$
BEGIN
    system := (SELECT c.system_identifier FROM pg_control_system() AS c);
    timeline := ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint;
EXCEPTION WHEN insufficient_privilege OR undefined_function OR feature_not_supported OR object_not_in_prerequisite_state THEN
    system := 0;
    timeline := coalesce(hashtext(recovery_target()), 0);
END $$;
-- End of the copied functions.

-- The trigger must see the rows that `end_older_processes` deletes.
CREATE TRIGGER keep_sign_of_life AFTER DELETE ON holders FOR EACH ROW EXECUTE FUNCTION keep_sign_of_life();

-- A server that hides its timeline may still have the target of an old recovery. That is no new restore if the
-- installation has run, or was created, since the server started.
INSERT INTO histories (system, timeline, head)
SELECT mine.system, mine.timeline, s.head FROM this_history() mine, last_known_state() s
WHERE mine.system = 0 AND mine.timeline <> 0 AND s.since > pg_postmaster_start_time();

SELECT end_older_processes();
