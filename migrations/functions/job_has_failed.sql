-- Whether a job waits for a retry. A job keeps its last error after a successful poll, but not its failure times. A
-- refused connection adds no time.

CREATE OR REPLACE FUNCTION job_has_failed(failed_at timestamptz[], last_error text)
RETURNS boolean LANGUAGE sql IMMUTABLE AS $$
    SELECT failed_at <> '{}' OR starts_with(coalesce(last_error, ''), 'Unavailable:')
$$;
