-- A circuit breaker keeps no probe votes and no list of failing orders. The health of the service alone decides whether
-- a failure belongs to the service or to the job.

ALTER TABLE breakers
    DROP COLUMN succeeded,
    DROP COLUMN failing_orders,
    DROP COLUMN failing_passed,
    DROP COLUMN failing_times,
    ADD COLUMN spare_permits integer NOT NULL DEFAULT 0;

ALTER TABLE service_health
    ADD COLUMN retried_at timestamptz,
    ADD COLUMN streak bigint NOT NULL DEFAULT 0;

COMMENT ON COLUMN service_health.retried_at IS 'when the latest successful retry began';
COMMENT ON COLUMN service_health.streak IS 'the jobs that have succeeded at their first attempt since then';

CREATE OR REPLACE FUNCTION job_has_failed(failed_at timestamptz[], last_error text)
RETURNS boolean LANGUAGE sql IMMUTABLE AS $$
    SELECT failed_at <> '{}' OR starts_with(coalesce(last_error, ''), 'Unavailable:')
$$;

SELECT end_older_processes();
