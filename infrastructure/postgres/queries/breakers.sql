-- Circuit breakers: shared state, transition log and baseline call rates.

-- name: read
-- Returns the database time even if there are no breakers.
SELECT t.at, b.dependency, b.version, b.state, b.since, b.why, b.forced, b.forced_until, b.failure_rate,
    b.troubled_since, b.opened_at, b.openings, b.used_rate,
    b.probe_at, b.hold_until, b.issued, b.spare_permits, b.failed, b.normal_rate, b.release_rate, b.steady_until,
    b.tokens, b.tokens_at,
    b.permit_ids, b.permit_holders, b.permit_expiries
FROM (SELECT clock_timestamp() AS at) AS t
LEFT JOIN breakers b ON true

-- name: insert
INSERT INTO breakers (
    dependency, version, state, since, why, forced, forced_until, failure_rate, troubled_since, openings, probe_at,
    hold_until, opened_at, used_rate,
    issued, spare_permits, failed, normal_rate, release_rate, steady_until, tokens, tokens_at,
    permit_ids, permit_holders, permit_expiries)
VALUES (
    %(dependency)s, 1, %(state)s, %(since)s, %(why)s, %(forced)s, %(forced_until)s, %(failure_rate)s,
    %(troubled_since)s, %(openings)s, %(probe_at)s, %(hold_until)s, %(opened_at)s, %(used_rate)s,
    %(issued)s, %(spare_permits)s, %(failed)s, %(normal_rate)s,
    %(release_rate)s, %(steady_until)s, %(tokens)s, %(tokens_at)s,
    %(permit_ids)s::bigint[], %(permit_holders)s::text[], %(permit_expiries)s::timestamptz[])
ON CONFLICT DO NOTHING

-- name: update
UPDATE breakers b
SET version = b.version + 1, state = %(state)s, since = %(since)s, why = %(why)s, forced = %(forced)s,
    forced_until = %(forced_until)s, failure_rate = %(failure_rate)s, troubled_since = %(troubled_since)s,
    openings = %(openings)s, probe_at = %(probe_at)s, hold_until = %(hold_until)s, issued = %(issued)s,
    spare_permits = %(spare_permits)s, failed = %(failed)s, normal_rate = %(normal_rate)s, release_rate = %(release_rate)s,
    opened_at = %(opened_at)s, used_rate = %(used_rate)s,
    steady_until = %(steady_until)s, tokens = %(tokens)s, tokens_at = %(tokens_at)s,
    permit_ids = %(permit_ids)s::bigint[], permit_holders = %(permit_holders)s::text[],
    permit_expiries = %(permit_expiries)s::timestamptz[]
WHERE b.dependency = %(dependency)s AND b.version = %(version)s

-- name: record
INSERT INTO breaker_transitions (dependency, before, after, why, who, process)
SELECT %(dependency)s, c.before, c.after, c.why, c.who, %(process)s
FROM unnest(%(befores)s::text[], %(afters)s::text[], %(whys)s::text[], %(whos)s::text[])
    WITH ORDINALITY AS c(before, after, why, who, n)
ORDER BY c.n

-- name: transitions
SELECT t.dependency, t.at, t.before, t.after, t.why, t.who, t.process
FROM breaker_transitions t
WHERE %(dependency)s::text IS NULL OR t.dependency = %(dependency)s
ORDER BY t.id DESC
LIMIT %(limit)s

-- name: count
INSERT INTO breaker_calls (slot, dependency, calls)
SELECT c.slot, c.dependency, c.calls
FROM unnest(%(slots)s::bigint[], %(dependencies)s::text[], %(calls)s::bigint[]) AS c(slot, dependency, calls)
ORDER BY c.slot, c.dependency
ON CONFLICT (slot, dependency) DO UPDATE SET calls = breaker_calls.calls + excluded.calls

-- name: delete_old_counts
DELETE FROM breaker_calls c WHERE c.slot < %(before)s

-- name: normal_calls
SELECT coalesce(percentile_disc(0.5) WITHIN GROUP (ORDER BY c.calls), 0)
FROM breaker_calls c
WHERE c.dependency = %(dependency)s
  AND c.slot BETWEEN floor(extract(epoch FROM clock_timestamp()) / %(slot_s)s) - 3600 / %(slot_s)s
                 AND floor(extract(epoch FROM clock_timestamp()) / %(slot_s)s) - 1
HAVING count(*) >= 3

-- name: waiting
SELECT count(*)
FROM (
    SELECT FROM step_runs r
    WHERE r.state = 'ready' AND r.due_at <= clock_timestamp() AND r.crashes < 2 AND r.step = ANY (%(steps)b::text[])
      AND job_is_selected(r.step, r.dependency, %(only)s, %(excluded)b::text[])
    LIMIT %(limit)s
) AS w

-- name: expedite_rate_limited
UPDATE step_runs r SET due_at = clock_timestamp(), wake_at = clock_timestamp()
WHERE r.ctid = ANY (ARRAY(
    SELECT s.ctid FROM step_runs s
    WHERE s.state = 'ready' AND s.due_at > clock_timestamp() AND starts_with(s.last_error, 'RateLimited:')
      AND s.step = ANY (%(steps)b::text[]) AND job_is_selected(s.step, s.dependency, %(only)s, %(excluded)b::text[])
    FOR UPDATE SKIP LOCKED))

-- name: merge_health
-- Follows `ServiceHealth.merge`. A success in the future is dropped, because the clock has been set back.
INSERT INTO service_health AS h (dependency, succeeded_at, failing_since, retried_at, streak)
SELECT * FROM unnest(
    %(dependencies)s::text[], %(successes)s::timestamptz[], %(failures)s::timestamptz[], %(retries)s::timestamptz[],
    %(streaks)s::bigint[])
ORDER BY 1
ON CONFLICT (dependency) DO UPDATE
SET (succeeded_at, failing_since) = (
    SELECT s.at, (
        SELECT min(f) FROM unnest(ARRAY[h.failing_since, excluded.failing_since]) AS f WHERE s.at IS NULL OR f > s.at)
    FROM (
        SELECT max(t) AS at FROM unnest(ARRAY[h.succeeded_at, excluded.succeeded_at]) AS t WHERE t <= clock_timestamp()
    ) AS s),
    retried_at = coalesce(excluded.retried_at, h.retried_at),
    streak = excluded.streak + CASE WHEN excluded.retried_at IS NULL THEN h.streak ELSE 0 END
RETURNING h.dependency, h.succeeded_at, h.failing_since, h.retried_at, h.streak

-- name: failing_services
SELECT h.dependency, h.failing_since FROM service_health h WHERE h.failing_since < %(before)s

-- name: failed_jobs
SELECT count(*) OVER (), r.order_id, r.last_error
FROM step_runs r
WHERE r.state <> 'dead' AND r.step = ANY (%(steps)b::text[])
  AND job_is_selected(r.step, r.dependency, %(only)s, %(excluded)b::text[])
  AND r.last_error IS NOT NULL AND job_has_failed(r.failed_at, r.last_error)
ORDER BY r.failed_at[1], r.due_at
LIMIT 1
