-- The one migration of 0.12.0. It ends all earlier releases, which would ignore a restore that waits for an operator
-- and the recorded rules, and would report the dropped functions as missing.
-- Stored format 41 has two wordings of a hold's needs-attention item, so `migrate up` recomputes the items.
-- The order list counted an open invoice or uncollected cash as paid. SQL cannot compute a balance, so `migrate up`
-- refills that list too.

-- Only releases up to 0.10.0 call these.
DROP FUNCTION append_units, change_work, claim_runs;

LOCK TABLE checkpoints IN EXCLUSIVE MODE; -- waits for a projector's transaction

ALTER TABLE order_summary_v1 DROP CONSTRAINT order_summary_v1_payment_check,
    ADD CONSTRAINT order_summary_v1_payment_check CHECK (payment IN ('none', 'authorized', 'awaiting_payment',
        'partially_paid', 'paid', 'partially_refunded', 'refunded', 'voided', 'overcharged', 'unpaid', 'written_off'));

UPDATE checkpoints SET position = 0 WHERE model IN ('attention', 'order_summary') AND position IS NOT NULL;

INSERT INTO checkpoints (name, refill_to)
SELECT model, head FROM unnest(ARRAY['attention', 'order_summary']) AS model, (SELECT max(position) AS head FROM events) e
WHERE head IS NOT NULL
ON CONFLICT (name) DO UPDATE SET refill_to = excluded.refill_to;

-- A replay that an older release is still running must fail, because its tables follow the old rules.
DROP TABLE IF EXISTS orderwright_build.attention_orders_v1, orderwright_build.attention_items_v1,
    orderwright_build.order_summary_v1, orderwright_build.pipeline_counts_v1;

DELETE FROM projection_versions WHERE slot = 'build' AND name IN ('attention', 'order_summary');

-- A restored or copied database refuses processes until an operator confirms it.
ALTER TABLE restores ADD COLUMN waits_because text;
COMMENT ON COLUMN restores.waits_because IS 'the sign of a restore or copy, until orderwright resume clears it';

ALTER TABLE installation ADD COLUMN database_id text;
COMMENT ON COLUMN installation.database_id IS 'this_database(), from the first use on';

-- A cursor of the stock history contains stock levels, so an edited one must be refused.
ALTER TABLE installation ADD COLUMN cursor_key uuid NOT NULL DEFAULT gen_random_uuid();
COMMENT ON COLUMN installation.cursor_key IS 'signs the cursors of the stock history';

-- A confirmed copy must stay away from live services, a process that cannot start must send only one alert, and `doctor`
-- must list the orders that a restore has lost after the outbox has pruned their rows.
ALTER TABLE restores ADD COLUMN is_copy boolean NOT NULL DEFAULT false, ADD COLUMN alerted boolean NOT NULL DEFAULT false;
COMMENT ON COLUMN restores.is_copy IS 'set by orderwright resume --copy; any such row makes the database a copy';
COMMENT ON COLUMN restores.alerted IS 'whether orderwright run has emailed that the database waits';

CREATE TABLE lost_orders (
    order_id text PRIMARY KEY,
    dismissed boolean NOT NULL DEFAULT false
);
COMMENT ON TABLE lost_orders IS 'orders that left the outbox after the backup, which orderwright recover did not find';

-- Records the names of the shop's business rules and custom steps, so that a worker which lacks one, for example
-- because it started in another directory, takes no order past it. The first workers of this release fill the table.
CREATE TABLE shop_code (name text PRIMARY KEY);
COMMENT ON TABLE shop_code IS 'the business rules and custom steps that workers must have: hold_rule, warehouse_rule or step:NAME';

-- A database that `orderwright-backup` restored under an earlier release waits for an operator, unless a process has run
-- since. That release cannot store that it waits, so the script has noted the last fencing token in the table's comment.
UPDATE installation SET events_oid = 0
WHERE obj_description('installation'::regclass, 'pg_class') = 'restored at epoch ' || pg_sequence_last_value('epochs');
COMMENT ON TABLE installation IS NULL;

-- Files and batches now join the backlog, where earlier orders must still get scarce stock first. Both queues therefore
-- use one stored sort key. Waiting checkout jobs keep their sequence, and the waiting backlog still goes by due time.
ALTER TABLE step_runs ADD COLUMN queued_at timestamptz;
COMMENT ON COLUMN step_runs.queued_at IS 'the sort key within the queue, if it is not the due time (see change_jobs)';

DROP INDEX step_runs_queue;
UPDATE step_runs SET queued_at = 'epoch' WHERE is_checkout;

-- The last column lets a claim skip the jobs that wait for a retry without reading the table.
CREATE INDEX step_runs_queue ON step_runs (
    step, dependency, is_checkout, least(queued_at, due_at), order_position, due_at
) WHERE state = 'ready' AND crashes < 2;

-- Start of the functions that `make migration` copies from migrations/functions. It overwrites this block.
SET LOCAL check_function_bodies = off; -- they may call each other

CREATE OR REPLACE FUNCTION advance_counters(reason text DEFAULT 'the database was restored; later changes of the settings are lost')
RETURNS void LANGUAGE plpgsql SECURITY DEFINER AS $$
DECLARE
    previous_us bigint;
    now_us bigint;
    elapsed_s bigint;
    epoch bigint;
    next_version bigint;
    owner_ids regclass := pg_get_serial_sequence('holders', 'id');
BEGIN
    -- The lock serializes callers, and keeps a concurrent settings change from being overwritten.
    LOCK TABLE settings_changes IN SHARE ROW EXCLUSIVE MODE;
    now_us := extract(epoch FROM clock_timestamp()) * 1000000;
    SELECT i.webhook_sequence_offset INTO previous_us FROM installation i;
    UPDATE installation
    SET webhook_sequence_offset = CASE WHEN now_us > previous_us THEN now_us ELSE previous_us + 1000000000 END
    WHERE single_row;

    PERFORM setval('event_positions', greatest(nextval('event_positions') + 100000,
        s.head + 100000 * extract(epoch FROM clock_timestamp() - s.since))::bigint)
    FROM last_known_state() s;

    epoch := nextval('epochs');
    PERFORM setval('epochs', CASE WHEN now_us > epoch THEN now_us ELSE epoch + 1000000000 END);

    -- The offset is also the time of the previous call. The first call counts from 2025.
    elapsed_s := greatest(now_us / 1000000 - greatest(previous_us / 1000000, 1735689600), 0);
    PERFORM setval(owner_ids, nextval(owner_ids) + 100000 + elapsed_s);

    SELECT CASE WHEN now_us / 1000 > coalesce(max(c.version), 0) THEN now_us / 1000 ELSE max(c.version) + 1000 END
    INTO next_version FROM settings_changes c;
    INSERT INTO settings_changes (version, request, document, who, why)
    VALUES (next_version, 'advance counters ' || next_version,
        coalesce((SELECT c.document FROM settings_changes c ORDER BY c.version DESC LIMIT 1), '{}'), 'orderwright', reason);
END $$;

REVOKE EXECUTE ON FUNCTION advance_counters(text) FROM PUBLIC;

-- A role that can create temporary tables must not be able to substitute them for ours.
DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION advance_counters(text) SET search_path = %I, pg_temp', current_schema());
END $$;

CREATE OR REPLACE FUNCTION awaited_confirmation() RETURNS text LANGUAGE sql SECURITY DEFINER AS $$
    SELECT coalesce(sign_of_restore(), (SELECT max(r.waits_because) FROM restores r))
$$;

-- A role that can create temporary tables must not be able to substitute them for ours.
DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION awaited_confirmation() SET search_path = %I, pg_temp', current_schema());
END $$;

CREATE OR REPLACE FUNCTION change_jobs(batch jsonb, good integer[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    t timestamptz := clock_timestamp();
    by_holder integer := batch ->> 'holder';
    by_epoch bigint := batch ->> 'epoch';
    places jsonb; -- the place of each order's finished jobs
BEGIN
    IF batch ? 'settled' THEN
        WITH done AS (
            DELETE FROM step_runs r
            USING jsonb_to_recordset(batch -> 'settled')
                AS s(unit integer, order_id text, step text, part integer, ordinal integer, state text)
            WHERE s.state = 'done' AND (good IS NULL OR s.unit = ANY (good))
              AND r.order_id = s.order_id AND r.step = s.step AND r.part = s.part AND r.ordinal = s.ordinal
            RETURNING r.order_id, r.is_checkout, least(r.queued_at, r.due_at) AS queued_at
        )
        SELECT jsonb_object_agg(p.order_id, p.place) INTO places
        FROM (
            SELECT d.order_id, jsonb_build_array(bool_or(d.is_checkout), min(d.queued_at)) AS place
            FROM done d GROUP BY d.order_id) AS p;
    END IF;

    IF batch ? 'rescheduled' THEN
        UPDATE step_runs r
        SET state = CASE s.state WHEN 'dead' THEN 'dead' ELSE 'ready' END, holder = NULL, epoch = NULL,
            attempts = CASE WHEN s.state = 'answered' THEN 0 WHEN s.keep THEN r.attempts ELSE r.attempts - 1 END,
            failed_at = CASE WHEN s.state = 'answered' THEN '{}' WHEN s.keep THEN r.failed_at || t ELSE r.failed_at END,
            crashes = CASE WHEN s.park = '' THEN 0 ELSE r.crashes END,
            parked_on = nullif(s.park, ''),
            (is_checkout, queued_at) = (
                SELECT r.is_checkout AND (keeps_queue OR is_newly_pending) IS TRUE,
                    CASE WHEN keeps_queue AND (s.due = 0 OR r.is_checkout OR r.failed_at = '{}')
                        THEN least(r.queued_at, r.due_at) END
                FROM (VALUES (
                    s.state = 'ready' AND (s.due = 0 OR r.step IN ('risk', 'custom', 'authorize', 'allocate')),
                    s.state = 'answered' AND r.step = ANY ('{risk,authorize}') AND r.first_tried_at > t - interval '10 s'
                )) AS k(keeps_queue, is_newly_pending)),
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
            order_id, step, part, ordinal, state, attempts, holder, epoch, due_at, wake_at, first_tried_at, dependency,
            is_checkout, queued_at, order_position)
        SELECT w.order_id, w.step, w.part, w.ordinal,
            CASE WHEN w.carried THEN 'running' ELSE 'ready' END,
            CASE WHEN w.carried THEN 1 ELSE 0 END,
            CASE WHEN w.carried THEN by_holder END,
            CASE WHEN w.carried THEN by_epoch END,
            coalesce(w.due, t),
            coalesce(w.due, t + interval '5 s'),
            CASE WHEN w.carried THEN t END,
            w.dependency,
            w.due IS NULL AND (w.is_checkout OR (places -> w.order_id ->> 0)::boolean) IS TRUE,
            CASE WHEN w.due IS NULL THEN coalesce((places -> w.order_id ->> 1)::timestamptz, t) END,
            (SELECT e.position FROM events e WHERE e.stream = 'order-' || w.order_id AND e.version = 1)
        FROM jsonb_to_recordset(batch -> 'new_jobs') AS w(
            unit integer, order_id text, step text, part integer, ordinal integer,
            due timestamptz, carried boolean, dependency text, is_checkout boolean)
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

CREATE OR REPLACE FUNCTION claim_jobs(
    of_step text, of_dependency text, checkouts boolean, untried boolean, at_most integer, by_holder integer
) RETURNS SETOF step_runs LANGUAGE plpgsql SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    t timestamptz := clock_timestamp(); -- a variable, so that the index can use it
BEGIN
    RETURN QUERY
    WITH due AS (
        SELECT r.order_id, r.step, r.part, r.ordinal
        FROM step_runs r
        WHERE r.state = 'ready' AND r.crashes < 2
          AND (r.step, r.dependency, r.is_checkout) = (of_step, of_dependency, checkouts)
          AND least(r.queued_at, r.due_at) <= t
          AND r.due_at <= t AND NOT (untried AND job_has_failed(r.failed_at, r.last_error))
        ORDER BY least(r.queued_at, r.due_at), r.order_position
        LIMIT at_most
        FOR UPDATE SKIP LOCKED
    )
    UPDATE step_runs r
    SET state = 'running', attempts = r.attempts + 1, holder = by_holder, epoch = nextval('epochs'),
        first_tried_at = coalesce(r.first_tried_at, clock_timestamp()), parked_on = NULL, lost_by = NULL
    FROM due
    WHERE (r.order_id, r.step, r.part, r.ordinal) = (due.order_id, due.step, due.part, due.ordinal)
    RETURNING r.*;
END $$;

CREATE OR REPLACE FUNCTION due_queues() RETURNS TABLE (step text, dependency text, is_checkout boolean, due_at timestamptz)
LANGUAGE plpgsql SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off
SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    t timestamptz := clock_timestamp(); -- a variable, so that the index can use it
BEGIN
    step := '';
    dependency := '';
    is_checkout := false;
    LOOP
        SELECT r.step, r.dependency, r.is_checkout INTO step, dependency, is_checkout
        FROM step_runs r
        WHERE r.state = 'ready' AND r.crashes < 2
          AND (r.step, r.dependency, r.is_checkout) > (due_queues.step, due_queues.dependency, due_queues.is_checkout)
        ORDER BY r.step, r.dependency, r.is_checkout
        LIMIT 1;
        EXIT WHEN NOT FOUND;

        RETURN QUERY
        SELECT r.step, r.dependency, r.is_checkout, r.due_at
        FROM step_runs r
        WHERE r.state = 'ready' AND r.crashes < 2
          AND (r.step, r.dependency, r.is_checkout) = (due_queues.step, due_queues.dependency, due_queues.is_checkout)
          AND least(r.queued_at, r.due_at) <= t
          AND r.due_at <= t
        ORDER BY least(r.queued_at, r.due_at), r.order_position
        LIMIT 1;
    END LOOP;
END $$;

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
    SELECT clock_timestamp(), s.since, s.head, sign FROM last_known_state() s;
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

-- Who may make temporary tables must not be able to put one in place of ours.
DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION notice_history() SET search_path = %I, pg_temp', current_schema());
END $$;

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
        IF concat(current_setting('recovery_target'), current_setting('recovery_target_time'),
            current_setting('recovery_target_lsn'), current_setting('recovery_target_name'),
            current_setting('recovery_target_xid')) <> ''
        THEN
            RETURN 'it was recovered to a point in time';
        -- The recovery of a base backup needs restore_command, and starts after the last commit. A standby has been
        -- running since before it.
        ELSIF current_setting('restore_command') <> '' AND pg_postmaster_start_time()
            > greatest((last_known_state()).since, pg_last_xact_replay_timestamp()) + interval '10 minutes'
        THEN
            RETURN 'its server began a new timeline from old data';
        END IF;
    END IF;
    RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION store_label_files(
    keys text[], owners text[], media_types text[], ciphertexts bytea[], retention_days integer
) RETURNS void LANGUAGE plpgsql SET enable_seqscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    cutoff timestamptz := now() - make_interval(days => retention_days);
    expired text[] := ARRAY(
        SELECT x.key FROM label_documents x WHERE x.stored_at < cutoff
        ORDER BY x.stored_at LIMIT 18 + 2 * cardinality(keys) FOR UPDATE SKIP LOCKED);
BEGIN
    IF cardinality(expired) > 0 THEN
        DELETE FROM label_documents d
        WHERE d.key = ANY (expired) AND CASE split_part(d.key, ':', 2)
            WHEN 'return' THEN (
                SELECT r.status IN ('rejected', 'cancelled', 'settled') FROM returns_v1 r
                WHERE r.order_id = split_part(d.key, ':', 1) AND r.number::text = split_part(d.key, ':', 3))
            ELSE (SELECT o.outcome IS NOT NULL FROM order_summary_v1 o WHERE o.order_id = split_part(d.key, '+', 1))
        END;
        UPDATE label_documents d SET stored_at = cutoff + interval '1 day' WHERE d.key = ANY (expired);
    END IF;

    INSERT INTO label_documents (key, owner, media_type, ciphertext)
    SELECT * FROM unnest(keys, owners, media_types, ciphertexts)
    ON CONFLICT DO NOTHING;
END $$;

CREATE OR REPLACE FUNCTION this_database() RETURNS text LANGUAGE sql AS $$
    SELECT concat_ws('/', d.oid, nullif(current_setting('neon.timeline_id', true), ''))
    FROM pg_database d WHERE d.datname = current_database()
$$;
-- End of the copied functions.

SELECT end_older_processes();
