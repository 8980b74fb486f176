-- Returns the error class at the start of a failure reason, if any, for dead_letters.cause. A test compares this with
-- the Python version in `tests/kit/memory/dead_letter_grouping.py`.

CREATE OR REPLACE FUNCTION letter_cause(reason text) RETURNS text LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT coalesce(substring(reason FROM '^([A-Z][A-Za-z]+): '), '')
$$;
